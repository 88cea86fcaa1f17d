// Follows the router's history of rates and percentiles.

import { request } from "./api.js";

/** @typedef {"reads" | "writes" | "failed" | "refused" | "p50" | "p99"} Figure Rates a second, and milliseconds. */
/** @typedef {Record<Figure, number | null> & {time: number}} Point */

/**
 * How far the charts can look back, in milliseconds.
 * @type {Record<string, number>}
 */
export const SPANS = { "5 minutes": 300_000, "1 hour": 3_600_000 };

/**
 * The two kinds of errors, in every view.
 * @type {[string, string][]}
 */
export const ERROR_TERMS = [
  ["Failed", "Requests that the cluster has not served, as without a leader, or that it has throttled"],
  ["Refused", "Requests with an error that the client has caused, such as an invalid value or a false condition"],
];

/** @type {Point[]} */
let points = [];

/** Fetches the new points, and returns those of the last hour. */
export async function sample() {
  // The router sends the page's last point again. So an empty answer is from a new process, which knows no present figures yet.
  const after = points.length > 0 ? points[points.length - 1].time - 1 : 0;
  /** @type {Point[]} */
  const added = JSON.parse(await request(`history/${after}`)).points;
  if (added.length === 0) return [];
  const oldest = added[added.length - 1].time - SPANS["1 hour"];
  // After a restart, the router's clock may be behind the points that the page has.
  points = [...points.filter(({ time }) => time >= oldest && time < added[0].time), ...added];
  return points;
}
