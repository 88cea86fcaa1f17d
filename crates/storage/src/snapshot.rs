//! Snapshots: transfers of a shard's whole state from one replica to another.
//!
//! A replica that lags behind the start of the leader's log gets the state instead of the entries.
//! For a large shard this takes minutes. During that time the sender must be able to write, and the
//! receiver must answer eventually consistent reads from its old state. Either of them may crash at
//! any point.
//!
//! * The **sender** reads a [view](crate::state::StateStore::view), which is the store's state at
//!   one applied index and is not affected by later writes ([`SnapshotSource`]).
//! * The **receiver** writes into a new *generation* of keys, which is invisible to reads
//!   ([`SnapshotSink`]). Once it is complete, checked and durable, one batch changes
//!   [`Key::Generation`](crate::keys::Key::Generation) to it ([`switch_generation`]).
//!
//! | step | pointer | generation 1 | generation 2 |
//! |---|---|---|---|
//! | before | 1 | old state | |
//! | [`SnapshotSink::begin`], [`add`](SnapshotSink::add) … | 1 | old state | grows |
//! | [`finish`](SnapshotSink::finish): totals and hashes checked, durable | 1 | old state | new state |
//! | [`switch_generation`]: one batch, then durable | **2** | old state | new state |
//! | the log is reset to the snapshot's index and term | 2 | old state | new state |
//! | [`clean_generations`] | 2 | is removed | new state |
//!
//! A crash in any row leaves the state of that row or of the previous one, and the current
//! generation is complete in both. After the next start the node removes all others. The old generation
//! is removed only after the pointer to the new one is durable.
//!
//! The new generation, the pointer and the other generations are each dropped on the way. Together
//! they are the shard's whole range, so a snapshot leaves no [hole](crate::state::Finding::holes).
//!
//! # Format
//!
//! A [`SnapshotHeader`] comes first, then [`SnapshotChunk`]s in order. They contain pairs of key
//! and value, and the keys lack shard and generation. The order is: request blocks, items, prepared
//! transactions. The last pair of the last chunk is the [`ShardMeta`](crate::meta::ShardMeta),
//! which includes the Raft group's configuration. Each chunk carries its number, a checksum and the
//! id of its snapshot. So lost, repeated and damaged chunks are refused, and so are chunks of
//! another snapshot.
//!
//! # Caveats
//!
//! * A shard can receive only one snapshot at a time, and its generations must not be cleaned
//!   meanwhile. The caller must ensure this.
//! * A reader must read the pointer and the item from the same view. With a pointer from before a
//!   switch it would read a generation that is being removed, and find items missing.

mod chunk;
mod generation;
mod sink;
mod source;
mod verify;

pub use chunk::{SnapshotChunk, SnapshotHeader, SnapshotTotals};
pub use generation::{
    FIRST_GENERATION, clean_generations, copy_shard, create_shard, current_generation,
    destroy_shard, generations, load_meta, meta_of, select_generation, stored_shards,
    switch_generation,
};
pub use sink::{Received, SnapshotSink};
pub use source::SnapshotSource;
pub use verify::{Verified, Verifier, verify_shard};

use model::ShardId;

use crate::meta::ContentHash;
use crate::state::StoreError;

/// Why a snapshot can't be created or received.
#[derive(Debug, Clone, thiserror::Error)]
pub enum SnapshotError {
    /// The state store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The store doesn't have the shard, or that generation of it.
    #[error("snapshot: the store has no complete state of shard {0}")]
    NoSuchShard(ShardId),
    /// Bytes that are not a header or a chunk in a known format.
    #[error("snapshot: {0}")]
    Malformed(String),
    /// A chunk was damaged in transit.
    #[error("snapshot: the checksum of a chunk does not match")]
    Checksum,
    /// A chunk that belongs to another snapshot.
    #[error("snapshot: a chunk is of another snapshot")]
    OtherSnapshot,
    /// A chunk arrived out of order.
    #[error("snapshot: expected chunk {expected}, received chunk {found}")]
    Sequence {
        /// The number of the expected chunk.
        expected: u64,
        /// The number of the received chunk.
        found: u64,
    },
    /// More data after the last chunk, or an end before it.
    #[error("snapshot: {0}")]
    Incomplete(&'static str),
    /// The received amount of data differs from what was sent.
    #[error("snapshot: {expected:?} were announced, {found:?} were received")]
    Totals {
        /// The totals from the sender.
        expected: SnapshotTotals,
        /// The totals that were received.
        found: SnapshotTotals,
    },
    /// The received content differs from that of the sender's replica.
    #[error("snapshot: the content hash is {found}, expected {expected}")]
    Content {
        /// The hash from the sender's replica.
        expected: ContentHash,
        /// The hash of the received items.
        found: ContentHash,
    },
}

#[cfg(test)]
mod tests;
