//! Applying log entries: many commands become one atomic batch.
//!
//! [`Step`] collects the changes of all entries in one call: the batch (later commands see the
//! changes of earlier ones), the metadata and the window. It only reads from the store.
//! [`StateMachine::apply`] writes the batch at the end and then adopts the new metadata.
//!
//! The grouping of entries into calls must not affect the state, because a replica that replays its
//! log after a crash groups them differently. So work that does not belong to a single command
//! happens once per *entry*: forgetting old requests and deleting their blocks.

use std::cell::Cell;

use bytes::Bytes;
use model::{
    Action, Cause, Command, Decision, Item, Key, Lsn, Refusal, RequestId, Response, ShardId,
    Timestamp, TransactionId,
};
use raft::{Entry, EntryKind, Index};
use storage::keys;
use storage::meta::{Remembered, ResponseBlock, ShardMeta};
use storage::state::{Batch, StateStore, StoreError};

use super::command::{CommandBatch, EntryFormat};
use super::commits::Keeping;
use super::configured::Configured;
use super::derived::HotRecords;
use super::error::{Broken, damaged};
use super::outcome::Applied;
use super::responses::{self, Responses};
use super::summary::{Known, Old, SummaryId};
use super::window::{RequestWindow, Seen};
use super::work::Work;
use super::written::{self, ItemWritten};
use super::{Lineage, Prepared, StateMachine, membership};

impl StateMachine {
    /// Applies committed entries in log order. Each entry is atomic.
    ///
    /// Skips entries that were applied before, and returns no result for them. When this function
    /// returns, the changes are readable. They are durable only after the store was persisted.
    /// After a crash the same entries are applied again, with the same results.
    ///
    /// After an error the state machine applies nothing more, and every further call returns the
    /// same error.
    pub fn apply(&mut self, mut entries: &[Entry]) -> Result<Vec<Applied>, Broken> {
        let mut applied = Vec::with_capacity(entries.len());
        while !entries.is_empty() {
            let (staged, batch) = self.stage(entries)?;
            entries = entries.get(staged.entries..).unwrap_or_default();
            let written = self.store.write(batch);
            applied.extend(self.end(staged, &written)?);
        }
        Ok(applied)
    }

    /// The first half of [`StateMachine::apply`]: computes the changes of the first entries, see
    /// [`Staged::entries`]. The caller must write the batch, possibly together with those of other
    /// shards, and then call [`StateMachine::end`] before any other method.
    pub fn stage(&mut self, entries: &[Entry]) -> Result<(Staged, Batch), Broken> {
        if let Some(broken) = &self.broken {
            return Err(broken.clone());
        }
        let staged = self.work_out(entries);
        staged.map_err(|broken| self.note(broken))
    }

    /// The second half of [`StateMachine::apply`], called after the batch was written or the write
    /// has failed.
    pub fn end(
        &mut self,
        staged: Staged,
        written: &Result<(), StoreError>,
    ) -> Result<Vec<Applied>, Broken> {
        if let Err(error) = written {
            return Err(self.note(Broken::from(error.clone())));
        }
        let Staged {
            meta,
            applied,
            transactions,
            changed,
            ..
        } = staged;
        self.meta = meta;
        if self.lineage.retired.is_some() {
            self.watch.take();
        }
        if let Some(watch) = self.watch.get() {
            watch.note(changed);
        }
        self.publish();
        if !transactions.is_empty() {
            self.reader
                .transactions_changed(&transactions, self.monotonic_millis);
        }
        Ok(applied)
    }

    fn note(&mut self, broken: Broken) -> Broken {
        self.broken = Some(broken.clone());
        broken
    }

