// Puts or deletes many items, without conditions.

import { describeTable, dynamodb } from "../api.js";
import { MOST_ATTEMPTS, backOff, forEach, withRetries } from "../work.js";

/** @typedef {import("./values.js").Item} Item */
/** @typedef {{PutRequest: {Item: Item}} | {DeleteRequest: {Key: Item}}} Write */

const MOST_WRITES = 25;
const MOST_CHARACTERS = 1_000_000;
/** How many batches follow one check that the table is still the same. */
const BATCHES_IN_A_ROUND = 40;

/** @param {Write[]} writes */
function batchesOf(writes) {
  /** @type {Write[][]} */
  const batches = [];
  let room = 0;
  for (const write of writes) {
    const characters = JSON.stringify(write).length;
    if (characters > room || batches[batches.length - 1].length === MOST_WRITES) {
      batches.push([]);
      room = MOST_CHARACTERS;
    }
    batches[batches.length - 1].push(write);
    room -= characters;
  }
  return batches;
}

/**
 * Fails if another table has taken this one's name.
 * @param {import("../api.js").Table} table
 * @param {AbortSignal} stop
 */
async function checkIdentity({ TableName, TableId }, stop) {
  const present = await withRetries(() => describeTable(TableName), stop);
  if (present.TableId !== TableId) throw new Error(`The table ${TableName} was deleted and created again.`);
}

/**
 * @param {string} table
 * @param {Write[]} batch
 * @param {AbortSignal} stop
 * @param {(writes: number) => void} written
 */
async function writeBatch(table, batch, stop, written) {
  let left = batch;
  let idleAttempts = 0;
  while (left.length > 0) {
    const request = { RequestItems: { [table]: left } };
    const { UnprocessedItems = {} } = await withRetries(() => dynamodb("BatchWriteItem", request), stop, "OUTCOME_UNKNOWN");
    const unprocessed = Object.values(UnprocessedItems).flat();
    written(left.length - unprocessed.length);
    idleAttempts = unprocessed.length < left.length ? 1 : idleAttempts + 1;
    left = unprocessed;
    if (left.length === 0) return;
    if (idleAttempts === MOST_ATTEMPTS) throw new Error("The cluster leaves some items unprocessed again and again. It may be overloaded, or lack a shard's leader.");
    await backOff(idleAttempts);
    stop.throwIfAborted();
  }
}

/**
 * After an error, more writes may have been applied than `written` has counted.
 * @param {import("../api.js").Table} table
 * @param {Write[]} writes Their keys differ.
 * @param {AbortSignal} stop
 * @param {(writes: number) => void} written Counts those that the cluster has confirmed.
 */
export async function writeAll(table, writes, stop, written) {
  const batches = batchesOf(writes);
  while (batches.length > 0) {
    await checkIdentity(table, stop);
    await forEach(batches.splice(0, BATCHES_IN_A_ROUND), stop, (batch) => writeBatch(table.TableName, batch, stop, written));
  }
}
