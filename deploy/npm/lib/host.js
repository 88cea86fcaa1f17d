// Test runners load modules in a sandbox. Its `process` may be a copy, which gets no events and lasts for one file.
"use strict";

const { runInThisContext } = require("node:vm");

/** @type {NodeJS.Process & Record<symbol, any>} */
const realProcess = runInThisContext("process");
const RELEASE = Symbol.for("minidynamo.release");
const WARNED = Symbol.for("minidynamo.warned");

/** Stops the server of this worker's previous test file. `afterAll` would miss files that are skipped or broken. */
async function releasePrevious() {
  await realProcess[RELEASE]?.();
}

/** @param {() => unknown} release What the next `releasePrevious` of this worker calls. */
function releaseLater(release) {
  realProcess[RELEASE] = release;
}

/** @param {string} text A warning that each test file would repeat. */
function warnOnce(text) {
  const warned = (realProcess[WARNED] ??= new Set());
  if (!warned.has(text)) realProcess.stderr.write(`minidynamo: warning: ${text}\n`);
  warned.add(text);
}

module.exports = { realProcess, releasePrevious, releaseLater, warnOnce };
