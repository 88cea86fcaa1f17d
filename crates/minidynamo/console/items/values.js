// Values in DynamoDB's JSON, and their texts. Numbers stay strings throughout, so they keep all their digits.

import { quoted, visible } from "../exact.js";
import { moment } from "../format.js";
import { MOST_INDENTED, fromPlain, parseJson, tagOf, toList, toPlain, toSet } from "./plain.js";

/** @typedef {Record<string, any>} Value One member, whose name is the type. */
/** @typedef {Record<string, Value>} Item */

/**
 * Each type with its name and an example of its text.
 * @type {Record<string, [string, string]>}
 */
export const TYPES = {
  S: ["String", ""],
  N: ["Number", "12.5"],
  B: ["Binary", "base64, such as aGk="],
  BOOL: ["Boolean", "true or false"],
  NULL: ["Null", ""],
  L: ["List", '["a", 1]'],
  M: ["Map", '{"city": "Oslo"}'],
  SS: ["String set", '["a", "b"]'],
  NS: ["Number set", "[1, 2]"],
  BS: ["Binary set", '["aGk="]'],
};

const NUMBER = /^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i;

/**
 * The forms in which an item is shown and edited. `parseItem` reads both.
 * @type {Record<string, (item: Item) => string>}
 */
export const JSON_FORMS = { JSON: (item) => toPlain({ M: item }, "", 2), "DynamoDB JSON": (item) => pretty(item) };

/** @param {Value} value */
export function typeOf(value) {
  return Object.keys(value)[0];
}

/**
 * An attribute of an item. It may have a name such as `constructor`.
 * @param {Item} item
 * @param {string} name
 * @returns {Value | undefined}
 */
export function attribute(item, name) {
  return Object.hasOwn(item, name) ? item[name] : undefined;
}

/**
 * @param {Item} item
 * @param {string[]} keys
 * @returns {Item}
 */
export function keysFirst(item, keys) {
  return { ...Object.fromEntries(keys.filter((name) => attribute(item, name)).map((name) => [name, item[name]])), ...item };
}

/**
 * An expiry as a date, if it is a number of seconds before the year 5000.
 * @param {Value} value
 */
export function expiryDate(value) {
  const seconds = Number(value.N);
  return seconds > 0 && seconds < 95e9 ? moment(seconds) : undefined;
}

/**
 * Whether two pieces of JSON have the same content, in any order of members.
 * @param {any} a
 * @param {any} b
 * @returns {boolean}
 */
export function isSame(a, b) {
  if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return a === b;
  const names = Object.keys(a);
  return names.length === Object.keys(b).length && names.every((name) => Object.hasOwn(b, name) && isSame(a[name], b[name]));
}

/**
 * @param {string} text
 * @param {number} room
 */
function cut(text, room) {
  return text.length > room ? `${text.slice(0, room)}…` : text;
}

/**
 * Like `preview`, but a string always has quotes.
 * @param {Value} value
 * @param {number} room
 */
export function quotedPreview(value, room) {
  return typeOf(value) === "S" ? quoted(cut(value.S, room)) : preview(value, room);
}

/**
 * A short text for a table's cell. It reads only as much of the value as it shows.
 * @param {Value} value
 * @param {number} [room] In characters.
 * @returns {string}
 */
export function preview(value, room = 80) {
  const type = typeOf(value);
  const content = value[type];
  if (type === "NULL") return "null";
  if (typeof content !== "object") return visible(cut(String(content), room));
  let text = "";
  for (const name in content) {
    if (text !== "") text += ", ";
    if (text.length >= room) {
      text += "…";
      break;
    }
    if (type === "M") text += `${visible(cut(name, 40))}: `;
    const element = type === "M" || type === "L" ? content[name] : { [type[0]]: content[name] };
    text += quotedPreview(element, Math.max(room - text.length - 2, 0));
  }
  return type === "M" ? `{${text}}` : type === "L" ? `[${text}]` : `<<${text}>>`;
}

/**
 * JSON with a line for each member, where the whole does not fit into one.
 * @param {any} json
 * @param {string} [indent]
 * @returns {string}
 */
