// Finds the items in a file of CSV. Its first row names the attributes, and an empty cell is an absent attribute.

import { withoutApostrophes } from "../items/download.js";
import { TYPES, attribute, fromText, typeOf } from "../items/values.js";
import { guessType, hasTotals, quotesText, unclearNumber } from "./guess.js";

/** @typedef {{text: string, isQuoted: boolean}} Cell */
/** @typedef {{line: number, cells: Cell[]}} Row */
/**
 * @typedef {object} Column
 * @property {string} name
 * @property {string} type Empty until the user has chosen it, if there is a doubt.
 * @property {boolean} isFixed A key has this type. The user may change that of other columns.
 * @property {string} [doubt] Why no type is proposed.
 */

const DELIMITERS = [",", ";", "\t"];
/** The dialog has a field for each. */
const MOST_COLUMNS = 200;
/** The command looks for a header below so many rows. */
const MOST_TITLE_ROWS = 20;
const TYPED_HEADING = new RegExp(`^(.+) \\((${Object.keys(TYPES).join("|")})\\)$`, "s");

/**
 * The rows that are not empty.
 * @param {string} text
 * @param {string} delimiter
 * @returns {Generator<Row>}
 */
function* rowsOf(text, delimiter) {
  const cell = new RegExp(`(?:"([^"]*(?:""[^"]*)*)"|(?!")([^${delimiter}\\r\\n]*))(${delimiter}|\\r\\n?|\\n|$)`, "y");
  let line = 1;
  while (cell.lastIndex < text.length) {
    /** @type {Row} */
    const row = { line, cells: [] };
    for (let isLast = false; !isLast; ) {
      const [all, quoted, bare, end] = cell.exec(text) ?? [];
      if (all === undefined) throw new Error(`Line ${line}: A cell in quotes does not end, or text follows its last quote.`);
      row.cells.push({ text: bare ?? quoted.replaceAll('""', '"'), isQuoted: bare === undefined });
      line += all.match(/\r\n?|\n/g)?.length ?? 0;
      isLast = end !== delimiter;
    }
    if (row.cells.some((it) => it.text.trim() !== "")) yield row;
  }
}

/**
 * The names in the first row, and the types if all headings have one, as in `price (N)`.
 * @param {string} text
 * @param {string} delimiter
 * @returns {{name: string, type?: string}[]}
 */
function headingsOf(text, delimiter) {
  try {
    const [{ cells }] = rowsOf(text, delimiter);
    const typed = cells.map((it) => TYPED_HEADING.exec(it.text) ?? []);
    return typed.every((it) => it.length > 0) ? typed.map(([, name, type]) => ({ name, type })) : cells.map((it) => ({ name: it.text }));
  } catch {
    // The file has another delimiter.
    return [];
  }
}

/**
 * The types of an attribute in these items. NULL goes with any type.
 * @param {import("../items/values.js").Item[]} items
 * @param {string} name
 */
function typesIn(items, name) {
  const types = new Set(items.flatMap((item) => attribute(item, name) ?? []).map(typeOf));
  types.delete("NULL");
  return [...types];
}

/**
 * @param {Row} row
 * @param {Column[]} columns
 * @returns {import("../items/values.js").Item}
 */
function itemOf({ cells }, columns) {
  if (cells.length !== columns.length) throw new Error(`The first row has ${columns.length} cells, but this one has ${cells.length}.`);
  const filled = columns.map((column, position) => ({ ...column, text: cells[position].text })).filter((it) => it.text !== "");
  // Spreadsheets write TRUE.
  return Object.fromEntries(filled.map(({ name, type, text }) => [name, fromText(type, type === "BOOL" ? text.toLowerCase() : text, name)]));
}

/**
 * Whether a file with a byte order mark has the form that Download gives it.
 * @param {string} text
 */
function looksDownloaded(text) {
  if (!text.includes('"\r\n') || headingsOf(text, ",").length === 0) return false;
  const [header] = rowsOf(text, ",");
  return header.cells.every((it) => it.isQuoted) && !header.cells.every((it) => TYPED_HEADING.test(it.text));
}

