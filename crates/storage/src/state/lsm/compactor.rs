//! The thread that merges and rewrites tables.
//!
//! Each round removes what drops have hidden, and takes a step of a [sweep](super::sweep). It then
//! rewrites one table with [garbage](super::garbage) or damage, and does one merge of the
//! [plan](super::plan). So no kind of work waits for another that does not fit, or never ends. The
//! merge is [paced](super::pacing) until other work waits for it.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use locks::WaitTimeoutResult;

use super::Shared;
use super::error::Stop;
use super::garbage::{Budget, Garbage, MANY_DROPS};
use super::pacing::MergePace;
use super::plan::{Extent, Kind, LEAST_DUE_RUNS, Merge, Plan, Shape};
use super::version::{Hole, Run, Version};
use super::writer::Writer;
use crate::state::StoreError;

/// How often an idle thread looks at the scans and the space.
const IDLE_LOOK: Duration = Duration::from_secs(1);
/// The pause after work that was stopped.
const STOPPED_PAUSE: Duration = Duration::from_millis(250);
/// A seek in a run takes as long as merging this many bytes of the first level into the next.
const SEEK_BYTES: u64 = 2 << 10;
/// Surveys take this fraction of the time.
const SURVEY_PART: u32 = 100;
/// After a merge, sweeps and rewrites get this fraction of its time.
const REWRITE_PART: u32 = 2;
/// While space is short, the search for garbage is so many times quicker.
const HASTE: u32 = 10;
/// Space is short if less than this fraction of the tables' size is spare.
const SHORT_PART: u64 = 16;
/// A memtable ends early if that frees this fraction of the tables' size.
const FLUSH_PART: u64 = 8;
/// After so many times `garbage_delay`, any gain is worth a flush.
const OLD_MEMTABLE: u32 = 30;

#[derive(Default)]
pub(super) struct Compactor {
    garbage: Garbage,
    /// It lies in the past while surveys catch up after a long merge.
    next_survey: Option<Instant>,
    /// Until then, sweeps and rewrites go before merges.
    rewrites_until: Option<Instant>,
    /// The oldest journal at the last look, which changes with each flush.
    journal: u64,
    /// The seeks of scans that an early merge would have saved.
    seeks: u64,
}

impl Shared {
    pub(super) fn run_merges(self: &Arc<Self>) -> Result<(), StoreError> {
        let mut compactor = Compactor::default();
        while !self.is_over() {
            pulse::beat();
            let lists = self.writer.lock().lists;
            if compactor.round(self)? {
                self.pause_merges();
            } else {
                let look = Instant::now() + IDLE_LOOK;
                let until = compactor.next_survey.map_or(look, |it| it.min(look));
                self.changed.wait_while_until(
                    &mut self.writer.lock(),
                    |it| it.lists == lists && it.sweep.is_none() && self.is_calm(),
                    until,
                );
            }
        }
        Ok(())
    }

    fn is_calm(&self) -> bool {
        !self.is_over() && !self.has_waiting_work.load(Relaxed)
    }

    /// The work for which a merge has given way must not wait for the pause.
    fn pause_merges(&self) -> WaitTimeoutResult {
        let writer = &mut self.writer.lock();
        self.changed
            .wait_while_for(writer, |_| self.is_calm(), STOPPED_PAUSE)
    }

    /// Ends the pacing. A merge may still take minutes, so damage or short space stop it, unless
    /// writers would soon have to wait for it.
    pub(super) fn hurry(&self, writer: &Writer, is_for_damage: bool) {
        if (is_for_damage || self.is_short(writer)) && !writer.debt.has_many_runs() {
            self.has_urgent_work.store(true, Relaxed);
        }
        self.has_waiting_work.store(true, Relaxed);
        self.changed.notify_all();
    }

    /// Whether the debt, the space or a late sweep allow no rests.
    pub(super) fn is_pressed(&self) -> bool {
        let writer = self.writer.lock();
        let is_sweep_late = writer.sweep.as_ref().is_some_and(|it| it.sweep.is_late);
        writer.debt.leeway() < 0.0 || self.is_short(&writer) || is_sweep_late
    }

    /// Whether space is short.
    pub(super) fn is_short(&self, writer: &Writer) -> bool {
        self.spare_bytes.load(Relaxed) < writer.activity.table_bytes / SHORT_PART
    }

