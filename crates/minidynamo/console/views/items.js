// Browses, queries and filters a table's items. The address holds the whole search.

import { describeTable, expiryAttribute, indexesOf, may } from "../api.js";
import { areIndexesHeld, heldNotice } from "../controls.js";
import { form, toast } from "../dialogs.js";
import { button, empty, field, h, input, loading, removeRow, select, show } from "../dom.js";
import { BLANKS_HINT, fromVisible, visible } from "../exact.js";
import { count, number } from "../format.js";
import { importFile } from "../import/dialog.js";
import { showCode } from "../items/code.js";
import { FILTER_TYPES, attributeRow, comparison, conditionsOf, conditionsText, filledIn } from "../items/conditions.js";
import { lastLists } from "../items/editor.js";
import { itemGrid } from "../items/grid.js";
import { keyNames, keyOf, keysOf } from "../items/requests.js";
import { readSample, typesOf } from "../items/sample.js";
import { OPERATORS, callOf, readOn, sourceOf, valuesAt } from "../items/search.js";
import { TYPES, parseItem } from "../items/values.js";
import { address, go } from "../page.js";
import { emptyTable } from "../tables/emptying.js";
import { whileTableExists, withTable } from "../tables/presence.js";

/** @typedef {import("../items/search.js").Condition} Condition */
/** @typedef {import("../items/search.js").Search & {after: string, size: number, page: number, from: number}} Search `from` is the position of the page's first item, or 0 if that is not known. */

const PAGE_SIZES = [25, 50, 100, 300];
const FIRST_PAGE = { after: "", page: 1, from: 1 };

/** The address of the page before each page that was reached by "Next". */
const previousPages = new Map();
/** The address that the pager has opened. There it gets the focus back. */
let pagedTo = "";

/**
 * @param {string} table
 * @param {Search} search
 */
function addressOf(table, { index, keys, filters, descending, after, size, page, from }) {
  const conditions = { keys: conditionsText(keys), filters: conditionsText(filters) };
  const position = { size: size === PAGE_SIZES[0] ? "" : String(size), page: page > 1 ? String(page) : "", from: after && from ? String(from) : "", after };
  return address(["tables", table, "items"], { index, ...conditions, order: descending ? "descending" : "", ...position });
}

/**
 * The inverse of `addressOf`.
 * @param {URLSearchParams} parameters
 * @returns {Search}
 */
function searchOf(parameters) {
  const [keys, filters] = ["keys", "filters"].map((it) => conditionsOf(parameters.get(it)));
  const [index, after] = [parameters.get("index") ?? "", parameters.get("after") ?? ""];
  const size = PAGE_SIZES.find((it) => String(it) === parameters.get("size")) ?? PAGE_SIZES[0];
  const page = after ? Math.max(parseInt(parameters.get("page") ?? "") || 2, 2) : 1;
  const from = after ? Math.max(parseInt(parameters.get("from") ?? "") || 0, 0) : 1;
  return { index, after, size, page, from, keys, filters, descending: parameters.has("order") };
}

/**
 * @param {{name: string, type: string, isSort: boolean}} key
 * @param {Condition | undefined} given
 */
function keyRow(key, given) {
  return attributeRow(key, key.isSort ? "sort key" : "partition key", Object.keys(OPERATORS).slice(0, key.isSort ? 7 : 1), given);
}

/**
 * The type that most of the sample's items have for a filter. That of a set is the type of its members.
 * @param {import("../items/sample.js").Sample} sample
 * @param {string} name
 */
async function usualType(sample, name) {
  const types = typesOf(valuesAt(await sample, name)).map(({ type }) => type.replace(/^(.)S$/, "$1"));
  return types.find((type) => FILTER_TYPES.includes(type)) ?? "S";
}

/**
 * @param {() => import("../items/sample.js").Sample} sample
 * @param {Condition} [given]
 */
