// A table's definition, its shards, indexes and backups.

import { about, allIndexesOf, call, describeTable, dynamodb, expiryAttribute, indexesOf, keyType, may } from "../api.js";
import { areIndexesHeld } from "../controls.js";
import { badge, button, card, dataTable, empty, h, loading, patch } from "../dom.js";
import { visible } from "../exact.js";
import { bytes, capacityUnits, count, moment, number } from "../format.js";
import { address } from "../page.js";
import { backupList, createBackup, mayBackUp } from "../tables/backups.js";
import { deleteTable } from "../tables/forms.js";
import { historyList } from "../tables/histories.js";
import { addIndex, addVectorIndex, deleteIndex, isOnDemand } from "../tables/indexes.js";
import { ShardMap } from "../tables/map.js";
import { whileTableExists, withTable } from "../tables/presence.js";
import { readRecovery } from "../tables/recovery.js";
import { STREAM_VIEWS, changeExpiry, changeProtection, changeRecovery, changeStream, turnOffRecovery } from "../tables/settings.js";
import { DISTANCES, schemaOf } from "../tables/vectors.js";

/** @typedef {import("../api.js").Table} Table */
/** @typedef {{expiry?: string | null, recoveryDays?: number | null, tags?: string | null}} Settings Null is what the router could not tell. */

/**
 * @param {Table} table
 * @param {import("../api.js").KeyElement[]} schema
 * @param {string} role
 */
function keys(table, schema, role) {
  return withTypes(table, schema.filter((it) => it.KeyType === role).map((it) => it.AttributeName));
}

/**
 * @param {Table} table
 * @param {string[]} names
 */
function withTypes(table, names) {
  return names.map((name) => `${visible(name)} (${keyType(table, name)})`).join(", ") || "–";
}

/**
 * @param {Table} table
 * @param {import("../api.js").Capacity} owner The table, or one of its global indexes.
 */
function capacity(table, { ProvisionedThroughput: fixed, OnDemandThroughput: most }) {
  const [read = 0, write = 0] = isOnDemand(table) ? [most?.MaxReadRequestUnits, most?.MaxWriteRequestUnits] : [fixed?.ReadCapacityUnits, fixed?.WriteCapacityUnits];
  const units = capacityUnits(read, write);
  return units ? `${isOnDemand(table) ? "at most " : ""}${units}` : "no limit";
}

/**
 * @param {string} status
 * @param {boolean} [isHeld]
 */
function statusBadge(status, isHeld) {
  if (isHeld && status === "ACTIVE") return badge("held", "warning");
  return badge(status.toLowerCase(), status === "ACTIVE" ? "good" : "warning");
}

/**
 * The settings that DescribeTable lacks. A table that is not active may have none yet.
 * @param {Table} table
 * @returns {Promise<Settings>}
 */
async function settings({ TableName, TableArn }) {
  const [expiry, recoveryDays, tags] = await Promise.all([
    expiryAttribute(TableName).catch(() => null),
    readRecovery(TableName).then((it) => it.days, () => null),
    dynamodb("ListTagsOfResource", { ResourceArn: TableArn }).then(
      (/** @type {{Tags: {Key: string, Value: string}[]}} */ it) => it.Tags.map((tag) => `${tag.Key} = ${tag.Value}`).join("\n") || "–",
      () => null,
    ),
  ]);
  return { expiry, recoveryDays, tags };
}

/**
 * @param {string} table
 * @param {number} days 0 if it is off.
 * @param {() => void} changed
 */
function recoverySetting(table, days, changed) {
  return [
    days > 0 ? `${count(days, "day")} ` : about.backup_store ? "off " : "off, no backup store",
    mayBackUp() && button("Change", () => changeRecovery(table, days, changed), { class: "link", "aria-label": "Change point-in-time recovery" }),
    days > 0 && may("admin") && button("Turn off", () => turnOffRecovery(table, changed), { class: "link", "aria-label": "Turn off point-in-time recovery" }),
  ];
}

