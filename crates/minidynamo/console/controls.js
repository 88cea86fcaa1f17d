// What the controls for tests do to the server at present. The console only reads them.

import { about, call, may, needsKey } from "./api.js";
import { badge, h, patch } from "./dom.js";
import { count, number } from "./format.js";
import { preview } from "./items/values.js";

/**
 * @typedef {{id: number, effect: string, operation: string | null, table: string | null, index: string | null,
 *   skip: number, times: number, hits: number}} Rule
 * @typedef {{rough: string | null, roughEffects: string[] | null, paused: boolean, throttle: boolean, expiry: string,
 *   holds: string[], faults: Rule[], test: string | null, provokedErrors: number}} Controls The answer of the control `status`.
 */

const MOST_RULES = 5;
const ERROR_EFFECTS = ["throttle", "fail", "lose-answer", "conflict", "cancel", "failed-statement"];

/** All views share it, so the page does not jump when the view changes. */
const banner = h("aside", { id: "controls", class: "notice first live", "aria-label": "Controls for tests" });

/** Whether the server has controls, and the key may read them. */
export function hasControls() {
  return about.controls && !needsKey() && may("operator");
}

/** @returns {Promise<Controls | undefined>} */
export async function readControls() {
  return hasControls() ? call("controls/status") : undefined;
}

/** Whether global and vector indexes get no new writes. */
export async function areIndexesHeld() {
  return (await readControls())?.holds.includes("indexes") ?? false;
}

export function heldNotice() {
  return h("p", { class: "notice warning" }, h("strong", {}, "This index is held."), " It shows no new writes until a test releases the indexes.");
}

/** @param {Rule} rule */
function isActive({ times, hits }) {
  return times === 0 || hits < times;
}

/**
 * Why a healthy server does not serve as usual, each with its advice.
 * @param {Controls} controls
 * @returns {[string, string][]}
 */
export function disturbances({ provokedErrors, faults, holds }) {
  /** @type {[string, string][]} */
  const found = [];
  if (provokedErrors > 0) found.push([`${count(provokedErrors, "provoked error")} since the last reset.`, "The view Calls shows the requests."]);
  if (faults.some((rule) => isActive(rule) && ERROR_EFFECTS.includes(rule.effect))) found.push(["A rule makes requests fail.", "Clear the faults, or reset the server."]);
  if (holds.length > 0) found.push([`The ${holds.join(" and ")} are held.`, "They get no new writes until a test releases them."]);
  return found;
}

/** @param {Rule} rule */
function ruleLine({ id, effect, operation, table, index, skip, times, hits }) {
  const scope = [operation ?? "requests", table && `on ${table}`, index && `with the index ${index}`, skip > 0 && `after the first ${number(skip)}`];
  const use = times === 0 ? `${count(hits, "hit")}, no limit` : `${number(hits)} of ${count(times, "hit")}`;
  return h("li", {}, `Rule ${id}: `, h("code", {}, effect), ` for ${preview({ S: scope.filter(Boolean).join(" ") }, 200)} `, h("small", {}, `(${use})`));
}

/** @param {Controls} controls */
function bannerContent({ rough, roughEffects, paused, throttle, expiry, holds, faults, test }) {
  const flags = [rough !== null && `--rough ${rough}`, throttle && "--throttle", expiry === "manual" && "--expiry manual"];
  const states = [paused && rough !== null && "--rough is paused", ...holds.map((what) => `${what} are held`)];
  const signs = [...states.map((it) => it && badge(it, "warning")), ...flags.map((it) => it && h("code", {}, it))].filter(Boolean);
  const rules = faults.filter(isActive);
  if (signs.length + rules.length === 0) return [];
  const effects = roughEffects && h("li", {}, `Effects of --rough: ${roughEffects.join(", ") || "none"}`);
  return [
    h("div", { class: "row" }, h("strong", {}, "Controls for tests"), signs, test && h("small", {}, `Latest test: ${preview({ S: test }, 200)}`)),
    (effects || rules.length > 0) && h("ul", {}, effects, rules.slice(0, MOST_RULES).map(ruleLine), rules.length > MOST_RULES && h("li", {}, `and ${count(rules.length - MOST_RULES, "more rule")}`)),
  ];
}

/**
 * Shows the active flags, rules and holds while the page is open.
 * @param {import("./page.js").Page} page
 */
export function controlsBanner(page) {
  // The view shows its own errors.
  const errors = h("div", { hidden: true });
  page.poll(errors, async () => {
    const controls = await readControls();
    patch(banner, controls && bannerContent(controls));
    return 2000;
  });
  return [errors, banner];
}
