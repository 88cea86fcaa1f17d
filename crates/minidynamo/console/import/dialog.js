// Imports a file into a table. It shows what the file has before it writes.

import { about, hasReason } from "../api.js";
import { allowSubmit, ask, toast } from "../dialogs.js";
import { checkbox, failed, field, h, input, loading, patch, select, show } from "../dom.js";
import { count, number, sentence } from "../format.js";
import { insertAll, writeAll } from "../items/batches.js";
import { preview } from "../items/values.js";
import { commandBlock, commandLine } from "../shell.js";
import { choiceFields, request } from "./choices.js";
import { contentOf, readFile } from "./file.js";

/** @typedef {import("../api.js").Table} Table */
/** @typedef {import("../items/values.js").Item} Item */
/** @typedef {import("./file.js").Choices} Choices */
/** @typedef {import("./file.js").Answer} Answer */

/** @type {[string, string][]} What to do if the table has another item with an item's key. */
const IF_EXISTING = [["stop", "Stop the import"], ["keep", "Keep the table's item"], ["overwrite", "Overwrite it, with all its attributes"]];

/** @param {string} text A message of the router. It may begin with the file's name, so it gets no capital. */
function warning(text) {
  return h("p", { class: "notice warning" }, `${text}.`);
}

/**
 * @param {string} problem A message of the router.
 * @param {string | undefined} cure
 */
function refusal(problem, cure) {
  return h("div", { class: "notice bad", role: "alert" }, h("p", {}, `${problem}.`), cure && h("p", {}, cure));
}

/** @param {Answer} answer */
function summary({ verdict, items, preview: first }) {
  return [
    h("p", { role: "status" }, h("strong", {}, `The file has ${count(items.length, "item")}.`), first.length > 0 && " These are among the first:"),
    ...first.map((item) => h("code", {}, preview({ M: item }, 300))),
    ...verdict.warnings.map(warning),
  ];
}

/**
 * @param {string} table
 * @param {File} file
 */
function commandHint(table, file) {
  const isCsv = /\.[ct]sv(\.gz)?$/i.test(file.name);
  const command = commandLine("import", [table, file.name], isCsv ? ["--format", "csv"] : []);
  return [h("p", { class: "hint" }, "The command line has no limit of size or time:"), commandBlock(command)];
}

/**
 * @param {Table} table
 * @param {Item[]} items
 * @param {string} ifExisting One of `IF_EXISTING`.
 * @param {AbortSignal} stop
 * @param {HTMLElement} progress
 * @returns {Promise<number>} How many items it has skipped.
 */
async function putAll(table, items, ifExisting, stop, progress) {
  let written = 0;
  let skipped = 0;
  const advance = (/** @type {number} */ more) => {
    written += more;
    patch(progress, `Imported ${number(written)} of ${number(items.length)}…`);
  };
  const conflict = (/** @type {Item} */ item) => {
    skipped += 1;
    if (ifExisting === "keep") return;
    const key = Object.fromEntries(table.KeySchema.map(({ AttributeName }) => [AttributeName, item[AttributeName]]));
    throw new Error(`The table already has another item with the key ${preview({ M: key }, 200)}. Choose whether to keep or to overwrite such items.`);
  };
  try {
    advance(0);
    if (ifExisting === "overwrite") await writeAll(table, items.map((Item) => ({ PutRequest: { Item } })), stop, advance);
    else await insertAll(table, items, stop, advance, conflict);
    return skipped;
  } catch (error) {
    const advice = ifExisting !== "overwrite" && hasReason(error, "PERMISSION_DENIED") ? " Unless you overwrite items, the key must also be allowed to read them." : "";
    throw new Error(`${sentence(error)}${advice} Imported at least ${number(written)} of ${count(items.length, "item")}, which stay. You can import the file again.`, { cause: error });
  } finally {
    patch(progress);
  }
}

/**
 * Names what the import would lose, and asks the user to accept it.
 * @param {string[]} losses
 * @param {(isAccepted: boolean) => void} changed
 */
