// Turns the counters of /metrics into rates and percentiles.

import { request } from "./api.js";

/** @typedef {"reads" | "writes" | "failed" | "refused"} Counter */
/** @typedef {{time: number, counts: Record<Counter, number>, buckets: Map<number, number>}} Reading */
/** @typedef {Record<Counter | "time" | "p50" | "p99", number>} Point Rates a second and milliseconds, or NaN. */

/** How far the charts look back, in milliseconds. */
export const SPAN = 180_000;
/** Readings that are further apart leave a gap in the lines. */
const GAP = 5000;

const WRITES = new Set(["put", "update", "delete", "transact_write"]);
/** The outcomes that a client has caused. */
const REFUSALS = new Set([
  "cancelled",
  "CONDITION_FAILED",
  "IDEMPOTENCY_MISMATCH",
  "INVALID_REQUEST",
  "PERMISSION_DENIED",
  "TABLE_NOT_FOUND",
  "TRANSACTION_CANCELLED",
  "TRANSACTION_CONFLICT",
  "UNAUTHENTICATED",
]);
const REQUESTS = /^minidynamo_requests_total\{.*operation="(\w+)",outcome="(\w+)"\} (\d+)$/gm;
const BUCKETS = /^minidynamo_request_seconds_bucket\{.*le="([^"]+)"\} (\d+)$/gm;

/**
 * @param {string} text
 * @param {number} time
 * @returns {Reading}
 */
export function parse(text, time) {
  const counts = { reads: 0, writes: 0, failed: 0, refused: 0 };
  const buckets = new Map();
  for (const [, operation, outcome, count] of text.matchAll(REQUESTS)) {
    if (operation !== "refused") counts[WRITES.has(operation) ? "writes" : "reads"] += Number(count);
    if (outcome !== "ok") counts[REFUSALS.has(outcome) ? "refused" : "failed"] += Number(count);
  }
  for (const [, bound, count] of text.matchAll(BUCKETS)) {
    const millis = bound === "+Inf" ? Infinity : Number(bound) * 1000;
    buckets.set(millis, (buckets.get(millis) ?? 0) + Number(count));
  }
  return { time, counts, buckets };
}

/**
 * What happened between two readings.
 * @param {Reading} first
 * @param {Reading} last
 * @returns {Point}
 */
export function between(first, last) {
  // Counters begin again when the router restarts.
  const rate = (/** @type {Counter} */ name) => (1000 * Math.max(last.counts[name] - first.counts[name], 0)) / (last.time - first.time);
  const buckets = [...last.buckets].map(([bound, count]) => [bound, count - (first.buckets.get(bound) ?? 0)]);
  return {
    time: last.time,
    reads: rate("reads"),
    writes: rate("writes"),
    failed: rate("failed"),
    refused: rate("refused"),
    p50: percentile(buckets, 0.5),
    p99: percentile(buckets, 0.99),
  };
}

/**
 * Interpolates within a bucket, as Prometheus does.
 * @param {number[][]} buckets Upper bounds in rising order, each with the number of requests up to it.
 * @param {number} share
 */
function percentile(buckets, share) {
  const rank = share * (buckets.at(-1)?.[1] ?? 0);
  if (rank <= 0) return NaN;
  const position = buckets.findIndex(([, count]) => count >= rank);
  const [[low, below], [high, upTo]] = [buckets[position - 1] ?? [0, 0], buckets[position]];
  return high === Infinity ? low : low + ((high - low) * (rank - below)) / (upTo - below);
}

/** @type {Point[]} */
let points = [];
/** @type {Reading | undefined} */
let previous;

/** Reads the metrics, and returns the points of the last `SPAN`. */
export async function sample() {
  const reading = parse(await request("metrics"), Date.now());
  if (previous && reading.time - previous.time > GAP) points.push({ time: reading.time, reads: NaN, writes: NaN, failed: NaN, refused: NaN, p50: NaN, p99: NaN });
  else if (previous && reading.time > previous.time) points.push(between(previous, reading));
  previous = reading;
  points = points.filter((point) => point.time >= reading.time - SPAN);
  return points;
}
