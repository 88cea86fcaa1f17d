// How a data node uses its disk and its cache, in words.

import { bytes, short } from "./format.js";

/** Stands for a ratio or a time of which there was no case. */
const NONE = "–";

/**
 * The figures of a node's tile, each with its name, its value and its meaning.
 * @param {import("./api.js").Storage} storage
 * @returns {[string, string, string][]}
 */
export function storageFigures(storage) {
  /** @type {(part: number, whole: number, show: (ratio: number) => string) => string} */
  const ratio = (part, whole, show) => (whole > 0 ? show(part / whole) : NONE);
  const times = (/** @type {number} */ value) => `${short(value)} ×`;
  const seconds = storage.recent_millis / 1000;
  const { recent_cache_hits: hits, recent_cache_misses: misses, recent_disk_reads: reads } = storage;
  return [
    ["Disk writes", ratio(storage.recent_written_bytes, seconds, (it) => `${bytes(Math.round(it))}/s`), "Log, journal, flushes and compaction, in the last 10 s"],
    ["Amplification", ratio(storage.written_bytes, storage.received_bytes, times), "Bytes written to disk for each byte stored, since the node's start"],
    ["Compression", ratio(storage.flushed_plain_bytes, storage.flushed_bytes, times), "How much smaller flushes have made the data, since the node's start"],
    ["Cache hits", ratio(hits, hits + misses, (it) => `${short(100 * it)} %`), "Look-ups that the cache of items has answered, in the last 10 s"],
    ["Disk reads", ratio(reads, seconds, (it) => `${short(it)}/s`), "Look-ups that have waited for the disk, in the last 10 s"],
    ["Read time", reads > 0 ? `${short(storage.recent_disk_read_micros / 1000)} ms` : NONE, "The median time of those reads from disk"],
    ["To compact", bytes(storage.compaction_backlog_bytes), "Flushed files that wait for compaction"],
  ];
}
