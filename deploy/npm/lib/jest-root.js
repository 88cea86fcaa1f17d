// Replaces `<rootDir>` in the options. Jest does that for its own settings, but not in `globals`.
"use strict";

const path = require("node:path");
const { isRecord } = require("./options.js");

const TAG = "<rootDir>";
const ABSENT = "./absent-on-purpose";

/**
 * Jest has no call that gives a setup file its project's root. It passes the root only to the method `buildMessage`
 * of an error for a missing module, which this function borrows for one `require`.
 * @returns {string}
 */
function rootDir() {
  /** @returns {any} */
  const failure = () => {
    try {
      return require(ABSENT);
    } catch (error) {
      return error;
    }
  };
  const prototype = Object.getPrototypeOf(failure());
  const { buildMessage } = prototype;
  let root;
  if (buildMessage) {
    prototype.buildMessage = (/** @type {unknown} */ given) => (root = given);
    failure();
    prototype.buildMessage = buildMessage;
  }
  if (typeof root === "string") return root;
  throw new Error(`minidynamo: this version of jest does not reveal ${TAG}: give an absolute path`);
}

/** @param {unknown} value A path, or a list of paths. Other values stay, so that the check of options names them. */
function replace(value) {
  /** @param {unknown} it */
  const one = (it) => (typeof it === "string" && it.startsWith(TAG) ? path.join(rootDir(), it.slice(TAG.length)) : it);
  return Array.isArray(value) ? value.map(one) : one(value);
}

/**
 * @param {import("../index.js").RunnerOptions} options
 * @returns {import("../index.js").RunnerOptions}
 */
function replaceRootDir(options) {
  const { seed, dbPath, functions } = options;
  if (!seed && !dbPath && !functions) return options;
  const replaced = isRecord(functions)
    ? Object.fromEntries(Object.entries(functions).map(([name, it]) => [name, replace(it)]))
    : functions;
  return Object.assign({}, options, { seed: replace(seed), dbPath: replace(dbPath), functions: replaced });
}

module.exports = { replaceRootDir };
