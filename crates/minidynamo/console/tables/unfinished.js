// Remembers the backup of an emptying that has begun to delete, and has not finished.
//
// Only that backup has all items. A later attempt needs its own, because clients may have written since, but that one
// has only the rest. A tag on the table names the first backup, so every browser can tell the two apart.

import { dynamodb, hasReason } from "../api.js";
import { fullBackupOf, listBackups, restName } from "./backups.js";

/** @typedef {import("../api.js").Table} Table */
/**
 * @typedef {object} Unfinished
 * @property {string} name Of its backup.
 * @property {number} time
 * @property {number} items
 * @property {string[]} later The ordinary backups of later attempts. The table may have had other items by then.
 * @property {string} nextName For a backup of the rest.
 */

const TAG = "unfinished-emptying";
/** How the names of all these backups begin. */
export const PREFIX = "before-emptying";

/**
 * A key's policies may forbid tags, and a table may have no room for another. Neither keeps the user from emptying it.
 * @param {unknown} error
 */
function ignoreRefusal(error) {
  if (!hasReason(error, "PERMISSION_DENIED", "INVALID_REQUEST")) throw error;
  return undefined;
}

/**
 * @param {Table} table
 * @param {string} backup
 */
export function markUnfinished({ TableArn }, backup) {
  return dynamodb("TagResource", { ResourceArn: TableArn, Tags: [{ Key: TAG, Value: backup }] }).catch(ignoreRefusal);
}

/** @param {Table} table */
export function markFinished({ TableArn }) {
  return dynamodb("UntagResource", { ResourceArn: TableArn, TagKeys: [TAG] }).catch(ignoreRefusal);
}

/**
 * @param {Table} table
 * @returns {Promise<Unfinished | undefined>}
 */
async function read({ TableName, TableArn }) {
  /** @type {{Tags: {Key: string, Value: string}[]}} */
  const { Tags } = await dynamodb("ListTagsOfResource", { ResourceArn: TableArn });
  const name = Tags.find((tag) => tag.Key === TAG)?.Value;
  if (!name) return undefined;
  const backups = await listBackups({ TableName });
  const full = backups.find((it) => it.BackupName === name && it.BackupStatus === "AVAILABLE");
  if (!full) return undefined;
  const { SourceItemCount: items } = await dynamodb("DescribeBackup", { BackupArn: full.BackupArn });
  const rests = backups.filter((it) => fullBackupOf(it.BackupName) === name);
  const time = full.BackupCreationDateTime;
  const later = backups.filter((it) => it.BackupName.startsWith(PREFIX) && it.BackupStatus === "AVAILABLE" && it.BackupCreationDateTime > time && !rests.includes(it));
  return { name, items, time, later: later.map((it) => it.BackupName), nextName: restName(name, rests.length + 1) };
}

/**
 * The unfinished emptying of a table, if its backup can still be restored.
 * @param {Table} table
 */
export function readUnfinished(table) {
  return read(table).catch(ignoreRefusal);
}
