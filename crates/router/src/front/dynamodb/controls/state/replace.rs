//! Deletes tables, and creates them again from their images.
//!
//! A new table is loaded like a restored one, but the reset takes each step itself, and loads the
//! index tables at the same time. So it waits for no round of the controller and for no backfill.
//!
//! 1. It records the table with its index tables, and with the mark of a *failed* load. Background
//!    work leaves such a table alone, and the mark is true if the process ends now.
//! 2. The shards get the items and the entries. They have no stream yet, so they log nothing.
//! 3. The shards get all features, with each backfill marked as complete.
//! 4. The record gets the same features, and the table serves.

use std::collections::BTreeMap;
use std::sync::Arc;

use ::dynamodb::Region;
use api::internal::ReplicaState;
use bytes::Bytes;
use coordination::registry;
use futures::future::{try_join, try_join_all};
use items::EncodedItem;
use model::{
    Backups, Features, GlobalIndex, Index, IndexWrite, Key, LoadFrom, Loading, Response, Schema,
    Table, TableId, TableState, Upkeep, limits, split,
};
use tokio::time::{Instant, sleep};

use super::WORK_TIMEOUT;
use super::cluster::{Cluster, pauses, text};
use super::image::{Match, TableImage};
use crate::core::access::clearance::Judged;
use crate::core::background::shards::soon;
use crate::core::data_nodes::ask::{Purpose, Question};
use crate::core::directory::nodes_of;
use crate::core::tables::create::{self, NewTable};
use crate::core::tables::{Wait, delete};
use crate::work::backups::{continuous, deletion};

/// A command is full at this size.
const COMMAND_BYTES: usize = 512 << 10;
/// What a write costs besides its key and its item, in bytes.
const WRITE_BYTES: usize = 256;
const UNFINISHED: &str = "a reset has not finished this table: reset again, or delete it";

/// Deletes tables in any state, also protected ones, with their continuous archives.
pub(super) async fn remove(cluster: &Cluster, tables: &[Table]) -> Result<(), String> {
    let admin = &cluster.backup_admin();
    // The controller would replace an index table that goes before its owner.
    for is_index in [false, true] {
        let some = tables.iter().filter(|it| it.is_index() == is_index);
        let some: Vec<_> = some.map(|it| condemn(cluster, it)).collect();
        try_join_all(some).await?;
    }
    let deadline = Instant::now() + WORK_TIMEOUT;
    for table in tables {
        let gone = delete::gone(admin, &table.name, table.id, deadline);
        gone.await.map_err(text)?;
        if let Some(archive) = table.features.backups.continuous() {
            let discarded = continuous::discard(admin, table.id, archive.id);
            discarded.await.map_err(text)?;
        }
    }
    Ok(())
}

async fn condemn(cluster: &Cluster, table: &Table) -> Result<(), String> {
    let without_history = |it: &mut Table| {
        let archives = &mut it.features.backups.archives;
        archives.retain(|it| !it.is_continuous());
    };
    // Backups stay, so one that is running must end first.
    let mut pauses = pauses();
    while let Some(now) = edit(cluster, table.id, without_history).await?
        && now.state == TableState::Available
        && deletion::prepare(&cluster.backup_admin(), &now, soon())
            .await
            .is_err()
    {
        sleep(pauses.take()).await;
    }
    edit(cluster, table.id, |it| it.state = TableState::Deleting).await?;
    Ok(())
}

