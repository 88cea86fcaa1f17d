//! Errors that stop a state machine.

use model::ShardId;
use raft::Index;
use storage::state::StoreError;

use super::command::CommandDecodeError;

/// The state machine can't continue and the replica must stop. Committed entries must never be
/// skipped, and guessing would make the replicas differ.
///
/// The failed call has written nothing to the store.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Broken {
    /// Entries are missing between the last applied one and the first new one.
    #[error("shard {shard}: entry {expected} was to be applied, entry {found} came")]
    Gap {
        /// The shard.
        shard: ShardId,
        /// The expected index.
        expected: Index,
        /// The index found.
        found: Index,
    },
    /// An entry has a lower term than the previous one. In a log, terms never decrease.
    #[error("shard {shard}: entry {index} is of a lower term than the one before it")]
    TermFell {
        /// The shard.
        shard: ShardId,
        /// The index of the entry.
        index: Index,
    },
    /// The kind of an entry is not known to this version.
    #[error("shard {shard}: entry {index} is of an unknown kind")]
    UnknownKind {
        /// The shard.
        shard: ShardId,
        /// The index of the entry.
        index: Index,
    },
    /// The commands of an entry can't be decoded.
    #[error("shard {shard}: entry {index}: {error}")]
    Commands {
        /// The shard.
        shard: ShardId,
        /// The index of the entry.
        index: Index,
        /// What is wrong with them.
        error: CommandDecodeError,
    },
    /// The shard is not in the store.
    #[error("shard {0} is not in the state store")]
    NotThere(ShardId),
    /// The shard to create is already in the store.
    #[error("shard {0} is in the state store already")]
    AlreadyThere(ShardId),
    /// The state store failed or contains unreadable data.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The error for stored data of a shard that can't be decoded.
pub(super) fn damaged(shard: ShardId, error: &dyn std::fmt::Display) -> StoreError {
    StoreError::Damaged(format!("shard {shard}: {error}"))
}

/// Why a read failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ReadError {
    /// The shard was removed from this node.
    #[error("shard {0} is not in the state store")]
    NotThere(ShardId),
    /// The requested values exceed the limit for one answer.
    #[error("the values together have more than {max} bytes", max = model::limits::MAX_BATCH_BYTES)]
    TooLarge,
    /// The filter can't be evaluated on an item.
    #[error(transparent)]
    Filter(items::UpdateError),
    /// The replica has not applied the entry that creates the index.
    #[error("the replica does not have the index yet")]
    NoIndex,
    /// The shard does not continue the change log of a shard with this number.
    #[error("the stream has no shard {0}")]
    NoAncestor(u32),
    /// The replica was reloaded, retired or closed during a vector search.
    #[error("the replica's state was replaced during the search")]
    Replaced,
    /// The vector of a search is malformed.
    #[error("must consist of finite 32-bit numbers")]
    NoVector,
    /// The state store failed or contains unreadable data.
    #[error(transparent)]
    Store(#[from] StoreError),
}
