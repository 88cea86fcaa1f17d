// Values as plain JSON. `JSON.parse` would round numbers, so this reads and writes the text itself.
//
// JSON has no sets and no binary values. They get a tag, as in {"$SS": ["a"]}, so they keep their type when a user
// renames or moves them. A map that looks like a tagged value gets the tag $M.

/** @typedef {import("./values.js").Value} Value */

const TAG = /^\$(B|SS|NS|BS|M)$/;
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}]|[^\s,:[\]{}]+/g;
/** The router allows 32 levels, and each can have a tag. */
const MOST_LEVELS = 70;
/** Longer JSON is not indented in depth, because that could make it 50 times as long. */
export const MOST_INDENTED = 20_000;

/**
 * The type that an object's only member names, if that is a tag.
 * @param {object} members
 */
export function tagOf(members) {
  const names = Object.keys(members);
  return names.length === 1 ? TAG.exec(names[0])?.[1] : undefined;
}

/**
 * `JSON.parse` with an error for users.
 * @param {string} text
 */
export function parseJson(text) {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new Error(`That is not JSON: ${error instanceof Error ? error.message : error}`, { cause: error });
  }
}

/**
 * @param {string} text
 * @returns {Value}
 */
export function fromPlain(text) {
  // In valid JSON, commas and colons can be skipped.
  parseJson(text);
  const tokens = text.match(TOKEN) ?? [];
  let position = 0;
  /** @type {(level: number) => Value} */
  const read = (level) => {
    if (level > MOST_LEVELS) throw new Error("Lists and maps can have at most 32 levels.");
    const token = tokens[position++];
    if (token === "null") return { NULL: true };
    if (token === "true" || token === "false") return { BOOL: token === "true" };
    if (token !== "[" && token !== "{") return token.startsWith('"') ? { S: JSON.parse(token) } : { N: token };
    const members = new Map();
    while (tokens[position] !== "]" && tokens[position] !== "}") {
      const name = token === "{" ? JSON.parse(tokens[position++]) : members.size;
      if (members.has(name)) throw new Error(`Two members have the name "${name}". Rename or remove one.`);
      members.set(name, read(level + 1));
    }
    position++;
    return token === "{" ? { M: Object.fromEntries(members) } : { L: [...members.values()] };
  };
  return resolveTags(read(0));
}

/**
 * @param {Value} value
 * @returns {Value}
 */
function resolveTags(value) {
  if (value.L) return { L: value.L.map(resolveTags) };
  if (!value.M) return value;
  const tag = tagOf(value.M);
  const [type, inner] = tag ? [tag, value.M[`$${tag}`]] : ["M", value];
  if (type === "M" && inner.M) return { M: Object.fromEntries(Object.entries(inner.M).map(([name, it]) => [name, resolveTags(it)])) };
  if (type === "B" && "S" in inner) return { B: inner.S };
  const set = type.endsWith("S") && toSet(type, inner);
  if (set) return set;
  throw new Error(`The value of "$${type}" has the wrong form. Examples: {"$B": "aGk="}, {"$SS": ["a"]}, {"$NS": [1]}.`);
}

/**
 * The set with a list's elements, if they fit its type.
 * @param {string} type
 * @param {Value} list
 * @returns {Value | undefined}
 */
export function toSet(type, list) {
  const elements = list.L?.map((/** @type {Value} */ it) => it.S ?? (type === "NS" ? it.N : undefined));
  return elements && !elements.includes(undefined) ? { [type]: elements } : undefined;
}

/**
 * The inverse of `toSet`. Other values stay as they are.
 * @param {Value} value
 * @returns {Value}
 */
export function toList(value) {
  const elements = value.SS ?? value.NS ?? value.BS;
  return elements ? { L: elements.map((/** @type {string} */ it) => (value.NS ? { N: it } : { S: it })) } : value;
}

/**
 * DynamoDB also takes numbers such as +1, .5, 5. and 007, which JSON does not.
 * @param {string} text
 */
function jsonNumber(text) {
  const [, sign, whole, fraction, exponent = ""] = /^([+-]?)(?=\.?\d)(\d*)(?:\.(\d*))?(e[+-]?\d+)?$/i.exec(text) ?? [];
  if (sign === undefined) throw new Error(`"${text.slice(0, 50)}" is no number.`);
  return `${sign === "-" ? sign : ""}${whole.replace(/^0+/, "") || 0}${fraction ? `.${fraction}` : ""}${exponent}`;
}

/**
 * The inverse of `fromPlain`.
 * @param {Value} value
 * @param {string} [indent] Without it, the text has one line.
 * @param {number} [room] A list or a map of this length stays on one line.
 * @returns {string}
 */
export function toPlain(value, indent, room = 60) {
  const [[type, content]] = Object.entries(value);
  if (type === "NULL") return "null";
  if (type === "N") return jsonNumber(content);
  if (type === "S" || type === "BOOL") return JSON.stringify(content);
  if (type === "B") return `{"$B": ${JSON.stringify(content)}}`;
  if (type !== "L" && type !== "M") return `{"$${type}": ${toPlain(toList(value), indent)}}`;
  const [open, close] = type === "L" ? "[]" : tagOf(content) ? ['{"$M": {', "}}"] : "{}";
  const entries = Object.entries(content);
  const members = (/** @type {string | undefined} */ by) =>
    entries.map(([name, it]) => `${type === "M" ? `${JSON.stringify(name)}: ` : ""}${toPlain(it, by)}`);
  const compact = members(undefined);
  const line = `${open}${compact.join(", ")}${close}`;
  if (indent === undefined || line.length <= room || entries.length > 1000) return line;
  const lines = line.length > MOST_INDENTED ? compact : members(`${indent}  `);
  return `${open}\n${indent}  ${lines.join(`,\n${indent}  `)}\n${indent}${close}`;
}
