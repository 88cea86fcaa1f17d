//! Divides a merge into ranges of keys, and gives each a thread.
//!
//! All entries of a key are in one range, and all ranges decide by the same version. So their tables
//! have the entries of an undivided merge. If one range stops, all stop, and no new file stays.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;

use super::drops::Keys;
use super::error::Stop;
use super::format::Table;
use super::shortcuts::after;
use super::{Shared, in_background};
use crate::state::StoreError;

/// A part of a merge.
pub(super) struct Range {
    pub(super) keys: Keys,
    /// Ascending keys, each with about as many bytes as the range reads up to it.
    marks: Vec<(Bytes, u64)>,
}

impl Range {
    pub(super) fn bytes(&self) -> u64 {
        self.marks.last().map_or(0, |it| it.1)
    }

    pub(super) fn bytes_before(&self, key: &[u8]) -> u64 {
        let passed = &self.marks[..self.marks.partition_point(|it| *it.0 < *key)];
        passed.last().map_or(0, |it| it.1)
    }
}

/// At most so many ranges of similar sizes, which cover the tables without a gap. Reads no file.
pub(super) fn divide(tables: &[Arc<Table>], count: usize) -> Vec<Range> {
    let start = tables.iter().map(|it| &it.keys.start).min().cloned();
    let end = tables.iter().map(|it| &it.keys.end).max().cloned();
    let mut rest = start.unwrap_or_default()..end.unwrap_or_default();
    let mut sections: Vec<_> = tables.iter().flat_map(|it| it.sections()).collect();
    sections.sort();
    let mut left: u64 = sections.iter().map(|it| it.1).sum();
    let (mut ranges, mut marks, mut filled) = (Vec::new(), Vec::new(), 0);
    for (key, bytes) in sections {
        filled += bytes;
        marks.push((key.clone(), filled));
        let open = count.saturating_sub(ranges.len()) as u64;
        if open > 1
            && filled * open >= left
            && filled < left
            && rest.start < *key
            && *key < rest.end
        {
            let next = if mutant!(BoundaryKeyLost) {
                after(key).into()
            } else {
                key.clone()
            };
            let keys = std::mem::replace(&mut rest.start, next)..key.clone();
            ranges.push(Range {
                keys,
                marks: std::mem::take(&mut marks),
            });
            left -= std::mem::take(&mut filled);
        }
    }
    ranges.push(Range { keys: rest, marks });
    ranges
}

/// The new tables of a range.
pub(super) type Outcome = Result<Vec<Arc<Table>>, Stop>;

impl Shared {
    /// Into how many ranges a merge of so many bytes and runs is divided.
    pub(super) fn ranges_for(&self, bytes: u64, runs: usize) -> usize {
        if self.is_short(&self.writer.lock()) || self.has_slow_syncs.load(Relaxed) {
            return 1;
        }
        let by_size = usize::try_from(bytes / self.options.least_range_bytes).unwrap_or(usize::MAX);
        // A range opens one file of each run, and its new table twice.
        let by_files = self.options.open_files / 2 / (runs + 2);
        self.options.merge_threads.min(by_size).min(by_files).max(1)
    }

    /// Calls `write` for each range, which must stop once its flag is set. Returns all tables in order.
    pub(super) fn write_ranges(
        &self,
        ranges: &[Range],
        write: impl Fn(&Range, &AtomicBool) -> Outcome + Sync,
    ) -> Outcome {
        let is_abandoned = AtomicBool::default();
        let guarded = |range| {
            let panicked = |_| {
                Err(Stop::Failed(StoreError::Failed(
                    "a merge has panicked".into(),
                )))
            };
            let outcome = catch_unwind(AssertUnwindSafe(|| write(range, &is_abandoned)));
            outcome
                .unwrap_or_else(panicked)
                .inspect_err(|_| is_abandoned.store(true, Relaxed))
        };
        let outcomes: Vec<_> = std::thread::scope(|scope| {
            let start = |(number, range)| {
                let thread = std::thread::Builder::new().name(format!("state-merge-{number}"));
                let spawn = || {
                    thread
                        .spawn_scoped(scope, in_background(move || guarded(range)))
                        .ok()
                };
                (number > 0 && self.has_threads.load(Relaxed))
                    .then(spawn)
                    .flatten()
            };
            let threads: Vec<_> = ranges.iter().enumerate().map(start).collect();
            let outcomes = threads
                .into_iter()
                .zip(ranges)
                .map(|(thread, range)| match thread {
                    Some(thread) => {
                        pulse::unwatched(|| thread.join()).unwrap_or(Err(Stop::Interrupted))
                    }
                    None => guarded(range),
                });
            outcomes.collect()
        });
        let (mut tables, mut stop) = (Vec::new(), None);
        for outcome in outcomes {
            match (outcome, &stop) {
                (Ok(written), _) => tables.extend(written),
                // The gravest reason counts.
                (Err(_), Some(Stop::Failed(_))) | (Err(Stop::Interrupted), Some(_)) => {}
                (Err(reason), _) => stop = Some(reason),
            }
        }
        match stop.filter(|_| !mutant!(FailedRangeIgnored) || tables.is_empty()) {
            None => Ok(tables),
            Some(stop) => {
                for table in tables.iter().filter(|_| !mutant!(FinishedRangeStays)) {
                    table.remove_on_drop();
                }
                Err(stop)
            }
        }
    }
}

#[cfg(test)]
mod tests;
