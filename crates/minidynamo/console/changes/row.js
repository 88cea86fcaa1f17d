// One changed item, and what this page has done to it. A page has no journal, so only this object keeps a write from being repeated.

import { Failure, dynamodb, hasReason } from "../api.js";
import { sentence } from "../format.js";
import { getItem } from "../items/requests.js";
import { preview } from "../items/values.js";
import { withRetries } from "../work.js";
import { differencesOf, patchOf, segment } from "./differences.js";
import { excerpts } from "./excerpts.js";

/** @typedef {import("../api.js").Table} Table */
/** @typedef {"ready" | "undone" | "done already" | "conflict" | "expired" | "refused" | "not known"} Outcome A dry run ends with "ready" if it would write. */
/** @typedef {Set<string>} Choice The paths to undo. If there are none, whole items are undone. */

/** These errors may concern a single item. Any other one ends an undo. */
const OF_ONE_ITEM = ["CONDITION_FAILED", "CORRUPTION", "INVALID_REQUEST", "PERMISSION_DENIED", "TRANSACTION_CONFLICT"];
/** The write may have been applied, or may still be. */
const UNCERTAIN = ["OUTCOME_UNKNOWN", "ROUTER_UNAVAILABLE", "FAILED"];
const MOST_NAMED = 3;
const FIVE_YEARS = 5 * 365 * 24 * 3600;

/**
 * Whether the rows differ in more than one path, so that only the user knows what was bad. Inserts count as one path, and so do deletes.
 * @param {Row[]} rows
 */
export function needChoice(rows) {
  const changes = rows.flatMap((row) => (row.kind === "updated" ? row.differences.map((it) => `updated ${it.path}`) : [row.kind]));
  return new Set(changes).size > 1;
}

export class Row {
  /** @type {Outcome | undefined} That of the last attempt. */
  outcome;
  /** Explains the outcome. */
  remark = "";
  /** @type {Set<string>} The paths that are back at their old values. */
  finished = new Set();
  /** Nothing more is sent for this item. */
  isClosed = false;
  #table;

  /**
   * @param {Table} table
   * @param {import("./job.js").Change} change
   */
  constructor(table, change) {
    const { Keys, OldImage, NewImage } = change;
    this.#table = table;
    this.change = change;
    this.key = Keys;
    /** @type {"inserted" | "updated" | "deleted"} */
    this.kind = !OldImage ? "inserted" : NewImage ? "updated" : "deleted";
    this.differences = differencesOf(OldImage ?? Keys, NewImage ?? Keys);
  }

  /**
   * The chosen paths in which an updated item differs.
   * @param {Choice} choice
   */
  pathsOf(choice) {
    return this.kind === "updated" ? this.differences.map((it) => it.path).filter((path) => choice.has(path)) : [];
  }

  get tableName() {
    return this.#table.TableName;
  }

  /**
   * Whether the undo writes an expiry that has passed. The cluster ignores one of five years ago or more.
   * @param {Choice} choice
   * @param {string} attribute That of the table's time to live.
   */
  expiresAtOnce(choice, attribute) {
    const isWritten = choice.size === 0 || this.pathsOf(choice).includes(segment(attribute));
    const age = Date.now() / 1000 - Number(this.change.OldImage?.[attribute]?.N);
    return isWritten && age >= 0 && age < FIVE_YEARS;
  }

  /**
   * After a dry run, leaves a deleted item that the time to live may delete again at once.
   * @param {string} [attribute] That of the time to live, empty if it is off. If it is not known, any attribute may be it.
   */
  leaveIfExpired(attribute) {
    if (this.kind !== "deleted" || this.outcome !== "ready") return;
    const names = attribute === undefined ? Object.keys(this.change.OldImage ?? {}) : [attribute];
    if (!names.some((name) => this.expiresAtOnce(new Set(), name))) return;
    this.#note("expired", attribute ? "The time to live would delete it at once. Turn that off first." : "The time to live might delete it at once, and the page could not read that setting.");
  }

  /** @param {Choice} choice */
  canUndo(choice) {
    if (this.isClosed) return false;
    return choice.size === 0 ? this.finished.size === 0 : this.pathsOf(choice).some((path) => !this.finished.has(path));
  }

  /**
   * Undoes the change, or tries that. It throws only errors that are not this item's own.
   * @param {Choice} choice
   * @param {boolean} isDryRun
   * @param {AbortSignal} stop
   */
  async undo(choice, isDryRun, stop) {
    const { TableName, TableId } = this.#table;
    const Paths = choice.size > 0 ? this.pathsOf(choice).filter((path) => !this.finished.has(path)) : undefined;
    const { OldImage, NewImage } = this.change;
    const images = Paths ? patchOf(NewImage ?? {}, OldImage ?? {}, Paths) : { ExpectedItem: NewImage, Item: OldImage };
    const request = { TableName, TableId, Key: this.key, ...images, DryRun: isDryRun };
    let outcome;
    try {
      outcome = (await withRetries(() => dynamodb(Paths ? "PatchItem" : "ReplaceItem", request), stop, "CONDITION_FAILED")).Outcome;
    } catch (error) {
      if (error === stop.reason) throw error;
      return this.#fail(error, isDryRun);
    }
    // The user may have begun another preview.
    if (isDryRun) stop.throwIfAborted();
    if (outcome === "CONFLICT") return this.#note("conflict", await this.#laterChanges(Paths));
    if (outcome === "REPLACED" && isDryRun) return this.#note("ready");
    for (const path of Paths ?? []) this.finished.add(path);
    this.isClosed = !Paths;
    return this.#note(outcome === "REPLACED" ? "undone" : "done already");
  }

  /**
   * @param {Outcome} outcome
   * @param {string} [remark]
   */
  #note(outcome, remark = "") {
    this.outcome = outcome;
    this.remark = remark;
    return outcome;
  }

  /**
   * @param {unknown} error
   * @param {boolean} isDryRun
   */
  #fail(error, isDryRun) {
    if (hasReason(error, ...OF_ONE_ITEM)) return this.#note("refused", sentence(error));
    if (!isDryRun && (!(error instanceof Failure) || UNCERTAIN.includes(error.reason))) {
      // The item may have come back, and a client may have deleted it again on purpose.
      this.isClosed = this.kind === "deleted";
      this.#note("not known", this.isClosed ? "The item may be back. The page does not send it again, so look at the item." : "The write may have been applied. Undo it again to find out.");
    }
    throw error;
  }

  /**
   * Says what has happened to the item since the period.
   * @param {string[]} [paths] Only to these.
   */
  async #laterChanges(paths) {
    let item;
    try {
      item = await getItem(this.#table, this.key);
    } catch {
      return "It has changed since.";
    }
    if (!item) return "It was deleted since.";
    if (!this.change.NewImage) return "Another item has this key now.";
    const isRelated = (/** @type {string} */ path) => !paths || paths.some((it) => `${it}.`.startsWith(`${path}.`) || path.startsWith(`${it}.`));
    const later = differencesOf(this.change.NewImage, item).filter((it) => isRelated(it.path));
    const named = later.slice(0, MOST_NAMED).map(({ path, before, after }) => `${preview({ S: path })} is ${after ? excerpts(before, after).after || "empty" : "absent"}`);
    return named.length > 0 ? `Now ${named.join(", ")}${later.length > named.length ? ", and more has changed" : ""}.` : "It has changed since.";
  }
}
