// Finds the items in a file of JSON. It passes on each item's own text, because `JSON.parse` would round numbers.

import { parseJson } from "../items/plain.js";
import { parseItem } from "../items/values.js";

/** @typedef {import("./file.js").Entry} Entry */
/** @typedef {{start: number, end: number}} Span A part of the file's text. */

/** A string, or a bracket. A quote alone begins a string that does not end. */
const TOKEN = /"[^"\\\n]*(?:\\.[^"\\\n]*)*"|["[\]{}]/g;
/** The members of the response to a scan or a query. */
const RESPONSE = ["Items", "Count", "ScannedCount", "ConsumedCapacity", "LastEvaluatedKey", "NextToken", "ResponseMetadata"];

/** Finds items, and knows their lines. */
class Reader {
  /** @type {Entry[]} */
  entries = [];
  /** Whether the latest page of a scan has a continuation key. */
  isUnfinished = false;
  #text;
  #keys;
  #line = 1;
  /** The lines are counted up to here. */
  #counted = 0;

  /**
   * @param {string} text
   * @param {string[]} keys
   */
  constructor(text, keys) {
    this.#text = text;
    this.#keys = keys;
  }

  /** @param {number} position Not before an earlier one. */
  #lineOf(position) {
    for (; this.#counted < position; this.#counted++) if (this.#text[this.#counted] === "\n") this.#line++;
    return this.#line;
  }

  /**
   * @param {number} position
   * @param {string} problem
   */
  #error(position, problem) {
    return new Error(`Line ${this.#lineOf(position)}: ${problem}`);
  }

  /**
   * The outermost objects and lists in a span, each with the text that precedes it. The last part has only that text.
   * @param {Span} span
   * @returns {Generator<Span & {before: string}>}
   */
  *#parts({ start, end }) {
    let [depth, opened, closed] = [0, start, start];
    for (const { 0: token, index = 0 } of this.#text.slice(start, end).matchAll(TOKEN)) {
      const position = start + index;
      if (token === '"') throw this.#error(position, "A string does not end in its line.");
      if ("[{".includes(token) && depth++ === 0) opened = position;
      if (!"]}".includes(token) || --depth > 0) continue;
      if (depth < 0) throw this.#error(position, `This ${token} closes nothing.`);
      yield { start: opened, end: position + 1, before: this.#text.slice(closed, opened) };
      closed = position + 1;
    }
    if (depth > 0) throw this.#error(opened, `This ${this.#text[opened]} is not closed. The file may be cut short.`);
    yield { start: end, end, before: this.#text.slice(closed, end) };
  }

  /**
   * Reads values that only white space and commas separate.
   * @param {Span} span
   * @param {boolean} isOutermost
   */
  readValues(span, isOutermost) {
    for (const part of this.#parts(span)) {
      const stray = part.before.search(/[^\s,]/);
      if (stray >= 0) throw this.#error(part.start - part.before.length + stray, 'An item is an object, such as {"id": "a"}.');
      if (part.start === part.end) return;
      if (isOutermost && this.#text[part.start] === "[") this.readValues(inside(part), false);
      else this.#readObject(part);
    }
  }

  /** @param {Span} span An item, or an object around items. */
  #readObject(span) {
    const text = this.#text.slice(span.start, span.end);
    let json;
    try {
      json = parseJson(text);
    } catch (error) {
      throw this.#error(span.start, error instanceof Error ? error.message : String(error));
    }
    const names = Object.keys(json);
    const hasKey = this.#keys.every((key) => names.includes(key));
    const isResponse = Array.isArray(json.Items) && names.every((name) => RESPONSE.includes(name));
    const isExported = names.length === 1 && json.Item?.constructor === Object;
    if (hasKey || !(isResponse || isExported)) return void this.entries.push({ line: this.#lineOf(span.start), read: () => parseItem(text) });
    if (isResponse) this.isUnfinished = Boolean(json.LastEvaluatedKey || json.NextToken);
    for (const part of this.#parts(inside(span))) {
      if (/"Items"\s*:\s*$/.test(part.before)) this.readValues(inside(part), false);
      if (/"Item"\s*:\s*$/.test(part.before)) this.#readObject(part);
    }
  }
}

/**
 * @param {Span} span With its brackets.
 * @returns {Span}
 */
function inside({ start, end }) {
  return { start: start + 1, end: end - 1 };
}

/**
 * Reads lines or lists of items, responses to a scan, and the lines of an export.
 * @param {string} text
 * @param {string[]} keys The names of the table's key attributes.
 * @returns {import("./file.js").Content}
 */
export function readJson(text, keys) {
  const reader = new Reader(text, keys);
  reader.readValues({ start: 0, end: text.length }, true);
  return { entries: reader.entries, warnings: [], columns: [], isUnfinished: reader.isUnfinished };
}
