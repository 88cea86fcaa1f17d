// A worker's connection to vitest's main process, which owns the servers. Each message is one line of JSON.
"use strict";

const { createInterface } = require("node:readline");
const { connect } = require("./host.js");
const { LOG_CHARACTERS } = require("./server.js");

class Link {
  /** The worker's server, as the main process has last described it. @type {import("./server.js").Running} */
  running = { endpoint: "", consoleUrl: "", port: 0, pid: 0, log: "", warnings: [] };
  /** Those who wait for an answer, in order. @type {((answer: any) => void)[]} */
  #waiting = [];
  #socket;

  /** @param {number} port */
  constructor(port) {
    this.port = port;
    this.#socket = connect(port).setNoDelay();
    const lines = createInterface(this.#socket).on("error", () => {});
    lines.on("line", (line) => {
      const { running, logged, ...answer } = JSON.parse(line);
      Object.assign(this.running, running);
      if (logged === undefined) this.#waiting.shift()?.(answer);
      else this.running.log = (this.running.log + logged).slice(-LOG_CHARACTERS);
    });
    this.#socket.on("error", () => {});
    this.#socket.on("close", () => {
      const error = "minidynamo: the connection to vitest's main process is lost: start vitest again";
      for (const resolve of this.#waiting.splice(0)) resolve({ error });
    });
  }

  get isOpen() {
    return !this.#socket.destroyed;
  }

  /**
   * @param {{project: number} | {functions: number} | {isSpent: true}} request
   * @returns {Promise<any>}
   */
  async ask(request) {
    this.#socket.ref().write(`${JSON.stringify(request)}\n`);
    const answer = this.isOpen ? await new Promise((resolve) => this.#waiting.push(resolve)) : {};
    if (this.#waiting.length === 0) this.#socket.unref();
    if (answer.error) throw new Error(answer.error);
    return answer;
  }
}

exports.Link = Link;
