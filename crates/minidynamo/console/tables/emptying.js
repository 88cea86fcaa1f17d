// Deletes all items of a table one by one, so the table keeps its id, indexes, stream and settings.

import { dynamodb, may } from "../api.js";
import { ask, tell, toast } from "../dialogs.js";
import { field, h, input, patch } from "../dom.js";
import { count, number, sentence } from "../format.js";
import { writeAll } from "../items/batches.js";
import { keyNames } from "../items/requests.js";
import { commandBlock, commandLine } from "../shell.js";
import { withRetries } from "../work.js";
import { Safeguard } from "./safeguard.js";
import { markFinished } from "./unfinished.js";

/** @typedef {import("../api.js").Table} Table */

const MOST_ITEMS = 100_000;
const KEYS_IN_A_PAGE = 1000;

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
 * @param {Table} table
 * @param {AbortSignal} stop
 */
async function isEmpty(table, stop) {
  return (await keyPages(table, stop).next()).done;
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
  let isDone;
  try {
    advance(0);
    for await (const keys of keyPages(table, stop)) await writeAll(table, keys.map((Key) => ({ DeleteRequest: { Key } })), stop, advance);
    isDone = await isEmpty(table, stop);
  } catch (error) {
    throw new Error(`${sentence(error)} Deleted at least ${count(deleted, "item")}. The table may still have others.`, { cause: error });
  }
  if (!isDone) throw new Error(`Deleted ${count(deleted, "item")}, but the table is not empty, because clients have written to it meanwhile.`);
  return deleted;
}

/**
 * @param {Table} table
 * @param {Safeguard} safeguard
 * @param {AbortSignal} stop
 * @param {HTMLElement} progress
 * @returns {Promise<string>} What to tell the user.
 */
async function attempt(table, safeguard, stop, progress) {
  let hasItems, wayBack;
  try {
    hasItems = !(await isEmpty(table, stop));
    wayBack = await safeguard.prepare(hasItems, stop, progress);
  } catch (error) {
    throw new Error(`${sentence(error)} Nothing was deleted.`, { cause: error });
  }
  const deleted = hasItems ? await deleteAll(table, stop, progress).catch((error) => Promise.reject(new Error(sentence(error) + wayBack))) : 0;
  // The table is empty even if its tag stays.
  if (may("admin")) await withRetries(() => markFinished(table), stop).catch(() => {});
  return `Deleted ${count(deleted, "item")}. The table is empty.${wayBack}`;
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
  const [typed, progress] = [input({ required: true }), h("div", { class: "hint", role: "status" })];
  const safeguard = new Safeguard(table);
  const content = [
    h("p", {}, `This deletes all of its items: about ${number(ItemCount)}. The table keeps its indexes and settings.`, table.StreamSpecification?.StreamEnabled && " Its stream and its triggers get each deletion."),
    safeguard.elements,
    field(`Type ${name} to confirm`, typed),
    progress,
  ];
  let hasBegun = false;
  const dialog = ask({ title, submit: "Empty table", destroys: true, stops: true }, content, async (stop) => {
    if (typed.value.trim() !== name) throw new Error("That is not the table's name. Nothing was deleted.");
    hasBegun = true;
    try {
      toast(await attempt(table, safeguard, stop, progress));
    } catch (error) {
      safeguard.refresh().catch(() => {});
      throw error;
    } finally {
      patch(progress);
    }
  });
  dialog.addEventListener("close", () => hasBegun && changed());
  return dialog;
}
