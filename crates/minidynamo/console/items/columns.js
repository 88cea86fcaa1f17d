// Decides which attributes a table of items shows, and in which order.

import { ask } from "../dialogs.js";
import { button, h, input } from "../dom.js";
import { compare } from "../format.js";
import { MOST_NAME_CHARACTERS } from "./nested.js";
import { preview } from "./values.js";

/** @typedef {{name: string, items: number}} Column `items` counts those that have the attribute. */

/** Further columns show only if the user chooses them. */
const MOST_SHOWN = 30;
const MOST_OFFERED = 300;

/**
 * The keys, and then the other attributes, the most common first.
 * @param {import("./values.js").Item[]} items
 * @param {string[]} keys
 * @returns {Column[]}
 */
export function columnsOf(items, keys) {
  const counts = new Map();
  for (const item of items) for (const name of Object.keys(item)) counts.set(name, (counts.get(name) ?? 0) + 1);
  const others = [...counts.keys()].filter((name) => !keys.includes(name));
  others.sort((a, b) => counts.get(b) - counts.get(a) || compare(a, b));
  return [...keys.filter((name) => counts.has(name)), ...others].map((name) => ({ name, items: counts.get(name) }));
}

/**
 * @param {string} scope
 * @returns {Map<string, boolean>}
 */
function choices(scope) {
  return new Map(JSON.parse(sessionStorage.getItem(`columns of ${scope}`) ?? "[]"));
}

/**
 * The names of the chosen columns. The first always shows, because it names the row.
 * @param {string} scope What the choice holds for, such as a table's name.
 * @param {Column[]} columns
 */
export function shownColumns(scope, columns) {
  const chosen = choices(scope);
  return columns.map((it) => it.name).filter((name, position) => position === 0 || (chosen.get(name) ?? position < MOST_SHOWN));
}

/**
 * @param {string} scope
 * @param {Column[]} columns
 * @param {number} total The number of items.
 * @param {() => void} changed
 */
export function chooseColumns(scope, columns, total, changed) {
  const shown = shownColumns(scope, columns);
  const rows = columns.slice(0, MOST_OFFERED).map(({ name, items }, position) => {
    const box = input({ type: "checkbox", checked: shown.includes(name), disabled: position === 0 });
    return { name, box, element: h("label", {}, box, h("span", { class: "apart" }, preview({ S: name }, MOST_NAME_CHARACTERS)), h("small", {}, `in ${items} of ${total}`)) };
  });
  const setAll = (/** @type {boolean} */ isShown) => rows.slice(1).forEach(({ box }) => (box.checked = isShown));
  const content = [
    h("div", { class: "row" }, button("All", () => setAll(true), { class: "small" }), button("None", () => setAll(false), { class: "small" })),
    h("div", { class: "choices" }, rows.map((row) => row.element)),
    columns.length > rows.length && h("p", { class: "hint" }, `JSON shows ${columns.length - rows.length} more attributes.`),
  ];
  ask({ title: "Choose columns", submit: "Show" }, content, async () => {
    const chosen = choices(scope);
    for (const { name, box } of rows) chosen.set(name, box.checked);
    sessionStorage.setItem(`columns of ${scope}`, JSON.stringify([...chosen]));
    changed();
  });
}
