// Finds the items that are nearest to an item or to a vector. The address holds the whole search.

import { describeTable, dynamodb, expiryAttribute, keyType } from "../api.js";
import { areIndexesHeld, heldNotice } from "../controls.js";
import { form } from "../dialogs.js";
import { empty, field, h, input, loading, select, show } from "../dom.js";
import { count } from "../format.js";
import { attributeRow, conditionsOf, conditionsText, filledIn } from "../items/conditions.js";
import { lastLists } from "../items/editor.js";
import { itemGrid } from "../items/grid.js";
import { getItem, keyNames, keyOf } from "../items/requests.js";
import { expressions } from "../items/search.js";
import { attribute, fromText, isSame, parseItem, preview, toText } from "../items/values.js";
import { address, go } from "../page.js";
import { whileTableExists } from "../tables/presence.js";
import { DISTANCES, schemaOf, vectorOf } from "../tables/vectors.js";

/** @typedef {import("../api.js").Table} Table */
/** @typedef {import("../api.js").VectorIndex} VectorIndex */
/** @typedef {import("../items/values.js").Item} Item */
/** @typedef {import("../items/search.js").Condition} Condition */
/** @typedef {{index: VectorIndex, like?: Item, vector: string, filters: Condition[], size: number}} Search */

/** The router returns at most 100 items, and one of them may be the item that the others are like. */
const SIZES = [10, 25, 50, 99];

/**
 * @param {Table} table
 * @param {Search} search
 */
function addressOf(table, { index, like, vector, filters, size }) {
  const near = like ? { key: JSON.stringify(keyOf(table, like)) } : { vector };
  return address(["tables", table.TableName, "similar"], { index: index.IndexName, filters: conditionsText(filters), size: String(size), ...near });
}

/**
 * The inverse of `addressOf`. An item suggests the index and the partition.
 * @param {Table} table
 * @param {URLSearchParams} parameters
 * @returns {Promise<Search>}
 */
async function searchOf(table, parameters) {
  const [key, name] = [parameters.get("key"), parameters.get("index")];
  const like = key ? await getItem(table, parseItem(key)) : undefined;
  if (key && !like) throw new Error("There is no such item. It may have been deleted.");
  const index = table.VectorIndexes?.find((it) => (name ? it.IndexName === name : !like || vectorOf(like, it)));
  if (!index) throw new Error("The table has no vector index for this search. Choose Details to see its indexes.");
  const filters = conditionsOf(parameters.get("filters"));
  for (const hash of schemaOf(index, "HASH")) {
    const value = like && attribute(like, hash);
    if (value && !filters.some((it) => it.name === hash)) filters.push({ name: hash, operator: "EQ", type: keyType(table, hash), values: [toText(value)] });
  }
  const size = SIZES.findLast((it) => it <= Number(parameters.get("size"))) ?? SIZES[0];
  return { index, like, filters, size, vector: parameters.get("vector") ?? "" };
}

/**
 * A row for each attribute of the search schema.
 * @param {Table} table
 * @param {VectorIndex} index
 * @param {Condition[]} filters
 */
function schemaRows(table, index, filters) {
  return (index.SearchSchema ?? []).map(({ AttributeName: name, SearchSchemaElementType: role }) => {
    const [type, given] = [keyType(table, name), filters.find((it) => it.name === name)];
    if (role === "HASH") return attributeRow({ name, type }, "partition key", ["EQ"], given);
    const ranges = type === "N" ? ["LT", "LE", "GT", "GE", "BETWEEN"] : [];
    return attributeRow({ name, type }, "filter", ["EQ", "NE", ...ranges, "NOT_NULL", "NULL"], given);
  });
}

/**
 * @param {Table} table
 * @param {Search} search
 */
