//! The keys of the data for indexes, streams, backups, kept commits and splits.

use bytes::Bytes;
use model::{CommitId, ShardId, TableId, Timestamp, TransactionId};

use super::{KeyDecodeError, Reader, in_generation, with_item_key};

const SCHEMA: u8 = 6;
pub(super) const PROGRESS: u8 = 7;
const CURSOR: u8 = 8;
pub(super) const COLLECTION: u8 = 9;
pub(super) const LOCAL_ENTRY: u8 = 10;
pub(super) const CHANGE: u8 = 11;
const COMPARED_AFTER: u8 = 12;
const BACKUPS: u8 = 13;
const ARCHIVING: u8 = 14;
const ROUNDS: u8 = 15;
const KEEPING: u8 = 16;
pub(super) const COMMIT: u8 = 17;
const SECTIONS: u8 = 18;
const LINEAGE: u8 = 19;
const LINKS: u8 = 20;
const HIDDEN: u8 = 21;

/// The end of a [`Key::Derived`](super::Key::Derived). All these records are part of the shard's
/// content hash.
///
/// Their values are in the encoding of [`model::codec`], without a format number. So another format
/// needs another tag.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Derived {
    /// `06`: the shard's [`model::Schema`].
    Schema,
    /// `07`: its [`model::Progress`].
    Progress,
    /// `08, source 4`: in an index table, the [`model::Cursor`] for the shard with this number.
    Cursor(u32),
    /// `09, partition key`: the size of its items and their local entries in bytes, a `u64`.
    Collection(Bytes),
    /// `0a, number 1`, then like the key of an item: an entry of a local index. It has no value.
    LocalEntry(u8, model::Key),
    /// `0b, position 8`: a [`model::Change`].
    Change(u64),
    /// `0c, table 8`: the recovered shards that the last comparison with this index table has
    /// covered, a `Vec<ShardId>`.
    ComparedAfter(TableId),
    /// `0d`: the [`model::Backups`] of the shard's features, unless they are empty.
    Backups,
    /// `0e`: the timestamps and the archives of a shard that has or had an archive.
    Archiving,
    /// `0f`: the [`model::Rounds`] of its archives.
    Rounds,
    /// `10`: since when the shard keeps commits, and their number.
    Keeping,
    /// `11, timestamp 8, transaction 16`: the [`model::KeptCommit::others`] of a commit.
    Commit(CommitId),
    /// `12`: the [`model::Sections`] of the shard's features, unless they are empty.
    Sections,
    /// `13`: the ancestors of a child, and the split of a retired parent.
    Lineage,
    /// `14, stream 8`: the [`model::Chain`] of a stream whose shards close by age.
    Links(u64),
    /// `15`: the last unbroken run of trimmed changes that were copies for a backfill. It is a pair of
    /// the position before them and the last one.
    Hidden,
}

impl Derived {
    /// The whole key.
    pub fn encode(&self, shard: ShardId, generation: u32) -> Bytes {
        let key = |tag, rest: &[u8]| {
            let mut bytes = in_generation(shard, generation, tag, rest.len());
            bytes.extend_from_slice(rest);
            bytes
        };
        Bytes::from(match self {
            Self::Schema => key(SCHEMA, &[]),
            Self::Progress => key(PROGRESS, &[]),
            Self::Cursor(source) => key(CURSOR, &source.to_be_bytes()),
            Self::Collection(partition) => key(COLLECTION, partition),
            Self::LocalEntry(number, entry) => with_item_key(key(LOCAL_ENTRY, &[*number]), entry),
            Self::Change(position) => key(CHANGE, &position.to_be_bytes()),
            Self::ComparedAfter(table) => key(COMPARED_AFTER, &table.0.to_be_bytes()),
            Self::Backups => key(BACKUPS, &[]),
            Self::Archiving => key(ARCHIVING, &[]),
            Self::Rounds => key(ROUNDS, &[]),
            Self::Keeping => key(KEEPING, &[]),
            Self::Sections => key(SECTIONS, &[]),
            Self::Lineage => key(LINEAGE, &[]),
            Self::Links(stream) => key(LINKS, &stream.to_be_bytes()),
            Self::Hidden => key(HIDDEN, &[]),
            Self::Commit((at, id)) => key(
                COMMIT,
                &[&at.0.to_be_bytes()[..], &id.0.to_be_bytes()].concat(),
            ),
        })
    }

    pub(super) fn decode(tag: u8, mut rest: Reader<'_>) -> Result<Self, KeyDecodeError> {
        let record = match tag {
            SCHEMA => Self::Schema,
            PROGRESS => Self::Progress,
            CURSOR => Self::Cursor(u32::from_be_bytes(rest.array()?)),
            COLLECTION => return Ok(Self::Collection(Bytes::copy_from_slice(rest.bytes))),
            LOCAL_ENTRY => return Ok(Self::LocalEntry(rest.tag()?, rest.item_key()?)),
            CHANGE => Self::Change(u64::from_be_bytes(rest.array()?)),
            COMPARED_AFTER => Self::ComparedAfter(TableId(u64::from_be_bytes(rest.array()?))),
            BACKUPS => Self::Backups,
            ARCHIVING => Self::Archiving,
            ROUNDS => Self::Rounds,
            KEEPING => Self::Keeping,
            SECTIONS => Self::Sections,
            LINEAGE => Self::Lineage,
            LINKS => Self::Links(u64::from_be_bytes(rest.array()?)),
            HIDDEN => Self::Hidden,
            COMMIT => Self::Commit((
                Timestamp(u64::from_be_bytes(rest.array()?)),
                TransactionId(u128::from_be_bytes(rest.array()?)),
            )),
            tag => return Err(rest.unknown(tag)),
        };
        rest.end().map(|()| record)
    }
}
