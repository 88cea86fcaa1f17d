// The conditions of a search, as fields and as a part of an address.

import { h, input, select } from "../dom.js";
import { fromVisible, visible } from "../exact.js";
import { OPERATORS } from "./search.js";

/** @typedef {import("./search.js").Condition} Condition */

export const FILTER_TYPES = ["S", "N", "B", "BOOL"];

/** @param {Condition[]} all */
export function conditionsText(all) {
  return all.length > 0 ? JSON.stringify(all.map((it) => [it.name, it.operator, it.type, ...it.values])) : "";
}

/**
 * The inverse of `conditionsText`.
 * @param {string | null} text
 * @returns {Condition[]}
 */
export function conditionsOf(text) {
  try {
    /** @type {string[][]} */
    const lists = JSON.parse(text ?? "[]");
    return lists.map((list) => list.map(String)).map(([name, operator, type, ...values]) => {
      if (!Object.hasOwn(OPERATORS, operator) || !FILTER_TYPES.includes(type)) throw new Error("unknown operator or type");
      return { name, operator, type, values };
    });
  } catch {
    throw new Error("The search in this address is damaged. Choose Items to begin another.");
  }
}

/**
 * The fields for an operator and its values.
 * @param {string} label
 * @param {string[]} operators
 * @param {Condition | undefined} given
 */
export function comparison(label, operators, given) {
  const choices = operators.map((it) => /** @type {[string, string]} */ ([it, OPERATORS[it][0]]));
  const operator = select(choices, given?.operator, { class: "operator", "aria-label": `Operator for ${label}`, disabled: operators.length === 1 });
  const values = ["Value", "Upper bound"].map((text, position) =>
    input({ "aria-label": `${text} for ${label}`, placeholder: text.toLowerCase(), value: visible(given?.values[position] ?? "") }),
  );
  const needed = () => OPERATORS[operator.value][1];
  operator.onchange = () => values.forEach((it, position) => (it.hidden = position >= needed()));
  operator.dispatchEvent(new Event("change"));
  return { elements: [operator, ...values], read: () => ({ operator: operator.value, values: values.slice(0, needed()).map((it) => fromVisible(it.value)) }) };
}

/**
 * The fields for a condition on an attribute that the table defines.
 * @param {{name: string, type: string}} attribute
 * @param {string} role
 * @param {string[]} operators
 * @param {Condition | undefined} given
 */
export function attributeRow({ name, type }, role, operators, given) {
  const { elements, read } = comparison(visible(name), operators, given);
  const label = h("span", { class: "subject" }, h("strong", {}, visible(name)), h("span", { class: "hint" }, ` ${role}`));
  return { element: h("div", { class: "row" }, label, elements), read: () => ({ name, type, ...read() }) };
}

/**
 * The conditions of the rows that are not left empty.
 * @param {{read: () => Condition}[]} rows
 */
export function filledIn(rows) {
  const given = rows.map((row) => row.read()).filter(({ values }) => values.length === 0 || values.some((value) => value !== ""));
  if (given.some((it) => it.values.includes(""))) throw new Error("A range needs both of its bounds.");
  return given;
}