function searchForm(table, search) {
  const indexes = table.VectorIndexes ?? [];
  const source = select(indexes.map((it) => [it.IndexName, it.IndexName]), search.index.IndexName);
  const size = select(SIZES.map((it) => [String(it), `The nearest ${it}`]), String(search.size));
  const vector = input({ value: search.vector, required: !search.like });
  const list = h("div", { class: "halves" });
  /** @type {ReturnType<typeof schemaRows>} */
  let rows = [];
  source.onchange = () => {
    const index = indexes[source.selectedIndex];
    vector.placeholder = search.like ? "that of the item" : `${count(index.Dimensions, "number")}: [0.5, -1, …]`;
    rows = schemaRows(table, index, search.filters);
    show(list, rows.map((row) => row.element));
  };
  source.dispatchEvent(new Event("change"));
  const choices = h("div", { class: "row" }, field("Vector index", source), field("Vector", vector), field("Results", size));
  return form([choices, list], h("button", { class: "primary" }, "Search"), async () => {
    const near = { like: vector.value.trim() ? undefined : search.like, vector: vector.value.trim() };
    go(addressOf(table, { index: indexes[source.selectedIndex], filters: filledIn(rows), size: Number(size.value), ...near }));
  });
}

/**
 * The nearest items, without the one that they are like.
 * @param {Table} table
 * @param {Search} search
 */
async function nearest(table, { index, like, vector, filters, size }) {
  const SearchVector = like ? vectorOf(like, index) : fromText("L", vector, "Vector").L;
  if (!SearchVector) throw new Error(`The item has no vector in "${index.VectorAttribute.AttributeName}". Choose another index, or enter a vector.`);
  const { FilterExpression, ...placeholders } = expressions({ keys: [], filters }, filters.map((it) => it.name));
  /** @type {{SearchResults: {Item: Item, Score: number}[]}} */
  const { SearchResults } = await dynamodb("SearchVectors", {
    TableName: table.TableName,
    IndexName: index.IndexName,
    SearchVector,
    TopK: size + 1,
    SearchConditionExpression: FilterExpression,
    ...placeholders,
  });
  return SearchResults.filter((it) => !like || !isSame(keyOf(table, it.Item), keyOf(table, like))).slice(0, size);
}

/**
 * @param {import("../page.js").Page} page
 * @param {string} name
 */
async function showSimilar(page, name) {
  const results = h("div", { class: "card" }, loading("the nearest items"));
  page.tableTitle(name, "Items");
  page.root.append(results);
  const [table, expiry] = await Promise.all([describeTable(name), expiryAttribute(name).catch(() => "")]);
  const search = await searchOf(table, page.parameters);
  const { index, like } = search;
  const keys = keyNames(table);
  const link = (/** @type {Item} */ item) => address(["tables", name, "item"], { key: JSON.stringify(keyOf(table, item)) });
  const title = like ? ["Items similar to ", h("a", { href: link(like) }, keys.map((key) => preview(like[key], 40)).join(", "))] : "Items near a vector";
  results.before(h("div", { class: "card", role: "search" }, h("h2", {}, title), searchForm(table, search)));
  if (await areIndexesHeld()) results.before(heldNotice());
  if (!like && !search.vector) return show(results, empty("No search yet", "Enter a vector, or open an item and choose Find similar items."));
  const hits = await nearest(table, search);
  if (page.isOpen) lastLists.set(name, page.hash);
  if (hits.length === 0) return show(results, empty("No item matches", "The index has only items with a vector, and gets them a moment after they are written."));
  /** @type {import("../items/grid.js").Ranking} */
  const ranking = {
    title: DISTANCES[index.DistanceFunction],
    scores: new Map(hits.map((it) => [it.Item, it.Score])),
    similar: (item) => addressOf(table, { ...search, like: item }),
  };
  return show(results, itemGrid(hits.map((it) => it.Item), `${count(hits.length, "item")}, the nearest first`, { table: name, keys, expiry, link, ranking, stored: { table } }));
}

export const similarView = whileTableExists(showSimilar);
