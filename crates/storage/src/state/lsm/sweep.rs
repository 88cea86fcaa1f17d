//! Removes old data from the files, however little space that frees.
//!
//! Merges only remove what they happen to meet, and [rewrites](super::garbage) need much garbage. A
//! *sweep* removes all that the batches up to its *cut* have replaced, deleted or dropped:
//!
//! 1. It has the memtable flushed, which removes the journal.
//! 2. A first pass rewrites each table that has such an entry.
//! 3. A second pass rewrites each table that has a deletion, because a deletion has the key. It
//!    could not go earlier: it was hiding a value in a table that the first pass had not reached.
//! 4. It waits until the readers of the replaced tables have ended, so that the files go.
//!
//! A pass moves a cursor over the keys. Merges go on between its steps, and never bring an entry
//! back. So all that lies behind the cursor stays clean. Each move covers a *window*, in which no
//! run has more than one table:
//!
//! ```text
//!                   cursor     end
//! newer run    ├───────┼────────┼──────────┤ ├─────────
//! older run    ───┤ ├──┼────────┤ ├────────────┤ ├─────
//! ```
//!
//! Whatever has replaced an entry since the last sweep is newer than that sweep's cut. So a pass
//! reads only the tables with such newer entries, and looks their keys up in the older tables.
//! Records without [users' data](crate::keys) don't count, or the node's own bookkeeping would make
//! it rewrite idle tables.
//!
//! The steps run on the thread that merges, because a rewrite must be the only merge. Beside
//! writers they [rest](super::pacing) like a merge, unless the sweep is late.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::drops::Keys;
use super::error::Stop;
use super::format::{Entry, Probe, Table};
use super::newest::work_for;
use super::pacing::{MergePace, Steps};
use super::plan::{Kind, Merge};
use super::version::{Tree, Version};
use super::{Shared, directory, journal};
use crate::disk::{Disk as _, RealDisk};
use crate::keys::{contains, has_user_data, may_have_user_data};
use crate::state::sweep::{Pass, Stage};
use crate::state::{StoreError, Sweep, SweepAnswer, SweepOutcome, SweepStep};

/// A step ends after the window that takes its work to this fraction of the largest table.
const STEP_PART: u64 = 8;
/// A window counts as at least this much work, in bytes.
const WINDOW_BYTES: u64 = 4 << 10;
/// The first pass is about this share of the work.
const FIRST_PASS_SHARE: f64 = 0.9;
/// A caller that does not rest has ordered its next step by then.
const NEXT_ORDER: Duration = Duration::from_millis(20);

/// A step that waits for the thread.
pub(super) struct Order {
    pub(super) sweep: Sweep,
    pub(super) answer: SweepAnswer,
}

/// Why a step ends early.
enum Halt {
    With(SweepOutcome),
    Failed(StoreError),
}

impl From<Stop> for Halt {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::NoRoom => Self::With(SweepOutcome::NoRoom),
            Stop::Interrupted => Self::With(SweepOutcome::Waits),
            Stop::Failed(error) => Self::Failed(error),
        }
    }
}

/// What can't be read may have old data, so it stops the step.
fn unreadable<E>(_: E) -> Halt {
    Halt::With(SweepOutcome::Unreadable)
}

impl Shared {
    /// Takes the step that was ordered, if there is one. Returns whether it has made progress.
    pub(super) fn serve_sweep(&self) -> Result<bool, StoreError> {
        let order = self.writer.lock().sweep.take();
        let Some(Order { sweep, answer }) = order else {
            return Ok(false);
        };
        let step = self.step_sweep(sweep)?;
        let has_progressed = step.outcome == SweepOutcome::Progress;
        answer(step);
        Ok(has_progressed)
    }

    /// Whether the next step is ordered at once.
    pub(super) fn does_sweep_go_on(&self) -> bool {
        let writer = &mut self.writer.lock();
        self.changed
            .wait_while_for(writer, |it| it.sweep.is_none(), NEXT_ORDER);
        writer.sweep.is_some()
    }

