//! JSON for scripts: compact, with the keys in a fixed order.
//!
//! 64-bit hashes are hexadecimal strings, because most JSON parsers are only exact for numbers up
//! to 2^53.

use std::collections::BTreeMap;

use api::v1;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::Item;
use serde::Serialize;
use serde_json::Value;

use super::{diagnosis, list};

mod erasure;
mod file_checks;
mod operators;
mod storage;
mod top;
mod zones;

pub(crate) use erasure::Erasure;
pub use operators::{drained, forgotten, nodes};
pub use top::top;

/// A line for a key that was read. If there is no item, `found` is false and the line ends there.
pub fn item(table: &str, key: &[u8], item: Option<&Item>) -> String {
    let text = item.map(|item| Text::new(&item.value));
    render(&ItemLine {
        found: Some(item.is_some()),
        value: text.as_ref().and_then(|text| text.plain),
        value_base64: text.and_then(|text| text.base64),
        version: item.map(|item| item.version),
        ..ItemLine::new(table, key)
    })
}

/// A line for a scanned key, with its item unless only keys were requested.
pub fn scanned(table: &str, key: &[u8], item: Option<&Item>) -> String {
    let text = item.map(|item| Text::new(&item.value));
    render(&ItemLine {
        value: text.as_ref().and_then(|text| text.plain),
        value_base64: text.and_then(|text| text.base64),
        version: item.map(|item| item.version),
        ..ItemLine::new(table, key)
    })
}

/// A line for a key that was written.
pub fn written(table: &str, key: &[u8], version: Option<u64>) -> String {
    render(&ItemLine {
        version,
        ..ItemLine::new(table, key)
    })
}

/// A line for a key that was deleted.
pub fn deleted(table: &str, key: &[u8]) -> String {
    render(&ItemLine {
        deleted: Some(true),
        ..ItemLine::new(table, key)
    })
}

/// A line for an item with attributes that was written.
pub fn item_written(table: &str, item: &Value) -> String {
    #[derive(Serialize)]
    struct Document<'a> {
        table: &'a str,
        item: &'a Value,
    }
    render(&Document { table, item })
}

/// A line for an item with attributes that was deleted, with all of its key attributes.
pub fn item_deleted(table: &str, key: &Value) -> String {
    #[derive(Serialize)]
    struct Document<'a> {
        table: &'a str,
        key: &'a Value,
        deleted: bool,
    }
    let deleted = true;
    render(&Document {
        table,
        key,
        deleted,
    })
}

/// A line for a finished import.
pub fn imported(table: &str, items: usize, skipped: usize) -> String {
    #[derive(Serialize)]
    struct Document<'a> {
        table: &'a str,
        imported: usize,
        skipped: usize,
    }
    render(&Document {
        table,
        imported: items,
        skipped,
    })
}

/// A line for a table that was deleted.
pub fn table_deleted(name: &str) -> String {
    #[derive(Serialize)]
    struct Document<'a> {
        name: &'a str,
        deleted: bool,
    }
    let deleted = true;
    render(&Document { name, deleted })
}

pub fn tables(list: &v1::ListTablesResponse) -> String {
    #[derive(Serialize)]
    struct Document<'a> {
        tables: Vec<Summary<'a>>,
        #[serde(skip_serializing_if = "str::is_empty")]
        outdated: &'a str,
    }
    render(&Document {
        tables: list.tables.iter().map(Summary::from).collect(),
        outdated: &list.outdated,
    })
}

/// One table with its shards.
pub fn table(table: &v1::TableDescription) -> String {
    defined_table(table, None)
}

