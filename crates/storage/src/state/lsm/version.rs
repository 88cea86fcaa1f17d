//! A *version* is all that a read needs: the memtables, the tables and the drops of one moment.
//!
//! It never changes, except that writes go to its active memtable. A flush or a merge builds the next one,
//! so readers never wait for them.

use std::sync::Arc;

use bytes::Bytes;

use super::drops::{Drops, Keys, common, overlapping};
use super::first_filter::KeyBits;
use super::format::{Entries, Entry, Memtable, Probe, Reach, Revision, SeqNo, Table, directed};
use crate::keys::{Marker, contains};
use crate::state::StoreError;

#[derive(Clone, Default)]
pub(super) struct Version {
    pub(super) active: Arc<Memtable>,
    /// The memtable that is being flushed.
    pub(super) sealed: Option<Arc<Memtable>>,
    pub(super) tree: Arc<Tree>,
    pub(super) drops: Arc<Drops>,
}

/// Tables whose keys ascend and don't overlap.
pub(super) type Run = Vec<Arc<Table>>;

#[derive(Clone, Default)]
pub(super) struct Tree {
    /// The oldest is first. Of two entries of a key, the newer one is in the later run.
    pub(super) runs: Vec<Run>,
    /// So many runs are each a lower level. The others are the first level.
    pub(super) levels: usize,
    pub(super) holes: Vec<Hole>,
    /// The tables have all batches up to this one.
    pub(super) flushed: Option<SeqNo>,
    /// The oldest journal with later batches.
    pub(super) journal: u64,
    /// It has all keys of the first level, but not those of holes.
    pub(super) first_filter: Option<Arc<KeyBits>>,
}

/// Keys that a damaged table may have, and that its rewrite could not read. The table stays outside
/// the runs, and reads ask it too. So a lost deletion uncovers nothing, its filter lets the gets of
/// other keys pass, and a block that recovers is read again.
#[derive(Clone)]
pub(super) struct Hole {
    pub(super) table: Arc<Table>,
    pub(super) keys: Keys,
}

/// The table of a run that may have a key.
pub(super) fn table_at<'a>(run: &'a Run, key: &[u8]) -> Option<&'a Arc<Table>> {
    let next = run.get(run.partition_point(|it| *it.keys.end <= *key));
    next.filter(|it| *it.keys.start <= *key)
}

fn tables_in<'a>(run: &'a Run, keys: &Keys) -> &'a [Arc<Table>] {
    &run[overlapping(run, |it| &it.keys, keys)]
}

impl Tree {
    /// The tables in the runs.
    pub(super) fn tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.runs.iter().flatten()
    }

    /// Each with its run and its position there.
    pub(super) fn places(&self) -> impl Iterator<Item = (usize, usize, &Arc<Table>)> {
        let runs = self.runs.iter().enumerate();
        runs.flat_map(|(run, tables)| tables.iter().enumerate().map(move |(at, it)| (run, at, it)))
    }

    /// Also those of holes, which may repeat.
    pub(super) fn needed_tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.tables().chain(self.holes.iter().map(|it| &it.table))
    }

    pub(super) fn tables_in(&self, keys: &Keys) -> impl Iterator<Item = &Arc<Table>> {
        self.runs.iter().flat_map(|run| tables_in(run, keys))
    }

    pub(super) fn bytes(&self) -> u64 {
        self.tables().map(|it| it.bytes).sum()
    }

    pub(super) fn first_level(&self) -> &[Run] {
        &self.runs[self.levels..]
    }

    /// The runs that may have a key.
    fn runs_for(&self, probe: Probe<'_>) -> &[Run] {
        match &self.first_filter {
            Some(filter) if !filter.may_have(probe) => &self.runs[..self.levels],
            _ => &self.runs,
        }
    }

    /// Checks a change that should replace exactly the tables `gone` of `old` by `new`.
    pub(super) fn check_change(
        &self,
        old: &Self,
        gone: &[Arc<Table>],
        new: &[Arc<Table>],
    ) -> Result<(), &'static str> {
        let ids = |tree: &Self, more: &[Arc<Table>]| {
            let mut ids: Vec<_> = tree.tables().chain(more).map(|it| it.listed.id).collect();
            ids.sort_unstable();
            ids
        };
        if ids(self, gone) != ids(old, new) {
            return Err("it replaces other tables than those that were read");
        }
        // A store that an earlier release has left in disorder must still open.
        if !self.is_in_order() && old.is_in_order() {
            return Err("the tables of a run overlap, or don't ascend");
        }
        Ok(())
    }

    fn is_in_order(&self) -> bool {
        let mut runs = self.runs.iter();
        runs.all(|run| run.is_sorted_by(|one, next| one.keys.end <= next.keys.start))
    }

    pub(super) fn holes_at(&self, key: &[u8]) -> impl Iterator<Item = &Hole> {
        self.holes.iter().filter(move |it| contains(&it.keys, key))
    }
}

impl Version {
    fn memtables(&self) -> impl Iterator<Item = &Arc<Memtable>> {
        std::iter::once(&self.active).chain(&self.sealed)
    }

