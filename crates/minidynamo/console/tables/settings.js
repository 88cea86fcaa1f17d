// Turns a table's stream, time to live, deletion protection and point-in-time recovery on and off.

import { dynamodb } from "../api.js";
import { ask, toast } from "../dialogs.js";
import { field, h, input, select } from "../dom.js";
import { visible } from "../exact.js";
import { count } from "../format.js";
import { readSample } from "../items/sample.js";
import { expiryField } from "./attributes.js";
import { remainingTimesNotice, wayBackNotice } from "./recovery.js";

/** @typedef {import("../api.js").Table} Table */

const MOST_RECOVERY_DAYS = 35;

/**
 * What a stream's records can contain.
 * @type {Record<string, string>}
 */
export const STREAM_VIEWS = {
  NEW_AND_OLD_IMAGES: "new and old images",
  NEW_IMAGE: "new image",
  OLD_IMAGE: "old image",
  KEYS_ONLY: "keys only",
};

/**
 * @param {{setting: string, on: boolean, destroys: boolean}} change
 * @param {import("../dom.js").Child[]} content
 * @param {() => Promise<unknown>} request
 * @param {() => void} changed
 */
function askToTurn({ setting, on, destroys }, content, request, changed) {
  const state = on ? "on" : "off";
  ask({ title: `Turn ${state} ${setting}?`, submit: `Turn ${state}`, destroys }, content, async () => {
    await request();
    toast(`Turned ${state} ${setting}.`);
    changed();
  });
}

/**
 * @param {Table} table
 * @param {() => void} changed
 */
export function changeStream({ TableName, StreamSpecification }, changed) {
  const on = !StreamSpecification?.StreamEnabled;
  const view = select(Object.entries(STREAM_VIEWS));
  const content = on
    ? [field("Each record has", view), h("p", { class: "hint" }, "The stream keeps a record of each change for up to 24 hours.")]
    : [h("p", {}, "Its readers and triggers get no further changes. Turning it on again makes a new stream, which needs new triggers.")];
  const request = () => dynamodb("UpdateTable", { TableName, StreamSpecification: { StreamEnabled: on, StreamViewType: on ? view.value : undefined } });
  askToTurn({ setting: "the stream", on, destroys: !on }, content, request, changed);
}

/**
 * @param {Table} table
 * @param {string} current The attribute with the expiry, or empty.
 * @param {() => void} changed
 */
export function changeExpiry({ TableName }, current, changed) {
  const setting = "the time to live";
  /** @type {(Enabled: boolean, AttributeName: string) => Promise<unknown>} */
  const update = (Enabled, AttributeName) => dynamodb("UpdateTimeToLive", { TableName, TimeToLiveSpecification: { Enabled, AttributeName } });
  if (current !== "") {
    const effect = h("p", {}, "Items will stay after the time in ", h("code", {}, visible(current)), ".");
    return askToTurn({ setting, on: false, destroys: false }, [effect], () => update(false, current), changed);
  }
  const name = expiryField(readSample(TableName));
  const warning = h("p", {}, "The table deletes items in which this time has passed, also existing ones.");
  askToTurn({ setting, on: true, destroys: true }, [name.element, warning, wayBackNotice(TableName, "expiry")], () => update(true, name.read()), changed);
}

/**
 * @param {Table} table
 * @param {() => void} changed
 */
export function changeProtection({ TableName, DeletionProtectionEnabled }, changed) {
  const on = !DeletionProtectionEnabled;
  const effect = on ? "Nobody can delete the table while this is on. Items can still be deleted." : "Every admin of the table can then delete it.";
  const request = () => dynamodb("UpdateTable", { TableName, DeletionProtectionEnabled: on });
  askToTurn({ setting: "deletion protection", on, destroys: !on }, [h("p", {}, effect)], request, changed);
}

/**
 * Turns point-in-time recovery on, or changes its period.
 * @param {string} table
 * @param {number} current The days, or 0 if it is off.
 * @param {() => void} changed
 */
export function changeRecovery(table, current, changed) {
  const days = input({ type: "number", required: true, min: 1, max: MOST_RECOVERY_DAYS, value: current || MOST_RECOVERY_DAYS });
  const period = field(`Days to keep, from 1 to ${MOST_RECOVERY_DAYS}`, days);
  const request = () =>
    dynamodb("UpdateContinuousBackups", { TableName: table, PointInTimeRecoverySpecification: { PointInTimeRecoveryEnabled: true, RecoveryPeriodInDays: days.valueAsNumber } });
  if (current === 0) {
    const effect = h("p", {}, "The table keeps a history in the backup store. You can then restore any moment from now on, and undo bad writes.");
    return askToTurn({ setting: "point-in-time recovery", on: true, destroys: false }, [effect, period], request, changed);
  }
  const warning = h("p", { class: "notice warning" }, "With fewer days, the history loses its older times. More days don't bring lost times back.");
  ask({ title: "Change the recovery period", submit: "Save" }, [period, warning], async () => {
    await request();
    toast(`The history keeps ${count(days.valueAsNumber, "day")}.`);
    changed();
  });
}

/**
 * @param {string} table
 * @param {() => void} changed
 */
export function turnOffRecovery(table, changed) {
  const effect = "You can't restore or undo later writes. Turning it on again begins a new history.";
  const request = () => dynamodb("UpdateContinuousBackups", { TableName: table, PointInTimeRecoverySpecification: { PointInTimeRecoveryEnabled: false } });
  askToTurn({ setting: "point-in-time recovery", on: false, destroys: true }, [h("p", {}, effect), remainingTimesNotice(table)], request, changed);
}
