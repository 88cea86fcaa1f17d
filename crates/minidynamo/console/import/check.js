// Checks items by the cluster's rules, so that an import can refuse a file before its first write.

import { allIndexesOf, keyType } from "../api.js";
import { keysOf } from "../items/requests.js";
import { TYPES, attribute, preview, typeOf } from "../items/values.js";

/** @typedef {import("../api.js").Table} Table */
/** @typedef {import("../items/values.js").Item} Item */
/** @typedef {import("../items/values.js").Value} Value */
/** @typedef {{bytes: number, identity: string}} Scalar Equal values have the same identity, however they are written. */

const MOST_ITEM_BYTES = 400 * 1024;
const MOST_NAME_BYTES = 65_535;
const MOST_KEY_BYTES = { HASH: 2048, RANGE: 1024 };
const MOST_LEVELS = 32;
/** The bits that fill the last character must be 0. */
const BASE64 = /^[A-Za-z\d+/]*([AQgw]==|[AEIMQUYcgkosw048]=)?$/;
const UTF8 = new TextEncoder();

/** @param {string} text */
function quoted(text) {
  return JSON.stringify(preview({ S: text }, 50));
}

/**
 * @param {string} text
 * @returns {Scalar}
 */
function checkNumber(text) {
  const [, sign, whole, fraction = "", exponent = "0"] = /^([+-]?)(?=\.?\d)(\d*)(?:\.(\d*))?(?:e([+-]?\d+))?$/i.exec(text) ?? [];
  if (sign === undefined) throw new Error(`${quoted(text)} is no number. Write it like -1234.5.`);
  const { 0: digits = "", index: zeros = whole.length - 1 } = /[1-9](?:\d*[1-9])?/.exec(whole + fraction) ?? {};
  // The powers of ten of the first and the last digit.
  const highest = whole.length - 1 - zeros + Number(exponent);
  const lowest = highest - digits.length + 1;
  if (digits.length > 38) throw new Error(`${quoted(text)} has more than 38 digits.`);
  if (highest > 125 || highest < -130) throw new Error(`${quoted(text)} is not between 1e-130 and 1e126 in size.`);
  if (digits === "") return { bytes: 1, identity: "0" };
  const pairs = Math.floor(highest / 2) - Math.floor(lowest / 2) + 1;
  return { bytes: 1 + pairs + Number(sign === "-"), identity: `${sign === "-" ? sign : ""}${digits}e${highest}` };
}

/**
 * @param {string} type S, N or B.
 * @param {string} text
 * @returns {Scalar}
 */
function checkScalar(type, text) {
  if (type === "N") return checkNumber(text);
  if (type === "S") {
    if (!/\P{ASCII}/u.test(text)) return { bytes: text.length, identity: text };
    if (/\p{Surrogate}/u.test(text)) throw new Error(`${quoted(text)} has half a character.`);
    return { bytes: UTF8.encode(text).length, identity: text };
  }
  if (!BASE64.test(text) || text.length % 4 !== 0) throw new Error(`${quoted(text)} is not base64.`);
  const identity = atob(text);
  return { bytes: identity.length, identity };
}

/** @param {number[]} numbers */
function sum(numbers) {
  return numbers.reduce((total, it) => total + it, 0);
}

/** @param {string} name */
function nameBytes(name) {
  const { bytes } = checkScalar("S", name);
  if (bytes === 0 || bytes > MOST_NAME_BYTES) throw new Error("A name is empty, or longer than 65,535 bytes.");
  return bytes;
}

/**
 * Checks a value, and returns the size that DynamoDB counts for it.
 * @param {Value} value
 * @param {number} level
 * @returns {number}
 */
