//! The shard's part in backups.
//!
//! A restore takes all changes up to one timestamp, from all shards. For that, a shard with an
//! archive follows these rules:
//!
//! 1. It logs every change with its item's timestamp.
//! 2. It gives all items of a one-shard transaction the same timestamp.
//! 3. After [`Upkeep::Close`](model::Upkeep::Close), writes get timestamps above the closed time,
//!    and a prepare at or below it is rejected. So only transactions that are already prepared can
//!    still add older changes.
//! 4. It remembers the highest timestamp of any write or prepare.
//!
//! Rule 3 outlasts the archive. Another table may be restored to the same time, and its archive may
//! still wait for a transaction whose prepare has not arrived here. A shard that never had an
//! archive does none of this.

use model::split::source;
use model::{
    Action, Archive, Backfill, Bounds, Breakage, Closed, Cursor, Feed, IndexFault, IndexWrite,
    Response, Timestamp, TransactionId,
};
use serde::{Deserialize, Serialize};
use storage::keys::Derived;
use storage::meta::PreparedRecord;

use super::apply::{APPLIED, Step};
use super::clock::is_ahead;
use super::command::EntryFormat;
use super::error::{Broken, damaged};

/// The state of a shard that has or had an archive.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Archiving {
    pub(super) closed: Timestamp,
    highest: Timestamp,
    logs: Vec<Log>,
}

/// The shard's part of one archive.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Log {
    archive: u64,
    /// The source of the shard that began it. A recovered shard has another one.
    source: u32,
    /// The position before its first change.
    start: u64,
    broken: Option<Breakage>,
}

impl Archiving {
    /// Turns a parent's state into its upper child's, whose changes follow the position `last`.
    pub(super) fn begin_source(&mut self, parent: u32, child: u32, last: u64) {
        for log in &mut self.logs {
            if log.source != source(parent) {
                log.broken.get_or_insert(Breakage::Recovered);
            }
            (log.source, log.start) = (child, last);
        }
    }
}