    /// Removes the tables and the holes that drops hide.
    pub(super) fn remove_hidden(&self) -> Result<(), Stop> {
        let version = self.views.version();
        let has_ended = |it: &Hole| version.visible(&it.table, &it.keys).is_empty();
        let hidden = version.tree.tables().filter(|it| version.is_hidden(it));
        let hidden: Vec<_> = hidden.cloned().collect();
        if hidden.is_empty() && !version.tree.holes.iter().any(has_ended) {
            return Ok(());
        }
        self.commit(&hidden, &[], |tree| {
            // A flush may have added runs since.
            for run in tree.runs.iter_mut().take(version.tree.runs.len()) {
                run.retain(|it| !version.is_hidden(it));
            }
        })
    }

    pub(super) fn merge(
        &self,
        merge: Option<Merge>,
        table_bytes: u64,
        pace: &MergePace<'_>,
    ) -> Result<(), Stop> {
        merge.map_or(Ok(()), |it| {
            self.install_merge(self.write_merge(it, table_bytes, pace)?)
        })
    }
}

impl Compactor {
    /// Returns whether some work was stopped.
    pub(super) fn round(&mut self, shared: &Shared) -> Result<bool, StoreError> {
        let is_stopped = |outcome| match outcome {
            Err(Stop::Failed(error)) => Err(error),
            other => Ok(other.is_err()),
        };
        let writer = shared.writer.lock();
        for flag in [
            &shared.has_urgent_work,
            &shared.has_waiting_work,
            &shared.has_bulk_writer,
        ] {
            flag.store(false, Relaxed);
        }
        drop(writer);
        let removal = is_stopped(shared.remove_hidden())?;
        let has_swept = shared.serve_sweep()?;
        let rewrite = self.next_rewrite(shared);
        let rewritten = shared.merge(rewrite.clone(), u64::MAX, &MergePace::default());
        match (&rewritten, rewrite.as_ref().map(|it| &it.parts[0])) {
            (Err(Stop::NoRoom), Some((run, at))) => self
                .garbage
                .note_stop(&shared.views.version().tree.runs[*run][at.start]),
            (Ok(()), Some(_)) if self.may_merge_wait(shared) => return Ok(removal),
            _ => {}
        }
        let rewrite = is_stopped(rewritten)?;
        if has_swept && !rewrite && self.may_merge_wait(shared) && shared.does_sweep_go_on() {
            return Ok(removal);
        }
        // A drop may have come during the rewrite.
        let removal =
            removal || shared.has_waiting_work.load(Relaxed) && is_stopped(shared.remove_hidden())?;
        let (plan, begun) = (self.plan(shared), Instant::now());
        let allowance = shared.writer.lock().debt.allowance(&plan);
        let pace = self.pace(shared, allowance);
        let merge = is_stopped(shared.merge(plan.merge.clone(), plan.table_bytes, &pace))?;
        let worked = begun.elapsed().saturating_sub(pace.into_rests());
        if !merge {
            shared.writer.lock().debt.end(&plan);
            if plan.first_runs > 0 {
                self.seeks = 0;
            }
        }
        self.rewrites_until = Some(Instant::now() + worked / REWRITE_PART);
        Ok(removal || rewrite || merge)
    }

    fn may_merge_wait(&self, shared: &Shared) -> bool {
        Some(Instant::now()) < self.rewrites_until && !shared.writer.lock().debt.has_many_runs()
    }

    /// The search for garbage goes on while the merge rests.
    fn pace<'a>(&'a mut self, shared: &'a Shared, allowance: u64) -> MergePace<'a> {
        let is_awaited = || {
            shared.is_pressed()
                || self.do_scans_suffer(shared)
                || self.next_rewrite(shared).is_some()
        };
        MergePace::new(shared, allowance, Box::new(is_awaited))
    }

    fn do_scans_suffer(&mut self, shared: &Shared) -> bool {
        let tree = Arc::clone(&shared.views.version().tree);
        let first = tree.first_level();
        let first_bytes = first.iter().flatten().map(|it| it.bytes).sum();
        let needless = first.len().saturating_sub(LEAST_DUE_RUNS - 1) as u64;
        let seeks = shared.seeks.swap(0, Relaxed);
        self.seeks = if needless == 0 {
            0
        } else {
            self.seeks + seeks * needless / first.len() as u64
        };
        self.seeks * SEEK_BYTES > first_bytes
    }

