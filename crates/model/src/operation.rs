//! Operations on one shard. Routers send them, leaders put commands into the log and replicas apply
//! them. All of them use these types and the same encoding.
//!
//! | | goes through the log | answered by |
//! |---|---|---|
//! | [`Read`] | no | the leader, or any replica if it is eventually consistent |
//! | [`Command`] | yes | the leader; every replica applies it |
//!
//! # Caveats
//!
//! The order of the variants is part of the encoding on disk and between processes. Add new ones at
//! the end.

mod upkeep;

use std::fmt;
use std::ops::{Bound, Deref};

use bytes::Bytes;
use items::{EncodedItem, Program, Projection, UpdateError};
use serde::{Deserialize, Serialize};

use crate::codec::{self, Malformed};
use crate::key::InvalidKey;
use crate::{
    CommitId, Decision, HashRange, Key, Level, LinkId, Participant, RequestId, Search, Timestamp,
    Token, TransactionId, limits,
};

pub use upkeep::Upkeep;

/// An operation on a shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation {
    /// Changes nothing and is not logged.
    Read(Read),
    /// Goes through the shard's log.
    Command(EncodedCommand),
}

/// A read of a shard's items.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Read {
    /// Reads one item.
    Get {
        /// The item's key.
        key: Key,
        /// How recent the result must be.
        consistency: Consistency,
    },
    /// One round of a read transaction: all items at a single point in time. Strongly consistent.
    TransactGet {
        /// Each key with the LSN that the previous round returned for it, or 0 in the first round.
        /// The response omits values that have not changed since.
        keys: Vec<(Key, u64)>,
    },
    /// Reads a page of items.
    Scan {
        /// Which items. In a box, because it is larger than any other read.
        scan: Box<Scan>,
        /// How recent the result must be.
        consistency: Consistency,
    },
    /// Reads a page of an index. All keys in the scan and in the page are those of its entries.
    IndexScan {
        /// Where the entries are.
        source: IndexSource,
        /// Which entries.
        scan: Box<Scan>,
        /// How recent the result must be.
        consistency: Consistency,
    },
    /// Reads a page of a stream.
    Changes {
        /// See [`Stream::id`](crate::Stream::id).
        stream: u64,
        /// Starts after this position, or with the oldest change.
        after: Option<u64>,
        /// The maximum number of changes.
        limit: u32,
        /// How recent the result must be.
        consistency: Consistency,
    },
    /// Reads the shard's schema and the state of its change log.
    Progress {
        /// How recent the result must be.
        consistency: Consistency,
    },
    /// Reads the size of all items and local index entries that share a partition key.
    Collection {
        /// The key of one such item.
        key: Key,
        /// How recent the result must be.
        consistency: Consistency,
    },
    /// Reads a page of the change log for an archive, with timestamps. Strongly consistent.
    ChangeLog {
        /// Starts after this position.
        after: u64,
        /// Ends at this position at the latest.
        last: u64,
    },
    /// Reads the ids of all prepared transactions. Strongly consistent.
    Prepared,
    /// Reads a page of the commits that the shard keeps, oldest first. Strongly consistent.
    Commits {
        /// Starts after this one.
        after: Option<CommitId>,
    },
    /// [`Read::Changes`] for the part of the change log that an ancestor has written.
    ChangesOf {
        /// The number of this shard, or of an ancestor with the same source.
        shard: u32,
        /// See [`Stream::id`](crate::Stream::id).
        stream: u64,
        /// Starts after this position, or with the oldest change.
        after: Option<u64>,
        /// The maximum number of changes.
        limit: u32,
        /// How recent the result must be.
        consistency: Consistency,
    },
    /// [`Read::Progress`] with the ranges of the streams in an ancestor.
    ProgressOf {
        /// The number of this shard, or of an ancestor with the same source.
        shard: u32,
        /// How recent the result must be.
        consistency: Consistency,
    },
    /// Finds the nearest entries in a shard of a vector index's table.
    Search {
        /// Which entries.
        search: Box<Search>,
        /// How recent the result must be.
        consistency: Consistency,
    },
    /// Reads the links of a stream whose shards close by age.
    Links {
        /// See [`Stream::id`](crate::Stream::id).
        stream: u64,
        /// How recent the result must be.
        consistency: Consistency,
    },
    /// [`Read::Changes`] for one link. Its last page is empty.
    LinkChanges {
        /// See [`Stream::id`](crate::Stream::id).
        stream: u64,
        /// A link of this shard, or of an ancestor with the same source.
        link: LinkId,
        /// Starts after this position, or with the oldest change.
        after: Option<u64>,
        /// The maximum number of changes.
        limit: u32,
        /// How recent the result must be.
        consistency: Consistency,
    },
    /// Asks a replica for its [`Voucher`](crate::Voucher). It is never forwarded. A node of the last
    /// release refuses it.
    Voucher,
}

