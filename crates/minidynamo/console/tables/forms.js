// Creates and deletes tables, and adds indexes.

import { describeTable, dynamodb } from "../api.js";
import { ask, askToDelete, toast } from "../dialogs.js";
import { button, field, h, input, select } from "../dom.js";
import { address, go } from "../page.js";
import { wayBackNotice } from "./recovery.js";
import { DISTANCES } from "./vectors.js";

/** @type {[string, string][]} */
const PROJECTIONS = [["ALL", "All attributes"], ["KEYS_ONLY", "Only the keys"]];

/**
 * A field for the name of a table, an index or a backup.
 * @param {string} [value]
 */
export function nameInput(value = "") {
  const name = input({ value, required: true, pattern: "[\\w.\\-]{3,255}", title: "3 to 255 letters, digits, _, - and ." });
  name.onchange = () => (name.value = name.value.trim());
  return name;
}

/**
 * The fields for an attribute's name and type.
 * @param {string} role
 * @param {string} label
 * @param {boolean} [required]
 */
function attributeFields(role, label, required = false) {
  const name = input({ required, placeholder: !required && "optional" });
  const type = select([["S", "String"], ["N", "Number"], ["B", "Binary"]], "S", { "aria-label": `Type of the ${label.toLowerCase()}` });
  const definition = () => ({ AttributeName: name.value, AttributeType: type.value });
  return { role, name, definition, element: h("div", { class: "row" }, field(label, name), type) };
}

/** The fields for a partition key and an optional sort key. */
function keyFields() {
  const keys = [attributeFields("HASH", "Partition key", true), attributeFields("RANGE", "Sort key")];
  const given = () => keys.filter((key) => key.name.value !== "");
  return {
    elements: keys.map((key) => key.element),
    schema: () => given().map((key) => ({ AttributeName: key.name.value, KeyType: key.role })),
    definitions: () => given().map((key) => key.definition()),
  };
}

export function createTable() {
  const [name, keys] = [nameInput(), keyFields()];
  const shards = input({ type: "number", min: 1, max: 4096, placeholder: "the cluster's default" });
  const hint = h("p", { class: "hint" }, "Shards split as they grow. Give more to a table that is small and busy.");
  ask({ title: "Create a table", submit: "Create" }, [field("Name", name), keys.elements, field("Shards", shards), hint], async () => {
    await dynamodb("CreateTable", {
      TableName: name.value,
      KeySchema: keys.schema(),
      AttributeDefinitions: keys.definitions(),
      BillingMode: "PAY_PER_REQUEST",
      Tags: shards.value ? [{ Key: "minidynamo:shards", Value: String(shards.valueAsNumber) }] : undefined,
    });
    toast(`Created the table ${name.value}.`);
    go(address(["tables", name.value]));
  });
}

/** @param {string} name */
export function deleteTable(name) {
  const warning = [h("p", {}, "This deletes all of its items and indexes. Its backups stay."), wayBackNotice(name, "table")];
  askToDelete("table", name, warning, async () => {
    await dynamodb("DeleteTable", { TableName: name });
    toast(`Deleted the table ${name}.`);
    go(address(["tables"]));
  });
}

/**
 * @param {string} table
 * @param {() => void} changed
 */
export function addIndex(table, changed) {
  const [name, keys] = [nameInput(), keyFields()];
  const projection = select(PROJECTIONS);
  const hint = h("p", { class: "hint" }, "The table serves while the index is filled.");
  ask({ title: "Add a global index", submit: "Add" }, [field("Name", name), keys.elements, field("Projection", projection), hint], async () => {
    const isOnDemand = (await describeTable(table)).BillingModeSummary?.BillingMode === "PAY_PER_REQUEST";
    const index = {
      IndexName: name.value,
      KeySchema: keys.schema(),
      Projection: { ProjectionType: projection.value },
      // The protocol demands it of a provisioned table. It has no effect.
      ProvisionedThroughput: isOnDemand ? undefined : { ReadCapacityUnits: 1, WriteCapacityUnits: 1 },
    };
    await dynamodb("UpdateTable", { TableName: table, AttributeDefinitions: keys.definitions(), GlobalSecondaryIndexUpdates: [{ Create: index }] });
    toast(`Added the index ${name.value}.`);
    changed();
  });
}

/**
 * @param {string} table
 * @param {() => void} changed
 */
export function addVectorIndex(table, changed) {
  const [name, vector, dimensions] = [nameInput(), input({ required: true }), input({ type: "number", required: true, min: 1, max: 4096 })];
  const [distance, projection] = [select(Object.entries(DISTANCES)), select(PROJECTIONS)];
  const schema = [attributeFields("HASH", "Partition key")];
  const list = h("div", { class: "stack" }, schema[0].element);
  const addFilter = () => {
    const filter = attributeFields("INLINE_FILTER", "Filter attribute");
    schema.push(filter);
    list.append(filter.element);
    filter.name.focus();
  };
  const content = [
    field("Name", name),
    h("div", { class: "row" }, field("Attribute with the vector", vector), field("Dimensions", dimensions)),
    h("div", { class: "row" }, field("Score", distance), field("Projection", projection)),
    list,
    h("div", {}, button("Add filter", addFilter, { class: "small" })),
    h("p", { class: "hint" }, "With a partition key, each search is within one of its values. The table will refuse vectors of another size."),
  ];
  ask({ title: "Add a vector index", submit: "Add" }, content, async () => {
    const given = schema.filter((it) => it.name.value !== "");
    const index = {
      IndexName: name.value,
      VectorAttribute: { AttributeName: vector.value },
      Dimensions: dimensions.valueAsNumber,
      DistanceFunction: distance.value,
      SearchSchema: given.length > 0 ? given.map((it) => ({ AttributeName: it.name.value, SearchSchemaElementType: it.role })) : undefined,
      Projection: { ProjectionType: projection.value },
    };
    const AttributeDefinitions = given.length > 0 ? given.map((it) => it.definition()) : undefined;
    await dynamodb("UpdateTable", { TableName: table, AttributeDefinitions, VectorIndexUpdates: [{ Create: index }] });
    toast(`Added the index ${name.value}.`);
    changed();
  });
}
