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
}

export interface Server {
  /** The address for SDKs, such as `http://127.0.0.1:41873`. */
  readonly endpoint: string;
  readonly port: number;
  readonly pid: number;
  /** The settings for the SDK: `new DynamoDB(server.config)`. */
  readonly config: {
    endpoint: string;
    region: string;
    credentials: { accessKeyId: string; secretAccessKey: string };
  };
  /** For child processes: a copy of `process.env` that leads SDKs to this server. */
  readonly env: Record<string, string | undefined>;
  /** The end of the server's log. */
  readonly log: string;
  /** The warnings about the seed, such as a trigger that is left out. */
  readonly warnings: readonly string[];
  /** Stops the server, and waits for its end. Further calls do no harm. */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** Starts `minidynamo local`, and waits until it serves. It ends with this process at the latest. */
export function start(options?: Options): Promise<Server>;

// For projects whose `lib` lacks this symbol.
declare global {
  interface SymbolConstructor {
    readonly asyncDispose: unique symbol;
  }
}