/// Where the entries of an index are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum IndexSource {
    /// They are the items of this shard, which is part of an index table.
    Items,
    /// In a local index.
    Local {
        /// The index's position in [`Features::local`](crate::Features::local).
        number: u8,
        /// Reads whole items, not only what the index projects.
        whole_items: bool,
    },
}

/// A page of items: of a whole table, in the order of the hashes of their partition keys, or of one
/// partition key, in the order of their sort keys.
///
/// The page ends at the limit or after the item that reaches the maximum size, whichever comes
/// first. Both count the items that were read, even if the filter removes them from the result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scan {
    /// The hashes of the partition keys to read. A parallel scan reads one range per segment.
    pub hashes: HashRange,
    /// Reads only items with this partition key, which has one of the hashes.
    pub partition: Option<Partition>,
    /// Reads in the opposite order. Only for a single partition key.
    pub backward: bool,
    /// Starts after this key. No item with this key need exist.
    pub after: Option<Key>,
    /// The maximum number of items.
    pub limit: u32,
    /// The size at which the page is full, in bytes. At most [`limits::MAX_PAGE_BYTES`].
    pub max_bytes: u32,
    /// Returns only items for which this condition holds.
    pub filter: Option<Program>,
    /// What to return of each item.
    pub select: Select,
}

/// The items of one partition key whose sort keys are in a range.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    /// The partition key.
    #[serde(with = "codec::shared")]
    pub key: Bytes,
    /// The first and the last sort key.
    pub sort: (Bound<Bytes>, Bound<Bytes>),
}

/// What a page contains of each item.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Select {
    /// The whole item.
    #[default]
    All,
    /// These parts of it.
    Parts(Projection),
    /// The key. The item is empty.
    Keys,
    /// Nothing: the page only counts the items.
    Count,
}

/// How recent the result of a read must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Consistency {
    /// The result includes every write that was confirmed before the read began.
    Strong,
    /// A replica answers from its applied state, unless it knows that it is behind.
    Eventual,
    /// A replica answers from its applied state, however old that is.
    Any,
}

impl Consistency {
    /// Strong if the caller asked for a consistent read, else eventual.
    pub fn strong_if(consistent: bool) -> Self {
        if consistent {
            Self::Strong
        } else {
            Self::Eventual
        }
    }
}

