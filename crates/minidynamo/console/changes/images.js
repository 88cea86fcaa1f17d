// Shows a change's key and images whole.

import { h } from "../dom.js";
import { JSON_FORMS, keysFirst, preview } from "../items/values.js";

/**
 * The values of a key, in one line.
 * @param {import("../items/values.js").Item} key
 * @param {string[]} names The table's key attributes.
 */
export function keyText(key, names) {
  return Object.values(keysFirst(key, names)).map((value) => preview(value, Infinity)).join(" · ");
}

/**
 * The old and the new image, or the key if the change has neither.
 * @param {import("./job.js").Change} change
 * @param {string[]} names The table's key attributes.
 */
export function images({ Keys, OldImage, NewImage }, names) {
  const items = OldImage || NewImage ? { "Old image": OldImage, "New image": NewImage } : { Key: Keys };
  const figures = Object.entries(items).map(
    ([title, item]) => item && h("figure", { class: "place" }, h("figcaption", {}, title), h("pre", { tabindex: 0 }, JSON_FORMS.JSON(keysFirst(item, names)))),
  );
  return h("div", { class: "images" }, figures);
}
