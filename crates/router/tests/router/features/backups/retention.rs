//! What the removal of old files must spare.

use std::sync::atomic::{AtomicU64, Ordering};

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
