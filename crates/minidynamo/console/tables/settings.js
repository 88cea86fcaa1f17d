// Turns a table's stream, time to live and deletion protection on and off.

import { dynamodb } from "../api.js";
import { ask, toast } from "../dialogs.js";
import { field, h, input, select } from "../dom.js";

/** @typedef {import("../api.js").Table} Table */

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
  const on = current === "";
  const name = input({ required: true, maxlength: 255, placeholder: "such as expires" });
  const warning = "The table deletes items in which this time has passed, also existing ones. That can't be undone.";
  const content = on
    ? [field("Attribute with the expiry, in seconds since 1970", name), h("p", { class: "notice warning" }, warning)]
    : [h("p", {}, "Items will stay after the time in ", h("code", {}, current), ".")];
  const request = () => dynamodb("UpdateTimeToLive", { TableName, TimeToLiveSpecification: { Enabled: on, AttributeName: current || name.value } });
  askToTurn({ setting: "the time to live", on, destroys: on }, content, request, changed);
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
