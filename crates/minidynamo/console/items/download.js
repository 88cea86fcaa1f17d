// Saves results as a file: JSON for `minidynamo import`, or CSV for a spreadsheet.

import { ask, toast } from "../dialogs.js";
import { field, h, patch, select } from "../dom.js";
import { count } from "../format.js";
import { columnsOf } from "./columns.js";
import { toList, toPlain } from "./plain.js";
import { LARGE_LIMIT } from "./search.js";
import { TYPES, attribute, typeOf } from "./values.js";

/** @typedef {import("./values.js").Item} Item */

/** The browser holds the whole file in memory. */
const MOST_CHARACTERS = 50_000_000;
/** Where a formula could begin. A spreadsheet that expects another delimiter also begins cells within our quotes. */
const CELL_START = /(^|[;\t\r\n])/.source;
/** One that already has apostrophes gets another, so that an import can always remove one. */
const FORMULA_AHEAD = /(?='*(?:"|[^\S\t\r\n])*[=+\-@＝＋－＠])/.source;
const FORMULA = new RegExp(CELL_START + FORMULA_AHEAD, "g");

/** @param {import("./values.js").Value | undefined} value */
function cell(value) {
  if (!value) return "";
  if ("N" in value) return value.N;
  if ("NULL" in value) return "null";
  const text = value.S ?? value.B ?? toPlain(toList(value));
  return `"${text.replace(FORMULA, "$1'").replaceAll('"', '""')}"`;
}

/**
 * A column's name with its type, as `minidynamo import` reads it. NULL goes with any type.
 * @param {string} name
 * @param {Item[]} items
 */
function typedHeading(name, items) {
  const types = new Set(items.flatMap((item) => attribute(item, name) ?? []).map(typeOf));
  types.delete("NULL");
  const [type = "NULL"] = types;
  return `${name} (${types.size > 1 ? "mixed" : TYPES[type][0].toLowerCase()})`;
}

/**
 * @param {Item[]} items
 * @param {string[]} keys
 */
export function toCsv(items, keys) {
  // Excel needs the byte order mark to read UTF-8.
  return `\uFEFF${toCells(items, keys, ",", (name) => typedHeading(name, items))}`;
}

/**
 * A header, and a line for each item.
 * @param {Item[]} items
 * @param {string[]} keys
 * @param {string} delimiter
 * @param {(name: string) => string} [heading]
 */
export function toCells(items, keys, delimiter, heading = String) {
  const names = columnsOf(items, keys).map((column) => column.name);
  if (names.length * items.length > MOST_CHARACTERS) throw new Error("These items have too many different attributes for CSV. Choose JSON.");
  const header = names.map((name) => cell({ S: heading(name) })).join(delimiter);
  const rows = items.map((item) => names.map((name) => cell(attribute(item, name))).join(delimiter));
  return `${[header, ...rows].join("\r\n")}\r\n`;
}

/**
 * The form of a scan's response.
 * @param {Item[]} items
 */
export function toJson(items) {
  return `{"Items": [\n${items.map((item) => JSON.stringify(item)).join(",\n")}\n]}\n`;
}

/**
 * @param {import("./search.js").Source} source
 * @param {HTMLElement} progress Reading ends when this leaves the document.
 */
async function readAll(source, progress) {
  const all = [];
  let characters = 0;
  let after;
  do {
    const { items, next } = await source(after, LARGE_LIMIT);
    if (!progress.isConnected) throw new Error("The download was cancelled.");
    characters += JSON.stringify(items).length;
    if (characters > MOST_CHARACTERS) throw new Error("The results have more than 50 MB. Narrow the search, or use minidynamo export.");
    all.push(...items);
    patch(progress, `${count(all.length, "item")} so far…`);
    after = next;
  } while (after);
  return all;
}

/**
 * @param {Item[]} page
 * @param {import("./grid.js").Origin} origin
 */
export function download(page, { table, keys, source }) {
  const format = select([["json", "JSON, for minidynamo import"], ["csv", "CSV, for a spreadsheet"]]);
  const extent = select([["all", "All pages"], ["page", `This page: ${count(page.length, "item")}`]]);
  const progress = h("div", { class: "hint" });
  const hint = h("p", { class: "hint" }, "JSON keeps every value exactly. CSV names each column's type in its heading, and puts an apostrophe before text that looks like a formula.");
  const content = [field("Format", format), source && field("Items", extent), hint, progress];
  ask({ title: "Download the results", submit: "Download", onlyReads: true }, content, async () => {
    const items = source && extent.value === "all" ? await readAll(source, progress) : page;
    const file = format.value === "csv" ? new Blob([toCsv(items, keys)], { type: "text/csv" }) : new Blob([toJson(items)], { type: "application/json" });
    const href = URL.createObjectURL(file);
    h("a", { href, download: `${table}.${format.value}` }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
    toast(`Downloaded ${count(items.length, "item")}.`);
  });
}
