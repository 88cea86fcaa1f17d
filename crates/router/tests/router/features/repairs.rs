//! Global indexes whose tables are lost, damaged, unavailable or slow.

use std::sync::Arc;

use coordination::registry::{self, Versioned};
use futures::future::BoxFuture;
use model::{Command, Features, IndexWrite, Key, ShardId, Table, TableId, Upkeep};
use rpc::hooks::{LastWrites, TestHooks};

use super::*;

const ENTRIES: [&str; 2] = ["g=x p=1 s=1", "g=y p=2 s=1"];

impl Things {
    async fn indexed(tune: fn(&mut Tuning)) -> Self {
        let indexes = [index("by-g", "g", "", "ALL")];
        let things = Self::tuned("g", json!({"GlobalSecondaryIndexes": indexes}), tune).await;
        for entry in ENTRIES {
            things.put(entry).await;
        }
        things.until_index("by-g", &ENTRIES).await;
        things
    }

    async fn record(&self) -> Versioned<Table> {
        let (session, name) = (self.cluster.store.session(), TABLE.parse().unwrap());
        registry::find_table(&*session, &name)
            .await
            .unwrap()
            .unwrap()
    }

    async fn serving(&self) -> Option<TableId> {
        self.record().await.value.features.global.first()?.serving
    }

    async fn tables(&self) -> Vec<String> {
        let tables = self.router.list("", 0).await.unwrap().tables;
        tables.into_iter().map(|table| table.name).collect()
    }