/// The same with its keys, indexes and settings, if they are known.
pub(crate) fn defined_table(table: &v1::TableDescription, definition: Option<&Value>) -> String {
    #[derive(Serialize)]
    struct Document<'a> {
        name: &'a str,
        id: &'a str,
        state: &'a str,
        replicas: u32,
        created_at_millis: u64,
        shards: Vec<Shard<'a>>,
        under_replicated_shards: u32,
        #[serde(skip_serializing_if = "Option::is_none")]
        progress: Option<Progress<'a>>,
        #[serde(skip_serializing_if = "str::is_empty")]
        outdated: &'a str,
        #[serde(skip_serializing_if = "Option::is_none")]
        definition: Option<&'a Value>,
    }
    #[derive(Serialize)]
    struct Progress<'a> {
        led_shards: u32,
        sealed_shards: u32,
        unconfirmed: &'a [String],
        waits_for: &'a [String],
    }
    let summary = table.summary.clone().unwrap_or_default();
    render(&Document {
        name: &summary.name,
        id: &summary.id,
        state: list::state(summary.state()),
        replicas: summary.replicas,
        created_at_millis: summary.created_at_millis,
        shards: table.shards.iter().map(Shard::from).collect(),
        under_replicated_shards: table.under_replicated_shards,
        progress: table.progress.as_ref().map(|progress| Progress {
            led_shards: progress.led_shards,
            sealed_shards: progress.sealed_shards,
            unconfirmed: &progress.unconfirmed,
            waits_for: &progress.waits_for,
        }),
        outdated: &table.outdated,
        definition,
    })
}

