//! `Cluster.Status`.

use std::collections::BTreeMap;
use std::sync::Arc;

use ::dynamodb::access::Right;
use api::Error;
use api::v1::{
    AccessKeyUse, Maintenance, NoticeTopic, RouterStatus, ShardProblem, StatusRequest,
    StatusResponse, TableBackups, TableHome, TransactionCounters, TriggerStatus, ZoneStatus,
    ZookeeperServer,
};
use coordination::records::RouterRecord;
use model::{CollectTree as _, RouterId, TableState};

use super::backup_keys;
use super::nodes::node_status;
use crate::core::cluster::list_nodes::NodeReport;
use crate::core::cluster::status::Status;
use crate::core::cluster::{zones, zookeeper};
use crate::core::database::Database;
use crate::core::database::call::Call;
use crate::core::reporter::triggers::TriggerHealth;
use crate::work::backups::{BackupAdmin, Backups, absent, overdue};

pub(crate) async fn status(
    database: &Database,
    backups: &Arc<Backups>,
    _request: StatusRequest,
    call: Call<'_>,
) -> Result<StatusResponse, Error> {
    let mut status = with_store_notices(database, backups, call).await?;
    let holds_any = |node: &&NodeReport| {
        node.answer
            .as_ref()
            .is_some_and(|it| it.prepared_transactions > 0)
    };
    let holders = status
        .nodes
        .iter()
        .filter(holds_any)
        .map(|it| it.member.id)
        .collect_tree();
    let undecidable = Box::pin(database.transactions.undecidable(holders, call.deadline)).await;
    let locks = undecidable.iter().map(|id| {
        format!("transaction {id} locks its items until you decide it: see `minidynamo transaction {id}`")
    });
    status
        .notices
        .add(NoticeTopic::UndecidableTransaction, locks);
    let places = places(database, &status);
    let zookeeper = status.zookeeper.into_iter().map(|it| ZookeeperServer {
        address: it.address,
        trouble: it.trouble.unwrap_or_default(),
    });
    let under_replicated_shards = status.shards.under_replicated();
    let problems = status.shards.problems.into_iter().map(|it| ShardProblem {
        table: it.table.to_string(),
        shard: it.shard,
        reason: it.reason.as_str().to_owned(),
        detail: it.detail,
    });
    let backups = status.backups.into_iter().map(|it| TableBackups {
        table: it.table.to_string(),
        recovery_days: it.recovery_days.unwrap_or_default(),
        restorable_millis: it.restorable_millis.unwrap_or_default(),
        lag_millis: it.lag_millis.unwrap_or_default(),
        running: it.running as u32,
        loading: it.is_loading,
        router: it.router,
        trouble: it.trouble,
    });
    let access_keys = status
        .access_keys
        .into_iter()
        .map(|(id, millis)| AccessKeyUse {
            id,
            last_used_millis: millis.unwrap_or_default(),
        });
    let tables = || status.snapshot.tables().map(|entry| &entry.value);
    let in_state = |state| tables().filter(|table| table.state == state).count() as u32;
    let nodes: Vec<_> = status.nodes.iter().map(node_status).collect();
    let down = nodes.iter().filter(|node| !node.live || !node.reachable);
    let cancelled = status.transactions.cancelled.into_iter();
    Ok(StatusResponse {
        cluster_id: status.cluster.map_or_default(|id| id.to_string()),
        routers: routers(status.routers, status.controller),
        tables: tables().count() as u32,
        shards: tables().map(|table| table.shards.len() as u32).sum(),
        problems: problems.collect(),
        creating_tables: in_state(TableState::Creating),
        available_tables: in_state(TableState::Available),
        deleting_tables: in_state(TableState::Deleting),
        under_replicated_shards,
        quarantined_replicas: nodes.iter().map(|node| node.quarantined).sum(),
        down_nodes: down.count() as u32,
        transactions: Some(TransactionCounters {
            started: status.transactions.started,
            committed: status.transactions.committed,
            cancelled: cancelled.map(|(why, n)| (why.to_owned(), n)).collect(),
            recovered: status.transactions.recovered,
            in_doubt: status.in_doubt_millis.len() as u32,
            oldest_in_doubt_millis: status.in_doubt_millis.into_iter().max().unwrap_or_default(),
        }),
        nodes,
        splitting_shards: status.splits.splitting,
        oversized_shards: status.splits.oversized,
        behind_replicas: status.shards.behind.len() as u32,
        undecidable_transactions: undecidable.iter().map(ToString::to_string).collect(),
        notices: status.notices.texts,
        notice_topics: status.notices.topics.into_iter().map(i32::from).collect(),
        upgrade: status.upgrade.state.to_owned(),
        too_old_processes: status.upgrade.too_old.clone(),
        outdated: status.outdated,
        zookeeper_refusal: status.zookeeper_refusal.unwrap_or_default(),
        backups: backups.collect(),
        zookeeper_servers: zookeeper.collect(),
        access_keys: access_keys.collect(),
        triggers: triggers(status.triggers),
        ..places
    })
}

