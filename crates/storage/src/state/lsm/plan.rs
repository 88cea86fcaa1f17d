//! Chooses the next merge, as a pure function of the tables and the space.
//!
//! Each flush adds a sorted *run* to the first level. When there are enough, one merge writes them
//! all into the next level, and rewrites that. Further levels pass their excess down, a few tables at a time.
//! A merge costs `1 + lower / upper` bytes for each byte that it brings down. So writes are cheap
//! with many runs, and with levels that grow evenly from the first to the last.
//!
//! Runs cost space, and a scan seeks in all that may have its keys. So a small store, a store that is
//! short of space, and a store with many such seeks merge earlier.

use std::ops::Range;

use super::drops::{Keys, overlapping};
use super::writer::STARVED_RUNS;

/// The first level is merged at a number of runs between these.
pub(super) const LEAST_DUE_RUNS: usize = 4;
const MOST_DUE_RUNS: usize = 16;
/// The second level has at most this many times the size of the first.
const FIRST_RATIO: u64 = 4;
/// Beyond this ratio between further levels, the store adds a level.
const MOST_RATIO: f64 = 8.0;
/// What a byte costs at that ratio. The tables that go down are twice as dense as their level.
const LEVEL_COST: f64 = 1.0 + MOST_RATIO / 2.0;
/// The second level has at most this size, because one merge rewrites it.
pub(super) const MOST_REWRITTEN_BYTES: u64 = 8 << 30;
/// Small runs are joined instead, if going down would rewrite this many times their size.
const WASTEFUL_RATIO: u64 = 16;
/// The second level has about this many tables, unless the last would then have more than many.
const FEW_TABLES: u64 = 8;
const MANY_TABLES: u64 = 512;
/// So many adjacent tables go down together, but at most this fraction of their level. Their merge
/// rewrites fewer bytes beyond its edges, and has work for several threads.
const GROUP_TABLES: usize = 8;
const GROUP_PART: usize = 8;
/// One table goes alone if a group costs this many times as much for each byte.
const DEAR_GROUP: f64 = 1.5;

/// What the choice depends on. Sizes are in bytes.
#[derive(Debug, Clone, Default)]
pub(super) struct Shape<'a> {
    /// As in a [`Tree`](super::version::Tree): the oldest is first.
    pub(super) runs: Vec<Vec<Extent<'a>>>,
    pub(super) levels: usize,
    pub(super) memtable_bytes: u64,
    /// The disk space that the store may use to write less.
    pub(super) spare_bytes: u64,
    /// What one merge may write.
    pub(super) room: u64,
    /// Whether scans have lost more time by the runs than a merge takes.
    pub(super) scans_suffer: bool,
}

/// A table.
#[derive(Debug, Clone, Copy)]
pub(super) struct Extent<'a> {
    pub(super) keys: &'a Keys,
    pub(super) bytes: u64,
    pub(super) is_sound: bool,
}

/// Tables of adjacent runs. Their entries take the place of the first part, which may be empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Merge {
    /// Each is a run, and the positions of tables in it. The oldest run is first.
    pub(super) parts: Vec<(usize, Range<usize>)>,
    pub(super) kind: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Plain,
    /// The oldest runs of the first level become a level of their own.
    NewLevel,
    /// Tables overlap nothing in the next level, and go there as they are.
    Move,
    /// One table loses its garbage, or its damage.
    Rewrite,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Plan {
    pub(super) merge: Option<Merge>,
    /// The size of its new tables.
    pub(super) table_bytes: u64,
    /// The first level is merged at this many runs.
    pub(super) due_runs: usize,
    /// Whether it has that many, and no merge of them fits.
    pub(super) is_postponed: bool,
    /// What the merge reads.
    pub(super) bytes: u64,
    /// How many runs of the first level it takes.
    pub(super) first_runs: usize,
    /// Its share of the work for so many new runs, if each level takes as long.
    pub(super) paid_runs: f64,
    /// What the second level has beyond its target, in runs.
    pub(super) excess_runs: f64,
    /// What the merge adds to that level, or takes from it.
    pub(super) second_gain: f64,
    /// The most that further levels should read to take its runs down.
    pub(super) most_lower_bytes: u64,
}