    fn work_out(&mut self, entries: &[Entry]) -> Result<(Staged, Batch), Broken> {
        let meta_key = self.meta_key();
        let mut step = Step {
            store: &*self.store,
            shard: self.shard,
            generation: self.generation,
            meta: self.meta.clone(),
            window: &mut self.window,
            known: self.life.lock(),
            prepared: &mut self.prepared,
            keeping: &mut self.keeping,
            configured: &mut self.configured,
            hot: &mut self.hot,
            lineage: &mut self.lineage,
            cause: Cause::Write,
            is_bulk: false,
            batch: Batch::new(),
            responses: &mut self.responses,
            work: Work::default(),
            index: 0,
            now_millis: 0,
            format: EntryFormat::default(),
            transactions: Vec::new(),
            checkpoints: Vec::new(),
            written: Vec::new(),
            absent_token: Cell::new(None),
        };
        let mut applied = Vec::with_capacity(entries.len());
        let mut work = Work::default();
        let mut staged = 0;
        for entry in entries {
            if work.is_used_up() {
                break;
            }
            staged += 1;
            if entry.index.0 > step.meta.applied_index {
                applied.push(step.entry(entry)?);
                work.add(&step.work);
            }
        }
        let Step {
            meta,
            mut batch,
            transactions,
            written,
            ..
        } = { step };
        let mut changed = Vec::new();
        if self.watch.get().is_some() {
            let items = batch.iter().filter(|(key, _)| keys::is_item(key));
            changed.extend(items.map(|(key, _)| key.clone()));
        }
        self.repeat_in_copy(&mut batch)?;
        if mutant!(AppliedIndexApart) {
            self.store.write(std::mem::take(&mut batch))?;
        }
        if !applied.is_empty() {
            batch.put(meta_key, meta.encode());
        }
        let staged = Staged {
            entries: staged,
            work,
            written,
            meta,
            applied,
            transactions,
            changed,
        };
        Ok((staged, batch))
    }
}

/// A shard's state after entries whose batch was not written yet.
pub struct Staged {
    /// How many of the given entries were staged. The others are for the next call: programs can
    /// make small entries expensive, and a call takes only a limited time and amount of memory.
    pub entries: usize,
    /// The work of their programs.
    pub work: Work,
    /// What their commands write, in order.
    pub written: Vec<ItemWritten>,
    meta: ShardMeta,
    applied: Vec<Applied>,
    transactions: Vec<(TransactionId, bool)>,
    /// The stored keys of the changed items, if the replica has had a vector search.
    changed: Vec<Bytes>,
}

/// A shard's state during a call of [`StateMachine::stage`].
pub(super) struct Step<'a> {
    pub(super) store: &'a dyn StateStore,
    pub(super) shard: ShardId,
    pub(super) generation: u32,
    pub(super) meta: ShardMeta,
    pub(super) window: &'a mut RequestWindow,
    known: Known<'a>,
    pub(super) prepared: &'a mut Prepared,
    pub(super) keeping: &'a mut Option<Keeping>,
    pub(super) configured: &'a mut Option<Configured>,
    pub(super) hot: &'a mut HotRecords,
    pub(super) lineage: &'a mut Lineage,
    /// Why items change at the moment.
    pub(super) cause: Cause,
    /// The current command is [bulk](super::bulk) work.
    pub(super) is_bulk: bool,
    pub(super) batch: Batch,
    pub(super) responses: &'a mut Responses,
    /// What the programs of the current entry have done.
    pub(super) work: Work,
    /// The index of the current entry.
    pub(super) index: u64,
    /// The clock of the current entry.
    pub(super) now_millis: u64,
    /// The current entry is applied by the rules of this format.
    pub(super) format: EntryFormat,
    /// Transactions that were prepared (true) or decided (false), in order. Updates the list of
    /// undecided transactions.
    pub(super) transactions: Vec<(TransactionId, bool)>,
    /// The checkpoints of the current entry.
    checkpoints: Vec<u64>,
    written: Vec<ItemWritten>,
    /// The hash of a token that was just found to have no record.
    pub(super) absent_token: Cell<Option<u128>>,
}