    pub(super) fn step_sweep(&self, sweep: Sweep) -> Result<SweepStep, StoreError> {
        let mut step = Step {
            shared: self,
            pace: MergePace::of_sweep(self, sweep.is_late),
            steps: Steps::new(self),
            sweep,
            bytes: 0,
        };
        let outcome = match step.run() {
            Ok(outcome) | Err(Halt::With(outcome)) => outcome,
            Err(Halt::Failed(error)) => return Err(error),
        };
        Ok(SweepStep {
            share: share_of(&step.sweep.stage, &self.views.version().tree),
            sweep: step.sweep,
            outcome,
            bytes: step.bytes,
        })
    }
}

fn share_of(stage: &Stage, tree: &Tree) -> f64 {
    match stage {
        Stage::New | Stage::Flush { .. } => 0.0,
        Stage::Pass { pass, from } => {
            let behind = tree.tables().filter(|it| *it.keys.end <= **from);
            let behind_bytes: u64 = behind.map(|it| it.bytes).sum();
            let passed = behind_bytes as f64 / tree.bytes().max(1) as f64;
            match pass {
                Pass::Values => passed * FIRST_PASS_SHARE,
                Pass::Deletions => FIRST_PASS_SHARE + passed * (1.0 - FIRST_PASS_SHARE),
            }
        }
        Stage::Removal { .. } => 1.0,
    }
}

/// The keys from `from` to the next end of a table. `None` if no table is left.
fn window(tree: &Tree, from: Bytes) -> Option<Keys> {
    let runs = tree.runs.iter();
    let next = runs.filter_map(|run| run.get(run.partition_point(|it| it.keys.end <= from)));
    let end = next.map(|it| it.keys.end.clone()).min()?;
    Some(from..end)
}

/// One step of a sweep.
struct Step<'a> {
    shared: &'a Shared,
    pace: MergePace<'a>,
    /// Paces its reads.
    steps: Steps<'a>,
    sweep: Sweep,
    /// Its work so far.
    bytes: u64,
}