/**
 * Refuses a title that is the key's name, above a header with semicolons or tabs.
 * @param {Row[]} rows Those after a first row with one cell.
 * @param {string} key
 */
function refuseTitle(rows, key) {
  const isHeader = (/** @type {string[]} */ names) => names.length > 1 && names.some((it) => it.trim() === key);
  const header = rows.slice(0, MOST_TITLE_ROWS).find(({ cells: [cell] }) => !cell.isQuoted && isHeader(cell.text.split(/[;\t]/)));
  if (header) throw new Error(`Line ${header.line} seems to name the columns. Remove the text above it.`);
}

/**
 * @param {string} text
 * @param {boolean} hasUtf8Mark Whether the file began with the byte order mark of UTF-8.
 * @param {string[]} keys The names of the table's key attributes.
 * @param {Map<string, string>} keyTypes Those of the keys of the table and its indexes.
 * @param {import("../items/values.js").Item[] | undefined} sample Some of the table's items, if the user may read them.
 * @returns {import("./file.js").Content}
 */
export function readCsv(text, hasUtf8Mark, keys, keyTypes, sample) {
  const isDownload = hasUtf8Mark && looksDownloaded(text);
  const restored = isDownload ? withoutApostrophes : String;
  const fitting = DELIMITERS.map((delimiter) => {
    const headings = headingsOf(text, delimiter).map((it) => ({ ...it, name: restored(it.name) }));
    return { delimiter, headings };
  });
  const { delimiter, headings } = fitting.find((it) => keys.every((key) => it.headings.some(({ name }) => name === key))) ?? {};
  if (!delimiter || !headings) {
    const [wanted, [first]] = [keys.map((key) => JSON.stringify(key)).join(" and "), text.trimStart().slice(0, 80).split(/[\r\n]/)];
    throw new Error(`This file is neither JSON, nor CSV whose first row names exactly ${wanted}. It begins with: ${first}`);
  }
  if (headings.length > MOST_COLUMNS) throw new Error(`The console reads at most ${MOST_COLUMNS} columns.`);
  const twice = headings.find(({ name }, position) => name !== "" && headings.findIndex((it) => it.name === name) < position);
  if (twice) throw new Error(`Two columns have the name "${twice.name}". Rename or remove one.`);
  const [header, ...rows] = rowsOf(text, delimiter);
  for (const cell of rows.flatMap((row) => row.cells)) cell.text = restored(cell.text);
  if (headings.length === 1) refuseTitle(rows, keys[0]);
  const last = rows.at(-1);
  const isNamed = headings.map(({ name, type }) => keyTypes.has(name) || type !== undefined);
  if (last && !isDownload && hasTotals(last.cells, isNamed)) {
    throw new Error(`Line ${last.line}: The last row looks like totals. Remove it. If it is an item, use the command with --types.`);
  }
  const form = { isDownload, quotesText: quotesText(header, rows) };
  const columns = headings.map(({ name, type }, position) => {
    const given = name === "" ? "S" : (keyTypes.get(name) ?? type);
    const cells = rows.map((row) => row.cells[position]).filter((it) => it?.text);
    if (!given) return { name, isFixed: false, ...guessType(cells, form, sample && typesIn(sample, name)) };
    const hasUsualPoint = isDownload || (type !== undefined && delimiter === ",");
    const unclear = given === "N" && !hasUsualPoint && unclearNumber(cells);
    return unclear ? { name, isFixed: false, ...unclear } : { name, isFixed: keyTypes.has(name), type: given };
  });
  const hasApostrophes = !isDownload && rows.some((row) => row.cells.some((it) => /^'\s*[=+\-@]/.test(it.text)));
  return {
    entries: rows.map((row) => ({ line: row.line, read: () => itemOf(row, columns) })),
    warnings: hasApostrophes ? ["Some cells have the apostrophe that Download puts before text that looks like a formula. It stays in the items."] : [],
    columns,
  };
}
