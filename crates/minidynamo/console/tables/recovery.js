// Reads a table's point-in-time recovery, and says what it means for a deletion.

import { dynamodb, may } from "../api.js";
import { h, show } from "../dom.js";
import { count, sentence } from "../format.js";
import { utc } from "../time.js";

/**
 * @typedef {{EarliestRestorableDateTime: number, LatestRestorableDateTime: number}} Period
 * @typedef {Partial<Period> & {RestorableTimes?: Period[], LockedMessage?: string}} Times
 * @typedef {{days: number, periods: Period[], locked?: string}} Recovery It is off if `days` is 0.
 */

/**
 * The times that can be restored, oldest first. Locked times lie between the periods.
 * @param {Times} times
 * @returns {Period[]}
 */
export function periodsOf({ RestorableTimes, EarliestRestorableDateTime, LatestRestorableDateTime }) {
  return RestorableTimes ?? (EarliestRestorableDateTime && LatestRestorableDateTime ? [{ EarliestRestorableDateTime, LatestRestorableDateTime }] : []);
}

/**
 * A sentence with a history's times.
 * @param {Period[]} periods
 * @param {boolean} isGrowing A table writes the history, so its last period ends now.
 */
export function offeredTimes(periods, isGrowing) {
  const end = (/** @type {Period} */ period) => (isGrowing && period === periods.at(-1) ? "now" : utc(period.LatestRestorableDateTime));
  return `The history has the times ${periods.map((it) => `from ${utc(it.EarliestRestorableDateTime)} until ${end(it)}`).join(", and ")}.`;
}

/**
 * @param {string} table
 * @returns {Promise<Recovery>}
 */
export async function readRecovery(table) {
  const { ContinuousBackupsDescription } = await dynamodb("DescribeContinuousBackups", { TableName: table });
  const described = ContinuousBackupsDescription.PointInTimeRecoveryDescription;
  return { days: described.RecoveryPeriodInDays ?? 0, periods: periodsOf(described), locked: described.LockedMessage };
}

/**
 * @param {Recovery} recovery
 * @param {"table" | "items" | "expiry"} what
 * @returns {[string, "first" | "warning"]} The text and its tone.
 */
function wayBack({ days, periods, locked }, what) {
  if (days === 0) return ["Point-in-time recovery is off, so this can't be undone. Only a backup or an earlier history may still have the items.", "warning"];
  if (locked) return [`Point-in-time recovery is on, but its history may not bring the items back, because it is locked: ${sentence(locked)}`, "warning"];
  if (periods.length === 0) return ["Point-in-time recovery is on, but its history offers no time to restore at present. So it may not bring the items back.", "warning"];
  const start = `Point-in-time recovery is on. For ${count(days, "day")},`;
  if (what === "table") return [`${start} you can restore the table from its history, under Backups.`, "first"];
  const who = may("operator") ? "you can" : "an operator can";
  const condition = what === "expiry" ? ", once the time to live is off again" : "";
  return [`${start} ${who} bring deleted items back in the tab Changes${condition}.`, "first"];
}

/**
 * @param {Recovery} recovery
 * @returns {[string, "first" | "warning"]} The text and its tone.
 */
function remainingTimes({ days, periods, locked }) {
  if (days === 0) return ["Point-in-time recovery is already off.", "warning"];
  if (locked) return [`The history so far is locked, so you can't restore ${periods.length > 0 ? "some" : "any"} of its times at present. ${sentence(locked)}`, "warning"];
  if (periods.length === 0) return ["The history so far offers no time to restore at present.", "warning"];
  return [`You can still restore from the history so far, until its times are ${count(days, "day")} old.`, "first"];
}

/**
 * A notice that finds out what remains of a history once recovery is off.
 * @param {string} table
 */
export function remainingTimesNotice(table) {
  return recoveryNotice(table, "what you can restore from the history so far", remainingTimes);
}

/**
 * A notice that finds out whether a deletion can be undone.
 * @param {string} table
 * @param {"table" | "items" | "expiry"} what What the user deletes, or lets the table delete.
 */
export function wayBackNotice(table, what) {
  return recoveryNotice(table, "whether the table has a history that can undo this", (recovery) => wayBack(recovery, what));
}

/**
 * @param {string} table
 * @param {string} question What the notice answers.
 * @param {(recovery: Recovery) => [string, "first" | "warning"]} describe
 */
function recoveryNotice(table, question, describe) {
  const notice = h("p", { class: "notice warning", role: "status" }, `It is not known yet ${question}. Asking the router…`);
  readRecovery(table).then(
    (recovery) => {
      const [text, tone] = describe(recovery);
      notice.className = `notice ${tone}`;
      show(notice, text);
    },
    (error) => show(notice, `It is not known ${question}. ${sentence(error)}`),
  );
  return notice;
}
