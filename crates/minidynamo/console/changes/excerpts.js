// Shortens two values so that their difference stays in sight.

import { quotedPreview } from "../items/values.js";

/** @typedef {import("../items/values.js").Value} Value */

/** The characters of one excerpt. */
const ROOM = 60;
/** So many equal characters precede the first difference. */
const LEAD = 20;

/**
 * @param {string} text
 * @param {number} start
 */
function excerpt(text, start) {
  // A character can have two code units, which must stay together.
  const whole = (/** @type {number} */ position) => ((text.codePointAt(position - 1) ?? 0) > 0xffff ? position - 1 : position);
  const [from, until] = [whole(start), whole(start + ROOM)];
  return `${from > 0 ? "…" : ""}${text.slice(from, until)}${until < text.length ? "…" : ""}`;
}

/**
 * A string has its invisible characters spelt out, but no quotes.
 * @param {Value | undefined} value
 */
function textOf(value) {
  if (!value) return "";
  const text = quotedPreview(value, Infinity);
  return "S" in value ? text.slice(1, -1) : text;
}

/**
 * @param {Value} [before]
 * @param {Value} [after]
 * @returns {{before: string, after: string, isCut: boolean}} The text of an absent value is empty.
 */
export function excerpts(before, after) {
  const [old, current] = [before, after].map(textOf);
  const isCut = Math.max(old.length, current.length) > ROOM;
  let equal = 0;
  while (equal < old.length && old[equal] === current[equal]) equal++;
  const start = isCut && equal > ROOM - LEAD ? equal - LEAD : 0;
  return { before: excerpt(old, start), after: excerpt(current, start), isCut };
}
