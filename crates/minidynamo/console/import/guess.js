// Proposes the type of a CSV's column, or leaves it to the user. It proposes none where `minidynamo import` would stop.

import { TYPES, preview } from "../items/values.js";

/** @typedef {import("./csv.js").Cell} Cell */
/** @typedef {import("./csv.js").Row} Row */
/** @typedef {{quotesText: boolean, isDownload: boolean}} Form What a file's form tells about its cells. */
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
/** What spreadsheets and people write before their sums. */
const TOTALS = /^(totals?|grand total|sum|summe|gesamt|gesamtergebnis):*$/i;

/** @type {(cell: string, problem: string) => Guess} */
const doubt = (cell, problem) => ({ type: "", doubt: `The cell ${preview({ S: cell }, 40)} ${problem}.` });

/**
 * Whether a file has quotes around its headings, but not around all values. A missing value tells nothing.
 * @param {Row} header
 * @param {Row[]} rows
 */
export function quotesText(header, rows) {
  const isValue = (/** @type {string} */ text) => !/^(null)?$/i.test(text) && !PLACEHOLDER.test(text);
  return header.cells.every((it) => it.isQuoted) && rows.some((row) => row.cells.some((it) => !it.isQuoted && isValue(it.text.trim())));
}

/**
 * Whether a row has a word like Total, and then only numbers, one of them without a named type.
 * @param {Cell[]} cells
 * @param {boolean[]} isNamed For each column, whether a key or its heading names its type.
 */
export function hasTotals(cells, isNamed) {
  const [label, ...sums] = cells.map((it, position) => ({ text: it.text.trim(), isNamed: isNamed[position] })).filter((it) => it.text !== "");
  return TOTALS.test(label.text) && sums.every((it) => /^[+-]?\d[\d.,]*$/.test(it.text)) && sums.some((it) => !it.isNamed);
}

/**
 * A doubt, if each point in a column of numbers may group the thousands.
 * @param {Cell[]} cells
 * @returns {Guess | undefined}
 */
export function unclearNumber(cells) {
  const fractions = cells.map((it) => it.text.trim()).filter((it) => it.includes("."));
  const isUnclear = fractions.length > 0 && fractions.every((it) => UNCLEAR.test(it));
  return isUnclear ? doubt(fractions[0], "may have a fraction or thousands. As a number, it has a fraction") : undefined;
}

/**
 * @param {Cell[]} cells
 * @param {Form} form
 * @returns {Guess}
 */
function ofCells(cells, { quotesText, isDownload }) {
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
  if (isDownload) return { type: "N" };
  const long = texts.find((it) => it.replace(/\D/g, "").replace(/^0+/, "").length > MOST_PLAIN_DIGITS);
  return long ? { type: "S" } : (unclearNumber(cells) ?? { type: "N" });
}

/**
 * @param {Cell[]} cells Those of a column that are not empty.
 * @param {Form} form
 * @param {string[] | undefined} known The attribute's types in some of the table's items, if the user may read them.
 * @returns {Guess}
 */
export function guessType(cells, form, known) {
  if (cells.length === 0 || known?.join() === "S") return { type: "S" };
  if (!known) return { type: "", doubt: "Your key may not read the table's items, which could tell." };
  const guess = ofCells(cells, form);
  if (guess.type === "BOOL" && form.isDownload && known.length === 0) {
    return doubt(cells[0].text, "may be text, because Download puts all but numbers in quotes");
  }
  if (guess.doubt || known.every((it) => it === guess.type)) return guess;
  return { type: "", doubt: `The table's items have: ${known.map((it) => TYPES[it][0]).join(", ")}.` };
}