/// The fields about zones, homes, maintenance, keys and ZooKeeper's servers.
fn places(database: &Database, status: &Status) -> StatusResponse {
    let zones = zones::zones(&status.nodes).into_iter();
    let zones = zones.map(|(name, it)| ZoneStatus {
        name: name.to_owned(),
        nodes: it.nodes,
        reachable_nodes: it.reachable_nodes,
        leaders: it.leaders,
        round_trip_micros: it.round_trip_micros.into_iter().collect(),
    });
    let homes = status.homes.iter().map(|it| TableHome {
        table: it.table.to_string(),
        zone: it.zone.clone(),
        shards: it.shards,
        led_at_home: it.led_at_home,
        without_voter: it.without_voter,
    });
    let keyring = database.options.access.keyring.as_ref();
    let (leader, zone) = zookeeper::leader(&status.zookeeper, &status.routers).unwrap_or_default();
    StatusResponse {
        zones: zones.collect(),
        homes: homes.collect(),
        backup_encryption: status
            .backup_encryption
            .clone()
            .map(backup_keys::encryption),
        damaged_tables: status.snapshot.damaged.len() as u32,
        held_names: status.held_names.iter().map(ToString::to_string).collect(),
        revoked_keys: keyring.map_or(0, |it| it.revoked().len() as u32),
        maintenance: status.maintenance.clone().map(|it| Maintenance {
            owner: it.owner,
            addresses: it.addresses.into_iter().collect(),
            until_millis: it.until_millis,
        }),
        zookeeper_certificate_expiry_millis: database
            .options
            .coordination
            .certificate_expiry()
            .map_or(0, |it| it.0.saturating_mul(1000)),
        zookeeper_leader: leader,
        zookeeper_leader_zone: zone.unwrap_or_default(),
        ..StatusResponse::default()
    }
}

fn routers(
    records: BTreeMap<RouterId, RouterRecord>,
    controller: Option<RouterId>,
) -> Vec<RouterStatus> {
    let routers = records.into_iter().map(|(id, router)| RouterStatus {
        id: id.to_string(),
        address: router.address,
        release: router.release,
        keys_checksum: router.security.keys,
        has_stale_keys: router.security.has_stale_keys,
        has_revoked_keys: router.security.has_revoked_keys,
        dynamodb_address: router.dynamodb.unwrap_or_default(),
        controller: controller == Some(id),
        backup_store_trouble: router.backup_store_trouble.unwrap_or_default(),
        trouble: router.trouble,
        backup_keys: router.offer.backup_keys,
        zookeeper_distance_millis: router.distances.zookeeper_millis,
    });
    routers.collect()
}

fn triggers(mut all: Vec<TriggerHealth>) -> Vec<TriggerStatus> {
    all.sort_by(|a, b| (&a.table, &a.function).cmp(&(&b.table, &b.function)));
    let status = |it: TriggerHealth| TriggerStatus {
        uuid: it.uuid,
        table: it.table,
        function: it.function,
        enabled: it.enabled,
        router: it.router.unwrap_or_default(),
        lag_millis: it.lag.as_millis() as u64,
        last_error: it.last_error.unwrap_or_default(),
        failing: it.is_failing,
        dropped_batches: it.dropped_batches,
        gaps: it.gaps,
    };
    all.into_iter().map(status).collect()
}

/// Adds the notices about tables that only the backup store has, and about expired backups.
async fn with_store_notices(
    database: &Database,
    backups: &Arc<Backups>,
    call: Call<'_>,
) -> Result<Status, Error> {
    let admin = BackupAdmin::new(database.admin(call, None, Right::Operator)?, backups);
    let (status, absent, overdue) = tokio::join!(
        database.status(call),
        Box::pin(absent::notices(&admin, call.deadline)),
        Box::pin(overdue::notices(&admin, call.deadline))
    );
    let mut status = status?;
    status.notices.extend(absent);
    match overdue {
        Ok(notices) => status.notices.add(NoticeTopic::ExpiredBackup, notices),
        Err(doubt) => status.notices.extend([doubt]),
    }
    Ok(status)
}
