//! Waits until indexes and triggers have the writes of their tables.

use std::collections::BTreeMap;
use std::time::Duration;

use http::StatusCode;
use model::{Progress, ShardId, Table, TableId};
use tokio::time::{sleep, timeout};

use super::cluster::{Cluster, pauses};
use super::{Refusal, conflict};
use crate::work::triggers::saved::SavedTriggers;

/// A shorter time limit would end even the look at a server that has nothing to do.
const LEAST_TIMEOUT: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Goal {
    /// The indexes that serve have the earlier writes.
    Indexes,
    /// The functions have accepted the earlier writes.
    Triggers,
    /// Both have all writes, also those of the functions, and no index is being built.
    Everything,
}

/// The positions that must be reached in the change logs. Each is fixed at the first look.
#[derive(Default)]
struct Targets(BTreeMap<ShardId, u64>);

impl Targets {
    fn of(&mut self, table: TableId, number: u32, progress: &Progress) -> u64 {
        let shard = ShardId { table, number };
        *self.0.entry(shard).or_insert(progress.last)
    }
}

pub(super) async fn run(cluster: &Cluster, goal: Goal, limit: Duration) -> Result<(), Refusal> {
    let mut awaited = "the data nodes".to_owned();
    let work = Box::pin(reach(cluster, goal, &mut awaited));
    let reached = timeout(limit.max(LEAST_TIMEOUT), work).await;
    reached.unwrap_or_else(|_| {
        let message = format!("the server still waits after {limit:?} for {awaited}: try again");
        Err(Refusal::new(StatusCode::REQUEST_TIMEOUT, message))
    })
}

async fn reach(cluster: &Cluster, goal: Goal, awaited: &mut String) -> Result<(), Refusal> {
    let _hurry = (goal != Goal::Triggers).then(|| cluster.nodes.hurry());
    if goal != Goal::Indexes {
        let routers = cluster.routers.iter();
        let _hurry: Vec<_> = routers.map(|it| it.triggers.hurry()).collect();
        until_delivered(cluster, goal, awaited).await?;
    }
    if goal != Goal::Triggers {
        let (mut targets, mut pauses) = (Targets::default(), pauses());
        while let Err(lack) = check_indexes(cluster, goal, &mut targets).await {
            *awaited = lack;
            sleep(pauses.take()).await;
        }
    }
    Ok(())
}

async fn until_delivered(
    cluster: &Cluster,
    goal: Goal,
    awaited: &mut String,
) -> Result<(), Refusal> {
    let (mut targets, mut pauses) = (Targets::default(), pauses());
    // The targets that were reached last. If the next ones are the same, no function has written.
    let mut reached = BTreeMap::new();
    loop {
        let checked = check_triggers(cluster, &mut targets).await;
        let mut routers = cluster.routers.iter();
        if let Some(failure) = routers.find_map(|it| it.triggers.take_failure()) {
            return Err(conflict(format!("a trigger has failed: {failure}")));
        }
        match checked {
            Ok(()) if goal == Goal::Triggers || targets.0 == reached => return Ok(()),
            Ok(()) => {
                reached = std::mem::take(&mut targets).0;
                "an end of the writes to tables with triggers".clone_into(awaited);
            }
            Err(lack) => {
                *awaited = lack;
                sleep(pauses.take()).await;
            }
        }
    }
}

/// The error names what is missing.
async fn check_triggers(cluster: &Cluster, targets: &mut Targets) -> Result<(), String> {
    let tables = cluster.tables().await?;
    let all = SavedTriggers::read(cluster.admin(), &cluster.first.triggers, &tables).await?;
    let (enabled, mut result): (Vec<_>, _) = (all.enabled().collect(), Ok(()));
    for (uuid, id, stream) in enabled {
        let has_stream = |it: &&Table| it.features.streams.iter().any(|it| it.id == stream);
        let Some(table) = tables.iter().find(|it| it.id == id).filter(has_stream) else {
            continue;
        };
        let mut ends = BTreeMap::new();
        for (shard, progress) in cluster.progress(table).await? {
            ends.insert(shard, targets.of(id, shard, &progress));
        }
        let mut routers = cluster.routers.iter();
        let positions = routers.find_map(|it| it.triggers.positions(uuid));
        // A shard that has split or ended leaves the positions once it is delivered.
        let is_reached = |(shard, at): (u32, u64)| ends.get(&shard).is_some_and(|end| at >= *end);
        if !positions.is_some_and(|it| it.into_iter().all(is_reached)) {
            result = Err(format!("trigger {uuid} of table {}", table.name));
        }
    }
    result
}

/// The error names what is missing.
async fn check_indexes(cluster: &Cluster, goal: Goal, targets: &mut Targets) -> Result<(), String> {
    let mut result = Ok(());
    for table in cluster.tables().await? {
        if table.features.global.is_empty() {
            continue;
        }
        let shards = cluster.progress(&table).await?;
        for global in &table.features.global {
            let mut is_fed = global.serving.is_some() || goal != Goal::Everything;
            for (&shard, progress) in &shards {
                let target = targets.of(table.id, shard, progress);
                let feed = global.serving.and_then(|id| progress.feed(id));
                is_fed &= !feed.is_some_and(|it| it.needs(target));
            }
            if !is_fed {
                result = Err(format!(
                    "index {} of table {}",
                    global.index.name, table.name
                ));
            }
        }
    }
    result?;
    cluster.until_replicated().await
}
