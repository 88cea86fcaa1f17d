//! A shard's responses to [operations](crate::operation).

use bytes::Bytes;
use items::{EncodedItem, UpdateError};
use serde::{Deserialize, Serialize};

use crate::codec::{self, Malformed};
use crate::{
    Backups, CancellationReason, Chain, ChangePage, Closed, Cursor, Hit, KeptCommit, Key, Lsn,
    NodeId, PreparedList, Progress, Rounds, Scan, Schema, Sections, Select, TokenUse,
    TransactionId, TransactionState, limits,
};

/// A response from a shard's log or state. If a node can't reach the shard, it reports an error of
/// its own instead.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// Answers [`Read::Get`](crate::Read::Get): the item, if it exists.
    Item(Option<VersionedValue>),
    /// Answers [`Read::TransactGet`](crate::Read::TransactGet): one state for each key, in order.
    Items(Vec<ItemState>),
    /// The command was applied, by this attempt or an earlier one.
    Applied {
        /// The version of the item after a put, the log index for a checkpoint, otherwise 0.
        version: u64,
    },
    /// Every item of the transaction has its intent, placed by this attempt or an earlier one.
    Prepared,
    /// A transaction or its prepare was refused and had no effect.
    Rejected(Rejected),
    /// Answers [`Command::GetTransactionStatus`](crate::Command::GetTransactionStatus).
    TransactionStatus(TransactionState),
    /// Nothing was read or changed.
    Refused(Refusal),
    /// Answers [`Read::Scan`](crate::Read::Scan).
    Page(Page),
    /// Answers a write that was applied, by this attempt or an earlier one, and that asked for more
    /// than a version ([`Write::returns`](crate::Write::returns)).
    Written(Written),
    /// The condition did not hold for this item, which the write asked for. No attempt will be
    /// applied.
    FailedFor(#[serde(with = "codec::shared")] Bytes),
    /// The update can't be applied to the item. No attempt will be applied.
    UpdateFailed(UpdateError),
    /// The transaction has no effect, because its token was used before.
    TokenUsed(TokenUse),
    /// Answers [`Read::Changes`](crate::Read::Changes) and [`Read::ChangeLog`](crate::Read::ChangeLog).
    Changes(ChangePage),
    /// Answers [`Read::Progress`](crate::Read::Progress). `None` if the shard was never configured.
    Progress(Option<Box<(Schema, Progress)>>),
    /// Answers [`Upkeep::Index`](crate::Upkeep::Index) and [`Upkeep::Load`](crate::Upkeep::Load).
    Cursor(Box<Cursor>),
    /// Answers [`Read::Collection`](crate::Read::Collection), in bytes. 0 without local indexes.
    Collection(u64),
    /// Answers [`Read::Progress`](crate::Read::Progress) if the table has an archive or is loading.
    ProgressWithBackups(Box<(Schema, Progress, Backups)>),
    /// Answers [`Upkeep::Close`](crate::Upkeep::Close).
    Closed(Box<Closed>),
    /// Answers [`Upkeep::CloseRound`](crate::Upkeep::CloseRound).
    RoundClosed(Box<Closed>, Rounds),
    /// Answers [`Read::Prepared`](crate::Read::Prepared).
    PreparedList(Box<PreparedList>),
    /// Answers [`Read::Commits`](crate::Read::Commits).
    Commits {
        /// The page.
        commits: Vec<KeptCommit>,
        /// No further ones follow.
        is_last: bool,
    },
    /// Answers [`Read::Progress`](crate::Read::Progress) if the features have sections.
    ProgressWithSections(Box<(Schema, Progress, Backups, Sections)>),
    /// The shard was split at this hash. Its node sends that as an error.
    Moved(u64),
    /// Answers [`Read::Search`](crate::Read::Search).
    Nearest {
        /// The nearest entries, best first.
        hits: Vec<Hit>,
        /// The total size of the entries that were read from the store, in bytes.
        read_bytes: u64,
        /// How many entries were scanned: by their codes in memory, or else in the store.
        scanned: u64,
        /// Further hits were left out because of [`Search::max_bytes`](crate::Search::max_bytes).
        is_cut: bool,
    },
    /// Answers [`Read::Links`](crate::Read::Links). The chain is empty until the replica has the stream.
    Links(Box<(Chain, Progress)>),
    /// Answers [`Read::LinkChanges`](crate::Read::LinkChanges) if the link was dropped, or never existed.
    NoLink,
    /// Answers [`Read::Voucher`](crate::Read::Voucher).
    Voucher(Voucher),
}

