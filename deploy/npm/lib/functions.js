// Runs the functions of triggers in this process. The server calls each at `/NAME`, and gets Lambda's answers.
"use strict";

const { randomUUID } = require("node:crypto");
const { once } = require("node:events");
const { createServer } = require("node:http");
const { inspect } = require("node:util");
const { finder, requireOrImport } = require("./handlers.js");
const { realProcess, timers, warnOnce } = require("./host.js");

/** How many milliseconds a reset waits for calls under way. */
const DRAIN_TIMEOUT = 10_000;
/** The shortest time that the server gives a call, unless a flag says otherwise. */
const CALL_TIMEOUT = 30_000;

/** @typedef {import("../index.js").Handler} Handler */

class Functions {
  /** Until it is true, the server gets status 503, and repeats its call without using a retry. */
  isOpen = false;
  #pauses = 0;
  /** @type {Map<string, unknown>} What each function has thrown, if its last call failed. */
  failures = new Map();
  /** @type {Map<import("node:http").ServerResponse, {name: string, done: Promise<unknown>}>} */
  #running = new Map();
  #listener = createServer((request, response) => this.#serve(request, response));

  /**
   * @param {import("../index.js").Options["functions"]} given
   * @param {string} root The base of relative paths.
   * @param {import("./handlers.js").Load} load
   */
  constructor(given = {}, root = ".", load = requireOrImport) {
    this.finders = new Map(Object.entries(given).map(([name, it]) => [name, finder(name, it, root, load)]));
  }

  /** @returns {Promise<number>} The port, or 0 if there are no functions. */
  async listen() {
    if (this.finders.size === 0) return 0;
    this.#listener.on("connection", (socket) => socket.unref());
    await once(this.#listener.listen(0, "127.0.0.1").unref(), "listening");
    return /** @type {import("node:net").AddressInfo} */ (this.#listener.address()).port;
  }

  /**
   * @param {string} name
   * @param {Handler} handler
   */
  handle(name, handler) {
    if (!this.finders.has(name)) {
      const known = [...this.finders.keys()].join(", ") || "none";
      throw new TypeError(`minidynamo: unknown function ${inspect(name)}: add it to the option functions (${known})`);
    }
    if (typeof handler !== "function") throw new TypeError(`minidynamo: the handler of ${name} must be a function`);
    this.finders.set(name, async () => handler);
  }

  /**
   * Does `work` while no handler runs. The server would wait only 2 s, and loading a module can take longer.
   * @param {() => Promise<unknown>} work
   */
  async pausedFor(work) {
    this.#pauses += 1;
    try {
      await this.#drain();
      await work();
      this.failures.clear();
    } finally {
      this.#pauses -= 1;
    }
  }

  async close() {
    this.isOpen = false;
    await this.#drain();
    this.#listener.close();
  }

  /** Gives up a call that hangs, so that it fails only the test that has caused it. */
  async #drain() {
    if (this.#running.size === 0) return;
    let timer;
    const late = new Promise((resolve) => (timer = timers.setTimeout(resolve, DRAIN_TIMEOUT)));
    await Promise.race([late, Promise.all([...this.#running.values()].map((it) => it.done))]);
    timers.clearTimeout(timer);
    for (const [response, { name }] of this.#running) {
      warnOnce(`the function ${name} has not returned within ${DRAIN_TIMEOUT / 1000} s: check for fake timers`);
      response.destroy();
    }
    this.#running.clear();
  }

  /**
   * @param {import("node:http").IncomingMessage} request
   * @param {import("node:http").ServerResponse} response
   */
  #serve(request, response) {
    // No connection outlives its call, so none leads to the handlers of an earlier test file.
    response.setHeader("Connection", "close");
    let event = "";
    request.setEncoding("utf8").on("data", (text) => (event += text));
    request.on("end", () => {
      const name = String(request.url).slice(1);
      const find = this.finders.get(name);
      // A web page can't send this header.
      if (!find || !request.headers["x-amz-invocation-type"]) return void response.writeHead(404).end();
      if (!this.isOpen || this.#pauses > 0) return void response.writeHead(503).end();
      const done = this.#call(name, find, event, response).finally(() => this.#running.delete(response));
      this.#running.set(response, { name, done });
    });
  }

  /**
   * @param {string} name
   * @param {() => Promise<Handler>} find
   * @param {string} event
   * @param {import("node:http").ServerResponse} response
   */
  async #call(name, find, event, response) {
    this.failures.delete(name);
    try {
      response.end(JSON.stringify(await invoke(await find(), JSON.parse(event), context(name))) ?? "null");
    } catch (error) {
      this.failures.set(name, error);
      const { name: type = "Error", message = inspect(error), stack = message } = Object(error);
      // A test that never calls `settle` would not learn of it.
      warnOnce(`the function ${name} has failed: ${stack}`, `${name} ${message}`);
      response.setHeader("X-Amz-Function-Error", "Unhandled");
      response.end(JSON.stringify({ errorType: String(type), errorMessage: String(message) }));
    }
  }
}

/**
 * A handler returns its result or a promise. If it takes a callback, it may call that instead.
 * @param {Handler} handler
 * @param {any} event
 * @param {object} context
 */
function invoke(handler, event, context) {
  return new Promise((resolve, reject) => {
    /** @type {(error?: unknown, result?: unknown) => void} */
    const callback = (error, result) => (error ? reject(error) : resolve(result));
    const result = handler(event, context, callback);
    if (result !== undefined || handler.length < 3) Promise.resolve(result).then(resolve, reject);
  });
}

/**
 * Lambda's context, which loggers and middleware read.
 * @param {string} name
 */
function context(name) {
  const start = realProcess.uptime();
  return {
    functionName: name,
    functionVersion: "$LATEST",
    invokedFunctionArn: `arn:aws:lambda:local:000000000000:function:${name}`,
    memoryLimitInMB: "128",
    awsRequestId: randomUUID(),
    logGroupName: `/aws/lambda/${name}`,
    logStreamName: "local",
    callbackWaitsForEmptyEventLoop: true,
    getRemainingTimeInMillis: () => Math.max(0, Math.round(CALL_TIMEOUT - 1000 * (realProcess.uptime() - start))),
  };
}

exports.Functions = Functions;