/// A change to a shard, or a query that must be ordered with the changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// A single write.
    Write {
        /// Identifies repeated attempts of the same write.
        request: RequestId,
        /// The write.
        write: Write,
    },
    /// A whole transaction whose keys are all in this shard. Either all of its writes are applied
    /// or none.
    TransactWrite {
        /// The transaction.
        transaction: TransactionId,
        /// When it was issued, in milliseconds since the Unix epoch by its router's clock.
        issued_millis: u64,
        /// The writes. Each key occurs at most once.
        writes: Vec<Write>,
        /// The client's token, if it gave one.
        token: Option<Token>,
    },
    /// The first phase of a transaction: places an intent on all of these items or on none.
    Prepare {
        /// The transaction.
        transaction: TransactionId,
        /// The timestamp that all writes of the transaction share.
        timestamp: Timestamp,
        /// The writes in this shard. Each key occurs at most once.
        writes: Vec<Write>,
        /// Every key that the transaction writes, in this shard and in others.
        participants: Vec<Participant>,
        /// The client's token.
        token: Option<Token>,
    },
    /// The second phase of a committed transaction: its intents become values.
    CommitTransaction {
        /// The transaction.
        transaction: TransactionId,
        /// The timestamp of its writes, or [`Timestamp::ZERO`] if it is not known.
        timestamp: Timestamp,
    },
    /// The second phase of a cancelled transaction: its intents are removed.
    CancelTransaction {
        /// The transaction.
        transaction: TransactionId,
        /// The timestamp of its writes, or [`Timestamp::ZERO`] if it is not known.
        timestamp: Timestamp,
    },
    /// Asks for the state of a transaction in this shard.
    GetTransactionStatus {
        /// The transaction.
        transaction: TransactionId,
        /// The timestamp of its writes.
        timestamp: Timestamp,
        /// The keys that it writes in this shard. If the shard has forgotten the transaction, the
        /// keys' timestamps can show its outcome.
        keys: Vec<Key>,
    },
    /// Refuses all writes and consistent reads from now on, because the table is being deleted.
    /// This can't be undone.
    Seal,
    /// Asks every replica for a hash of its content after applying the entry that holds this
    /// command.
    Checkpoint {
        /// Identifies the answers. 0 for the regular comparison.
        verify_id: u64,
    },
    /// Sets the shard's clock back to the entry's time if the clock is far ahead of it.
    ResetClock,
    /// Work for indexes, streams, expiry and backups.
    Upkeep(Box<Upkeep>),
}

/// One write of an item, alone or as part of a transaction.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    /// The item's key.
    pub key: Key,
    /// The change to the item.
    pub action: Action,
    /// The condition that must hold, or else the write and its whole transaction are refused.
    pub condition: Condition,
    /// What the response contains besides the item's version.
    pub returns: Option<Returns>,
}

/// The change that a write makes to an item.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Replaces the whole item, whether it exists or not. Holds an [`EncodedItem`].
    Put(#[serde(with = "codec::shared")] Bytes),
    /// Removes the item if it exists.
    Delete,
    /// Changes nothing. A transaction uses it to check a condition.
    Keep,
    /// Changes attributes of the item, or creates it.
    Update(Update),
}

/// A change of an item's attributes. Every replica evaluates it when it applies the write.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// The key attributes, with which a new item begins. An [`EncodedItem`].
    #[serde(with = "codec::shared")]
    pub key: Bytes,
    /// The changes.
    pub program: Program,
}

/// What the response to a write contains besides the item's version.
///
/// A shard stores responses with items for a while, so that a repeated request gets the same one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Returns {
    /// A state of the item.
    pub image: Image,
    /// The item, if its condition does not hold.
    pub failed: bool,
}

/// A state of an item that a write can return.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Image {
    /// None. The response still has the item's size.
    #[default]
    None,
    /// The item before the write.
    Old,
    /// The item after the write.
    New,
    /// The updated parts of the item before the write.
    UpdatedOld,
    /// The updated parts of the item after the write.
    UpdatedNew,
}

/// A condition on an item that must hold for a write to be applied.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// No condition.
    #[default]
    Always,
    /// The item exists.
    Exists,
    /// The item does not exist.
    NotExists,
    /// The item exists and has this version.
    VersionIs(u64),
    /// This program is true for the item. A missing item has no attributes.
    Holds(Program),
}

