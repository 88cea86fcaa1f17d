//! A *round* moves the new changes of a table's shards to an archive.
//!
//! 1. It closes all shards at a time, and checks that no [copy](super::fork) of the cluster writes.
//! 2. It reads their changes, up to the positions in their answers.
//! 3. It encodes several change files at a time, and stores them in order. The last one names the
//!    lowest resolved time of all shards.
//! 4. Only then it lets the shards trim these changes.
//!
//! Several routers may run rounds at once. Each one continues only from positions that it has seen
//! in the store, under a number above all that it has seen. So the files never have a gap.
//!
//! A restore loads the sources of one file in any order. But the upper child of a split is a new
//! source, whose changes must follow its parent's. So it *enters* by a file that has none of its
//! changes, after the round has read its predecessor to the end.

mod keys;
mod start;

use std::collections::{BTreeSet, VecDeque};

use backup::{ChangeLine, Definition, Folder, Header, Info, Packed, Positions};
use environment::join_all;
use futures::future::join;
use model::{Archive, Bounds, Cause, Change, CollectTree as _, Timestamp};
use tokio::sync::SemaphorePermit;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use watchdog::tasks::spawn_owned;

use super::close::{self, Answers};
use super::fork::Guard;
use super::{BackupAdmin, Error, active_key, changes};
use crate::core::background::shards;

/// A transaction that holds the resolved time back for this long is reported, in milliseconds.
const STUCK_MILLIS: u64 = 30_000;
/// What a line needs in memory besides its key and its item, in bytes.
const LINE_BYTES: usize = 200;
/// So many sources are read at a time. With one, a whole table would get a page in each round trip.
const PAGES_AT_ONCE: usize = 8;

/// Writes the change files of one archive. A round may be dropped at any moment.
pub(super) struct Writer<'a> {
    admin: &'a BackupAdmin,
    folder: Folder,
    guard: Guard,
    /// The store has the changes up to these positions.
    stored: Positions,
    /// Files without the active key claim the changes up to these positions. See [`keys`].
    claimed: Positions,
    /// See [`Header::backup_time`].
    backup_time: Option<Timestamp>,
    /// The highest number of a change file that it knows. `None` until it has looked.
    number: Option<u64>,
    /// The highest resolved time in the files that it knows. Each new file names at least this one,
    /// because readers look only at the last files, and a delayed round has an old time.
    resolved: Option<Timestamp>,
}

/// The result of a round.
pub(super) struct Round {
    /// `None` unless all shards have answered, and all their changes are stored.
    pub(super) complete: Option<Complete>,
    /// Why the resolved time does not advance, or which new file is locked.
    pub(super) trouble: Option<String>,
    /// The size of the changes that it has stored.
    pub(super) bytes: usize,
}

pub(super) struct Complete {
    /// No write that was applied before the round has a higher timestamp.
    pub(super) highest: Timestamp,
    pub(super) resolved: Timestamp,
    /// The positions at which the archive began.
    pub(super) start: Positions,
    /// The positions after the round.
    pub(super) stored: Positions,
    /// The number of the last change file.
    pub(super) number: u64,
    /// The `archive.json` by which the round went.
    pub(super) info: Box<Info>,
}

/// The changes for the next file.
#[derive(Default)]
struct Pending {
    lines: Vec<ChangeLine>,
    bytes: usize,
    after: Positions,
}

/// A file that another thread encodes, with the end of its header.
struct Packing {
    file: JoinHandle<Result<Packed, backup::Error>>,
    after: Positions,
    resolved: Option<Timestamp>,
}

/// What a round has read so far.
#[derive(Default)]
struct Reading<'a> {
    pending: Pending,
    /// The size of the changes in the round's earlier files.
    bytes: usize,
    /// The sources that were read to the end.
    done: BTreeSet<u32>,
    /// Why another source was not.
    failure: Option<String>,
    /// The files that are not stored yet, oldest first.
    packing: VecDeque<Packing>,
    /// When the first file since the permit was taken got full.
    turn: Option<Instant>,
    /// The sources with changes in the files since then.
    unsettled: BTreeSet<u32>,
    permit: Option<SemaphorePermit<'a>>,
}

impl Reading<'_> {
    /// Returns the source with its unread range, or notes that it is done.
    fn rest(&mut self, source: u32, (after, last): (u64, u64)) -> Option<(u32, (u64, u64))> {
        if after >= last {
            self.done.insert(source);
        }
        (after < last).then_some((source, (after, last)))
    }
}

impl<'a> Writer<'a> {
    pub(super) fn new(admin: &'a BackupAdmin, folder: Folder) -> Self {
        Self {
            admin,
            folder,
            guard: Guard::default(),
            stored: Positions::new(),
            claimed: Positions::new(),
            backup_time: None,
            number: None,
            resolved: None,
        }
    }

