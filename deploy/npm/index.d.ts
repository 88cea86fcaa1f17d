export interface Options {
  /** Files or folders to import at the start, unless the database has tables. */
  seed?: string | readonly string[];
  /** By default, the server takes a free port. */
  port?: number;
  /** The directory for the data. By default, the data stays in memory. */
  dbPath?: string;
  /** More arguments for `minidynamo local`. */
  args?: readonly string[];
  /** How many milliseconds the start may take, by default 60,000. */
  timeout?: number;
  /** Redirects only DynamoDB and its streams, so that other services can have their own mocks. Keys stay dummies. */
  onlyDynamoDB?: boolean;
  /** A number for pages, batches, lags and errors as in production. The variable `MINIDYNAMO_ROUGH` overrides it. */
  rough?: number;
  /** The effects of `rough`, if that is on. A string may have commas. `MINIDYNAMO_ROUGH_EFFECTS` overrides it. */
  roughEffects?: RoughChoice | readonly RoughChoice[];
  /** Tables obey their throughput. */
  throttle?: boolean;
  /** Expired items stay until `expire` is called. */
  expiry?: "manual";
  /** Allows `reset`, and `expire` with a time, although the data is in `dbPath`. */
  controls?: boolean;
  /**
   * The functions of triggers that run in this process, by name. A path names a module that exports `handler`, or has
   * Lambda's form `src/ship.main`. `null` accepts all records. Only `start` takes a handler itself.
   */
  functions?: Readonly<Record<string, string | null | Handler>>;
}

export type RoughEffect =
  | "short-page"
  | "short-limit"
  | "unprocessed"
  | "failed-statement"
  | "reorder"
  | "stale"
  | "throttle"
  | "fail"
  | "index-lag"
  | "late-expiry"
  | "repeated-records";

/** `always-possible` has all effects but the two that cut pages. The server checks the names. */
export type RoughChoice = "all" | "always-possible" | RoughEffect | `no-${RoughEffect}` | (string & {});

/** The options for jest and vitest. */
export interface RunnerOptions extends Options {
  /** With `"test"`, each test begins with the state after `beforeAll`. By default, only each file has a reset. */
  reset?: "file" | "test";
}

/** A Lambda handler. An exception, or a rejected promise, is the function's failure. */
export type Handler<Event = any> = (event: Event, context: any, callback: any) => unknown;

/** What a trigger sends. Each record is like one of `GetRecords`. */
export interface StreamEvent {
  Records: any[];
}

export interface Fault {
  effect:
    | "throttle"
    | "fail"
    | "lose-answer"
    | "delay"
    | "unprocessed"
    | "short-page"
    | "conflict"
    | "stale"
    | "failed-statement"
    | "cancel";
  /** Such as `PutItem`. It may have `*`, as may `table` and `index`. */
  operation?: string;
  table?: string;
  index?: string;
  /** So many fitting requests pass first. */
  skip?: number;
  /** By default 1, and 0 means always. Each attempt of an SDK counts. */
  times?: number;
  /** For `unprocessed`, `short-page` and `failed-statement`. */
  count?: number;
  /** For `delay`. */
  milliseconds?: number;
  /** For `throttle`: the name of the exception. */
  error?: string;
  /** For `lose-answer`: closes the connection. */
  close?: boolean;
}

/** A request that the server has got. */
export interface Call {
  operation: string;
  tables: string[];
  index: string | null;
  /** `null` if a fault has closed the connection. */
  status: number | null;
  /** The exception's short name. */
  error: string | null;
  /** The error's text. */
  message: string | null;
  /** Those of a cancelled transaction, one for each action. */
  reasons: { code: string; message: string | null }[];
  /** The effect of a rule, of `rough` or of `throttle`. */
  fault: string | null;
  /** All that the server did to it, each with its line of the report. */
  effects: { effect: string; text: string }[];
  count: number | null;
  scannedCount: number | null;
  readUnits: number | null;
  writeUnits: number | null;
  /** The request's JSON, or a cut string if it is large. */
  request: any;
}

export type Holdable = "indexes" | "triggers";

/** The flags, rules and holds that are active. */
export interface Status {
  /** The number of `rough`, in digits. */
  rough: string | null;
  /** `null` unless effects are chosen. */
  roughEffects: RoughEffect[] | null;
  paused: boolean;
  throttle: boolean;
  expiry: "automatic" | "manual";
  holds: Holdable[];
  faults: (Fault & { id: number; hits: number })[];
  /** The name from the last `begin`. */
  test: string | null;
  /** Since the last reset. */
  provokedErrors: number;
}

