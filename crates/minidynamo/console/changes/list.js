// Shows the changed items of a period by attribute, and lets the user choose rows and attributes to undo.

import { badge, button, card, checkbox, dataTable, disclosure, h, input, patch, show } from "../dom.js";
import { compare, count, number } from "../format.js";
import { MOST_NAME_CHARACTERS } from "../items/nested.js";
import { keyNames } from "../items/requests.js";
import { preview, typeOf } from "../items/values.js";
import { commandBlock, commandLine } from "../shell.js";
import { utc } from "../time.js";
import { excerpts } from "./excerpts.js";
import { images, keyText } from "./images.js";
import { Row, needChoice } from "./row.js";
import { askToUndo, extent } from "./undo.js";

/** @type {Record<string, "good" | "first" | "warning" | "bad">} */
const TONES = { inserted: "good", updated: "first", deleted: "bad", undone: "good", "done already": "good", conflict: "warning", expired: "warning", refused: "bad", "not known": "bad" };
const MOST_PATHS = 50;
/** Of one row. */
const MOST_DIFFERENCES = 8;

/**
 * @param {import("../items/values.js").Value | undefined} value
 * @param {string} text
 */
function valueOf(value, text) {
  if (!value) return h("small", {}, "absent");
  const type = typeOf(value);
  return h("span", { class: `value type-${type}` }, type === "S" ? `"${text}"` : text);
}

/**
 * The chosen attributes come first. If the lines omit something, the whole item follows.
 * @param {Row} row
 * @param {import("./row.js").Choice} choice
 * @param {string[]} keys The table's key attributes.
 */
function differenceLines({ kind, change, differences, finished }, choice, keys) {
  const sorted = differences.toSorted((a, b) => Number(choice.has(b.path)) - Number(choice.has(a.path)));
  const shown = sorted.slice(0, MOST_DIFFERENCES).map((it) => ({ ...it, texts: excerpts(it.before, it.after) }));
  const lines = shown.map(({ path, before, after, texts }) => {
    const [old, current] = [valueOf(before, texts.before), valueOf(after, texts.after)];
    const values = kind === "updated" ? [old, " → ", current] : before ? old : current;
    const name = h("span", { class: "value path" }, preview({ S: path }, MOST_NAME_CHARACTERS));
    return h("div", { class: choice.size > 0 && !choice.has(path) && "stays" }, name, " ", values, finished.has(path) && h("small", {}, " is undone"));
  });
  const omitted = sorted.length - shown.length;
  const isCut = omitted > 0 || shown.some((it) => it.texts.isCut || it.path.length > MOST_NAME_CHARACTERS);
  const summary = omitted > 0 ? `The whole item, with ${count(omitted, "more difference")}` : "The whole item";
  return [...lines, isCut && disclosure(summary, () => images(change, keys), { class: "whole" })];
}

/**
 * How many updated items differ in each path, the most frequent first.
 * @param {Row[]} rows
 */
function countPaths(rows) {
  /** @type {Map<string, number>} */
  const counts = new Map();
  for (const row of rows.filter((it) => it.kind === "updated")) for (const { path } of row.differences) counts.set(path, (counts.get(path) ?? 0) + 1);
  return [...counts].sort((a, b) => b[1] - a[1] || compare(a[0], b[0]));
}

export class ChangeList {
  element = h("div", { class: "stack" });
  /** @type {import("./row.js").Choice} */
  #choice = new Set();
  /** It excludes a choice of attributes. */
  #wholeItems = checkbox("Whole items");
  /** @type {Set<Row>} */
  #selected = new Set();
  /** @type {Map<Row, HTMLInputElement>} Those of the rows that show. */
  #boxes = new Map();
  #all = input({ type: "checkbox", "aria-label": "Select all rows", onclick: () => this.#select(this.#offered(), this.#all.checked) });
  #grid = h("div", { class: "items changes" });
  #bar = h("div", { class: "selection stack" });
  #commands = h("div");
  /** @type {HTMLElement | undefined} The result of the last undo. */
  #report;
  #table;
  #period;
  #rows;
  /** Whether the period's changes may be of several kinds. */
  #isMixed;

