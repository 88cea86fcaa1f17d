//! Tracks how much of each segment is still needed.

use std::collections::BTreeMap;

/// For each segment: the number of needed records and their total size.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Usage {
    segments: BTreeMap<u64, (u64, u64)>,
    bytes: u64,
}

impl Usage {
    /// Adds one needed record.
    pub(super) fn add(&mut self, segment: u64, len: u64) {
        let (records, bytes) = self.segments.entry(segment).or_default();
        *records += 1;
        *bytes += len;
        self.bytes += len;
    }

    /// Removes one needed record.
    pub(super) fn release(&mut self, segment: u64, len: u64) {
        if let Some((records, bytes)) = self.segments.get_mut(&segment) {
            *records = records.saturating_sub(1);
            *bytes = bytes.saturating_sub(len);
            self.bytes = self.bytes.saturating_sub(len);
            if *records == 0 {
                self.segments.remove(&segment);
            }
        }
    }

    /// The oldest segment that is needed.
    pub(super) fn oldest(&self) -> Option<u64> {
        self.segments.keys().next().copied()
    }

    /// The number of needed records in this segment.
    pub(super) fn records(&self, segment: u64) -> u64 {
        self.segments
            .get(&segment)
            .map_or(0, |(records, _)| *records)
    }

    /// Total size of the needed records in this segment.
    pub(super) fn bytes_in(&self, segment: u64) -> u64 {
        self.segments.get(&segment).map_or(0, |(_, bytes)| *bytes)
    }

    /// Total size of the needed records in all segments.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }
}
