// Finds the handlers that the option `functions` names.
"use strict";

const { statSync } = require("node:fs");
const path = require("node:path");
const { pathToFileURL } = require("node:url");

const EXTENSIONS = [".js", ".mjs", ".cjs", ".ts", ".mts", ".cts"];

/** @typedef {(file: string) => Promise<any>} Load Loads a module, with the runner's transforms and mocks. */

/** @param {string} file */
function isFile(file) {
  try {
    return statSync(file).isFile();
  } catch {
    return false;
  }
}

/**
 * Reads a module's path, or Lambda's notation `PATH.EXPORT`.
 * @param {string} name
 * @param {string} given An absolute path.
 * @returns {{file: string, exported?: string}}
 */
function locate(name, given) {
  const complete = (/** @type {string} */ stem) => EXTENSIONS.map((it) => stem + it).find(isFile);
  const whole = isFile(given) ? given : complete(given);
  if (whole) return { file: whole };
  const suffix = path.extname(given);
  const file = suffix && !EXTENSIONS.includes(suffix) && complete(given.slice(0, -suffix.length));
  if (file) return { file, exported: suffix.slice(1) };
  throw new Error(`minidynamo: the function ${name} has no module at ${given}: correct the option functions`);
}

/** @type {Load} */
async function requireOrImport(file) {
  try {
    return require(file);
  } catch (error) {
    if (!/^ERR_REQUIRE_(ESM|ASYNC_MODULE)$/.test(/** @type {{code: string}} */ (error)?.code)) throw error;
    return import(pathToFileURL(file).href);
  }
}

/**
 * The handler loads its module at the first call, so a test can set variables and mocks before.
 * @param {string} name
 * @param {string | null | import("../index.js").Handler} given
 * @param {string} root The base of relative paths.
 * @param {Load} load
 * @returns {() => Promise<import("../index.js").Handler>}
 */
function finder(name, given, root, load) {
  if (typeof given !== "string") return async () => given ?? (() => {});
  const { file, exported } = locate(name, path.resolve(root, given));
  return async () => {
    const module = await load(file);
    // Vitest's mock of a module throws for an export that it lacks.
    const member = (/** @type {any} */ of, /** @type {string} */ key) => (key in Object(of) ? of[key] : undefined);
    const [key, main] = [exported ?? "handler", member(module, "default")];
    const candidates = [member(module, key), member(main, key), ...(exported ? [] : [main, module])];
    const handler = candidates.find((it) => typeof it === "function");
    if (!handler) throw new Error(`${file} exports no function ${key}: name the export, as in "src/ship.main"`);
    return handler;
  };
}

module.exports = { finder, isFile, requireOrImport };
