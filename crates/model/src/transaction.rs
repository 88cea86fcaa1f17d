//! The parts of a transaction, and the reasons for which a shard cancels one.

use std::collections::BTreeSet;

use items::UpdateError;
use serde::{Deserialize, Serialize};

use crate::{Key, TableId, Timestamp, TransactionId};

/// A key that a transaction writes, in any table.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Participant {
    /// The table.
    pub table: TableId,
    /// The key.
    pub key: Key,
}

/// Why a shard refuses one item of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum CancellationReason {
    /// Its condition does not hold.
    ConditionFailed,
    /// Another transaction is prepared on the item.
    TransactionConflict,
    /// The item was written or deleted at or after the transaction's timestamp. A new attempt needs
    /// a timestamp above the one given here.
    TimestampTooOld(Timestamp),
    /// The item can't be part of this transaction. For example, its table no longer exists, or the
    /// router's clock is far ahead.
    Invalid,
    /// Its update can't be applied to the item.
    UpdateFailed(UpdateError),
    /// The log entry already holds as much work as replicas do at once. A new attempt may succeed.
    EntryFull,
    /// The items that the transaction's updates would write in this shard are too large together.
    TooLarge,
}

impl CancellationReason {
    /// Whether a new attempt may succeed at once.
    pub fn passes(&self) -> bool {
        matches!(self, Self::TimestampTooOld(_) | Self::EntryFull)
    }
}

/// A client's token, which makes a transaction safe to repeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// A hash of the token.
    pub hash: u128,
    /// A hash of the transaction's writes, in the order of their keys. It detects a different
    /// transaction with the same token.
    pub contents: u128,
}

/// How an earlier transaction has used a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TokenUse {
    /// This transaction is prepared and not decided yet.
    Pending(TransactionId),
    /// This transaction was committed. Other shards may not have applied it yet.
    Committed(TransactionId),
    /// It has other contents.
    Mismatch,
}

/// The state of a transaction as a shard knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransactionState {
    /// It was not committed here. If it was prepared, no intent is left.
    Unknown,
    /// It is prepared here and not decided.
    Prepared,
    /// It was committed and applied here.
    Committed,
    /// It was cancelled here.
    Cancelled,
    /// It is too old: the shard no longer knows whether it was committed.
    Forgotten,
}

/// The outcome of a transaction. It is decided once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Decision {
    /// All of its writes are applied.
    Committed,
    /// None of its writes is applied.
    Cancelled,
}

/// A transaction that is prepared on a replica and whose decision the replica doesn't know.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Undecided {
    /// The transaction.
    pub transaction: TransactionId,
    /// The timestamp that all its writes share.
    pub timestamp: Timestamp,
    /// All keys that it writes.
    pub participants: Vec<Participant>,
}

/// Names a commit that a shard keeps. The timestamp comes first, so the commits form a queue.
pub type CommitId = (Timestamp, TransactionId);

/// A commit that a shard keeps until no other participant has the transaction prepared.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptCommit {
    /// The transaction.
    pub id: CommitId,
    /// The tables and the hashes of its keys in other shards.
    pub others: Vec<(TableId, u64)>,
}

/// Answers [`Read::Prepared`](crate::Read::Prepared).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreparedList {
    /// All transactions that the shard has prepared.
    pub transactions: BTreeSet<TransactionId>,
    /// The shard has kept every commit with a later timestamp. `None` if it keeps none yet.
    pub keeps_after: Option<Timestamp>,
}