#[allow(clippy::too_many_lines)] // Half of it declares the document.
pub fn status(status: &v1::StatusResponse) -> String {
    #[derive(Serialize)]
    struct Document<'a> {
        cluster_id: &'a str,
        tables: u32,
        shards: u32,
        routers: Vec<Router<'a>>,
        nodes: Vec<Node<'a>>,
        problems: Vec<Problem<'a>>,
        tables_by_state: TablesByState,
        under_replicated_shards: u32,
        quarantined_replicas: u32,
        down_nodes: u32,
        /// Null if the router does not know.
        transactions: Option<Transactions<'a>>,
        behind_replicas: u32,
        #[serde(skip_serializing_if = "Option::is_none")]
        splitting_shards: Option<std::num::NonZeroU32>,
        #[serde(skip_serializing_if = "Option::is_none")]
        oversized_shards: Option<std::num::NonZeroU32>,
        #[serde(skip_serializing_if = "<[String]>::is_empty")]
        notices: &'a [String],
        #[serde(skip_serializing_if = "str::is_empty")]
        outdated: &'a str,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        backups: Vec<Backups<'a>>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        down_zookeeper_servers: Vec<&'a str>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        access_keys: Vec<AccessKey<'a>>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        triggers: Vec<super::triggers::Json<'a>>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        zones: Vec<zones::Zone<'a>>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        homes: Vec<zones::Home<'a>>,
        #[serde(skip_serializing_if = "str::is_empty")]
        zookeeper_leader: &'a str,
        #[serde(skip_serializing_if = "str::is_empty")]
        zookeeper_leader_zone: &'a str,
        #[serde(skip_serializing_if = "str::is_empty")]
        upgrade: &'a str,
        #[serde(skip_serializing_if = "Option::is_none")]
        maintenance: Option<Value>,
        #[serde(skip_serializing_if = "Option::is_none")]
        zookeeper_certificate_expiry_millis: Option<std::num::NonZeroU64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        revoked_keys: Option<std::num::NonZeroU32>,
        #[serde(skip_serializing_if = "<[_]>::is_empty")]
        held_names: &'a [String],
        #[serde(skip_serializing_if = "Option::is_none")]
        backup_encryption: Option<serde_json::Value>,
        #[serde(skip_serializing_if = "Option::is_none")]
        damaged_tables: Option<std::num::NonZeroU32>,
        #[serde(skip_serializing_if = "<[_]>::is_empty")]
        too_old_processes: &'a [String],
        diagnosis: Vec<diagnosis::Problem>,
    }
    #[derive(Serialize)]
    struct AccessKey<'a> {
        id: &'a str,
        /// Null if no use is recorded.
        last_used_millis: Option<std::num::NonZeroU64>,
    }
    /// What does not apply is null.
    #[derive(Serialize)]
    struct Backups<'a> {
        table: &'a str,
        recovery_days: Option<u32>,
        restorable_millis: Option<u64>,
        lag_millis: Option<u64>,
        running: u32,
        loading: bool,
        trouble: Option<&'a str>,
        router: Option<&'a str>,
    }
    #[derive(Serialize)]
    struct TablesByState {
        creating: u32,
        available: u32,
        deleting: u32,
    }
    #[derive(Serialize)]
    struct Router<'a> {
        id: &'a str,
        address: &'a str,
        controller: bool,
        #[serde(skip_serializing_if = "str::is_empty")]
        dynamodb_address: &'a str,
        #[serde(skip_serializing_if = "str::is_empty")]
        backup_store_trouble: &'a str,
        #[serde(skip_serializing_if = "<[_]>::is_empty")]
        backup_keys: &'a [String],
        #[serde(skip_serializing_if = "str::is_empty")]
        trouble: &'a str,
        #[serde(skip_serializing_if = "Option::is_none")]
        zookeeper_distance_millis: Option<std::num::NonZeroU64>,
        #[serde(skip_serializing_if = "str::is_empty")]
        release: &'a str,
    }
    #[derive(Serialize)]
    struct Problem<'a> {
        table: &'a str,
        shard: u32,
        reason: &'a str,
        detail: &'a str,
    }
    let access_keys = status.access_keys.iter().map(|key| AccessKey {
        id: &key.id,
        last_used_millis: key.last_used_millis.try_into().ok(),
    });
    render(&Document {
        cluster_id: &status.cluster_id,
        maintenance: status.maintenance.as_ref().map(|it| {
            serde_json::json!({
                "owner": it.owner, "addresses": it.addresses, "until_millis": it.until_millis,
            })
        }),
        zookeeper_certificate_expiry_millis: status
            .zookeeper_certificate_expiry_millis
            .try_into()
            .ok(),
        revoked_keys: status.revoked_keys.try_into().ok(),
        held_names: &status.held_names,
        damaged_tables: status.damaged_tables.try_into().ok(),
        too_old_processes: &status.too_old_processes,
        diagnosis: diagnosis::problems(status),
        backup_encryption: status
            .backup_encryption
            .as_ref()
            .map(super::backup_keys::state_json),
        access_keys: access_keys.collect(),
        triggers: status.triggers.iter().map(Into::into).collect(),
        zones: status.zones.iter().map(Into::into).collect(),
        homes: status.homes.iter().map(Into::into).collect(),
        zookeeper_leader: &status.zookeeper_leader,
        zookeeper_leader_zone: &status.zookeeper_leader_zone,
        down_zookeeper_servers: status
            .zookeeper_servers
            .iter()
            .filter(|it| !it.trouble.is_empty())
            .map(|it| it.address.as_str())
            .collect(),
        tables: status.tables,
        shards: status.shards,
        routers: status
            .routers
            .iter()
            .map(|router| Router {
                id: &router.id,
                address: &router.address,
                controller: router.controller,
                release: &router.release,
                dynamodb_address: &router.dynamodb_address,
                backup_store_trouble: &router.backup_store_trouble,
                backup_keys: &router.backup_keys,
                trouble: &router.trouble,
                zookeeper_distance_millis: router.zookeeper_distance_millis.try_into().ok(),
            })
            .collect(),
        nodes: status.nodes.iter().map(Node::from).collect(),
        problems: status
            .problems
            .iter()
            .map(|problem| Problem {
                table: &problem.table,
                shard: problem.shard,
                reason: &problem.reason,
                detail: &problem.detail,
            })
            .collect(),
        tables_by_state: TablesByState {
            creating: status.creating_tables,
            available: status.available_tables,
            deleting: status.deleting_tables,
        },
        under_replicated_shards: status.under_replicated_shards,
        quarantined_replicas: status.quarantined_replicas,
        down_nodes: status.down_nodes,
        transactions: status.transactions.as_ref().map(Transactions::from),
        behind_replicas: status.behind_replicas,
        splitting_shards: status.splitting_shards.try_into().ok(),
        oversized_shards: status.oversized_shards.try_into().ok(),
        notices: &status.notices,
        upgrade: &status.upgrade,
        outdated: &status.outdated,
        backups: status
            .backups
            .iter()
            .map(|it| Backups {
                table: &it.table,
                recovery_days: (it.recovery_days > 0).then_some(it.recovery_days),
                restorable_millis: (it.restorable_millis > 0).then_some(it.restorable_millis),
                lag_millis: (it.recovery_days > 0).then_some(it.lag_millis),
                running: it.running,
                loading: it.loading,
                trouble: (!it.trouble.is_empty()).then_some(&it.trouble),
                router: (!it.router.is_empty()).then_some(&it.router),
            })
            .collect(),
    })
}

