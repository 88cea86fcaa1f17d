// The requests that a server for tests has recorded.

import { call } from "../api.js";
import { arrange, badge, button, disclosure, empty, h, input, loading, patch } from "../dom.js";
import { capacityUnits, count, number } from "../format.js";
import { switcher } from "../items/grid.js";
import { pretty } from "../items/values.js";
import { address } from "../page.js";
import { PAUSED } from "../poll.js";

/**
 * @typedef {{operation: string, tables: string[], index: string | null, status: number | null, error: string | null,
 *   message: string | null, reasons: {code: string, message: string | null}[],
 *   effects: {effect: string, text: string}[], count: number | null, scannedCount: number | null,
 *   readUnits: number | null, writeUnits: number | null, request: unknown}} Call
 * @typedef {Call & {position: number, text: string}} Entry The filter searches `text`.
 */

const MOST_SHOWN = 200;
/** A filter searches all calls that the server keeps. */
const MOST_KEPT = 10_000;

/** @type {Record<string, (call: Call) => boolean>} */
const KINDS = { All: () => true, Errors: (it) => it.status !== 200, "With effects": (it) => it.effects.length > 0 };

/**
 * The message of a call's error, and the reasons of a cancelled transaction.
 * @param {Call} call
 */
function explanations({ message, reasons }) {
  const ofActions = reasons.flatMap((it, position) => (it.code === "None" ? [] : `Action ${position + 1}: ${it.code}. ${it.message ?? ""}`));
  return message ? [message, ...ofActions] : ofActions;
}

/**
 * @param {Call} it
 * @param {number} position
 * @returns {Entry}
 */
function entryOf(it, position) {
  const words = [it.operation, ...it.tables, it.index, it.status, it.error, ...explanations(it), ...it.effects.flatMap(Object.values), JSON.stringify(it.request)];
  return { ...it, position, text: words.join(" ").toLowerCase() };
}

/** @param {Call} call */
function outcome({ status, error }) {
  if (status === null) return badge("connection closed", "bad");
  return error ? badge(error, status < 500 ? "warning" : "bad") : badge("ok", "good");
}

/** @param {Call[]} calls */
function units(calls) {
  const sum = (/** @type {"readUnits" | "writeUnits"} */ name) => calls.reduce((total, it) => total + (it[name] ?? 0), 0);
  return capacityUnits(sum("readUnits"), sum("writeUnits"));
}

/**
 * What tells a request from others of its operation.
 * @param {any} request It need not be valid.
 */
function subject(request) {
  const part = request?.Key ?? request?.Item ?? request?.Statement ?? request?.ExpressionAttributeValues ?? "";
  const withoutType = (/** @type {string} */ _, /** @type {any} */ it) => [it?.S, it?.N].find((text) => typeof text === "string") ?? it;
  return (typeof part === "string" ? part : JSON.stringify(part, withoutType)).slice(0, 200);
}

/**
 * A line that opens to show the error, the effects and the request.
 * @param {Entry} entry
 */
function callRow(entry) {
  const { position, operation, tables, index, effects, count: items, scannedCount, request } = entry;
  const place = tables.join(", ") + (index ? ` / ${index}` : "");
  const summary = [
    h("span", { class: "hint" }, number(position)),
    h("strong", {}, operation),
    h("span", {}, place, " ", h("bdi", { class: "hint" }, subject(request))),
    h("span", { class: "row" }, outcome(entry), [...new Set(effects.map((it) => it.effect))].map((it) => badge(it, "first"))),
    h("span", { class: "hint number" }, items !== null && [(scannedCount ?? items) > items && `${number(items)} of `, count(scannedCount ?? items, "item")]),
    h("span", { class: "hint number" }, units([entry])),
  ];
  return disclosure(summary, () => {
    const [title, text] = typeof request === "string" ? ["The beginning of the request", request] : ["Request", pretty(request)];
    const figure = h("figure", { class: "place" }, h("figcaption", {}, title), h("pre", {}, text));
    const errors = explanations(entry).map((text) => h("p", { class: "notice warning" }, text));
    return h("div", { class: "stack" }, errors, effects.map((it) => h("p", { class: "notice first" }, it.text)), figure);
  });
}

/** @param {import("../page.js").Page} page */
export function callsView(page) {
  const [errors, totals, notes] = [h("div"), h("p", { class: "hint" }), h("div", {}, loading("the calls"))];
  const list = h("div", { class: "records calls" });
  const filter = input({ type: "search", "aria-label": "Filter", placeholder: "Filter by operation, table, error, effect or key", value: page.parameters.get("filter") ?? "", oninput: changed });
  let kind = Object.keys(KINDS).find((it) => it === page.parameters.get("show")) ?? "All";
  /** @type {Entry[]} */
  let entries = [];
  /** @type {Map<string, Element>} By content, because a reset uses the positions again. */
  let rows = new Map();
  let [isPaused, asked] = [false, 0];
  const isFiltered = () => kind !== "All" || filter.value.trim() !== "";
  const wanted = () => (isFiltered() ? MOST_KEPT : MOST_SHOWN);

  /** @param {boolean} keepsRows */
  function render(keepsRows) {
    const words = filter.value.toLowerCase().split(/\s+/);
    const matches = entries.filter((it) => KINDS[kind](it) && words.every((word) => it.text.includes(word)));
    const shown = matches.slice(-MOST_SHOWN).reverse();
    const inUse = [...rows].filter(([, row]) => row.matches("[open], :focus-within"));
    rows = new Map(shown.map((it) => [JSON.stringify(it), rows.get(JSON.stringify(it)) ?? callRow(it)]));
    // A line that the user is reading stays at the end, however many calls follow.
    if (keepsRows) for (const [content, row] of inUse) rows.set(content, row);
    arrange(list, [...rows.values()]);
    const all = entries.at(-1)?.position ?? 0;
    const scope = isFiltered() ? `${number(matches.length)} of ${all > entries.length ? "the last " : ""}${count(entries.length, "call")}` : count(all, "call");
    const isCut = shown.length < (isFiltered() ? matches.length : all);
    totals.hidden = all === 0;
    patch(totals, scope, isCut && `. These are the newest ${shown.length}`, units(shown) && ` · ${units(shown)}`);
    patch(
      notes,
      all === 0 && empty("No calls since the last reset", "Requests to DynamoDB's port appear here. Those of the console and the command line don't."),
      all > 0 && shown.length === 0 && empty("No call matches", "Change the filter."),
    );
  }

  function changed() {
    history.replaceState(null, "", address(["calls"], { filter: filter.value, show: kind === "All" ? "" : kind }));
    render(false);
    if (asked !== wanted()) refresh();
  }

  const kinds = switcher("Calls to show", Object.keys(KINDS), kind, (choice) => {
    kind = choice;
    changed();
  });
  const pause = button("Pause the list", () => {
    isPaused = !isPaused;
    patch(pause, isPaused ? "Continue" : "Pause the list");
    refresh();
  });
  page.title("Calls", pause);
  page.root.append(errors, h("div", { class: "card live" }, h("div", { class: "row", role: "search" }, filter, kinds), totals, notes, list));
  const refresh = page.poll(errors, async () => {
    if (isPaused) return PAUSED;
    /** @type {{calls: Call[], dropped: number}} */
    const { calls, dropped } = await call("controls/calls", { last: (asked = wanted()) });
    if (isPaused) return PAUSED;
    entries = calls.map((it, position) => entryOf(it, dropped + position + 1));
    render(true);
    return 1000 + calls.length / 2;
  });
}
