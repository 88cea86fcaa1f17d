// Runs `minidynamo local` as a child process.
"use strict";

const { spawn } = require("node:child_process");
const { createInterface } = require("node:readline");
const { cannotRun, findBinary } = require("./binary.js");
const { connection } = require("./controls.js");
const { serverEnvironment } = require("./environment.js");
const { Functions } = require("./functions.js");
const { realProcess, timers } = require("./host.js");
const { functionArguments, parseOptions } = require("./options.js");

const LOG_CHARACTERS = 65_536;
/** A warning about the seed in the log, as text or as JSON. */
const SEED_WARNING = /^\S+ +WARN \S+ --seed: (.*)|"level":"WARN","message":"--seed: ((?:[^"\\]|\\.)*)"/;
const CONSOLE = /open the console in a browser: (\S+)/;
/** A flooded log may drop that line, which must not fail the start. */
const CONSOLE_TIMEOUT = 5000;
const STOP_TIMEOUT = 10_000;

/** @type {Set<import("node:child_process").ChildProcess>} */
const running = new Set();

/** A server also notices the end of this process by itself, but later, and not the end of a thread. */
function terminateAll() {
  for (const child of running) child.kill();
}

/** @typedef {Pick<ServerProcess, "endpoint" | "consoleUrl" | "port" | "pid" | "log" | "warnings">} Running */

/**
 * What the set-up for a test runner adds.
 * @typedef {object} Runner
 * @property {string} [cwd] The base of relative paths.
 * @property {(text: string) => void} [warn] Gets each warning about the seed.
 * @property {(text: string) => void} [onLog] Gets each new part of the log.
 */

class ServerProcess {
  endpoint = "";
  consoleUrl = "";
  port = 0;
  log = "";
  /** @type {string[]} */
  warnings = [];

  /**
   * @param {string[]} args
   * @param {Runner} runner
   */
  constructor(args, { cwd, warn, onLog }) {
    // Detached, the server misses Ctrl-C, so it still serves while the program cleans up.
    const child = spawn(findBinary(), args, {
      cwd,
      env: serverEnvironment(),
      stdio: ["ignore", "pipe", "pipe"],
      detached: true,
    });
    this.child = child;
    this.pid = Number(child.pid);
    if (running.add(child).size === 1) realProcess.on("exit", terminateAll);
    this.ended = new Promise((resolve) => child.on("close", resolve)).then(() => {
      running.delete(child);
      if (running.size === 0) realProcess.off("exit", terminateAll);
    });
    child.stderr.setEncoding("utf8").on("data", (text) => (this.log = (this.log + text).slice(-LOG_CHARACTERS)));
    createInterface(child.stderr).on("line", (line) => {
      this.consoleUrl ||= CONSOLE.exec(line)?.[1] ?? "";
      const found = SEED_WARNING.exec(line);
      if (!found) return;
      const text = found[1] ?? JSON.parse(`"${found[2]}"`);
      const warning = text.replace(/--function (\S+)=URL/, "$&, or name $1 in the option functions");
      this.warnings.push(warning);
      warn?.(warning);
    });
    if (onLog) child.stderr.on("data", onLog);
    // Only the timers of `ready` and `stop` keep the program alive.
    for (const handle of [child, child.stdout, child.stderr]) /** @type {{unref(): void}} */ (handle).unref();
  }

  /**
   * @param {number} timeout
   * @returns {Promise<string>} The address for SDKs.
   */
  ready(timeout) {
    /** @type {NodeJS.Timeout} */
    let timer;
    /** @type {NodeJS.Timeout} */
    let grace;
    return new Promise((resolve, reject) => {
      const late = `minidynamo: the server was not ready within ${timeout} ms: raise the option timeout`;
      timer = timers.setTimeout(() => reject(new Error(late)), timeout);
      let output = "";
      // The two addresses come through different pipes, in any order.
      const check = () => {
        const found = /^ready: .* (\S+)\n/m.exec(output);
        if (!found) return;
        if (this.consoleUrl) resolve(found[1]);
        else grace ??= timers.setTimeout(() => resolve(found[1]), CONSOLE_TIMEOUT);
      };
      this.child.stderr.on("data", check);
      this.child.stdout.setEncoding("utf8").on("data", (text) => {
        output += text;
        check();
      });
      this.child.on("error", (error) => reject(cannotRun(error)));
      this.child.on("close", (code, signal) => {
        const end = `the server ended with ${signal ?? `code ${code}`} before it was ready`;
        const last = this.log.trim().split("\n").pop();
        reject(new Error(`minidynamo: ${/^error: (.*)/m.exec(this.log)?.[1] ?? (last ? `${end}: ${last}` : end)}`));
      });
    }).finally(() => [timer, grace].forEach(timers.clearTimeout));
  }

  /** @param {NodeJS.Signals} signal */
  async stop(signal) {
    if (this.child.pid && !this.child.killed) this.child.kill(signal);
    const timer = timers.setInterval(() => this.child.kill("SIGKILL"), STOP_TIMEOUT);
    await this.ended;
    timers.clearInterval(timer);
  }
}

/**
 * Starts a server, and waits until it is ready.
 * @param {string[]} args
 * @param {number} timeout
 * @param {Runner} runner
 */
async function launch(args, timeout, runner = {}) {
  const server = new ServerProcess(args, runner);
  server.endpoint = await server.ready(timeout).catch(async (error) => {
    await server.stop("SIGKILL");
    throw error;
  });
  server.port = Number(server.endpoint.split(":").pop());
  return server;
}

/**
 * @param {Running} server
 * @param {boolean | undefined} onlyDynamoDB
 * @param {Functions} functions
 * @param {import("./pause.js").Pause} [pause]
 * @returns {import("../index.js").RunnerServer}
 */
function describeServer(server, onlyDynamoDB, functions, pause) {
  const own = {
    consoleUrl: server.consoleUrl,
    port: server.port,
    pid: server.pid,
    get log() {
      return server.log;
    },
    get warnings() {
      return server.warnings;
    },
    handle: functions.handle.bind(functions),
  };
  const result = connection(server.endpoint, onlyDynamoDB, functions, pause);
  return /** @type {any} */ (Object.defineProperties(result, Object.getOwnPropertyDescriptors(own)));
}

/**
 * @param {import("../index.js").Options} options
 * @returns {Promise<import("../index.js").Server>}
 */
async function startServer(options) {
  const { args, timeout } = parseOptions(options, 0, false);
  const functions = new Functions(options.functions);
  const port = await functions.listen();
  /** @type {ServerProcess | undefined} */
  let server;
  const stop = async () => {
    // Calls under way may still need the server.
    if (port) await functions.close();
    await server?.stop("SIGTERM");
  };
  try {
    server = await launch([...args, ...functionArguments(options, port)], timeout);
    const result = describeServer(server, options.onlyDynamoDB, functions);
    // The seed's items would reach the functions before the program has the server's address.
    if (port && !options.dbPath) await result.reset();
    functions.isOpen = true;
    return Object.assign(result, { stop, [Symbol.asyncDispose]: stop });
  } catch (error) {
    await stop();
    throw error;
  }
}

exports.LOG_CHARACTERS = LOG_CHARACTERS;
exports.ServerProcess = ServerProcess;
exports.describeServer = describeServer;
exports.launch = launch;
exports.startServer = startServer;
