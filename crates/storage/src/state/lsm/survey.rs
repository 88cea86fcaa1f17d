//! Estimates the dead bytes of a table.
//!
//! A *survey* takes keys from all parts of the file, and looks whether they are still alive. That
//! finds garbage of any origin, and needs no count that a crash could lose.

use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::drops::Keys;
use super::format::{Entry, Probe, SeqNo, Table};
use super::plan::Kind;
use super::shortcuts::after;
use super::version::Version;
use crate::state::StoreError;

const SAMPLES: u64 = 64;

/// Bytes of a table that no new view sees.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Dead {
    /// Deleted, dropped, or replaced by less than half their size.
    pub(super) deleted: u64,
    /// Also those that are replaced by about as much, which will cause a merge.
    pub(super) all: u64,
}

/// What a rewrite frees now, and what it frees after a flush.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Survey {
    pub(super) now: Dead,
    pub(super) flushed: Dead,
}

/// A number below `end` that follows no pattern of the keys. It is the same in each survey of a
/// table, or chance would at last make every table seem worth a rewrite.
fn scattered(table: &Table, number: u64, end: u64) -> u64 {
    xxh3_64_with_seed(&number.to_le_bytes(), table.listed.id) % end.max(1)
}

/// The blocks at one position in each of `SAMPLES` equal parts of a table.
fn sampled_blocks(table: &Table) -> Result<Vec<Keys>, StoreError> {
    let len = table.entry_bytes();
    let mut positions = (0..SAMPLES)
        .map(|it| (it * len + scattered(table, it, len)) / SAMPLES)
        .peekable();
    let (mut blocks, mut before) = (Vec::new(), None);
    table.blocks(|last, end| {
        while positions.next_if(|it| *it < end).is_some() {
            let start = before.as_deref().map_or_default(after);
            blocks.push(last.clone().min(start.into())..after(&last).into());
        }
        before = Some(last);
    })?;
    Ok(blocks)
}

impl Survey {
    /// What can't be read counts as alive. The check learns of the error from the table.
    pub(super) fn of(version: &Version, run: usize, table: &Arc<Table>) -> Self {
        let mut survey = Self::default();
        for (number, block) in (SAMPLES..).zip(sampled_blocks(table).unwrap_or_default()) {
            stint::give_way();
            let entries: Vec<Entry> = Arc::clone(table)
                .range(block)
                .map_while(Result::ok)
                .collect();
            let (position, mut end) = (
                scattered(table, number, entries.iter().map(Entry::bytes).sum()),
                0,
            );
            let sample = entries.iter().find(|it| {
                end += it.bytes();
                position < end
            });
            if let Some(entry) = sample {
                survey.add(version, run, entry, table.bytes.div_ceil(SAMPLES));
            }
        }
        survey
    }

    fn add(&mut self, version: &Version, run: usize, own: &Entry, bytes: u64) {
        let (key, newer_runs) = (&own.key[..], &version.tree.runs[run + 1..]);
        let is_needed = version.needs(own, run, Kind::Rewrite).unwrap_or(true);
        let probe = Probe::new(key);
        let in_tables = (!is_needed).then(|| version.in_runs(newer_runs, probe).ok()??.value);
        let in_memory = version.in_memtables(probe, SeqNo::MAX).map(|it| it.value);
        let anywhere = in_memory.or(in_tables.clone());
        for (dead, successor) in [(&mut self.now, in_tables), (&mut self.flushed, anywhere)] {
            let Some(value) = successor else { continue };
            dead.all += bytes;
            if value.is_none_or(|it| 2 * ((key.len() + it.len()) as u64) < own.bytes()) {
                dead.deleted += bytes;
            }
        }
    }
}
