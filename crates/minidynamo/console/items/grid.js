// Shows items as a table or as JSON.

import { button, dataTable, h, show } from "../dom.js";
import { TYPES, attribute, pretty, preview, typeOf } from "./values.js";

/** @typedef {import("./values.js").Item} Item */

const MOST_COLUMNS = 30;
/** The characters of JSON for a whole page, which its items share. */
const MOST_JSON = 200_000;

let format = "Table";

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
 * @param {string[]} keys
 * @param {((item: Item) => string) | undefined} link
 */
function asTable(items, keys, link) {
  const others = new Set(items.flatMap(Object.keys).filter((name) => !keys.includes(name)));
  const all = [...keys, ...[...others].sort()];
  const columns = all.slice(0, MOST_COLUMNS);
  const rows = items.map((item) =>
    columns.map((name, column) => {
      const value = attribute(item, name);
      if (!value) return "";
      const type = typeOf(value);
      const text = preview(value) || h("span", { class: "hint" }, "empty");
      const attributes = { class: `value type-${type}`, title: TYPES[type][0] };
      return link && column === 0 ? h("a", { ...attributes, href: link(item) }, text) : h("span", attributes, text);
    }),
  );
  return [
    dataTable("Items", columns.map((name) => preview({ S: name }, 40)), rows),
    all.length > columns.length && h("p", { class: "hint" }, `The table leaves out ${all.length - columns.length} more attributes.`),
  ];
}

/**
 * @param {Item[]} items
 * @param {((item: Item) => string) | undefined} link
 */
function asJson(items, link) {
  const room = Math.ceil(MOST_JSON / items.length);
  return items.map((item) => {
    const text = pretty(item);
    const shown = h("pre", {}, text.slice(0, room), text.length > room && "…");
    const all = button("Show all", () => (show(shown, text), all.remove()), { class: "small" });
    return h("div", { class: "json" }, shown, h("div", { class: "actions" }, text.length > room && all, link && h("a", { href: link(item) }, "Open")));
  });
}

/**
 * @param {Item[]} items
 * @param {string} summary
 * @param {string[]} [keys] The first columns.
 * @param {(item: Item) => string} [link] The address of an item's editor.
 */
export function itemGrid(items, summary, keys = [], link = undefined) {
  const content = h("div", { class: "stack" });
  const render = (/** @type {string} */ choice) => {
    format = choice;
    show(content, format === "Table" ? asTable(items, keys, link) : asJson(items, link));
  };
  render(format);
  return [h("div", { class: "heading" }, h("p", { role: "status" }, summary), switcher("Format", ["Table", "JSON"], format, render)), content];
}