function lossFields(losses, changed) {
  const { box, element } = checkbox("Accept this loss");
  box.onchange = () => changed(box.checked);
  return [...losses.map(warning), element, h("p", { class: "hint" }, "The last item of each key then stays.")];
}

/**
 * Takes the chosen file, and leaves an empty one of its name. A browser reports no change if the user chooses the same file again.
 * @param {HTMLInputElement} chooser
 */
function takeFile(chooser) {
  const file = chooser.files?.[0];
  if (!file) return undefined;
  const standIn = new DataTransfer();
  standIn.items.add(new File([], file.name));
  chooser.files = standIn.files;
  return file;
}

/**
 * @param {Table} table
 * @param {() => void} changed Called when the dialog closes, if items may have been written.
 */
export function importFile(table, changed) {
  const name = table.TableName;
  const chooser = input({ type: "file", required: true });
  const ifExisting = select(IF_EXISTING, "stop");
  const fields = h("fieldset", { class: "stack plain" });
  const report = h("div", { class: "stack" });
  const progress = h("div", { class: "hint", role: "status" });
  /** @type {{file: File, items: Item[]} | undefined} What the report shows. */
  let ready;
  let checking = new AbortController();

  /**
   * @param {File} file
   * @param {Choices} choices
   * @param {Answer} answer
   */
  function showAnswer(file, choices, answer) {
    const { verdict, items } = answer;
    const { csv, problem, misfit, losses } = verdict;
    const focused = document.activeElement?.ariaLabel;
    show(fields, csv && choiceFields(table, csv, choices, () => void check(file, choices)));
    [...fields.querySelectorAll("select")].find((it) => it.ariaLabel === focused)?.focus();
    if (problem) return show(report, refusal(problem, request(csv)));
    if (misfit) ifExisting.onchange = () => void check(file, choices);
    if (misfit && ifExisting.value !== "keep") return show(report, refusal(misfit, "Correct it. If the table has this item already, choose to keep the table's item."));
    if (items.length === 0) return show(report, failed("This file has no items."));
    ready = { file, items };
    allowSubmit(dialog, losses.length === 0);
    show(report, summary(answer), losses.length > 0 && lossFields(losses, (isAccepted) => allowSubmit(dialog, isAccepted)));
  }

  /**
   * @param {File | undefined} file
   * @param {Choices} choices
   */
  async function check(file, choices) {
    checking.abort();
    checking = new AbortController();
    const { signal } = checking;
    ready = undefined;
    ifExisting.onchange = null;
    allowSubmit(dialog, false);
    show(report, file && [loading("the file"), h("p", { class: "hint" }, "The router checks one file at a time, for at most 3 minutes.")]);
    if (!file) return;
    try {
      const answer = await readFile(name, file, choices, signal);
      if (!signal.aborted) showAnswer(file, choices, answer);
    } catch (error) {
      if (!signal.aborted) show(report, failed(error), commandHint(name, file));
    }
  }

  chooser.onchange = () => {
    show(fields);
    void check(takeFile(chooser), { types: new Map() });
  };
  const content = [
    field("File", chooser),
    h("p", { class: "hint" }, `JSON or CSV, up to ${about.upload_bytes / 1e6} MB. The rules are those of `, h("code", {}, "minidynamo import"), "."),
    fields,
    report,
    field("If the table has another item with the same key", ifExisting),
    progress,
  ];
  let hasBegun = false;
  const dialog = ask({ title: `Import a file into ${name}`, submit: "Import", stops: true }, content, async (stop) => {
    if (!ready) throw new Error("Choose a file, and wait for its check.");
    const { file, items } = ready;
    await contentOf(file);
    hasBegun = true;
    chooser.disabled = fields.disabled = true;
    const skipped = await putAll(table, items, ifExisting.value, stop, progress).finally(() => (chooser.disabled = fields.disabled = false));
    const rest = skipped > 0 ? `, and skipped ${count(skipped, "item")} whose key the table already had` : "";
    toast(`Imported ${count(items.length - skipped, "item")}${rest}.`);
  });
  allowSubmit(dialog, false);
  dialog.classList.add("wide");
  dialog.addEventListener("close", () => {
    checking.abort();
    if (hasBegun) changed();
  });
}
