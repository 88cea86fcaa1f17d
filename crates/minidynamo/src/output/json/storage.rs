//! How a data node uses its disk and its cache.

use api::v1::StorageStatus;
use serde::Serialize;

/// See [`StorageStatus`] for the fields.
#[derive(Serialize)]
pub(super) struct Storage<'a> {
    received_bytes: u64,
    written_bytes: u64,
    flushed_bytes: u64,
    flushed_plain_bytes: u64,
    compaction_backlog_bytes: u64,
    recent_millis: u64,
    recent_written_bytes: u64,
    recent_cache_hits: u64,
    recent_cache_misses: u64,
    recent_disk_reads: u64,
    recent_disk_read_micros: u64,
    limits: &'a [String],
}

impl<'a> From<&'a StorageStatus> for Storage<'a> {
    fn from(status: &'a StorageStatus) -> Self {
        Self {
            received_bytes: status.received_bytes,
            written_bytes: status.written_bytes,
            flushed_bytes: status.flushed_bytes,
            flushed_plain_bytes: status.flushed_plain_bytes,
            compaction_backlog_bytes: status.compaction_backlog_bytes,
            recent_millis: status.recent_millis,
            recent_written_bytes: status.recent_written_bytes,
            recent_cache_hits: status.recent_cache_hits,
            recent_cache_misses: status.recent_cache_misses,
            recent_disk_reads: status.recent_disk_reads,
            recent_disk_read_micros: status.recent_disk_read_micros,
            limits: &status.limits,
        }
    }
}
