// Exact times. They are in UTC, as on the command line, because a local time can occur twice.

import { field, h, input, patch } from "./dom.js";
import { clock, moment } from "./format.js";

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
 * The time of day in UTC, to a second.
 * @param {number} seconds Since the Unix epoch.
 */
export function utcClock(seconds) {
  return `${iso(seconds).slice(11, 19)} UTC`;
}

/**
 * A time in UTC, with the local time below it.
 * @param {number} seconds Since the Unix epoch.
 */
export function exactTime(seconds) {
  return [utc(seconds), h("div", { class: "hint" }, moment(seconds))];
}

/**
 * When the page has learned something, to compare with the user's own clock. It has the date unless that is today.
 * @param {number} millis Since the Unix epoch.
 */
export function localTime(millis) {
  const time = new Date(millis);
  const format = time.toDateString() === new Date().toDateString() ? clock : moment;
  return h("time", { datetime: time.toISOString() }, format(millis / 1000));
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
  const explain = () => patch(hint, control.value === "" ? ifEmpty && `Empty means ${ifEmpty}.` : `Your time: ${moment(control.valueAsNumber / 1000)}`);
  control.oninput = explain;
  explain();
  return { element: h("div", { class: "time" }, field(`${label} (UTC)`, control), hint), read };
}
