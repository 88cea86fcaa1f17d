//! What a table does besides storing items: its indexes, its stream, and the expiry of items.
//!
//! The table's record says what is wanted. The controller brings each new version to all shards,
//! through their logs ([`Upkeep::Configure`](crate::Upkeep::Configure)).

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use items::{EncodedItem, KeySchema, View};
use serde::{Deserialize, Serialize, Serializer};

use crate::{Archive, Backups, Feed, Index, IndexSource, Level, TableId, Vector, codec, limits};

/// The indexes, streams and expiry of a table.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Features {
    /// Rises with each change that the shards must know. 0 as long as there was none.
    pub version: u64,
    /// The local indexes. Their entries are in the item's shard. They never change.
    pub local: Vec<Index>,
    /// The global indexes. The vector indexes among them are encoded only in their section.
    #[serde(serialize_with = "without_vector_indexes")]
    pub global: Vec<GlobalIndex>,
    /// The streams, oldest first. Only the last one can be enabled.
    pub streams: Vec<Stream>,
    /// The attribute with the time at which an item expires, in seconds since the Unix epoch.
    pub expiry: Option<String>,
    /// The archives, and the mark of a restore. The encoding of this type can't grow, so they are
    /// stored and sent beside it.
    #[serde(skip)]
    pub backups: Backups,
    /// The sections that this version can't read. Store and send [`Features::encode_sections`],
    /// which includes them.
    #[serde(skip)]
    pub sections: Sections,
}

/// Encoded features, each tagged with the level that has introduced it. Records, commands and
/// shards carry them unread, so a new feature needs only a level and a type of its own.
pub type Sections = BTreeMap<Level, Bytes>;

/// The tag of a [`VectorSection`]. Records, logs, shards and backups store it.
pub(crate) const VECTOR_SECTION: Level = Level(11);
/// The same for an [`AgeSection`].
const AGE_SECTION: Level = Level(14);

/// Each vector index with its position in [`Features::global`].
type VectorSection = Vec<(usize, GlobalIndex, Vector)>;

/// The id and the shard age of each stream that has one.
type AgeSection = Vec<(u64, u64)>;

fn without_vector_indexes<S: Serializer>(all: &[GlobalIndex], to: S) -> Result<S::Ok, S::Error> {
    let plain: Vec<_> = all.iter().filter(|it| it.index.vector.is_none()).collect();
    plain.serialize(to)
}

/// For whom a change log keeps changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Consumer {
    /// A stream. Its readers keep their own cursors, so it has no [`Feed`].
    Stream(u64),
    /// An index table.
    Index(TableId),
    /// An archive.
    Archive(u64),
}

/// A global index. Its entries are the items of another table, an *index table*.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GlobalIndex {
    /// Its keys and attributes.
    pub index: Index,
    /// The index table that answers queries. `None` until one is complete.
    pub serving: Option<TableId>,
    /// The index table that is being filled, and will then serve.
    pub building: Option<TableId>,
    /// The serving index table differs from the items, so another one must be built beside it.
    pub is_damaged: bool,
}

/// A stream of a table's changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stream {
    /// The version of the features that enabled it.
    pub id: u64,
    /// Whether its records have the item before the change.
    pub old_image: bool,
    /// Whether its records have the item after the change.
    pub new_image: bool,
    /// The version of the features that disabled it.
    pub disabled: Option<u64>,
    /// The age at which its [links](crate::link) close. It never changes, and is encoded in a section.
    #[serde(skip)]
    pub shard_age_millis: Option<u64>,
}

/// What a shard knows about its table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schema {
    /// The key attributes.
    pub keys: KeySchema,
    /// The indexes, streams and expiry.
    pub features: Features,
    /// With local indexes: the items of a partition key stop growing at this size, in bytes.
    pub max_collection_bytes: u64,
}

impl Features {
    /// Joins decoded features with the part that was encoded beside them.
    #[must_use]
    pub fn with_backups(self, backups: Backups) -> Self {
        Self { backups, ..self }
    }

    /// The same for the sections.
    #[must_use]
    pub fn with_sections(mut self, mut sections: Sections) -> Self {
        let section = sections.get(&VECTOR_SECTION);
        if let Some(Ok(indexes)) = section.map(codec::decode::<VectorSection>) {
            sections.remove(&VECTOR_SECTION);
            for (position, mut global, vector) in indexes {
                global.index.vector = Some(vector);
                self.global.insert(position.min(self.global.len()), global);
            }
        }
        if let Some(Ok(ages)) = sections.get(&AGE_SECTION).map(codec::decode::<AgeSection>) {
            sections.remove(&AGE_SECTION);
            for stream in &mut self.streams {
                let found = ages.iter().find(|(id, _)| *id == stream.id);
                stream.shard_age_millis = found.map(|(_, age)| *age);
            }
        }
        Self { sections, ..self }
    }

