//! The domain types that all other crates share.
//!
//! * names and [ids]
//! * [keys](key), the [hash ranges](shard_map) that contain them, and keys to [resume] a scan
//! * stored [items](item) and [timestamps](timestamp)
//! * [tables](table) with their placement, their [splits](split), and [addresses](address)
//! * a table's [features], its [indexes](index), and the [changes](change) of its items
//! * the [links](link) of streams whose shards close by age
//! * [vector] indexes, and a [search] in them
//! * the [archives](archive) of its backups
//! * [operations](operation) on a shard and their [responses](response)
//! * the parts of [transactions](transaction), and [request identities](request)
//! * all [limits]
//!
//! This crate does no I/O, reads no clock and draws no random numbers. A type belongs here only if
//! it is part of the domain, not merely because two crates need it. [`CollectTree`] and
//! [`Backoff`] are the exceptions: their users have no better crate in common.

#![warn(missing_docs)]

pub mod address;
pub mod archive;
pub mod backoff;
pub mod change;
pub mod codec;
mod collect;
mod error_cause;
pub mod features;
pub mod ids;
pub mod index;
pub mod item;
pub mod job;
pub mod key;
pub mod level;
pub mod limits;
pub mod link;
pub mod operation;
pub mod request;
pub mod response;
pub mod resume;
pub mod search;
pub mod shard_map;
pub mod split;
pub mod table;
pub mod timestamp;
pub mod transaction;
pub mod vector;

pub use archive::{
    Archive, ArchiveId, Backups, Bounds, Breakage, Closed, LoadFrom, Loading, RoundId, Rounds,
};
pub use backoff::Backoff;
pub use change::{
    Backfill, Cause, Change, ChangePage, Cursor, Feed, IndexFault, IndexWrite, Progress,
    StreamRange,
};
pub use collect::CollectTree;
pub use error_cause::ErrorCause;
pub use features::{Consumer, Features, GlobalIndex, Schema, Sections, Stream};
pub use ids::{ClusterId, NodeId, RouterId, ShardId, TableId, TransactionId};
pub use index::{Index, Projected};
pub use item::{Intent, Item, Lsn};
pub use key::{Key, KeyHash};
pub use level::Level;
pub use link::{Chain, Link, LinkId};
pub use operation::{
    Action, Command, Condition, Consistency, EncodedCommand, Image, IndexSource, InvalidOperation,
    Operation, Partition, Read, Returns, Scan, Select, Update, Upkeep, Write,
};
pub use request::RequestId;
pub use response::{
    Content, ItemState, Page, Refusal, Rejected, Response, VersionedValue, Voucher, Written,
};
pub use search::{Hit, Search};
pub use shard_map::HashRange;
pub use split::{Cut, Fate};
pub use table::{Shard, Table, TableName, TableSettings, TableState};
pub use timestamp::Timestamp;
pub use transaction::{
    CancellationReason, CommitId, Decision, KeptCommit, Participant, PreparedList, Token, TokenUse,
    TransactionState, Undecided,
};
pub use vector::Vector;
pub use vectors::Distance;
