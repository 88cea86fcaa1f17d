//! The kinds of problems. Their names and severities are an interface: a test compares them with
//! docs/reference/status.md#kinds-of-problems.

use api::v1::StatusResponse;
use serde::Serialize;

use super::{Finding, Severity, background, keys, processes, shards, zookeeper};

type Find = fn(&StatusResponse) -> Option<Finding>;

#[derive(Debug, Serialize)]
pub(crate) struct Kind {
    #[serde(rename = "kind")]
    pub(super) name: &'static str,
    pub(crate) severity: Severity,
    /// For the manual, and for the error of a check.
    #[serde(skip)]
    pub(super) meaning: &'static str,
    #[serde(skip)]
    pub(super) find: Find,
}

/// In the order in which they are shown: by severity, and a cause before its effects.
pub(super) const KINDS: &[Kind] = &[
    critical(
        "shard_unavailable",
        "a shard can't serve",
        shards::unavailable,
    ),
    critical(
        "damaged_table",
        "a table can't serve, because its znode is damaged",
        zookeeper::damaged_tables,
    ),
    critical(
        "stuck_leader",
        "a stuck or stalled data node still leads shards, which may not serve",
        processes::stuck_leaders,
    ),
    critical(
        "undecidable_transaction",
        "a transaction waits for your decision",
        shards::undecidable_transactions,
    ),
    critical(
        "process_too_old",
        "a live process is too old to work with the others",
        processes::too_old,
    ),
    critical(
        "zookeeper_refuses",
        "ZooKeeper refuses the cluster's requests",
        zookeeper::refusal,
    ),
    warning(
        "zookeeper_unavailable",
        "ZooKeeper is unavailable, so the status is outdated",
        zookeeper::unavailable,
    ),
    warning(
        "no_sound_copy",
        "a shard is damaged, and no sound copy runs",
        shards::without_sound_copy,
    ),
    warning(
        "no_data_node",
        "the cluster has no data node",
        processes::no_data_node,
    ),
    warning(
        "zone_lost",
        "no data node of a zone responds",
        processes::lost_zones,
    ),
    warning("node_down", "a data node is not up", processes::down_nodes),
    warning(
        "zookeeper_server_down",
        "a server of ZooKeeper is down",
        zookeeper::down_servers,
    ),
    warning(
        "cut_link",
        "processes that run can't reach each other",
        processes::cut_links,
    ),
    warning(
        "few_inodes",
        "a data node's disk has few free inodes",
        processes::few_inodes,
    ),
    warning(
        "disk_full",
        "a data node refuses puts, because its disk is full or nearly full",
        processes::full_disks,
    ),
    warning(
        "disk_stalls",
        "a data node's disk is stalled, or stalls repeatedly",
        processes::stalling_disks,
    ),
    warning(
        "node_trouble",
        "a data node runs, but reports a trouble of any kind",
        processes::troubled_nodes,
    ),
    warning(
        "router_trouble",
        "a router has a stuck part, or a task that has panicked",
        processes::troubled_routers,
    ),
    warning(
        "damaged_file",
        "a data node has a damaged file that is not repaired yet",
        shards::damaged_files,
    ),
    warning(
        "wrong_content",
        "a replica has failed the check of its content",
        shards::wrong_content,
    ),
    warning(
        "damaged_node_znode",
        "a data node's znode is damaged",
        zookeeper::damaged_nodes,
    ),
    warning(
        "name_held",
        "ZooKeeper has lost a table, which may return",
        zookeeper::held_names,
    ),
    warning(
        "replica_quarantined",
        "a replica is in quarantine",
        shards::quarantined,
    ),
    warning(
        "under_replicated",
        "a shard serves, but lacks a replica",
        shards::under_replicated,
    ),
    warning("replica_behind", "a replica's data is old", shards::behind),
    warning(
        "shard_too_large",
        "a shard is too large, and can't split",
        shards::oversized,
    ),
    warning(
        "bad_placement",
        "a table would not survive the loss of one zone, or lacks replicas in its home",
        shards::badly_placed,
    ),
    warning(
        "trigger_failing",
        "an error holds up a trigger",
        background::failing_triggers,
    ),
    warning(
        "backup_trouble",
        "a table's backups or its restore have a trouble",
        background::backups,
    ),
    warning(
        "backup_store_trouble",
        "a router can't use the backup store",
        background::backup_store,
    ),
    warning(
        "backup_encryption_trouble",
        "a new backup key is not active, or the state of the encryption is unknown",
        background::encryption,
    ),
    warning(
        "erasure_overdue",
        "a data node has kept deleted data for longer than `--erase-within`",
        processes::overdue_erasure,
    ),
    warning(
        "zookeeper_certificate",
        "a certificate of ZooKeeper expires within 30 days",
        zookeeper::expiring_certificate,
    ),
    warning(
        "different_settings",
        "the routers differ in a setting",
        processes::different_settings,
    ),
    warning(
        "security",
        "a process warns of its ports, certificates, keys or audit log",
        keys::security,
    ),
];

/// The kinds that fail `--check-keys`.
pub(super) const KEY_KINDS: &[Kind] = &[
    warning(
        "stale_keys",
        "a router can't load a file of its access keys",
        keys::stale,
    ),
    warning(
        "different_keys",
        "the routers have different access keys",
        keys::different,
    ),
    warning(
        "revoked_keys",
        "a router's file still has a revoked key",
        keys::revoked,
    ),
];

/// The kinds that are no fault. They are shown last.
pub(super) const INFO_KINDS: &[Kind] = &[Kind {
    name: "expired_backup",
    severity: Severity::Info,
    meaning: "a deleted table's last scheduled backup has expired, and stays",
    find: background::expired_backups,
}];

/// Has no function of its own, because it takes the notices that the others leave.
pub(super) const NOTICE: Kind = Kind {
    name: "notice",
    severity: Severity::Info,
    meaning: "the router's other notices, such as the progress of repairs, splits and upgrades",
    find: |_| None,
};

const fn critical(name: &'static str, meaning: &'static str, find: Find) -> Kind {
    Kind {
        severity: Severity::Critical,
        ..warning(name, meaning, find)
    }
}

const fn warning(name: &'static str, meaning: &'static str, find: Find) -> Kind {
    Kind {
        name,
        severity: Severity::Warning,
        meaning,
        find,
    }
}
