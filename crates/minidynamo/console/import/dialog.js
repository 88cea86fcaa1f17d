// Imports a file into a table. It shows what the file has before it writes.

import { hasReason } from "../api.js";
import { allowSubmit, ask, toast } from "../dialogs.js";
import { checkbox, failed, field, h, input, loading, patch, select, show } from "../dom.js";
import { count, number, sentence } from "../format.js";
import { insertAll, writeAll } from "../items/batches.js";
import { TYPES, preview } from "../items/values.js";
import { commandBlock, commandLine } from "../shell.js";
import { MOST_BYTES, checkedItems, readFile } from "./file.js";

/** @typedef {import("../api.js").Table} Table */
/** @typedef {import("../items/values.js").Item} Item */
/** @typedef {import("./file.js").Content} Content */

/** @type {[string, string][]} What to do if the table has another item with an item's key. */
const IF_EXISTING = [["stop", "Stop the import"], ["keep", "Keep the table's item"], ["overwrite", "Overwrite it, with all its attributes"]];

/**
 * The fields for the types of a CSV file's columns.
 * @param {import("./csv.js").Column[]} columns
 * @param {() => void} changed
 */
function typeFields(columns, changed) {
  const types = Object.entries(TYPES).map(([type, [text]]) => /** @type {[string, string]} */ ([type, text]));
  const fields = columns.filter((column) => column.name !== "").map((column) => {
    const name = preview({ S: column.name }, 40);
    const choice = select(column.doubt ? [["", "Choose…"], ...types] : types, column.type, { disabled: column.isFixed, "aria-label": `Type of ${name}` });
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
function summary({ warnings }, items) {
  return [
    h("p", { role: "status" }, h("strong", {}, `The file has ${count(items.length, "item")}.`), " The first one is ", h("code", {}, preview({ M: items[0] }, 200))),
    ...warnings.map((text) => h("p", { class: "notice warning" }, text)),
  ];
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
  return [...losses.map((text) => h("p", { class: "notice warning" }, text)), element];
}

/**
 * @param {Table} table
 * @param {() => void} changed Called when the dialog closes, if items may have been written.
 */
export function importFile(table, changed) {
  const name = table.TableName;
  const chooser = input({ type: "file", required: true });
  const ifExisting = select(IF_EXISTING, "stop");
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
      const open = content.columns.find((it) => it.type === "");
      if (open) throw new Error(`Choose the type of the column ${preview({ S: open.name }, 40)}. ${open.doubt}`);
      const { items, losses } = await checkedItems(table, content);
      if (own !== checks) return;
      ready = items;
      allowSubmit(dialog, losses.length === 0);
      show(report, summary(content, items), losses.length > 0 && lossFields(losses, (isAccepted) => allowSubmit(dialog, isAccepted)));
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
    field("If the table has another item with the same key", ifExisting),
    progress,
  ];
  let hasBegun = false;
  const dialog = ask({ title: `Import a file into ${name}`, submit: "Import", stops: true }, content, async (stop) => {
    const items = ready;
    hasBegun = true;
    const skipped = await putAll(table, items, ifExisting.value, stop, progress);
    const rest = skipped > 0 ? `, and skipped ${count(skipped, "item")} whose key the table already had` : "";
    toast(`Imported ${count(items.length - skipped, "item")}${rest}.`);
  });
  allowSubmit(dialog, false);
  dialog.classList.add("wide");
  dialog.addEventListener("close", () => hasBegun && changed());
}
