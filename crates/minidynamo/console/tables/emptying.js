// Deletes all items of a table one by one, so the table keeps its id, indexes, stream and settings.

import { about, dynamodb, may } from "../api.js";
import { ask, tell, toast } from "../dialogs.js";
import { checkbox, field, h, input, patch } from "../dom.js";
import { count, number, sentence } from "../format.js";
import { writeAll } from "../items/batches.js";
import { keyNames } from "../items/requests.js";
import { commandBlock, commandLine } from "../shell.js";
import { sleep, withRetries } from "../work.js";
import { backupName } from "./backups.js";
import { wayBackNotice } from "./recovery.js";

/** @typedef {import("../api.js").Table} Table */

const MOST_ITEMS = 100_000;
const KEYS_IN_A_PAGE = 1000;

/**
 * Makes a backup, and waits until it can be restored.
 * @param {Table} table
 * @param {AbortSignal} stop
 * @param {HTMLElement} progress
 * @returns {Promise<string>} Its name.
 */
async function backUp({ TableName }, stop, progress) {
  const BackupName = backupName("before-emptying");
  patch(progress, `Waiting for the backup ${BackupName}…`);
  let details = (await dynamodb("CreateBackup", { TableName, BackupName })).BackupDetails;
  const { BackupArn } = details;
  while (details.BackupStatus === "CREATING") {
    await sleep(300);
    if (stop.aborted) throw new Error(`Stopped. The backup ${BackupName} goes on.`);
    details = (await withRetries(() => dynamodb("DescribeBackup", { BackupArn }), stop)).BackupDescription.BackupDetails;
  }
  if (details.BackupStatus !== "AVAILABLE") throw new Error(`The backup can't be restored: ${details.FailureMessage ?? details.BackupStatus}`);
  return BackupName;
}

/**
 * The keys of all items, in pages that are not empty.
 * @param {Table} table
 * @param {AbortSignal} stop
 * @returns {AsyncGenerator<import("../items/values.js").Item[]>}
 */
async function* keyPages(table, stop) {
  const request = { TableName: table.TableName, AttributesToGet: keyNames(table), ConsistentRead: true, Limit: KEYS_IN_A_PAGE, ExclusiveStartKey: undefined };
  do {
    stop.throwIfAborted();
    const page = await withRetries(() => dynamodb("Scan", request), stop);
    if (page.Items.length > 0) yield page.Items;
    request.ExclusiveStartKey = page.LastEvaluatedKey;
  } while (request.ExclusiveStartKey);
}

/**
 * Goes through the table once, because clients could keep it from ever being empty. Fails unless it is empty afterwards.
 * @param {Table} table
 * @param {AbortSignal} stop
 * @param {HTMLElement} progress
 * @returns {Promise<number>} How many items it has deleted.
 */
async function deleteAll(table, stop, progress) {
  let deleted = 0;
  const advance = (/** @type {number} */ items) => {
    deleted += items;
    patch(progress, `Deleted ${number(deleted)} of about ${number(Math.max(table.ItemCount, deleted))}…`);
  };
  let isEmpty;
  try {
    advance(0);
    for await (const keys of keyPages(table, stop)) await writeAll(table, keys.map((Key) => ({ DeleteRequest: { Key } })), stop, advance);
    isEmpty = (await keyPages(table, stop).next()).done;
  } catch (error) {
    throw new Error(`${sentence(error)} Deleted at least ${count(deleted, "item")}. The table may still have others.`, { cause: error });
  }
  if (!isEmpty) throw new Error(`Deleted ${count(deleted, "item")}, but the table is not empty, because clients have written to it meanwhile.`);
  return deleted;
}

/**
 * @param {Table} table
 * @param {() => void} changed Called when the dialog closes, if items may be gone.
 */
export function emptyTable(table, changed) {
  const { TableName: name, ItemCount } = table;
  const title = `Empty the table ${name}?`;
  if (ItemCount > MOST_ITEMS) {
    const reason = `This table has about ${count(ItemCount, "item")}, and the console deletes at most ${number(MOST_ITEMS)}. This command deletes them all, and saves them in a file that undo takes:`;
    return tell(title, [h("p", {}, reason), commandBlock(commandLine("bulk", [`DELETE FROM "${name}"`]))]);
  }
  const [typed, progress, done] = [input({ required: true }), h("div", { class: "hint", role: "status" }), h("div")];
  const obstacle = !about.backup_store ? "the router has no backup store" : !may("admin") && "that needs a key with admin";
  const backup = checkbox("Create a backup first, and wait for it", { checked: !obstacle });
  const content = [
    h("p", {}, `This deletes all of its items: about ${number(ItemCount)}. The table keeps its indexes and settings.`, table.StreamSpecification?.StreamEnabled && " Its stream and its triggers get each deletion."),
    wayBackNotice(name, "items"),
    obstacle ? h("p", { class: "hint" }, `The console can't create a backup first, because ${obstacle}.`) : h("div", {}, backup.element, h("p", { class: "hint" }, "The backup lacks what clients write after it has begun.")),
    field(`Type ${name} to confirm`, typed),
    done,
    progress,
  ];
  let hasBegun = false;
  const dialog = ask({ title, submit: "Empty table", destroys: true, stops: true }, content, async (stop) => {
    if (typed.value !== name) throw new Error("That is not the table's name. Nothing was deleted.");
    // The backup of an earlier attempt lacks the items that clients have written since.
    patch(done);
    try {
      if (backup.box.checked) {
        const made = await backUp(table, stop, progress).catch((error) => Promise.reject(new Error(`${sentence(error)} Nothing was deleted.`)));
        patch(done, h("p", { class: "notice good" }, `The backup ${made} is complete.`));
      }
      hasBegun = true;
      toast(`Deleted ${count(await deleteAll(table, stop, progress), "item")}. The table is empty.`);
    } finally {
      patch(progress);
    }
  });
  dialog.addEventListener("close", () => hasBegun && changed());
  return dialog;
}
