// Finds the binary, which is in a package of its own for each platform.
"use strict";

const path = require("node:path");
const { realProcess } = require("./host.js");

const PLATFORMS = ["linux-x64", "linux-arm64", "darwin-arm64"];

/** @param {string} platform */
function unsupported(platform) {
  return new Error(
    `minidynamo: there is no binary for ${platform}: use Linux with glibc on x64 or arm64 ` +
      "(also in WSL or a container), or macOS with Node.js for arm64",
  );
}

/**
 * Blames the C library if it is the cause. The report is slow, so only a failure asks for it.
 * @param {string} message
 */
function failure(message) {
  const report = /** @type {{header?: {glibcVersionRuntime?: string}} | undefined} */ (realProcess.report?.getReport());
  const isMusl = process.platform === "linux" && report?.header && !report.header.glibcVersionRuntime;
  return isMusl ? unsupported("Linux with musl, such as Alpine") : new Error(`minidynamo: ${message}`);
}

/** @returns {string} The path of the binary. */
function findBinary() {
  const platform = `${process.platform}-${process.arch}`;
  if (!PLATFORMS.includes(platform)) throw unsupported(platform.replace("win32-", "Windows on "));
  const name = `minidynamo-${platform}`;
  try {
    return path.join(path.dirname(require.resolve(`${name}/package.json`)), "bin", "minidynamo");
  } catch {
    throw failure(`the package ${name}, which has the binary, is missing: install it, and don't use --omit=optional`);
  }
}

/** @param {Error} error Why the system did not start the binary. */
function cannotRun(error) {
  return failure(`can't run the binary (${error.message}): install the package again`);
}

module.exports = { findBinary, cannotRun };
