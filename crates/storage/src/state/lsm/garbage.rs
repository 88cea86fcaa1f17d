//! Estimates the dead bytes of each table, and chooses the tables whose rewrite frees space.
//!
//! A deletion is tiny, so sizes alone would never bring it down to the value that it cancels. A
//! *survey* takes keys at even distances in a table, and looks whether they are still alive. That
//! finds garbage of any origin, and needs no count that a crash could lose.
//!
//! A rewrite needs room only for the live part of one table. Once the values are gone, their
//! deletions are garbage too.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use super::format::{Probe, SeqNo, Table};
use super::pending::Pending;
use super::plan::{Kind, MOST_REWRITTEN_BYTES, Merge};
use super::version::{Tree, Version};
use crate::state::StoreError;

const SAMPLES: u64 = 64;
/// A table is rewritten if this fraction of it is deleted.
const DELETED_PART: u64 = 3;
/// While space is short, this fraction is enough, and replaced entries count too.
const SHORT_PART: u64 = 8;
/// With more drops, tables are rewritten so that some end.
pub(super) const MANY_DROPS: usize = 1000;

/// Bytes of a table that no new view sees.
#[derive(Debug, Clone, Copy, Default)]
struct Dead {
    /// Deleted, dropped, or replaced by less than half their size.
    deleted: u64,
    /// Replaced by about as much, which will cause a merge.
    replaced: u64,
}

#[derive(Debug, Clone, Copy)]
struct Survey {
    at: Instant,
    /// See [`Garbage::survey_next`].
    state: u64,
    /// What a rewrite frees now, and what it frees after a flush.
    now: Dead,
    flushed: Dead,
}

/// The last survey of each table, by its id.
#[derive(Default)]
pub(super) struct Garbage(HashMap<u64, Survey>);

/// What [`Garbage::choose`] may spend, and for what gain. Sizes are in bytes.
#[derive(Clone, Copy)]
pub(super) struct Budget {
    pub(super) is_short: bool,
    pub(super) room: u64,
    pub(super) least_gain: u64,
}

impl Dead {
    /// Its bytes, if they are worth the table's rewrite.
    fn gain(self, table: &Table, is_short: bool) -> u64 {
        let all = self.deleted + self.replaced;
        let weighed = if is_short {
            all * SHORT_PART
        } else {
            self.deleted * DELETED_PART
        };
        if weighed >= table.bytes { all } else { 0 }
    }
}

impl Tree {
    /// Each table with its run and its position there. The oldest run is first.
    pub(super) fn places(&self) -> impl Iterator<Item = (usize, usize, &Table)> {
        let runs = self.runs.iter().enumerate();
        runs.flat_map(|(run, tables)| {
            tables
                .iter()
                .enumerate()
                .map(move |(at, it)| (run, at, &**it))
        })
    }
}

impl Garbage {
    /// Renews the oldest survey, unless it is younger than `rest`. `state` changes with each write
    /// and each new list, so that an idle store reads nothing. Returns whether it has renewed one.
    pub(super) fn survey_next(
        &mut self,
        version: &Version,
        pending: &Pending,
        state: u64,
        rest: Duration,
    ) -> bool {
        let (at, tree) = (Instant::now(), &version.tree);
        if self.0.len() > 2 * tree.tables().count() {
            self.0 = tree
                .tables()
                .filter_map(|it| self.0.remove_entry(&it.listed.id))
                .collect();
        }
        let last = |table: &Table| self.0.get(&table.listed.id);
        let is_due =
            |table: &Table| last(table).is_none_or(|it| it.state != state && at - it.at >= rest);
        let due = tree.places().filter(|it| is_due(it.2) && it.2.is_sound());
        let Some((run, _, table)) = due.min_by_key(|it| last(it.2).map(|it| it.at)) else {
            return false;
        };
        let (now, flushed) = (Dead::default(), Dead::default());
        let mut survey = Survey {
            at,
            state,
            now,
            flushed,
        };
        // What can't be read counts as alive. The check learns of the error from the table.
        for (key, bytes) in table.samples(SAMPLES).unwrap_or_default() {
            stint::give_way();
            let _ = survey.add(version, pending, (run, table), Probe::new(&key), bytes);
        }
        self.0.insert(table.listed.id, survey);
        true
    }