/// A replica had voted in no later Raft term than this one when it was asked. For a consistent read
/// that had begun by then, that can spare the leader its round of ReadIndex.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voucher {
    /// The replica's id in its group.
    pub replica: u64,
    /// Its term.
    pub term: u64,
    /// Its node.
    pub node: NodeId,
    /// The run of that node, as in its Raft messages.
    pub incarnation: u64,
}

/// The result of a write that asked for more than a version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    /// The version of the item, or 0 after a delete.
    pub version: u64,
    /// The size of the item before or after the write, whichever is larger, in bytes.
    pub bytes: u32,
    /// The state of the item that the write asked for, if there was one. An
    /// [`EncodedItem`].
    pub image: Option<Bytes>,
}

/// Why a transaction was refused.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejected {
    /// The reason for each item, in order. At least one item has a reason.
    pub reasons: Vec<Option<CancellationReason>>,
    /// The items whose conditions failed and whose writes asked for them, by position.
    pub items: Vec<(u8, Bytes)>,
}

impl From<Vec<Option<CancellationReason>>> for Rejected {
    fn from(reasons: Vec<Option<CancellationReason>>) -> Self {
        let items = Vec::new();
        Self { reasons, items }
    }
}

/// A page of items, see [`Scan`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The items that the filter has left, with the parts that were requested.
    pub items: Vec<(Key, VersionedValue)>,
    /// How many items the filter has left, even if only their number was requested.
    pub count: u32,
    /// How many items were read.
    pub scanned: u32,
    /// The key of the last item that was read. `None` if there are no further items.
    pub last_key: Option<Key>,
    /// The total size of the items that were read, in bytes.
    pub bytes: u32,
}

impl Page {
    /// Evaluates the scan's next item. Sets `last_key` if the page is then full: by its bytes, by
    /// the `work` of all its items, or because it has read `limit` items.
    #[inline]
    pub fn add(
        &mut self,
        (scan, limit): (&Scan, u32),
        (key, item): (Key, VersionedValue),
        work: &mut u64,
    ) -> Result<(), UpdateError> {
        let (value, version) = (EncodedItem::from_bytes(item.value), item.version);
        self.scanned += 1;
        self.bytes += value.size() as u32;
        let filter = scan.filter.as_ref();
        let selected = filter.map_or(Ok(true), |filter| filter.holds(&value, work))?;
        self.count += u32::from(selected);
        let value = match &scan.select {
            _ if !selected => None,
            Select::All => Some(value),
            Select::Parts(parts) => {
                *work += parts.work();
                Some(parts.apply(&value))
            }
            Select::Keys => Some(EncodedItem::default()),
            Select::Count => None,
        };
        let is_full = self.scanned >= limit
            || self.bytes >= scan.max_bytes
            || *work >= limits::MAX_ENTRY_WORK;
        self.last_key = is_full.then(|| key.clone());
        if let Some(value) = value.map(EncodedItem::into_bytes) {
            self.items.push((key, VersionedValue { value, version }));
        }
        Ok(())
    }
}

/// An item with its version.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionedValue {
    /// The item: an [`EncodedItem`].
    #[serde(with = "codec::shared")]
    pub value: Bytes,
    /// Grows with every change to the key.
    pub version: u64,
}

