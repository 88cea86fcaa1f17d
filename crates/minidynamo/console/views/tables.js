// The list of tables.

import { allIndexesOf, describeTable, hasReason, listTables, may } from "../api.js";
import { badge, button, dataTable, empty, h, input, loading, patch } from "../dom.js";
import { age, bytes, count, number, sentence } from "../format.js";
import { address } from "../page.js";
import { listBackups } from "../tables/backups.js";
import { createTable } from "../tables/forms.js";

/** @typedef {import("../api.js").TableSummary} TableSummary */

/** The size of a table is a question to each of its nodes, so only the tables of one page get it. */
const PAGE = 25;
const COLUMNS = ["Name", "State", { number: "Items" }, { number: "Size" }, { number: "Shards" }, "Indexes", "Newest backup"];

/** @returns {Promise<Map<string, number> | null>} The time of the newest backup by table id, or 0 if the last ones are not complete. */
async function newestBackups() {
  try {
    /** @type {Map<string, number>} */
    const times = new Map();
    for (const { TableId, BackupStatus, BackupCreationDateTime } of await listBackups({ NewestPerTable: 3 })) {
      if (!times.get(TableId)) times.set(TableId, BackupStatus === "AVAILABLE" ? BackupCreationDateTime : 0);
    }
    return times;
  } catch {
    return null;
  }
}

/** @param {import("../page.js").Page} page */
export function tablesView(page) {
  const filter = input({ type: "search", "aria-label": "Filter by name", placeholder: "Filter by name", value: page.parameters.get("name") ?? "" });
  const [errors, notice, list] = [h("div"), h("div"), h("div", { class: "card live" }, loading("the tables"))];
  /** @type {Map<string, import("../api.js").Table>} */
  const details = new Map();
  /** @type {Map<string, string>} Why a table has no details. */
  const unknown = new Map();
  /** @type {TableSummary[]} */
  let tables = [];
  /** @type {Map<string, number> | null | undefined} */
  let backups;
  let position = Math.max(Math.floor(Number(page.parameters.get("from"))) || 0, 0);

  const matching = () => tables.filter((table) => table.name.toLowerCase().includes(filter.value.trim().toLowerCase()));
  const shown = () => matching().slice(position, position + PAGE);

  /** @param {TableSummary} table */
  function row({ name, state, shards }) {
    const table = details.get(name);
    const backup = table && backups?.get(table.TableId);
    const lacking = unknown.has(name) ? ["?", h("p", { class: "hint remark" }, unknown.get(name))] : "…";
    return [
      h("a", { href: address(["tables", name]) }, name),
      state === "available" ? badge("active", "good") : badge(state, "warning"),
      table ? h("a", { href: address(["tables", name, "items"]) }, number(table.ItemCount)) : lacking,
      table ? bytes(table.TableSizeBytes) : "",
      number(shards),
      table ? allIndexesOf(table).map((index) => index.IndexName).join(", ") || "–" : "",
      backup ? age(backup) : table && h("span", { class: "hint" }, backup === 0 ? "not complete" : backups ? "none on demand" : backups === null ? "not known" : "…"),
    ];
  }

  /** @param {number} next */
  function move(next) {
    position = next;
    history.replaceState(null, "", address(["tables"], { name: filter.value, from: position > 0 ? String(position) : "" }));
    render();
    refresh();
  }

  function render() {
    const all = matching().length;
    if (position >= all) position = 0;
    if (tables.length === 0) return patch(list, empty("No tables yet", may("admin") ? "Create one here, with an SDK, or with minidynamo import." : "The list has only those that your key may read."));
    if (all === 0) return patch(list, empty("No table has such a name", "Change the filter."));
    const pager = [
      button("Previous", () => move(Math.max(position - PAGE, 0)), { disabled: position === 0 }),
      button("Next", () => move(position + PAGE), { disabled: position + PAGE >= all }),
    ];
    const range = all > PAGE ? `${position + 1} to ${Math.min(position + PAGE, all)} of ` : "";
    patch(
      list,
      dataTable("Tables", COLUMNS, shown().map(row)),
      h("div", { class: "heading" }, h("span", { class: "hint" }, range, count(all, "table")), all > PAGE && h("div", { class: "actions" }, pager)),
    );
  }

  filter.oninput = () => move(0);
  page.title("Tables", filter, may("admin") && button("Create table", createTable, { class: "primary" }));
  page.root.append(errors, notice, list);
  const refresh = page.poll(errors, async () => {
    const all = await listTables();
    tables = all.tables;
    patch(notice, all.outdated && h("p", { class: "notice warning" }, `The list may be outdated: ${all.outdated}`));
    render();
    const waiting = shown();
    const shards = waiting.reduce((sum, table) => sum + table.shards, 0);
    const describe = async () => {
      for (let table; page.isOpen && (table = waiting.shift()); render()) {
        try {
          details.set(table.name, await describeTable(table.name));
        } catch (error) {
          if (hasReason(error, "ROUTER_UNAVAILABLE", "UNAUTHENTICATED")) throw error;
          details.delete(table.name);
          unknown.set(table.name, sentence(error));
        }
      }
    };
    await Promise.all([describe(), describe(), describe()]);
    return shown().some((table) => table.state !== "available") ? 2000 + shards : 10_000 + 5 * shards;
  });
  page.poll(h("div"), async () => {
    backups = await newestBackups();
    if (tables.length > 0) render();
    return 60_000;
  });
}
