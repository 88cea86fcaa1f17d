// Compares two images of an item by attribute. The members of maps count one by one. Lists and sets are single values.

import { attribute, isSame } from "../items/values.js";

/** @typedef {import("../items/values.js").Item} Item */
/** @typedef {import("../items/values.js").Value} Value */
/** @typedef {{path: string, before?: Value, after?: Value}} Difference `path` has the form that `PatchItem` and `undo --attribute` take. */

/** The limits of `Paths` in `PatchItem`. */
const MOST_PATHS = 4096;
const MOST_PATHS_BYTES = 128 * 1024;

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

/**
 * The members with which `PatchItem` writes these differences of two images. If no request can list them, the images lose all other differences.
 * @param {Item} expected
 * @param {Item} wanted
 * @param {string[]} paths
 */
export function patchOf(expected, wanted, paths) {
  if (paths.length <= MOST_PATHS && new Blob(paths).size <= MOST_PATHS_BYTES) return { Paths: paths, ExpectedItem: expected, Item: wanted };
  const chosen = new Set(paths);
  return { ExpectedItem: partsAt(chosen, expected, wanted), Item: partsAt(chosen, wanted, expected) };
}

/**
 * The values of an image at these paths, and the maps that the other image has too.
 * @param {Set<string>} paths
 * @param {Item} image
 * @param {Item} other
 * @param {string} [prefix]
 * @returns {Item}
 */
function partsAt(paths, image, other, prefix = "") {
  const parts = Object.entries(image).flatMap(([name, value]) => {
    const path = prefix + segment(name);
    const otherMap = attribute(other, name)?.M;
    if (value.M && otherMap) return [[name, { M: partsAt(paths, value.M, otherMap, `${path}.`) }]];
    return paths.has(path) ? [[name, value]] : [];
  });
  return Object.fromEntries(parts);
}