function filterRow(sample, given) {
  const name = input({ class: "subject", required: true, placeholder: "name, or a.path[0]", "aria-label": "Attribute to filter", value: visible(given?.name ?? "") });
  const types = FILTER_TYPES.map((it) => /** @type {[string, string]} */ ([it, TYPES[it][0]]));
  const type = select([["", "Type of the items"], ...types], given?.type, { "aria-label": "Type for the filter" });
  // The type in the address belongs to the attribute in the address.
  if (given) name.oninput = () => (type.value = "");
  const compared = comparison("the filter", Object.keys(OPERATORS), given);
  const element = h("div", { class: "row" }, name, compared.elements, type);
  element.append(button("Remove", () => removeRow(element), { class: "small" }));
  const read = async () => {
    const path = fromVisible(name.value);
    return { name: path, ...compared.read(), type: type.value || (await usualType(sample(), path)) };
  };
  return { element, name, read };
}

/**
 * @param {import("../api.js").Table} table
 * @param {Search} search
 */
function searchForm(table, search) {
  const indexes = indexesOf(table).map((it) => /** @type {[string, string]} */ ([it.IndexName, `Index ${it.IndexName}`]));
  const source = select([["", "The table"], ...indexes], search.index);
  const order = select([["", "Ascending"], ["descending", "Descending"]], search.descending ? "descending" : "");
  const sample = () => readSample(table.TableName);
  const filters = search.filters.map((given) => filterRow(sample, given));
  const [keyList, filterList] = [h("div", { class: "stack" }), h("div", { class: "stack" }, filters.map((row) => row.element))];
  /** @type {ReturnType<typeof keyRow>[]} */
  let keys = [];
  source.onchange = () => {
    keys = keysOf(table, source.value).map((key) => keyRow(key, search.keys.find((it) => it.name === key.name)));
    show(keyList, keys.map((row) => row.element));
  };
  source.dispatchEvent(new Event("change"));
  const addFilter = () => {
    const row = filterRow(sample);
    filters.push(row);
    filterList.append(row.element);
    row.name.focus();
  };
  const read = async () => {
    const given = filledIn(keys);
    const kept = await Promise.all(filters.filter((row) => filterList.contains(row.element)).map((row) => row.read()));
    const partition = keysOf(table, source.value).filter((key) => !key.isSort);
    // A query needs the whole partition key. A scan takes the keys as filters.
    if (!partition.every((key) => given.some((it) => it.name === key.name))) kept.push(...given.splice(0));
    return { index: source.value, keys: given, filters: kept, descending: order.value !== "" };
  };
  const asCode = async () => {
    try {
      showCode(callOf(table, await read()));
    } catch (error) {
      toast(error instanceof Error ? error.message : String(error));
    }
  };
  const buttons = [
    h("span", { class: "hint apart" }, "Without a partition key, the search scans all items."),
    table.VectorIndexes && button("Search by vector", () => go(address(["tables", table.TableName, "similar"]))),
    button("Show as code", asCode),
    button("Add filter", addFilter),
    h("button", { class: "primary" }, "Search"),
  ];
  const choices = h("div", { class: "row" }, field("Read from", source), field("Order of a query", order));
  return form([h("div", { class: "halves" }, choices, keyList), filterList], buttons, async () => {
    const wanted = await read();
    if (keyList.isConnected) go(addressOf(table.TableName, { ...wanted, size: search.size, ...FIRST_PAGE }));
  });
}

/**
 * @param {import("../page.js").Page} page
 * @param {string} name
 */
function writeActions(page, name) {
  const reload = () => page.isOpen && go(page.hash);
  return [
    button("Empty table", withTable(page, name, (table) => emptyTable(table, reload)), { class: "destroys" }),
    button("Import file", withTable(page, name, (table) => importFile(table, reload))),
    button("Create item", () => go(address(["tables", name, "item"])), { class: "primary" }),
  ];
}

/**
 * @param {import("../page.js").Page} page
 * @param {string} name
 */
