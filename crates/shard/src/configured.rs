//! A shard's copy of its table's keys and features, and the encoding of [derived](super::derived)
//! records.

use std::sync::Arc;

use bytes::Bytes;
use items::{EncodedItem, Projection};
use model::{Consumer, Feed, Index, IndexFault, Key, Progress, Projected, Schema, ShardId, codec};
use serde::Serialize;
use serde::de::DeserializeOwned;
use storage::keys::Derived;
use storage::state::{StateView, StoreError};

use super::archiving::Archiving;
use super::error::damaged;

/// The state of a shard that was configured. Equal to the store's after each log entry.
#[derive(Debug, Clone)]
pub struct Configured {
    /// The table's keys and features.
    pub schema: Arc<Schema>,
    /// The state of the change log.
    pub progress: Progress,
    /// What changes keep of the old and of the new item. `None`: all of it.
    pub(super) kept: Arc<[Option<Projection>; 2]>,
    /// `None` if the shard never had an archive.
    pub(super) archiving: Option<Archiving>,
}

impl Configured {
    pub(super) fn new(schema: Schema, progress: Progress, archiving: Option<Archiving>) -> Self {
        let features = &schema.features;
        let global = || features.global.iter().map(|global| &global.index);
        let keys = schema.keys.attributes().map(|key| &key.name);
        let names = keys.chain(global().flat_map(|index| index.names(&schema.keys)));
        let needed = model::index::projection(names);
        let stream = features.stream();
        let whole_old = stream.is_some_and(|stream| stream.old_image)
            || features.backups.on_demand().next().is_some();
        let whole_new = stream.is_some_and(|stream| stream.new_image)
            || features.backups.continuous().is_some()
            || global().any(|index| index.projected == Projected::All);
        Self {
            kept: Arc::new([whole_old, whole_new].map(|whole| (!whole).then(|| needed.clone()))),
            schema: Arc::new(schema),
            progress,
            archiving,
        }
    }

    /// `None` if the shard was never configured.
    pub(super) fn load(
        view: &dyn StateView,
        shard: ShardId,
        generation: u32,
    ) -> Result<Option<Self>, StoreError> {
        let get = |record: Derived| view.get(&record.encode(shard, generation));
        let Some(schema) = get(Derived::Schema)? else {
            return Ok(None);
        };
        let progress = get(Derived::Progress)?.unwrap_or_default();
        let mut schema: Schema = decode(shard, &schema)?;
        if let Some(backups) = get(Derived::Backups)? {
            schema.features.backups = decode(shard, &backups)?;
        }
        if let Some(sections) = get(Derived::Sections)? {
            schema.features = schema.features.with_sections(decode(shard, &sections)?);
            if schema.features.has_damaged_section() {
                return Err(damaged(
                    shard,
                    &"a section of its features can't be decoded",
                ));
            }
        }
        let archiving = get(Derived::Archiving)?
            .map(|it| decode(shard, &it))
            .transpose()?;
        Ok(Some(Self::new(
            schema,
            decode(shard, &progress)?,
            archiving,
        )))
    }

    /// The feeds of the index tables, without those of the archives.
    pub fn index_feeds(&self) -> impl Iterator<Item = &Feed> {
        let is_index =
            |feed: &&Feed| matches!(self.schema.features.consumer(feed), Consumer::Index(_));
        self.progress.feeds.iter().filter(is_index)
    }

    /// Those of them that still get changes.
    pub fn fed_indexes(&self) -> impl Iterator<Item = &Feed> {
        self.index_feeds().filter(|feed| is_fed(feed))
    }

    /// All for whom the change log keeps changes.
    pub fn consumers(&self) -> impl Iterator<Item = Consumer> {
        let streams = self
            .progress
            .streams
            .iter()
            .map(|it| Consumer::Stream(it.id));
        let fed = self.progress.feeds.iter().filter(|feed| is_fed(feed));
        streams.chain(fed.map(|feed| self.schema.features.consumer(feed)))
    }

    /// Whether a stream, an archive or an index table needs this change.
    pub(super) fn needs(&self, key: &Key, images: [Option<&EncodedItem>; 2]) -> bool {
        let features = &self.schema.features;
        let has_entry = |index: &Index| {
            let mut images = images.iter().flatten();
            images.any(|item| index.key(key, item).is_some())
        };
        self.consumers().any(|consumer| match consumer {
            Consumer::Stream(_) => features.stream().is_some(),
            Consumer::Archive(_) => true,
            Consumer::Index(table) => features
                .index_tables()
                .any(|(id, index)| id == table && has_entry(index)),
        })
    }
}

fn is_fed(feed: &Feed) -> bool {
    feed.fault != Some(IndexFault::Abandoned)
}

pub(super) fn decode<T: DeserializeOwned>(shard: ShardId, bytes: &Bytes) -> Result<T, StoreError> {
    codec::decode(bytes).map_err(|error| damaged(shard, &error))
}

pub(super) fn encode(record: &impl Serialize) -> Bytes {
    codec::encode(record)
}