/// Serializes one of our documents as compact JSON.
pub(crate) fn render(document: &impl Serialize) -> String {
    // Can't fail: the documents are plain structs with strings as keys.
    serde_json::to_string(document).unwrap_or_default()
}

/// Bytes as text, or as base64 if they are not UTF-8.
struct Text<'a> {
    plain: Option<&'a str>,
    base64: Option<String>,
}

impl<'a> Text<'a> {
    fn new(bytes: &'a [u8]) -> Self {
        let plain = std::str::from_utf8(bytes).ok();
        Self {
            plain,
            base64: plain.is_none().then(|| STANDARD.encode(bytes)),
        }
    }
}

#[derive(Default, Serialize)]
struct ItemLine<'a> {
    table: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    found: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    deleted: Option<bool>,
}

impl<'a> ItemLine<'a> {
    fn new(table: &'a str, key: &'a [u8]) -> Self {
        let key = Text::new(key);
        Self {
            table,
            key: key.plain,
            key_base64: key.base64,
            ..Self::default()
        }
    }
}

#[derive(Serialize)]
struct Summary<'a> {
    name: &'a str,
    id: &'a str,
    state: &'a str,
    shards: u32,
    replicas: u32,
    created_at_millis: u64,
}

impl<'a> From<&'a v1::TableSummary> for Summary<'a> {
    fn from(table: &'a v1::TableSummary) -> Self {
        Self {
            name: &table.name,
            id: &table.id,
            state: list::state(table.state()),
            shards: table.shards,
            replicas: table.replicas,
            created_at_millis: table.created_at_millis,
        }
    }
}

#[derive(Serialize)]
struct Shard<'a> {
    index: u32,
    first_hash: String,
    last_hash: String,
    /// The id of the leader's node. Null if there is no known leader.
    leader: Option<&'a str>,
    term: u64,
    replicas: Vec<Replica<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    verification: Option<Verification>,
    #[serde(skip_serializing_if = "str::is_empty")]
    incoming: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    leaving: &'a str,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    splitting: bool,
    #[serde(skip_serializing_if = "str::is_empty")]
    split_obstacle: &'a str,
}

#[derive(Serialize)]
struct Verification {
    index: u64,
    equal: bool,
}

impl<'a> From<&'a v1::ShardDescription> for Shard<'a> {
    fn from(shard: &'a v1::ShardDescription) -> Self {
        Self {
            index: shard.index,
            first_hash: format!("{:016x}", shard.first_hash),
            last_hash: format!("{:016x}", shard.last_hash),
            leader: (!shard.leader.is_empty()).then_some(&shard.leader),
            term: shard.term,
            replicas: shard.replicas.iter().map(Replica::from).collect(),
            verification: shard.verification.map(|result| Verification {
                index: result.index,
                equal: result.equal,
            }),
            incoming: &shard.incoming,
            leaving: &shard.leaving,
            splitting: shard.splitting,
            split_obstacle: &shard.split_obstacle,
        }
    }
}

#[derive(Serialize)]
struct Replica<'a> {
    node: &'a str,
    address: &'a str,
    state: &'a str,
    applied_index: u64,
    last_index: u64,
    items: u64,
    bytes: u64,
    #[serde(skip_serializing_if = "str::is_empty")]
    content_hash: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    detail: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    damage: &'a str,
}

impl<'a> From<&'a v1::ReplicaDescription> for Replica<'a> {
    fn from(replica: &'a v1::ReplicaDescription) -> Self {
        Self {
            node: &replica.node,
            address: &replica.address,
            state: match replica.state() {
                v1::ReplicaState::Unspecified => "unknown",
                v1::ReplicaState::Unreachable => "unreachable",
                v1::ReplicaState::Absent => "absent",
                v1::ReplicaState::Follower => "follower",
                v1::ReplicaState::Leader => "leader",
                v1::ReplicaState::Candidate => "candidate",
                v1::ReplicaState::Stopped => "stopped",
                v1::ReplicaState::Behind => "behind",
            },
            applied_index: replica.applied_index,
            last_index: replica.last_index,
            items: replica.items,
            bytes: replica.bytes,
            content_hash: &replica.content_hash,
            detail: &replica.detail,
            damage: &replica.damage,
        }
    }
}

