//! Reads a table's stream, and notices if records are lost.
//!
//! A stream consists of *shards*. A shard ends, and its *children* continue with its keys. So each
//! key's records are in order if every parent is read before its children.
//!
//! [`fix()`] chooses the [`Positions`] before a copy, and a [`Reader`] continues from them. Its
//! tasks only send requests. The `Tracker` makes the decisions, without I/O.
//!
//! | | our server | another one |
//! |---|---|---|
//! | a quiet shard's position | comes with each page | is its last record, or its beginning |
//! | trimmed records | cause an error | may cause none, so a position expires after 24 hours |
//! | an ended shard has | two children | one or more, which may be listed late |
//! | the newest record was read | if the shard's leader proves it | probably, after many empty pages |

mod cursor;
mod fix;
mod limits;
mod reader;
mod source;
mod tasks;
mod tracker;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::keys::Key;

pub(crate) use fix::fix;
pub(crate) use limits::Limits;
pub(crate) use reader::Reader;

/// How long DynamoDB keeps records, less a margin for clocks.
const RETENTION_MILLIS: u64 = (24 * 60 - 10) * 60_000;

/// What a record says about an item.
#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) key: Key,
    pub(crate) effect: Effect,
}

/// The item after a change.
#[derive(Debug)]
pub(crate) enum Effect {
    Put(Box<RawValue>),
    Remove,
    /// The record has no new image.
    Unknown,
}

/// What a [`Reader`] has read since its last harvest. It counts against the [`Limits`] until it is
/// dropped.
pub(crate) struct Harvest {
    /// Those of each key are in order.
    pub(crate) changes: Vec<Change>,
    /// The positions after the changes.
    pub(crate) positions: Positions,
    /// False if there are no changes, and the earlier positions are as good.
    pub(crate) must_save: bool,
    /// The harvests so far seem to have all writes before this time of the monotonic clock.
    pub(crate) read_to: Option<u64>,
    /// They certainly have all that were confirmed before this time.
    pub(crate) proved_to: Option<u64>,
    /// False once it is known that the source gives no proof.
    pub(crate) can_prove: bool,
    _memory: Vec<crate::limits::Held>,
}

/// A table's place in all shards of its stream.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Positions {
    stream: String,
    shards: BTreeMap<String, Position>,
}

/// The place in one shard. Its times count from the Unix epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Position {
    stage: Stage,
    #[serde(skip_serializing_if = "Option::is_none")]
    parent: Option<String>,
    /// `None`: the shard's beginning.
    #[serde(skip_serializing_if = "Option::is_none")]
    after: Option<After>,
    /// The records that are still needed from this shard and its descendants are younger.
    read_millis: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
enum Stage {
    /// It has unread records, or may get some.
    #[default]
    Unfinished,
    /// All its records were read, but its children are not known yet.
    Ended,
    /// It is remembered only so that it is not read again.
    Done,
}

/// The last record that was read.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct After {
    number: String,
    /// When the record was written. 0 with our server, which needs no times.
    millis: u64,
    /// Only empty pages have followed it.
    is_newest: bool,
}