    /// Runs a round that closes the shards now, or at `least` if that is later.
    pub(super) async fn round(&mut self, least: Timestamp) -> Result<Round, Error> {
        let (admin, id) = (self.admin, self.folder.id);
        let info = self.read_info().await?;
        let time = Timestamp::end_of_millis(admin.now_millis()).max(least);
        let answers = close::close(admin, id.table, id.number, time).await?;
        if !mutant!(RoundWithOldKey) {
            active_key::confirm(admin, self.folder.encryption()).await?;
        }
        let mut first = answers.first_sources(&info.content.sources)?;
        if info.key != self.folder.encryption().active() {
            first.retain(|source, _| !keys::may_have_to_enter(*source, &answers));
        }
        self.follow_store(&info.content, &answers).await?;
        let info = self.with_active_key(info).await?;
        self.backup_time = info
            .time
            .filter(|_| self.folder.encryption().active().is_some());
        self.choose_layout(&info).await?;
        for (source, start) in first {
            self.stored.entry(source).or_insert(start);
        }
        let objection = answers.objection(admin.now_millis());
        let mut reading = self.read_all(&info, &answers).await?;
        let objection = reading.failure.take().or(objection);
        let lowest = answers.bounds.values().min_by_key(|it| it.resolved);
        let resolved = lowest.map(|it| it.resolved).filter(|_| objection.is_none());
        if !reading.pending.after.is_empty() || (resolved.is_some() && info.time.is_none()) {
            self.end_file(&mut reading, resolved, &answers)?;
        }
        self.store(&mut reading, 0).await?;
        reading.permit = None;
        let unsettled = answers
            .bounds
            .iter()
            .filter(|(source, it)| self.stored.get(source) > Some(&it.settled));
        self.settle(unsettled.map(|(source, _)| *source).collect())
            .await;
        Ok(Round {
            complete: resolved.map(|resolved| Complete {
                highest: answers.highest(),
                resolved,
                start: answers
                    .bounds
                    .iter()
                    .map(|(source, it)| (*source, it.start))
                    .collect_tree(),
                stored: self.stored.clone(),
                number: self.number.unwrap_or_default(),
                info: Box::new(info),
            }),
            trouble: objection
                .or(answers.refusal())
                .or_else(|| lowest.and_then(|it| stuck(it, time)))
                .or_else(|| self.guard.locked.as_ref().map(ToString::to_string)),
            bytes: reading.bytes,
        })
    }

