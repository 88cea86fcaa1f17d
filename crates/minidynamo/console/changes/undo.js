// Undoes chosen rows: first a dry run, then a question, then the writes.

import { expiryAttribute } from "../api.js";
import { allowSubmit, ask, toast } from "../dialogs.js";
import { failed, h, patch, show } from "../dom.js";
import { count, number, sentence } from "../format.js";
import { preview } from "../items/values.js";
import { forEach } from "../work.js";

/** @typedef {import("./row.js").Row} Row */
/** @typedef {import("./row.js").Choice} Choice */

const MOST_NAMED = 5;

/**
 * What an undo of this choice takes back, such as "price in 3 items".
 * @param {Choice} choice
 * @param {number} items
 */
export function extent(choice, items) {
  if (choice.size === 0) return count(items, "whole item");
  return `${choice.size === 1 ? preview({ S: [...choice][0] }, 30) : count(choice.size, "attribute")} in ${count(items, "item")}`;
}

/**
 * @param {Row[]} rows
 * @param {import("./row.js").Outcome} outcome
 */
function having(rows, outcome) {
  return rows.filter((row) => row.outcome === outcome);
}

/**
 * Names some rows that the undo leaves alone.
 * @param {string} text
 * @param {Row[]} rows
 */
function leftAlone(text, rows) {
  const lines = rows.slice(0, MOST_NAMED).map((row) => h("li", {}, h("code", {}, preview({ M: row.key }, 100)), ` ${row.remark}`));
  const more = rows.length > MOST_NAMED && h("li", {}, `and ${number(rows.length - MOST_NAMED)} more`);
  return rows.length > 0 && h("div", { class: "notice warning" }, h("p", {}, `${text}: ${number(rows.length)}`), h("ul", { class: "keys" }, lines, more));
}

/**
 * @param {Row[]} rows After their dry run.
 * @param {Choice} choice
 */
function previewOf(rows, choice) {
  const ready = having(rows, "ready");
  const [updated, inserted, deleted] = ["updated", "inserted", "deleted"].map((kind) => ready.filter((row) => row.kind === kind).length);
  const paths = [...choice].map((path) => preview({ S: path }, 40)).join(", ");
  const done = having(rows, "done already").length;
  const effects = [
    updated > 0 && (choice.size > 0 ? `Take back ${paths} in ${count(updated, "item")}. Other attributes stay as they are.` : `Take back all attributes of ${count(updated, "item")}.`),
    inserted > 0 && `Delete ${count(inserted, "inserted item")}.`,
    deleted > 0 && `Bring back ${count(deleted, "deleted item")}.`,
    done > 0 && `Skip ${count(done, "item")} with the old values already.`,
  ];
  return [
    h("p", {}, ready.length > 0 ? "The undo will:" : "There is nothing to write."),
    effects.some(Boolean) && h("ul", { class: "keys" }, effects.map((text) => text && h("li", {}, text))),
    leftAlone("Conflicts, which stay as they are", having(rows, "conflict")),
    choice.size === 0 && having(rows, "conflict").some((row) => row.kind === "updated") && h("p", { class: "hint" }, "To undo only some attributes of such items, cancel and choose those attributes."),
    leftAlone("Expired items, which stay deleted", having(rows, "expired")),
    leftAlone("Refused by the cluster", having(rows, "refused")),
    updated > 0 && choice.size > 0 && h("p", { class: "hint" }, "A value that a program has computed from a bad one stays wrong."),
    deleted > 0 && h("p", { class: "hint" }, "The page does not know of earlier undos. So it also brings back an item that was restored, and then deleted on purpose."),
  ];
}

/**
 * @param {Row[]} rows After their dry run.
 * @param {Choice} choice
 * @param {string} [attribute] That of the time to live, if it is known.
 */
function expiryWarning(rows, choice, attribute) {
  const ready = having(rows, "ready").filter((row) => row.kind === "updated");
  if (ready.length === 0) return false;
  const warning = (/** @type {string} */ text) => h("p", { class: "notice warning" }, text);
  if (attribute === undefined) return warning("It is not known whether the time to live will delete some of these items at once.");
  const expired = ready.filter((row) => attribute && row.expiresAtOnce(choice, attribute)).length;
  return expired > 0 && warning(`The time to live will delete ${count(expired, "item")} at once. To prevent that, turn it off first.`);
}

/** @param {Row[]} rows After an undo. */
function resultOf(rows) {
  /** @type {[import("./row.js").Outcome, string][]} */
  const labels = [["done already", "Done already"], ["conflict", "Conflicts"], ["expired", "Expired"], ["refused", "Refused"], ["not known", "Outcome not known"], ["ready", "Not written"]];
  const others = labels.map(([outcome, label]) => having(rows, outcome).length > 0 && ` ${label}: ${number(having(rows, outcome).length)}.`);
  return `Undid ${number(having(rows, "undone").length)} of ${count(rows.length, "item")}.${others.filter(Boolean).join("")}`;
}

/**
 * @param {Row[]} rows
 * @param {Choice} choice
 * @param {(report?: HTMLElement) => void} changed Shows the rows' outcomes, and the report of an undo.
 */
export function askToUndo(rows, choice, changed) {
  const [content, progress] = [h("div", { class: "stack" }), h("div", { class: "hint", role: "status" })];
  const closed = new AbortController();
  /** @type {(some: Row[], isDryRun: boolean, stop: AbortSignal) => Promise<void>} */
  const run = (some, isDryRun, stop) => {
    let done = 0;
    const advance = () => patch(progress, `${isDryRun ? "Checked" : "Sent"} ${number(done++)} of ${number(some.length)}…`);
    advance();
    return forEach(some, stop, (row) => row.undo(choice, isDryRun, stop).then(advance)).finally(() => patch(progress));
  };
  const dialog = ask({ title: `Undo ${extent(choice, rows.length)}?`, submit: "Undo", destroys: true, stops: true }, [content, progress], async (stop) => {
    const trouble = await run(having(rows, "ready"), false, stop).then(() => "", (error) => `${sentence(error)} `);
    const isComplete = rows.every((row) => row.outcome === "undone" || row.outcome === "done already");
    const text = trouble + resultOf(rows);
    // The user has left the view, and with it the report.
    if (!dialog.open) toast(text);
    changed(h("p", { class: `notice ${trouble ? "bad" : isComplete ? "good" : "warning"}`, role: "status" }, text));
  });
  allowSubmit(dialog, false);
  dialog.addEventListener("close", () => closed.abort());
  run(rows, true, closed.signal)
    .then(async () => {
      const attribute = await expiryAttribute(rows[0].tableName).catch(() => undefined);
      closed.signal.throwIfAborted();
      for (const row of rows) row.leaveIfExpired(attribute);
      show(content, [...previewOf(rows, choice), expiryWarning(rows, choice, attribute)]);
      allowSubmit(dialog, having(rows, "ready").length > 0);
    })
    .catch((error) => show(content, failed(`${sentence(error)} Nothing was written.`)))
    .finally(() => changed());
}
