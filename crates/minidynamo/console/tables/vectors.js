// Reads the definitions of vector indexes.

import { attribute } from "../items/values.js";

/** @typedef {import("../api.js").VectorIndex} VectorIndex */

/**
 * What the score of each distance function is.
 * @type {Record<string, string>}
 */
export const DISTANCES = { COSINE: "Cosine distance", EUCLIDEAN: "Euclidean distance", DOT_PRODUCT: "Dot product" };

/**
 * The names of the search schema's attributes with this role.
 * @param {VectorIndex} index
 * @param {"HASH" | "INLINE_FILTER"} role
 */
export function schemaOf(index, role) {
  return (index.SearchSchema ?? []).filter((it) => it.SearchSchemaElementType === role).map((it) => it.AttributeName);
}

/**
 * @param {import("../items/values.js").Item} item
 * @param {VectorIndex} index
 * @returns {import("../items/values.js").Value[] | undefined}
 */
export function vectorOf(item, index) {
  return attribute(item, index.VectorAttribute.AttributeName)?.L;
}
