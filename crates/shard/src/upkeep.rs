//! Applies the commands for indexes, streams and expiry, see [`Upkeep`].

use bytes::Bytes;
use items::EncodedItem;
use model::features::expires_at;
use model::{
    Action, Archive, Backfill, Cause, Change, Cursor, Feed, IndexFault, IndexWrite, Item, Key, Lsn,
    Progress, Refusal, Response, Rounds, Schema, ShardId, StreamRange, TableId, Timestamp, Upkeep,
};
use storage::keys::{self, Derived};
use storage::meta::ContentHash;
use storage::state::Scan;

use super::apply::{APPLIED, Found, Step};
use super::archiving;
use super::command::EntryFormat;
use super::configured::{Configured, decode, encode};
use super::error::{Broken, damaged};

/// The work of looking up a change, besides its bytes. So one log entry trims some 16,000 at most.
const CHANGE_WORK: u64 = 4096;

/// An index's entry as an item of the index table. It has no version and no timestamp of its own,
/// so that the indexed shard can compute its content hash.
fn entry_item(entry: Bytes) -> Item {
    Item {
        value: Some(entry),
        timestamp: Timestamp::ZERO,
        lsn: Lsn(1),
        intent: None,
    }
}

/// What an entry adds to the content hash of its index table. It does not depend on `shard`.
pub(super) fn entry_hash(shard: ShardId, key: &Key, entry: EncodedItem) -> ContentHash {
    let at = keys::item(shard, 0, key);
    ContentHash::of(
        keys::item_part(&at),
        &entry_item(entry.into_bytes()).encode(),
    )
}

/// Whether the writes of an [`Upkeep::Index`] are copies of a backfill.
pub(super) fn is_backfill(writes: &[IndexWrite], last: u64) -> bool {
    writes.first().is_some_and(|write| write.position > last)
}