/**
 * @param {Table} table
 * @param {Settings} more
 * @param {() => void} changed
 */
function definition(table, { expiry, recoveryDays, tags }, changed) {
  const stream = table.StreamSpecification;
  const unknown = (/** @type {null | undefined} */ setting) => (setting === null ? "not known" : "…");
  /** @type {(text: string, what: string, change: () => void) => import("../dom.js").Child} */
  const changeable = (text, what, change) => [`${text} `, may("admin") && button("Change", change, { class: "link", "aria-label": `Change ${what}` })];
  const facts = Object.entries({
    State: statusBadge(table.TableStatus),
    "Partition key": keys(table, table.KeySchema, "HASH"),
    "Sort key": keys(table, table.KeySchema, "RANGE"),
    Items: number(table.ItemCount),
    Size: bytes(table.TableSizeBytes),
    "Billing mode": isOnDemand(table) ? "on demand" : "provisioned",
    Capacity: capacity(table, table),
    Created: moment(table.CreationDateTime),
    Stream: changeable(stream?.StreamEnabled ? STREAM_VIEWS[stream.StreamViewType] : "off", "the stream", () => changeStream(table, changed)),
    "Time to live": typeof expiry === "string" ? changeable(visible(expiry) || "off", "the time to live", () => changeExpiry(table, expiry, changed)) : unknown(expiry),
    "Deletion protection": changeable(table.DeletionProtectionEnabled ? "on" : "off", "deletion protection", () => changeProtection(table, changed)),
    "Point-in-time recovery": typeof recoveryDays === "number" ? recoverySetting(table.TableName, recoveryDays, changed) : unknown(recoveryDays),
    Tags: tags ?? unknown(tags),
  });
  const failure = table.RestoreSummary?.FailureMessage;
  const warning = table.RestoreSummary?.WarningMessage;
  return [
    h("dl", { class: "facts" }, facts.map(([name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, value)))),
    failure && h("p", { class: "notice bad" }, `The restore has failed: ${failure}. Delete this table, and restore again.`),
    warning && h("p", { class: "notice warning" }, `The restore has a warning: ${warning}.`),
  ];
}

/**
 * A table of indexes. An admin can delete each, except a local one.
 * @param {{label: string, columns: (string | {number: string})[], table: Table, changed: () => void}} list
 * @param {{index: import("../api.js").Index | import("../api.js").VectorIndex, facts: import("../dom.js").Child[]}[]} rows
 */
function indexTable({ label, columns, table, changed }, rows) {
  if (rows.length === 0) return false;
  if (!may("admin")) return dataTable(label, columns, rows.map((row) => row.facts));
  const action = (/** @type {{IndexName: string, IndexStatus?: string}} */ { IndexName: name, IndexStatus: status }) => {
    const isLocal = table.LocalSecondaryIndexes?.some((it) => it.IndexName === name);
    const attributes = { class: "small destroys", disabled: status === "DELETING", "aria-label": `Delete the index ${name}` };
    return h("div", { class: "actions" }, !isLocal && button("Delete", () => deleteIndex(table, name, changed), attributes));
  };
  return dataTable(label, [...columns, { number: "Actions" }], rows.map((row) => [...row.facts, action(row.index)]));
}

/**
 * @param {Table} table
 * @param {boolean} areHeld
 * @param {() => void} changed
 */
function indexes(table, areHeld, changed) {
  const isLocal = (/** @type {import("../api.js").Index} */ index) => table.LocalSecondaryIndexes?.includes(index);
  const facts = (/** @type {import("../api.js").Index} */ index) => [
    h("a", { href: address(["tables", table.TableName, "items"], { index: index.IndexName }) }, index.IndexName),
    isLocal(index) ? "local" : "global",
    statusBadge(index.IndexStatus ?? "ACTIVE", areHeld && !isLocal(index)),
    keys(table, index.KeySchema, "HASH"),
    keys(table, index.KeySchema, "RANGE"),
    index.Projection.ProjectionType,
    isLocal(index) ? "the table's" : capacity(table, index),
    number(index.ItemCount),
  ];
  const columns = ["Name", "Kind", "State", "Partition key", "Sort key", "Projection", "Capacity", { number: "Items" }];
  return indexTable({ label: "Indexes", columns, table, changed }, indexesOf(table).map((index) => ({ index, facts: facts(index) })));
}

