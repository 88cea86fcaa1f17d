// Runs PartiQL statements.

import { Failure, dynamodb, hasReason, listTables } from "../api.js";
import { button, card, empty, failed, field, h, input, show, textarea } from "../dom.js";
import { count } from "../format.js";
import { itemGrid } from "../items/grid.js";
import { fromText } from "../items/values.js";
import { address } from "../page.js";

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

/** @param {import("../page.js").Page} page */
export function partiqlView(page) {
  // A statement in the address is only shown, because anyone can send a link.
  const editor = textarea(page.parameters.get("statement") ?? "", { rows: 5, maxlength: 8192, "aria-label": "Statement" });
  const parameters = input({ placeholder: 'optional, such as [{"S": "a"}, {"B": "aGk="}]' });
  const [errors, history] = [h("div", { class: "stack" }), h("div")];
  const results = h("div", { class: "card" }, empty("No result yet", "Type a SELECT, INSERT, UPDATE or DELETE, and run it."));
  let isRunning = false;

  function showHistory() {
    const reuse = (/** @type {string} */ statement) => {
      editor.value = statement;
      editor.focus();
    };
    const entries = remembered().map((statement) => h("li", {}, button(statement.slice(0, 300), () => reuse(statement))));
    show(history, entries.length > 0 ? h("ol", { class: "history" }, entries) : h("p", { class: "hint" }, "This tab remembers the statements that you run."));
  }

  /** @param {() => {Statement: string, Parameters?: unknown, NextToken?: string}} build */
  async function execute(build) {
    if (isRunning) return;
    isRunning = true;
    results.ariaBusy = "true";
    show(errors);
    const typed = editor.value;
    try {
      const [request, begun] = [build(), performance.now()];
      const { Items: items = [], NextToken } = await dynamodb("ExecuteStatement", { ...request, Limit: PAGE });
      const time = `${Math.ceil(performance.now() - begun)} ms`;
      show(
        results,
        items.length > 0
          ? itemGrid(items, `${count(items.length, "item")} in ${time}`)
          : h("div", { role: "status" }, empty(`Done in ${time}`, NextToken ? "No item on this page matches. Choose Next to read on." : "The statement returned no items.")),
        NextToken && h("div", { class: "actions" }, button("Next", () => execute(() => ({ ...request, NextToken })))),
      );
      if (request.NextToken) results.querySelector(".actions:last-child > button")?.closest("button")?.focus();
    } catch (error) {
      show(errors, failed(error), pointAt(error, editor, typed));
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
    return execute(() => ({ Statement, Parameters: parameters.value.trim() ? fromText("L", parameters.value, "Parameters").L : undefined }));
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