/// The content of a key, as far as a write needs it.
#[derive(Default)]
pub(super) struct Found {
    /// The metadata. `None` if there is nothing.
    pub(super) old: Option<Old>,
    /// The whole content, if it was read. Its values may be slices of a large block, so a response
    /// must copy them.
    pub(super) item: Option<Item>,
    /// The id of the key's summary, if the look-up has computed it.
    id: Option<SummaryId>,
}

impl Found {
    /// The visible item. `None` if it does not exist or was not read.
    pub(super) fn value(&self) -> Option<&Bytes> {
        self.item.as_ref()?.value.as_ref()
    }
}

impl Step<'_> {
    fn entry(&mut self, entry: &Entry) -> Result<Applied, Broken> {
        self.check_order(entry)?;
        let responses = match entry.kind {
            EntryKind::Noop => Vec::new(),
            EntryKind::Commands => self.commands(entry)?,
            EntryKind::Configuration => {
                // Copied, because it may be a slice of a much larger buffer.
                self.meta.configuration = Bytes::copy_from_slice(&entry.payload);
                membership(self.shard, &self.meta)?;
                Vec::new()
            }
            _ => {
                return Err(Broken::UnknownKind {
                    shard: self.shard,
                    index: entry.index,
                });
            }
        };
        self.meta.applied_index = entry.index.0;
        self.meta.applied_term = entry.term.0;
        Ok(Applied {
            index: entry.index,
            term: entry.term,
            responses,
            checkpoints: std::mem::take(&mut self.checkpoints),
            content: self.meta.content,
        })
    }

    fn check_order(&self, entry: &Entry) -> Result<(), Broken> {
        let expected = Index(self.meta.applied_index).next();
        if entry.index != expected {
            return Err(Broken::Gap {
                shard: self.shard,
                expected,
                found: entry.index,
            });
        }
        if entry.term.0 < self.meta.applied_term {
            return Err(Broken::TermFell {
                shard: self.shard,
                index: entry.index,
            });
        }
        Ok(())
    }

    fn commands(&mut self, entry: &Entry) -> Result<Vec<Response>, Broken> {
        let batch = CommandBatch::decode(&entry.payload).map_err(|error| Broken::Commands {
            shard: self.shard,
            index: entry.index,
            error,
        })?;
        let response_millis = batch.response_millis();
        let CommandBatch {
            now_millis,
            commands,
            format,
        } = batch;
        if self.lineage.retired.is_some() && !mutant!(RetiredParentTrims) {
            return commands
                .into_iter()
                .map(|it| self.command(it, entry.index))
                .collect();
        }
        self.format = if mutant!(OldEntryHasNewRules) {
            EntryFormat::default()
        } else {
            format
        };
        let not_the_first = mutant!(ApplyDependsOnBatching) && !self.batch.is_empty();
        self.now_millis = now_millis + u64::from(not_the_first);
        self.index = entry.index.0;
        if !mutant!(BudgetPerBatch) {
            self.work = Work::default();
        }
        self.meta.clock_millis = self.meta.clock_millis.max(now_millis);
        self.window.begin_entry(now_millis);
        self.begin_keeping();
        let mut responses = Vec::with_capacity(commands.len());
        for command in commands {
            written::list(&command, entry.index, &mut self.written);
            responses.push(self.command(command, entry.index)?);
        }
        self.end_entry(entry.index);
        self.end_responses(response_millis);
        self.end_derived()?;
        Ok(responses)
    }

    /// Stores the requests that completed in the entry, and deletes some forgotten blocks.
    fn end_entry(&mut self, index: Index) {
        let (shard, generation) = (self.shard, self.generation);
        let key = |index| {
            let requests = keys::Key::Requests {
                shard,
                generation,
                index,
            };
            requests.encode()
        };
        if let Some(block) = self.window.end_entry(index.0) {
            self.batch.put(key(index.0), block.encode());
        }
        for forgotten in self.window.drop_blocks() {
            self.batch.delete(key(forgotten));
        }
        self.meta.request_floor_millis = self.window.floor_millis();
    }

    /// Stores the current entry's responses, and deletes some that are older than `kept_millis`.
    fn end_responses(&mut self, kept_millis: u64) {
        if let Some(block) = self.responses.end_entry(self.index, self.now_millis) {
            self.batch.put(self.responses_key(self.index), block);
        }
        for dropped in self.responses.drop_blocks(self.now_millis, kept_millis) {
            self.batch.delete(self.responses_key(dropped));
        }
    }

    /// The response to a repeated write, stored with the entry at `index`.
    pub(super) fn stored_response(
        &self,
        request: RequestId,
        index: u64,
    ) -> Result<Response, Broken> {
        let response = if index == self.index {
            self.responses.current(request)
        } else {
            let block = self.stored(&self.responses_key(index))?;
            let block = block.map(|bytes| ResponseBlock::decode(&bytes)).transpose();
            let block = block.map_err(|error| damaged(self.shard, &error))?;
            block.and_then(|block| responses::find(&block.responses, request))
        };
        let Some(response) = response else {
            return Ok(Response::Refused(Refusal::Expired));
        };
        Ok(Response::decode(&response).map_err(|error| damaged(self.shard, &error))?)
    }

    fn responses_key(&self, index: u64) -> Bytes {
        let key = keys::Key::Responses {
            shard: self.shard,
            generation: self.generation,
            index,
        };
        key.encode()
    }

    fn command(&mut self, command: Command, index: Index) -> Result<Response, Broken> {
        if let Some(retired) = self.lineage.retired
            && !matches!(command, Command::Checkpoint { .. })
            && !(mutant!(RetiredParentWrites) && command.is_client_write())
        {
            return Ok(Response::Moved(retired.cut.at));
        }
        match command {
            Command::Write { request, write } => match self.admit(request) {
                Admission::New => self.single_write(&write, request),
                Admission::Repeated(response) => Ok(response),
                Admission::Stored(index) => self.stored_response(request, index),
                Admission::Refused(refusal) => Ok(Response::Refused(refusal)),
            },
            Command::TransactWrite {
                transaction,
                issued_millis,
                writes,
                token,
            } => self.transact_write(transaction, issued_millis, writes, token),
            Command::Prepare {
                transaction,
                timestamp,
                writes,
                participants,
                token,
            } => self.prepare((transaction, timestamp), writes, participants, token),
            Command::CommitTransaction {
                transaction,
                timestamp,
            } => self.decide(transaction, timestamp, Decision::Committed),
            Command::CancelTransaction {
                transaction,
                timestamp,
            } => self.decide(transaction, timestamp, Decision::Cancelled),
            Command::GetTransactionStatus {
                transaction,
                timestamp,
                keys,
            } => self.transaction_status(transaction, timestamp, &keys),
            Command::Seal => {
                self.meta.sealed = !mutant!(SealIgnored);
                Ok(APPLIED)
            }
            Command::Checkpoint { verify_id } => {
                self.checkpoints.push(verify_id);
                Ok(Response::Applied { version: index.0 })
            }
            Command::ResetClock => {
                self.reset_clock(index.0);
                Ok(APPLIED)
            }
            Command::Upkeep(upkeep) => self.upkeep(*upkeep),
        }
    }

    /// Whether a write may be applied. A repetition gets its original answer even if the shard was
    /// sealed meanwhile. A write that may have been applied is never reported as not applied.
    fn admit(&self, request: RequestId) -> Admission {
        match self.window.look(request, self.now_millis) {
            Seen::Known(Remembered::Applied(version)) => {
                Admission::Repeated(Response::Applied { version: version.0 })
            }
            Seen::Known(Remembered::ConditionFailed(version)) => {
                Admission::Refused(Refusal::ConditionFailed(*version))
            }
            Seen::Known(Remembered::Stored(index)) => Admission::Stored(*index),
            // The id belongs to a transaction, so the result of a write with this id is unknown.
            Seen::Known(_) | Seen::Expired => Admission::Refused(Refusal::Expired),
            Seen::New if self.refuses_clients() => Admission::Refused(Refusal::Sealed),
            Seen::New if !self.window.has_room(request) => Admission::Refused(Refusal::Ahead),
            Seen::New => Admission::New,
        }
    }

    /// Applies a write in this entry. Returns the new version, or 0 if there is none.
    pub(super) fn write(
        &mut self,
        at: Bytes,
        found: &Found,
        key: &Key,
        action: Action,
    ) -> Result<Lsn, Broken> {
        let timestamp = self.timestamp_for(found.old, &action);
        self.act(at, found, key, action, timestamp, self.meta.last_lsn.next())
    }

    /// The lowest timestamp that a write in this entry can have.
    pub(super) fn timestamp_for(&self, old: Option<Old>, action: &Action) -> Timestamp {
        let last = match (old, action) {
            (Some(old), _) => self.timestamp_of(old).next(),
            (None, Action::Put(_)) => self.meta.max_delete_timestamp.next(),
            (None, _) => Timestamp::ZERO,
        };
        let closed = self.closed().filter(|_| !mutant!(WriteBelowClosed));
        self.now()
            .max(last)
            .max(closed.map_or(Timestamp::ZERO, Timestamp::next))
    }

    /// Puts, deletes or keeps an item. `lsn` is that of the change, if there is one. Returns the
    /// new version, or 0 if there is none.
    pub(super) fn act(
        &mut self,
        at: Bytes,
        found: &Found,
        key: &Key,
        action: Action,
        timestamp: Timestamp,
        lsn: Lsn,
    ) -> Result<Lsn, Broken> {
        let visible = found.old.and_then(|old| old.version);
        self.raise_highest(timestamp);
        match action {
            Action::Put(value) => {
                let lsn = if mutant!(VersionsRestart) {
                    visible.map_or(Lsn(1), Lsn::next)
                } else {
                    lsn
                };
                self.meta.last_lsn = lsn;
                self.derive(&at, found, key, Some(&value), timestamp)?;
                let new = Item {
                    value: Some(value),
                    timestamp,
                    lsn,
                    intent: None,
                };
                self.replace(at, found, Some(new));
                Ok(lsn)
            }
            Action::Delete => {
                self.note_absent(timestamp);
                if visible.is_some() {
                    self.derive(&at, found, key, None, timestamp)?;
                    self.meta.last_lsn = lsn;
                    self.meta.deletes.note(key.whole_hash(), lsn);
                }
                if found.old.is_some() {
                    let left = if mutant!(DeleteLeavesPlaceholder) {
                        self.load(&at)?.item.map(placeholder)
                    } else {
                        None
                    };
                    self.replace(at, found, left);
                }
                Ok(Lsn(0))
            }
            // An update was evaluated before, and is a put or nothing by now.
            Action::Keep | Action::Update(_) => {
                self.keep(at, found, timestamp)?;
                Ok(Lsn(0))
            }
        }
    }

    /// Leaves an item as it is, except for its timestamp. The timestamp proves that a transaction
    /// was committed which only checked this item.
    fn keep(&mut self, at: Bytes, found: &Found, timestamp: Timestamp) -> Result<(), Broken> {
        let Some(mut item) = self.whole_item(&at, found)? else {
            self.note_absent(timestamp);
            return Ok(());
        };
        item.intent = None;
        if !mutant!(CheckWithoutTimestamp) {
            item.timestamp = item.timestamp.max(timestamp);
        }
        let kept = item.value.is_some().then_some(item);
        if kept.is_none() {
            self.note_absent(timestamp);
        }
        self.replace(at, found, kept);
        Ok(())
    }

    /// The timestamp of an absent item is not stored, so the shard keeps the highest one of them
    /// all.
    fn note_absent(&mut self, timestamp: Timestamp) {
        if !mutant!(TimestampFallsOnDelete) {
            self.meta.max_delete_timestamp = self.meta.max_delete_timestamp.max(timestamp);
        }
    }

    pub(super) fn now(&self) -> Timestamp {
        Timestamp::from_millis(self.now_millis)
    }

    /// The stored value of a key, including changes of the current call.
    pub(super) fn stored(&self, at: &[u8]) -> Result<Option<Bytes>, Broken> {
        match self.batch.get(at) {
            Some(changed) if !mutant!(BatchUnread) => Ok(changed.cloned()),
            _ => Ok(self.store.get(at)?),
        }
    }

    /// The content of a stored key: all of it, or only the metadata, which may come from the cache.
    pub(super) fn find(&mut self, at: &[u8], whole: bool) -> Result<Found, Broken> {
        let id = (!whole && !self.derives()).then(|| self.known.id(at));
        let found = match id.and_then(|id| self.known.get(id)) {
            Some(old) => Found {
                old: Some(old),
                item: None,
                id,
            },
            None => Found {
                id,
                ..self.load(at)?
            },
        };
        if whole {
            self.work.read += found.old.map_or(0, |old| old.count.bytes);
        }
        Ok(found)
    }

    /// The whole content of a stored key.
    pub(super) fn load(&self, at: &[u8]) -> Result<Found, Broken> {
        let Some(encoded) = self.stored(at)? else {
            return Ok(Found::default());
        };
        let item = Item::decode(&encoded).map_err(|error| damaged(self.shard, &error))?;
        Ok(Found {
            old: Some(Old::of(at, &item, &encoded)),
            item: Some(item),
            id: None,
        })
    }

    /// The item that was found under a stored key. It needs a look-up only if a summary has answered.
    pub(super) fn whole_item(&self, at: &[u8], found: &Found) -> Result<Option<Item>, Broken> {
        if found.old.is_some() && found.item.is_none() {
            return Ok(self.load(at)?.item);
        }
        Ok(found.item.clone())
    }

    /// Replaces a record that is no item, but part of the content hash. `old` is its present value.
    pub(super) fn put_record(&mut self, at: Bytes, old: Option<&[u8]>, new: Option<Bytes>) {
        let part = keys::generation_part(&at);
        self.meta.replace_record(part, old, new.as_deref());
        match new {
            Some(new) => self.batch.put(at, new),
            None => self.batch.delete(at),
        }
    }

    /// Replaces the item under a stored key. Every change of an item goes through this function.
    pub(super) fn replace(&mut self, at: Bytes, found: &Found, new: Option<Item>) {
        let old = found.old;
        let new = new.map(|item| {
            let encoded = item.encode();
            (Old::of(&at, &item, &encoded), encoded)
        });
        let now = new.as_ref().map(|(now, _)| *now);
        self.meta
            .replace_counted(old.map(|old| old.count), now.map(|now| now.count));
        // An absent key has no summary that could become stale.
        let is_cached = !self.is_bulk || old.is_some();
        if is_cached && (now.is_some() || !mutant!(SummaryOutlivesDelete)) {
            let summary = now.filter(|_| !self.derives());
            let id = found.id.unwrap_or_else(|| self.known.id(&at));
            self.known.replace(id, summary);
        }
        match new {
            Some((_, encoded)) => self.batch.put(at, encoded),
            None => self.batch.delete(at),
        }
    }
}

/// The response to commands that create no version.
pub(super) const APPLIED: Response = Response::Applied { version: 0 };

/// The result of checking the window and the seal for a write.
enum Admission {
    New,
    Repeated(Response),
    /// The response is stored with this entry.
    Stored(u64),
    Refused(Refusal),
}

/// Only for a mutant: a delete that wrongly leaves a placeholder.
fn placeholder(old: Item) -> Item {
    Item { value: None, ..old }
}
