//! Which backups and histories may have deleted data, and until when.

use api::v1::{ArchiveEnd, ListBackupEndsRequest};

use super::schedules::scheduling_router;
use super::*;

const DAY: u64 = 86_400_000;

async fn ends(router: &Client, before_millis: u64, after: &str) -> Result<Vec<ArchiveEnd>, String> {
    let mut archives = Vec::new();
    let mut next = Some(after.to_owned());
    while let Some(after) = next {
        let request = ListBackupEndsRequest {
            before_millis,
            after,
        };
        let page = router.operator().list_backup_ends(request).await;
        let page = page.map_err(|it| it.message().to_owned())?.into_inner();
        archives.extend(page.archives);
        next = Some(page.next).filter(|it| !it.is_empty());
    }
    Ok(archives)
}

/// The whole days from now until its end.
fn days_left(archive: &ArchiveEnd) -> Option<u64> {
    Some((archive.end_millis? + DAY / 2 - now_millis()) / DAY)
}

#[tokio::test(flavor = "multi_thread")]
async fn each_archive_from_before_the_time_has_its_end_also_after_its_table_is_deleted() {
    let cluster = Cluster::start(3).await;
    let store = Refusing::new();
    let router = scheduling_router(&cluster, &store, 30 * DAY).await;
    let things = Things { cluster, router };
    let before_all = now_millis() - 5000;
    things.create(TABLE, "", &json!({})).await;
    things.until_backed_up(TABLE).await;
    let backup = things.begin_backup().await;
    things.until_available(&backup).await;
    things.set_recovery(true).await;
    things.next_moment().await;
    let router = &things.router;
    assert_eq!(ends(router, before_all, "").await.unwrap(), []);

    let time = now_millis() + 5000;
    let all = ends(router, time, "").await.unwrap();
    let [scheduled, manual, history] = &all[..] else {
        panic!("{all:?}");
    };
    assert!(all.iter().all(|it| it.own && it.table_exists), "{all:?}");
    assert_eq!(days_left(scheduled), Some(30));
    assert!(manual.stays && manual.name == "nightly", "{manual:?}");
    assert_eq!(backup["BackupArn"], manual.arn);
    // A week until the next copy, the period, and the extra day.
    assert_eq!(days_left(history), Some(7 + 35 + 1));
    assert_eq!(history.freed_by, "new-history");
    let rest = ends(router, time, &manual.path).await.unwrap();
    assert!(rest.len() == 1 && rest[0].path == history.path, "{rest:?}");

    router.drop_table(TABLE).await.unwrap();
    let mut all = Vec::new();
    eventually("the history ends after its period", async || {
        all = ends(router, time, "").await.unwrap();
        days_left(&all[2]) == Some(35 + 1)
    })
    .await;
    assert!(all[0].stays && all[1].stays, "{all:?}");
    assert!(all.iter().all(|it| it.table == TABLE && !it.table_exists));

    // A store that takes no writes deletes nothing.
    store.refuse(Some("clock"));
    let history = ends(router, time, "").await.unwrap().remove(2);
    assert!(history.reason.contains("nothing expires"), "{history:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retention_clock_that_is_behind_delays_the_ends() {
    let cluster = Cluster::start(3).await;
    let mut options = shares::with_store(cluster.options(), &Refusing::new());
    let store = backup::MemoryStore::new(|| now_millis() - 10 * DAY);
    options.backup_store = Some(Arc::new(store));
    options.backup_policy.every_millis = Some(10_000 * DAY);
    options.backup_policy.keep_millis = Some(30 * DAY);
    let router = Client::start(options).await;
    let things = Things { cluster, router };
    things.create(TABLE, "", &json!({})).await;
    things.until_backed_up(TABLE).await;
    let all = ends(&things.router, u64::MAX, "").await.unwrap();
    assert_eq!(days_left(&all[0]), Some(40));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_cluster_without_a_store_has_an_empty_list_without_reading_one() {
    let cluster = Cluster::start(3).await;
    let without_store = cluster.router().await;
    assert_eq!(ends(&without_store, u64::MAX, "").await.unwrap(), []);

    let store = Refusing::new();
    let router = scheduling_router(&cluster, &store, DAY).await;
    let things = Things { cluster, router };
    things.create(TABLE, "", &json!({})).await;
    things.until_backed_up(TABLE).await;
    let wrong = scheduling_router(&things.cluster, &Refusing::new(), DAY).await;
    *store.unreadable.lock() = Some("archive.json".to_owned());
    for (router, expected) in [
        (&without_store, "has no backup store"),
        (&wrong, "lacks this cluster's file"),
        (&things.router, "its disk fails"),
    ] {
        eventually(expected, async || {
            let listed = ends(router, u64::MAX, "").await;
            listed.is_err_and(|it| it.contains(expected))
        })
        .await;
    }
}
