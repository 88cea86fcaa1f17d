// Copies plain text, never markup.

import { toast } from "./dialogs.js";

/** Characters that could command a terminal, or change the order in which an editor shows text. */
const UNSAFE = /(?![\t\n\r])[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;

/**
 * Writes such characters as escapes. Within a string of JSON, JavaScript or Python, that keeps the value.
 * @param {string} text
 */
export function escapeControls(text) {
  return text.replace(UNSAFE, (it) => `\\u${it.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/**
 * @param {string} text
 * @param {string} what For the confirmation.
 */
export async function copy(text, what) {
  try {
    await navigator.clipboard.writeText(escapeControls(text));
  } catch {
    throw new Error("The browser has refused to copy. Allow this page to use the clipboard, and open it on localhost or by https://.");
  }
  toast(`Copied ${what}.`);
}
