// Turns a search into scans or queries, and reads on through pages in which nothing matches.

import { dynamodb } from "../api.js";
import { button, h, patch, show } from "../dom.js";
import { count } from "../format.js";
import { keysOf } from "./requests.js";
import { attribute, fromText } from "./values.js";

/** @typedef {import("./values.js").Item} Item */
/** @typedef {{name: string, operator: string, type: string, values: string[]}} Condition */
/** @typedef {{index: string, keys: Condition[], filters: Condition[], descending: boolean}} Search */
/** @typedef {{items: Item[], read: number, next: unknown}} Batch `next` is undefined at the end. */
/** @typedef {(after: unknown, limit: number) => Promise<Batch>} Source */

/**
 * Each operator with its text, its number of values and its expression. The first seven work for a sort key.
 * @type {Record<string, [string, number, string]>}
 */
export const OPERATORS = {
  EQ: ["=", 1, "@ = ?"],
  LT: ["<", 1, "@ < ?"],
  LE: ["≤", 1, "@ <= ?"],
  GT: [">", 1, "@ > ?"],
  GE: ["≥", 1, "@ >= ?"],
  BETWEEN: ["between", 2, "@ BETWEEN ? AND ?"],
  BEGINS_WITH: ["begins with", 1, "begins_with(@, ?)"],
  NE: ["≠", 1, "@ <> ?"],
  CONTAINS: ["contains", 1, "contains(@, ?)"],
  NOT_NULL: ["exists", 0, "attribute_exists(@)"],
  NULL: ["is missing", 0, "attribute_not_exists(@)"],
};

/** The items that one request reads when many are needed. */
export const LARGE_LIMIT = 1000;
/** How long to read for a page's first item, and how long to fill the page. */
const [FIND_MILLIS, FILL_MILLIS] = [60_000, 1000];

/**
 * The steps of a path such as `lines[0]."unit.price"`. There are none if the text is no path.
 * @param {string} text
 */
function stepsOf(text) {
  const steps = [...`.${text}`.matchAll(/\.(?:"([^"]+)"|([^."[\]]+))((?:\[\d+\])*)/gy)];
  if (steps.map(([all]) => all).join("") !== `.${text}`) return [];
  return steps.map(([, quoted, bare, positions]) => ({ name: quoted ?? bare, positions }));
}

/**
 * The values that the items have under a name, or at the path that it spells.
 * @param {Item[]} items
 * @param {string} text
 */
export function valuesAt(items, text) {
  const steps = stepsOf(text);
  const atPath = (/** @type {Item} */ item) => {
    /** @type {import("./values.js").Value | undefined} */
    let value = steps.length > 0 ? { M: item } : undefined;
    for (const { name, positions } of steps) {
      value = attribute(value?.M ?? {}, name);
      for (const position of positions.match(/\d+/g) ?? []) value = value?.L?.[position];
    }
    return value;
  };
  return items.flatMap((item) => attribute(item, text) ?? atPath(item) ?? []);
}

/**
 * @param {Pick<Search, "keys" | "filters">} search
 * @param {string[]} keyNames These are never read as paths.
 */
export function expressions({ keys, filters }, keyNames) {
  /** @type {Record<string, unknown>[]} */
  const [names, values] = [{}, {}];
  /** @type {(all: Record<string, unknown>, sign: string, meaning: unknown) => string} */
  const placeholder = (all, sign, meaning) => {
    const name = `${sign}p${Object.keys(all).length}`;
    all[name] = meaning;
    return name;
  };
  const encode = (/** @type {Condition} */ { name, operator, type, values: texts }) => {
    const compare = (/** @type {string} */ path) => {
      const rest = [...texts];
      const value = () => placeholder(values, ":", fromText(type, rest.shift() ?? "", name));
      return OPERATORS[operator][2].replace("@", path).replaceAll("?", value);
    };
    const literal = compare(placeholder(names, "#", name));
    const steps = keyNames.includes(name) ? [] : stepsOf(name);
    if (steps.length === 0 || [name, ...keyNames].includes(steps[0].name)) return literal;
    // An attribute's own name may have a dot, so the text counts in both meanings.
    const path = steps.map((step) => placeholder(names, "#", step.name) + step.positions).join(".");
    return `(${literal} ${operator === "NE" || operator === "NULL" ? "AND" : "OR"} ${compare(path)})`;
  };
  const [KeyConditionExpression, FilterExpression] = [keys, filters].map((all) => all.map(encode).join(" AND ") || undefined);
  const [ExpressionAttributeNames, ExpressionAttributeValues] = [names, values].map((all) => (Object.keys(all).length > 0 ? all : undefined));
  return { KeyConditionExpression, FilterExpression, ExpressionAttributeNames, ExpressionAttributeValues };
}

/**
 * A query if there are key conditions, or else a scan.
 * @param {import("../api.js").Table} table
 * @param {Search} search
 */
export function callOf(table, search) {
  const isQuery = search.keys.length > 0;
  const request = {
    TableName: table.TableName,
    IndexName: search.index || undefined,
    ScanIndexForward: isQuery ? !search.descending : undefined,
    ...expressions(search, keysOf(table, search.index).map((key) => key.name)),
  };
  return { operation: isQuery ? "Query" : "Scan", request };
}

/**
 * @param {import("../api.js").Table} table
 * @param {Search} search
 * @returns {Source}
 */
export function sourceOf(table, search) {
  const { operation, request } = callOf(table, search);
  return async (ExclusiveStartKey, Limit) => {
    const page = await dynamodb(operation, { ...request, ExclusiveStartKey, Limit });
    return { items: page.Items, read: page.ScannedCount, next: page.LastEvaluatedKey };
  };
}

/**
 * Reads until it has at least `wanted` items, the source ends, the time is up, or the user stops it.
 * @param {Source} source
 * @param {unknown} after
 * @param {number} wanted
 * @param {HTMLElement} progress Shows how far it is. Reading ends when this leaves the document.
 * @returns {Promise<Batch>}
 */
export async function readOn(source, after, wanted, progress) {
  const [begun, status] = [performance.now(), h("p", {})];
  let isStopped = false;
  let all = await source(after, wanted);
  const hasTime = () => performance.now() - begun < (all.items.length > 0 ? FILL_MILLIS : FIND_MILLIS);
  for (let requests = 1; all.next && all.items.length < wanted && hasTime() && !isStopped && progress.isConnected; requests++) {
    if (requests === 1) show(progress, h("div", { class: "loading" }, status, button("Stop", () => (isStopped = true), { class: "small" })));
    patch(status, `Reading on after ${all.read > 0 ? count(all.read, "item") : count(requests, "request")}…`);
    const { items, read, next } = await source(all.next, LARGE_LIMIT);
    all = { items: [...all.items, ...items], read: all.read + read, next };
  }
  return all;
}
