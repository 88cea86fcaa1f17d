//! Counts responses, and collects the router's metrics from all its parts.

use api::Reason;
use model::TableState;

use super::Database;
use crate::core::activity::series::{AccessKeyMetrics, TableMetrics};
use crate::core::background::encryption::{self, BackupEncryption};
use crate::core::background::report::{self, TableBackups};
use crate::core::background::trigger_health;
use crate::core::cluster::zones;
use crate::core::metrics::{Kind, RequestMetrics};
use crate::core::reporter::triggers::TriggerHealth;
use crate::core::responses::{Failed, Protocol, ResponseMetrics};
use crate::core::visit::Visit;

/// What a router reports for monitoring.
#[derive(Debug, Clone)]
pub struct Metrics {
    /// The requests since the start, by operation.
    pub requests: Vec<RequestMetrics>,
    /// The responses since the start.
    pub responses: Vec<ResponseMetrics>,
    /// The requests by table.
    pub tables: Vec<TableMetrics>,
    /// The capacity units by access key.
    pub access_keys: Vec<AccessKeyMetrics>,
    /// The queues in which requests wait for their turn.
    pub scheduler: environment::Counts,
    /// Operations that wait for data nodes' answers.
    pub in_flight: usize,
    /// Memory of requests and responses in bytes.
    pub request_bytes: usize,
    /// Shards of all available tables.
    pub shards: usize,
    /// Replicas that these shards should have.
    pub replicas: usize,
    /// Shards that are getting a new replica.
    pub moving_shards: usize,
    /// Shards that are splitting. 0 unless this router is the controller.
    pub splitting_shards: usize,
    /// Shards that are too large and can't split. 0 unless this router is the controller.
    pub oversized_shards: usize,
    /// Data nodes that don't answer this router.
    pub unreachable_nodes: usize,
    /// Tables that would not survive the loss of one zone.
    pub tables_at_risk: usize,
    /// The tables whose record in ZooKeeper can't be read.
    pub damaged_tables: usize,
    /// Servers of ZooKeeper that don't serve this router.
    pub down_zookeeper_servers: usize,
    /// This router can't use the cluster's backup store.
    pub has_backup_store_trouble: bool,
    /// Whether backups are encrypted.
    pub backup_encryption: BackupEncryption,
    /// The cluster's backups and histories that need a file which is locked for this router.
    /// `None` while that is unknown.
    pub locked_backups: Option<usize>,
    /// The router is ready, and reaches a majority for at least half of the shards.
    pub is_serving: bool,
    /// Some routers have other access keys or policies than others.
    pub keys_differ: bool,
    /// The keys in this router's file that the cluster has revoked.
    pub revoked_keys_in_file: usize,
    /// The tables that have an archive or are loading.
    pub backups: Vec<TableBackups>,
    /// All triggers of the cluster.
    pub triggers: Vec<TriggerHealth>,
}

impl Database {
    /// `failed` is `None` for a success.
    pub(crate) fn count_response(&self, protocol: Protocol, failed: Option<&Failed>) {
        self.responses.count(protocol, failed.map(|it| it.cause));
        let Some(failed) = failed else {
            return;
        };
        if !failed.steps.any {
            self.requests.begin(Kind::Refused).end(Some(failed.reason));
        }
        for table in &failed.steps.tables {
            self.activity.count_error(table, failed.cause);
        }
    }

    /// Counts a step that was not executed. The rest of a batch may still succeed.
    pub(crate) fn count_refusal(&self, visit: &Visit, table: Option<&str>, reason: Reason) {
        self.requests.begin(Kind::Refused).end(Some(reason));
        visit.note_failed_step(table);
    }

    pub(crate) fn metrics(&self) -> Metrics {
        let snapshot = self.directory.snapshot();
        let tables = snapshot.tables().map(|entry| &entry.value);
        let available = tables.filter(|table| table.state == TableState::Available);
        let shards: Vec<_> = available.flat_map(|table| &table.shards).collect();
        let (splitting_shards, oversized_shards) = {
            let splits = self.admin.reports.splits.lock();
            (splits.splitting, splits.oversized.len())
        };
        let keyring = self.options.access.keyring.as_ref();
        let locked_backups = *self.admin.reports.locked_backups.lock();
        let is_ready = self.health.borrow().ready;
        Metrics {
            is_serving: is_ready && !self.is_cut_off(),
            keys_differ: self.admin.share.roster().has_different_keys(),
            revoked_keys_in_file: keyring.map_or(0, |it| it.current().refused.len()),
            splitting_shards,
            oversized_shards,
            requests: self.requests.show(),
            responses: self.responses.show(),
            tables: self.activity.table_metrics(),
            access_keys: self.activity.access_key_metrics(),
            scheduler: self.options.environment.scheduler.counts(),
            in_flight: self.data_nodes.pool.operations(),
            request_bytes: self.memory.used(),
            shards: shards.len(),
            replicas: shards.iter().map(|shard| shard.nodes.len()).sum(),
            moving_shards: shards.iter().filter(|s| s.incoming.is_some()).count(),
            backups: report::tables(&self.admin),
            triggers: trigger_health::all(&self.admin),
            unreachable_nodes: self.data_nodes.silent(snapshot.members.keys()),
            damaged_tables: snapshot.damaged.len(),
            tables_at_risk: zones::tables_at_risk(&snapshot).len(),
            down_zookeeper_servers: self.zookeeper_troubles().count(),
            backup_encryption: encryption::describe(&self.admin),
            locked_backups,
            has_backup_store_trouble: self.backup_store_trouble().is_some(),
        }
    }
}
