// Lists the histories of point-in-time recovery, as `backup list` does, and restores their times.

import { call, dynamodb, hasReason, listTables, may } from "../api.js";
import { ask, toast } from "../dialogs.js";
import { badge, button, dataTable, empty, field, h, loading, patch } from "../dom.js";
import { count, sentence } from "../format.js";
import { address, go } from "../page.js";
import { exactTime, timeField } from "../time.js";
import { forEach } from "../work.js";
import { RESTORE_HINT, listBackups, mayBackUp, restoreTarget } from "./backups.js";
import { nameInput } from "./forms.js";
import { offeredTimes, periodsOf, readRecovery } from "./recovery.js";

/**
 * @typedef {object} History
 * @property {string} table
 * @property {string} state One of `TONES`.
 * @property {import("./recovery.js").Period[]} periods
 * @property {string} [trouble] Why times are missing.
 * @property {{BackupArn: string, ClusterId: string}} [stored] Its place in the store, unless a table of this cluster writes it.
 * @property {string} [origin] Whose it is, if the name alone would mislead.
 * @property {boolean} [isNameFree] No table has its table's name.
 */

/** Each table's own history is a question to the backup store. */
const PAGE = 50;
/** @type {Record<string, "good" | "warning" | "bad" | "first">} */
const TONES = {
  on: "good",
  available: "good",
  creating: "warning",
  "table deleted": "first",
  "turned off": "first",
  broken: "bad",
  locked: "bad",
  failed: "bad",
  "not known": "warning",
};
/** @type {Record<string, string>} */
const ENDINGS = { DELETED: "table deleted", TURNED_OFF: "turned off" };

/**
 * The history that a table writes, if it has one.
 * @param {string} table
 * @returns {Promise<History | undefined>}
 */
async function presentHistory(table) {
  try {
    const { days, periods, locked } = await readRecovery(table);
    if (days === 0) return undefined;
    if (periods.length > 0) return { table, periods, state: "on", trouble: locked };
    const waiting = "Its first full copy is not complete, or the router can't read the backup store. If this lasts, the overview says why.";
    return { table, periods, state: locked ? "locked" : "creating", trouble: locked ?? waiting };
  } catch (error) {
    return hasReason(error, "TABLE_NOT_FOUND") ? undefined : { table, periods: [], state: "not known", trouble: sentence(error) };
  }
}

/**
 * A history that has ended, or that another cluster writes.
 * @param {import("./backups.js").Backup} backup
 * @param {string} cluster This cluster's id in the store.
 * @param {import("../api.js").TableSummary[]} tables
 * @returns {History}
 */
function storedHistory(backup, cluster, tables) {
  const { TableName: table, BackupArn, ClusterId, BackupStatus, EndReason } = backup;
  const namesake = tables.find((it) => it.name === table);
  const isEarlier = namesake && !backup.ArchivePath.includes(`/${namesake.id}/`);
  const state = BackupStatus === "AVAILABLE" && EndReason ? (ENDINGS[EndReason] ?? "broken") : BackupStatus.toLowerCase();
  return {
    table,
    state,
    periods: periodsOf(backup),
    trouble: backup.LockedMessage ?? backup.FailureMessage ?? (state === "broken" ? "It lacks the writes after its latest time." : undefined),
    stored: { BackupArn, ClusterId },
    origin: ClusterId !== cluster ? `of the cluster ${ClusterId}` : isEarlier ? "an earlier table" : undefined,
    isNameFree: !namesake,
  };
}

