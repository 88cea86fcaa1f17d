// Shows and reads names and keys, in which each character counts.
//
// A field drops the blanks and line ends around its text, because they are nearly always a slip. A text that really has
// them, or that has other invisible characters, appears as a string of JSON: "a\n". The user can type it in that form.

/** The two joiners are left out, because emoji and several scripts need them. */
const INVISIBLE = /(?![ \u200c]|\u200d)[\p{Cc}\p{Cf}\p{Z}]/gu;

export const BLANKS_HINT = 'To keep blanks around a name or a key, put it in quotes: "a ".';

/**
 * A string of JSON in which all characters are visible.
 * @param {string} text
 */
export function quoted(text) {
  const escape = (/** @type {string} */ unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return JSON.stringify(text).replace(INVISIBLE, (character) => character.split("").map(escape).join(""));
}

/**
 * The text that a string of JSON stands for, if that text needs the quotes. Other quotes are ordinary characters.
 * @param {string} text
 * @returns {string | undefined}
 */
function unquoted(text) {
  if (!text.startsWith('"')) return undefined;
  try {
    const content = JSON.parse(text);
    return needsQuotes(content) ? content : undefined;
  } catch {
    return undefined;
  }
}

/** @param {string} text */
function needsQuotes(text) {
  return text !== text.trim() || text.search(INVISIBLE) >= 0 || unquoted(text) !== undefined;
}

/**
 * A name or a key as the user sees and types it.
 * @param {string} text
 */
export function visible(text) {
  return needsQuotes(text) ? quoted(text) : text;
}

/**
 * The inverse of `visible`, for the content of a field.
 * @param {string} typed
 */
export function fromVisible(typed) {
  const text = typed.trim();
  return unquoted(text) ?? text;
}
