// Reads the changes of a period. The cluster keeps them on its disks until the page ends the job, or stops asking for it.

import { call, dynamodb } from "../api.js";
import { sleep, withRetries } from "../work.js";

/** @typedef {import("../items/values.js").Item} Item */
/** @typedef {{Keys: Item, OldImage?: Item, NewImage?: Item}} Change An insert has no old image, and a delete no new one. */
/** @typedef {{tableId: string, from: number, until: number, changes: Change[], isWhole: boolean}} Changes */

export const MOST_CHANGES = 1000;
const MOST_CHARACTERS = 8_000_000;

/**
 * The first changes of a job that is ready, up to the page's limits.
 * @param {(members: object) => Promise<any>} get
 */
async function readPages(get) {
  /** @type {Change[]} */
  const changes = [];
  let characters = 0;
  let NextToken;
  do {
    /** @type {{Changes: Change[], NextToken?: string}} */
    const page = await get({ NextToken });
    for (const change of page.Changes) {
      if (changes.length === MOST_CHANGES || characters > MOST_CHARACTERS) return { changes, isWhole: false };
      changes.push(change);
      characters += JSON.stringify(change).length;
    }
    NextToken = page.NextToken;
  } while (NextToken);
  return { changes, isWhole: true };
}

/**
 * @param {{TableName: string, FromTime?: number, ToTime?: number}} period
 * @param {AbortSignal} stop Ends the job at once.
 * @param {(read: number, all: number) => void} progress Counts the items of the table that the cluster has compared.
 * @returns {Promise<Changes>}
 */
export async function readChanges(period, stop, progress) {
  const request = { ...period, ClientToken: crypto.getRandomValues(new Uint32Array(3)).join("-") };
  const begun = await withRetries(() => dynamodb("BeginChanges", request), stop, "OUTCOME_UNKNOWN");
  const job = { TableName: period.TableName, ChangesId: begun.ChangesId };
  const get = (/** @type {object} */ members) => {
    stop.throwIfAborted();
    return withRetries(() => dynamodb("GetChanges", { ...job, ...members }), stop, "OUTCOME_UNKNOWN");
  };
  let hasEnded = false;
  const end = () => {
    // If this fails, the job ends with its lease.
    if (!hasEnded) call("dynamodb/EndChanges", job, { keepalive: true }).catch(() => {});
    hasEnded = true;
  };
  stop.addEventListener("abort", end);
  addEventListener("pagehide", end);
  try {
    // Each call renews the lease. So this goes on while the page is hidden.
    for (let status = begun, pause = 100; status.Status !== "READY"; pause = Math.min(1.5 * pause, 2000)) {
      progress(status.ReadItemCount, status.ItemCount);
      await sleep(pause);
      status = await get({ StatusOnly: true });
    }
    return { tableId: begun.TableId, from: begun.FromTime, until: begun.ToTime, ...(await readPages(get)) };
  } finally {
    end();
    stop.removeEventListener("abort", end);
    removeEventListener("pagehide", end);
  }
}