impl Step<'_> {
    fn archiving(&mut self) -> Option<&mut Archiving> {
        self.configured.as_mut()?.archiving.as_mut()
    }

    /// Writes and prepares must be above this timestamp. `None` if the shard never had an archive.
    pub(super) fn closed(&self) -> Option<Timestamp> {
        Some(self.configured.as_ref()?.archiving.as_ref()?.closed)
    }

    pub(super) fn has_archive(&self) -> bool {
        let configured = self.configured.as_ref();
        configured.is_some_and(|it| !it.schema.features.backups.archives.is_empty())
    }

    /// Notes the timestamp of a write or a prepare.
    pub(super) fn raise_highest(&mut self, timestamp: Timestamp) {
        if self.has_archive()
            && let Some(archiving) = self.archiving()
        {
            archiving.highest = archiving.highest.max(timestamp);
        }
    }

    /// Whether the shard refuses clients' writes.
    pub(super) fn refuses_clients(&self) -> bool {
        self.meta.sealed || self.is_loading()
    }

    pub(super) fn is_loading(&self) -> bool {
        let configured = self.configured.as_ref();
        configured.is_some_and(|it| it.schema.features.backups.loading.is_some())
    }

    /// The state for new features with these archives. `version` is that of the previous features,
    /// and `last` the position of the last change.
    pub(super) fn with_archives(
        &self,
        before: Option<Archiving>,
        archives: &[Archive],
        (version, last): (u64, u64),
    ) -> Result<Option<Archiving>, Broken> {
        if archives.is_empty() {
            let lasts = self.format >= EntryFormat::LastingClose && !mutant!(ClosedTimeForgotten);
            // An entry of an old format may follow newer ones.
            let kept = before.filter(|it| lasts || it.logs.is_empty());
            return Ok(kept.map(|it| Archiving {
                logs: Vec::new(),
                ..it
            }));
        }
        let mut archiving = before.unwrap_or_default();
        let clock_millis = self.meta.clock_millis;
        let (wrong, right): (Vec<_>, Vec<_>) = (self.prepared_times()?.into_iter())
            .map(|(timestamp, _)| timestamp)
            .partition(|timestamp| is_ahead(timestamp.millis(), clock_millis));
        let prepared = right.into_iter().max();
        let prepared = prepared.filter(|_| !mutant!(HighestIgnoresPrepared));
        archiving.highest = (archiving.highest)
            .max(Timestamp::from_millis(clock_millis))
            .max(prepared.unwrap_or_default());
        let log = |archive: &Archive| {
            let known = archiving.logs.iter().find(|log| log.archive == archive.id);
            known.copied().unwrap_or(Log {
                archive: archive.id,
                source: source(self.shard.number),
                start: last,
                broken: if version >= archive.id && !mutant!(RemovedArchiveReturns) {
                    Some(Breakage::Interrupted)
                } else {
                    (!wrong.is_empty()).then_some(Breakage::ClockReset)
                },
            })
        };
        archiving.logs = archives.iter().map(log).collect();
        Ok(Some(archiving))
    }

    /// Breaks all archives, because the shard's clock was set back to `now`.
    pub(super) fn reset_archives(&mut self, now: Timestamp) {
        if let Some(archiving) = self.archiving() {
            archiving.closed = archiving.closed.min(now);
            archiving.highest = archiving.highest.min(now);
            for log in &mut archiving.logs {
                if !mutant!(ArchiveSurvivesReset) {
                    log.broken.get_or_insert(Breakage::ClockReset);
                }
            }
        }
    }

    pub(super) fn close(&mut self, archive: u64, time: Timestamp) -> Result<Closed, Broken> {
        let (number, version, now_millis) = (self.shard.number, self.version(), self.now_millis);
        let oldest = self.prepared_times()?.into_iter().min();
        let Some(configured) = self.configured.as_mut() else {
            return Ok(Closed::NotYet);
        };
        let mut feeds = configured.progress.feeds.iter_mut();
        let feed = feeds.find(|feed| feed.table == Archive::feed(archive));
        let found = configured.archiving.as_mut().and_then(|archiving| {
            let log = *archiving.logs.iter().find(|log| log.archive == archive)?;
            Some((archiving, log))
        });
        let (Some((archiving, log)), Some(feed)) = (found, feed) else {
            return Ok(if version >= archive && !mutant!(RemovedArchiveReturns) {
                Closed::Broken(Breakage::Interrupted)
            } else {
                Closed::NotYet
            });
        };
        let is_recovered = log.source != source(number) && !mutant!(ArchiveSurvivesRecovery);
        let broken = (log.broken)
            .or(is_recovered.then_some(Breakage::Recovered))
            .or(feed.fault.map(|_| Breakage::Overflow));
        if let Some(broken) = broken {
            // The change log keeps nothing more for this archive.
            feed.fault = Some(IndexFault::Abandoned);
            return Ok(Closed::Broken(broken));
        }
        if !is_ahead(time.millis(), now_millis) {
            archiving.closed = archiving.closed.max(time);
            archiving.highest = archiving.highest.max(time);
        }
        let closed = archiving.closed;
        let oldest = oldest.filter(|(at, _)| *at <= closed && !mutant!(ResolvedIgnoresPrepared));
        Ok(Closed::Logging(Bounds {
            closed,
            highest: archiving.highest,
            resolved: oldest.map_or(closed, |(at, _)| Timestamp(at.0.saturating_sub(1))),
            waits_for: oldest.map(|(_, transaction)| transaction),
            start: log.start,
            settled: feed.settled,
            last: configured.progress.last,
        }))
    }

    fn prepared_times(&self) -> Result<Vec<(Timestamp, TransactionId)>, Broken> {
        let time = |(id, record): (&TransactionId, &bytes::Bytes)| {
            let record = PreparedRecord::decode(record).map_err(|it| damaged(self.shard, &it))?;
            Ok((record.timestamp, *id))
        };
        self.prepared.iter().map(time).collect()
    }

    /// Applies those writes of a restore that are after the source's cursor.
    pub(super) fn load_items(
        &mut self,
        source: u32,
        mut writes: Vec<IndexWrite>,
        last: u64,
    ) -> Result<Response, Broken> {
        if !self.is_loading() {
            return Ok(APPLIED);
        }
        let record = Derived::Cursor(source);
        let mut cursor: Cursor = self.record(&record)?.unwrap_or_default();
        writes.retain(|write| write.position > cursor.position || mutant!(LoadIgnoresCursor));
        self.in_bulk(writes, |step, at, found, write| {
            let action = if write.entry.is_empty() {
                Action::Delete
            } else {
                Action::Put(write.entry)
            };
            step.write(at, found, &write.key, action).map(drop)
        })?;
        if last > cursor.position {
            cursor.position = last;
            self.set(&record, Some(&cursor))?;
        }
        Ok(Response::Cursor(Box::new(cursor)))
    }
}

/// The feed of a new archive, whose first change follows the position `last`.
pub(super) fn new_feed(archive: &Archive, last: u64) -> Feed {
    Feed {
        table: Archive::feed(archive.id),
        settled: last,
        backfill: Backfill::Logged(last),
        compared_millis: 0,
        fault: None,
    }
}
