// Reads and writes one item. The protocol's older parameters take any attribute name, and have no limit of 4 KB.

import { dynamodb, hasReason, indexesOf, keyType } from "../api.js";
import { attribute, isSame } from "./values.js";

/** @typedef {import("../api.js").Table} Table */
/** @typedef {import("./values.js").Item} Item */

/** The router's work for a condition grows with the number of its attributes times that of the item's. */
const MOST_WORK = 16_000_000;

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
 * The names of the table's key attributes, and then those of the index.
 * @param {Table} table
 * @param {string} [index]
 */
export function keyNames(table, index) {
  return [...new Set([...keysOf(table), ...keysOf(table, index)].map((key) => key.name))];
}

/**
 * @param {Table} table
 * @param {Item} item
 * @param {string} [index] Adds its keys, for a position in it.
 * @returns {Item}
 */
export function keyOf(table, item, index) {
  const names = keyNames(table, index);
  return Object.fromEntries(Object.entries(item).filter(([name]) => names.includes(name)));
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
  if (!isSame(await getItem(table, keyOf(table, old)), old)) throw conflict;
  await writeExpecting(operation, table, old, changed, request, conflict);
}

/**
 * Writes on the condition that the attributes of `old` and the changed ones are as they were.
 * @param {string} operation
 * @param {Table} table
 * @param {Item} old
 * @param {string[]} changed
 * @param {object} request
 * @param {Error} conflict What to throw otherwise.
 */
async function writeExpecting(operation, table, old, changed, request, conflict) {
  const Key = keyOf(table, old);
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

/**
 * Deletes the item of a result, which may have only some of its attributes. It is no error if the item is gone.
 * @param {Table} table
 * @param {Item} shown It has the table's key. The item stays if one of these attributes has changed.
 */
export async function deleteShown(table, shown) {
  const conflict = new Error("It has changed since it was read. Search again to see it.");
  const item = await getItem(table, keyOf(table, shown));
  if (!item) return;
  if (!Object.keys(shown).every((name) => isSame(attribute(item, name), shown[name]))) throw conflict;
  await writeExpecting("DeleteItem", table, item, [], {}, conflict);
}
