// Explains a failure under jest or vitest: the test's errors, what the server did to it, and how to repeat it.
//
// A file runs in steps: a block's `beforeAll`, a test with its own hooks, or a block's `afterAll`. Each step has its
// own `begin`, so a test gets the same choices whichever tests precede it. The server can't tell concurrent tests
// apart, so a file that has some is one step. Nothing here fails a test, not even one that has killed its server.
"use strict";

const path = require("node:path");
const { shellCommand } = require("./command.js");
const { realProcess } = require("./host.js");

/** A longer name might exceed the limit of a control's request. */
const NAME_CHARACTERS = 4000;
const SHARED_DATA = "It may have changed what earlier tests wrote. Compare with MINIDYNAMO_ROUGH=off.";

/** @typedef {{kind: "beforeAll" | "test" | "afterAll", titles: string[]}} Step */

/**
 * @typedef {object} Run
 * @property {string} path The test file.
 * @property {boolean} hasConcurrentTests
 * @property {boolean} resetsEachTest
 * @property {() => string[]} command Runs the whole file.
 * @property {(step: Step) => string} pattern Selects a step's tests.
 * @property {Record<string, string>} [variables] What else the command needs.
 */

/** Sockets hang while vitest fakes `nextTick`. */
const canConnect = () => !("clock" in realProcess.nextTick);

class Report {
  /** @type {Step | undefined} */
  #step;
  /** What the server did in `beforeAll`. A test may fail because of it. @type {(Step & {lines: string[]})[]} */
  #setUps = [];
  #file;
  #run;

  /**
   * @param {import("./test-file.js").TestFile} file
   * @param {Run} run
   */
  constructor(file, run) {
    this.#file = file;
    this.#run = run;
  }

  /**
   * @param {Step} step
   * @param {boolean} [mayOverlap] Whether another test may be running, and may need its pause.
   */
  async begin(step, mayOverlap) {
    const [previous, { server, pause }] = [this.#step, this.#file];
    if (step === previous || !canConnect()) return;
    this.#step = step;
    try {
      if (previous && this.#run.hasConcurrentTests) return await (mayOverlap ? pause.release() : server.resume());
      if (previous?.kind === "beforeAll") this.#setUps.push({ ...previous, lines: await server.report() });
      this.#setUps = this.#setUps.filter(({ titles }) => titles.every((it, index) => it === step.titles[index]));
      // Folders differ between machines. JSON can't carry half of a surrogate pair to the server.
      const name = [path.basename(this.#run.path), ...step.titles, ...(step.kind === "test" ? [] : [step.kind])];
      await server.begin(name.join(" > ").slice(0, NAME_CHARACTERS).replace(/\p{Cs}/gu, "?"));
    } catch {
      // A test that needs the server fails by itself.
    }
  }

  /** @returns {Promise<string>} The text for a failure of the current step, or "" if the server has no part in it. */
  async explain() {
    const [step, { server }] = [this.#step, this.#file];
    const answers = canConnect() && (await Promise.all([server.report(), server.errors(), server.status()]).catch(() => undefined));
    if (!step || !answers) return "";
    const [own, errors, status] = answers;
    const ofErrors = errors.length > 0 ? [`errors of ${this.#subject(step)}:`, ...errors].join("\n  ") : "";
    return [this.#effects(step, own, status), ofErrors].filter(Boolean).join("\n");
  }

  /** @param {Step} step */
  #subject(step) {
    return this.#run.hasConcurrentTests ? "this file, which has concurrent tests" : `this ${step.kind}`;
  }

  /**
   * @param {Step} step
   * @param {string[]} own The lines of the step's report.
   * @param {import("../index.js").Status} status
   */
  #effects(step, own, status) {
    const lines = [...this.#setUps.flatMap((it) => it.lines.map((line) => `in beforeAll, ${line}`)), ...own];
    const hasConcurrentTests = this.#run.hasConcurrentTests;
    const subject = this.#subject(step);
    const doubt = this.#run.resetsEachTest || hasConcurrentTests ? "" : `\n  ${SHARED_DATA}`;
    if (lines.length === 0) return status.rough === null ? "" : `rough ${status.rough} did nothing to ${subject}.${doubt}`;
    return [`what the server did to ${subject}:`, ...lines, ...this.#howToRepeat(step, status)].join("\n  ");
  }

  /**
   * @param {Step} step
   * @param {import("../index.js").Status} status
   */
  #howToRepeat(step, status) {
    const { hasConcurrentTests, resetsEachTest, command, pattern, variables } = this.#run;
    // Without a reset, rules and the choices of plain `rough` depend on the earlier tests.
    const runsAlone = !hasConcurrentTests && step.titles.length > 0 && (resetsEachTest || status.roughEffects);
    const words = [...command(), ...(runsAlone ? ["-t", pattern(step)] : [])];
    const line = `Repeat it: ${shellCommand({ ...variables, ...this.#file.roughVariables }, words)}`;
    return runsAlone && !resetsEachTest ? [line, "If it needs the data of earlier tests, leave out -t."] : [line];
  }
}

exports.Report = Report;