  /**
   * @param {import("../api.js").Table} table
   * @param {import("./job.js").Changes} changes
   */
  constructor(table, { changes, isWhole, from, until }) {
    this.#table = table;
    this.#period = ["--from", utc(from), "--until", utc(until)];
    this.#rows = changes.map((change) => new Row(table, change)).sort((a, b) => compare(this.#label(a), this.#label(b)));
    this.#isMixed = !isWhole || needChoice(this.#rows);
    const kinds = ["updated", "inserted", "deleted"].map((kind) => `${number(this.#rows.filter((row) => row.kind === kind).length)} ${kind}`);
    const summary = `${isWhole ? "" : "The first "}${count(changes.length, "changed item")}: ${kinds.join(", ")}`;
    const cut = h("p", { class: "notice warning" }, h("strong", {}, "The period has more changes than a page can hold."), " The counts and the rows below are only a part. These commands cover all:");
    const commands = card("On the command line", null, isWhole ? h("p", { class: "hint" }, "These commands undo all rows, not only the selected ones.") : cut, this.#commands);
    const items = card(summary, null, h("p", { class: "hint" }, `From ${utc(from)} until ${utc(until)}`), this.#pathChoice(), this.#grid, this.#bar);
    show(this.element, isWhole ? [items, commands] : [commands, items]);
    this.#render();
  }

  /** @param {Row} row */
  #label(row) {
    return keyText(row.key, keyNames(this.#table));
  }

  #pathChoice() {
    const counts = countPaths(this.#rows);
    const options = counts.slice(0, MOST_PATHS).map(([path, items]) => {
      const option = checkbox([h("span", { class: "value" }, preview({ S: path }, MOST_NAME_CHARACTERS)), " ", h("strong", {}, number(items))]);
      option.box.onchange = () => {
        this.#choice[option.box.checked ? "add" : "delete"](path);
        this.#wholeItems.box.checked = false;
        this.#render();
      };
      return option;
    });
    this.#wholeItems.box.onchange = () => {
      for (const { box } of options) box.checked = false;
      this.#choice.clear();
      this.#render();
    };
    const chips = options.length > 0 && h("ul", { class: "chips", "aria-label": "Changed attributes" }, options.map((it) => h("li", {}, it.element)));
    const omitted = counts.length > MOST_PATHS && ` The list omits ${count(counts.length - MOST_PATHS, "rarer attribute")}.`;
    const hint = chips && h("p", { class: "hint" }, "Choose attributes to undo only those. An undo of whole items also takes back their good writes in the period.", omitted);
    return [chips, this.#wholeItems.element, hint];
  }

  get #hasChosen() {
    return this.#choice.size > 0 || this.#wholeItems.box.checked;
  }

  /** The rows that the user can select. */
  #offered() {
    return this.#rows.filter((row) => row.canUndo(this.#choice));
  }

  /**
   * @param {Row[]} rows
   * @param {boolean} isSelected
   */
  #select(rows, isSelected) {
    for (const row of rows) this.#selected[isSelected ? "add" : "delete"](row);
    this.#renderSelection();
  }

  /** @param {Row} row */
  #cells(row) {
    const box = input({ type: "checkbox", "aria-label": `Select ${this.#label(row)}`, disabled: !row.canUndo(this.#choice), onclick: () => this.#select([row], box.checked) });
    this.#boxes.set(row, box);
    const { outcome, remark } = row;
    return [
      [box, h("span", { class: "value type-S" }, this.#label(row))],
      [badge(row.kind, TONES[row.kind]), outcome && outcome !== "ready" && h("div", { class: "outcome" }, badge(outcome, TONES[outcome]))],
      [...differenceLines(row, this.#choice, keyNames(this.#table)), remark !== "" && h("p", { class: "outcome" }, h("strong", {}, remark))],
    ];
  }

  #render() {
    const shown = this.#rows.filter((row) => this.#choice.size === 0 || row.pathsOf(this.#choice).length > 0);
    this.#boxes.clear();
    show(this.#grid, dataTable("Changed items", ["Key", "Change", "Old and new values"], shown.map((row) => this.#cells(row))));
    this.#grid.querySelector("thead th")?.prepend(this.#all);
    this.#renderCommands();
    this.#renderSelection();
  }

  #renderCommands() {
    const name = this.#table.TableName;
    const changes = commandLine("changes", [name], [...this.#period, "--file", "bad.jsonl"]);
    if (this.#isMixed && !this.#hasChosen) {
      show(this.#commands, [commandBlock(changes), h("p", { class: "hint" }, "Choose attributes or whole items to get the command that undoes them.")]);
      return;
    }
    const flags = this.#wholeItems.box.checked ? ["--whole-items"] : [...this.#choice].flatMap((path) => ["--attribute", path]);
    show(this.#commands, commandBlock(changes, commandLine("undo", [name, "bad.jsonl"], flags)));
  }

  #renderSelection() {
    const offered = this.#offered();
    const rows = offered.filter((row) => this.#selected.has(row));
    this.#selected = new Set(rows);
    for (const [row, box] of this.#boxes) box.checked = this.#selected.has(row);
    this.#all.disabled = offered.length === 0;
    this.#all.checked = rows.length > 0 && rows.length === offered.length;
    this.#all.indeterminate = rows.length > 0 && !this.#all.checked;
    const changed = (/** @type {HTMLElement | undefined} */ report) => {
      this.#report = report;
      this.#render();
    };
    const undo = button(`Undo ${extent(this.#choice, rows.length)}`, () => askToUndo(rows, new Set(this.#choice), changed), { class: "small destroys" });
    const action = this.#hasChosen || !needChoice(rows) ? undo : h("span", {}, "These rows have several kinds of change, and some may be good. Choose the bad attributes above, or whole items.");
    patch(this.#bar, this.#report?.cloneNode(true), rows.length > 0 && h("div", { class: "row" }, h("strong", {}, `${number(rows.length)} selected`), action));
  }
}
