//! The metrics of a process for Prometheus, combined from its parts.
//!
//! Most values are read when Prometheus asks. Only requests and snapshots are counted as they
//! occur.
//!
//! A test generates `docs/reference/metrics.md` from this source. So each name is followed by its
//! help text, which ends with the labels other than `part`.

mod disk_use;
mod exposition;
mod file_checks;

use std::sync::{Arc, OnceLock};

use coordination::Connect as _;
use datanode::DataNodeService;
use futures::future::BoxFuture;
use router::{RequestMetrics, RouterService};

use self::exposition::Exposition;
use super::health::Health;
use super::security::Security;
use super::sync::{Tables, follows};
use super::zookeeper::Sessions;

/// Reads only a router's counters of requests, which costs less than all its metrics.
type Requests = Arc<dyn Fn() -> Vec<RequestMetrics> + Send + Sync>;

/// Reads the metrics of one part.
pub(super) enum Source {
    Router(Box<dyn Fn() -> router::Metrics + Send + Sync>, Requests),
    DataNode(Box<dyn Fn() -> BoxFuture<'static, datanode::Metrics> + Send + Sync>),
    Sync(Tables),
}

impl From<&RouterService> for Source {
    fn from(router: &RouterService) -> Self {
        Self::Router(Box::new(router.metrics()), Arc::new(router.requests()))
    }
}

impl From<&DataNodeService> for Source {
    fn from(node: &DataNodeService) -> Self {
        Self::DataNode(Box::new(node.metrics()))
    }
}

/// Where the metrics of a process come from.
pub(super) struct Sources {
    /// The parts with their names.
    pub(super) parts: Vec<(String, Source)>,
    /// `None` with the embedded store.
    pub(super) sessions: Option<Arc<Sessions>>,
}

/// Empty until the parts have been started.
#[derive(Default)]
pub(super) struct Metrics(OnceLock<Sources>);

impl Metrics {
    pub(super) fn set(&self, sources: Sources) {
        // A process starts its parts once.
        let _ = self.0.set(sources);
    }

    /// Returns a function that reads the requests of all routers that are set.
    pub(super) fn requests(&self) -> impl Fn() -> Vec<RequestMetrics> + Clone + Send + use<> {
        let parts = self.0.get().into_iter().flat_map(|it| &it.parts);
        let routers = parts.filter_map(|(_, source)| match source {
            Source::Router(_, requests) => Some(Arc::clone(requests)),
            Source::DataNode(_) | Source::Sync(_) => None,
        });
        let routers: Vec<_> = routers.collect();
        move || routers.iter().flat_map(|read| read()).collect()
    }

