// Selects rows of results, and copies or deletes their items.

import { Failure, may } from "../api.js";
import { copy } from "../clipboard.js";
import { ask, toast } from "../dialogs.js";
import { button, failed, h, input, patch, show } from "../dom.js";
import { count, number } from "../format.js";
import { wayBackNotice } from "../tables/recovery.js";
import { toCells, toJson } from "./download.js";
import { deleteShown, keyNames, keyOf } from "./requests.js";
import { attribute, preview } from "./values.js";

/** @typedef {import("./values.js").Item} Item */
/** @typedef {import("../api.js").Table} Table */
/**
 * @typedef {object} Stored How results relate to the stored items.
 * @property {Table} table
 * @property {(name: string) => boolean} [isWhole] Whether a result's attribute is the item's own, and not a part of another. By default, all are.
 */

const AT_ONCE = 4;
/** After so many errors of the router, a deletion tries no further items. Each may take until its timeout. */
const MOST_ERRORS = 4;
/** The most keys that a question or a report names. */
const MOST_NAMED = 10;

/**
 * @param {Stored} stored
 * @param {Item[]} items
 * @param {HTMLElement} progress
 * @returns {Promise<Map<Item, string>>} The items that may still exist, each with the reason.
 */
async function deleteAll({ table, isWhole = () => true }, items, progress) {
  const waiting = [...items];
  const left = new Map(items.map((item) => [item, "Not tried, because too many others have failed."]));
  let errors = 0;
  const work = async () => {
    for (let item; errors < MOST_ERRORS && (item = waiting.shift()); ) {
      try {
        await deleteShown(table, Object.fromEntries(Object.entries(item).filter(([name]) => isWhole(name))));
        left.delete(item);
        patch(progress, `Deleted ${number(items.length - left.size)} of ${number(items.length)}…`);
      } catch (error) {
        if (error instanceof Failure) errors++;
        left.set(item, error instanceof Error ? error.message : String(error));
      }
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, work));
  return left;
}

/**
 * @param {Table} table
 * @param {Item[]} items
 * @param {Map<Item, string>} [reasons]
 */
function keyList(table, items, reasons) {
  const line = (/** @type {Item} */ item) => h("li", {}, h("code", {}, preview({ M: keyOf(table, item) }, 200)), reasons && ` ${reasons.get(item)}`);
  return h("ul", { class: "keys" }, items.slice(0, MOST_NAMED).map(line), items.length > MOST_NAMED && h("li", {}, `and ${number(items.length - MOST_NAMED)} more`));
}

/** The selected rows of one page of results. */
export class Selection {
  /** Shows what to do with the selected rows, and what has failed. */
  element = h("div", { class: "selection stack" });
  /** @type {Set<Item>} */
  #chosen = new Set();
  /** @type {Item[]} */
  #items = [];
  /** @type {HTMLInputElement[]} One for each item. */
  #boxes = [];
  #all = input({ type: "checkbox", "aria-label": "Select all rows", onclick: () => this.#choose(this.#items, this.#all.checked) });
  #origin;
  #deleted;

  /**
   * @param {import("./grid.js").Origin} origin
   * @param {(items: Item[]) => void} deleted Removes their rows.
   */
  constructor(origin, deleted) {
    this.#origin = origin;
    this.#deleted = deleted;
  }

  /**
   * Gives each row a check box.
   * @param {HTMLElement} table
   * @param {Item[]} items One for each row.
   * @param {Element | null} [head] Gets the check box for all rows.
   */
  attach(table, items, head = table.querySelector("thead th")) {
    let anchor = -1;
    const click = (/** @type {MouseEvent} */ event, /** @type {number} */ position) => {
      const from = event.shiftKey && anchor >= 0 ? anchor : position;
      anchor = position;
      this.#choose(items.slice(Math.min(from, position), Math.max(from, position) + 1), this.#boxes[position].checked);
    };
    this.#items = items;
    this.#boxes = items.map((_, position) => input({ type: "checkbox", "aria-label": `Select row ${position + 1}`, onclick: (event) => click(event, position) }));
    head?.prepend(this.#all);
    table.querySelectorAll("tbody th").forEach((cell, position) => cell.prepend(this.#boxes[position]));
    this.#render();
  }

  #selected() {
    return this.#items.filter((item) => this.#chosen.has(item));
  }

  /**
   * @param {Item[]} items
   * @param {boolean} isChosen
   */
  #choose(items, isChosen) {
    for (const item of items) this.#chosen[isChosen ? "add" : "delete"](item);
    this.#render();
  }

  /** @param {HTMLElement} [report] */
  #render(report) {
    const [items, { keys, stored }] = [this.#selected(), this.#origin];
    this.#boxes.forEach((box, position) => (box.checked = this.#chosen.has(this.#items[position])));
    this.#all.checked = items.length > 0 && items.length === this.#items.length;
    this.#all.indeterminate = items.length > 0 && !this.#all.checked;
    if (items.length === 0) return show(this.element);
    const copier = (/** @type {string} */ label, /** @type {() => string} */ text) =>
      button(label, () => this.#try(() => copy(text(), count(items.length, "item"))), { class: "small" });
    const actions = [
      copier("Copy JSON", () => (items.length === 1 ? JSON.stringify(items[0]) : toJson(items))),
      copier("Copy for a spreadsheet", () => toCells(items, keys, "\t")),
      stored && may("write") && button("Delete", () => this.#try(() => this.#askToDelete(stored, items)), { class: "small destroys" }),
    ];
    patch(this.element, h("div", { class: "row" }, h("strong", { role: "status" }, `${number(items.length)} selected`), actions), report);
  }

  /** @param {() => unknown} action */
  async #try(action) {
    try {
      this.#render();
      await action();
    } catch (error) {
      this.#render(failed(error));
    }
  }

  /**
   * @param {Stored} stored
   * @param {Item[]} items
   */
  #askToDelete(stored, items) {
    const { table, isWhole = () => true } = stored;
    const lacking = keyNames(table).filter((name) => !isWhole(name) || items.some((item) => !attribute(item, name)));
    if (lacking.length > 0) throw new Error(`These rows don't name their items. To delete them, also select ${lacking.map((name) => `"${name}"`).join(" and ")} in the statement.`);
    const [what, progress] = [count(items.length, "item"), h("div", { class: "hint" })];
    const warning = h("p", {}, `This deletes whole items from the table ${table.TableName}, also attributes that don't show here.`);
    ask({ title: `Delete ${what}?`, submit: `Delete ${what}`, destroys: true }, [warning, keyList(table, items), wayBackNotice(table.TableName, "items"), progress], async () => {
      const left = await deleteAll(stored, items, progress);
      this.#deleted(items.filter((item) => !left.has(item)));
      if (left.size === 0) return toast(`Deleted ${what}.`);
      const outcome = `Deleted ${number(items.length - left.size)} of ${what}.`;
      if (!this.element.isConnected) return toast(outcome);
      this.#render(h("div", { class: "notice bad", role: "alert" }, h("p", {}, `${outcome} The others stay selected:`), keyList(table, [...left.keys()], left)));
    });
  }
}
