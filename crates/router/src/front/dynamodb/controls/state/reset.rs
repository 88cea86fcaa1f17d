//! Brings an image back, while the triggers have stopped and DynamoDB's port has paused.
//!
//! A table stays only if it is a clean copy of the image's table, without any write since. All
//! others are deleted, and their stream records, tokens and index entries go with their shards.
//! Each reset begins by reading what exists, so it also completes one that has failed.

use std::collections::BTreeSet;
use std::sync::Arc;

use coordination::registry;
use environment::join_all;
use model::{CollectTree as _, Table, TableId, TableState};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::cluster::{Cluster, pauses, text};
use super::image::{Image, Match, Matches, TableImage};
use super::replace;
use crate::work::jobs;

pub(super) async fn run(
    cluster: &Cluster,
    image: &Image,
    matches: &mut Matches,
) -> Result<(), String> {
    let _hurry = cluster.nodes.hurry();
    cluster.finish_transactions().await;
    remove_jobs(cluster, image).await?;
    let mut records = cluster.records().await?;
    let checks = image.tables.iter();
    let checks: Vec<_> = checks
        .map(|it| unchanged(cluster, it, matches, &records))
        .collect();
    let kept = join_all(checks).await;

    let mut tables: Vec<Table> = kept.iter().flatten().cloned().collect();
    matches.retain(|name, _| tables.iter().any(|it| it.name == *name));
    let staying = ids(&tables);
    records.retain(|it| !staying.contains(&it.id));
    replace::remove(cluster, &records).await?;

    let mut tasks = JoinSet::new();
    for (table, _) in image.tables.iter().zip(kept).filter(|(_, it)| it.is_none()) {
        let (cluster, table) = (cluster.clone(), Arc::clone(table));
        #[expect(clippy::disallowed_methods, reason = "a panic fails the reset")]
        tasks.spawn(async move { replace::create(&cluster, &table).await });
    }
    for created in tasks.join_all().await {
        let created: Match = created?;
        tables.push(created.record.clone());
        matches.insert(created.record.name.clone(), created);
    }

    until_routed(cluster, &ids(&tables), &records).await;
    let triggers: Vec<_> = cluster.routers.iter().map(|it| &*it.triggers).collect();
    image
        .triggers
        .restore(cluster.admin(), &triggers, &tables)
        .await?;
    for router in &cluster.routers {
        router.triggers.forget_failure();
        if !mutant!(ResetKeepsTokens) {
            router.database.transactions.forget_tokens();
        }
    }
    cluster.until_replicated().await
}

/// The record of the table that still is what a reset would make of this image.
async fn unchanged(
    cluster: &Cluster,
    image: &Arc<TableImage>,
    matches: &Matches,
    records: &[Table],
) -> Option<Table> {
    let serving = |id: TableId| {
        let mut all = records.iter();
        all.find(|it| it.id == id && it.state == TableState::Available)
    };
    let found = matches.get(&image.record.name)?;
    let table = serving(found.record.id)?;
    let may_stay = found.is_clean
        && found.image.ptr_eq(&Arc::downgrade(image))
        && table.is_configured()
        && (table.features.index_tables()).all(|(id, _)| serving(id).is_some());
    if !may_stay {
        return None;
    }
    let last_writes = cluster.last_writes(table).await.ok()?;
    found.holds(table, &last_writes).then(|| table.clone())
}

/// The ids of these tables and of their index tables.
fn ids(tables: &[Table]) -> BTreeSet<TableId> {
    let indexes = tables.iter().flat_map(|it| it.features.index_tables());
    let own = tables.iter().map(|it| it.id);
    indexes.map(|(id, _)| id).chain(own).collect_tree()
}

/// Ends and forgets the later exports and imports, with their tokens. An import would create a table.
async fn remove_jobs(cluster: &Cluster, image: &Image) -> Result<(), String> {
    let all = jobs::record::all(cluster.admin()).await.map_err(text)?;
    let session = cluster.session()?;
    for id in all.entries.into_keys() {
        if image.jobs.contains(&id) {
            continue;
        }
        registry::remove_job(&*session.store, id)
            .await
            .map_err(text)?;
        for router in &cluster.routers {
            let (share, mut pauses) = (&router.database.own_admin().share, pauses());
            while share.jobs.lock().contains_key(&id) {
                sleep(pauses.take()).await;
            }
        }
    }
    Ok(())
}

/// Waits until the directories of all routers have the new tables, and none of the old ones.
async fn until_routed(cluster: &Cluster, new: &BTreeSet<TableId>, old: &[Table]) {
    for router in &cluster.routers {
        let directory = &router.database.directory;
        let mut changes = directory.changes();
        let is_current = changes.wait_for(|_| {
            let snapshot = directory.snapshot();
            let state = |id| snapshot.by_id(id).map(|it| it.value.state);
            new.iter()
                .all(|&id| state(id) == Some(TableState::Available))
                && old.iter().all(|it| state(it.id).is_none())
        });
        // Can't fail: the directory has the sender.
        drop(is_current.await);
    }
}