/// Bytes that are not an operation, or an operation that violates a limit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidOperation {
    /// The bytes are damaged or come from a newer version.
    #[error("the operation {0}")]
    Malformed(#[from] Malformed),
    /// A key that violates the limits.
    #[error(transparent)]
    Key(#[from] InvalidKey),
    /// An item larger than [`limits::MAX_PLAIN_ITEM_BYTES`].
    #[error("an item has at most {max} bytes with its key, this one has {0}", max = limits::MAX_PLAIN_ITEM_BYTES)]
    ItemTooLarge(usize),
    /// An item, a program or a search that breaks a rule of its encoding.
    #[error("{0}")]
    Program(String),
    /// A transaction without items, or with more than [`limits::MAX_BATCH_ITEMS`].
    #[error("a transaction has 1 to {max} items, this one has {0}", max = limits::MAX_BATCH_ITEMS)]
    ItemCount(usize),
    /// A transaction larger than [`limits::MAX_BATCH_BYTES`].
    #[error("a transaction has at most {max} bytes, this one has {0}", max = limits::MAX_BATCH_BYTES)]
    TransactionTooLarge(usize),
}

impl Operation {
    /// The size of its encoding, in bytes.
    pub fn encoded_len(&self) -> usize {
        match self {
            Self::Read(read) => codec::encoded_len(read),
            Self::Command(command) => command.bytes().len(),
        }
    }

    /// The operation as a data node gets it from its own process: a copy that has passed the checks
    /// of one from another process.
    pub fn checked(&self) -> Result<Self, InvalidOperation> {
        match self {
            Self::Read(read) => {
                read.check()?;
                Ok(Self::Read(read.clone()))
            }
            // The bytes go into the log, so it is they that must be valid.
            Self::Command(command) => {
                EncodedCommand::decode(command.bytes().clone()).map(Self::Command)
            }
        }
    }

    /// Whether it can change the shard. If so, the outcome is unknown when the response is lost.
    pub fn is_write(&self) -> bool {
        match self {
            Self::Read(_) => false,
            Self::Command(command) => !matches!(**command, Command::GetTransactionStatus { .. }),
        }
    }
}

impl From<Command> for Operation {
    fn from(command: Command) -> Self {
        Self::Command(command.into())
    }
}

impl Condition {
    /// Whether the condition holds for an item of this version. `None` means that the item doesn't
    /// exist. `evaluate` runs a program on the item.
    pub fn holds<E>(
        &self,
        version: Option<u64>,
        evaluate: impl FnOnce(&Program) -> Result<bool, E>,
    ) -> Result<bool, E> {
        Ok(match self {
            Self::Always => true,
            Self::Exists => version.is_some(),
            Self::NotExists => version.is_none(),
            Self::VersionIs(wanted) => version == Some(*wanted),
            Self::Holds(program) => return evaluate(program),
        })
    }
}

impl Update {
    /// The item after the update. `None` if there was none, and the update only removes attributes.
    /// Adds the bytes that the program reads to `work`.
    pub fn apply(
        &self,
        old: Option<&EncodedItem>,
        work: &mut u64,
    ) -> Result<Option<EncodedItem>, UpdateError> {
        let old = match old {
            Some(old) => old,
            None if self.program.creates() => &EncodedItem::from_bytes(self.key.clone()),
            None => return Ok(None),
        };
        self.program.update(old, work).map(Some)
    }
}

impl Write {
    /// The size of its item or update.
    pub fn sent_bytes(&self) -> usize {
        match &self.action {
            Action::Put(item) => item.len(),
            Action::Update(update) => codec::encoded_len(update),
            Action::Delete | Action::Keep => 0,
        }
    }

    /// A write whose response has only the item's version.
    pub fn new(key: Key, action: Action, condition: Condition) -> Self {
        Self {
            key,
            action,
            condition,
            returns: None,
        }
    }

    /// What the write adds to the size of its transaction, in bytes: a put counts its item, and
    /// every other write its key.
    pub fn bytes(&self) -> usize {
        match &self.action {
            Action::Put(item) => EncodedItem::from_bytes(item.clone()).size(),
            _ => self.key.bytes(),
        }
    }

    /// Length of its item and programs in the log, in bytes.
    fn encoded_bytes(&self) -> usize {
        let action = match &self.action {
            Action::Put(item) => item.len(),
            Action::Update(update) => update.key.len() + update.program.bytes(),
            Action::Delete | Action::Keep => 0,
        };
        let condition = match &self.condition {
            Condition::Holds(program) => program.bytes(),
            _ => 0,
        };
        action + condition
    }

    /// Whether the old item must be read to apply the write. Otherwise its version is enough.
    pub fn reads_item(&self) -> bool {
        matches!(self.action, Action::Update(_))
            || matches!(self.condition, Condition::Holds(_))
            || self.returns.is_some()
    }

    /// Replicas can't skip a write once it is in the log, so everything is checked before.
    fn check(&self) -> Result<(), InvalidOperation> {
        self.key.check()?;
        let invalid = |error: &dyn fmt::Display| InvalidOperation::Program(error.to_string());
        if let Condition::Holds(program) = &self.condition {
            program.check_condition().map_err(|error| invalid(&error))?;
        }
        match &self.action {
            Action::Put(item) => {
                let size = EncodedItem::from_bytes(item.clone()).size();
                if size > limits::MAX_PLAIN_ITEM_BYTES
                    || item.len() > limits::MAX_ENCODED_ITEM_BYTES
                {
                    return Err(InvalidOperation::ItemTooLarge(size));
                }
            }
            Action::Update(update) => {
                let checked = update.program.check_update();
                checked.map_err(|error| invalid(&error))?;
            }
            Action::Delete | Action::Keep => {}
        }
        Ok(())
    }
}

impl Scan {
    fn check(&self, key: fn(&Key) -> Result<(), InvalidKey>) -> Result<(), InvalidOperation> {
        self.after.iter().try_for_each(key)?;
        let mut filter = self.filter.iter();
        let checked = filter.try_for_each(Program::check_condition);
        checked.map_err(|error| InvalidOperation::Program(error.to_string()))
    }
}

impl Read {
    /// Encodes it for another process.
    pub fn encode(&self) -> Bytes {
        codec::encode(self)
    }

    /// The inverse of [`Read::encode`]. Checks all limits.
    pub fn decode(bytes: &Bytes) -> Result<Self, InvalidOperation> {
        let read: Self = codec::decode(bytes)?;
        read.check()?;
        Ok(read)
    }

    fn check(&self) -> Result<(), InvalidOperation> {
        match self {
            Self::Get { key, .. } | Self::Collection { key, .. } => key.check()?,
            Self::TransactGet { keys } => {
                check_count(keys.len())?;
                keys.iter().try_for_each(|(key, _)| key.check())?;
            }
            Self::Scan { scan, .. } => scan.check(Key::check)?,
            Self::IndexScan { scan, .. } => scan.check(Key::check_entry)?,
            Self::Search { search, .. } => search.check()?,
            Self::Changes { .. }
            | Self::ChangesOf { .. }
            | Self::LinkChanges { .. }
            | Self::ProgressOf { .. }
            | Self::Links { .. }
            | Self::Progress { .. }
            | Self::ChangeLog { .. }
            | Self::Prepared
            | Self::Commits { .. }
            | Self::Voucher => {}
        }
        Ok(())
    }

    /// How recent the result must be.
    pub fn consistency(&self) -> Consistency {
        match self {
            Self::Get { consistency, .. }
            | Self::Scan { consistency, .. }
            | Self::IndexScan { consistency, .. }
            | Self::Search { consistency, .. }
            | Self::Changes { consistency, .. }
            | Self::ChangesOf { consistency, .. }
            | Self::LinkChanges { consistency, .. }
            | Self::ProgressOf { consistency, .. }
            | Self::Links { consistency, .. }
            | Self::Collection { consistency, .. }
            | Self::Progress { consistency } => *consistency,
            Self::TransactGet { .. }
            | Self::ChangeLog { .. }
            | Self::Prepared
            | Self::Commits { .. }
            | Self::Voucher => Consistency::Strong,
        }
    }

    /// Whether a sealed shard still answers it. Its archive and its transactions must come to an
    /// end.
    pub fn outlasts_seal(&self) -> bool {
        matches!(self, Self::ChangeLog { .. } | Self::Prepared)
    }

    /// What it reads, if that is a page of one partition key.
    pub fn as_query(&self) -> Option<(IndexSource, &Scan)> {
        let (source, scan) = match self {
            Self::Scan { scan, .. } => (IndexSource::Items, scan),
            Self::IndexScan { source, scan, .. } => (*source, scan),
            _ => return None,
        };
        scan.partition.is_some().then_some((source, scan))
    }

    /// Makes an eventually consistent read accept old data.
    pub fn accept_old_data(&mut self) {
        if let Self::Get { consistency, .. }
        | Self::Scan { consistency, .. }
        | Self::IndexScan { consistency, .. }
        | Self::Search { consistency, .. }
        | Self::Changes { consistency, .. }
        | Self::ChangesOf { consistency, .. }
        | Self::LinkChanges { consistency, .. }
        | Self::ProgressOf { consistency, .. }
        | Self::Links { consistency, .. }
        | Self::Collection { consistency, .. }
        | Self::Progress { consistency } = self
            && *consistency == Consistency::Eventual
        {
            *consistency = Consistency::Any;
        }
    }

    /// The size of the largest page that it may return, in bytes. 0 if it returns no page.
    /// For a search, it is an estimate.
    pub fn page_bytes(&self) -> usize {
        match self {
            Self::Get { .. }
            | Self::TransactGet { .. }
            | Self::Progress { .. }
            | Self::ProgressOf { .. }
            | Self::Links { .. }
            | Self::Collection { .. }
            | Self::Prepared
            | Self::Voucher => 0,
            Self::Search { search, .. } => search.usual_bytes(),
            // Routers send many of these at once, to skip empty shards.
            Self::Scan { scan, .. } | Self::IndexScan { scan, .. }
                if scan.limit == 1 && scan.select == Select::Count =>
            {
                0
            }
            Self::Scan { .. }
            | Self::IndexScan { .. }
            | Self::Changes { .. }
            | Self::ChangesOf { .. }
            | Self::LinkChanges { .. }
            | Self::ChangeLog { .. }
            | Self::Commits { .. } => limits::MAX_PAGE_BYTES + limits::MAX_ITEM_BYTES,
        }
    }

    /// The work that an applier spends on it, in look-ups. A query counts as a typical small page.
    pub fn look_ups(&self) -> usize {
        self.as_query().map_or(self.keys().count().max(1), |_| 8)
    }

    /// The keys that it looks up at once. None for a page.
    pub fn keys(&self) -> impl Iterator<Item = &Key> {
        let (one, several) = match self {
            Self::Get { key, .. } => (Some(key), &[][..]),
            Self::TransactGet { keys } => (None, &keys[..]),
            _ => (None, &[][..]),
        };
        one.into_iter().chain(several.iter().map(|(key, _)| key))
    }
}

impl Command {
    /// The second phase of a transaction: applies its decision.
    pub fn decide(transaction: TransactionId, timestamp: Timestamp, decision: Decision) -> Self {
        match decision {
            Decision::Committed => Self::CommitTransaction {
                transaction,
                timestamp,
            },
            Decision::Cancelled => Self::CancelTransaction {
                transaction,
                timestamp,
            },
        }
    }

    /// Whether it begins a write that a client has asked for.
    pub fn is_client_write(&self) -> bool {
        matches!(
            self,
            Self::Write { .. } | Self::TransactWrite { .. } | Self::Prepare { .. }
        )
    }

    /// Whether it usually increases the amount of stored data.
    pub fn adds_data(&self) -> bool {
        match self {
            Self::Write { write, .. } => !matches!(write.action, Action::Delete | Action::Keep),
            Self::TransactWrite { .. } | Self::Prepare { .. } => true,
            Self::Upkeep(upkeep) => upkeep.adds_data(),
            _ => false,
        }
    }

    /// The level that a replica needs to apply the command. A new command, action or opcode needs
    /// a new level.
    pub fn level(&self) -> Level {
        match self {
            Self::Write { .. }
            | Self::TransactWrite { .. }
            | Self::Prepare { .. }
            | Self::CommitTransaction { .. }
            | Self::CancelTransaction { .. }
            | Self::GetTransactionStatus { .. }
            | Self::Seal
            | Self::Checkpoint { .. }
            | Self::ResetClock => Level::FLOOR,
            Self::Upkeep(upkeep) => upkeep.level(),
        }
    }

    /// Replicas can't skip a command once it is in the log, so all limits are checked before.
    fn check(&self) -> Result<(), InvalidOperation> {
        match self {
            Self::Write { write, .. } => write.check(),
            Self::TransactWrite { writes, .. } => check_writes(writes),
            Self::Prepare {
                writes,
                participants,
                ..
            } => {
                check_writes(writes)?;
                check_count(participants.len())?;
                Ok(participants.iter().try_for_each(|one| one.key.check())?)
            }
            Self::GetTransactionStatus { keys, .. } => {
                // Without keys, a shard that forgot the transaction could not derive the answer
                // from its items.
                if !keys.is_empty() {
                    check_count(keys.len())?;
                }
                Ok(keys.iter().try_for_each(Key::check)?)
            }
            Self::CommitTransaction { .. }
            | Self::CancelTransaction { .. }
            | Self::Seal
            | Self::Checkpoint { .. }
            | Self::ResetClock => Ok(()),
            Self::Upkeep(upkeep) => upkeep.check(),
        }
    }
}

fn check_writes(writes: &[Write]) -> Result<(), InvalidOperation> {
    check_count(writes.len())?;
    writes.iter().try_for_each(Write::check)?;
    let bytes: usize = writes.iter().map(Write::bytes).sum();
    let encoded: usize = writes.iter().map(Write::encoded_bytes).sum();
    if bytes > limits::MAX_BATCH_BYTES || encoded > limits::MAX_ENCODED_BATCH_BYTES {
        return Err(InvalidOperation::TransactionTooLarge(bytes));
    }
    Ok(())
}

fn check_count(count: usize) -> Result<(), InvalidOperation> {
    match count {
        1..=limits::MAX_BATCH_ITEMS => Ok(()),
        _ => Err(InvalidOperation::ItemCount(count)),
    }
}

/// A command with its encoding. The router encodes it once, and the same bytes go into the log.
#[derive(Clone, PartialEq, Eq)]
pub struct EncodedCommand {
    command: Command,
    bytes: Bytes,
}

impl EncodedCommand {
    /// Decodes a command from another process and checks all limits. Keys and values are slices of
    /// `bytes`.
    pub fn decode(bytes: Bytes) -> Result<Self, InvalidOperation> {
        let command: Command = codec::decode(&bytes)?;
        command.check()?;
        Ok(Self { command, bytes })
    }

    /// The encoding.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }
}

impl From<Command> for EncodedCommand {
    fn from(command: Command) -> Self {
        let bytes = codec::encode(&command);
        Self { command, bytes }
    }
}

impl Deref for EncodedCommand {
    type Target = Command;

    fn deref(&self) -> &Command {
        &self.command
    }
}

impl fmt::Debug for EncodedCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.command.fmt(f)
    }
}

/// Shows only lengths and hashes: keys and values are users' data and must not appear in logs.
impl fmt::Debug for Write {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            key,
            action,
            condition,
            returns,
        } = self;
        write!(f, "{action:?} {key:?}")?;
        match condition {
            Condition::Holds(program) => write!(f, " if {} operations hold", program.0.len())?,
            condition => write!(f, " if {condition:?}")?,
        }
        match returns {
            Some(returns) => write!(f, ", {returns:?}"),
            None => Ok(()),
        }
    }
}

/// Shows only the length of the key.
impl fmt::Debug for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Partition({} B)", self.key.len())
    }
}

/// Shows only lengths.
impl fmt::Debug for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Put(value) => write!(f, "Put({} B)", value.len()),
            Self::Delete => f.write_str("Delete"),
            Self::Keep => f.write_str("Keep"),
            Self::Update(update) => write!(f, "Update({} operations)", update.program.0.len()),
        }
    }
}

#[cfg(test)]
mod tests;
