// Compares two images of an item by attribute. The members of maps count one by one. Lists and sets are single values.

import { attribute, isSame } from "../items/values.js";

/** @typedef {import("../items/values.js").Item} Item */
/** @typedef {import("../items/values.js").Value} Value */
/** @typedef {{path: string, before?: Value, after?: Value}} Difference `path` has the form that `PatchItem` and `undo --attribute` take. */

/**
 * A name as a part of a path.
 * @param {string} name
 */
export function segment(name) {
  return /^[A-Za-z_]\w*$/.test(name) ? name : `"${name.replaceAll('"', '""')}"`;
}

/**
 * @param {Item} old
 * @param {Item} item
 * @param {string} [prefix]
 * @returns {Difference[]}
 */
export function differencesOf(old, item, prefix = "") {
  return [...new Set([...Object.keys(old), ...Object.keys(item)])].sort().flatMap((name) => {
    const [path, before, after] = [prefix + segment(name), attribute(old, name), attribute(item, name)];
    if (before?.M && after?.M) return differencesOf(before.M, after.M, `${path}.`);
    return isSame(before, after) ? [] : [{ path, before, after }];
  });
}
