// A table's changes as they happen, and its triggers.

import { describeTable, may } from "../api.js";
import { excerpts } from "../changes/excerpts.js";
import { images, keyText } from "../changes/images.js";
import { arrange, badge, button, card, disclosure, empty, h, loading, patch } from "../dom.js";
import { count, moment } from "../format.js";
import { keyNames } from "../items/requests.js";
import { attribute, isSame, preview } from "../items/values.js";
import { address } from "../page.js";
import { PAUSED } from "../poll.js";
import { whileTableExists } from "../tables/presence.js";
import { changeStream } from "../tables/settings.js";
import { PAST_MINUTES, StreamReader } from "../tables/stream.js";
import { triggersOfTable } from "../tables/triggers.js";
import { utc, utcClock } from "../time.js";

/** @typedef {import("../tables/stream.js").StreamRecord} StreamRecord */

/** @type {Record<string, "good" | "first" | "bad">} */
const TONES = { INSERT: "good", MODIFY: "first", REMOVE: "bad" };
const MOST_SUMMARISED = 8;

/**
 * The first attributes that differ between the images.
 * @param {StreamRecord["dynamodb"]} change
 */
function differences({ Keys, OldImage, NewImage }) {
  const values = (/** @type {string} */ name) => [OldImage, NewImage].map((image) => image && attribute(image, name));
  const names = Object.keys({ ...OldImage, ...NewImage }).filter((name) => !attribute(Keys, name) && !isSame(values(name)[0], values(name)[1]));
  const shown = names.slice(0, MOST_SUMMARISED).map((name) => {
    const [oldValue, newValue] = values(name);
    const texts = excerpts(oldValue, newValue);
    const [before, after] = [oldValue && (texts.before || '""'), newValue && (texts.after || '""')];
    const old = before && NewImage ? h("del", {}, before) : before;
    return h("span", {}, h("small", {}, preview({ S: name }, 40)), " ", old, before && after && " → ", after);
  });
  return [...shown, names.length > shown.length && h("small", {}, `and ${names.length - shown.length} more`)];
}

/**
 * A line that opens to show the images.
 * @param {import("../api.js").Table} table
 * @param {StreamRecord} record
 */
function recordRow(table, { eventName, userIdentity, dynamodb: change }) {
  const [keys, time] = [keyNames(table), change.ApproximateCreationDateTime];
  const summary = [
    h("span", { class: "hint" }, utcClock(time)),
    h("span", {}, userIdentity ? badge("expired", "warning") : badge(eventName.toLowerCase(), TONES[eventName])),
    h("strong", {}, keyText(change.Keys, keys)),
    h("span", { class: "differences" }, differences(change)),
  ];
  return disclosure(summary, () => {
    const link = h("a", { href: address(["tables", table.TableName, "item"], { key: JSON.stringify(change.Keys) }) }, "Open the item");
    return [images(change, keys), h("p", { class: "hint" }, link, ` · ${utc(time)} · your time: ${moment(time)} · sequence number ${change.SequenceNumber}`)];
  });
}

/**
 * @param {import("../page.js").Page} page
 * @param {string} name
 */
function showStream(page, name) {
  const [tableErrors, errors, controls] = [h("div"), h("div"), h("div", { class: "actions" })];
  const [notes, list] = [h("div", { class: "stack live" }, loading("the stream")), h("div", { class: "records live" })];
  const rows = new WeakMap();
  /** @type {import("../api.js").Table} */
  let table;
  /** @type {StreamReader | undefined} */
  let reader;
  let isPaused = false;

  function togglePause() {
    isPaused = !isPaused;
    render();
    read();
  }

  function render() {
    const { entries = [], total = 0, hasSkipped = false } = reader ?? {};
    for (const entry of entries) if (!rows.has(entry)) rows.set(entry, recordRow(table, entry.record));
    arrange(list, entries.map((entry) => rows.get(entry)).reverse());
    patch(controls, reader && [
      h("span", { class: "hint" }, total > entries.length && `The newest ${entries.length} of `, count(total, "record")),
      isPaused ? badge("paused", "warning") : badge("live", "good"),
      button(isPaused ? "Continue" : "Pause", togglePause, { class: "small" }),
      button("Clear", () => (reader?.clear(), render()), { class: "small" }),
    ]);
    patch(
      notes,
      !reader && empty("The stream is off", may("admin") && button("Turn on the stream", () => changeStream(table, describe), { class: "primary" })),
      hasSkipped && h("p", { class: "notice warning" }, "This view has skipped records to stay up to date. That does not affect triggers or other readers."),
      reader && total === 0 && empty("Waiting for changes", `Writes appear here as they happen. The view begins with the last ${PAST_MINUTES} minutes.`),
    );
  }

  page.tableTitle(name, "Stream");
  const cards = [may("admin") && card("Triggers", null, triggersOfTable(page, name)), card("Records", controls, errors, notes, list)];
  page.root.append(tableErrors, h("div", { class: "stack live" }, cards));
  const read = page.poll(errors, async () => {
    if (isPaused) return PAUSED;
    if (!reader) return 500;
    const hasMore = await reader.read().finally(() => isPaused || render());
    return hasMore ? 150 : 500;
  });
  const describe = page.poll(tableErrors, async () => {
    table = await describeTable(name);
    const arn = table.StreamSpecification?.StreamEnabled ? table.LatestStreamArn : undefined;
    if (arn !== reader?.arn) [reader, isPaused] = [arn ? new StreamReader(arn) : undefined, false];
    if (!isPaused) read();
    if (!reader) render();
    return 10_000;
  });
}

export const streamView = whileTableExists(showStream);