    /// The parts of a range in which a table's entries count.
    pub(super) fn visible(&self, table: &Table, keys: &Keys) -> Vec<Keys> {
        self.drops
            .visible(common(&table.keys, keys), table.listed.applied)
    }

    /// Whether drops hide all of a table.
    pub(super) fn is_hidden(&self, table: &Table) -> bool {
        self.drops.hides(&table.keys.start, table.listed.applied)
            && self.visible(table, &table.keys).is_empty()
    }

    pub(super) fn get(
        &self,
        key: &[u8],
        view: SeqNo,
        reach: Reach,
    ) -> Result<Option<Bytes>, StoreError> {
        let probe = Probe::within(key, reach);
        if let Some(found) = self.in_memtables(probe, view) {
            return Ok(found.value.filter(|_| !self.drops.hides(key, found.seqno)));
        }
        let mut found = self.in_runs(self.tree.runs_for(probe), probe)?;
        for Hole { table, .. } in self.tree.holes_at(key).filter(|_| !mutant!(HoleNotAsked)) {
            if found
                .as_ref()
                .is_none_or(|it| it.seqno < table.newest_seqno())
            {
                let both = found.into_iter().chain(self.in_table(table, probe)?);
                found = both.max_by_key(|it| it.seqno);
            }
        }
        Ok(found.and_then(|it| it.value))
    }

    pub(super) fn in_memtables(&self, probe: Probe<'_>, view: SeqNo) -> Option<Revision> {
        self.memtables().find_map(|it| it.get(probe, view))
    }

    /// The newest entry of a key in some runs.
    pub(super) fn in_runs(
        &self,
        runs: &[Run],
        probe: Probe<'_>,
    ) -> Result<Option<Entry>, StoreError> {
        let mut tables = runs.iter().rev().filter_map(|run| table_at(run, probe.key));
        tables
            .find_map(|it| self.in_table(it, probe).transpose())
            .transpose()
    }

    fn in_table(&self, table: &Arc<Table>, probe: Probe<'_>) -> Result<Option<Entry>, StoreError> {
        if self.drops.hides(probe.key, table.listed.applied) {
            return Ok(None);
        }
        table.get(probe)
    }

    /// The entries that a view sees in a range, which must not be empty: one source for each
    /// memtable, run and hole that may have some. They keep only the tables of that range.
    ///
    /// Also returns how many of them are runs of the first level.
    pub(super) fn sources(
        &self,
        keys: &Keys,
        view: SeqNo,
        is_backward: bool,
        reach: Reach,
    ) -> (Vec<Entries<'static>>, u64) {
        let mut sources: Vec<Entries<'static>> = Vec::with_capacity(self.tree.runs.len() + 2);
        let drops = Some(&self.drops).filter(|it| it.overlap(keys));
        for memtable in self.memtables() {
            let seen = memtable.range(keys, view, is_backward);
            let drops = drops.cloned();
            // A scan counts the dropped entries too, so that it learns to jump over them.
            sources.push(Box::new(seen.map(move |it| match &drops {
                Some(drops) if drops.hides(&it.key, it.seqno) => Ok(Entry::void(it.key)),
                _ => Ok(it),
            })));
        }
        // A probe may read files at once. A scan without a view opens many ranges of one key.
        let is_one_key = keys.end.strip_suffix(&[0]) == Some(&keys.start[..]);
        let partition = Marker::of_range(&keys.start, &keys.end).filter(|_| !is_one_key);
        let probe = |key| Probe::within(key, reach);
        let probes = partition
            .as_ref()
            .map(|(marker, bare)| (probe(marker.key()), bare.map(probe)));
        let mut seeks = 0;
        for (number, run) in self.tree.runs.iter().enumerate() {
            // If several tables overlap a partition, each of them has a key of it.
            sources.push(match (tables_in(run, keys), probes) {
                ([], _) => continue,
                ([table], Some((marker, bare))) if table.lacks_partition(marker, bare) => continue,
                ([table], _) if drops.is_none() => {
                    Arc::clone(table).entries(keys.clone(), is_backward, reach)
                }
                (tables, _) => self.visible_entries(tables, keys, is_backward, reach),
            });
            seeks += u64::from(number >= self.tree.levels);
        }
        for hole in &self.tree.holes {
            for part in self.visible(&hole.table, &common(&hole.keys, keys)) {
                // This entry delays the read until the scan reaches the hole.
                let edge = Entry::void(if is_backward { &part.end } else { &part.start }.clone());
                let entries = Arc::clone(&hole.table).entries(part, is_backward, reach);
                sources.push(Box::new(std::iter::once(Ok(edge)).chain(entries)));
            }
        }
        (sources, seeks)
    }

    fn visible_entries(
        &self,
        tables: &[Arc<Table>],
        keys: &Keys,
        is_backward: bool,
        reach: Reach,
    ) -> Entries<'static> {
        let parts = tables.iter().flat_map(|table| {
            let parts = self.visible(table, keys).into_iter();
            parts.map(|part| (Arc::clone(table), part))
        });
        let parts: Vec<_> = parts.collect();
        let parts = directed(parts.into_iter(), is_backward);
        Box::new(parts.flat_map(move |(table, part)| table.entries(part, is_backward, reach)))
    }
}
