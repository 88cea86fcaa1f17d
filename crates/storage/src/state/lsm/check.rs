//! The thread that looks for damage. It examines each table that a read has failed on, and it slowly
//! reads all files from time to time.
//!
//! | damaged | repair |
//! |---|---|
//! | a table | a [rewrite](super::merge::salvage). What it can't read is a [hole](super::version::Hole), until the node drops those keys or the file is right again |
//! | the journal | a flush, because the memtable has its batches |
//! | the list | a new list |

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3Default;

use super::drops::{owned, shared};
use super::error::Stop;
use super::findings::now;
use super::format::{Health, Table};
use super::list::{self, List};
use super::merge::salvage;
use super::{Shared, journal, uncached};
use crate::Fault;
use crate::keys::{KeyRange, overlap};
use crate::state::{Finding, Soundness, StoreError};

/// The pause before an unreadable table is tried again.
const RETRY: Duration = Duration::from_secs(1);
/// An idle thread looks at the clock this often.
const IDLE_LOOK: Duration = Duration::from_mins(1);
/// A pass reads at least so many bytes a second. It takes at most half of its interval.
const LEAST_RATE: f64 = 4e6;
/// A restart repeats at most this much of a pass.
const SAVE_EVERY: Duration = Duration::from_mins(10);
/// Checks on request spend at most this fraction of the time on the journal, which all shards share.
const JOURNAL_PART: u32 = 10;

/// What the list keeps of the checks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checks {
    pub(super) soundness: Soundness,
    /// When the last pass over all files began, in seconds since 1970.
    begun_at: u64,
    /// The running pass has still to read the tables below this id.
    left: Option<u64>,
}

impl Checks {
    pub(super) fn of_empty_store() -> Self {
        let mut checks = Self::default();
        (checks.begun_at, checks.soundness.checked_at) = (now(), Some(now()));
        checks
    }
}

impl Shared {
    pub(super) fn run_checks(self: &Arc<Self>) -> Result<(), StoreError> {
        let mut saved = Instant::now();
        loop {
            self.folder.alarm.reset();
            if self.is_over() {
                return Ok(());
            }
            let pause = if self.examine_suspects() {
                self.continue_pass(&mut saved)
            } else {
                RETRY
            };
            self.folder.alarm.wait(pause);
        }
    }

    /// Returns whether none is left.
    pub(super) fn examine_suspects(&self) -> bool {
        let is_suspect = |it: &&Arc<Table>| !it.is_sound() && !it.is_damaged();
        let suspects: Vec<_> = self
            .views
            .version()
            .tree
            .needed_tables()
            .filter(is_suspect)
            .cloned()
            .collect();
        suspects
            .iter()
            .filter(|it| self.examine(it, Duration::ZERO).is_err())
            .count()
            == 0
    }

    /// Checks the next file, if a pass is due. Returns the pause before the next call.
    fn continue_pass(&self, saved: &mut Instant) -> Duration {
        let every = self.options.check_every;
        if every.is_zero() {
            return IDLE_LOOK;
        }
        let mut checks = self.checks.lock();
        if checks.left.is_none() {
            // The clock may have been set back.
            let rest = every.saturating_sub(Duration::from_secs(now().abs_diff(checks.begun_at)));
            if !rest.is_zero() {
                return rest.min(IDLE_LOOK);
            }
            checks.begun_at = now();
        }
        let left = *checks.left.get_or_insert(self.next_id.load(Relaxed));
        drop(checks);
        let tree = Arc::clone(&self.views.version().tree);
        let rate = LEAST_RATE.max(2.0 * tree.bytes() as f64 / every.as_secs_f64());
        let pause = Duration::from_secs_f64(uncached::CHUNK_BYTES as f64 / rate);
        let unread = tree.needed_tables().filter(|it| it.listed.id < left);
        let next = unread.max_by_key(|it| it.listed.id).cloned();
        drop(tree);
        let outcome = match &next {
            Some(table) => self.examine(table, pause),
            None => self.check_journal(pause).and_then(|_| self.check_list()),
        };
        if outcome.is_err() {
            return RETRY;
        }
        let mut checks = self.checks.lock();
        checks.left = next.as_ref().map(|it| it.listed.id);
        if next.is_none() {
            checks.soundness.checked_at = Some(now());
        }
        drop(checks);
        if next.is_none() || saved.elapsed() >= SAVE_EVERY {
            self.save_checks();
            *saved = Instant::now();
        }
        Duration::ZERO
    }