#[derive(Serialize)]
struct Node<'a> {
    id: &'a str,
    address: &'a str,
    zone: &'a str,
    live: bool,
    reachable: bool,
    replicas: u32,
    leaders: u32,
    items: u64,
    bytes: u64,
    quarantined: u32,
    #[serde(skip_serializing_if = "str::is_empty")]
    trouble: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    disk_size_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    disk_free_bytes: Option<u64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    draining: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    storage: Option<self::storage::Storage<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    file_checks: Option<file_checks::FileChecks<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    erasure: Option<Erasure<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    zookeeper_distance_millis: Option<std::num::NonZeroU64>,
    #[serde(skip_serializing_if = "str::is_empty")]
    release: &'a str,
}

impl<'a> From<&'a v1::NodeStatus> for Node<'a> {
    fn from(node: &'a v1::NodeStatus) -> Self {
        let has_disk = node.disk_size_bytes > 0;
        Self {
            id: &node.id,
            address: &node.address,
            zone: &node.zone,
            live: node.live,
            reachable: node.reachable,
            replicas: node.replicas,
            leaders: node.leaders,
            items: node.items,
            bytes: node.bytes,
            quarantined: node.quarantined,
            trouble: &node.trouble,
            disk_size_bytes: has_disk.then_some(node.disk_size_bytes),
            disk_free_bytes: has_disk.then_some(node.disk_free_bytes),
            draining: node.draining,
            release: &node.release,
            storage: node.storage.as_ref().map(Into::into),
            file_checks: node.file_checks.as_ref().map(Into::into),
            erasure: node.erasure.as_ref().map(Into::into),
            zookeeper_distance_millis: node.zookeeper_distance_millis.try_into().ok(),
        }
    }
}

/// Counts of the router that answers, since its start. The last two fields are for the whole
/// cluster.
#[derive(Serialize)]
struct Transactions<'a> {
    started: u64,
    committed: u64,
    /// By reason, sorted by name.
    cancelled: BTreeMap<&'a str, u64>,
    recovered: u64,
    in_doubt: u32,
    oldest_in_doubt_millis: u64,
}

