// Reads a file of items, and checks all of it.

import { dynamodb, hasReason } from "../api.js";
import { count } from "../format.js";
import { keyNames } from "../items/requests.js";
import { preview } from "../items/values.js";
import { sleep } from "../work.js";
import { checkItem, identityOf } from "./check.js";
import { readCsv } from "./csv.js";
import { readJson } from "./json.js";

/** @typedef {import("../api.js").Table} Table */
/** @typedef {import("../items/values.js").Item} Item */
/** @typedef {{line: number, read: () => Item}} Entry */
/** @typedef {{entries: Entry[], warnings: string[], columns: import("./csv.js").Column[], isUnfinished?: boolean}} Content Only CSV has columns, and only a scan is unfinished. */
/** @typedef {{line: number, item: Item}} Found */

/** The browser holds the file's text and all its items in memory. */
export const MOST_BYTES = 20_000_000;
/** The page responds to the user after so many items. */
const ITEMS_AT_A_TIME = 2000;
/** So many of the table's items are asked for their types. */
const SAMPLE_ITEMS = 1000;

/**
 * The bytes of a file, which may be gzipped.
 * @param {Blob} file
 */
async function bytesOf(file) {
  const [first, second] = new Uint8Array(await file.slice(0, 2).arrayBuffer());
  const reader = (first === 0x1f && second === 0x8b ? file.stream().pipeThrough(new DecompressionStream("gzip")) : file.stream()).getReader();
  const chunks = [];
  let size = 0;
  for (;;) {
    const { value } = await reader.read().catch(() => Promise.reject(new Error("The browser can't read or unpack this file.")));
    if (!value) return new Uint8Array(await new Blob(chunks).arrayBuffer());
    size += value.length;
    if (size > MOST_BYTES) throw new Error(`This file has more than ${MOST_BYTES / 1e6} MB.`);
    chunks.push(value);
  }
}

/** @param {Uint8Array} bytes */
function decode(bytes) {
  const encoding = bytes[0] === 0xff && bytes[1] === 0xfe ? "utf-16le" : bytes[0] === 0xfe && bytes[1] === 0xff ? "utf-16be" : "utf-8";
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    throw new Error("This file is not text in UTF-8 or UTF-16. Save it as UTF-8.");
  }
}

/**
 * @param {Table} table
 * @returns {Promise<Item[] | undefined>} Nothing if the key may not read the items.
 */
async function sampleOf({ TableName }) {
  try {
    return (await dynamodb("Scan", { TableName, Limit: SAMPLE_ITEMS, ConsistentRead: true })).Items;
  } catch (error) {
    if (hasReason(error, "PERMISSION_DENIED")) return undefined;
    throw error;
  }
}

/**
 * @param {Table} table
 * @param {Blob} file
 * @returns {Promise<Content>}
 */
export async function readFile(table, file) {
  const bytes = await bytesOf(file);
  const text = decode(bytes);
  const hasUtf8Mark = [0xef, 0xbb, 0xbf].every((byte, position) => bytes[position] === byte);
  const keyTypes = new Map(table.AttributeDefinitions.map((it) => [it.AttributeName, it.AttributeType]));
  const content = /^\s*([[{]|$)/.test(text) ? readJson(text, keyNames(table)) : readCsv(text, hasUtf8Mark, keyNames(table), keyTypes, await sampleOf(table));
  if (content.entries.length === 0) throw new Error("This file has no items.");
  return content;
}

/**
 * The items to write, and what an import of them would lose. Of several with one key, the last one stays.
 * @param {Table} table
 * @param {Content} content
 */
export async function checkedItems(table, { entries, isUnfinished }) {
  /** @type {Map<string, Found>} */
  const found = new Map();
  let replaced = 0;
  let example = "";
  for (const [position, { line, read }] of entries.entries()) {
    if (position > 0 && position % ITEMS_AT_A_TIME === 0) await sleep(0);
    try {
      const item = read();
      const key = checkItem(table, item);
      const earlier = found.get(key);
      if (earlier && identityOf({ M: earlier.item }) !== identityOf({ M: item })) {
        replaced++;
        example ||= `Line ${line} has the key ${keyNames(table).map((name) => preview(item[name], 40)).join(", ")} of line ${earlier.line}, with other content.`;
      }
      found.set(key, { line, item });
    } catch (error) {
      throw new Error(`Line ${line}, item ${position + 1}: ${error instanceof Error ? error.message : error}`, { cause: error });
    }
  }
  const losses = [];
  if (replaced > 0) losses.push(`${example} Repeated keys lose ${count(replaced, "item")} in all, because only the last item of each key stays. Check the table's keys.`);
  if (isUnfinished) losses.push("The last page has a continuation key, so the scan may have more items than the file.");
  return { items: [...found.values()].map((it) => it.item), losses };
}