pub(super) async fn create(cluster: &Cluster, image: &Arc<TableImage>) -> Result<Match, String> {
    let (admin, old) = (&cluster.backup_admin(), &image.record);
    let version = old.features.next_version(admin.now_millis());
    let ids: Vec<_> = (old.features.global.iter())
        .map(|_| TableId(rand::random()))
        .collect();
    let loading = Features {
        version,
        local: old.features.local.clone(),
        backups: Backups {
            archives: Vec::new(),
            loading: Some(Loading {
                from: LoadFrom::Import(String::new()),
                failure: Some(UNFINISHED.to_owned()),
            }),
        },
        ..Features::default()
    };
    let new = NewTable {
        id: None,
        name: old.name.clone(),
        shards: Some(old.shards.len() as u32),
        replicas: Some(old.replicas),
        settings: old.settings.clone(),
        features: Features {
            global: global(old, &ids, false),
            ..loading.clone()
        },
    };
    let table = create::create(admin, &new, Wait::No, soon()).await;
    let table = table.map_err(text)?;

    let indexes = table.features.index_tables();
    let indexes: Vec<_> = indexes
        .map(|index| load_index(cluster, &table, index, &image.items))
        .collect();
    let items = load_items(cluster, &table, &loading, &image.items);
    try_join(items, try_join_all(indexes)).await?;
    // The shards still refuse clients, so no write of theirs passes for a part of the image.
    let last_writes = cluster.last_writes(&table).await?;

    let features = Features {
        version: version + 1,
        global: global(old, &ids, true),
        backups: Backups::default(),
        ..old.features.clone()
    };
    finish_shards(cluster, &table, &features).await?;
    let finish = |it: &mut Table| {
        if it.configured < features.version {
            (it.features, it.configured) = (features.clone(), features.version);
        }
        it.state = TableState::Available;
    };
    let mut record = edit(cluster, table.id, finish).await?;
    if let Some(days) = old
        .features
        .backups
        .continuous()
        .and_then(|it| it.recovery_days)
    {
        let named = (&table.name, Judged::ByName);
        let turned_on = Box::pin(continuous::turn_on(
            admin,
            named,
            Region::default(),
            days,
            soon(),
        ));
        turned_on.await.map_err(text)?;
        record = edit(cluster, table.id, |_| {}).await?;
    }
    Ok(Match {
        image: Arc::downgrade(image),
        record: record.ok_or_else(|| deleted(&table))?,
        last_writes,
        is_clean: true,
    })
}

/// The global indexes of a table, in the index tables with these ids.
fn global(table: &Table, ids: &[TableId], serves: bool) -> Vec<GlobalIndex> {
    let all = table.features.global.iter().zip(ids);
    all.map(|(old, &id)| GlobalIndex {
        index: old.index.clone(),
        serving: serves.then_some(id),
        building: (!serves).then_some(id),
        is_damaged: false,
    })
    .collect()
}

async fn load_items(
    cluster: &Cluster,
    table: &Table,
    features: &Features,
    items: &[(Key, Bytes)],
) -> Result<(), String> {
    until_led(cluster, table).await?;
    configure(cluster, table, features).await?;
    let mut by_shard: BTreeMap<u32, Vec<IndexWrite>> = BTreeMap::new();
    for (position, (key, item)) in (1..).zip(items) {
        let (key, entry) = (key.clone(), item.clone());
        let writes = by_shard.entry(shard_of(table, &key)).or_default();
        writes.push(IndexWrite {
            position,
            key,
            entry,
        });
    }
    let shards = by_shard.into_iter().map(|(shard, writes)| {
        send(cluster, table, shard, writes, |writes| Upkeep::Load {
            source: 0,
            last: writes.last().map_or(0, |it| it.position),
            writes,
        })
    });
    try_join_all(shards).await.map(drop)
}

/// Sends the entries as a backfill does: under the source of each item's shard, and before its
/// first change.
async fn load_index(
    cluster: &Cluster,
    owner: &Table,
    (id, index): (TableId, &Index),
    items: &[(Key, Bytes)],
) -> Result<(), String> {
    let table = edit(cluster, id, |_| {}).await?;
    let table = &table.ok_or_else(|| deleted(owner))?;
    let projection = index.projection(&owner.settings.schema);
    let mut parts: BTreeMap<(u32, u32), Vec<IndexWrite>> = BTreeMap::new();
    for (own, item) in items {
        let item = EncodedItem::from_bytes(item.clone());
        if let Some((key, entry)) = index.entry(projection.as_ref(), own, &item) {
            let part = (split::source(shard_of(owner, own)), shard_of(table, &key));
            let entry = entry.into_bytes();
            let writes = parts.entry(part).or_default();
            writes.push(IndexWrite {
                position: 1,
                key,
                entry,
            });
        }
    }
    until_led(cluster, table).await?;
    let parts = parts.into_iter().map(|((source, shard), mut writes)| {
        IndexWrite::sort(&mut writes);
        send(cluster, table, shard, writes, move |writes| Upkeep::Index {
            source,
            writes,
            last: 0,
        })
    });
    try_join_all(parts).await?;
    edit(cluster, id, |it| it.state = TableState::Available).await?;
    Ok(())
}

