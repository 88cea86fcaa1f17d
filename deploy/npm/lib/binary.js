// Finds the binary, which is in a package of its own for each platform.
"use strict";

const path = require("node:path");
const { realProcess } = require("./host.js");

const PLATFORMS = ["linux-x64", "linux-arm64", "darwin-arm64"];

/** @param {string} platform */
function unsupported(platform) {
  return new Error(
    `minidynamo: there is no binary for ${platform}: use Linux on x64 or arm64 ` +
      "(also in WSL 2 or a container), or macOS with Node.js for arm64",
  );
}

/** The report is slow, so only a failure asks for it. */
function isMusl() {
  const report = /** @type {{header?: {glibcVersionRuntime?: string}} | undefined} */ (realProcess.report?.getReport());
  return process.platform === "linux" && report?.header !== undefined && !report.header.glibcVersionRuntime;
}

function packageName() {
  return `minidynamo-${process.platform}-${process.arch}`;
}

/** @returns {string} The path of the binary. */
function findBinary() {
  const platform = `${process.platform}-${process.arch}`;
  if (!PLATFORMS.includes(platform)) throw unsupported(platform.replace("win32-", "Windows on "));
  // Some package managers install both. The static binary runs on every Linux.
  for (const name of [`${packageName()}-musl`, packageName()]) {
    try {
      return path.join(path.dirname(require.resolve(`${name}/package.json`)), "bin", "minidynamo");
    } catch {
      continue;
    }
  }
  const name = packageName() + (isMusl() ? "-musl" : "");
  throw new Error(
    `minidynamo: the package ${name}, which has the binary, is missing: install it, and don't use --omit=optional`,
  );
}

/** @param {Error} error Why the system did not start the binary. */
function cannotRun(error) {
  const advice = isMusl() ? `this Linux has musl, so install ${packageName()}-musl` : "install the package again";
  return new Error(`minidynamo: can't run the binary (${error.message}): ${advice}`);
}

module.exports = { findBinary, cannotRun };
