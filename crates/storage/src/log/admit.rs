//! Checks that records fit the current state of the log, before anything is written.

use std::collections::BTreeMap;

use model::ShardId;

use super::index::Index;
use super::record::{ENTRY_LEN, HEADER_LEN, Point};
use super::{LogError, Record};

/// Maximum size of one batch in bytes.
pub(super) const MAX_BATCH_BYTES: u64 = 1 << 30;

/// Checks a batch record by record, each against the state after the previous ones. Returns the
/// approximate size of the batch in bytes.
///
/// It refuses entries that are not contiguous, that leave a gap after the last entry, or that are
/// at or before the point. It also refuses indexes near the end of the number range, and batches
/// that are too large.
pub(super) fn admit(index: &Index, records: &[Record]) -> Result<u64, LogError> {
    // Point and last index of the groups that the batch has changed so far.
    let mut touched: BTreeMap<ShardId, (Point, u64)> = BTreeMap::new();
    let mut bytes = 0u64;
    for record in records {
        let group = record.group();
        let refused = |detail: String| LogError::Refused { group, detail };
        let (point, last) = touched.entry(group).or_insert_with(|| {
            index
                .groups
                .get(&group)
                .map_or(((0, 0), 0), |g| (g.point(), g.last()))
        });
        bytes += HEADER_LEN as u64 + 32;
        match record {
            Record::Append { entries, .. } => {
                let Some(first) = entries.first() else {
                    continue;
                };
                if first.index <= point.0 || first.index > *last + 1 {
                    return Err(refused(format!(
                        "entries from {} on don't fit between point {} and last entry {last}",
                        first.index, point.0
                    )));
                }
                for (entry, expected) in entries.iter().zip(first.index..) {
                    if entry.index != expected {
                        return Err(refused(format!(
                            "found entry {} instead of {expected}",
                            entry.index
                        )));
                    }
                    bytes += (ENTRY_LEN + entry.payload.len()) as u64;
                }
                *last = first.index + entries.len() as u64 - 1;
            }
            Record::Purge { index, term, .. } | Record::Reset { index, term, .. } => {
                // Leaves room for more entries than will ever be appended.
                if *index > u64::MAX / 2 {
                    return Err(refused(format!("index {index} is out of range")));
                }
                let reset = matches!(record, Record::Reset { .. });
                if reset || *index >= point.0 {
                    *point = (*index, *term);
                    *last = if reset { *index } else { (*last).max(*index) };
                }
            }
            Record::Forget { .. } => {
                (*point, *last) = ((0, 0), 0);
            }
            Record::HardState { .. } => {}
        }
        if bytes > MAX_BATCH_BYTES {
            return Err(refused("the batch is too large".to_owned()));
        }
    }
    Ok(bytes)
}