export function pretty(json, indent = "") {
  const compact = JSON.stringify(json);
  if (typeof json !== "object" || json === null || compact.length <= (indent ? 60 : 2)) return compact;
  const isList = Array.isArray(json);
  const entries = Object.entries(json);
  const inner = (/** @type {any} */ it, /** @type {string} */ by) => (compact.length > MOST_INDENTED ? JSON.stringify(it) : pretty(it, by));
  if (indent && !isList && entries.length === 1) return `{${JSON.stringify(entries[0][0])}:${inner(entries[0][1], indent)}}`;
  if (entries.length > 1000) return compact;
  const lines = entries.map(([name, it]) => `${indent}  ${isList ? "" : `${JSON.stringify(name)}: `}${inner(it, `${indent}  `)}`);
  return `${isList ? "[" : "{"}\n${lines.join(",\n")}\n${indent}${isList ? "]" : "}"}`;
}

/**
 * The text by which a value is edited.
 * @param {Value} value
 */
export function toText(value) {
  const type = typeOf(value);
  if (type === "NULL") return "";
  if (typeof value[type] !== "object") return String(value[type]);
  return toPlain(toList(value), "");
}

/**
 * The inverse of `toText`. The router checks the rest.
 * @param {string} type
 * @param {string} text
 * @param {string} name For errors.
 * @returns {Value}
 */
export function fromText(type, text, name) {
  const invalid = () => new Error(`The value of "${name}" is no ${TYPES[type][0].toLowerCase()}. Write it like this: ${TYPES[type][1]}`);
  const trimmed = text.trim();
  if (type === "S") return { S: text };
  if (type === "B") return { B: trimmed };
  if (type === "NULL") return { NULL: true };
  if (type === "N") {
    if (!NUMBER.test(trimmed)) throw invalid();
    return { N: trimmed };
  }
  let value;
  try {
    value = fromPlain(trimmed);
  } catch (error) {
    throw type === "BOOL" || !(error instanceof Error) ? invalid() : new Error(`Check the value of "${name}". ${error.message}`);
  }
  if (type.endsWith("S") && value.L) value = toSet(type, value);
  if (!value || typeOf(value) !== type) throw invalid();
  return value;
}

/**
 * The values for a statement's question marks: a list in which all have types, or none.
 * @param {string} text
 * @returns {Value[]}
 */
export function parseParameters(text) {
  const plain = fromText("L", text, "Values for ?").L;
  const typed = parseJson(text);
  return typed.every(isValue) ? typed : plain;
}

/**
 * Whether JSON has the shape of a value. That refuses bare numbers, whose digits the browser has rounded.
 * @param {any} value
 * @returns {boolean}
 */
function isValue(value) {
  if (!isObject(value) || Object.keys(value).length !== 1) return false;
  const type = typeOf(value);
  const content = value[type];
  if (type === "M") return isObject(content) && Object.values(content).every(isValue);
  if (type === "L") return Array.isArray(content) && content.every(isValue);
  if (type === "BOOL") return typeof content === "boolean";
  if (type === "NULL") return content === true;
  if (["SS", "NS", "BS"].includes(type)) return Array.isArray(content) && content.every((it) => typeof it === "string");
  return ["S", "N", "B"].includes(type) && typeof content === "string";
}

/** @param {unknown} json */
function isObject(json) {
  return typeof json === "object" && json !== null && !Array.isArray(json);
}

/**
 * Reads JSON with or without types. As for `import`, an item has types if all its values are objects, which a plain key is not.
 * @param {string} text
 * @returns {Item}
 */
export function parseItem(text) {
  const item = parseJson(text);
  const noItem = new Error('An item is an object, such as {"id": "a"}.');
  if (!isObject(item)) throw noItem;
  if (tagOf(item) === "M" || !Object.values(item).every((value) => isObject(value) && !tagOf(value))) {
    const { M } = fromPlain(text);
    if (!M) throw noItem;
    return M;
  }
  const wrong = Object.keys(item).find((name) => !isValue(item[name]));
  if (wrong !== undefined) throw new Error(`Each value in "${wrong}" needs its type, and numbers need quotes: {"N": "1"}.`);
  return item;
}
