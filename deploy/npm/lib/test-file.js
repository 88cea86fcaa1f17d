// The server as one test file of jest or vitest has it, and the reset for each test.
//
// Each `describe` with a `beforeAll` of its own is a level, and the file is level 0. A level's snapshot is taken when
// its first test or inner level begins, so it has what `beforeAll` wrote. Both begin with a return to that snapshot.
"use strict";

const { connection, pauseOf } = require("./controls.js");
const { Functions } = require("./functions.js");
const { warnOnce, worker } = require("./host.js");
const { roughVariables } = require("./options.js");
const { describeServer } = require("./server.js");

/** The milliseconds for our hooks. Their steps have shorter limits, with better messages. */
const HOOK_TIMEOUT = 600_000;
const SETTLE_SECONDS = 20;

class TestFile {
  /** For each level that has its snapshot: the handlers of that time. @type {Functions["finders"][]} */
  #levels = [];
  #controls;
  #resetsEachTest;

  /**
   * @param {import("./server.js").Running} running
   * @param {import("../index.js").RunnerOptions} options
   * @param {string} root
   * @param {import("./handlers.js").Load} [load]
   */
  constructor(running, options, root, load) {
    this.functions = new Functions(options.functions, root, load);
    this.#resetsEachTest = options.reset === "test";
    this.needsHooks = this.#resetsEachTest || this.functions.finders.size > 0;
    this.#controls = connection(running.endpoint, options.onlyDynamoDB, this.functions);
    this.roughVariables = roughVariables(options);
    this.pause = pauseOf(running.endpoint);
    this.server = describeServer(running, options.onlyDynamoDB, this.functions, this.pause);
    /** Tells the keeper. A snapshot would outlive the file, and use up the limit. @type {() => unknown} */
    this.onSnapshot = () => undefined;
    this.server.snapshot = async (name) => {
      await this.onSnapshot();
      await this.#controls.snapshot(name);
    };
    worker.file = this;
  }

  /** @returns {Promise<number>} The port of the functions, or 0. */
  async open() {
    // A reset keeps the name of the previous file's last test, and the choices depend on it.
    await this.server.begin("the imports of a test file").catch(() => {});
    this.functions.isOpen = true;
    return this.functions.listen();
  }

  /** A runner fails if a handler logs or loads a module after the end of its file. */
  close() {
    return this.functions.close();
  }

  /**
   * Whether the file's tests get a reset each. It would take the data from a concurrent test.
   * @param {string} path
   * @param {boolean} hasConcurrentTests
   */
  resetsEachTest(path, hasConcurrentTests) {
    if (this.#resetsEachTest && hasConcurrentTests) {
      warnOnce(`the tests of ${path} share their data, because some are concurrent: move those to a file of their own`);
    }
    return this.#resetsEachTest && !hasConcurrentTests;
  }

  /**
   * Runs before a test of this level, and before the `beforeAll` of an inner level.
   * @param {number} level
   */
  async returnTo(level) {
    const name = `minidynamo-level-${level}`;
    if (!this.#levels[level]) {
      // The snapshot must have what the functions do with the writes of `beforeAll`.
      await this.#controls.settle(SETTLE_SECONDS).catch((error) => {
        warnOnce(`settle has failed after beforeAll: ${error.message.replace("minidynamo: ", "")}`);
      });
      await this.#controls.snapshot(name);
      this.#levels[level] = new Map(this.functions.finders);
    }
    this.#levels.length = level + 1;
    await this.#controls.reset(name);
    this.functions.finders = new Map(this.#levels[level]);
  }
}

/** Ends this worker's previous test file. `afterAll` would miss files that are skipped or broken. */
async function closePrevious() {
  const { file } = worker;
  worker.file = undefined;
  await file?.close();
}

exports.HOOK_TIMEOUT = HOOK_TIMEOUT;
exports.TestFile = TestFile;
exports.closePrevious = closePrevious;
