// The fields for the attributes of a key, a vector and an expiry. They follow what the table's items have.

import { field, h, input, select, show } from "../dom.js";
import { fromVisible, visible } from "../exact.js";
import { count, number } from "../format.js";
import { attributeInput, typesOf } from "../items/sample.js";
import { TYPES, attribute, expiryDate } from "../items/values.js";

/** @typedef {import("../items/sample.js").Sample} Sample */
/** @typedef {import("../items/values.js").Item} Item */
/** @typedef {{table: import("../api.js").Table, sample: Sample}} Existing A table that may have items. */

const KEY_TYPES = ["S", "N", "B"];

/**
 * @param {Item[]} items
 * @param {string} name
 */
function valuesOf(items, name) {
  return items.flatMap((item) => attribute(item, name) ?? []);
}

/**
 * Says how many of the sample's items fit, and what becomes of the others.
 * @param {number} fitting
 * @param {number} all Those that have the attribute.
 */
function fitRemark(fitting, all) {
  if (all === 0) return h("p", { class: "hint" }, "No sampled item has this attribute.");
  if (fitting === all) return h("p", { class: "hint" }, `This fits the ${count(all, "sampled item")} with the attribute.`);
  const effect = "The index leaves such items out, and the table will refuse to store them.";
  return h("p", { class: "notice warning" }, `This does not fit ${number(all - fitting)} of ${count(all, "sampled item")} with the attribute. ${effect}`);
}

/**
 * The type of a key attribute, or "" if the table and its items leave a doubt.
 * @param {import("../api.js").Table} table
 * @param {string} name
 * @param {{type: string}[]} found
 */
function evidentType(table, name, found) {
  const defined = table.AttributeDefinitions.find((it) => it.AttributeName === name);
  return defined?.AttributeType ?? (found.length === 1 && KEY_TYPES.includes(found[0].type) ? found[0].type : "");
}

/**
 * The fields for an attribute's name and type. For an existing table, the type is never a guess.
 * @param {{role: string, label: string, required?: boolean}} purpose
 * @param {Existing} [existing]
 */
export function attributeFields({ role, label, required }, existing) {
  const { name, suggestions } = attributeInput(existing?.sample ?? Promise.resolve([]), { required, placeholder: !required && "optional" });
  const types = KEY_TYPES.map((it) => /** @type {[string, string]} */ ([it, TYPES[it][0]]));
  const type = select(existing ? [["", "Type…"], ...types] : types, null, { "aria-label": `Type of the ${label.toLowerCase()}` });
  const remark = h("div", { role: "status" });
  let chosen = "";
  const follow = async () => {
    if (!existing) return;
    const items = await existing.sample;
    const given = fromVisible(name.value);
    const values = valuesOf(items, given);
    const found = typesOf(values);
    type.value = chosen || evidentType(existing.table, given, found);
    if (given === "") return show(remark);
    if (type.value !== "" || values.length === 0) return show(remark, fitRemark(found.find((it) => it.type === type.value)?.items ?? 0, values.length));
    const counts = found.map((it) => `${TYPES[it.type][0]} in ${count(it.items, "item")}`).join(", ");
    show(remark, h("p", { class: "notice warning" }, `The sample has ${counts}. An index takes only one of String, Number and Binary.`));
  };
  name.oninput = follow;
  type.onchange = () => {
    chosen = type.value;
    void follow();
  };
  const read = async () => {
    await follow();
    const given = fromVisible(name.value);
    if (given === "" && required) throw new Error(`The ${label.toLowerCase()} needs a name.`);
    if (given !== "" && type.value === "") throw new Error(`Choose the type that your application writes to ${visible(given)}.`);
    return { role, name: given, type: type.value };
  };
  return { name, read, element: h("div", { class: "stack" }, h("div", { class: "row" }, field(label, name), type), suggestions, remark) };
}

/**
 * The attributes whose fields are not left empty.
 * @param {ReturnType<typeof attributeFields>[]} fields
 */
export async function readAttributes(fields) {
  const given = (await Promise.all(fields.map((it) => it.read()))).filter((it) => it.name !== "");
  return { given, definitions: given.map((it) => ({ AttributeName: it.name, AttributeType: it.type })) };
}

/**
 * The fields for a partition key and an optional sort key.
 * @param {Existing} [existing]
 */
export function keyFields(existing) {
  const keys = [attributeFields({ role: "HASH", label: "Partition key", required: true }, existing), attributeFields({ role: "RANGE", label: "Sort key" }, existing)];
  const read = async () => {
    const { given, definitions } = await readAttributes(keys);
    return { schema: given.map((it) => ({ AttributeName: it.name, KeyType: it.role })), definitions };
  };
  return { elements: keys.map((key) => key.element), read };
}

/**
 * The fields for a vector's attribute and its dimensions.
 * @param {Sample} sample
 */
export function vectorFields(sample) {
  const { name, suggestions } = attributeInput(sample, { required: true });
  const dimensions = input({ type: "number", required: true, min: 1, max: 4096 });
  const remark = h("div", { role: "status" });
  let isChosen = false;
  const follow = async () => {
    const values = valuesOf(await sample, fromVisible(name.value));
    const sizes = values.map((value) => value.L?.length);
    if (!isChosen) dimensions.value = new Set(sizes).size === 1 ? String(sizes[0] ?? "") : "";
    show(remark, dimensions.value !== "" && fitRemark(sizes.filter((size) => size === dimensions.valueAsNumber).length, sizes.length));
  };
  name.oninput = follow;
  dimensions.oninput = () => {
    isChosen = true;
    void follow();
  };
  const row = h("div", { class: "row" }, field("Attribute with the vector", name), field("Dimensions", dimensions));
  return { element: h("div", { class: "stack" }, row, suggestions, remark), read: () => ({ name: fromVisible(name.value), dimensions: dimensions.valueAsNumber }) };
}

/**
 * The field for the attribute of a time to live.
 * @param {Sample} sample
 */
export function expiryField(sample) {
  const { name, suggestions } = attributeInput(sample, { required: true, placeholder: "such as expires" });
  const remark = h("p", { class: "hint", role: "status" });
  const read = () => fromVisible(name.value);
  name.oninput = async () => {
    const items = await sample;
    const times = valuesOf(items, read()).filter(expiryDate);
    const passed = times.filter((time) => Number(time.N) < Date.now() / 1000);
    show(remark, read() !== "" && `Sampled items: ${number(items.length)}. With such a time: ${number(times.length)}. With a time that has passed: ${number(passed.length)}.`);
  };
  return { element: h("div", { class: "stack" }, field("Attribute with the expiry, in seconds since 1970", name), suggestions, remark), read };
}