/// Sends writes to a shard, one command after the other.
async fn send(
    cluster: &Cluster,
    table: &Table,
    shard: u32,
    writes: Vec<IndexWrite>,
    command: impl Fn(Vec<IndexWrite>) -> Upkeep,
) -> Result<(), String> {
    let mut rest = writes.into_iter();
    while rest.len() > 0 {
        let (mut writes, mut bytes) = (Vec::new(), 0);
        while bytes < COMMAND_BYTES
            && let Some(write) = rest.next()
        {
            bytes += WRITE_BYTES + write.key.bytes() + write.entry.len();
            writes.push(write);
        }
        let response = cluster.command(table, shard, command(writes)).await?;
        if !matches!(response, Response::Cursor(_)) {
            return Err(format!("table {} does not take its items", table.name));
        }
    }
    Ok(())
}

async fn configure(cluster: &Cluster, table: &Table, features: &Features) -> Result<(), String> {
    let configure = Upkeep::configure(Schema {
        keys: table.settings.schema.clone(),
        features: features.clone(),
        max_collection_bytes: limits::MAX_COLLECTION_BYTES,
    });
    send_to_all(cluster, table, configure).await
}

async fn send_to_all(cluster: &Cluster, table: &Table, upkeep: Upkeep) -> Result<(), String> {
    let shards = table.shards.iter();
    let sends: Vec<_> = shards
        .map(|it| cluster.command(table, it.number, upkeep.clone()))
        .collect();
    try_join_all(sends).await.map(drop)
}

async fn finish_shards(
    cluster: &Cluster,
    table: &Table,
    features: &Features,
) -> Result<(), String> {
    configure(cluster, table, features).await?;
    let ids: Vec<_> = features.index_tables().map(|(id, _)| id).collect();
    for &id in &ids {
        let complete = Upkeep::Backfill {
            table: id,
            after: None,
            keys: Vec::new(),
            is_last: true,
        };
        send_to_all(cluster, table, complete).await?;
    }
    // A leader may have begun its own backfill first, which sends the same entries.
    let mut pauses = pauses();
    loop {
        let shards = cluster.progress(table).await?;
        if shards
            .values()
            .flat_map(|it| &it.feeds)
            .all(model::Feed::is_filled)
        {
            return Ok(());
        }
        sleep(pauses.take()).await;
    }
}

/// Waits until each shard has a leader. A command would find it too, but after longer pauses.
async fn until_led(cluster: &Cluster, table: &Table) -> Result<(), String> {
    let (nodes, mut pauses) = (&cluster.admin().data_nodes, pauses());
    loop {
        let answers = nodes
            .ask(
                Purpose::Decision,
                &nodes_of(table),
                Question::replicas(Some(table.id)),
            )
            .await;
        let replicas = answers.values().flatten().flat_map(|it| &it.replicas);
        if replicas
            .filter(|it| it.state() == ReplicaState::Leader)
            .count()
            >= table.shards.len()
        {
            return Ok(());
        }
        sleep(pauses.take()).await;
        let record = edit(cluster, table.id, |_| {}).await?;
        record.ok_or_else(|| deleted(table))?;
    }
}

/// Changes a table's features and state until `change` has no more effect. Returns the record,
/// unless the table is gone.
async fn edit(
    cluster: &Cluster,
    id: TableId,
    change: impl Fn(&mut Table),
) -> Result<Option<Table>, String> {
    let store = &*cluster.session()?.store;
    loop {
        let Some(entry) = registry::read_table(store, id).await.map_err(text)? else {
            return Ok(None);
        };
        let (old, mut next) = (&entry.value, entry.value.clone());
        change(&mut next);
        let written = if (&next.features, next.configured) != (&old.features, old.configured) {
            registry::set_table_settings(store, &entry, next).await
        } else if next.state != old.state {
            registry::set_table_state(store, &entry, next.state).await
        } else {
            return Ok(Some(next));
        };
        match written {
            Ok(_) | Err(registry::Error::Changed { .. }) => {}
            Err(error) => return Err(text(error)),
        }
    }
}

fn shard_of(table: &Table, key: &Key) -> u32 {
    // The ranges of a valid record have no gap.
    table.shard_of(key.hash()).map_or(0, |(id, _)| id.number)
}

fn deleted(table: &Table) -> String {
    format!("another client has deleted table {}", table.name)
}