    /// Reads the sources that the files name. Then lets new ones enter, and reads those.
    async fn read_all(&mut self, info: &Info, answers: &Answers) -> Result<Reading<'a>, Error> {
        let (mut reading, mut sources) = (Reading::default(), answers.bounds.iter());
        if sources.any(|(source, it)| self.stored.get(source) < Some(&it.last)) {
            reading.permit = self.admin.backups.rounds.acquire().await.ok();
        }
        let (mut next, mut new): (Vec<_>, Vec<_>) = (answers.bounds.clone().into_iter())
            .partition(|(source, _)| self.stored.contains_key(source));
        loop {
            self.read(next, &mut reading, info, answers).await?;
            (next, new) = new.into_iter().partition(|(source, _)| {
                changes::predecessor(*source).is_none_or(|it| reading.done.contains(&it))
            });
            if next.is_empty() {
                break;
            }
            let starts = next.iter().map(|(source, it)| (*source, it.start));
            reading.pending.after.extend(starts);
            if !mutant!(SourceEntersWithChanges) {
                self.end_turn(&mut reading, answers).await?;
            }
        }
        if let Some((source, _)) = new.first() {
            let lack = || format!("the changes before those of shard {source} are not stored yet");
            let lack = answers.lack.clone().unwrap_or_else(lack);
            reading.failure.get_or_insert(lack);
        }
        Ok(reading)
    }

    /// Reads these sources, and stores each file that gets full. Fails only if the store does.
    async fn read(
        &mut self,
        sources: Vec<(u32, Bounds)>,
        reading: &mut Reading<'a>,
        info: &Info,
        answers: &Answers,
    ) -> Result<(), Error> {
        let (admin, table, mut unread) = (self.admin, self.folder.id.table, VecDeque::new());
        for (source, bounds) in sources {
            let after = self.stored.get(&source).copied().unwrap_or(bounds.start);
            unread.extend(reading.rest(source, (after, bounds.last)));
        }
        let timing = &admin.options.timing.backups;
        while !unread.is_empty() {
            let some = unread.drain(..PAGES_AT_ONCE.min(unread.len()));
            let pages = join_all(some.map(|(source, range)| async move {
                (
                    source,
                    range,
                    changes::read(admin, table, source, range).await,
                )
            }));
            let (pages, stored) = join(pages, self.store(reading, timing.files_at_once)).await;
            stored?;
            for (source, (mut after, last), page) in pages {
                match page {
                    Ok(changes) => {
                        for (position, change) in changes {
                            after = position;
                            reading.pending.add(line(info, source, position, change));
                        }
                        reading.pending.after.insert(source, after);
                        unread.extend(reading.rest(source, (after, last)));
                    }
                    Err(_) if mutant!(ResolvedDespiteUnread) => _ = reading.done.insert(source),
                    Err(error) => reading.failure = Some(error.to_string()),
                }
                if reading.pending.bytes >= timing.file_bytes {
                    self.end_file(reading, None, answers)?;
                }
            }
            if reading
                .turn
                .is_some_and(|it| it.elapsed() >= timing.busy_round_every)
            {
                self.end_turn(reading, answers).await?;
            }
        }
        Ok(())
    }

    /// Stores and settles all that was read. Other archives get the permit meanwhile, so that a long
    /// backlog does not keep them waiting.
    async fn end_turn(
        &mut self,
        reading: &mut Reading<'a>,
        answers: &Answers,
    ) -> Result<(), Error> {
        if !reading.pending.after.is_empty() {
            self.end_file(reading, None, answers)?;
        }
        self.store(reading, 0).await?;
        (reading.permit, reading.turn) = (None, None);
        let sources = std::mem::take(&mut reading.unsettled);
        self.settle(sources.into_iter().collect()).await;
        reading.permit = self.admin.backups.rounds.acquire().await.ok();
        Ok(())
    }

    /// Begins to encode the pending changes, as the file that follows those under way.
    fn end_file(
        &self,
        reading: &mut Reading<'a>,
        resolved: Option<Timestamp>,
        answers: &Answers,
    ) -> Result<(), Error> {
        let entry = shards::current(self.admin, self.folder.id.table)?;
        let pending = std::mem::take(&mut reading.pending);
        reading.bytes += pending.bytes;
        reading.unsettled.extend(pending.after.keys());
        reading.turn.get_or_insert_with(Instant::now);
        let before = reading
            .packing
            .back()
            .map_or(&self.stored, |it| &it.after)
            .clone();
        let mut after = before.clone();
        after.extend(&pending.after);
        let resolved = resolved.max(self.resolved);
        let header = Header {
            table: Definition::of(&entry.value),
            before,
            after: after.clone(),
            resolved,
            origin: answers.origin(),
            backup_time: self.backup_time,
        };
        let folder = self.folder.clone();
        let file = spawn_owned(async move { folder.pack_changes(header, pending.lines).await });
        reading.packing.push_back(Packing {
            file,
            after,
            resolved,
        });
        Ok(())
    }

    /// Stores the oldest files, until only `left` are under way. An error ends the round, which drops
    /// all later files.
    async fn store(&mut self, reading: &mut Reading<'a>, left: usize) -> Result<(), Error> {
        if mutant!(FilesStoredOutOfOrder) {
            reading.packing.make_contiguous().reverse();
        }
        while reading.packing.len() > left
            && let Some(Packing {
                file,
                after,
                resolved,
            }) = reading.packing.pop_front()
        {
            let file = file
                .await
                .map_err(|error| Error::Delayed(error.to_string()))??;
            if mutant!(SettleBeforeUpload) {
                self.stored = after.clone();
                self.settle(after.keys().copied().collect()).await;
            }
            // A write that fails may still store its file, so the next round must look again.
            let number = self.number.take().unwrap_or_default() + 1;
            let name = self.folder.store_changes(number, file).await?;
            self.guard.known.insert(name);
            (self.stored, self.number, self.resolved) = (after, Some(number), resolved);
        }
        Ok(())
    }

    /// Lets shards trim what is stored. If that fails, the next round repeats it.
    async fn settle(&self, sources: Vec<u32>) {
        let id = self.folder.id;
        let stored = |source| Some((source, *self.stored.get(&source)?));
        let positions = sources.into_iter().filter_map(stored).collect();
        changes::settle(self.admin, id.table, Archive::feed(id.number), positions).await;
    }
}

impl Pending {
    fn add(&mut self, line: Option<ChangeLine>) {
        if let Some(line) = line {
            self.bytes +=
                LINE_BYTES + line.key.bytes() + line.item.as_ref().map_or(0, bytes::Bytes::len);
            self.lines.push(line);
        }
    }
}

/// What the archive keeps of a change. A backfill changes no item, and a backup on demand only
/// needs what it must undo.
fn line(info: &Info, source: u32, position: u64, change: Change) -> Option<ChangeLine> {
    let timestamp = match change.cause {
        Cause::Timed { timestamp, .. } => timestamp,
        _ if mutant!(BackfillUndone) => Timestamp::end_of_millis(change.millis),
        _ => return None,
    };
    let item = match info.time {
        Some(time) if timestamp <= time => return None,
        Some(_) => change.old,
        None => change.new,
    };
    Some(ChangeLine {
        source,
        position,
        timestamp,
        key: change.key,
        item,
    })
}

fn stuck(bounds: &Bounds, time: Timestamp) -> Option<String> {
    let age = time.millis().saturating_sub(bounds.resolved.millis());
    let transaction = bounds.waits_for.filter(|_| age > STUCK_MILLIS)?;
    Some(format!(
        "transaction {transaction} is undecided, and holds later writes back"
    ))
}
