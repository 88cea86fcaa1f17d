// Lists, creates, restores and deletes backups.

import { about, dynamodb, may } from "../api.js";
import { ask, askToDelete, toast } from "../dialogs.js";
import { badge, button, dataTable, empty, field, h, loading, patch, select } from "../dom.js";
import { age, bytes, moment, sentence } from "../format.js";
import { address, go } from "../page.js";
import { nameInput } from "./forms.js";

/**
 * @typedef {{BackupArn: string, BackupName: string, TableName: string, TableId: string, BackupStatus: string,
 *   BackupCreationDateTime: number, BackupSizeBytes?: number, ClusterId: string, ArchivePath: string, EndReason?: string,
 *   FailureMessage?: string} & import("./recovery.js").Times} Backup
 */

const PAGE = 50;
export const RESTORE_HINT = "A restore creates a new table without a stream or time to live. Only under the old name does it get the old tags, deletion protection and point-in-time recovery.";

/**
 * The members of a restore's request that describe the new table.
 * @param {string} source
 * @param {string} target
 */
export function restoreTarget(source, target) {
  return { TargetTableName: target, RestoreSettings: target === source ? "PROTECTION" : undefined };
}

/**
 * The backups on demand, or with the type `SYSTEM` the histories that no table of this cluster writes. The newest come first.
 * @param {{TableName?: string, BackupType?: "SYSTEM", Newest?: number, NewestPerTable?: number}} wanted
 */
export async function listBackups(wanted) {
  /** @type {Backup[]} */
  const backups = [];
  let after;
  do {
    /** @type {{BackupSummaries: Backup[], LastEvaluatedBackupArn?: string}} */
    const page = await dynamodb("ListBackups", { ...wanted, ExclusiveStartBackupArn: after });
    backups.push(...page.BackupSummaries);
    after = page.LastEvaluatedBackupArn;
  } while (after);
  return backups.sort((a, b) => b.BackupCreationDateTime - a.BackupCreationDateTime);
}

/**
 * A name with the present time.
 * @param {string} prefix
 */
export function backupName(prefix) {
  return `${prefix}-${new Date().toISOString().slice(0, 19).replace(/[T:]/g, "-")}`;
}

/**
 * The name for a backup of the items that an unfinished emptying has left.
 * @param {string} full The name of the backup from before that emptying.
 * @param {number} position From 1.
 */
export function restName(full, position) {
  return `${full}-rest-${position}`;
}

/**
 * The inverse of `restName`.
 * @param {string} name
 * @returns {string | undefined}
 */
export function fullBackupOf(name) {
  return /^(before-emptying-[\d-]+)-rest-\d+$/.exec(name)?.[1];
}

/**
 * Moves the backups of a rest below the one that has all items.
 * @param {Backup[]} backups The newest first.
 */
function fullOnesFirst(backups) {
  const groups = Map.groupBy(backups, (it) => backups.find((full) => full.TableId === it.TableId && full.BackupName === fullBackupOf(it.BackupName)) ?? it);
  return [...groups].flatMap(([full, group]) => [full, ...group.filter((it) => it !== full)]);
}

/** @param {string} name */
function restRemark(name) {
  const full = fullBackupOf(name);
  return full && `It has only what an unfinished emptying has left, and later writes. The items from before are in ${full}.`;
}

export function mayBackUp() {
  return about.backup_store && may("admin");
}

/**
 * @param {string[]} tables The choice.
 * @param {() => void} changed
 */
export function createBackup(tables, changed) {
  const table = select(tables.map((name) => [name, name]), null, { required: true });
  const name = nameInput(backupName("backup"));
  const hint = h("p", { class: "hint" }, "The backup has the table as of one moment. The table serves meanwhile.");
  ask({ title: "Create a backup", submit: "Create" }, [field("Table", table), field("Name", name), hint], async () => {
    await dynamodb("CreateBackup", { TableName: table.value, BackupName: name.value });
    toast(`Began the backup ${name.value}.`);
    changed();
  });
}

/** @param {Backup} backup */
function restore({ BackupArn, BackupName, TableName }) {
  const name = nameInput(`${TableName}-restored`);
  const hint = h("p", { class: "hint" }, RESTORE_HINT);
  const remark = restRemark(BackupName);
  ask({ title: `Restore ${BackupName}`, submit: "Restore" }, [remark && h("p", { class: "notice warning" }, remark), field("Name of the new table", name), hint], async () => {
    await dynamodb("RestoreTableFromBackup", { BackupArn, ...restoreTarget(TableName, name.value) });
    toast(`Began to restore ${name.value}.`);
    go(address(["tables", name.value]));
  });
}

/**
 * @param {Backup} backup
 * @param {() => void} changed
 */
function row(backup, changed) {
  const { BackupArn, BackupName: name, BackupStatus: status, BackupCreationDateTime: time } = backup;
  const remove = () =>
    askToDelete("backup", name, [h("p", {}, `This backup of ${backup.TableName}, from ${moment(time)}, can't be restored afterwards.`)], async () => {
      await dynamodb("DeleteBackup", { BackupArn });
      toast(`Deleted the backup ${name}.`);
      changed();
    });
  const remark = restRemark(name);
  const facts = [
    [name, remark && h("p", { class: "hint remark" }, remark)],
    backup.TableName,
    [
      badge(status.toLowerCase(), status === "AVAILABLE" ? "good" : status === "FAILED" ? "bad" : "warning"),
      backup.FailureMessage && h("p", { class: "hint remark" }, sentence(backup.FailureMessage)),
    ],
    [age(time), h("div", { class: "hint" }, moment(time))],
    bytes(backup.BackupSizeBytes ?? 0),
  ];
  const actions = h(
    "div",
    { class: "actions" },
    button("Restore", () => restore(backup), { class: "small", disabled: status !== "AVAILABLE", "aria-label": `Restore ${name}` }),
    button("Delete", remove, { class: "small destroys", "aria-label": `Delete ${name}` }),
  );
  return may("admin") ? [...facts, actions] : facts;
}

/**
 * A list that keeps itself up to date.
 * @param {import("../page.js").Page} page
 * @param {string} [table]
 */
export function backupList(page, table) {
  const [errors, list] = [h("div"), h("div", { class: "stack live" }, loading("the backups"))];
  const columns = ["Name", "Table", "State", "Created", { number: "Size" }, ...(may("admin") ? [{ number: "Actions" }] : [])];
  const advice = about.backup_store ? may("admin") && "Create one, and restore it once to see that it works." : "This router has no backup store. Start all routers with --backup-store.";
  let most = PAGE;
  const refresh = page.poll(errors, async () => {
    // The router also counts the backups whose deletion is under way.
    const backups = await listBackups({ TableName: table, Newest: most + 10 });
    const showMore = () => {
      most += PAGE;
      refresh();
    };
    patch(
      list,
      backups.length > 0
        ? dataTable("Backups", columns, fullOnesFirst(backups).slice(0, most).map((backup) => row(backup, refresh)))
        : empty("No backups yet", advice),
      backups.length > most && button("Show older ones", showMore),
    );
    return backups.some((backup) => backup.BackupStatus === "CREATING") ? 1000 : 60_000;
  });
  return { element: h("div", {}, errors, list), refresh };
}
