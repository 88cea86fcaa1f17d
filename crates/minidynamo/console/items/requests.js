// Reads and writes items. The protocol's older parameters take any attribute name, and have no limit of 4 KB.

import { dynamodb, hasReason, indexesOf, keyType } from "../api.js";
import { attribute, fromText, isSame, parseItem } from "./values.js";

/** @typedef {import("../api.js").Table} Table */
/** @typedef {import("./values.js").Item} Item */
/** @typedef {{name: string, operator: string, type: string, values: string[]}} Condition */

/**
 * Each operator with its text and its number of values. The first seven work for a sort key.
 * @type {Record<string, [string, number]>}
 */
export const OPERATORS = {
  EQ: ["=", 1],
  LT: ["<", 1],
  LE: ["≤", 1],
  GT: [">", 1],
  GE: ["≥", 1],
  BETWEEN: ["between", 2],
  BEGINS_WITH: ["begins with", 1],
  NE: ["≠", 1],
  CONTAINS: ["contains", 1],
  NOT_NULL: ["exists", 0],
  NULL: ["is missing", 0],
};

const PAGE = 25;
/** A filter can leave pages empty. So many are read before the user is asked to go on. */
const MOST_READS = 5;
/** The router's work for a condition grows with the number of its attributes times that of the item's. */
const MOST_WORK = 16_000_000;

/** @param {Condition[]} conditions */
function encode(conditions) {
  const entries = conditions.map(({ name, operator, type, values }) => {
    const list = values.slice(0, OPERATORS[operator][1]).map((text) => fromText(type, text, name));
    return [name, { ComparisonOperator: operator, AttributeValueList: list.length > 0 ? list : undefined }];
  });
  const encoded = Object.fromEntries(entries);
  if (Object.keys(encoded).length < entries.length) throw new Error("An attribute can have only one filter. For a range, use between.");
  return entries.length > 0 ? encoded : undefined;
}

/**
 * The key attributes of a table or of one of its indexes.
 * @param {Table} table
 * @param {string} [index]
 */
export function keysOf(table, index) {
  const { KeySchema } = indexesOf(table).find((it) => it.IndexName === index) ?? table;
  return KeySchema.map((it) => ({ name: it.AttributeName, type: keyType(table, it.AttributeName), isSort: it.KeyType === "RANGE" }));
}

/**
 * @param {Table} table
 * @param {Item} item
 * @returns {Item}
 */
export function keyOf(table, item) {
  return Object.fromEntries(Object.entries(item).filter(([name]) => table.KeySchema.some((it) => it.AttributeName === name)));
}

/**
 * Reads a page: by a query if there are key conditions, or else by a scan.
 * @param {string} table
 * @param {{index: string, keys: Condition[], filters: Condition[], descending: boolean, after: string}} search
 * @returns {Promise<{items: Item[], read: number, next: string}>} `next` is the `after` of the next page, or empty.
 */
export async function readPage(table, { index, keys, filters, descending, after }) {
  const common = { TableName: table, IndexName: index || undefined };
  const [operation, request] =
    keys.length > 0
      ? ["Query", { ...common, KeyConditions: encode(keys), QueryFilter: encode(filters), ScanIndexForward: !descending }]
      : ["Scan", { ...common, ScanFilter: encode(filters) }];
  let [start, read, reads] = [after ? parseItem(after) : undefined, 0, 0];
  let page;
  do {
    page = await dynamodb(operation, { ...request, ExclusiveStartKey: start, Limit: filters.length > 0 ? 8 * PAGE : PAGE });
    [start, read] = [page.LastEvaluatedKey, read + page.ScannedCount];
  } while (start && page.Items.length === 0 && ++reads < MOST_READS);
  return { items: page.Items, read, next: start ? JSON.stringify(start) : "" };
}

/**
 * @param {Table} table
 * @param {Item} key
 * @returns {Promise<Item | undefined>}
 */
export async function getItem(table, key) {
  return (await dynamodb("GetItem", { TableName: table.TableName, Key: key, ConsistentRead: true })).Item;
}

/**
 * @param {Table} table
 * @param {Item} item
 */
export async function createItem(table, item) {
  const Expected = { [table.KeySchema[0].AttributeName]: { Exists: false } };
  await dynamodb("PutItem", { TableName: table.TableName, Item: item, Expected }).catch((error) => {
    throw hasReason(error, "CONDITION_FAILED") ? new Error("An item with this key exists already. Choose another key, or edit that item.") : error;
  });
}

/**
 * Writes only if the item is still `old`. A condition can't notice a new attribute, so this reads the item first.
 * @param {string} operation
 * @param {Table} table
 * @param {Item} old
 * @param {string[]} changed The names of the attributes that the write changes.
 * @param {object} request
 */
async function writeUnchanged(operation, table, old, changed, request) {
  const conflict = new Error("This item has changed since you opened it, or is gone. Nothing was written now. Copy what you want to keep, and reload it.");
  const Key = keyOf(table, old);
  if (!isSame(await getItem(table, Key), old)) throw conflict;
  const all = Object.keys(old);
  const workForOne = all.reduce((sum, name) => sum + 16 + 3 * name.length, 0);
  const names = [...Object.keys(Key), ...changed, ...all.slice(0, MOST_WORK / workForOne)];
  const Expected = Object.fromEntries(names.map((name) => [name, attribute(old, name) ? { Value: old[name] } : { Exists: false }]));
  await dynamodb(operation, { TableName: table.TableName, Key, Expected, ...request }).catch((error) => {
    throw hasReason(error, "CONDITION_FAILED") ? conflict : error;
  });
}

/**
 * Writes only the attributes that differ, so it can't drop one that someone adds at the last moment.
 * @param {Table} table
 * @param {Item} old
 * @param {Item} item
 */
export function updateItem(table, old, item) {
  if (!isSame(keyOf(table, old), keyOf(table, item))) throw new Error("An item's key can't change. Create another item instead.");
  const names = new Set([...Object.keys(old), ...Object.keys(item)]);
  const changed = [...names].filter((name) => !isSame(attribute(old, name), attribute(item, name)));
  const updates = changed.map((name) => [name, attribute(item, name) ? { Action: "PUT", Value: item[name] } : { Action: "DELETE" }]);
  return writeUnchanged("UpdateItem", table, old, changed, updates.length > 0 ? { AttributeUpdates: Object.fromEntries(updates) } : {});
}

/**
 * @param {Table} table
 * @param {Item} old
 */
export function deleteItem(table, old) {
  return writeUnchanged("DeleteItem", table, old, [], {});
}
