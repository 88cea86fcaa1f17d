// Runs PartiQL statements.

import { Failure, call, describeTable, expiryAttribute, hasReason, listTables, may } from "../api.js";
import { button, card, empty, failed, field, h, input, show, textarea } from "../dom.js";
import { count, sentence } from "../format.js";
import { itemGrid } from "../items/grid.js";
import { keyNames } from "../items/requests.js";
import { readOn } from "../items/search.js";
import { parseParameters } from "../items/values.js";
import { address } from "../page.js";

/** @typedef {{Statement: string, Parameters?: unknown}} Request */
/** @typedef {{page: number, items: import("../items/values.js").Item[], next?: unknown}} Position `items` were read ahead. */

const PAGE = 100;
const MOST_REMEMBERED = 30;

/** @returns {string[]} The statements of this tab, the newest first. */
function remembered() {
  return JSON.parse(sessionStorage.getItem("statements") ?? "[]");
}

/** @param {string} statement */
function remember(statement) {
  const all = [statement, ...remembered().filter((it) => it !== statement)];
  sessionStorage.setItem("statements", JSON.stringify(all.slice(0, MOST_REMEMBERED)));
}

/**
 * Selects the place of an error in the editor, and returns its line with a mark.
 * @param {unknown} error
 * @param {HTMLTextAreaElement} editor
 * @param {string} statement
 */
function pointAt(error, editor, statement) {
  if (!(error instanceof Failure) || !("start" in error.details)) return null;
  // The router counts characters, and JavaScript counts their UTF-16 units.
  const [start, end] = [error.details.start, error.details.end].map((it) => [...statement].slice(0, Number(it)).join("").length);
  const lines = statement.slice(0, start).split("\n");
  const before = lines.at(-1) ?? "";
  editor.focus();
  editor.setSelectionRange(start, end);
  return h(
    "figure",
    { class: "place" },
    h("figcaption", {}, `Line ${lines.length}, column ${[...before].length + 1}`),
    h("pre", {}, before, h("mark", {}, statement.slice(start, end) || " "), statement.slice(end).split("\n")[0]),
  );
}

/**
 * Which attributes of a SELECT's results are the item's own. A path such as `owner.id` gives a value that only has the name of one.
 * @param {string[]} projection The tokens between SELECT and FROM.
 * @returns {(name: string) => boolean}
 */
function wholeAttributes(projection) {
  if (projection.join() === "*") return () => true;
  const standsAlone = (/** @type {number} */ position) => [position - 1, position + 1].every((it) => (projection[it] ?? ",") === ",");
  return (name) => {
    const places = [...projection.keys()].filter((it) => projection[it] === `"${name}"` || projection[it] === name);
    return places.length > 0 && places.every(standsAlone);
  };
}

/**
 * The words and signs of a statement, without its comments.
 * @param {string} statement
 */
function tokensOf(statement) {
  const all = statement.match(/--.*|\/\*[^]*?\*\/|'[^']*'|"[^"]*"|\w+|\S/g) ?? [];
  return all.filter((token) => !/^(--|\/\*)/.test(token));
}

/**
 * What a statement has done that has returned no items.
 * @param {string} statement
 */
function outcomeOf(statement) {
  const [verb, ...words] = tokensOf(statement).map((token) => token.toUpperCase());
  if (verb === "INSERT") return "The item is inserted.";
  if (verb === "UPDATE") return "The item is updated.";
  if (verb !== "DELETE") return "No item matches.";
  if (words.includes("RETURNING")) return "No item had this key.";
  return "No item has this key now. With RETURNING ALL OLD *, a DELETE shows whether there was one.";
}

/**
 * What to do about a mistake, in the words of `minidynamo sql`.
 * @param {unknown} error
 */
function adviceFor(error) {
  return error instanceof Failure && "advice" in error.details && h("p", { class: "notice first" }, sentence(error.details.advice));
}

/**
 * The table of a valid statement, with its keys and its expiry as far as they are known.
 * @param {string} statement
 * @returns {Promise<import("../items/grid.js").Origin>}
 */
async function originOf(statement) {
  const tokens = tokensOf(statement);
  const keyword = tokens.findIndex((token, position) => /^(from|update|into)$/i.test(token) && tokens[position - 1] !== ".");
  const [name, dot, index] = tokens.slice(keyword + 1).map((token) => token.replaceAll('"', ""));
  try {
    const [table, expiry] = await Promise.all([describeTable(name), expiryAttribute(name)]);
    // A statement that names attributes shows them, whatever the user has chosen for the table.
    const scope = tokens.includes("*") ? undefined : statement;
    const stored = /^select$/i.test(tokens[0]) ? { table, isWhole: wholeAttributes(tokens.slice(1, keyword)) } : undefined;
    return { table: table.TableName, keys: keyNames(table, dot === "." ? index : undefined), expiry, scope, stored };
  } catch {
    return { table: "results", keys: [], scope: statement };
  }
}