fn bytes(tables: &[Extent<'_>]) -> u64 {
    tables.iter().map(|it| it.bytes).sum()
}

impl Shape<'_> {
    pub(super) fn plan(&self) -> Plan {
        let sizes: Vec<u64> = self.runs[..self.levels]
            .iter()
            .map(|it| bytes(it))
            .collect();
        let last = sizes.iter().copied().max().unwrap_or(0);
        let affordable = if self.scans_suffer {
            0
        } else {
            (self.spare_bytes / 16).min(last) / self.run_bytes()
        };
        let due_runs = affordable.clamp(LEAST_DUE_RUNS as u64, MOST_DUE_RUNS as u64) as usize;
        let first = self.run_bytes() * due_runs as u64;
        let targets = self.targets(first, last);
        let runs = self.runs.len() - self.levels;
        // The last level is never full. One that the store has outlived has no target, and drains.
        let fullness = |level: usize| match targets.get(level) {
            _ if level == 0 => 0.0,
            Some(target) => sizes[level] as f64 / *target as f64,
            None => 1.0 + sizes[level] as f64 / first as f64,
        };
        let adds_level = self.levels < targets.len();
        let of_first = (runs >= due_runs).then(|| self.of_first_level(adds_level));
        let is_postponed = of_first == Some(None);
        let mut merge = of_first.flatten();
        let mut above = runs as f64 / due_runs as f64;
        if adds_level || runs >= STARVED_RUNS {
            above = f64::MAX;
        }
        // A level that is fuller than the one above goes first, which makes that one's merge cheaper.
        for level in (1..self.levels).rev() {
            if merge.is_some() && fullness(level) <= above {
                break;
            }
            above = fullness(level);
            merge = (above > 1.0)
                .then(|| self.of_level(level))
                .flatten()
                .or(merge);
        }
        let second = targets.last().map_or(first, |it| first.max(*it));
        let run_bytes = self.mean_run_bytes() as f64;
        let work = merge.as_ref().filter(|it| it.kind != Kind::Move);
        let parts = work.map_or(&[][..], |it| &it.parts);
        let first_runs = parts.iter().filter(|it| it.0 >= self.levels).count();
        let carried_runs = match parts {
            [_, (run, at)] if first_runs == 0 => {
                bytes(&self.runs[*run][at.clone()]) as f64 / run_bytes
            }
            _ => first_runs as f64,
        };
        let second_gain = match parts {
            [(run, _), ..] if run + 1 == self.levels => carried_runs,
            [_, (run, _)] if run + 1 == self.levels => -carried_runs,
            _ => 0.0,
        };
        let excess = match sizes[..] {
            [_, .., size] if !adds_level => {
                size.saturating_sub(*targets.get(self.levels - 1).unwrap_or(&0))
            }
            _ => 0,
        };
        Plan {
            bytes: work.map_or(0, |it| self.size(it)),
            merge,
            table_bytes: (second / FEW_TABLES).max(last / MANY_TABLES),
            due_runs,
            is_postponed,
            first_runs,
            paid_runs: carried_runs / self.levels.max(1) as f64,
            excess_runs: excess as f64 / run_bytes,
            second_gain,
            most_lower_bytes: (carried_runs * run_bytes * LEVEL_COST) as u64
                * self.levels.saturating_sub(1) as u64,
        }
    }

    /// Never below the expected size, because a flush for garbage leaves a tiny run.
    fn mean_run_bytes(&self) -> u64 {
        let first = &self.runs[self.levels..];
        let sum: u64 = first.iter().map(|it| bytes(it)).sum();
        self.run_bytes().max(sum / first.len().max(1) as u64)
    }

    /// A memtable has overhead, and its tables are compressed.
    fn run_bytes(&self) -> u64 {
        (self.memtable_bytes / 2).max(1)
    }

    /// The sizes that the lower levels should have, from the last one up.
    fn targets(&self, first: u64, last: u64) -> Vec<u64> {
        let most = (self.spare_bytes / 4)
            .min(MOST_REWRITTEN_BYTES)
            .clamp(first, FIRST_RATIO * first);
        if last <= most {
            return vec![last];
        }
        let (first, most, last) = (first as f64, most as f64, last as f64);
        let steps = (last / most).log(MOST_RATIO).ceil().max(1.0);
        let second = most.min(first * (last / first).powf(1.0 / (steps + 1.0)));
        let target = |step: u32| last * (second / last).powf(f64::from(step) / steps);
        (0..=steps as u32)
            .map(|it| target(it).round() as u64)
            .collect()
    }

    /// Takes as many of the oldest runs down as fit. Otherwise it joins two, so that writes go on.
    fn of_first_level(&self, adds_level: bool) -> Option<Merge> {
        let all = self.levels..self.runs.len();
        let join = |runs: Range<usize>| Merge {
            parts: runs.map(|it| (it, 0..self.runs[it].len())).collect(),
            kind: Kind::Plain,
        };
        let down = |count: usize| {
            let start = if mutant!(NewestRunsGoDown) && !adds_level {
                all.end - count
            } else {
                all.start
            };
            let mut merge = join(start..start + count);
            if adds_level {
                merge.kind = Kind::NewLevel;
                return Some(merge);
            }
            let start = self.inputs(&merge).map(|it| &it.keys.start).min()?;
            let end = self.inputs(&merge).map(|it| &it.keys.end).max()?;
            let below = self.below(self.levels, &(start.clone()..end.clone()));
            merge.parts.insert(0, below);
            Some(merge)
        };
        let own = self.size(&join(all.clone()));
        let is_wasteful =
            own < self.run_bytes() && own * WASTEFUL_RATIO < self.size(&down(all.len())?);
        let pairs = all.clone().skip(1).map(|it| join(it - 1..it + 1));
        let pair = pairs
            .filter(|it| self.is_possible(it))
            .min_by_key(|it| self.size(it));
        let joined = is_wasteful.then(|| join(all.clone()));
        let mut choices = joined
            .into_iter()
            .chain((2..=all.len()).rev().filter_map(down));
        choices.find(|it| self.is_possible(it)).or(pair)
    }

    fn of_level(&self, level: usize) -> Option<Merge> {
        let (cost, single) = self.cheapest(level, 1)?;
        let count = (self.runs[level].len() / GROUP_PART).clamp(1, GROUP_TABLES);
        let group = self.cheapest(level, count).filter(|(dearer, it)| {
            *dearer <= cost * DEAR_GROUP
                && (it.kind == Kind::Move || self.size(it) <= self.spare_bytes / 4)
        });
        Some(group.map_or(single, |it| it.1))
    }

    /// So many adjacent tables that overlap the fewest bytes for their size, with the cost of a byte.
    fn cheapest(&self, level: usize, count: usize) -> Option<(f64, Merge)> {
        let groups = self.runs[level].windows(count).enumerate();
        let choices = groups.map(|(at, tables)| {
            let keys = tables[0].keys.start.clone()..tables[count - 1].keys.end.clone();
            let parts = vec![self.below(level, &keys), (level, at..at + count)];
            if parts[0].1.is_empty() {
                return (
                    0.0,
                    Merge {
                        parts,
                        kind: Kind::Move,
                    },
                );
            }
            let merge = Merge {
                parts,
                kind: Kind::Plain,
            };
            (self.size(&merge) as f64 / bytes(tables) as f64, merge)
        });
        let possible = choices.filter(|it| self.is_possible(&it.1));
        possible.min_by(|one, other| one.0.total_cmp(&other.0))
    }

    /// The tables with these keys in the run below this one.
    fn below(&self, run: usize, keys: &Keys) -> (usize, Range<usize>) {
        (
            run - 1,
            overlapping(&self.runs[run - 1], |it| it.keys, keys),
        )
    }

    fn inputs(&self, merge: &Merge) -> impl Iterator<Item = &Extent<'_>> {
        merge
            .parts
            .iter()
            .flat_map(|(run, at)| &self.runs[*run][at.clone()])
    }

    fn size(&self, merge: &Merge) -> u64 {
        self.inputs(merge).map(|it| it.bytes).sum()
    }

    fn is_possible(&self, merge: &Merge) -> bool {
        merge.kind == Kind::Move
            || self.size(merge) <= self.room && self.inputs(merge).all(|it| it.is_sound)
    }
}

#[cfg(test)]
mod tests;