impl Step<'_> {
    fn run(&mut self) -> Result<SweepOutcome, Halt> {
        self.note_holes();
        match self.sweep.stage.clone() {
            Stage::New => self.begin()?,
            Stage::Flush { journal } => self.flush(journal)?,
            Stage::Pass { pass, from } => self.pass(pass, from.into())?,
            Stage::Removal { ids } => return self.end(&ids),
        }
        Ok(SweepOutcome::Progress)
    }

    fn note_holes(&mut self) {
        self.sweep.met_hole |= !self.shared.views.version().tree.holes.is_empty();
    }

    fn begin(&mut self) -> Result<(), Halt> {
        let writer = self.shared.writer.lock();
        self.sweep.cut = self.shared.views.next() - 1;
        // The position may come from a store that was lost.
        self.sweep.swept.take_if(|it| *it > self.sweep.cut);
        let has_batches = writer.bytes > 0 || writer.journal.len() > 0;
        let journal = writer.journal.number + u64::from(has_batches);
        drop(writer);
        // The caller may store the cut. After a crash, no other batch must get one of its numbers.
        self.shared.sync().map_err(Halt::Failed)?;
        self.sweep.stage = Stage::Flush { journal };
        Ok(())
    }

    /// Has all journals before this one removed.
    fn flush(&mut self, first_kept: u64) -> Result<(), Halt> {
        let mut writer = self.shared.writer.lock();
        if writer.journal.number < first_kept {
            // Stored by 0.2.0: a journal may have only batches that are flushed already.
            writer.bytes = writer.bytes.max(1);
            writer.end_memtable();
            self.shared.changed.notify_all();
        }
        let has_no_room = writer.flush_is_postponed;
        drop(writer);
        let journals = journal::files(&self.shared.dir).map_err(unreadable)?;
        if journals.iter().any(|(number, _)| *number < first_kept) {
            let stop = if has_no_room {
                Stop::NoRoom
            } else {
                Stop::Interrupted
            };
            return Err(stop.into());
        }
        match std::fs::remove_file(self.shared.dir.join(journal::CUT)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(unreadable(error)),
            _ => self.begin_pass(Pass::Values),
        }
        Ok(())
    }

    fn begin_pass(&mut self, pass: Pass) {
        let from = Vec::new();
        self.sweep.stage = Stage::Pass { pass, from };
        self.sweep.clean.clear();
    }

    fn pass(&mut self, pass: Pass, mut from: Bytes) -> Result<(), Halt> {
        loop {
            let version = self.shared.views.version();
            let Some(keys) = window(&version.tree, from) else {
                return self.end_pass(pass);
            };
            let tables: Vec<_> = version.tree.tables_in(&keys).cloned().collect();
            if !tables.iter().all(|it| it.is_sound()) {
                return Err(unreadable(()));
            }
            let dirty = match pass {
                Pass::Values => self.with_old_values(&version, &tables, &keys)?,
                Pass::Deletions => self.with_deletions(&tables, &keys)?,
            };
            drop((version, tables));
            for (done, id) in dirty.into_iter().enumerate() {
                // Writers must not wait for a sweep. The next step looks at this window again.
                if done > 0 && self.shared.writer.lock().debt.has_many_runs() {
                    return Ok(());
                }
                self.rewrite(id)?;
            }
            from = keys.end;
            self.sweep.stage = Stage::Pass {
                pass,
                from: from.to_vec(),
            };
            self.bytes += WINDOW_BYTES;
            if self.bytes >= self.shared.options.most_table_bytes / STEP_PART {
                return Ok(());
            }
        }
    }

    fn end_pass(&mut self, pass: Pass) -> Result<(), Halt> {
        if pass == Pass::Values && !mutant!(SweepKeepsDeletions) {
            self.begin_pass(Pass::Deletions);
        } else {
            let ids = self.unlisted_files()?;
            self.sweep.stage = Stage::Removal { ids };
        }
        Ok(())
    }

    /// The ids of the tables that have a replaced or dropped entry in a window, oldest first.
    fn with_old_values(
        &mut self,
        version: &Version,
        tables: &[Arc<Table>],
        keys: &Keys,
    ) -> Result<Vec<u64>, Halt> {
        let is_partly_dropped = |it: &Table| version.visible(it, &it.keys) != [it.keys.clone()];
        let mut dirty = BTreeSet::new();
        for (at, table) in tables.iter().enumerate() {
            if self.is_open(table) && is_partly_dropped(table) {
                dirty.insert(table.listed.id);
            }
            if self.is_new(table.newest_seqno()) {
                self.search_replaced(table, &tables[..at], keys, &mut dirty)?;
            }
        }
        let ids = tables.iter().map(|it| it.listed.id);
        Ok(ids.filter(|id| dirty.contains(id)).collect())
    }

    /// Adds the tables to `dirty` of which this one replaces an entry.
    fn search_replaced(
        &mut self,
        table: &Table,
        older: &[Arc<Table>],
        keys: &Keys,
        dirty: &mut BTreeSet<u64>,
    ) -> Result<(), Halt> {
        let mut suspects: Vec<_> = older.iter().collect();
        suspects.retain(|it| self.is_open(it) && !dirty.contains(&it.listed.id));
        // Stored by 0.3.0: a table may have several entries of one key.
        let may_repeat_keys = self.sweep.swept.is_none();
        let mut entries = table.scan(keys);
        let mut last_key = Bytes::new();
        while (may_repeat_keys || !suspects.is_empty())
            && let Some(entry) = entries.next()
        {
            let entry = self.count(entry)?;
            if entry.key == last_key && self.is_due(&entry) {
                dirty.insert(table.listed.id);
            }
            if self.is_new(entry.seqno) && may_have_user_data(&entry.key) {
                let probe = Probe::new(&entry.key);
                for suspect in suspects.iter().filter(|it| contains(&it.keys, probe.key)) {
                    let found = suspect.get(probe).map_err(unreadable)?;
                    if found.is_some_and(|it| self.is_due(&it)) {
                        dirty.insert(suspect.listed.id);
                    }
                }
                suspects.retain(|it| !dirty.contains(&it.listed.id));
            }
            last_key = entry.key;
        }
        Ok(())
    }

    /// The ids of the tables that have a deletion in a window, oldest first.
    fn with_deletions(&mut self, tables: &[Arc<Table>], keys: &Keys) -> Result<Vec<u64>, Halt> {
        let mut dirty = Vec::new();
        for table in tables {
            if !(table.has_deletions && self.is_open(table) && self.is_new(table.newest_seqno())) {
                continue;
            }
            for entry in table.scan(keys) {
                let entry = self.count(entry)?;
                if entry.value.is_none() && self.is_due(&entry) {
                    dirty.push(table.listed.id);
                    break;
                }
            }
        }
        Ok(dirty)
    }

    /// Call it for each entry that was read.
    fn count(&mut self, entry: Result<Entry, StoreError>) -> Result<Entry, Halt> {
        stint::give_way();
        if self.shared.is_over() {
            return Err(Stop::Interrupted.into());
        }
        let entry = entry.map_err(unreadable)?;
        self.bytes += entry.bytes();
        if let Some(time) = self.steps.add(work_for(&entry)) {
            self.steps
                .end(time, || self.pace.may_rest(self.shared, 1.0));
        }
        Ok(entry)
    }

    /// Whether the last sweep has not covered this batch.
    fn is_new(&self, seqno: u64) -> bool {
        Some(seqno) > self.sweep.swept
    }

    /// Whether this entry must go, if it is replaced or is a deletion.
    fn is_due(&self, entry: &Entry) -> bool {
        entry.seqno <= self.sweep.cut && has_user_data(&entry.key, entry.value.as_ref())
    }

    /// Whether a table may need a rewrite. Later writes must not cause a second one.
    fn is_open(&self, table: &Table) -> bool {
        !self.sweep.clean.contains(&table.listed.id)
    }

    fn rewrite(&mut self, id: u64) -> Result<(), Halt> {
        let shared = self.shared;
        let tree = Arc::clone(&shared.views.version().tree);
        let Some((run, at, table)) = tree.places().find(|(.., it)| it.listed.id == id) else {
            return Ok(());
        };
        if table.bytes > shared.room(shared.kept_free(Kind::Rewrite)) {
            return Err(Stop::NoRoom.into());
        }
        self.bytes += 2 * table.bytes;
        let merge = Merge::rewrite(run, at);
        let merged = shared.write_merge(merge, u64::MAX, &self.pace)?;
        let exact_ids = merged.exact_ids();
        shared.install_merge(merged)?;
        self.note_holes();
        self.sweep
            .clean
            .extend(exact_ids.ok_or(()).map_err(unreadable)?);
        Ok(())
    }

    /// The files that the tree does not need. They include those of a running flush.
    fn unlisted_files(&self) -> Result<BTreeSet<u64>, Halt> {
        let mut ids = directory::numbered(&self.shared.folder.dir, "").map_err(unreadable)?;
        for table in self.shared.views.version().tree.needed_tables() {
            ids.remove(&table.listed.id);
        }
        Ok(ids)
    }

    fn end(&mut self, replaced: &BTreeSet<u64>) -> Result<SweepOutcome, Halt> {
        let mut ids = self.unlisted_files()?;
        ids.retain(|id| replaced.contains(id));
        if !ids.is_empty() && !mutant!(SweepLeavesFiles) {
            self.sweep.stage = Stage::Removal { ids };
            return Ok(SweepOutcome::FilesInUse);
        }
        for dir in [&self.shared.dir, &self.shared.folder.dir] {
            let synced = RealDisk.sync_dir(dir);
            let failed = |error| StoreError::io(format!("syncing {}", dir.display()), error);
            synced.map_err(|error| Stop::of_write(failed(error)))?;
        }
        let ended = std::mem::take(&mut self.sweep);
        if ended.met_hole {
            self.sweep.swept = ended.swept;
            return Ok(SweepOutcome::EndedWithHole);
        }
        self.sweep.swept = Some(ended.cut);
        Ok(SweepOutcome::Ended)
    }
}

#[cfg(test)]
mod tests;