    /// Waits until another index table serves, and the old one is gone.
    async fn until_rebuilt(&self, old: TableId) {
        eventually("the index is built again", async || {
            self.serving().await.is_some_and(|new| new != old) && self.tables().await.len() == 2
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_index_table_is_hidden_from_clients_and_lives_as_long_as_its_index() {
    let things = Things::indexed(|_| {}).await;
    let (old, hidden) = (
        things.serving().await.unwrap(),
        things.tables().await.remove(1),
    );
    assert_eq!(hidden, format!("things.by-g.index-{old}"));
    assert_eq!(
        things.call("ListTables", json!({"Limit": 1})).await,
        json!({"TableNames": [TABLE]})
    );
    things
        .refuses("DeleteTable", json!({"TableName": hidden}), "not found")
        .await;
    assert!(things.router.put(&hidden, "k", "v").await.is_err());

    things.router.drop_table(&hidden).await.unwrap();
    things.until_rebuilt(old).await;
    things.until_index("by-g", &ENTRIES).await;
    things.call("DeleteTable", json!({})).await;
    eventually("nothing is left", async || things.tables().await.is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_whose_record_is_unreadable_keeps_its_index_table() {
    let things = Things::indexed(|_| {}).await;
    let id = things.serving().await.unwrap();
    let path = coordination::tree::Node::Table(things.record().await.value.id).path();
    let session = things.cluster.store.session();
    let store: &dyn coordination::Coordination = &*session;
    let damaged = store.set(&path, "garbage".into(), coordination::ANY_VERSION);
    damaged.await.unwrap();
    // The controller checks all tables while it sets up this one.
    let indexes = json!({"GlobalSecondaryIndexes": [index("by-g", "g", "", "ALL")]});
    things.create("others", "g", &indexes).await;
    let kept = registry::read_table(store, id).await.unwrap().unwrap();
    assert_eq!(kept.value.state, model::TableState::Available);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_marked_index_answers_without_a_majority() {
    let things = Things::indexed(|_| {}).await;
    let id = things.serving().await.unwrap();
    let session = things.cluster.store.session();
    eventually("the index table is marked", async || {
        let table = registry::read_table(&*session, id).await.unwrap().unwrap();
        table.value.configured > 0
    })
    .await;
    things.cluster.peers.cut(true);
    things.until_scanned("by-g", &ENTRIES).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_index_that_differs_from_its_table_is_built_again() {
    let things = Things::indexed(|tuning| tuning.index_comparison_millis = 100).await;
    let table = things.serving().await.unwrap();
    let key = Key::new("stray".into()).unwrap();
    let entry = items::EncodedItem::of_binary(&[("g", b"stray")]).into_bytes();
    let writes = vec![IndexWrite {
        position: u64::MAX,
        key,
        entry,
    }];
    let damage = Upkeep::Index {
        source: 0,
        writes,
        last: 0,
    };
    things
        .cluster
        .command(ShardId { table, number: 0 }, damage.into())
        .await;
    things.until_rebuilt(table).await;
    things.until_index("by-g", &ENTRIES).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unavailable_index_holds_up_no_write_and_is_built_again_when_it_is_too_far_behind() {
    let things = Things::indexed(|tuning| {
        tuning.change_log_bytes = 20_000;
        tuning.index_lag_millis = 1_000;
    })
    .await;
    let table = things.serving().await.unwrap();
    // A sealed shard refuses all changes.
    for number in 0..2 {
        things
            .cluster
            .command(ShardId { table, number }, Command::Seal)
            .await;
    }
    things.put("g=z p=1 s=1").await;
    eventually("a node reports the lag", async || {
        let nodes = things.cluster.describe_nodes(None).await;
        nodes
            .iter()
            .any(|node| node.trouble.contains("s behind its table"))
    })
    .await;
    things
        .put(&format!("g=z p=1 s=1 v={}", "v".repeat(20_000)))
        .await;
    things.put(ENTRIES[0]).await;
    things.until_rebuilt(table).await;
    things.until_index("by-g", &ENTRIES).await;
}

/// Makes each feeder wait for ever, before it has read a change.
#[derive(Debug)]
struct StuckFeeders;

impl TestHooks for StuckFeeders {
    fn add_node(&self, _: model::NodeId, _: LastWrites) {}

    fn before_index_writes(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }

    fn expiry_delay(&self) -> Option<Duration> {
        None
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_index_whose_feeder_waits_for_ever_is_reported_as_behind() {
    let indexes = json!({"GlobalSecondaryIndexes": [index("by-g", "g", "", "ALL")]});
    let things = Things::tuned("g", indexes, |tuning| {
        tuning.hooks = Some(Arc::new(StuckFeeders));
        tuning.index_lag_millis = 1_000;
    })
    .await;
    things.put(ENTRIES[0]).await;
    eventually("only the shard's leader reports the lag", async || {
        let nodes = things.cluster.describe_nodes(None).await;
        let late = nodes
            .iter()
            .filter(|it| it.trouble.contains("s behind its table"));
        late.count() == 1
    })
    .await;
}

/// This router looks for lost tables only once an hour, so that look can't find the index.
#[tokio::test(flavor = "multi_thread")]
async fn the_controller_soon_hears_of_an_index_that_was_given_up() {
    let cluster = Cluster::start(3).await;
    let router = cluster.router().await;
    let things = Things { cluster, router };
    let indexes = json!({"GlobalSecondaryIndexes": [index("by-g", "g", "", "ALL")]});
    things.create(TABLE, "g", &indexes).await;
    let (owner, table) = (
        things.record().await.value.id,
        things.serving().await.unwrap(),
    );
    for number in 0..2 {
        let shard = ShardId { table, number };
        things.cluster.command(shard, Command::Seal).await;
    }
    things.put(ENTRIES[0]).await;
    for number in 0..2 {
        let trim = Upkeep::Settle {
            settled: Vec::new(),
            keep_from_millis: 0,
            max_bytes: 0,
        };
        let shard = ShardId {
            table: owner,
            number,
        };
        things.cluster.command(shard, trim.into()).await;
    }
    eventually("the index table no longer serves", async || {
        things.serving().await != Some(table)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_index_that_falls_further_behind_throttles_writes() {
    let things = Things::indexed(|tuning| tuning.index_lag_millis = 0).await;
    let mut round = 0;
    eventually("a write is throttled", async || {
        round += 1;
        let put = |s| {
            things.attempt(
                "PutItem",
                json!({"Item": item(&format!("p=1 s={s} g={round}"))}),
            )
        };
        let puts = futures::future::join_all((0..100).map(put)).await;
        puts.into_iter()
            .any(|put| put.is_err_and(|error| error.contains("can't keep up")))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_burst_that_outgrows_the_change_log_is_throttled_and_costs_no_index() {
    let things = Things::indexed(|tuning| tuning.change_log_bytes = 1_000).await;
    let table = things.serving().await;
    let mut round = 0;
    eventually("a write is throttled", async || {
        round += 1;
        let put = |s| {
            let item = item(&format!("p=3 s={s} g={round} v={}", "v".repeat(1_000)));
            things.attempt("PutItem", json!({"Item": item}))
        };
        let puts = futures::future::join_all((0..100).map(put)).await;
        puts.into_iter()
            .any(|put| put.is_err_and(|error| error.contains("can't keep up")))
    })
    .await;
    eventually("the index shows a later write", async || {
        let put = json!({"Item": item("g=last p=3 s=last")});
        let is_written = things.attempt("PutItem", put).await.is_ok();
        let found = things.read("Scan", json!({"IndexName": "by-g"})).await;
        is_written && found.is_ok_and(|found| found.iter().any(|it| it.starts_with("g=last")))
    })
    .await;
    assert_eq!(things.serving().await, table);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_index_that_zookeeper_has_forgotten_comes_back_from_the_shards() {
    let things = Things::indexed(|_| {}).await;
    let record = things.record().await;
    let old = Table {
        features: Features::default(),
        configured: 0,
        ..record.value.clone()
    };
    registry::set_table_settings(&*things.cluster.store.session(), &record, old)
        .await
        .unwrap();
    things.put("g=z p=3 s=1").await;
    things
        .until_index("by-g", &[ENTRIES[0], ENTRIES[1], "g=z p=3 s=1"])
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_that_zookeeper_has_lost_keeps_its_index_table() {
    use coordination::tree::Node;

    let things = Things::indexed(|_| {}).await;
    let table = things.record().await.value;
    let id = things.serving().await.unwrap();
    let session = things.cluster.store.session();
    let store: &dyn coordination::Coordination = &*session;
    eventually("the index table is marked", async || {
        let index = registry::read_table(store, id).await.unwrap().unwrap();
        index.value.configured > 0
    })
    .await;
    let index = registry::read_table(store, id).await.unwrap().unwrap();
    let lost = [&table, &index.value]
        .into_iter()
        .flat_map(|it| [Node::Table(it.id), Node::Name(it.name.clone())])
        .map(|node| coordination::MultiOp::delete(node.path(), coordination::ANY_VERSION));
    store.multi(lost.collect()).await.unwrap();
    eventually("the index table is listed again", async || {
        registry::read_table(store, id).await.unwrap().is_some()
    })
    .await;
    let listed = things.record().await.value;
    assert_eq!(listed.features, table.features);
    assert!(listed.is_configured());
    things.until_index("by-g", &ENTRIES).await;
    assert_eq!(things.serving().await, Some(id));
}

/// Protects and tags the table, and then returns its record to the state before that.
async fn with_lost_settings(things: Things) -> (Things, Value) {
    let backup = things.record().await.value;
    let arn = things.describe().await["TableArn"].take();
    let tag = json!({"ResourceArn": arn, "Tags": [{"Key": "lost", "Value": ""}]});
    things.call("TagResource", tag).await;
    let protect = json!({"DeletionProtectionEnabled": true});
    things.call("UpdateTable", protect).await;
    let record = things.record().await;
    eventually("the nodes have the settings", async || {
        let nodes = things.cluster.describe_nodes(Some(backup.id)).await;
        let mut kept = nodes.iter().flat_map(|node| &node.settings);
        kept.any(|it| it.version == record.value.settings_version)
    })
    .await;
    registry::set_table_settings(&*things.cluster.store.session(), &record, backup)
        .await
        .unwrap();
    (things, arn)
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_that_zookeeper_has_forgotten_come_back_from_the_nodes() {
    let (things, _) = with_lost_settings(Things::start("", json!({})).await).await;
    eventually("the settings are back", async || {
        let settings = things.record().await.value.settings;
        settings.protected && settings.tags.contains_key("lost")
    })
    .await;
}

/// This controller looks for lost settings only once an hour.
#[tokio::test(flavor = "multi_thread")]
async fn requests_do_not_wait_for_the_controller_to_find_forgotten_settings() {
    for deletes in [true, false] {
        let cluster = Cluster::start(3).await;
        let router = cluster.router().await;
        let things = Things { cluster, router };
        things.create(TABLE, "", &json!({})).await;
        let (things, arn) = with_lost_settings(things).await;
        if deletes {
            things.refuses("DeleteTable", json!({}), "protected").await;
        } else {
            let tag = json!({"ResourceArn": arn, "Tags": [{"Key": "new", "Value": ""}]});
            things.call("TagResource", tag).await;
        }
        let settings = things.record().await.value.settings;
        assert!(settings.protected && settings.tags.contains_key("lost"));
        assert_eq!(settings.tags.contains_key("new"), !deletes);
    }
}
