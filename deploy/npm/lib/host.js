// Test runners load modules in a sandbox. Its `process` may be a copy, which gets no events and lasts for one file.
"use strict";

const { runInThisContext } = require("node:vm");

/** @type {NodeJS.Process & Record<symbol, (() => unknown) | undefined>} */
const realProcess = runInThisContext("process");
const RELEASE = Symbol.for("minidynamo.release");

/** Stops the server of this worker's previous test file. `afterAll` would miss files that are skipped or broken. */
async function releasePrevious() {
  await realProcess[RELEASE]?.();
}

/** @param {() => unknown} release What the next `releasePrevious` of this worker calls. */
function releaseLater(release) {
  realProcess[RELEASE] = release;
}

module.exports = { realProcess, releasePrevious, releaseLater };