/** A server's address and its controls. A control takes its whole request, or only the main member. */
export interface Connection {
  /** The address for SDKs, such as `http://127.0.0.1:41873`. */
  readonly endpoint: string;
  /** The settings for the SDK: `new DynamoDB(server.config)`. */
  readonly config: {
    endpoint: string;
    region: string;
    credentials: { accessKeyId: string; secretAccessKey: string };
  };
  /** The same, but a client may only do what the template allows the role of this function. */
  configOf(name: string): Connection["config"];
  /** For child processes: a copy of `process.env` that leads SDKs to this server. */
  readonly env: Record<string, string | undefined>;
  /** Returns to the seed or to a snapshot. Also removes all faults, holds and recorded calls. */
  reset(to?: string | { to?: string }): Promise<void>;
  /** Remembers the tables, their items and triggers. It replaces a snapshot of the same name. */
  snapshot(name: string | { name: string }): Promise<void>;
  /** Adds a rule, and returns its id. */
  fault(rule: Fault | Fault["effect"], more?: Omit<Fault, "effect">): Promise<number>;
  /** Lists the rules. With `clear`, it then removes them. */
  faults(clear?: boolean | { clear?: boolean }): Promise<(Fault & { id: number; hits: number })[]>;
  /** Lists the requests, or the `last` ones, oldest first. `dropped` counts older ones. `clear` then forgets all. */
  calls(clear?: boolean | { clear?: boolean; last?: number }): Promise<Call[] & { readonly dropped: number }>;
  /** Deletes the items that expire before a time, by default now, and counts them. A number is seconds since 1970. */
  expire(at?: Date | number | { at?: Date | number }): Promise<number>;
  /** Indexes show no new writes, or triggers make no calls, until `release`. */
  hold(what: Holdable | { what: Holdable }): Promise<void>;
  release(what: Holdable | { what: Holdable }): Promise<void>;
  /** Waits until indexes and triggers have all writes, by default for at most 4 seconds. Fails if a function fails. */
  settle(seconds?: number | { timeout?: number }): Promise<void>;
  /** The variables that the template gives a function, with the names of this server's tables. */
  environment(name: string | { function: string }): Promise<Record<string, string>>;
  /** Runs a block without the effects of `rough`, and returns its result. Blocks may nest, and may call `reset`. */
  paused<Result>(block: () => Result | PromiseLike<Result>): Promise<Result>;
  /** Stops the effects of `rough` until `resume`, `reset` or the next test. Rules and `throttle` continue. */
  pause(): Promise<void>;
  resume(): Promise<void>;
  /** Names the test that begins, ends a pause and empties the report. The set-ups for jest and vitest call it. */
  begin(test: string | { test: string }): Promise<void>;
  /** What the server has done since `begin`, with the usual cures. */
  report(): Promise<string[]>;
  /** The errors since `begin` that the server has not provoked, with their messages and reasons. */
  errors(): Promise<string[]>;
  status(): Promise<Status>;
}

/** A server that this package has started. */
export interface RunnerServer extends Connection {
  /** The address of the console, for a browser. */
  readonly consoleUrl: string;
  readonly port: number;
  readonly pid: number;
  /** The end of the server's log. */
  readonly log: string;
  /** The warnings about the seed, such as a trigger that is left out. */
  readonly warnings: readonly string[];
  /** Replaces the handler of a name in the option `functions`, until the runner's next reset. */
  handle<Event = StreamEvent>(name: string, handler: Handler<Event>): void;
}

export interface Server extends RunnerServer {
  /** Stops the server, and waits for its end. Further calls do no harm. */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** The server has refused a control, or has not answered. After a failure in a handler, `cause` is its exception. */
export class ControlError extends Error {
  private constructor();
  /** The HTTP status, or 0 without an answer. */
  readonly status: number;
  readonly cause?: unknown;
}

/** Starts `minidynamo local`, and waits until it serves. It ends with this process at the latest. */
export function start(options?: Options): Promise<Server>;

/** The controls of a server that already runs. It sends nothing yet, and signs nothing. */
export function connect(endpoint: string): Connection;

/** The server of the current test file, under the set-ups for jest and vitest. */
export const server: RunnerServer;

// For projects whose `lib` lacks this symbol.
declare global {
  interface SymbolConstructor {
    readonly asyncDispose: unique symbol;
  }
}
