// Runs `minidynamo local` as a child process.
"use strict";

const { spawn } = require("node:child_process");
const { createInterface } = require("node:readline");
// jsdom and fake timers replace the global ones.
const timers = { ...require("node:timers") };
const { cannotRun, findBinary } = require("./binary.js");
const { KEY, REGION, redirect, serverEnvironment } = require("./environment.js");
const { realProcess } = require("./host.js");
const { parseOptions } = require("./options.js");

const LOG_CHARACTERS = 65_536;
/** A warning about the seed in the log, as text or as JSON. */
const SEED_WARNING = /^\S+ +WARN \S+ --seed: (.*)|"level":"WARN","message":"--seed: ((?:[^"\\]|\\.)*)"/;
const STOP_TIMEOUT = 10_000;
/** @type {typeof Symbol.asyncDispose} */
const DISPOSE = Symbol.asyncDispose ?? Symbol.for("nodejs.asyncDispose");

/** @type {Set<import("node:child_process").ChildProcess>} */
const running = new Set();

/** A server also notices the end of this process by itself, but later, and not the end of a thread. */
function terminateAll() {
  for (const child of running) child.kill();
}

class ServerProcess {
  log = "";

  /**
   * @param {string[]} args
   * @param {string | undefined} cwd
   * @param {(text: string) => void} warn
   */
  constructor(args, cwd, warn) {
    // Detached, the server misses Ctrl-C, so it still serves while the program cleans up.
    const child = spawn(findBinary(), args, {
      cwd,
      env: serverEnvironment(),
      stdio: ["ignore", "pipe", "pipe"],
      detached: true,
    });
    this.child = child;
    if (running.add(child).size === 1) realProcess.on("exit", terminateAll);
    this.ended = new Promise((resolve) => child.on("close", resolve)).then(() => {
      running.delete(child);
      if (running.size === 0) realProcess.off("exit", terminateAll);
    });
    child.stderr.setEncoding("utf8").on("data", (text) => (this.log = (this.log + text).slice(-LOG_CHARACTERS)));
    createInterface(child.stderr).on("line", (line) => {
      const found = SEED_WARNING.exec(line);
      if (found) warn(found[1] ?? JSON.parse(`"${found[2]}"`));
    });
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
    return new Promise((resolve, reject) => {
      const late = `minidynamo: the server was not ready within ${timeout} ms: raise the option timeout`;
      timer = timers.setTimeout(() => reject(new Error(late)), timeout);
      let output = "";
      this.child.stdout.setEncoding("utf8").on("data", (text) => {
        output += text;
        const found = /^ready: .* (\S+)\n/m.exec(output);
        if (found) resolve(found[1]);
      });
      this.child.on("error", (error) => reject(cannotRun(error)));
      this.child.on("close", (code, signal) => {
        const end = `the server ended with ${signal ?? `code ${code}`} before it was ready`;
        const last = this.log.trim().split("\n").pop();
        reject(new Error(`minidynamo: ${/^error: (.*)/m.exec(this.log)?.[1] ?? (last ? `${end}: ${last}` : end)}`));
      });
    }).finally(() => timers.clearTimeout(timer));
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
 * @param {import("../index.js").Options} options
 * @param {object} [runner] What the set-up for a test runner adds.
 * @param {string} [runner.cwd] The base of relative paths.
 * @param {number} [runner.port] The port, unless the options have one.
 * @param {(text: string) => void} [runner.warn] Gets each warning about the seed.
 * @returns {Promise<import("../index.js").Server>}
 */
async function startServer(options, { cwd, port = 0, warn } = {}) {
  const { args, timeout } = parseOptions(options, port);
  /** @type {string[]} */
  const warnings = [];
  const server = new ServerProcess(args, cwd, (text) => {
    warnings.push(text);
    warn?.(text);
  });
  const endpoint = await server.ready(timeout).catch(async (error) => {
    await server.stop("SIGKILL");
    throw error;
  });
  const stop = () => server.stop("SIGTERM");
  const result = {
    endpoint,
    port: Number(endpoint.split(":").pop()),
    pid: Number(server.child.pid),
    config: { endpoint, region: REGION, credentials: { accessKeyId: KEY, secretAccessKey: KEY } },
    get env() {
      return redirect({ ...process.env }, endpoint, options.onlyDynamoDB);
    },
    get log() {
      return server.log;
    },
    warnings,
    stop,
    [DISPOSE]: stop,
  };
  // The environment may hold secrets, which a printed server must not show.
  return Object.defineProperty(result, "env", { enumerable: false });
}

module.exports = { startServer };
