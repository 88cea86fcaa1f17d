import type { Options } from "./index.js";

/** The plugin that gives each test file a new server. Paths are relative to the project's root. */
declare function minidynamo(options?: Options): { name: string };

export = minidynamo;
