// Reads some of a table's items, from which forms propose names and types.

import { dynamodb } from "../api.js";
import { h, input, show } from "../dom.js";
import { visible } from "../exact.js";
import { columnsOf } from "./columns.js";
import { typeOf } from "./values.js";

/** @typedef {import("./values.js").Item} Item */
/** @typedef {Promise<Item[]>} Sample */

const MOST_ITEMS = 1000;
const MOST_NAMES = 100;

let lists = 0;

/**
 * The sample is empty if the table can't be read, as with a key that may not scan.
 * @param {string} table
 * @returns {Sample}
 */
export function readSample(table) {
  return dynamodb("Scan", { TableName: table, Limit: MOST_ITEMS }).then((page) => page.Items, () => []);
}

/**
 * The types of these values, the most common first.
 * @param {import("./values.js").Value[]} values
 */
export function typesOf(values) {
  const groups = [...Map.groupBy(values, typeOf)].map(([type, { length }]) => ({ type, items: length }));
  return groups.sort((a, b) => b.items - a.items);
}

/**
 * A field for an attribute's name, and the list of its suggestions. Both must be in the document.
 * @param {Sample} sample
 * @param {import("../dom.js").Attributes} attributes
 */
export function attributeInput(sample, attributes) {
  const suggestions = h("datalist", { id: `attributes-${++lists}` });
  const option = (/** @type {{name: string}} */ { name }) => h("option", { value: visible(name) });
  void sample.then((items) => show(suggestions, columnsOf(items, []).slice(0, MOST_NAMES).map(option)));
  return { name: input({ ...attributes, list: suggestions.id }), suggestions };
}