/**
 * Reads and shows a page of a statement's results.
 * @param {HTMLElement} results
 * @param {Request} request
 * @param {Position} position
 * @param {(position: Position) => unknown} turn Goes to the next page.
 */
async function showPage(results, request, { page, items, next }, turn) {
  /** @type {import("../items/search.js").Source} */
  const source = async (NextToken, Limit) => {
    const answer = await call("sql", { ...request, NextToken, Limit });
    return { items: answer.Items ?? [], read: 0, next: answer.NextToken };
  };
  const begun = performance.now();
  if (page === 1 || (next && items.length < PAGE)) {
    const batch = await readOn(source, next, PAGE - items.length, results);
    [items, next] = [[...items, ...batch.items], batch.next];
  }
  const time = `${Math.ceil(performance.now() - begun)} ms`;
  const [shown, rest] = [items.slice(0, PAGE), items.slice(PAGE)];
  const hasMore = rest.length > 0 || Boolean(next);
  // Only a SELECT has pages, so a download never repeats a write.
  const hasPages = hasMore || page > 1;
  const more = button("Next", () => turn({ page: page + 1, items: rest, next }), { disabled: !hasMore });
  const nothing = hasMore
    ? empty(`No match in ${time}`, "Choose Next to read on.")
    : empty(`Done in ${time}`, page > 1 ? "The statement returned no more items." : outcomeOf(request.Statement));
  show(
    results,
    shown.length > 0
      ? itemGrid(shown, `${count(shown.length, "item")} in ${time}`, { ...(await originOf(request.Statement)), source: hasPages ? source : undefined })
      : h("div", { role: "status" }, nothing),
    hasPages && h("div", { class: "actions" }, h("span", { class: "hint" }, `Page ${page}`), more),
  );
  if (page > 1) more.focus();
}

/** @param {import("../page.js").Page} page */
export function partiqlView(page) {
  // A statement in the address is only shown, because anyone can send a link.
  const editor = textarea(page.parameters.get("statement") ?? "", { rows: 5, maxlength: 8192, "aria-label": "Statement" });
  const parameters = input({ placeholder: 'optional, such as ["a", 5] or [{"B": "aGk="}]' });
  const [errors, history] = [h("div", { class: "stack" }), h("div")];
  const results = h("div", { class: "card" }, empty("No result yet", `Type a SELECT${may("write") ? ", INSERT, UPDATE or DELETE" : ""}, and run it.`));
  let isRunning = false;

  function showHistory() {
    const reuse = (/** @type {string} */ statement) => {
      editor.value = statement;
      editor.focus();
    };
    const entries = remembered().map((statement) => h("li", {}, button(statement.slice(0, 300), () => reuse(statement))));
    show(history, entries.length > 0 ? h("ol", { class: "history" }, entries) : h("p", { class: "hint" }, "This tab remembers the statements that you run."));
  }

  /**
   * @param {() => Request} build
   * @param {Position} [position]
   */
  async function execute(build, position = { page: 1, items: [] }) {
    if (isRunning) return;
    isRunning = true;
    results.ariaBusy = "true";
    show(errors);
    const typed = editor.value;
    try {
      const request = build();
      await showPage(results, request, position, (next) => execute(() => request, next));
    } catch (error) {
      show(errors, failed(error), pointAt(error, editor, typed), adviceFor(error));
      show(results, empty("No result", hasReason(error, "INVALID_REQUEST") ? "Correct the statement, and run it again." : "See the error above."));
    } finally {
      isRunning = false;
      results.ariaBusy = "false";
    }
  }

  function run() {
    const Statement = editor.value;
    if (Statement.trim() === "") return editor.focus();
    remember(Statement);
    showHistory();
    window.history.replaceState(null, "", address(["partiql"], { statement: Statement }));
    return execute(() => ({ Statement, Parameters: parameters.value.trim() ? parseParameters(parameters.value) : undefined }));
  }

  // A held key or a double click must not repeat a write.
  const runButton = h("button", { class: "primary", onclick: (event) => event.detail > 1 || run(), onkeydown: (event) => !event.repeat }, "Run");
  editor.onkeydown = parameters.onkeydown = (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey) && !event.repeat) void run();
  };
  const actions = h("div", { class: "actions" }, h("span", { class: "hint apart" }, "Ctrl+Enter runs the statement."), runButton);
  page.title("PartiQL");
  page.root.append(h("div", { class: "card" }, editor, field("Values for ?", parameters), errors, actions), results, card("History", null, history));
  showHistory();
  editor.focus();
  const suggest = (/** @type {string} */ table) => (editor.placeholder = `SELECT * FROM "${table}"`);
  listTables().then(({ tables: [first] }) => suggest(first?.name ?? "table"), () => suggest("table"));
}
