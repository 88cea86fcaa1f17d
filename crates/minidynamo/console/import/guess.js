// Proposes the type of a CSV's column, or leaves it to the user. It proposes none where `minidynamo import` would stop.

import { TYPES, preview } from "../items/values.js";

/** @typedef {import("./csv.js").Cell} Cell */
/** @typedef {{type: string, doubt?: string}} Guess With a doubt, the type is empty. */

const PLAIN_NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?$/;
/** A leading zero, a plus or an exponent means text. */
const CODE = /^(-?0\d+|\+\d+|-?\d+(\.\d+)?e[+-]?\d+)$/i;
/** Spreadsheets round longer numbers, so more digits are probably an identifier. */
const MOST_PLAIN_DIGITS = 15;
/** Its point may group the thousands. */
const UNCLEAR = /^-?[1-9]\d{0,2}\.\d{3}$/;
/** Also what people and spreadsheets write, such as $1,200.50. */
const LIKE_A_NUMBER = /^(EUR|USD|GBP|CHF)?[^\p{L}\p{N}]*\p{Nd}[\p{Nd}\s.,'’]*(e[+-]?\d+)?[^\p{L}\p{N}]*(EUR|USD|GBP|CHF)?$/iu;
const LIKE_ANOTHER_TYPE = /^(true|false|wahr|falsch|vrai|faux|verdadero|falso|null|\[.*\]|\{.*\})$/is;
/** What people and programs write for a missing value. It does not make a column text. */
const PLACEHOLDER = /^(#?n\/a|na|nan|none|#nv|\\n|[-–?])$/i;

/** @type {(cell: string, problem: string) => Guess} */
const doubt = (cell, problem) => ({ type: "", doubt: `The cell ${preview({ S: cell }, 40)} ${problem}.` });

/**
 * @param {Cell[]} cells
 * @param {boolean} quotesText
 * @returns {Guess}
 */
function ofCells(cells, quotesText) {
  const texts = cells.map((it) => it.text.trim());
  const numbers = texts.filter((it) => it.length < 200 && LIKE_A_NUMBER.test(it));
  const typed = numbers.length + texts.filter((it) => LIKE_ANOTHER_TYPE.test(it)).length;
  const placeholders = texts.filter((it) => PLACEHOLDER.test(it)).length;
  if (typed === 0 || typed < texts.length - typed - placeholders) return { type: "S" };
  if (texts.every((it) => /^(true|false)$/i.test(it))) return { type: "BOOL" };
  if (typed === numbers.length && numbers.some((it) => CODE.test(it))) return { type: "S" };
  const odd = texts.find((it) => !PLAIN_NUMBER.test(it));
  if (odd !== undefined) return doubt(odd, "is no plain number, but the column does not look like text");
  if (quotesText && cells.every((it) => it.isQuoted)) return { type: "S" };
  const quoted = cells.find((it) => it.isQuoted);
  if (quoted) return doubt(quoted.text, "is in quotes, which may mean text");
  const long = texts.find((it) => it.replace(/\D/g, "").replace(/^0+/, "").length > MOST_PLAIN_DIGITS);
  if (long && !quotesText) return { type: "S" };
  const fractions = texts.filter((it) => it.includes("."));
  if (fractions.length > 0 && fractions.every((it) => UNCLEAR.test(it))) return doubt(fractions[0], "may have a fraction or thousands. As a number, it has a fraction");
  return { type: "N" };
}

/**
 * @param {Cell[]} cells Those of a column that are not empty.
 * @param {boolean} quotesText Whether the file has quotes around its headings, but not around all cells, as from Download.
 * @param {string[] | undefined} known The attribute's types in some of the table's items, if the user may read them.
 * @returns {Guess}
 */
export function guessType(cells, quotesText, known) {
  if (cells.length === 0 || known?.join() === "S") return { type: "S" };
  if (!known) return { type: "", doubt: "Your key may not read the table's items, which could tell." };
  const guess = ofCells(cells, quotesText);
  if (guess.doubt || known.every((it) => it === guess.type)) return guess;
  return { type: "", doubt: `The table's items have: ${known.map((it) => TYPES[it][0]).join(", ")}.` };
}
