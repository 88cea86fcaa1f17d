// Shows items as a table or as JSON.

import { button, dataTable, h, show } from "../dom.js";
import { count, number } from "../format.js";
import { localTime } from "../time.js";
import { chooseColumns, columnsOf, shownColumns } from "./columns.js";
import { download } from "./download.js";
import { MOST_NAME_CHARACTERS, unfolding } from "./nested.js";
import { withOverflow } from "./overflow.js";
import { Selection } from "./selection.js";
import { JSON_FORMS, attribute, expiryDate, keysFirst, preview, typeOf } from "./values.js";

/** @typedef {import("./values.js").Item} Item */
/**
 * @typedef {object} Origin Where items come from.
 * @property {string} table
 * @property {string[]} keys The first columns.
 * @property {string[]} [partition] The attributes of the partition key, by which the user can group rows.
 * @property {string} [expiry] The attribute that shows as a date.
 * @property {string} [scope] What a choice of columns holds for. By default, the table.
 * @property {(item: Item) => string} [link] The address of an item's editor.
 * @property {import("./search.js").Source} [source] Reads all results, if they have several pages.
 * @property {Ranking} [ranking]
 * @property {import("./selection.js").Stored} [stored] Lets the user delete rows.
 */
/**
 * @typedef {object} Ranking What a vector search adds to its items.
 * @property {string} title What the scores are.
 * @property {Map<Item, number>} scores
 * @property {(item: Item) => string} similar The address of the search for items like this one.
 */

/** The characters of JSON for a whole page, which its items share. */
const MOST_JSON = 200_000;

let format = "Table";
let isGrouped = false;

/**
 * Buttons of which one is pressed.
 * @param {string} label
 * @param {string[]} choices
 * @param {string} first
 * @param {(choice: string) => boolean | void} choose Returns false to keep the old choice.
 */
export function switcher(label, choices, first, choose) {
  const buttons = choices.map((choice) => {
    const press = () => {
      if (choose(choice) !== false) for (const it of buttons) it.ariaPressed = String(it.textContent === choice);
    };
    return button(choice, press, { class: "small", "aria-pressed": String(choice === first) });
  });
  return h("div", { class: "switcher", role: "group", "aria-label": label }, buttons);
}

/**
 * @param {Item[]} items
 * @param {string[]} columns
 * @param {Origin} origin
 */
function asTable(items, columns, { keys, expiry, link, ranking }) {
  const rows = items.map((item) =>
    columns.map((name, column) => {
      const value = attribute(item, name);
      if (!value) return "";
      // Keys often differ only at their ends.
      const isKey = keys.includes(name) || (column === 0 && link !== undefined);
      const text = (name === expiry && expiryDate(value)) || preview(value, isKey ? Infinity : undefined) || h("span", { class: "hint" }, "empty");
      const attributes = { class: `value type-${typeOf(value)}` };
      if (link && column === 0) return h("a", { ...attributes, href: link(item) }, text);
      return isKey ? h("span", attributes, text) : unfolding(value, h("span", attributes, text));
    }),
  );
  const titles = columns.map((name) => preview({ S: name }, MOST_NAME_CHARACTERS));
  if (!ranking) return dataTable("Items", titles, rows);
  const afterKeys = columns.filter((name) => keys.includes(name)).length;
  items.forEach((item, position) => {
    const score = ranking.scores.get(item) ?? NaN;
    rows[position].splice(afterKeys, 0, h("span", {}, score.toPrecision(7)));
    rows[position].push(h("a", { href: ranking.similar(item) }, "Find similar"));
  });
  return dataTable("Items", [...titles.slice(0, afterKeys), { number: ranking.title }, ...titles.slice(afterKeys), ""], rows);
}

/**
 * A table for each partition key, with only the columns that its items have.
 * @param {Item[]} items
 * @param {string[]} columns
 * @param {Origin} origin
 * @param {Selection} selection
 */
function asGroups(items, columns, origin, selection) {
  const { keys, partition = [], source } = origin;
  /** @type {Map<string, Item[]>} */
  const groups = new Map();
  for (const item of items) {
    const key = JSON.stringify(partition.map((name) => item[name]));
    groups.set(key, [...(groups.get(key) ?? []), item]);
  }
  const sections = [...groups.values()].map((group) => {
    const own = [...new Set([...keys, ...columns])].filter((name) => !partition.includes(name) && group.some((item) => attribute(item, name)));
    const key = partition.flatMap((name) => [h("small", {}, name), h("bdi", {}, preview(group[0][name], Infinity))]);
    const title = h("h3", { class: "row" }, key, h("small", {}, `· ${count(group.length, "item")}`, source && " on this page"));
    return h("section", { class: "group" }, title, withOverflow(asTable(group, own, origin)));
  });
  const all = h("label", { class: "check" }, "Select all rows");
  const element = h("div", { class: "stack" }, all, sections);
  selection.attach(element, [...groups.values()].flat(), all);
  return element;
}

/**
 * @param {Item[]} items
 * @param {Origin} origin
 */
function asJson(items, { keys, link }) {
  const room = Math.ceil(MOST_JSON / items.length);
  return items.map((item) => {
    const text = JSON_FORMS[format](keysFirst(item, keys));
    const shown = h("pre", {}, text.slice(0, room), text.length > room && "…");
    const all = button("Show all", () => (show(shown, text), all.remove()), { class: "small" });
    return h("div", { class: "json" }, shown, h("div", { class: "actions" }, text.length > room && all, link && h("a", { href: link(item) }, "Open")));
  });
}

/**
 * @param {Item[]} items
 * @param {string} summary
 * @param {Origin} origin
 * @param {import("../dom.js").Child} [pager]
 */
export function itemGrid(items, summary, origin, pager) {
  const content = h("div", { class: "stack items" });
  const status = h("p", { role: "status" }, summary);
  const readAt = h("p", { class: "hint" }, "Read at ", localTime(Date.now()));
  const [columns, scope, total] = [columnsOf(items, origin.keys), origin.scope ?? origin.table, items.length];
  // The rows are not read again, because an index may still have them.
  const selection = new Selection(origin, (deleted) => {
    if (deleted.length === 0) return;
    items = items.filter((item) => !deleted.includes(item));
    show(status, `${summary}, ${number(total - items.length)} deleted`);
    render(format);
  });
  const canGroup = origin.partition !== undefined && origin.keys.length > origin.partition.length;
  const group = button("Group by partition key", () => ((isGrouped = !isGrouped), render(format)), { class: "small" });
  const selectable = (/** @type {string[]} */ shown) => {
    if (canGroup && isGrouped) return [asGroups(items, shown, origin, selection), selection.element];
    const table = asTable(items, shown, origin);
    selection.attach(table, items);
    return [withOverflow(table), selection.element];
  };
  const choose = button("Columns", () => chooseColumns(scope, columns, total, () => render(format)), { class: "small" });
  const render = (/** @type {string} */ choice) => {
    format = choice;
    const shown = shownColumns(scope, columns);
    choose.hidden = format !== "Table";
    [group.hidden, group.ariaPressed] = [choose.hidden || !canGroup, String(isGrouped)];
    show(choose, "Columns", shown.length < columns.length && `: ${shown.length} of ${columns.length}`);
    show(content, format === "Table" ? selectable(shown) : asJson(items, origin));
  };
  render(format);
  const save = button("Download", () => download(items, origin), { class: "small" });
  const formats = switcher("Format", ["Table", ...Object.keys(JSON_FORMS)], format, render);
  return [h("div", { class: "row" }, h("div", { class: "row apart" }, pager, status, readAt), h("div", { class: "actions" }, group, choose, save), formats), content];
}