async function showItems(page, name) {
  const results = h("div", { class: "card" }, loading("the items"));
  page.tableTitle(name, "Items", may("write") && writeActions(page, name));
  page.root.append(results);
  const search = searchOf(page.parameters);
  const here = addressOf(name, search);
  const [table, expiry] = await Promise.all([describeTable(name), expiryAttribute(name).catch(() => "")]);
  results.before(h("div", { class: "card", role: "search" }, searchForm(table, search)));
  const isHeld = Boolean(table.GlobalSecondaryIndexes?.some((it) => it.IndexName === search.index)) && (await areIndexesHeld());
  if (isHeld) results.before(heldNotice());
  const source = sourceOf(table, search);
  // One more item shows whether there is a next page.
  const batch = await readOn(source, search.after ? parseItem(search.after) : undefined, search.size + 1, results);
  const items = batch.items.slice(0, search.size);
  const isCut = items.length < batch.items.length;
  const next = JSON.stringify(isCut ? keyOf(table, items[items.length - 1], search.index) : batch.next) ?? "";
  if (!page.isOpen) return;
  lastLists.set(name, here);

  const nextPage = addressOf(name, { ...search, after: next, page: search.page + 1, from: search.from && search.from + items.length });
  const firstPage = addressOf(name, { ...search, ...FIRST_PAGE });
  if (next) previousPages.set(nextPage, here);
  const turn = (/** @type {string} */ target) => go((pagedTo = target));
  const [upper, lower] = ["small", undefined].map((style) => [
    button(previousPages.has(here) || !search.after ? "Previous" : "First page", () => turn(previousPages.get(here) ?? firstPage), { class: style, disabled: !search.after }),
    button("Next", () => turn(nextPage), { class: style, disabled: !next }),
  ]);
  const size = select(PAGE_SIZES.map((it) => [String(it), `${it} a page`]), String(search.size), { class: "apart", "aria-label": "Page size" });
  size.onchange = () => turn(addressOf(name, { ...search, ...FIRST_PAGE, size: Number(size.value) }));
  const hasPages = (next || search.after) !== "";
  const read = !isCut && batch.read > items.length ? `${count(items.length, "item")} of ${number(batch.read)} that were read` : "";
  const summary = hasPages && search.from > 0 ? range(table, search, items.length, isCut, next) + (read && ` (${read})`) : read || count(items.length, "item");
  const partition = keysOf(table, search.index).filter((key) => !key.isSort).map((key) => key.name);
  const link = (/** @type {import("../items/values.js").Item} */ item) => address(["tables", name, "item"], { key: JSON.stringify(keyOf(table, item)) });
  const origin = { table: name, keys: keyNames(table, search.index), partition, expiry, link, stored: { table }, source: hasPages ? source : undefined };
  const pages = h("div", { class: "actions" }, h("span", { class: "hint" }, `Page ${number(search.page)}`), lower);
  show(
    results,
    items.length > 0 ? itemGrid(items, summary, origin, hasPages && upper) : nothing(search, batch.read, next, isHeld),
    (hasPages || items.length > PAGE_SIZES[0]) && h("div", { class: "actions" }, size, pages),
  );
  if (pagedTo === here) (items.length > 0 ? upper : lower).findLast((it) => !it.disabled)?.focus({ preventScroll: true });
  pagedTo = "";
}

/**
 * Where a page lies among all results. Only a scan without filters has an estimate of their number.
 * @param {import("../api.js").Table} table
 * @param {Search} search
 * @param {number} length
 * @param {boolean} hasMore Whether a further result is certain.
 * @param {string} next
 */
function range(table, { from, index, keys, filters }, length, hasMore, next) {
  const last = from + length - 1;
  const text = `${number(from)} to ${number(last)}`;
  const { ItemCount } = indexesOf(table).find((it) => it.IndexName === index) ?? table;
  if (!next) return `${text} of ${number(last)}`;
  if (keys.length + filters.length === 0 && ItemCount > last) return `${text} of about ${number(ItemCount)}`;
  return `${text}, and more ${hasMore ? "follow" : "may follow"}`;
}

/**
 * @param {Search} search
 * @param {number} read
 * @param {string} next
 * @param {boolean} isHeld
 */
function nothing(search, read, next, isHeld) {
  if (next) return empty(`None of the next ${count(read, "item")} matches`, "Choose Next to read on.");
  if (search.after) return empty("No more items", "This is the end.");
  if (isHeld) return empty("Nothing found in the held index", "The table may have newer items.");
  if (search.keys.length + search.filters.length > 0) return empty("No item matches", `Change the search. A filter's type must be that of the attribute. ${BLANKS_HINT}`);
  return empty("No items yet", may("write") && "Create one, or import a file.");
}

export const itemsView = whileTableExists(showItems);
