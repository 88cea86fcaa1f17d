import type { RunnerOptions } from "./index.js";

/** The plugin that gives each test file a server in the seed's state. Paths are relative to the project's root. */
declare function minidynamo(options?: RunnerOptions): { name: string };

export = minidynamo;
