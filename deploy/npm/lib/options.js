// Checks the options of `start` and of the runners, and translates them to a command line.
"use strict";

/** @param {unknown} value */
const isPath = (value) => typeof value === "string" && value !== "";
/**
 * @param {unknown} value
 * @returns {value is object}
 */
const isRecord = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

/** @typedef {[string, (value: any) => boolean]} Rule */

/** @type {Rule} */
const BOOLEAN = ["true or false", (value) => typeof value === "boolean"];

/**
 * @param {(handler: unknown) => boolean} isHandler
 * @returns {(value: unknown) => boolean}
 */
const areFunctions = (isHandler) => (value) =>
  isRecord(value) &&
  Object.entries(value).every(([name, it]) => /^[\w-]{1,255}$/.test(name) && (it === null || isHandler(it)));

/** @type {Record<string, Rule>} */
const RULES = {
  seed: ["a path or an array of paths", (value) => [value].flat().every(isPath)],
  port: ["a number from 0 to 65535", (value) => Number.isInteger(value) && value >= 0 && value <= 65535],
  dbPath: ["a path", isPath],
  args: ["an array of strings", (value) => Array.isArray(value) && value.every((it) => typeof it === "string")],
  timeout: ["a positive number of milliseconds", (value) => typeof value === "number" && value > 0],
  onlyDynamoDB: BOOLEAN,
  rough: ["a whole number, such as 7", (value) => Number.isSafeInteger(value) && value >= 0],
  roughEffects: [
    'a name or an array of names, such as "always-possible"',
    (value) => value?.length > 0 && [value].flat().every((it) => typeof it === "string" && it !== ""),
  ],
  throttle: BOOLEAN,
  expiry: ['"manual"', (value) => value === "manual"],
  controls: BOOLEAN,
  functions: [
    'an object of names and handlers, such as { Ship: "src/ship.js" }, with - for each / in a name',
    areFunctions((it) => isPath(it) || typeof it === "function"),
  ],
};

/** A runner copies its options to other processes, so they must be JSON. @type {Record<string, Rule>} */
const RUNNER_RULES = {
  ...RULES,
  functions: [
    'an object of names and paths, such as { Ship: "src/ship.js" }, with - for each / in a name',
    areFunctions(isPath),
  ],
  reset: ['"file" or "test"', (value) => value === "file" || value === "test"],
};

/**
 * @param {import("../index.js").RunnerOptions} options
 * @param {number} defaultPort
 * @param {boolean} isForRunner
 */
function parseOptions(options, defaultPort, isForRunner) {
  if (!isRecord(options)) {
    throw new TypeError('minidynamo: the options must be an object, such as { seed: "seed.json" }');
  }
  const rules = isForRunner ? RUNNER_RULES : RULES;
  for (const [name, value] of Object.entries(options)) {
    if (!Object.hasOwn(rules, name)) {
      throw new TypeError(`minidynamo: unknown option ${JSON.stringify(name)}: use ${Object.keys(rules).join(", ")}`);
    }
    const [expected, isValid] = rules[name];
    if (value !== undefined && !isValid(value)) throw new TypeError(`minidynamo: ${name} must be ${expected}`);
  }
  const { seed = [], port, dbPath, args = [], timeout = 60_000, throttle, expiry, controls } = options;
  if (options.reset === "test" && dbPath && !controls) {
    throw new TypeError('minidynamo: reset: "test" would delete data in dbPath: allow that with controls: true');
  }
  const seeds = [seed].flat().map((path) => `--seed=${path}`);
  const data = dbPath ? `--dbPath=${dbPath}` : "--inMemory";
  const flags = [
    ...roughArguments(options),
    ...(throttle ? ["--throttle"] : []),
    ...(expiry ? [`--expiry=${expiry}`] : []),
    ...(controls ? ["--controls"] : []),
  ];
  return {
    args: ["local", `--port=${port || defaultPort}`, data, ...seeds, ...flags, ...args],
    // A longer timer would fire at once.
    timeout: Math.min(timeout, 2 ** 31 - 1),
  };
}

/**
 * The variables win over the options, so that one run can have another number or other effects.
 * @param {import("../index.js").Options} options
 */
function roughVariables({ rough, roughEffects }) {
  return {
    MINIDYNAMO_ROUGH: process.env.MINIDYNAMO_ROUGH || rough?.toString(),
    MINIDYNAMO_ROUGH_EFFECTS: process.env.MINIDYNAMO_ROUGH_EFFECTS || [roughEffects ?? []].flat().join(","),
  };
}

/** @param {import("../index.js").Options} options */
function roughArguments(options) {
  const { MINIDYNAMO_ROUGH: number = "off", MINIDYNAMO_ROUGH_EFFECTS: effects } = roughVariables(options);
  if (!/^(\d+|off)$/.test(number)) {
    throw new TypeError("minidynamo: MINIDYNAMO_ROUGH must be a whole number, such as 7, or off");
  }
  const flags = number === "off" ? [] : [`--rough=${number}`];
  const isRough = [...flags, ...(options.args ?? [])].some((it) => /^--?rough(=|$)/.test(it));
  return isRough && effects ? [...flags, `--rough-effects=${effects}`] : flags;
}

/**
 * @param {import("../index.js").Options} options
 * @param {number} port Where the functions listen.
 */
function functionArguments(options, port) {
  return Object.keys(options.functions ?? {}).map((name) => `--function=${name}=http://127.0.0.1:${port}/${name}`);
}

module.exports = { functionArguments, isRecord, parseOptions, roughVariables };