impl<'a> From<&'a v1::TransactionCounters> for Transactions<'a> {
    fn from(counters: &'a v1::TransactionCounters) -> Self {
        let cancelled = counters.cancelled.iter();
        Self {
            started: counters.started,
            committed: counters.committed,
            cancelled: cancelled.map(|(reason, many)| (&**reason, *many)).collect(),
            recovered: counters.recovered,
            in_doubt: counters.in_doubt,
            oldest_in_doubt_millis: counters.oldest_in_doubt_millis,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{describe, status};

    fn found(value: &'static [u8]) -> Item {
        Item {
            value: value.into(),
            version: 7,
        }
    }

    #[test]
    fn an_item_is_one_line_in_the_order_of_the_contract() {
        assert_eq!(
            item("t", b"k", Some(&found(b"v"))),
            r#"{"table":"t","key":"k","found":true,"value":"v","version":7}"#
        );
        assert_eq!(
            item("t", b"k", Some(&found(b"a\n\"b\""))),
            r#"{"table":"t","key":"k","found":true,"value":"a\n\"b\"","version":7}"#
        );
    }

    #[test]
    fn what_is_not_utf8_stands_in_base64() {
        assert_eq!(
            item("t", b"\xff", Some(&found(b"\xfe\xff"))),
            r#"{"table":"t","key_base64":"/w==","found":true,"value_base64":"/v8=","version":7}"#
        );
    }

    #[test]
    fn an_absent_item_and_a_write_leave_out_what_they_have_not() {
        assert_eq!(
            item("t", b"k", None),
            r#"{"table":"t","key":"k","found":false}"#
        );
        assert_eq!(
            written("t", b"k", Some(8)),
            r#"{"table":"t","key":"k","version":8}"#
        );
        assert_eq!(
            deleted("t", b"k"),
            r#"{"table":"t","key":"k","deleted":true}"#
        );
        assert_eq!(table_deleted("t"), r#"{"name":"t","deleted":true}"#);
        let key = serde_json::json!({ "id": { "S": "k" } });
        assert_eq!(
            item_deleted("t", &key),
            r#"{"table":"t","key":{"id":{"S":"k"}},"deleted":true}"#
        );
        assert_eq!(
            item_written("t", &key),
            r#"{"table":"t","item":{"id":{"S":"k"}}}"#
        );
        assert_eq!(
            imported("t", 7, 1),
            r#"{"table":"t","imported":7,"skipped":1}"#
        );
    }

    #[test]
    fn a_list_of_tables_is_one_document() {
        let summary = describe::tests::example().summary.unwrap();
        let mut list = v1::ListTablesResponse {
            tables: vec![summary],
            ..v1::ListTablesResponse::default()
        };
        assert_eq!(
            tables(&list),
            r#"{"tables":[{"name":"people","id":"00000000000000ab","state":"available","shards":2,"replicas":3,"created_at_millis":1000}]}"#
        );
        list.outdated = "no ZooKeeper".to_owned();
        assert!(tables(&list).ends_with(r#"}],"outdated":"no ZooKeeper"}"#));
    }

    #[test]
    fn a_table_is_one_document() {
        let mut description = describe::tests::example();
        description.shards.truncate(1);
        description.shards[0].replicas.truncate(1);
        description.shards[0].verification = Some(v1::Verification {
            index: 40,
            equal: true,
        });
        assert_eq!(
            table(&description),
            concat!(
                r#"{"name":"people","id":"00000000000000ab","state":"available","replicas":3,"#,
                r#""created_at_millis":1000,"shards":[{"index":0,"first_hash":"0000000000000000","#,
                r#""last_hash":"7fffffffffffffff","leader":"b","term":3,"replicas":[{"node":"a","#,
                r#""address":"127.0.0.1:1","state":"follower","applied_index":40,"last_index":41,"#,
                r#""items":7,"bytes":2048}],"verification":{"index":40,"equal":true}}],"#,
                r#""under_replicated_shards":1}"#
            )
        );
    }

    #[test]
    fn a_status_is_one_document() {
        let mut example = status::tests::example();
        example.nodes.truncate(1);
        assert_eq!(
            super::status(&example),
            concat!(
                r#"{"cluster_id":"00000000000000cc","tables":1,"shards":12,"#,
                r#""routers":[{"id":"00000000000000aa","address":"127.0.0.1:7400","controller":true,"dynamodb_address":"127.0.0.1:8000"}],"#,
                r#""nodes":[{"id":"0000000000000001","address":"127.0.0.1:1","zone":"","live":true,"#,
                r#""reachable":true,"replicas":12,"leaders":4,"items":100,"bytes":1536,"quarantined":0}],"#,
                r#""problems":[{"table":"people","shard":4,"reason":"NO_QUORUM","#,
                r#""detail":"1 of 3 replicas answers"}],"#,
                r#""tables_by_state":{"creating":0,"available":1,"deleting":0},"#,
                r#""under_replicated_shards":3,"quarantined_replicas":0,"down_nodes":1,"#,
                r#""transactions":{"started":10,"committed":6,"cancelled":{"CONDITION_FAILED":1,"#,
                r#""TRANSACTION_CONFLICT":2},"recovered":1,"in_doubt":1,"oldest_in_doubt_millis":2500},"#,
                r#""behind_replicas":0,"diagnosis":[{"kind":"shard_unavailable","severity":"critical","#,
                r#""summary":"1 shard CAN'T SERVE","#,
                r#""details":["table people NO_QUORUM in shard 4: 1 of 3 replicas answers"],"#,
                r#""advice":"Look at the replicas with describe-table, or see docs/operating/failing-shards.md."},"#,
                r#"{"kind":"under_replicated","severity":"warning","summary":"3 shards UNDER-REPLICATED","#,
                r#""details":[],"advice":"Stop no further node. Lost replicas are replaced if a node has room."}]}"#
            )
        );
        example.transactions = None;
        example.outdated = "no ZooKeeper".to_owned();
        example.nodes[0].trouble = "the disk is full".to_owned();
        let text = super::status(&example);
        let end = r#""transactions":null,"behind_replicas":0,"outdated":"no ZooKeeper","#;
        assert!(text.contains(end), "{text}");
        assert!(
            text.contains(r#""quarantined":0,"trouble":"the disk is full"}"#),
            "{text}"
        );
    }
}
