// Imports a file into a table. It shows what the file has before it writes.

import { allowSubmit, ask, toast } from "../dialogs.js";
import { failed, field, h, input, loading, patch, select, show } from "../dom.js";
import { count, number, sentence } from "../format.js";
import { writeAll } from "../items/batches.js";
import { TYPES, preview } from "../items/values.js";
import { commandBlock, commandLine } from "../shell.js";
import { MOST_BYTES, checkedItems, readFile } from "./file.js";

/** @typedef {import("../api.js").Table} Table */
/** @typedef {import("../items/values.js").Item} Item */
/** @typedef {import("./file.js").Content} Content */

/**
 * The fields for the types of a CSV file's columns.
 * @param {import("./csv.js").Column[]} columns
 * @param {() => void} changed
 */
function typeFields(columns, changed) {
  const types = Object.entries(TYPES).map(([type, [text]]) => /** @type {[string, string]} */ ([type, text]));
  const fields = columns.filter((column) => column.name !== "").map((column) => {
    const name = preview({ S: column.name }, 40);
    const choice = select(types, column.type, { disabled: column.isFixed, "aria-label": `Type of ${name}` });
    choice.onchange = () => {
      column.type = choice.value;
      changed();
    };
    return field(name, choice);
  });
  return [h("p", {}, "CSV has no types, so check those of its columns. An empty cell is an absent attribute."), h("div", { class: "types" }, fields)];
}

/**
 * @param {Content} content
 * @param {Item[]} items
 */
function summary({ entries, warnings, columns }, items) {
  const repeats = entries.length - items.length;
  const doubts = columns.map(({ name, type, oddCell }) => {
    return type === "S" && oddCell && `The column ${preview({ S: name }, 40)} has numbers, but becomes text because of the cell ${preview({ S: oddCell }, 40)}. Check its type.`;
  });
  const all = [...warnings, ...doubts, repeats > 0 && `This leaves out ${count(repeats, "item")} whose key occurs again later in the file.`];
  return [
    h("p", { role: "status" }, h("strong", {}, `The file has ${count(items.length, "item")}.`), " The first one is ", h("code", {}, preview({ M: items[0] }, 200))),
    ...all.map((text) => text && h("p", { class: "notice warning" }, text)),
  ];
}

/**
 * @param {Table} table
 * @param {Item[]} items
 * @param {AbortSignal} stop
 * @param {HTMLElement} progress
 */
async function putAll(table, items, stop, progress) {
  let written = 0;
  const advance = (/** @type {number} */ more) => {
    written += more;
    patch(progress, `Imported ${number(written)} of ${number(items.length)}…`);
  };
  try {
    advance(0);
    await writeAll(table, items.map((Item) => ({ PutRequest: { Item } })), stop, advance);
  } catch (error) {
    throw new Error(`${sentence(error)} Imported at least ${number(written)} of ${count(items.length, "item")}, which stay. Another import writes all of them again.`, { cause: error });
  } finally {
    patch(progress);
  }
}

/**
 * @param {Table} table
 * @param {() => void} changed Called when the dialog closes, if items may have been written.
 */
export function importFile(table, changed) {
  const name = table.TableName;
  const chooser = input({ type: "file", required: true });
  const [types, report, progress] = [h("div", { class: "stack" }), h("div", { class: "stack" }), h("div", { class: "hint", role: "status" })];
  /** @type {Item[]} Those that the report shows. */
  let ready = [];
  let checks = 0;

  /** @param {Content} [known] The file's content, if only a type has changed. */
  async function check(known) {
    const [file, own] = [chooser.files?.[0], ++checks];
    allowSubmit(dialog, false);
    if (!known) show(types);
    show(report, file && loading("the file"));
    if (!file) return;
    try {
      const content = known ?? (await readFile(table, file));
      if (own !== checks) return;
      if (!known && content.columns.length > 0) show(types, typeFields(content.columns, () => void check(content)));
      const items = await checkedItems(table, content.entries);
      if (own !== checks) return;
      ready = items;
      allowSubmit(dialog, true);
      show(report, summary(content, items));
    } catch (error) {
      if (own !== checks) return;
      const command = commandLine("import", [name, file.name], /\.[ct]sv(\.gz)?$/i.test(file.name) ? ["--format", "csv"] : []);
      show(report, failed(error), h("p", { class: "hint" }, "The command line reads larger files, and more formats:"), commandBlock(command));
    }
  }

  chooser.onchange = () => void check();
  const content = [
    field("File", chooser),
    h("p", { class: "hint" }, `JSON or CSV as from Download, or lines or a list of items in JSON, up to ${MOST_BYTES / 1e6} MB. For more, use `, h("code", {}, "minidynamo import"), "."),
    types,
    report,
    h("p", { class: "notice warning" }, "Each item overwrites the table's item with the same key, with all its attributes."),
    progress,
  ];
  let hasBegun = false;
  const dialog = ask({ title: `Import a file into ${name}`, submit: "Import", stops: true }, content, async (stop) => {
    const items = ready;
    hasBegun = true;
    await putAll(table, items, stop, progress);
    toast(`Imported ${count(items.length, "item")}.`);
  });
  allowSubmit(dialog, false);
  dialog.classList.add("wide");
  dialog.addEventListener("close", () => hasBegun && changed());
}