    /// The answer to Prometheus.
    pub(super) async fn render(&self, health: &Health, security: &Security) -> String {
        let mut text = Exposition::default();
        text.add(
            "minidynamo_build_info",
            "gauge",
            "Always 1. Labels: `version`.",
            &[("version", api::RELEASE)],
            1,
        );
        text.gauge(
            "minidynamo_ready",
            "1 if /health/ready returns 200.",
            u8::from(health.ready),
        );
        text.gauge(
            "minidynamo_problem",
            "1 if /health/ready names a problem, even if the process can be used.",
            u8::from(!health.reason.is_empty()),
        );
        text.gauge(
            "minidynamo_stuck_parts",
            "Parts of the process that make no progress. The log and `status` have their names.",
            watchdog::report().stuck.len(),
        );
        text.add(
            "minidynamo_task_panics_total",
            "counter",
            "Panics of background tasks. Each task starts again, and `status` names it.",
            &[],
            watchdog::tasks::panic_count(),
        );
        text.gauge(
            "minidynamo_security_warnings",
            "Warnings about certificates, keys and the audit log. The log and `status` have their texts.",
            security.warnings().len(),
        );
        text.gauge(
            "minidynamo_access_keys_stale",
            "1 if a file of keys, roles or policies can't be loaded, so that its changes have no \
             effect.",
            u8::from(security.has_stale_keys()),
        );
        if let Some((_, certificates)) = security.certificates() {
            text.gauge(
                "minidynamo_certificate_expiry_timestamp_seconds",
                "When the first certificate of --certs expires, since the Unix epoch. Absent \
                 without --certs.",
                certificates.expiry(),
            );
        }
        if let Some(sources) = self.0.get() {
            if let Some(sessions) = &sources.sessions {
                add_sessions(&mut text, sessions);
            }
            for (part, source) in &sources.parts {
                text.begin_part(part);
                match source {
                    Source::Router(read, _) => add_router(&mut text, &read()),
                    Source::DataNode(read) => add_node(&mut text, &read().await),
                    Source::Sync(tables) => add_sync(&mut text, tables),
                }
            }
        }
        text.to_string()
    }
}

fn add_sync(text: &mut Exposition, tables: &Tables) {
    for (table, progress) in &*tables.lock() {
        // Another server has chosen the name.
        let table = table.replace(['"', '\\', '\n'], "_");
        let labels = [("table", table.as_str())];
        if let Some(lag) = progress.lag {
            text.add(
                "minidynamo_sync_lag_seconds",
                "gauge",
                "The age of the newest moment up to which the target has all changes. It grows in \
                 an outage, and is absent while unknown. If a node of the source is cut off, it \
                 can be 10 s too low. Labels: `table`.",
                &labels,
                lag.as_secs_f64(),
            );
        }
        text.add(
            "minidynamo_sync_applied_changes_total",
            "counter",
            "Records of the stream that this run has applied. Labels: `table`.",
            &labels,
            progress.applied,
        );
        for (name, help, value) in [
            (
                "minidynamo_sync_following",
                "1 if the copy is done and the lag is known. Labels: `table`.",
                follows(progress).into(),
            ),
            (
                "minidynamo_sync_failed",
                "1 if an error has stopped this table, while --all goes on with the others. \
                 Labels: `table`.",
                (progress.phase == ::sync::Phase::Failed).into(),
            ),
            (
                "minidynamo_sync_scanned_items",
                "Items that the last scan has passed. Labels: `table`.",
                progress.scanned,
            ),
            (
                "minidynamo_sync_expected_items",
                "The source's estimate of its items, which can be hours old. Labels: `table`.",
                progress.expected,
            ),
            (
                "minidynamo_sync_waiting_bytes",
                "Records that wait in --state. Labels: `table`.",
                progress.waiting_bytes,
            ),
            (
                "minidynamo_sync_doubtful_keys",
                "Keys that will be copied again, because an old write may still arrive. Labels: \
                 `table`.",
                progress.doubtful,
            ),
            (
                "minidynamo_sync_refused_items",
                "Items that the target refuses. The log names them. Labels: `table`.",
                progress.refused,
            ),
        ] {
            text.add(name, "gauge", help, &labels, value);
        }
    }
}

fn add_sessions(text: &mut Exposition, sessions: &Sessions) {
    if let Some((seconds, _)) = sessions.certificate_expiry() {
        text.gauge("minidynamo_zookeeper_certificate_expiry_timestamp_seconds", "When the first certificate that ZooKeeper's servers use expires. Only on routers with TLS.", seconds);
    }
    text.gauge(
        "minidynamo_zookeeper_connected",
        "Sessions that are connected to ZooKeeper. A router or data node has one.",
        sessions.connected(),
    );
    text.add(
        "minidynamo_zookeeper_sessions_total",
        "counter",
        "Sessions that were opened. A new one means that the old one has expired.",
        &[],
        sessions.opened(),
    );
    text.add(
        "minidynamo_zookeeper_refusals_total",
        "counter",
        "Requests that ZooKeeper has refused, for example because a quota is full.",
        &[],
        sessions.refusals(),
    );
}

fn add_safety(text: &mut Exposition, metrics: &router::Metrics) {
    text.gauge(
        "minidynamo_serving",
        "1 if the router passes /health/serving.",
        u8::from(metrics.is_serving),
    );
    text.gauge(
        "minidynamo_keys_differ",
        "1 if the routers have different access keys or policies.",
        u8::from(metrics.keys_differ),
    );
    text.gauge(
        "minidynamo_revoked_keys_in_file",
        "Keys in the router's file that it refuses, because the cluster has revoked them.",
        metrics.revoked_keys_in_file,
    );
}

fn add_router(text: &mut Exposition, metrics: &router::Metrics) {
    add_safety(text, metrics);
    add_requests(text, metrics);
    for (name, help, value) in [
        (
            "minidynamo_requests_in_flight",
            "Operations that wait for data nodes.",
            metrics.in_flight,
        ),
        (
            "minidynamo_request_memory_bytes",
            "Memory of requests and responses. --request-memory limits it.",
            metrics.request_bytes,
        ),
        (
            "minidynamo_shards",
            "Shards of all tables. Each router reports the same.",
            metrics.shards,
        ),
        (
            "minidynamo_expected_replicas",
            "Replicas that all shards together should have. Each router reports the same.",
            metrics.replicas,
        ),
        (
            "minidynamo_moving_shards",
            "Shards that are getting a new replica. Each router reports the same.",
            metrics.moving_shards,
        ),
        (
            "minidynamo_splitting_shards",
            "Shards that are splitting. Only the controller counts them.",
            metrics.splitting_shards,
        ),
        (
            "minidynamo_oversized_shards",
            "Shards that are too large and can't split. Only the controller counts them.",
            metrics.oversized_shards,
        ),
        (
            "minidynamo_unreachable_nodes",
            "Data nodes that don't respond to this router.",
            metrics.unreachable_nodes,
        ),
        (
            "minidynamo_tables_in_one_zone",
            "Tables with a shard's majority in one zone. 0 while any data node's zone is unknown.",
            metrics.tables_at_risk,
        ),
        (
            "minidynamo_damaged_tables",
            "Tables that can't serve, because their znode is damaged. Each router reports the same.",
            metrics.damaged_tables,
        ),
        (
            "minidynamo_zookeeper_servers_down",
            "Servers of the ZooKeeper ensemble that don't serve this router.",
            metrics.down_zookeeper_servers,
        ),
        (
            "minidynamo_backup_store_trouble",
            "1 if this router's backup store is missing, fails, or is not the cluster's, or if the router \
             lacks the active backup key.",
            usize::from(metrics.has_backup_store_trouble),
        ),
    ] {
        text.gauge(name, help, value);
    }
    add_tables(text, &metrics.tables);
    add_access_keys(text, &metrics.access_keys);
    add_scheduler(text, &metrics.scheduler);
    add_backups(text, &metrics.backups);
    add_backup_keys(text, &metrics.backup_encryption);
    add_locked_backups(text, metrics.locked_backups);
    add_triggers(text, &metrics.triggers);
}

fn add_requests(text: &mut Exposition, metrics: &router::Metrics) {
    for request in &metrics.requests {
        let operation = ("operation", request.operation);
        for (outcome, count) in &request.outcomes {
            text.add(
                "minidynamo_requests_total",
                "counter",
                "Requests for items. The outcome is `ok`, `cancelled` or the reason of the error. \
                 Labels: `operation`, `outcome`.",
                &[operation, ("outcome", outcome)],
                count,
            );
        }
        text.histogram(
            "minidynamo_request_seconds",
            "Duration of requests for items in the router. Labels: `operation`.",
            Some(operation),
            &request.durations,
            request.total,
        );
    }
    for response in &metrics.responses {
        text.add(
            "minidynamo_responses_total",
            "counter",
            "Responses to all operations. A batch counts once. The outcome is `ok` or the cause of \
             the error. Labels: `protocol` (dynamodb or grpc), `outcome`.",
            &[
                ("protocol", response.protocol),
                ("outcome", response.outcome),
            ],
            response.count,
        );
    }
}

fn add_locked_backups(text: &mut Exposition, count: Option<usize>) {
    const NAME: &str = "minidynamo_backups_locked";
    const HELP: &str = "The cluster's backups and histories that this router can't restore, or only in \
        part. They need a key that it lacks, or plain files that it does not accept. Absent before the \
        first count, while the count fails, and while ZooKeeper has no record of a backup key.";
    text.declare(NAME, "gauge", HELP);
    if let Some(count) = count {
        text.add(NAME, "gauge", HELP, &[], count);
    }
}

fn add_backup_keys(text: &mut Exposition, encryption: &router::BackupEncryption) {
    text.gauge(
        "minidynamo_backup_encrypted",
        "1 if a backup key is active.",
        usize::from(encryption.active_key.is_some()),
    );
    text.gauge(
        "minidynamo_backup_key_waiting",
        "1 if a router's last backup key can't become active, or the active key is unknown.",
        usize::from(encryption.trouble.is_some()),
    );
    text.add(
        "minidynamo_backup_key_missing",
        "gauge",
        "1 if this router lacks the active backup key. Labels: `key` (its id, or none).",
        &[("key", encryption.active_key.as_deref().unwrap_or("none"))],
        usize::from(encryption.lacks_key),
    );
}

fn add_tables(text: &mut Exposition, tables: &[router::TableMetrics]) {
    for metrics in tables {
        let table = ("table", metrics.table.as_str());
        for (kind, count) in [("read", metrics.reads), ("write", metrics.writes)] {
            text.add(
                "minidynamo_table_requests_total",
                "counter",
                "Requests for a table's items. A page counts as one, and so does each item of a \
                 batch or transaction. Labels: `table`, `kind` (read or write).",
                &[table, ("kind", kind)],
                count,
            );
        }
        text.add(
            "minidynamo_table_failures_total",
            "counter",
            "Requests for a table's items that ended with an error, or were cancelled. Labels: \
             `table`.",
            &[table],
            metrics.failures,
        );
        for (cause, count) in &metrics.errors {
            text.add(
                "minidynamo_table_errors_total",
                "counter",
                "Errors in response to requests for a table's items, and refusals for lack of a \
                 permission. Labels: `table`, `cause`.",
                &[table, ("cause", cause)],
                count,
            );
        }
        for (kind, units) in [("read", metrics.read_units), ("write", metrics.write_units)] {
            text.add(
                "minidynamo_table_capacity_units_total",
                "counter",
                "Capacity units that requests for the table and its indexes have consumed. A write \
                 may count only the bytes that it sends. Labels: `table`, `kind` (read or write).",
                &[table, ("kind", kind)],
                units,
            );
        }
        text.add(
            "minidynamo_table_scanned_items_total",
            "counter",
            "Items that gets, queries, scans and searches have read in the table and its indexes, \
             before any filter. Labels: `table`.",
            &[table],
            metrics.scanned_items,
        );
        text.add(
            "minidynamo_table_returned_items_total",
            "counter",
            "Items that these reads have returned, or counted for `Select=COUNT`. Labels: `table`.",
            &[table],
            metrics.returned_items,
        );
        text.histogram(
            "minidynamo_table_request_seconds",
            "Duration of requests for a table's items, including the wait for their turn. An item \
             of a batch has the duration of its part of the batch. Labels: `table`.",
            Some(table),
            &metrics.durations,
            metrics.total,
        );
    }
}

fn add_access_keys(text: &mut Exposition, keys: &[router::AccessKeyMetrics]) {
    for metrics in keys {
        for (kind, units) in [("read", metrics.read_units), ("write", metrics.write_units)] {
            text.add(
                "minidynamo_access_key_capacity_units_total",
                "counter",
                "Capacity units that the requests of an access key have consumed, in all tables. \
                 Labels: `access_key`, `kind` (read or write).",
                &[("access_key", metrics.access_key.as_str()), ("kind", kind)],
                units,
            );
        }
    }
}

fn add_scheduler(text: &mut Exposition, counts: &environment::Counts) {
    text.gauge(
        "minidynamo_scheduler_waiting_requests",
        "Requests that wait for their turn. A batch waits in parts, and each counts as one.",
        counts.waiting,
    );
    text.add(
        "minidynamo_scheduler_refused_requests_total",
        "counter",
        "Requests, or parts of batches, that were refused because they had waited too long for \
         their turn, or their client had left.",
        &[],
        counts.refused,
    );
    text.gauge(
        "minidynamo_scheduler_window",
        "The cost of the requests that may run at once, in estimated microseconds of CPU time.",
        counts.window,
    );
}

fn add_backups(text: &mut Exposition, tables: &[router::TableBackups]) {
    const LAG: &str = "minidynamo_backup_lag_seconds";
    const HELP: &str = "The age of the newest moment to which a table can be restored. Each router reports the same. Labels: `table`.";
    const LACK: &str = "minidynamo_backup_unprotected";
    const LACK_HELP: &str = "1 for a table that lacks the backups of `--backup-every` or `--backup-recovery-days`. Labels: `table`.";
    text.declare(LACK, "gauge", LACK_HELP);
    for backups in tables {
        let labels = [("table", backups.table.as_str())];
        text.add(
            LACK,
            "gauge",
            LACK_HELP,
            &labels,
            u64::from(backups.is_unprotected),
        );
    }
    text.declare(LAG, "gauge", HELP);
    for backups in tables {
        if let Some(millis) = backups.lag_millis {
            let labels = [("table", backups.table.as_str())];
            text.add(LAG, "gauge", HELP, &labels, millis as f64 / 1000.0);
        }
    }
    text.gauge(
        "minidynamo_backup_troubled_tables",
        "Tables whose backups or restore are held up or have failed. Each router reports the same.",
        tables.iter().filter(|it| !it.trouble.is_empty()).count(),
    );
}

fn add_triggers(text: &mut Exposition, triggers: &[router::TriggerHealth]) {
    let mut add = |name, kind, help, value: fn(&router::TriggerHealth) -> f64| {
        text.declare(name, kind, help);
        for trigger in triggers.iter().filter(|it| it.enabled) {
            let labels = [
                ("table", trigger.table.as_str()),
                ("function", trigger.function.as_str()),
                ("uuid", trigger.uuid.as_str()),
            ];
            text.add(name, kind, help, &labels, value(trigger));
        }
    };
    add(
        "minidynamo_trigger_lag_seconds",
        "gauge",
        "The age of the oldest record that waits for a function. Each router reports the same. \
         Labels: `table`, `function`, `uuid`.",
        |it| it.lag.as_secs_f64(),
    );
    add(
        "minidynamo_trigger_failing",
        "gauge",
        "1 while an error holds a trigger up. `status` has its text. Labels: `table`, `function`, \
         `uuid`.",
        |it| f64::from(it.is_failing),
    );
    add(
        "minidynamo_trigger_dropped_batches_total",
        "counter",
        "Batches that were dropped because they failed too often or became too old. Labels: \
         `table`, `function`, `uuid`.",
        |it| it.dropped_batches as f64,
    );
    add(
        "minidynamo_trigger_gaps_total",
        "counter",
        "How often a stream had removed records before the trigger read them. Labels: `table`, \
         `function`, `uuid`.",
        |it| it.gaps as f64,
    );
}

fn add_node(text: &mut Exposition, metrics: &datanode::Metrics) {
    file_checks::add(text, &metrics.file_checks);
    text.gauge(
        "minidynamo_erased_before_timestamp_seconds",
        "All that was deleted or overwritten before this time is erased from the node's files. 0 if \
         no such time is known.",
        metrics.erasure.erased_before_millis / 1000,
    );
    text.gauge(
        "minidynamo_erasure_overdue_seconds",
        "For how long the node has exceeded `--erase-within`.",
        metrics.erasure.overdue_millis / 1000,
    );
    text.gauge(
        "minidynamo_quarantined_replicas",
        "Replicas whose tables are missing in ZooKeeper.",
        metrics.quarantined,
    );
    text.gauge(
        "minidynamo_index_lag_seconds",
        "The age of the oldest change that a leader on this node has yet to deliver to a global index.",
        metrics.index_lag.as_secs_f64(),
    );
    text.add(
        "minidynamo_node_work_total",
        "counter",
        "The reads that the replicas have served and the writes that they have applied, in the units of `top`.",
        &[],
        metrics.work,
    );
    text.add(
        "minidynamo_vouched_reads_total",
        "counter",
        "Consistent reads that the leaders on this node have served without a round of messages, because a follower had vouched for them.",
        &[],
        metrics.vouched_reads,
    );
    text.add(
        "minidynamo_ttl_deleted_items_total",
        "counter",
        "Expired items that the leaders on this node have deleted.",
        &[],
        metrics.expired_items,
    );
    text.gauge(
        "minidynamo_ttl_overdue_seconds",
        "For how long a leader on this node has been finding more than a fifth of its items expired, \
         or has failed to search them.",
        metrics.expiry_overdue.as_secs(),
    );
    text.gauge(
        "minidynamo_change_log_bytes",
        "Changes that the replicas keep for streams and global indexes.",
        metrics.change_log_bytes,
    );
    text.gauge(
        "minidynamo_vector_code_bytes",
        "Memory of the codes with which the replicas search vector indexes.",
        metrics.vector_code_bytes,
    );
    text.gauge(
        "minidynamo_wrong_clock",
        "1 if the node's clock is more than a minute away from those of other data nodes.",
        u32::from(metrics.wrong_clock),
    );
    text.add(
        "minidynamo_unknown_messages_total",
        "counter",
        "Messages of other data nodes that this version can't read and has skipped.",
        &[],
        metrics.unknown_messages,
    );
    for (outcome, count) in [
        ("ok", metrics.snapshots_sent),
        ("failed", metrics.snapshots_failed),
    ] {
        text.add(
            "minidynamo_snapshots_total",
            "counter",
            "Snapshots of shards that the node has sent to others. Labels: `outcome` (ok or \
             failed).",
            &[("outcome", outcome)],
            count,
        );
    }
    add_disk(text, metrics);
    if let Some(replicas) = &metrics.replicas {
        add_replicas(text, replicas);
    }
}

fn add_disk(text: &mut Exposition, metrics: &datanode::Metrics) {
    if let Some(space) = metrics.disk {
        text.gauge(
            "minidynamo_disk_free_bytes",
            "Free space of the disk with the data directory.",
            space.free,
        );
        text.gauge(
            "minidynamo_disk_size_bytes",
            "Size of the disk with the data directory.",
            space.total,
        );
    }
    if let Some(inodes) = metrics.disk.and_then(|space| space.inodes) {
        text.gauge(
            "minidynamo_disk_free_inodes",
            "Free inodes of the disk with the data directory. Absent if they have no limit.",
            inodes.free,
        );
        text.gauge(
            "minidynamo_disk_inodes",
            "All inodes of the disk with the data directory. Absent if they have no limit.",
            inodes.total,
        );
    }
    if let Some(disk_use) = &metrics.disk_use {
        disk_use::add(text, disk_use);
    }
}

fn add_replicas(text: &mut Exposition, replicas: &datanode::metrics::ReplicaMetrics) {
    for (state, count) in replicas.states {
        text.add(
            "minidynamo_replicas",
            "gauge",
            "Replicas on the node. Labels: `state` (leader, follower, behind, candidate, no_quorum \
             or stopped).",
            &[("state", state)],
            count,
        );
    }
    for (name, help, value) in [
        (
            "minidynamo_raft_terms",
            "Sum of the replicas' Raft terms. Each election increases it.",
            replicas.terms,
        ),
        (
            "minidynamo_items",
            "Items in the node's replicas.",
            replicas.items,
        ),
        (
            "minidynamo_item_bytes",
            "Bytes of the items in the node's replicas.",
            replicas.bytes,
        ),
        (
            "minidynamo_backlog_bytes",
            "Log entries that wait for the node's disk.",
            replicas.backlog_bytes,
        ),
        (
            "minidynamo_follower_lag_entries",
            "Log entries that the slowest follower of a leader on this node lacks.",
            replicas.follower_lag,
        ),
    ] {
        text.gauge(name, help, value);
    }
}