    /// Gives this shard age to a stream that `before` lacks. Zero stands for none.
    pub fn close_new_stream_by_age(&mut self, before: &Self, age: Duration) {
        let is_new = |it: &&mut Stream| before.streams.iter().all(|old| old.id != it.id);
        if let Some(stream) = self.streams.last_mut().filter(is_new) {
            stream.shard_age_millis = (!age.is_zero()).then_some(age.as_millis() as u64);
        }
    }

    /// Whether [`Features::with_sections`] could not decode a section that this version knows.
    pub fn has_damaged_section(&self) -> bool {
        self.sections.contains_key(&VECTOR_SECTION) || self.sections.contains_key(&AGE_SECTION)
    }

    /// The sections to store or send beside the features.
    pub fn encode_sections(&self) -> Sections {
        let global = self.global.iter().enumerate();
        let indexes: VectorSection = global
            .filter_map(|(at, it)| {
                it.index
                    .vector
                    .clone()
                    .map(|vector| (at, it.clone(), vector))
            })
            .collect();
        let mut sections = self.sections.clone();
        if !indexes.is_empty() {
            sections.insert(VECTOR_SECTION, codec::encode(&indexes));
        }
        let age = |it: &Stream| Some((it.id, it.shard_age_millis?));
        let ages: AgeSection = self.streams.iter().filter_map(age).collect();
        if !ages.is_empty() {
            sections.insert(AGE_SECTION, codec::encode(&ages));
        }
        sections
    }

    /// The level that all processes need before a table gets these features.
    pub fn level(&self) -> Level {
        self.encode_sections()
            .into_keys()
            .fold(Level::FLOOR, Level::max)
    }

    /// Removes and returns the parts that are encoded beside the features.
    pub(crate) fn take_additions(&mut self) -> (Backups, Sections) {
        let sections = self.encode_sections();
        self.sections.clear();
        for stream in &mut self.streams {
            stream.shard_age_millis = None;
        }
        self.global.retain(|it| it.index.vector.is_none());
        (std::mem::take(&mut self.backups), sections)
    }

    /// Whom a feed serves.
    pub fn consumer(&self, feed: &Feed) -> Consumer {
        let mut archives = self.backups.archives.iter();
        let archive = archives.find(|it| Archive::feed(it.id) == feed.table);
        archive.map_or(Consumer::Index(feed.table), |it| Consumer::Archive(it.id))
    }

    /// The version for the next change. It is the time, so that it is also higher than versions
    /// that ZooKeeper has lost.
    pub fn next_version(&self, now_millis: u64) -> u64 {
        now_millis.max(self.version.saturating_add(1))
    }

    /// The local indexes, then the global ones.
    pub fn indexes(&self) -> impl Iterator<Item = &Index> {
        let global = self.global.iter().map(|global| &global.index);
        self.local.iter().chain(global)
    }

    /// The index tables that need the table's changes.
    pub fn index_tables(&self) -> impl Iterator<Item = (TableId, &Index)> {
        self.global.iter().flat_map(|global| {
            let tables = global.serving.into_iter().chain(global.building);
            tables.map(|table| (table, &global.index))
        })
    }

    /// The index whose entries are at `source` in the shards of the table `entries`.
    pub fn index_at(&self, entries: TableId, source: IndexSource) -> Option<&Index> {
        match source {
            IndexSource::Local { number, .. } => self.local.get(usize::from(number)),
            IndexSource::Items => Some(self.index_tables().find(|it| it.0 == entries)?.1),
        }
    }

    /// The stream that is enabled.
    pub fn stream(&self) -> Option<&Stream> {
        let last = self.streams.last();
        last.filter(|stream| stream.disabled.is_none())
    }

    /// The streams that can still be read.
    pub fn readable_streams(&self, now_millis: u64) -> impl Iterator<Item = &Stream> {
        let is_over = move |end: u64| end.saturating_add(limits::STREAM_MILLIS) < now_millis;
        let streams = self.streams.iter();
        streams.filter(move |stream| !stream.disabled.is_some_and(is_over))
    }
}

/// When an item expires, in seconds since the Unix epoch. `None` if the attribute is not a number,
/// or is more than five years before `now_seconds`. DynamoDB takes such a number for a mistake.
pub fn expires_at(item: &EncodedItem, attribute: &str, now_seconds: u64) -> Option<u64> {
    let View::N(number) = item.get(attribute)?.view() else {
        return None;
    };
    expiry_of(&number, now_seconds)
}

/// The same for the attribute's number.
pub fn expiry_of(number: &items::Number, now_seconds: u64) -> Option<u64> {
    const FIVE_YEARS: u64 = 5 * 365 * 24 * 3600;
    let seconds: u64 = number.to_string().split('.').next()?.parse().ok()?;
    (seconds >= now_seconds.saturating_sub(FIVE_YEARS)).then_some(seconds)
}
