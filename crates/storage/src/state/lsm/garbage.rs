//! Chooses the tables to [survey](super::survey), and those whose rewrite frees space.
//!
//! A deletion is tiny, so sizes alone would never bring it down to the value that it cancels. A
//! rewrite needs room only for the live part of one table. Once the values are gone, their deletions
//! are garbage too.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::format::Table;
use super::plan::{MOST_REWRITTEN_BYTES, Merge};
use super::survey::{Dead, Survey};
use super::version::{Tree, Version, table_at};

/// A table is rewritten if this fraction of it is deleted.
const DELETED_PART: u64 = 3;
/// While space is short, this fraction is enough, and replaced entries count too.
const SHORT_PART: u64 = 8;
/// A rewrite that has run out of room is not tried again for this long.
const STOPPED_REST: Duration = Duration::from_secs(20);
/// [`Budget::rest`] has time for at least so many surveys. Without a sign of garbage, it is enough
/// that so many rests have time for all tables.
const SURVEYS_PER_REST: u32 = 8;
const CALM_RESTS: u32 = 30;
/// With more drops, tables are rewritten so that some end.
pub(super) const MANY_DROPS: usize = 1000;

/// What is known of each table, by its id.
#[derive(Default)]
pub(super) struct Garbage(HashMap<u64, Known>);

struct Known {
    survey: Survey,
    /// When the survey was made, or the table was first seen.
    at: Instant,
    /// See [`Garbage::survey_next`]. Without one, a survey is due at once.
    state: Option<u64>,
    /// The samples of removed keys in its range that are newer than the survey.
    hints: u32,
    /// When its rewrite last ran out of room.
    stopped_at: Option<Instant>,
}

/// What the search for garbage may spend, and for what gain. Sizes are in bytes.
#[derive(Clone, Copy)]
pub(super) struct Budget {
    pub(super) is_short: bool,
    pub(super) room: u64,
    pub(super) least_gain: u64,
    /// The least time between two surveys of a table.
    pub(super) rest: Duration,
}

impl Budget {
    /// The dead bytes, if they are worth the table's rewrite.
    fn gain(self, table: &Table, dead: Dead) -> u64 {
        let weighed = if self.is_short {
            dead.all * SHORT_PART
        } else {
            dead.deleted * DELETED_PART
        };
        if weighed >= table.bytes { dead.all } else { 0 }
    }
}

impl Garbage {
    /// Learns of new and removed tables, and of some keys that were removed.
    pub(super) fn follow(&mut self, tree: &Tree, removed: &[Bytes]) {
        let at = Instant::now();
        let new = || Known {
            survey: Survey::default(),
            at,
            state: None,
            hints: 0,
            stopped_at: None,
        };
        let ids = tree.tables().map(|it| it.listed.id);
        self.0 = ids
            .map(|id| (id, self.0.remove(&id).unwrap_or_else(new)))
            .collect();
        for table in removed
            .iter()
            .flat_map(|key| tree.runs.iter().filter_map(|run| table_at(run, key)))
        {
            self.0
                .entry(table.listed.id)
                .and_modify(|it| it.hints = it.hints.saturating_add(1));
        }
    }

    /// Renews the oldest survey, where hints multiply the age. `state` changes with each write and
    /// each new list, so that an idle store reads nothing.
    ///
    /// Returns whether that table has become worth a rewrite, or `None` if no survey is due.
    pub(super) fn survey_next(
        &mut self,
        version: &Version,
        state: u64,
        budget: Budget,
    ) -> Option<bool> {
        let now = Instant::now();
        let due = version.tree.places().filter_map(|(run, _, table)| {
            let known = self.0.get(&table.listed.id)?;
            let age = now - known.at;
            let is_due = known
                .state
                .is_none_or(|it| it != state && age >= budget.rest)
                && table.is_sound();
            is_due.then(|| {
                (
                    age.saturating_mul(known.hints.saturating_add(1)),
                    run,
                    table,
                )
            })
        });
        let (_, run, table) = due.max_by_key(|it| it.0)?;
        let known = self.0.get_mut(&table.listed.id)?;
        let before = std::mem::replace(&mut known.survey, Survey::of(version, run, table));
        (known.at, known.state, known.hints) = (now, Some(state), 0);
        Some(budget.gain(table, before.now) == 0 && budget.gain(table, known.survey.now) > 0)
    }

    /// The longest pause after a survey. A slow disk gets long ones while nothing points to garbage.
    pub(super) fn longest_pause(&self, budget: Budget) -> Duration {
        let eager = budget.rest / SURVEYS_PER_REST;
        if budget.is_short || self.0.values().any(|it| it.hints > 0) {
            return eager;
        }
        eager.max(budget.rest * CALM_RESTS / self.0.len().max(1) as u32)
    }

    fn survey(&self, table: &Table) -> Survey {
        self.0.get(&table.listed.id).map_or_default(|it| it.survey)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.0.values().map(|it| it.survey.flushed.all).sum()
    }

    /// How many more bytes rewrites would free if the memtables were flushed.
    pub(super) fn gain_of_flush(&self, tree: &Tree, budget: Budget) -> u64 {
        let gain = |table: &Table| {
            let Survey { now, flushed } = self.survey(table);
            budget.gain(table, flushed).saturating_sub(now.all)
        };
        tree.tables().map(|it| gain(it)).sum()
    }

    /// Call it after a flush. What only memtables had replaced, tables may replace now.
    pub(super) fn note_flush(&mut self) {
        for known in self
            .0
            .values_mut()
            .filter(|it| it.survey.flushed.deleted > it.survey.now.deleted)
        {
            (known.state, known.hints) = (None, known.hints.max(1));
        }
    }

    /// Lets other tables go first, because this one's live part is larger than its estimate.
    pub(super) fn note_stop(&mut self, table: &Table) {
        self.0
            .entry(table.listed.id)
            .and_modify(|it| it.stopped_at = Some(Instant::now()));
    }

    /// The most useful rewrite that fits.
    pub(super) fn choose(&self, version: &Version, budget: Budget) -> Option<Merge> {
        let (tree, drops) = (&version.tree, &version.drops);
        let gain = |table: &Table| budget.gain(table, self.survey(table).now);
        let is_worth = tree.tables().map(|it| gain(it)).sum::<u64>() >= budget.least_gain;
        // Format 2 has no compression. A large store gets it as merges reach its tables.
        let compresses = tree.bytes() < MOST_REWRITTEN_BYTES;
        let is_wanted = |table: &Table| {
            is_worth && gain(table) > 0
                || compresses && !table.is_compressed()
                || drops.open.len() > MANY_DROPS
                    && version.visible(table, &table.keys) != [table.keys.clone()]
        };
        let live = |table: &Table| table.bytes.saturating_sub(gain(table));
        let fits = |table: &Table| {
            let stopped_at = self.0.get(&table.listed.id).and_then(|it| it.stopped_at);
            live(table) <= budget.room && stopped_at.is_none_or(|it| it.elapsed() >= STOPPED_REST)
        };
        let choices = tree
            .places()
            .filter(|(.., it)| (it.is_damaged() || is_wanted(it) && it.is_sound()) && fits(it));
        let best =
            choices.min_by_key(|(.., it)| (!it.is_damaged(), live(it) * 100 / it.bytes.max(1)));
        best.map(|(run, at, _)| Merge::rewrite(run, at))
    }
}