    /// Without space, the next list has them.
    pub(super) fn save_checks(&self) {
        if let Err(Stop::Failed(error)) = self.commit(&[], &[], |_| {}) {
            self.fail(error);
        }
    }

    pub(super) fn check_files(&self, range: &KeyRange) -> Result<Vec<Finding>, StoreError> {
        let (keys, version) = (shared(range), self.views.version());
        let needed = version
            .tree
            .tables_in(&keys)
            .filter(|it| !version.visible(it, &keys).is_empty());
        let holes = version
            .tree
            .holes
            .iter()
            .filter(|it| overlap(&it.keys, &keys));
        let mut tables: Vec<_> = needed.chain(holes.map(|it| &it.table)).cloned().collect();
        tables.dedup_by_key(|it| it.listed.id);
        drop(version);
        let mut damaged = Vec::from_iter(self.check_list()?);
        let (mut next, begun) = (self.next_journal_check.lock(), Instant::now());
        if *next <= begun {
            damaged.extend(self.check_journal(Duration::ZERO)?);
            *next = begun + begun.elapsed() * JOURNAL_PART;
        }
        drop(next);
        for table in tables {
            damaged.extend(self.examine(&table, Duration::ZERO)?);
        }
        let mut findings = self.soundness().findings;
        findings.retain(|it| it.has_hole_in(range) || damaged.contains(&it.file));
        Ok(findings)
    }

    /// Returns the table's name if it is damaged. After an error, that is still open.
    fn examine(&self, table: &Arc<Table>, pause: Duration) -> Result<Option<String>, StoreError> {
        let (before, path) = (table.health.lock().clone(), table.path());
        if matches!(before, Health::Damaged(_)) {
            return Ok((!self.close_holes(table, pause)).then(|| self.name_of(path)));
        }
        let detail = match (
            self.has_checksum(path, (u64::MAX, table.listed.checksum), pause),
            &before,
        ) {
            (Ok(false), _) => "it has a wrong checksum".to_owned(),
            (Ok(true), Health::Wrong) => {
                let _ = uncached::evict(path);
                "a read returned wrong bytes, although its checksum is right".to_owned()
            }
            (Ok(true), _) => {
                let mut health = table.health.lock();
                if *health == before {
                    *health = Health::Sound;
                }
                return Ok(None);
            }
            (Err(error), _) if self.is_over() || Fault::of(&error) == Fault::Shortage => {
                return Err(table.suspect(error));
            }
            (Err(error), Health::Wrong) => error.to_string(),
            (Err(error), Health::Unreadable(since))
                if since.elapsed() >= self.options.unreadable_timeout =>
            {
                // If no file can be read, the disk has failed.
                if uncached::read(&self.dir.join(list::NAME), 1, |_| true).is_err() {
                    return Err(self.fail(table.suspect(error)));
                }
                error.to_string()
            }
            (Err(error), _) => return Err(table.suspect(error)),
        };
        let pace = |_| {
            stint::give_way();
            Ok(())
        };
        let holes =
            salvage(table, pace).map_err(|_| table.suspect(io::ErrorKind::OutOfMemory.into()))?;
        // The finding must exist before a rewrite lists its holes.
        let mut checks = self.checks.lock();
        if !table.is_damaged() {
            *table.health.lock() = Health::Damaged(holes);
            self.add_finding(&mut checks.soundness, path, detail, owned(&table.keys));
        }
        drop(checks);
        self.hurry(&self.writer.lock(), true);
        self.save_checks();
        // The file of an earlier hole gets no rewrite, and its fault may have passed already.
        self.close_holes(table, pause);
        Ok(Some(self.name_of(path)))
    }

