// What causes the load of the whole cluster.

import { call } from "../api.js";
import { button, card, dataTable, empty, glossary, h, loading, patch } from "../dom.js";
import { bytes, count, short } from "../format.js";
import { ERROR_TERMS } from "../metrics.js";
import { address } from "../page.js";
import { PAUSED } from "../poll.js";

/**
 * @typedef {{table?: string, index?: string, access_key?: string, shard?: number, partition_key?: string,
 *   key_type?: string, work_per_second: number, reads_per_second: number, writes_per_second: number,
 *   failures_per_second: number, bytes_per_second: number, mean_millis: number, leader?: string,
 *   role?: string, tenant?: string}} Row
 * @typedef {{address: string, work_per_second: number, reads_per_second: number, writes_per_second: number,
 *   bytes_per_second: number, times_mean: number}} NodeRow
 * @typedef {{routers: number, notices: string[], tables: Row[], access_keys: Row[], shards: Row[], partition_keys: Row[],
 *   nodes: NodeRow[], tenants: Row[]}} Top
 */

const FIGURES = ["Work", "Reads", "Writes", "Failed", "Data", "Mean time"].map((number) => ({ number }));
/** @type {[string, string][]} */
const TERMS = [
  ["Work", "1 for each 4 KiB read or 1 KiB put, and at least 1 for a request"],
  ["Reads and writes", "Requests for items, also failed ones, and refused ones that have reached a shard"],
  ...ERROR_TERMS,
];

/** @param {Row} row */
function name({ table, index, access_key, shard, partition_key, key_type, leader, role, tenant }) {
  if (role) return [h("span", { class: "value" }, tenant || "(none)"), h("small", {}, ` of role ${role}`)];
  if (!table) return [access_key];
  const place = [h("a", { href: address(["tables", table]) }, table), index && ` / ${index}`];
  if (shard !== undefined) return [`Shard ${shard}`, h("small", {}, " of ", place, leader && `, led by ${leader}`)];
  if (partition_key === undefined) return place;
  return [h("span", { class: `value type-${key_type}` }, partition_key), h("small", {}, " in ", place)];
}

/**
 * @param {string} subject
 * @param {Row[]} rows
 * @param {number} total The work that fills a bar.
 * @param {string} [remark]
 */
function list(subject, rows, total, remark) {
  const cells = rows.map((row) => [
    name(row),
    h("progress", { "aria-label": "Share of the work", max: total, value: row.work_per_second }),
    ...[row.work_per_second, row.reads_per_second, row.writes_per_second, row.failures_per_second].map(short),
    bytes(row.bytes_per_second),
    `${short(row.mean_millis)} ms`,
  ]);
  const title = `${subject}s`;
  return rows.length > 0 && card(title, h("span", { class: "hint" }, remark), dataTable(title, [subject, "Share", ...FIGURES], cells));
}

/** @param {NodeRow[]} rows The busiest is the first. */
function nodes(rows) {
  const most = rows[0]?.work_per_second ?? 0;
  const cells = rows.map((row) => [
    row.address,
    h("progress", { "aria-label": "Work against the busiest node", max: most, value: row.work_per_second }),
    ...[row.work_per_second, row.reads_per_second, row.writes_per_second].map(short),
    bytes(row.bytes_per_second),
    row.times_mean.toFixed(2),
  ]);
  const figures = ["Work", "Reads", "Writes", "Data", "Times the mean"].map((number) => ({ number }));
  const remark = h("span", { class: "hint" }, "A write counts on each node of its shard");
  return most > 0 && card("Data nodes", remark, dataTable("Data nodes", ["Data node", "Share", ...figures], cells));
}

/** @param {import("../page.js").Page} page */
export function topView(page) {
  const [errors, scope] = [h("div"), h("span", { class: "hint" })];
  const lists = h("div", { class: "stack live busiest" }, loading("the cluster's load"));
  let isPaused = false;
  const pause = button("Pause", () => {
    isPaused = !isPaused;
    patch(pause, isPaused ? "Continue" : "Pause");
    refresh();
  });
  page.title("Top", scope, pause);
  page.root.append(errors, lists, glossary(TERMS));
  const refresh = page.poll(errors, async () => {
    if (isPaused) return PAUSED;
    /** @type {Top} */
    const top = await call("top");
    const total = top.tables.reduce((sum, row) => sum + row.work_per_second, 0);
    patch(scope, `A second, in the last 10 s, at ${count(top.routers, "router")}`);
    patch(
      lists,
      top.notices.map((notice) => h("p", { class: "notice warning" }, notice)),
      total === 0 && empty("No requests", "The busiest tables, shards and keys appear here while clients read or write items."),
      list("Table", top.tables, total),
      list("Access key", top.access_keys, total),
      list("Tenant", top.tenants, total, "Estimated from samples"),
      list("Partition key", top.partition_keys, total, "Estimated from samples"),
      list("Shard", top.shards, total, "Estimated from samples"),
      nodes(top.nodes),
    );
    return 2000;
  });
}
