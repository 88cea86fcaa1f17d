//! Replaces lost and damaged replicas, and spreads replicas and leaders over the data nodes.
//!
//! [`planner`] decides, and this module asks and acts. Everything that is in progress is in the
//! shards' logs and in ZooKeeper. So the next controller continues where this one ends.

mod balance;
mod holes;
mod leaders;
mod nodes;
mod planner;
pub(crate) mod sample;
mod step;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use coordination::registry;
use environment::join_all;
use model::{CollectTree as _, NodeId, ShardId, Table};
use tokio::time::{Instant, sleep};
use tracing::{debug, info};

use self::planner::Planner;
use super::pace::LookSchedule;
use crate::core::cluster::maintenance;
use crate::core::data_nodes::ask::{Purpose, Question};
use crate::core::database::Database;
use crate::core::directory::TableEntry;
use crate::core::placement::Cluster;
use crate::core::session::Session;

/// The first pause between two looks at the nodes.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause between them.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// How often the nodes are asked for new holes during a longer pause.
const HOLES_PAUSE: Duration = Duration::from_secs(5);

/// Runs until it is dropped.
pub(super) async fn run(database: &Database, session: &Session) {
    let timing = &database.options.timing;
    let (mut planner, begin) = (Planner::new(timing.clone()), Instant::now());
    let longest = LONGEST_PAUSE
        .min(timing.replace_stopped_after)
        .min(timing.balance_every);
    let mut schedule = LookSchedule::new(&database.directory, FIRST_PAUSE, longest);
    let mut holes = BTreeSet::new();
    loop {
        tokio::select! {
            biased;
            () = schedule.wait() => {}
            () = until_new_hole(database, &mut holes) => {
                schedule.rest(true);
                continue;
            }
        }
        let snapshot = Arc::clone(&database.directory.snapshot());
        if !snapshot.complete {
            schedule.rest(false);
            continue;
        }
        let answers = database
            .data_nodes
            .ask(Purpose::Decision, &snapshot.live, Question::replicas(None))
            .await;
        let plan = planner.plan(begin.elapsed(), &mut Cluster::new(&snapshot, &answers));
        schedule.looked_at(&snapshot);
        let changes = plan.changes.iter().map(|change| async move {
            if let Err(reason) = database.data_nodes.change_members(change).await {
                debug!(
                    ?change,
                    reason, "the members of a group can't be changed now"
                );
            }
        });
        join_all(changes).await;
        for table in plan.tables {
            if let Some(entry) = snapshot.by_id(table.id) {
                record(session, entry, table).await;
            }
        }
        maintenance::clear_if_over(database.own_admin(), &*session.store, &snapshot, &answers)
            .await;
        schedule.rest(plan.is_busy);
    }
}

/// Waits until a node reports a hole that is not `known`. A write could end that replica's
/// service, so its repair must not wait for the next look.
async fn until_new_hole(database: &Database, known: &mut BTreeSet<(ShardId, NodeId)>) {
    loop {
        sleep(HOLES_PAUSE).await;
        let snapshot = Arc::clone(&database.directory.snapshot());
        // Every answer has all holes. Naming a table saves the node some work.
        let Some(table) = snapshot.tables().next().map(|it| it.value.id) else {
            continue;
        };
        let questions = snapshot.live.iter().copied().map(|node| async move {
            let answer = database
                .data_nodes
                .ask_one(Purpose::Decision, node, Question::totals(Some(table)))
                .await;
            let checks = answer
                .ok()
                .and_then(|it| it.file_checks)
                .unwrap_or_default();
            checks
                .damaged_shards()
                .into_iter()
                .map(move |id| (id, node))
        });
        let found = join_all(questions)
            .await
            .into_iter()
            .flatten()
            .collect_tree();
        if !std::mem::replace(known, found).is_superset(known) {
            return;
        }
    }
}

/// Records where the replicas of a table are or will be.
async fn record(session: &Session, entry: &TableEntry, next: Table) {
    let moving = next
        .shards
        .iter()
        .filter_map(|shard| shard.incoming)
        .count();
    let table = &entry.value.name;
    match registry::set_table_placement(&*session.store, entry, next).await {
        Ok(_) => info!(%table, moving, "recorded the places of the replicas"),
        Err(error) => debug!(%table, %error, "the places of the replicas were not recorded"),
    }
}
