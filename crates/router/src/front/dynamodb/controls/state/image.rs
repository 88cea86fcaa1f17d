//! Copies of the tables and triggers in memory, and which tables still match them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use model::job::JobId;
use model::{CollectTree as _, Key, Table, TableName, TableState};

use super::MAX_IMAGE_BYTES;
use super::cluster::{Cluster, text};
use crate::work::jobs;
use crate::work::triggers::saved::SavedTriggers;

/// What an item needs in memory besides its own bytes.
const ITEM_BYTES: usize = 96;

/// The state of the server at one moment.
pub(super) struct Image {
    pub(super) tables: Vec<Arc<TableImage>>,
    pub(super) triggers: SavedTriggers,
    /// The exports and imports that were known.
    pub(super) jobs: BTreeSet<JobId>,
}

pub(super) struct TableImage {
    pub(super) record: Table,
    /// In the order of a shard's store.
    pub(super) items: Vec<(Key, Bytes)>,
    bytes: usize,
}

/// For each table: when it last had the content of an image.
pub(super) type Matches = BTreeMap<TableName, Match>;

pub(super) struct Match {
    pub(super) image: Weak<TableImage>,
    pub(super) record: Table,
    pub(super) last_writes: Vec<(u32, u64)>,
    /// The table had no stream records and no tokens of transactions then.
    pub(super) is_clean: bool,
}

impl Match {
    /// Whether the table has not changed since.
    pub(super) fn holds(&self, now: &Table, last_writes: &[(u32, u64)]) -> bool {
        let then = &self.record;
        (now.id, &now.settings, &now.features) == (then.id, &then.settings, &then.features)
            && (last_writes == self.last_writes || mutant!(ResetKeepsChangedItems))
    }
}

impl Image {
    /// It leaves out tables that don't serve, because nobody could act on a refusal. The
    /// process has begun at `began_millis`.
    pub(super) async fn of_start(
        cluster: &Cluster,
        began_millis: u64,
        matches: &mut Matches,
    ) -> Result<Self, String> {
        let image = Self::of(cluster, &cluster.tables().await?, matches, &[]).await?;
        // A seed has no transactions, but data from an earlier process may have.
        for Match {
            record, is_clean, ..
        } in matches.values_mut()
        {
            *is_clean |=
                record.created_millis >= began_millis && record.features.streams.is_empty();
        }
        Ok(image)
    }

    /// `others` count towards the limit.
    pub(super) async fn of_snapshot(
        cluster: &Cluster,
        matches: &mut Matches,
        others: &[&Self],
    ) -> Result<Self, String> {
        cluster.finish_transactions().await;
        let mut tables = cluster.records().await?;
        tables.retain(|it| !it.is_hidden() && it.state != TableState::Deleting);
        if let Some(table) = tables.iter().find(|it| it.state == TableState::Creating) {
            let name = &table.name;
            return Err(format!(
                "table {name} is being created: wait until it is active, or delete it"
            ));
        }
        Self::of(cluster, &tables, matches, others).await
    }

    async fn of(
        cluster: &Cluster,
        records: &[Table],
        matches: &mut Matches,
        others: &[&Self],
    ) -> Result<Self, String> {
        matches.retain(|name, _| records.iter().any(|it| it.name == *name));
        let mut tables = Vec::new();
        for record in records {
            // Before the items, so that a write in between counts as a change.
            let last_writes = cluster.last_writes(record).await?;
            let known = matches.get(&record.name);
            let known = known.filter(|it| it.holds(record, &last_writes));
            if let Some(image) = known.and_then(|it| it.image.upgrade()) {
                tables.push(image);
                continue;
            }
            let room = MAX_IMAGE_BYTES.saturating_sub(size(others, &tables));
            let image = Arc::new(TableImage::read(cluster, record, room).await?);
            let found = Match {
                image: Arc::downgrade(&image),
                record: record.clone(),
                is_clean: last_writes.iter().all(|(_, last)| *last == 0),
                last_writes,
            };
            matches.insert(record.name.clone(), found);
            tables.push(image);
        }
        let (admin, triggers) = (cluster.admin(), &cluster.first.triggers);
        let jobs = jobs::record::all(admin).await.map_err(text)?.entries;
        Ok(Self {
            tables,
            triggers: SavedTriggers::read(admin, triggers, records).await?,
            jobs: jobs.into_keys().collect_tree(),
        })
    }
}

/// The bytes of all different tables.
fn size(images: &[&Image], more: &[Arc<TableImage>]) -> usize {
    let tables = images.iter().flat_map(|it| &it.tables).chain(more);
    let sizes: BTreeMap<_, _> = tables.map(|it| (Arc::as_ptr(it), it.bytes)).collect_tree();
    sizes.values().sum()
}

impl TableImage {
    async fn read(cluster: &Cluster, record: &Table, room: usize) -> Result<Self, String> {
        let (mut items, mut bytes) = (Vec::new(), 0);
        for shard in &record.shards {
            let add = |key: Key, item: Bytes| {
                bytes += ITEM_BYTES + key.bytes() + item.len();
                if bytes > room {
                    let most = MAX_IMAGE_BYTES >> 20;
                    return Err(format!(
                        "the start and all snapshots may have {most} MiB together: use fewer items, or \
                         the name of an earlier snapshot"
                    ));
                }
                // A slice would keep a whole block of the store in memory.
                items.push((key, Bytes::copy_from_slice(&item)));
                Ok(())
            };
            cluster.scan(record, shard, add).await?;
        }
        Ok(Self {
            record: record.clone(),
            items,
            bytes,
        })
    }
}
