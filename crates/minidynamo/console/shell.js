// Shows commands of the command line, for what is too large for a page.

import { copy } from "./clipboard.js";
import { toast } from "./dialogs.js";
import { button, h } from "./dom.js";
import { sentence } from "./format.js";

/** These must not reach a terminal as they are. */
const INVISIBLE = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/u;

/**
 * One argument for a POSIX shell.
 * @param {string} word
 */
function quote(word) {
  if (/^[\w.:/-]+$/.test(word)) return word;
  // Within single quotes, the shell fish takes a backslash for an escape.
  if (!INVISIBLE.test(word)) return `'${word.replace(/['\\]/g, "'\\$&'")}'`;
  const bytes = [...new TextEncoder().encode(word)];
  return `$'${bytes.map((byte) => `\\x${byte.toString(16).padStart(2, "0")}`).join("")}'`;
}

/**
 * @param {string} verb
 * @param {string[]} operands One may begin with a hyphen, as a table's name can.
 * @param {string[]} [options]
 */
export function commandLine(verb, operands, options = []) {
  const words = operands.some((it) => it.startsWith("-")) ? [...options, "--", ...operands] : [...operands, ...options];
  return ["minidynamo", verb, ...words].map(quote).join(" ");
}

/** @param {...string} lines */
export function commandBlock(...lines) {
  const text = lines.join("\n");
  const copyText = () => copy(text, lines.length > 1 ? "the commands" : "the command").catch((error) => toast(sentence(error)));
  return h("div", { class: "json command" }, h("pre", {}, text), button("Copy", copyText, { class: "small" }));
}