    /// Ends the finding of a hole's file if that is right again. The file stays, and reads ask it.
    /// A table in a run is left to its rewrite. Returns whether the finding has ended.
    fn close_holes(&self, table: &Arc<Table>, pause: Duration) -> bool {
        let mut holes = self.views.version().tree.holes.clone();
        holes.retain(|it| Arc::ptr_eq(&it.table, table));
        let expected = (u64::MAX, table.listed.checksum);
        if holes.is_empty()
            || !self
                .has_checksum(table.path(), expected, pause)
                .unwrap_or(false)
        {
            return false;
        }
        let _ = uncached::evict(table.path());
        table.close_file();
        // A block that was wrong before it was written leaves the checksum right.
        let mut entries = holes.into_iter().flat_map(|it| it.table.range(it.keys));
        if entries.any(|it| it.is_err()) {
            return false;
        }
        *table.health.lock() = Health::Sound;
        self.save_checks();
        true
    }

    fn check_journal(&self, pause: Duration) -> Result<Option<String>, StoreError> {
        let (number, written) = {
            let journal = &self.writer.lock().journal;
            (journal.number, journal.written())
        };
        self.sync()?;
        let path = journal::path(&self.dir, number);
        let detail = self.verdict(&path, self.has_checksum(&path, written, pause))?;
        let mut writer = self.writer.lock();
        let Some(detail) = detail.filter(|_| writer.journal.number == number) else {
            return Ok(None);
        };
        writer.end_memtable();
        drop(writer);
        Ok(Some(self.report(&path, detail)))
    }

    fn check_list(&self) -> Result<Option<String>, StoreError> {
        let number = self.listing.lock().number;
        let (path, mut bytes) = (self.dir.join(list::NAME), Vec::new());
        let read = uncached::read(&path, u64::MAX, |chunk| {
            bytes.extend_from_slice(chunk);
            true
        });
        let is_intact = read
            .map(|()| List::decode(&bytes).is_ok_and(|it| !it.is_damaged && it.number >= number));
        Ok(self
            .verdict(&path, is_intact)?
            .map(|detail| self.report(&path, detail)))
    }

    /// What is wrong with a file that is cheap to replace, so that one failed read is enough.
    fn verdict(
        &self,
        path: &Path,
        is_intact: io::Result<bool>,
    ) -> Result<Option<String>, StoreError> {
        match is_intact {
            Ok(is_intact) => Ok((!is_intact).then(|| "it has a wrong checksum".to_owned())),
            Err(error) if self.is_over() || Fault::of(&error) == Fault::Shortage => {
                Err(StoreError::io(format!("reading {}", path.display()), error))
            }
            Err(error) => Ok(Some(error.to_string())),
        }
    }

    pub(super) fn report(&self, path: &Path, detail: String) -> String {
        self.add_finding(
            &mut self.checks.lock().soundness,
            path,
            detail,
            KeyRange::default(),
        );
        self.save_checks();
        self.name_of(path)
    }

    /// Whether so many bytes of a file have this checksum, at the first or the second reading. It
    /// pauses after each chunk, unless a suspect waits.
    fn has_checksum(
        &self,
        path: &Path,
        (len, expected): (u64, u128),
        pause: Duration,
    ) -> io::Result<bool> {
        for pause in [pause, Duration::ZERO] {
            let mut hasher = Xxh3Default::new();
            uncached::read(path, len, |chunk| {
                hasher.update(chunk);
                self.folder
                    .alarm
                    .wait(pause.mul_f64(chunk.len() as f64 / uncached::CHUNK_BYTES as f64));
                !self.is_over()
            })?;
            if self.is_over() {
                return Err(io::ErrorKind::Interrupted.into());
            }
            if hasher.digest128() == expected {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests;
