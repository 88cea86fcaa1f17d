// How a data node uses its disk and its cache, in words.

import { bytes, short } from "./format.js";

/** Stands for a ratio or a time of which there was no case. */
const NONE = "–";

/** @typedef {import("./api.js").Storage} Storage */

/** @type {(part: number, whole: number, show: (ratio: number) => string) => string} */
const ratio = (part, whole, show) => (whole > 0 ? show(part / whole) : NONE);
const times = (/** @type {number} */ value) => `${short(value)} ×`;

/**
 * The figures of a node's tile.
 * @type {{name: string, meaning: string, of: (storage: Storage) => string}[]}
 */
export const STORAGE_FIGURES = [
  {
    name: "Disk writes",
    meaning: "Log, journal, flushes and compaction, in the last 10 s",
    of: (it) => ratio(it.recent_written_bytes, it.recent_millis / 1000, (rate) => `${bytes(Math.round(rate))}/s`),
  },
  {
    name: "Amplification",
    meaning: "Bytes written to disk for each byte stored, since the node's start",
    of: (it) => ratio(it.written_bytes, it.received_bytes, times),
  },
  {
    name: "Compression",
    meaning: "How much smaller flushes have made the data, since the node's start",
    of: (it) => ratio(it.flushed_plain_bytes, it.flushed_bytes, times),
  },
  {
    name: "Cache hits",
    meaning: "Look-ups that the cache of items has answered, in the last 10 s",
    of: (it) => ratio(it.recent_cache_hits, it.recent_cache_hits + it.recent_cache_misses, (share) => `${short(100 * share)} %`),
  },
  {
    name: "Disk reads",
    meaning: "Look-ups that have waited for the disk, in the last 10 s",
    of: (it) => ratio(it.recent_disk_reads, it.recent_millis / 1000, (rate) => `${short(rate)}/s`),
  },
  {
    name: "Read time",
    meaning: "The median time of those reads from disk",
    of: (it) => (it.recent_disk_reads > 0 ? `${short(it.recent_disk_read_micros / 1000)} ms` : NONE),
  },
  {
    name: "To compact",
    meaning: "Flushed files that wait for compaction",
    of: (it) => bytes(it.compaction_backlog_bytes),
  },
];