    fn of<'a>(&'a self, tree: &'a Tree) -> impl Iterator<Item = (&'a Table, &'a Survey)> {
        tree.tables()
            .filter_map(|it| Some((&**it, self.0.get(&it.listed.id)?)))
    }

    pub(super) fn bytes(&self, tree: &Tree) -> u64 {
        self.of(tree)
            .map(|(_, it)| it.flushed.deleted + it.flushed.replaced)
            .sum()
    }

    /// How many more bytes rewrites would free if the memtables were flushed.
    pub(super) fn gain_of_flush(&self, tree: &Tree, is_short: bool) -> u64 {
        let waiting = self
            .of(tree)
            .filter(|(table, it)| it.flushed.gain(table, is_short) > 0);
        let all = |it: Dead| it.deleted + it.replaced;
        waiting
            .map(|(_, it)| all(it.flushed).saturating_sub(all(it.now)))
            .sum()
    }

    /// Call it when the memtables are about to be flushed.
    pub(super) fn expect_flush(&mut self) {
        self.0.retain(|_, it| {
            it.flushed.deleted + it.flushed.replaced == it.now.deleted + it.now.replaced
        });
    }

    /// The most useful rewrite that fits.
    pub(super) fn choose(&self, version: &Version, budget: Budget) -> Option<Merge> {
        let (tree, drops) = (&version.tree, &version.drops);
        let gain = |table: &Table| {
            self.0
                .get(&table.listed.id)
                .map_or(0, |it| it.now.gain(table, budget.is_short))
        };
        let is_worth = tree.tables().map(|it| gain(it)).sum::<u64>() >= budget.least_gain;
        // Format 2 has no compression. A large store gets it as merges reach its tables.
        let compresses = tree.bytes() < MOST_REWRITTEN_BYTES;
        let is_wanted = |table: &Table| {
            is_worth && gain(table) > 0
                || compresses && !table.is_compressed()
                || drops.open.len() > MANY_DROPS
                    && version.visible(table, &table.keys) != [table.keys.clone()]
        };
        let live = |table: &Table| table.bytes.saturating_sub(gain(table) + SAMPLES);
        let choices = tree.places().filter(|(.., it)| {
            (it.is_damaged() || is_wanted(it) && it.is_sound()) && live(it) <= budget.room
        });
        let best =
            choices.min_by_key(|(.., it)| (!it.is_damaged(), live(it) * 100 / it.bytes.max(1)));
        best.map(|(run, at, _)| Merge::rewrite(run, at))
    }
}

impl Survey {
    fn add(
        &mut self,
        version: &Version,
        pending: &Pending,
        (run, table): (usize, &Table),
        probe: Probe<'_>,
        bytes: u64,
    ) -> Result<(), StoreError> {
        let own = version.in_table(table, probe)?;
        let in_tables = version
            .in_runs(&version.tree.runs[run + 1..], probe)?
            .map(|it| it.value);
        let in_memory = pending
            .get(probe.key, SeqNo::MAX)
            .or_else(|| Some(version.in_memtables(probe.key, SeqNo::MAX)?.value));
        let anywhere = in_memory.or(in_tables.clone());
        for (dead, newer) in [(&mut self.now, in_tables), (&mut self.flushed, anywhere)] {
            match (&own, newer) {
                (Some(own), None)
                    if own.value.is_some() || version.needs(own, run, Kind::Rewrite) => {}
                (Some(own), Some(Some(value)))
                    if 2 * (own.key.len() + value.len()) as u64 >= own.bytes() =>
                {
                    dead.replaced += bytes;
                }
                _ => dead.deleted += bytes,
            }
        }
        Ok(())
    }
}
