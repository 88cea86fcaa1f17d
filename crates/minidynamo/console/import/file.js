// Lets the router read a file, with the code of `minidynamo import`.

import { about, call } from "../api.js";

/** @typedef {import("../items/values.js").Item} Item */
/** @typedef {{types: Map<string, string>, decimal?: string, encoding?: string}} Choices Only those that the user has made. */
/**
 * @typedef {object} Csv
 * @property {{name: string, type: string | null}[]} columns A column without a type needs the user's choice.
 * @property {{topic: "type" | "decimal" | "encoding", column?: string} | null} question The choice that would solve the problem.
 */
/**
 * @typedef {object} Verdict
 * @property {Csv | null} csv
 * @property {string | null} problem Why the file can't be imported with these choices.
 * @property {string[]} warnings
 * @property {string[]} losses
 * @property {string | null} misfit The first item that an index would refuse. The table may have it from a time before the index.
 */
/** @typedef {{verdict: Verdict, items: Item[], preview: Item[]}} Answer The items have different keys. The preview has the first ones as the table would store them. */

/**
 * The content of a file. A browser refuses to read one that has changed since the user chose it.
 * @param {Blob} file
 */
export function contentOf(file) {
  return file.arrayBuffer().catch(() => Promise.reject(new Error("The file has changed or can't be read. Choose it again.")));
}

/**
 * @param {string} table
 * @param {File} file
 * @param {Choices} choices
 * @param {AbortSignal} signal
 * @returns {Promise<Answer>}
 */
export async function readFile(table, file, choices, signal) {
  const line = JSON.stringify({ ...choices, name: file.name, types: Object.fromEntries(choices.types) });
  // One more byte is enough for the router to refuse a large file.
  const body = new Blob([line, "\n", await contentOf(file.slice(0, about.upload_bytes + 1))]);
  try {
    return await call(`read-file/${table}`, {}, { body, signal });
  } catch (error) {
    throw error instanceof SyntaxError ? new Error("The router's answer was cut short. Choose the file again.") : error;
  }
}
