// Adds and deletes global indexes and vector indexes.

import { dynamodb } from "../api.js";
import { ask, askToDelete, toast } from "../dialogs.js";
import { button, field, h, select } from "../dom.js";
import { readSample } from "../items/sample.js";
import { attributeFields, keyFields, readAttributes, vectorFields } from "./attributes.js";
import { nameInput } from "./forms.js";
import { DISTANCES } from "./vectors.js";

/** @typedef {import("../api.js").Table} Table */

/** @type {[string, string][]} */
const PROJECTIONS = [["ALL", "All attributes"], ["KEYS_ONLY", "Only the keys"]];

/** @param {Table} table */
export function isOnDemand(table) {
  return table.BillingModeSummary?.BillingMode === "PAY_PER_REQUEST";
}

/**
 * @param {Table} table
 * @param {() => void} changed
 */
export function addIndex(table, changed) {
  const { TableName } = table;
  const [name, keys] = [nameInput(), keyFields({ table, sample: readSample(TableName) })];
  const projection = select(PROJECTIONS);
  const hint = h("p", { class: "hint" }, "The table serves while the index is filled.");
  ask({ title: "Add a global index", submit: "Add" }, [field("Name", name), keys.elements, field("Projection", projection), hint], async () => {
    const { schema, definitions } = await keys.read();
    const index = {
      IndexName: name.value,
      KeySchema: schema,
      Projection: { ProjectionType: projection.value },
      // The protocol demands it of a provisioned table. It has no effect.
      ProvisionedThroughput: isOnDemand(table) ? undefined : { ReadCapacityUnits: 1, WriteCapacityUnits: 1 },
    };
    await dynamodb("UpdateTable", { TableName, AttributeDefinitions: definitions, GlobalSecondaryIndexUpdates: [{ Create: index }] });
    toast(`Added the index ${name.value}.`);
    changed();
  });
}

/**
 * @param {Table} table
 * @param {() => void} changed
 */
export function addVectorIndex(table, changed) {
  const existing = { table, sample: readSample(table.TableName) };
  const [name, vector] = [nameInput(), vectorFields(existing.sample)];
  const [distance, projection] = [select(Object.entries(DISTANCES)), select(PROJECTIONS)];
  const schema = [attributeFields({ role: "HASH", label: "Partition key" }, existing)];
  const list = h("div", { class: "stack" }, schema[0].element);
  const addFilter = () => {
    const filter = attributeFields({ role: "INLINE_FILTER", label: "Filter attribute" }, existing);
    schema.push(filter);
    list.append(filter.element);
    filter.name.focus();
  };
  const content = [
    field("Name", name),
    vector.element,
    h("div", { class: "row" }, field("Score", distance), field("Projection", projection)),
    list,
    h("div", {}, button("Add filter", addFilter, { class: "small" })),
    h("p", { class: "hint" }, "With a partition key, each search is within one of its values. The table will refuse vectors of another size."),
  ];
  ask({ title: "Add a vector index", submit: "Add" }, content, async () => {
    const { given, definitions } = await readAttributes(schema);
    const { name: AttributeName, dimensions } = vector.read();
    const index = {
      IndexName: name.value,
      VectorAttribute: { AttributeName },
      Dimensions: dimensions,
      DistanceFunction: distance.value,
      SearchSchema: given.length > 0 ? given.map((it) => ({ AttributeName: it.name, SearchSchemaElementType: it.role })) : undefined,
      Projection: { ProjectionType: projection.value },
    };
    const AttributeDefinitions = given.length > 0 ? definitions : undefined;
    await dynamodb("UpdateTable", { TableName: table.TableName, AttributeDefinitions, VectorIndexUpdates: [{ Create: index }] });
    toast(`Added the index ${name.value}.`);
    changed();
  });
}

/**
 * @param {Table} table
 * @param {string} name A global index or a vector index.
 * @param {() => void} changed
 */
export function deleteIndex({ TableName, VectorIndexes }, name, changed) {
  const updates = VectorIndexes?.some((it) => it.IndexName === name) ? "VectorIndexUpdates" : "GlobalSecondaryIndexUpdates";
  const warning = h("p", {}, `Requests that read this index will fail. The table ${TableName} keeps all of its items, so you can add the index again.`);
  askToDelete("index", name, [warning], async () => {
    await dynamodb("UpdateTable", { TableName, [updates]: [{ Delete: { IndexName: name } }] });
    toast(`Deleted the index ${name}.`);
    changed();
  });
}