function sizeOf(value, level) {
  if (level > MOST_LEVELS) throw new Error(`Lists and maps can have at most ${MOST_LEVELS} levels.`);
  const type = typeOf(value);
  const content = value[type];
  if (type === "BOOL" || type === "NULL") return 1;
  if (type === "L") return 3 + sum(content.map((/** @type {Value} */ it) => 1 + sizeOf(it, level + 1)));
  if (type === "M") return 3 + sum(Object.entries(content).map(([name, it]) => 1 + nameBytes(name) + sizeOf(it, level + 1)));
  if (!Array.isArray(content)) return checkScalar(type, content).bytes;
  const elements = content.map((it) => checkScalar(type[0], it));
  if (elements.length === 0) throw new Error("A set can't be empty.");
  if (new Set(elements.map((it) => it.identity)).size < elements.length) throw new Error("A set has an element twice.");
  return sum(elements.map((it) => it.bytes));
}

/**
 * A text that is the same for equal values, however they are written. The value must be valid.
 * @param {Value} value
 * @returns {string}
 */
export function identityOf(value) {
  const type = typeOf(value);
  const content = value[type];
  if (type === "BOOL" || type === "NULL") return `${type}:${content}`;
  if (type === "L") return `L[${content.map(identityOf)}]`;
  if (type === "M") return `M[${Object.entries(content).map(([name, it]) => JSON.stringify(name) + identityOf(it)).sort()}]`;
  return type + JSON.stringify([content].flat().map((it) => checkScalar(type[0], it).identity).sort());
}

/**
 * @param {Table} table
 * @param {Item} item
 * @param {string} name An attribute that is a key of the table or of an index.
 * @param {number} mostBytes
 */
function checkKey(table, item, name, mostBytes) {
  const [value, type] = [attribute(item, name), keyType(table, name)];
  if (!value) return;
  if (typeOf(value) !== type) throw new Error(`The key ${quoted(name)} must have the type ${TYPES[type][0]}, not ${TYPES[typeOf(value)][0]}.`);
  const { bytes } = checkScalar(type, value[type]);
  if (bytes === 0 || bytes > mostBytes) throw new Error(`The key ${quoted(name)} must have 1 to ${mostBytes} bytes.`);
}

/**
 * @param {Table} table
 * @param {Item} item
 * @param {import("../api.js").VectorIndex} index
 */
function checkVector(table, item, { IndexName, VectorAttribute, Dimensions, SearchSchema = [] }) {
  for (const { AttributeName } of SearchSchema) checkKey(table, item, AttributeName, Infinity);
  const vector = attribute(item, VectorAttribute.AttributeName);
  const fits = !vector || (vector.L?.length === Dimensions && vector.L.every((/** @type {Value} */ it) => "N" in it));
  if (!fits) throw new Error(`For the index ${IndexName}, ${quoted(VectorAttribute.AttributeName)} must be a list of ${Dimensions} numbers.`);
}

/**
 * Fails if the table would refuse the item.
 * @param {Table} table
 * @param {Item} item
 * @returns {string} A text that is the same for all items with this key.
 */
export function checkItem(table, item) {
  const keys = keysOf(table);
  const lacking = keys.find(({ name }) => !attribute(item, name));
  if (lacking) throw new Error(`The item lacks the key ${quoted(lacking.name)}.`);
  const sizes = Object.entries(item).map(([name, value]) => {
    try {
      return nameBytes(name) + sizeOf(value, 1);
    } catch (error) {
      throw new Error(`Check ${quoted(name)}. ${error instanceof Error ? error.message : error}`, { cause: error });
    }
  });
  if (sum(sizes) > MOST_ITEM_BYTES) throw new Error("The item is larger than 400 KiB.");
  for (const owner of [table, ...allIndexesOf(table)]) {
    if ("VectorAttribute" in owner) checkVector(table, item, owner);
    else for (const { AttributeName, KeyType } of owner.KeySchema) checkKey(table, item, AttributeName, MOST_KEY_BYTES[KeyType]);
  }
  return JSON.stringify(keys.map(({ name, type }) => checkScalar(type, item[name][type]).identity));
}