/** @param {History} history */
function restore({ table, state, periods, trouble, stored, origin, isNameFree }) {
  const name = nameInput(isNameFree ? table : `${table}-restored`);
  const last = periods[periods.length - 1].LatestRestorableDateTime;
  // A restore first stores the newest changes of a table that writes its history.
  const endOf = (/** @type {number} */ time) => (!stored && time === last ? Infinity : time);
  const latest = stored ? "the latest one" : "now";
  // The router does not say which times of a table's present history are locked. They may be the newest ones.
  const mayLackLatest = stored ? state === "locked" : Boolean(trouble);
  const time = timeField("Time to restore", { ifEmpty: mayLackLatest ? undefined : latest });
  const content = [h("p", {}, offeredTimes(periods, !stored && !mayLackLatest)), trouble && h("p", { class: "notice warning" }, sentence(trouble)), time.element, field("Name of the new table", name), h("p", { class: "hint" }, RESTORE_HINT)];
  ask({ title: `Restore ${table}${origin ? ` (${origin})` : ""}`, submit: "Restore" }, content, async () => {
    const at = time.read();
    // For another time, the router would look in the histories of earlier tables with this name.
    const isOffered = at === undefined || periods.some((it) => Math.floor(it.EarliestRestorableDateTime) <= at && at <= endOf(it.LatestRestorableDateTime));
    if (!isOffered) throw new Error("The history lacks this time. Choose one of those above.");
    const target = restoreTarget(table, name.value);
    if (stored) await dynamodb("RestoreTableFromBackup", { ...stored, ...target, RestoreDateTime: at });
    else await dynamodb("RestoreTableToPointInTime", { SourceTableName: table, ...target, RestoreDateTime: at, UseLatestRestorableTime: at === undefined });
    toast(`Began to restore ${target.TargetTableName}.`);
    go(address(["tables", target.TargetTableName]));
  });
}

/** @param {History} history */
function row(history) {
  const { table, state, periods, trouble, origin } = history;
  const times = (/** @type {keyof import("./recovery.js").Period} */ end) => (periods.length > 0 ? periods.map((it) => h("div", {}, exactTime(it[end]))) : "–");
  const isPartlyLocked = state === "on" && Boolean(trouble);
  const facts = [
    [table, origin && h("div", { class: "hint" }, origin)],
    [badge(state, isPartlyLocked ? "warning" : (TONES[state] ?? "warning")), trouble && h("p", { class: "hint remark" }, isPartlyLocked && "Some times are locked. ", sentence(trouble))],
    times("EarliestRestorableDateTime"),
    times("LatestRestorableDateTime"),
  ];
  const action = button("Restore", () => restore(history), { class: "small", disabled: periods.length === 0, "aria-label": `Restore a time of ${table}` });
  return may("admin") ? [...facts, action] : facts;
}

/**
 * A list that keeps itself up to date.
 * @param {import("../page.js").Page} page
 * @param {string} [table] Only the histories of tables with this name.
 */
export function historyList(page, table) {
  const [errors, list] = [h("div"), h("div", { class: "stack live" }, loading("the histories"))];
  const columns = ["History of", "State", "Earliest", "Latest", ...(may("admin") ? [{ number: "Actions" }] : [])];
  const advice = mayBackUp() && `Turn on point-in-time recovery ${table ? "above" : "in a table's Details"}, to restore any moment and to undo writes.`;
  let most = PAGE;
  const refresh = page.poll(errors, async () => {
    const [{ tables }, backups, { id: cluster }] = await Promise.all([listTables(), listBackups({ TableName: table, BackupType: "SYSTEM" }), call("backup-cluster")]);
    const names = table ? [table] : tables.map((it) => it.name);
    /** @type {History[]} */
    const present = [];
    await forEach(names.slice(0, most), page.closed, async (name) => {
      const history = await presentHistory(name);
      if (history) present.push(history);
    });
    present.sort((a, b) => names.indexOf(a.table) - names.indexOf(b.table));
    const histories = [...present, ...backups.slice(0, most).map((it) => storedHistory(it, cluster, tables))];
    const omitted = [names.length > most && count(names.length - most, "more table"), backups.length > most && `the older ${backups.length - most} of the ended histories`].filter(Boolean);
    const showMore = () => {
      most += PAGE;
      refresh();
    };
    patch(
      list,
      histories.length > 0 && dataTable("Histories", columns, histories.map(row)),
      histories.length + omitted.length === 0 && empty("No histories", advice),
      omitted.length > 0 && h("div", { class: "row" }, h("span", { class: "hint" }, `This list omits ${omitted.join(", and ")}.`), button("Show more", showMore, { class: "small" })),
    );
    return present.some((it) => it.periods.length === 0) ? 2000 + 200 * Math.min(names.length, most) : 60_000;
  });
  return { element: h("div", {}, errors, list), refresh };
}
