// Puts, inserts or deletes many items.

import { Failure, describeTable, dynamodb } from "../api.js";
import { MOST_ATTEMPTS, backOff, forEach, withRetries } from "../work.js";

/** @typedef {import("./values.js").Item} Item */
/** @typedef {{PutRequest: {Item: Item}} | {DeleteRequest: {Key: Item}}} Write */

const MOST_WRITES = 25;
const MOST_CHARACTERS = 1_000_000;
/** How many batches follow one check that the table is still the same. */
const BATCHES_IN_A_ROUND = 40;

/**
 * @template T
 * @param {T[]} writes
 */
function batchesOf(writes) {
  /** @type {T[][]} */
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
 * @template T
 * @param {T[]} batch
 * @param {AbortSignal} stop
 * @param {(batch: T[]) => Promise<T[]>} send Returns what must be sent again.
 */
async function sendBatch(batch, stop, send) {
  let left = batch;
  let idleAttempts = 0;
  while (left.length > 0) {
    const sent = left;
    left = await withRetries(() => send(sent), stop, "OUTCOME_UNKNOWN");
    idleAttempts = left.length < sent.length ? 1 : idleAttempts + 1;
    if (left.length === 0) return;
    if (idleAttempts === MOST_ATTEMPTS) throw new Error("The cluster leaves some items unprocessed again and again. It may be overloaded, or lack a shard's leader.");
    await backOff(idleAttempts);
    stop.throwIfAborted();
  }
}

/**
 * @template T
 * @param {import("../api.js").Table} table
 * @param {T[]} writes
 * @param {AbortSignal} stop
 * @param {(batch: T[]) => Promise<T[]>} send Returns what must be sent again.
 */
async function sendAll(table, writes, stop, send) {
  const batches = batchesOf(writes);
  while (batches.length > 0) {
    await checkIdentity(table, stop);
    await forEach(batches.splice(0, BATCHES_IN_A_ROUND), stop, (batch) => sendBatch(batch, stop, send));
  }
}

/**
 * Writes without conditions. After an error, more writes may have been applied than `written` has counted.
 * @param {import("../api.js").Table} table
 * @param {Write[]} writes Their keys differ.
 * @param {AbortSignal} stop
 * @param {(writes: number) => void} written Counts those that the cluster has confirmed.
 */
export function writeAll(table, writes, stop, written) {
  return sendAll(table, writes, stop, async (batch) => {
    const { UnprocessedItems = {} } = await dynamodb("BatchWriteItem", { RequestItems: { [table.TableName]: batch } });
    const unprocessed = Object.values(UnprocessedItems).flat();
    written(batch.length - unprocessed.length);
    return unprocessed;
  });
}

/**
 * Like `writeAll`, but it replaces no item.
 * @param {import("../api.js").Table} table
 * @param {Item[]} items Their keys differ.
 * @param {AbortSignal} stop
 * @param {(items: number) => void} written Counts those that the table has now.
 * @param {(item: Item) => void} conflict Gets each item whose key the table has with other content. It may throw.
 */
export function insertAll(table, items, stop, written, conflict) {
  return sendAll(table, items, stop, async (batch) => {
    /** @type {{Results: {Outcome: string, Error?: {Reason: string, Message: string}}[]}} */
    const { Results } = await dynamodb("BatchReplaceItem", { TableName: table.TableName, Entries: batch.map((Item) => ({ InsertItem: { Item } })) });
    const having = (/** @type {string[]} */ ...outcomes) => batch.filter((_, at) => outcomes.includes(Results[at].Outcome));
    written(having("REPLACED", "UNCHANGED").length);
    const refusal = Results.find((it) => it.Error)?.Error;
    if (refusal) throw new Failure(refusal.Reason, refusal.Message);
    for (const item of having("CONFLICT")) conflict(item);
    return having("UNPROCESSED", "UNKNOWN");
  });
}
