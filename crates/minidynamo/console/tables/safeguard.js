// The backup before a table is emptied.

import { about, describeTable, dynamodb, may } from "../api.js";
import { checkbox, h, patch } from "../dom.js";
import { count, moment } from "../format.js";
import { sleep, withRetries } from "../work.js";
import { backupName } from "./backups.js";
import { wayBackNotice } from "./recovery.js";
import { PREFIX, markUnfinished, readUnfinished } from "./unfinished.js";

/** @typedef {import("../api.js").Table} Table */

/** After so many seconds, the table may have other items, however many they are. */
const LONGEST_INTERRUPTION = 3600;

/**
 * Makes a backup, and waits until it can be restored.
 * @param {Table} table
 * @param {string} BackupName
 * @param {AbortSignal} stop
 * @param {HTMLElement} progress
 */
async function backUp({ TableName }, BackupName, stop, progress) {
  patch(progress, `Waiting for the backup ${BackupName}…`);
  let details = (await dynamodb("CreateBackup", { TableName, BackupName })).BackupDetails;
  const { BackupArn } = details;
  while (details.BackupStatus === "CREATING") {
    await sleep(300);
    if (stop.aborted) throw new Error(`Stopped. The backup ${BackupName} goes on.`);
    details = (await withRetries(() => dynamodb("DescribeBackup", { BackupArn }), stop)).BackupDescription.BackupDetails;
  }
  if (details.BackupStatus !== "AVAILABLE") throw new Error(`The backup can't be restored: ${details.FailureMessage ?? details.BackupStatus}`);
}

/** The part of the dialog that offers a backup, and says where the items will be. */
export class Safeguard {
  #table;
  #obstacle = !about.backup_store ? "the router has no backup store" : !may("admin") && "that needs a key with admin";
  #choice = checkbox("Create a backup first, and wait for it", { checked: !this.#obstacle, onchange: () => this.#render() });
  #earlier = h("div", { role: "status" });
  #promise = h("p", { class: "notice first" });
  #withoutBackup;
  #freshName = backupName(PREFIX);
  /** @type {import("./unfinished.js").Unfinished | undefined} */
  #unfinished;

  /** @param {Table} table */
  constructor(table) {
    this.#table = table;
    this.#withoutBackup = wayBackNotice(table.TableName, "items");
    const offer = this.#obstacle ? h("p", { class: "hint" }, `The console can't create a backup first, because ${this.#obstacle}.`) : this.#choice.element;
    this.elements = [this.#earlier, offer, this.#promise, this.#withoutBackup];
    this.#render();
    // An attempt asks again, and shows the error.
    this.refresh().catch(() => {});
  }

  /** The unfinished emptying that this one continues. A table that has grown since, or was long in use, is no rest. */
  get #continued() {
    const earlier = this.#unfinished;
    const isRest = earlier && this.#table.ItemCount <= earlier.items && Date.now() / 1000 - earlier.time < LONGEST_INTERRUPTION;
    return isRest ? earlier : undefined;
  }

  get #nextName() {
    return this.#continued?.nextName ?? this.#freshName;
  }

  #render() {
    const earlier = this.#unfinished;
    const story = earlier && `An emptying from ${moment(earlier.time)} is not finished. The backup ${earlier.name} has all ${count(earlier.items, "item")} from before it.`;
    const later = earlier && earlier.later.length > 0 && ` For items that were written since, see ${earlier.later.join(", ")}.`;
    patch(this.#earlier, story && h("p", { class: "notice good" }, story, later));
    const content = this.#continued ? "the items that are left" : "the items, and you can restore it under Backups";
    patch(this.#promise, `The backup ${this.#nextName} will have ${content}. It lacks what clients write after it has begun.`);
    this.#promise.hidden = !this.#choice.box.checked;
    this.#withoutBackup.hidden = this.#choice.box.checked;
  }

  async refresh() {
    const [table, unfinished] = await Promise.all([describeTable(this.#table.TableName), readUnfinished(this.#table)]);
    if (table.TableId !== this.#table.TableId) throw new Error(`The table ${table.TableName} was deleted and created again.`);
    this.#table = table;
    this.#unfinished = unfinished;
    this.#render();
  }

  /**
   * Makes the backup, if the user wants one.
   * @param {boolean} hasItems A backup without items would only hide the one that has them.
   * @param {AbortSignal} stop
   * @param {HTMLElement} progress
   * @returns {Promise<string>} Says which backup to restore, if there is one.
   */
  async prepare(hasItems, stop, progress) {
    await this.refresh();
    const isRest = this.#continued !== undefined;
    const earlier = this.#unfinished ? ` The backup ${this.#unfinished.name} has all items from before the first attempt, at ${moment(this.#unfinished.time)}.` : "";
    if (!hasItems || !this.#choice.box.checked) return earlier;
    const name = this.#nextName;
    try {
      await backUp(this.#table, name, stop, progress);
    } finally {
      this.#freshName = backupName(PREFIX);
    }
    if (isRest) return `${earlier} The backup ${name} has those that were left, with later writes.`;
    if (!this.#unfinished) await withRetries(() => markUnfinished(this.#table, name), stop);
    return ` The backup ${name} has the items.${earlier}`;
  }
}
