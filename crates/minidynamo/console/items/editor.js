// Creates, duplicates, edits and deletes one item, in a form or as JSON.

import { describeTable, expiryAttribute, may } from "../api.js";
import { ask, form, toast } from "../dialogs.js";
import { button, empty, failed, h, input, loading, removeRow, select, show, textarea } from "../dom.js";
import { BLANKS_HINT, fromVisible, visible } from "../exact.js";
import { address, go } from "../page.js";
import { whileTableExists } from "../tables/presence.js";
import { wayBackNotice } from "../tables/recovery.js";
import { vectorOf } from "../tables/vectors.js";
import { switcher } from "./grid.js";
import { createItem, deleteItem, getItem, keyOf, keysOf, updateItem } from "./requests.js";
import { JSON_FORMS, TYPES, expiryDate, fromText, isSame, keysFirst, parseItem, preview, toText, typeOf } from "./values.js";

/** @typedef {import("./values.js").Item} Item */
/** @typedef {import("./values.js").Value} Value */
/** @typedef {{element: HTMLElement, read: () => Item}} Editor */
/**
 * @typedef {object} Rules
 * @property {string[]} keys The table's key attributes.
 * @property {Map<string, string>} keyTypes The types of those, and of the indexes' key attributes.
 * @property {string} expiry
 * @property {boolean} isNew
 */

/** An item with more attributes is edited as JSON. */
const MOST_ROWS = 100;

/** The address of the last list of items of each table, to which the editor returns. */
export const lastLists = new Map();

/**
 * One attribute in the form.
 * @param {string} name
 * @param {Value} value
 * @param {Rules} rules
 */
function attributeRow(name, value, { keys, keyTypes, expiry, isNew }) {
  const isKey = keys.includes(name);
  const isFixed = isKey && !isNew;
  const label = name ? preview({ S: name }, 40) : "the new attribute";
  const nameField = input({ value: visible(name), readonly: isKey || !may("write"), required: true, placeholder: "name", "aria-label": `Name of ${label}` });
  const types = Object.entries(TYPES).map(([type, [text]]) => /** @type {[string, string]} */ ([type, text]));
  const type = select(types, typeOf(value), { disabled: isKey || !may("write"), "aria-label": `Type of ${label}` });
  const currentName = () => fromVisible(nameField.value);
  // The value of any key is one line, in which each character counts.
  const isExact = () => keyTypes.has(name) || keyTypes.has(currentName());
  const original = isExact() ? visible(toText(value)) : toText(value);
  const rows = Math.min(Math.max(original.slice(0, 1000).split("\n").length, Math.ceil(original.length / 80)), 8);
  // Fields change line ends. So what the user has not touched is kept as it was, and only JSON can edit a carriage return.
  const hasReturn = original.includes("\r");
  const text = textarea(original, { rows, class: original.length < 2000 && "short", readonly: isFixed || hasReturn || !may("write"), "aria-label": `Value of ${label}` });
  const content = h("div", { class: "content" }, text, hasReturn && may("write") && h("p", { class: "hint" }, "This text has carriage returns. Edit it as JSON."));
  const date = content.appendChild(h("p", { class: "hint" }));
  const showDate = () => {
    const time = expiry !== "" && currentName() === expiry && expiryDate({ [type.value]: text.value });
    show(date, time && `Expiry: ${time}`);
  };
  text.oninput = showDate;
  text.onkeydown = (event) => {
    if (event.key !== "Enter" || event.isComposing || text.readOnly || !isExact()) return;
    event.preventDefault();
    text.form?.requestSubmit();
  };
  const shownText = text.value;
  type.onchange = () => {
    text.placeholder = TYPES[type.value][1];
    text.disabled = type.value === "NULL";
    showDate();
  };
  type.dispatchEvent(new Event("change"));
  nameField.onchange = () => {
    const isExpiry = expiry !== "" && currentName() === expiry;
    type.value = keyTypes.get(currentName()) ?? (isExpiry ? "N" : type.value);
    type.dispatchEvent(new Event("change"));
  };
  const remove = button("Remove", () => removeRow(element), { class: "small", "aria-label": `Remove ${label}` });
  const element = h("div", { class: "attribute" }, nameField, type, content, isKey ? h("span", { class: "hint" }, "key") : may("write") ? remove : h("span"));
  const read = () => {
    const isUntouched = type.value === typeOf(value) && text.value === shownText;
    const typed = isExact() ? fromVisible(text.value) : text.value;
    return /** @type {[string, Value]} */ ([currentName(), isUntouched ? value : fromText(type.value, typed, currentName())]);
  };
  return { element, read, nameField };
}

/**
 * @param {Item} item
 * @param {Rules} rules
 * @returns {Editor}
 */
function formEditor(item, rules) {
  const { keys } = rules;
  const names = [...keys.filter((name) => Object.hasOwn(item, name)), ...Object.keys(item).filter((name) => !keys.includes(name)).sort()];
  if (names.length > MOST_ROWS) throw new Error(`An item with more than ${MOST_ROWS} attributes is edited as JSON.`);
  const rows = names.map((name) => attributeRow(name, item[name], rules));
  const list = h("div", { class: "stack" }, rows.map((row) => row.element));
  const add = () => {
    const row = attributeRow("", { S: "" }, rules);
    rows.push(row);
    list.append(row.element);
    row.nameField.focus();
  };
  const read = () => {
    const entries = rows.filter((row) => list.contains(row.element)).map((row) => row.read());
    const twice = entries.find(([name], position) => entries.findIndex(([other]) => other === name) < position);
    if (twice) throw new Error(`Two attributes have the name "${twice[0]}". Rename or remove one.`);
    return Object.fromEntries(entries);
  };
  const adding = may("write") && h("div", { class: "row" }, button("Add attribute", add, { class: "small" }), h("span", { class: "hint" }, BLANKS_HINT));
  return { element: h("div", { class: "stack" }, list, adding), read };
}

