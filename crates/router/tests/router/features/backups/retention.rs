//! What the removal of old files must spare.

use std::sync::atomic::{AtomicU64, Ordering};

use model::{Command, Upkeep};
use router::BackupPolicy;

use super::*;
use crate::features::held_names::free;

#[tokio::test]
async fn the_history_of_a_table_that_may_return_outlasts_its_period() {
    let store_millis = Arc::new(AtomicU64::new(0));
    let read = Arc::clone(&store_millis);
    let store = Arc::new(backup::MemoryStore::new(move || {
        read.load(Ordering::SeqCst)
    }));
    let cluster = Cluster::tuned(3, |_| {}).await;
    let mut options = cluster.options();
    options.backup_store = Some(store.clone());
    options.timing.relist_after = Duration::from_hours(1);
    options.timing.backups.round_every = Duration::from_millis(200);
    options.timing.backups.collect_every = Duration::from_millis(50);
    let router = Client::start(options).await;
    let things = Things { cluster, router };
    things.create(TABLE, "", &json!({})).await;
    things.set_recovery(true).await;
    things.next_moment().await;
    let repository = backup::Repository::new(
        store.clone(),
        environment::Offload::Inline,
        Duration::from_secs(60),
    );
    let (id, _) = repository.tables().await.unwrap()[0];
    let until_catalogued = async |is_lost: bool| {
        eventually("the catalogue has the table", async || {
            let catalogue = repository.catalogue(id).await.unwrap();
            catalogue.is_some_and(|it| it.contents.tables.values().any(|it| it.is_lost == is_lost))
        })
        .await;
    };
    until_catalogued(false).await;

    let (session, name) = (things.cluster.store.session(), TABLE.parse().unwrap());
    let table = registry::find_table(&*session, &name).await.unwrap();
    let lost = [Node::Table(table.unwrap().value.id), Node::Name(name)];
    let lost = lost.map(|node| MultiOp::delete(node.path(), ANY_VERSION));
    session.multi(lost.into()).await.unwrap();
    eventually("the name is held", async || {
        things.router.status().await.unwrap().held_names == [TABLE]
    })
    .await;

    let date_of = async |end: &str| {
        let files = store.list("", "").await.unwrap();
        let file = files.iter().find(|it| it.path.ends_with(end));
        file.map(|it| it.modified_millis)
    };
    for days in [100, 200, 300, 400, 500] {
        if days == 300 {
            until_catalogued(true).await;
            free(&things.router, TABLE).await.unwrap();
        }
        let millis = days * 86_400_000;
        store_millis.store(millis, Ordering::SeqCst);
        eventually("another clean-up begins", async || {
            assert!(date_of("archive.json").await.is_some(), "it was purged");
            date_of("clock/now").await == Some(millis)
        })
        .await;
    }
}

#[cfg(feature = "mutants")]
#[test]
fn the_purge_of_a_lost_tables_history_is_noticed() {
    mutants::assert_noticed(
        mutants::Mutant("GcOfLostTable"),
        the_history_of_a_table_that_may_return_outlasts_its_period,
        "it was purged",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_backup_stays_while_a_restore_reads_it() {
    // Nothing expires while the store's clock stands still.
    let latest_millis = Arc::new(AtomicU64::new(now_millis()));
    let read = Arc::clone(&latest_millis);
    let store = backup::MemoryStore::new(move || now_millis().min(read.load(Ordering::SeqCst)));
    let cluster = Cluster::start(3).await;
    let mut options = cluster.options();
    options.backup_store = Some(Arc::new(store));
    options.backup_policy = BackupPolicy {
        recovery_days: None,
        every_millis: Some(1000),
        keep_millis: Some(1000),
    };
    options.timing.backups.round_every = Duration::from_millis(200);
    let router = Client::start(options).await;
    let things = Things { cluster, router };
    things.create(TABLE, "", &json!({})).await;
    things.put("p=a s=a").await;
    let written = (now_millis() + 1000) as f64 / 1000.0;
    let arns = async || {
        let mut listed = things.listed(json!({"TimeRangeLowerBound": written})).await;
        listed.retain(|it| it["BackupStatus"] == "AVAILABLE");
        let arns = listed.into_iter().map(|it| it["BackupArn"].clone());
        arns.collect::<Vec<_>>()
    };
    eventually("two backups exist", async || arns().await.len() > 1).await;
    let first = arns().await;

    let is_load =
        |it: &Command| matches!(it, Command::Upkeep(it) if matches!(**it, Upkeep::Load { .. }));
    let loads = things.cluster.relay.record(is_load, Fate::Hold);
    let restore = json!({"BackupArn": first[0], "TargetTableName": "again"});
    things.call("RestoreTableFromBackup", restore).await;
    eventually("the restore waits", async || !loads.lock().is_empty()).await;
    latest_millis.store(u64::MAX, Ordering::SeqCst);
    eventually("the newer one expires", async || {
        !arns().await.contains(&first[1])
    })
    .await;
    assert!(arns().await.contains(&first[0]));

    things.cluster.relay.pass_all();
    things.until_active("again").await;
    let scan = json!({"TableName": "again", "ConsistentRead": true});
    assert_eq!(things.read("Scan", scan).await.unwrap(), ["p=a s=a"]);
    eventually("it expires too", async || !arns().await.contains(&first[0])).await;
}