/// The state of a key in one round of a read transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemState {
    /// The value, or `None` if the item doesn't exist.
    pub content: Option<Content>,
    /// Changes whenever the value changes or the item appears or disappears.
    pub lsn: u64,
    /// Whether a transaction is prepared on the key.
    pub locked: bool,
}

/// The value of an item, omitted if the caller has it already.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// The value.
    Value(#[serde(with = "codec::shared")] Bytes),
    /// The value is the one that was returned with the LSN in the request.
    Unchanged,
}

/// Why a shard refused an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// The write is older than the shard's memory of writes. An earlier attempt may have been
    /// applied.
    Expired,
    /// The write's issue time is ahead of the leader's clock, and the shard already remembers too
    /// many such writes. It can be retried once the leader's clock has reached the issue time.
    Ahead,
    /// The table is being deleted, or is loading.
    Sealed,
    /// This transaction is prepared on the item. The same write can be retried once the transaction
    /// is decided.
    TransactionConflict(TransactionId),
    /// The condition did not hold, for this attempt or an earlier one. No attempt will be applied.
    ConditionFailed(
        /// The version of the item at that time, or `None` if it did not exist.
        Option<Lsn>,
    ),
    /// The replica knows that its data is out of date.
    Behind {
        /// The index of the last entry of the shard's log that the replica has applied.
        applied: u64,
    },
    /// The log entry already holds as much work as replicas do at once. The same write can be
    /// repeated.
    EntryFull,
}

impl Response {
    /// The answer to [`Read::Progress`](crate::Read::Progress).
    pub fn progress(mut schema: Schema, progress: Progress) -> Self {
        let (backups, sections) = schema.features.take_additions();
        Self::ProgressWithSections(Box::new((schema, progress, backups, sections)))
    }

    /// The inverse of [`Response::progress`]. Any other response is returned as the error.
    pub fn into_progress(self) -> Result<(Schema, Progress), Self> {
        let (mut schema, progress, backups, sections) = match self {
            // For 0.7.0: its nodes choose among all three.
            Self::Progress(Some(it)) => (it.0, it.1, Backups::default(), Sections::new()),
            Self::ProgressWithBackups(it) => (it.0, it.1, it.2, Sections::new()),
            Self::ProgressWithSections(it) => *it,
            other => return Err(other),
        };
        schema.features = schema
            .features
            .with_backups(backups)
            .with_sections(sections);
        Ok((schema, progress))
    }

    /// Encodes it for another process.
    pub fn encode(&self) -> Bytes {
        codec::encode(self)
    }

    /// The inverse of [`Response::encode`]. Values are slices of `bytes`.
    pub fn decode(bytes: &Bytes) -> Result<Self, Malformed> {
        codec::decode(bytes)
    }
}

/// Shows only the length: values are users' data and must not appear in logs.
impl std::fmt::Debug for Content {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Value(value) => write!(f, "Value({} B)", value.len()),
            Self::Unchanged => f.write_str("Unchanged"),
        }
    }
}

/// Shows only the length.
impl std::fmt::Debug for VersionedValue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} B, version {}", self.value.len(), self.version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Timestamp;

    #[test]
    fn a_response_is_decoded_as_it_was() {
        let state = |content| ItemState {
            content,
            lsn: 7,
            locked: true,
        };
        let value = Bytes::from_static(b"v");
        for response in [
            Response::Item(None),
            Response::Item(Some(VersionedValue {
                value: value.clone(),
                version: 3,
            })),
            Response::Items(vec![
                state(None),
                state(Some(Content::Unchanged)),
                state(Some(Content::Value(value.clone()))),
            ]),
            Response::Rejected(Rejected {
                reasons: vec![
                    None,
                    Some(CancellationReason::TimestampTooOld(Timestamp(9))),
                ],
                items: vec![(1, value.clone())],
            }),
            Response::FailedFor(value),
            Response::TransactionStatus(TransactionState::Cancelled),
            Response::Refused(Refusal::ConditionFailed(Some(Lsn(5)))),
        ] {
            assert_eq!(Response::decode(&response.encode()), Ok(response));
        }
    }
}