    pub(super) fn plan(&mut self, shared: &Shared) -> Plan {
        fn extents(run: &Run) -> Vec<Extent<'_>> {
            run.iter()
                .map(|it| Extent {
                    keys: &it.keys,
                    bytes: it.bytes,
                    is_sound: it.is_sound(),
                })
                .collect()
        }
        let tree = Arc::clone(&shared.views.version().tree);
        let room = shared.room(shared.kept_free(Kind::Plain));
        let shape = Shape {
            runs: tree.runs.iter().map(extents).collect(),
            levels: tree.levels,
            memtable_bytes: shared.memtable_bytes(),
            spare_bytes: shared.spare_bytes.load(Relaxed).min(room),
            // The journal, the log and flushes take space meanwhile.
            room: room / 3 * 2,
            scans_suffer: self.do_scans_suffer(shared),
        };
        let plan = shape.plan();
        let mut writer = shared.writer.lock();
        let was_postponed = writer.debt.is_postponed;
        writer.debt.begin(&plan);
        drop(writer);
        if plan.is_postponed && !was_postponed {
            tracing::warn!("a compaction does not fit on the disk, and waits for free space");
        }
        plan
    }

    pub(super) fn next_rewrite(&mut self, shared: &Shared) -> Option<Merge> {
        let mut writer = shared.writer.lock();
        let (state, removed) = (
            shared.views.next() + writer.lists,
            std::mem::take(&mut writer.removed),
        );
        let is_short = shared.is_short(&writer);
        drop(writer);
        let (version, haste) = (shared.views.version(), if is_short { HASTE } else { 1 });
        let budget = Budget {
            is_short,
            room: shared.room(shared.kept_free(Kind::Rewrite)),
            least_gain: shared.options.least_garbage_bytes,
            rest: shared.options.garbage_delay / haste,
        };
        self.garbage.follow(&version.tree, &removed);
        if std::mem::replace(&mut self.journal, version.tree.journal) != version.tree.journal {
            self.garbage.note_flush();
        }
        let now = Instant::now();
        let longest_pause = self.garbage.longest_pause(budget);
        self.next_survey = Some(
            self.next_survey
                .map_or(now, |it| it.min(now + longest_pause)),
        );
        while let Some(due) = self
            .next_survey
            .filter(|it| *it <= now && now.elapsed() < IDLE_LOOK)
        {
            let begun = Instant::now();
            let found = self.garbage.survey_next(&version, state, budget);
            let pause = (begun.elapsed() * SURVEY_PART / haste).min(longest_pause);
            self.next_survey = found.map(|has_found| if has_found { due } else { due + pause });
        }
        self.flush_garbage(shared, &version, budget);
        self.garbage.choose(&version, budget)
    }

    /// Ends the memtable if its deletions and drops keep enough space from coming back.
    fn flush_garbage(&self, shared: &Shared, version: &Version, budget: Budget) {
        let (dead_bytes, mut gain) = (
            self.garbage.bytes(),
            self.garbage.gain_of_flush(&version.tree, budget),
        );
        let unflushed = version
            .drops
            .open
            .iter()
            .filter(|it| version.tree.flushed < Some(it.1));
        let has_many_drops = unflushed.count() > MANY_DROPS / 2;
        let mut writer = shared.writer.lock();
        writer.activity.dead_bytes = dead_bytes;
        let age = writer.begun.elapsed();
        // The journal may have the removed items too.
        if writer.removals > 0 && age >= 3 * budget.rest {
            gain += writer.journal.len();
        }
        let is_worth = budget.is_short
            || gain >= writer.activity.table_bytes / FLUSH_PART
            || age >= OLD_MEMTABLE * budget.rest;
        let can_end = age >= budget.rest && writer.sealed_bytes == 0 && writer.bytes > 0;
        if can_end && (has_many_drops || gain >= budget.least_gain && is_worth) {
            writer.end_memtable();
            shared.changed.notify_all();
        }
    }
}

#[cfg(test)]
mod tests;