impl Step<'_> {
    pub(super) fn upkeep(&mut self, upkeep: Upkeep) -> Result<Response, Broken> {
        // A deleted table's archive still gets the last writes.
        let is_for_round = matches!(upkeep, Upkeep::CloseRound { .. } | Upkeep::Settle { .. });
        if self.meta.sealed && !(is_for_round && self.format >= EntryFormat::LastingClose) {
            return Ok(Response::Refused(Refusal::Sealed));
        }
        match upkeep {
            Upkeep::Configure(schema) => self.configure(schema)?,
            Upkeep::ConfigureWithBackups(mut schema, backups) => {
                schema.features.backups = backups;
                self.configure(schema)?;
            }
            Upkeep::ConfigureWithSections(mut schema, backups, sections) => {
                schema.features = schema
                    .features
                    .with_backups(backups)
                    .with_sections(sections);
                self.configure(schema)?;
            }
            Upkeep::Split { version, cut } => return self.split(version, cut),
            Upkeep::Close { archive, time } => {
                return Ok(Response::Closed(Box::new(self.close(archive, time)?)));
            }
            Upkeep::CloseRound {
                archive,
                time,
                round,
            } => {
                let mut rounds: Rounds = self.record(&Derived::Rounds)?.unwrap_or_default();
                rounds.insert(round);
                self.set(&Derived::Rounds, Some(&rounds))?;
                return Ok(Response::RoundClosed(
                    Box::new(self.close(archive, time)?),
                    rounds,
                ));
            }
            Upkeep::Roll {
                stream,
                open,
                agreed_millis,
            } => self.roll(stream, open, agreed_millis)?,
            Upkeep::Release(commits) => self.release(commits)?,
            Upkeep::Load {
                source,
                writes,
                last,
            } => return self.load_items(source, writes, last),
            Upkeep::Backfill {
                table,
                after,
                keys,
                is_last,
            } => self.backfill(table, after, keys, is_last)?,
            Upkeep::Index {
                source,
                writes,
                last,
            } => return self.index(source, writes, last),
            Upkeep::Settle {
                settled,
                keep_from_millis,
                max_bytes,
            } => {
                for (table, position) in settled {
                    self.settle(table, position)?;
                }
                self.trim(keep_from_millis, max_bytes)?;
            }
            Upkeep::Compared { table, is_equal } => {
                let now_millis = self.now_millis;
                if let Some(feed) = self.feed(table) {
                    feed.compared_millis = now_millis;
                    feed.fault = feed.fault.or((!is_equal).then_some(IndexFault::Differs));
                }
            }
            Upkeep::Expire {
                version,
                attribute,
                before_seconds,
                keys,
            } if version >= self.version() => self.expire(&attribute, before_seconds, &keys)?,
            Upkeep::Expire { .. } => {}
            Upkeep::ComparedAfter { table, recovered } => {
                if self.feed(table).is_some() {
                    self.set(&Derived::ComparedAfter(table), Some(&recovered))?;
                }
            }
        }
        Ok(APPLIED)
    }

    pub(super) fn version(&self) -> u64 {
        let configured = self.configured.as_ref();
        configured.map_or(0, |it| it.schema.features.version)
    }

    fn progress(&mut self) -> Option<&mut Progress> {
        Some(&mut self.configured.as_mut()?.progress)
    }

    fn feed(&mut self, table: TableId) -> Option<&mut Feed> {
        let feeds = &mut self.progress()?.feeds;
        feeds.iter_mut().find(|feed| feed.table == table)
    }

    fn configure(&mut self, mut schema: Schema) -> Result<(), Broken> {
        if schema.features.version <= self.version() {
            return Ok(());
        }
        let version = self.version();
        // A shard that may have served clients is never loaded.
        if !self.is_loading() && (version > 0 || self.meta.items > 0) {
            schema.features.backups.loading = None;
        }
        let (local, old, archiving) = match self.configured.take() {
            Some(old) => (
                old.schema.features.local.clone(),
                old.progress,
                old.archiving,
            ),
            None => (Vec::new(), Progress::default(), None),
        };
        // Local indexes have no backfill. So not even a record from a restored ZooKeeper changes
        // them.
        if self.meta.items > 0 || !local.is_empty() {
            schema.features.local = local;
        }
        let features = &schema.features;
        let feed = |(table, _)| {
            old.feed(table).cloned().unwrap_or(Feed {
                table,
                settled: old.last,
                backfill: match self.meta.items {
                    0 => Backfill::Logged(old.last),
                    _ => Backfill::After(None),
                },
                compared_millis: self.now_millis,
                fault: None,
            })
        };
        let streams = features.streams.iter().map(|stream| {
            let range = old.stream(stream.id);
            StreamRange {
                id: stream.id,
                after: range.map_or(old.last, |range| range.after),
                last: (range.and_then(|range| range.last)).or(stream.disabled.map(|_| old.last)),
            }
        });
        let backups = &features.backups;
        let archive_feed = |archive: &Archive| {
            let known = old.feed(Archive::feed(archive.id)).cloned();
            known.unwrap_or_else(|| archiving::new_feed(archive, old.last))
        };
        let archive_feeds = backups.archives.iter().map(archive_feed);
        let archiving = self.with_archives(archiving, &backups.archives, (version, old.last))?;
        let (feeds, streams) = (
            features
                .index_tables()
                .map(feed)
                .chain(archive_feeds)
                .collect(),
            streams.collect(),
        );
        self.configure_links(features, &old.streams, old.last)?;
        for Feed { table, .. } in old.feeds {
            if features.index_tables().all(|(id, _)| id != table) {
                self.set_encoded(&Derived::ComparedAfter(table), None)?;
            }
        }
        let mut progress = Progress {
            feeds,
            streams,
            ..old
        };
        progress.local.resize(features.local.len(), (0, 0));
        self.set(&Derived::Schema, Some(&schema))?;
        self.set(&Derived::Backups, Some(backups).filter(|it| !it.is_empty()))?;
        self.set(
            &Derived::Sections,
            Some(&features.encode_sections()).filter(|it| !it.is_empty()),
        )?;
        self.set(&Derived::Archiving, archiving.as_ref())?;
        *self.configured = Some(Configured::new(schema, progress, archiving));
        Ok(())
    }

    /// Logs the items as they are now. Later changes of them follow in the same log.
    fn backfill(
        &mut self,
        table: TableId,
        after: Option<Key>,
        keys: Vec<Key>,
        is_last: bool,
    ) -> Result<(), Broken> {
        let mut reached = Backfill::After(after);
        let Some(schema) = self.configured.as_ref().map(|it| it.schema.clone()) else {
            return Ok(());
        };
        let index = schema.features.index_tables().find(|(id, _)| *id == table);
        let is_next = self
            .feed(table)
            .is_some_and(|feed| feed.backfill == reached);
        let Some((_, index)) = index.filter(|_| is_next) else {
            return Ok(());
        };
        let mut keys = keys.into_iter();
        while !self.work.is_used_up()
            && let Some(key) = keys.next()
        {
            let item = self.visible(&keys::item(self.shard, self.generation, &key))?;
            if let Some(item) = item.filter(|item| index.key(&key, item).is_some()) {
                self.log(Cause::Backfill(table), &key, [None, Some(&item)]);
            }
            reached = Backfill::After(Some(key));
        }
        if (is_last && keys.next().is_none()) || mutant!(BackfillEndsEarly) {
            reached = Backfill::Logged(self.progress().map_or(0, |progress| progress.last));
        }
        if let Some(feed) = self.feed(table) {
            feed.backfill = reached;
        }
        Ok(())
    }

    fn index(
        &mut self,
        source: u32,
        mut writes: Vec<IndexWrite>,
        last: u64,
    ) -> Result<Response, Broken> {
        let record = Derived::Cursor(source);
        let mut cursor: Cursor = self.record(&record)?.unwrap_or_default();
        let before = self.meta.content;
        writes.retain(|write| write.position > cursor.position || mutant!(CursorIgnored));
        let apply = |step: &mut Self, at, found: &Found, write: IndexWrite| {
            let new = (!write.entry.is_empty()).then(|| entry_item(write.entry));
            step.replace(at, found, new);
            Ok(())
        };
        if is_backfill(&writes, last) {
            self.in_bulk(writes, apply)?;
        } else {
            for write in writes {
                let at = keys::item(self.shard, self.generation, &write.key);
                let found = self.find(&at, false)?;
                apply(self, at, &found, write)?;
            }
        }
        let added = self.meta.content.0.wrapping_sub(before.0);
        cursor.sum = cursor.sum.wrapping_add(added);
        if last > cursor.position || mutant!(CursorMovesBack) {
            cursor.position = last;
        }
        self.set(&record, Some(&cursor))?;
        Ok(Response::Cursor(Box::new(cursor)))
    }

    /// A stream would keep the copies of a backfill for a day, in the space of its own records. So
    /// they are emptied as soon as their index table has them.
    fn settle(&mut self, table: TableId, position: u64) -> Result<(), Broken> {
        let Some(progress) = self.progress() else {
            return Ok(());
        };
        let (position, has_stream) = (position.min(progress.last), !progress.streams.is_empty());
        let Some(feed) = progress.feed(table).filter(|feed| feed.needs(position)) else {
            return Ok(());
        };
        let (mut settled, mut saved) = (position, 0);
        if has_stream && !feed.is_filled() {
            settled = feed.settled;
            let mut stored = self.stored_changes(settled);
            while settled < position && !self.work.is_used_up() {
                settled += 1;
                let (encoded, change) = self.change(settled, &mut stored)?;
                if change.cause == Cause::Backfill(table) {
                    let key = Key {
                        partition: Bytes::new(),
                        sort: Bytes::new(),
                    };
                    let emptied = encode(&Change {
                        key,
                        new: None,
                        ..change
                    });
                    saved += encoded.len().saturating_sub(emptied.len()) as u64;
                    self.exchange(&Derived::Change(settled), Some(&encoded), Some(emptied));
                }
            }
        }
        if let Some(progress) = self.progress() {
            progress.bytes = progress.bytes.saturating_sub(saved);
        }
        if let Some(feed) = self.feed(table) {
            feed.settled = settled;
        }
        Ok(())
    }

    /// The store's changes after a position. One scan is cheaper than a search for each.
    fn stored_changes(&self, after: u64) -> Scan {
        let range = keys::changes(self.shard, self.generation, after);
        self.store.view().scan(&range)
    }

    /// A change that is not trimmed, with its encoding. `stored` has reached its position.
    fn change(&mut self, position: u64, stored: &mut Scan) -> Result<(Bytes, Change), Broken> {
        let at = Derived::Change(position).encode(self.shard, self.generation);
        let encoded = match stored.next().transpose()? {
            Some((key, value)) if key == at && self.batch.get(&at).is_none() => Some(value),
            _ => self.stored(&at)?,
        };
        let encoded = encoded.ok_or_else(|| damaged(self.shard, &"a change is missing"))?;
        self.work.read += CHANGE_WORK + encoded.len() as u64;
        let change = decode(self.shard, &encoded)?;
        Ok((encoded, change))
    }

    /// Removes the oldest changes, as far as [`Progress::can_trim`] allows it.
    fn trim(&mut self, keep_from_millis: u64, max_bytes: u64) -> Result<(), Broken> {
        let Some(mut progress) = self.progress().map(std::mem::take) else {
            return Ok(());
        };
        // A majority of clocks has agreed to `keep_from_millis`. If the shard's clock is before
        // that, a leader that is behind has set it back, and the changes' own dates are right.
        let is_behind = self.meta.clock_millis < keep_from_millis && !mutant!(ResetAgesChanges);
        let mut stored = self.stored_changes(progress.trimmed);
        let notes_hidden = self.format >= EntryFormat::Links && !progress.streams.is_empty();
        let mut hidden: Option<(u64, u64)> = None;
        while progress.trimmed < progress.last {
            let position = progress.trimmed + 1;
            let (encoded, change) = self.change(position, &mut stored)?;
            progress.oldest_millis = if is_behind {
                change.millis
            } else {
                self.date_of_change(change.millis)
            };
            let is_old = mutant!(TrimmedByClock) && progress.oldest_millis < self.now_millis - 1000;
            let can_trim = progress.can_trim(keep_from_millis, max_bytes) || is_old;
            if !can_trim || self.work.is_used_up() {
                break;
            }
            if progress.stream_needs_oldest(keep_from_millis) {
                progress.cut_millis = progress.oldest_millis;
            }
            for feed in progress
                .feeds
                .iter_mut()
                .filter(|feed| feed.needs(position))
            {
                feed.fault = Some(IndexFault::Abandoned);
            }
            progress.bytes = progress.bytes.saturating_sub(encoded.len() as u64);
            if notes_hidden && matches!(change.cause, Cause::Backfill(_)) {
                if hidden.is_none() {
                    hidden = self.record(&Derived::Hidden)?;
                }
                let run = hidden
                    .filter(|(_, last)| *last == progress.trimmed || mutant!(HiddenSpansRecord));
                hidden = Some((run.map_or(progress.trimmed, |(after, _)| after), position));
            }
            progress.trimmed = position;
            self.exchange(&Derived::Change(position), Some(&encoded), None);
        }
        if hidden.is_some() {
            self.set(&Derived::Hidden, hidden.as_ref())?;
        }
        if let Some(taken) = self.progress() {
            *taken = progress;
        }
        Ok(())
    }

    /// The leader has found the keys some time ago, so each item is checked again.
    fn expire(&mut self, attribute: &str, before_seconds: u64, keys: &[Key]) -> Result<(), Broken> {
        for key in keys {
            if self.work.is_used_up() {
                break;
            }
            let at = keys::item(self.shard, self.generation, key);
            let found = self.find(&at, true)?;
            let item = found.item.as_ref().filter(|item| item.intent.is_none());
            let item = item
                .and_then(|item| item.value.clone())
                .map(EncodedItem::from_bytes);
            let is_expired = |item: EncodedItem| {
                let expiry = expires_at(&item, attribute, before_seconds);
                expiry.is_some_and(|expiry| expiry < before_seconds) || mutant!(ExpiryUnchecked)
            };
            if item.is_some_and(is_expired) {
                self.cause = Cause::Expiry;
                self.write(at, &found, key, Action::Delete)?;
                self.cause = Cause::Write;
            }
        }
        Ok(())
    }
}
