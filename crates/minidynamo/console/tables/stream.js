// Follows a stream's shards, parents before their children, and keeps the newest records.

import { dynamodb, hasReason } from "../api.js";

/**
 * @typedef {import("../items/values.js").Item} Item
 * @typedef {{eventName: string, userIdentity?: object, dynamodb: {ApproximateCreationDateTime: number, Keys: Item,
 *   OldImage?: Item, NewImage?: Item, SequenceNumber: string}}} StreamRecord
 * @typedef {{record: StreamRecord, time: number, characters: number}} Entry
 * @typedef {{id: string, start: string, iterator?: string, time: number, fullPages: number}} Cursor
 */

/** How far back the reader begins. */
export const PAST_MINUTES = 5;
const MOST_RECORDS = 200;
const MOST_CHARACTERS = 8_000_000;
const SHARDS_AT_ONCE = 12;
/** A page with so many records, or with so much JSON, is probably not the last. */
const [PAGE_RECORDS, PAGE_CHARACTERS] = [500, 500_000];
/** After so many full pages in a row, the reader skips to the shard's end. */
const MOST_FULL_PAGES = 4;
/** How often to look for recovered shards, which have no parent. */
const LIST_MILLIS = 30_000;

export class StreamReader {
  /** @type {Entry[]} The oldest first. */
  entries = [];
  /** The number of records read, also of those that were not kept. */
  total = 0;
  hasSkipped = false;
  /** @type {Cursor[]} The shards that are being read, in the order of their turns. */
  #cursors = [];
  #begun = new Set();
  /** @type {Set<string> | undefined} The shards of the first list. Later ones are read from their first record. */
  #initial;
  #listedAt = -Infinity;
  #since = Math.floor(Date.now() / 1000) - 60 * PAST_MINUTES;

  /**
   * @param {string} arn
   * @param {typeof dynamodb} [call]
   */
  constructor(arn, call = dynamodb) {
    this.arn = arn;
    this.call = call;
  }

  /** Reads a page from some shards, and returns whether more is waiting. A shard that fails keeps its position. */
  async read() {
    if (performance.now() - this.#listedAt > LIST_MILLIS) {
      const shards = await this.#list();
      const ids = new Set(shards.map((shard) => shard.ShardId));
      this.#initial ??= ids;
      this.#listedAt = performance.now();
      for (const shard of shards) if (!ids.has(shard.ParentShardId ?? "")) this.#begin(shard.ShardId, 0);
    }
    const due = this.#cursors.splice(0, SHARDS_AT_ONCE);
    this.#cursors.push(...due);
    const outcomes = await Promise.allSettled(due.map((cursor) => this.#advance(cursor).catch((error) => this.#recover(cursor, error))));
    for (const outcome of outcomes) if (outcome.status === "rejected") throw outcome.reason;
    return this.#cursors.length > SHARDS_AT_ONCE || this.#cursors.some((cursor) => !cursor.iterator || cursor.fullPages > 0);
  }

  clear() {
    [this.entries, this.total, this.hasSkipped] = [[], 0, false];
  }

  /**
   * @param {object} [ShardFilter]
   * @returns {Promise<{ShardId: string, ParentShardId?: string}[]>}
   */
  async #list(ShardFilter) {
    const shards = [];
    /** @type {string | undefined} */
    let after;
    do {
      // Whole shards spare a walk through all that have closed by age.
      const request = { StreamArn: this.arn, ShardFilter, ExclusiveStartShardId: after, WholeShards: true };
      const page = (await this.call("DescribeStream", request)).StreamDescription;
      shards.push(...page.Shards);
      after = page.LastEvaluatedShardId;
    } while (after);
    return shards;
  }

  /**
   * @param {string} id
   * @param {number} time Of the parent's last record.
   */
  #begin(id, time) {
    if (!this.#begun.has(id)) this.#cursors.push({ id, start: this.#initial?.has(id) ? "AT_TIMESTAMP" : "TRIM_HORIZON", time, fullPages: 0 });
    this.#begun.add(id);
  }

  /** @param {Cursor} cursor */
  async #advance(cursor) {
    const { id: ShardId, start: ShardIteratorType } = cursor;
    const Timestamp = cursor.start === "AT_TIMESTAMP" ? this.#since : undefined;
    cursor.iterator ??= (await this.call("GetShardIterator", { StreamArn: this.arn, ShardId, ShardIteratorType, Timestamp })).ShardIterator;
    const { Records, NextShardIterator } = await this.call("GetRecords", { ShardIterator: cursor.iterator, Limit: PAGE_RECORDS });
    const children = NextShardIterator ? [] : await this.#list({ Type: "CHILD_SHARDS", ShardId });
    // Nothing below can fail, so no page is kept twice.
    const characters = this.#keep(cursor, Records);
    cursor.iterator = NextShardIterator;
    cursor.fullPages = Records.length >= PAGE_RECORDS || characters >= PAGE_CHARACTERS ? cursor.fullPages + 1 : 0;
    for (const child of children) this.#begin(child.ShardId, cursor.time);
    if (!NextShardIterator) this.#end(cursor);
    else if (cursor.fullPages >= MOST_FULL_PAGES) this.#skip(cursor);
  }

  /**
   * @param {Cursor} cursor
   * @param {unknown} error
   */
  #recover(cursor, error) {
    if (hasReason(error, "TABLE_NOT_FOUND")) {
      // The shard has left the stream. The next list has what follows it.
      this.#end(cursor);
      this.#begun.delete(cursor.id);
      [this.#listedAt, this.hasSkipped] = [-Infinity, true];
    } else if (hasReason(error, "INVALID_REQUEST") && (cursor.iterator || cursor.start !== "LATEST")) {
      // The iterator has expired, its records were trimmed, or the browser's clock is far ahead.
      this.#skip(cursor);
    } else throw error;
  }

  /** @param {Cursor} cursor */
  #end(cursor) {
    this.#cursors = this.#cursors.filter((it) => it !== cursor);
  }

  /** @param {Cursor} cursor */
  #skip(cursor) {
    Object.assign(cursor, { start: "LATEST", iterator: undefined, fullPages: 0 });
    this.hasSkipped = true;
  }

  /**
   * @param {Cursor} cursor
   * @param {StreamRecord[]} records
   * @returns {number} The length of their JSON.
   */
  #keep(cursor, records) {
    const added = records.map((record) => {
      // A clock that goes back must not reorder a key's records.
      cursor.time = Math.max(cursor.time, record.dynamodb.ApproximateCreationDateTime);
      return { record, time: cursor.time, characters: JSON.stringify(record).length };
    });
    const newest = [...this.entries, ...added].sort((a, b) => a.time - b.time).slice(-MOST_RECORDS);
    let room = MOST_CHARACTERS;
    this.entries = newest.slice(newest.findLastIndex((entry) => (room -= entry.characters) < 0) + 1);
    this.total += records.length;
    return added.reduce((sum, entry) => sum + entry.characters, 0);
  }
}
