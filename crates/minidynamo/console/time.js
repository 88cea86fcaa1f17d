// Exact times. They are in UTC, as on the command line, because a local time can occur twice.

import { field, h, input, patch } from "./dom.js";

const LOCAL = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "long" });

/** @param {number} seconds Since the Unix epoch. */
function iso(seconds) {
  return new Date(Math.round(seconds * 1000)).toISOString().slice(0, -1);
}

/**
 * A time in a form that the command line takes.
 * @param {number} seconds Since the Unix epoch.
 */
export function utc(seconds) {
  return `${iso(seconds).replace("T", " ")} UTC`;
}

/**
 * A time that shows the local time when the user points at it.
 * @param {number} seconds Since the Unix epoch.
 */
export function exactTime(seconds) {
  return h("span", { title: LOCAL.format(seconds * 1000) }, utc(seconds));
}

/**
 * A field for a time, with the local time below it.
 * @param {string} label
 * @param {{first?: number, ifEmpty?: string}} options Without `ifEmpty`, the user must give a time.
 */
export function timeField(label, { first, ifEmpty }) {
  const control = input({ type: "datetime-local", step: "0.001", max: "9999-12-31T00:00", required: !ifEmpty, value: first && iso(first) });
  const hint = h("p", { class: "hint" });
  const read = () => (control.value === "" ? undefined : control.valueAsNumber / 1000);
  const explain = () => patch(hint, control.value === "" ? ifEmpty && `Empty means ${ifEmpty}.` : `Your time: ${LOCAL.format(control.valueAsNumber)}`);
  control.oninput = explain;
  explain();
  return { element: h("div", { class: "time" }, field(`${label} (UTC)`, control), hint), read };
}