/**
 * @param {Table} table
 * @param {boolean} areHeld
 * @param {() => void} changed
 */
function vectorIndexes(table, areHeld, changed) {
  const facts = (/** @type {import("../api.js").VectorIndex} */ index) => [
    h("a", { href: address(["tables", table.TableName, "similar"], { index: index.IndexName }) }, index.IndexName),
    statusBadge(index.IndexStatus ?? "ACTIVE", areHeld),
    `${visible(index.VectorAttribute.AttributeName)} (${count(index.Dimensions, "dimension")})`,
    DISTANCES[index.DistanceFunction],
    withTypes(table, schemaOf(index, "HASH")),
    withTypes(table, schemaOf(index, "INLINE_FILTER")),
    index.Projection.ProjectionType,
    number(index.ItemCount),
  ];
  const columns = ["Vector index", "State", "Vector", "Score", "Partition key", "Filters", "Projection", { number: "Items" }];
  return indexTable({ label: "Vector indexes", columns, table, changed }, (table.VectorIndexes ?? []).map((index) => ({ index, facts: facts(index) })));
}

/**
 * @param {import("../page.js").Page} page
 * @param {string} name
 */
function showTable(page, name) {
  const [errors, mapErrors] = [h("div"), h("div")];
  const [facts, indexList] = [h("div", { class: "stack" }, loading("the definition")), h("div", { class: "stack" })];
  const map = new ShardMap();
  const [backups, histories] = [backupList(page, name), historyList(page, name)];
  const changed = () => {
    refresh();
    histories.refresh();
  };
  let [shards, more] = [0, {}];
  const additions = [
    button("Add index", withTable(page, name, (table) => addIndex(table, refresh))),
    button("Add vector index", withTable(page, name, (table) => addVectorIndex(table, refresh))),
  ];
  page.tableTitle(name, "Details", may("admin") && button("Delete table", withTable(page, name, (table) => deleteTable(table, changed)), { class: "destroys" }));
  page.root.append(
    errors,
    h(
      "div",
      { class: "stack live" },
      card("Definition", null, facts),
      card("Shards", map.controls, mapErrors, map.element),
      card("Indexes", may("admin") && additions, indexList),
      card("Histories", null, histories.element),
      card("Backups", mayBackUp() && button("Create backup", () => createBackup([name], backups.refresh)), backups.element),
    ),
  );
  const refresh = page.poll(errors, async () => {
    const [table, areHeld] = await Promise.all([describeTable(name), areIndexesHeld()]);
    patch(facts, definition(table, more, changed));
    const none = allIndexesOf(table).length === 0 && empty("No indexes", may("admin") && "Add one to query by other attributes, or to find similar items.");
    patch(indexList, none, indexes(table, areHeld, refresh), vectorIndexes(table, areHeld, refresh));
    more = await settings(table);
    patch(facts, definition(table, more, changed));
    const isBusy = table.TableStatus !== "ACTIVE" || allIndexesOf(table).some((index) => (index.IndexStatus ?? "ACTIVE") !== "ACTIVE");
    return (isBusy ? 1000 : 5000) + 5 * shards;
  });
  page.poll(mapErrors, async () => {
    /** @type {import("../api.js").Placement} */
    const placement = await call("describe-table", { name });
    map.show(placement);
    shards = placement.shards.length;
    // The router's work grows with the shards and their nodes.
    const nodes = new Set(placement.shards.flatMap((shard) => shard.replicas.map((replica) => replica.node)));
    return Math.max(400, 0.75 * shards + 10 * nodes.size);
  });
}

export const tableView = whileTableExists(showTable);
