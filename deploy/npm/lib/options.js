// Checks the options of `start`, and translates them to a command line.
"use strict";

/** @param {unknown} value */
const isPath = (value) => typeof value === "string" && value !== "";

/** @type {Record<string, [string, (value: any) => boolean]>} */
const RULES = {
  seed: ["a path or an array of paths", (value) => [value].flat().every(isPath)],
  port: ["a number from 0 to 65535", (value) => Number.isInteger(value) && value >= 0 && value <= 65535],
  dbPath: ["a path", isPath],
  args: ["an array of strings", (value) => Array.isArray(value) && value.every((it) => typeof it === "string")],
  timeout: ["a positive number of milliseconds", (value) => typeof value === "number" && value > 0],
  onlyDynamoDB: ["true or false", (value) => typeof value === "boolean"],
};

/**
 * @param {import("../index.js").Options} options
 * @param {number} defaultPort
 */
function parseOptions(options, defaultPort) {
  if (typeof options !== "object" || options === null || Array.isArray(options)) {
    throw new TypeError('minidynamo: the options must be an object, such as { seed: "seed.json" }');
  }
  for (const [name, value] of Object.entries(options)) {
    if (!Object.hasOwn(RULES, name)) {
      throw new TypeError(`minidynamo: unknown option ${JSON.stringify(name)}: use ${Object.keys(RULES).join(", ")}`);
    }
    const [expected, isValid] = RULES[name];
    if (value !== undefined && !isValid(value)) throw new TypeError(`minidynamo: ${name} must be ${expected}`);
  }
  const { seed = [], port, dbPath, args = [], timeout = 60_000 } = options;
  const seeds = [seed].flat().map((path) => `--seed=${path}`);
  const data = dbPath ? `--dbPath=${dbPath}` : "--inMemory";
  return {
    args: ["local", `--port=${port || defaultPort}`, data, ...seeds, ...args],
    // A longer timer would fire at once.
    timeout: Math.min(timeout, 2 ** 31 - 1),
  };
}

module.exports = { parseOptions };
