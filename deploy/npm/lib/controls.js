// A method for each control of the server. The server checks the requests, so its messages are the only ones.
"use strict";

const { isDate } = require("node:util").types;
const { KEY, REGION, redirect } = require("./environment.js");
const { post } = require("./http.js");
const { Pause } = require("./pause.js");

/** How many milliseconds an answer may take, beyond the time-out of `settle`. */
const TIMEOUT = 120_000;

class ControlError extends Error {
  name = "ControlError";

  /**
   * @param {string} message
   * @param {number} status
   */
  constructor(message, status) {
    super(`minidynamo: ${message}`);
    this.status = status;
  }
}

/**
 * @param {string} endpoint
 * @param {string} name
 * @param {any} request
 * @returns {Promise<any>}
 */
async function control(endpoint, name, request = {}) {
  const timeout = Math.min(TIMEOUT + 1000 * Math.max(Number(request?.timeout) || 0, 0), 2 ** 31 - 1);
  let response;
  try {
    response = await post(endpoint, `/_minidynamo/${name}`, request, { "Content-Type": "application/json" }, timeout);
  } catch (error) {
    const { message, code } = /** @type {NodeJS.ErrnoException} */ (error);
    throw new ControlError(`${name} got no answer (${message || code}): check that a server runs at ${endpoint}`, 0);
  }
  const { status, answer } = response;
  if (status === 200 && answer) return answer;
  const unknown = `${name} got status ${status}: check that ${endpoint} is the endpoint of minidynamo local`;
  throw new ControlError(answer?.message ?? unknown, status);
}

/**
 * A method takes the whole request, or only its main member.
 * @param {string} member
 * @param {unknown} given
 * @returns {Record<string, unknown>}
 */
function withMember(member, given) {
  return typeof given === "object" && given !== null && !isDate(given) ? { ...given } : { [member]: given };
}

/** @param {string} endpoint */
const pauseOf = (endpoint) => new Pause((name, request) => control(endpoint, name, request));

/**
 * What a program has of a server, whoever owns its process.
 * @param {string} endpoint
 * @param {boolean} [onlyDynamoDB]
 * @param {import("./functions.js").Functions} [functions] Those that run in this process.
 * @param {Pause} [pause]
 * @returns {import("../index.js").Connection}
 */
function connection(endpoint, onlyDynamoDB, functions, pause = pauseOf(endpoint)) {
  /** @type {(name: string, request: unknown) => Promise<any>} */
  const send = (name, request) => control(endpoint, name, request);
  /** @type {import("../index.js").Connection} */
  const result = {
    endpoint,
    config: { endpoint, region: REGION, credentials: { accessKeyId: KEY, secretAccessKey: KEY } },
    configOf(name) {
      // SDKs put the key into a header, where other characters would end it.
      if (typeof name !== "string" || !/^[\w.-]+$/.test(name)) {
        throw new TypeError('minidynamo: configOf needs the name of a function, such as "Kitchen"');
      }
      return { endpoint, region: REGION, credentials: { accessKeyId: `role:${name}`, secretAccessKey: KEY } };
    },
    get env() {
      return redirect({ ...process.env }, endpoint, onlyDynamoDB);
    },
    async reset(to) {
      const reset = () => send("reset", withMember("to", to)).then(() => pause.afterReset());
      await (functions ? functions.pausedFor(reset) : reset());
    },
    snapshot: async (name) => void (await send("snapshot", withMember("name", name))),
    fault: async (rule, more = {}) => (await send("fault", { ...withMember("effect", rule), ...more })).id,
    faults: async (request) => (await send("faults", withMember("clear", request))).faults,
    async calls(request) {
      const { calls, dropped } = await send("calls", withMember("clear", request));
      // It is not enumerable, so the list equals a plain one.
      return Object.defineProperty(calls, "dropped", { value: dropped });
    },
    async expire(at) {
      const request = withMember("at", at);
      if (isDate(request.at)) request.at = request.at.getTime() / 1000;
      // JSON would turn it into null, which stands for the present.
      if (Number.isNaN(request.at)) throw new TypeError("minidynamo: at must be a valid date, or seconds since 1970");
      return (await send("expire", request)).expired;
    },
    hold: async (what) => void (await send("hold", withMember("what", what))),
    release: async (what) => void (await send("release", withMember("what", what))),
    async settle(timeout) {
      try {
        await send("settle", withMember("timeout", timeout));
      } catch (error) {
        const failure = /** @type {ControlError} */ (error);
        if (failure.status === 409 && functions?.failures.size) failure.cause = [...functions.failures.values()].pop();
        throw failure;
      }
    },
    environment: async (name) => (await send("environment", withMember("function", name))).variables,
    begin: (test) => pause.end("begin", withMember("test", test)),
    pause: () => pause.take(),
    resume: () => pause.end("resume"),
    paused: (block) => pause.during(block),
    report: async () => (await send("report", {})).lines,
    errors: async () => (await send("report", {})).errors,
    status: () => send("status", {}),
  };
  // The environment may hold secrets, which a printed server must not show.
  return Object.defineProperty(result, "env", { enumerable: false });
}

module.exports = { ControlError, connection, control, pauseOf };