/**
 * @param {Item} item
 * @param {string} kind One of `JSON_FORMS`.
 * @returns {Editor}
 */
function jsonEditor(item, kind) {
  const text = textarea(JSON_FORMS[kind](item), { rows: 18, readonly: !may("write"), "aria-label": "The item as JSON" });
  const tags = h("code", {}, '{"$SS": ["a"]}, {"$NS": [1]}, {"$B": "aGk="}, {"$BS": ["aGk="]}');
  const hint = kind === "JSON" && h("p", { class: "hint" }, "Numbers keep all their digits. Sets and binary values have a tag: ", tags);
  return { element: h("div", { class: "stack" }, text, hint), read: () => parseItem(text.value) };
}

/**
 * An editor that can change between the form and JSON.
 * @param {Item} item
 * @param {Rules} rules
 */
function editor(item, rules) {
  const open = (/** @type {string} */ kind, /** @type {Item} */ it) =>
    kind === "Form" ? formEditor(it, rules) : jsonEditor(keysFirst(it, rules.keys), kind);
  const first = Object.keys(item).length > MOST_ROWS ? "JSON" : "Form";
  let current = open(first, item);
  const [errors, content] = [h("div"), h("div", {}, current.element)];
  const controls = switcher("Editor", ["Form", ...Object.keys(JSON_FORMS)], first, (kind) => {
    try {
      current = open(kind, current.read());
    } catch (error) {
      show(errors, failed(error));
      return false;
    }
    show(errors);
    show(content, current.element);
    return true;
  });
  const heading = h("div", { class: "heading" }, h("h2", {}, rules.isNew ? "New item" : "Item"), controls);
  const hasEdits = () => {
    try {
      return !isSame(current.read(), item);
    } catch {
      // Only an edit can make the item invalid.
      return true;
    }
  };
  return { elements: [heading, errors, content], read: () => current.read(), hasEdits };
}

/**
 * @param {import("../page.js").Page} page
 * @param {string} name
 */
async function showItem(page, name) {
  const content = h("div", { class: "card" }, loading("the item"));
  const list = lastLists.get(name) ?? address(["tables", name, "items"]);
  page.tableTitle(name, "Items");
  page.root.append(content);
  const [table, expiry] = await Promise.all([describeTable(name), expiryAttribute(name).catch(() => "")]);
  const [key, keys] = [page.parameters.get("key"), keysOf(table)];
  if (key === null && !may("write")) return show(content, empty("Your key may only read", h("a", { href: list }, "Back to the items")));
  // A duplicate is a new item that begins with the attributes of a stored one.
  const storedKey = key ?? page.parameters.get("like");
  const stored = storedKey === null ? undefined : await getItem(table, parseItem(storedKey));
  const old = key === null ? undefined : stored;
  if (storedKey !== null && !stored) return show(content, empty("There is no such item", "It may have been deleted. ", h("a", { href: list }, "Back to the items")));

  const blank = Object.fromEntries(keys.map((it) => [it.name, { [it.type]: it.type === "N" ? "0" : "" }]));
  const keyTypes = new Map(table.AttributeDefinitions.map((it) => [it.AttributeName, it.AttributeType]));
  const { elements, read, hasEdits } = editor(stored ?? blank, { keys: keys.map((it) => it.name), keyTypes, expiry, isNew: !old });
  page.hasEdits = hasEdits;
  const done = (/** @type {string} */ text) => {
    page.hasEdits = () => false;
    toast(text);
    if (page.isOpen) go(list);
  };
  const remove = (/** @type {Item} */ item) => {
    const question = h("p", {}, "Its key is ", h("code", {}, preview({ M: keyOf(table, item) })), ".");
    ask({ title: "Delete this item?", submit: "Delete item", destroys: true }, [question, wayBackNotice(name, "items")], async () => {
      await deleteItem(table, item);
      done("Deleted the item.");
    });
  };
  const hasVector = old && table.VectorIndexes?.some((index) => vectorOf(old, index));
  const buttons = [
    old && may("write") && button("Delete", () => remove(old), { class: "destroys apart" }),
    hasVector && button("Find similar items", () => go(address(["tables", name, "similar"], { key: key ?? "" }))),
    old && may("write") && button("Duplicate", () => go(address(["tables", name, "item"], { like: key ?? "" }))),
    old && button("Reload", () => go(location.hash)),
    button(may("write") ? "Cancel" : "Back", () => go(list)),
    may("write") && h("button", { class: "primary" }, "Save"),
  ];
  const save = async () => {
    await (old ? updateItem(table, old, read()) : createItem(table, read()));
    done("Saved the item.");
  };
  const hint = stored && !old && h("p", { class: "notice first" }, "This is a duplicate. Give it a key of its own. Saving never overwrites an existing item.");
  return show(content, hint, form(elements, buttons, save));
}

export const itemView = whileTableExists(showItem);
