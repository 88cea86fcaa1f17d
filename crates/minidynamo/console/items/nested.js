// Values that unfold: long texts at once, and lists, maps and sets one level at a time.

import { button, disclosure, h } from "../dom.js";
import { number } from "../format.js";
import { preview, typeOf } from "./values.js";

/** @typedef {import("./values.js").Value} Value */

/** How many members one click adds. */
const AT_ONCE = 100;
/** Only the JSON shows more of an attribute's name. */
export const MOST_NAME_CHARACTERS = 255;

/**
 * Lets the label unfold if the value has members, or is longer than its preview. They are built only then.
 * @param {Value} value
 * @param {HTMLElement} label
 * @returns {HTMLElement}
 */
export function unfolding(value, label) {
  const type = typeOf(value);
  if (typeof value[type] !== "object") {
    const whole = preview(value, Infinity);
    return whole === preview(value) ? label : disclosure(label, () => h("pre", { tabindex: 0 }, whole), { class: "nested" });
  }
  if (Object.keys(value[type]).length === 0) return label;
  const list = h("ul");
  const addMembers = () => {
    const rest = Object.entries(value[type]).slice(list.children.length);
    const isSet = type !== "M" && type !== "L";
    list.append(...rest.slice(0, AT_ONCE).map(([name, it]) => (isSet ? member({ [type[0]]: it }) : member(it, name))));
    more.textContent = `${number(rest.length - AT_ONCE)} more`;
    if (rest.length > AT_ONCE) list.after(more);
    else more.remove();
  };
  const more = button("", addMembers, { class: "link" });
  const element = h("details", { class: "nested" }, h("summary", {}, label), list);
  element.addEventListener("toggle", addMembers, { once: true });
  return element;
}

/**
 * @param {Value} value
 * @param {string} [name]
 */
function member(value, name) {
  const text = h("span", { class: `value type-${typeOf(value)}` }, preview(value) || h("span", { class: "hint" }, "empty"));
  return h("li", {}, unfolding(value, h("span", {}, name !== undefined && [h("bdi", { class: "hint" }, preview({ S: name }, MOST_NAME_CHARACTERS)), ": "], text)));
}
