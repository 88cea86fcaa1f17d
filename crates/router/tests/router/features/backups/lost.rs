//! The backups of a table whose name is held.

use super::*;
use crate::features::held_names::{free, lose};

#[tokio::test(flavor = "multi_thread")]
async fn a_held_name_takes_no_restore_and_keeps_its_history() {
    let (things, store) = Things::with_store(|_| {}).await;
    things.set_recovery(true).await;
    things.next_moment().await;
    let backup = things.begin_backup().await;
    things.until_available(&backup).await;
    let Things { cluster, router } = things;
    router.router.shutdown().await;
    lose(&cluster, TABLE).await;
    let archives = async || {
        let files = store.list("", "").await.unwrap();
        let paths = files.into_iter().map(|it| it.path);
        paths
            .filter(|it| it.ends_with("archive.json"))
            .collect::<Vec<_>>()
    };
    let kept = archives().await;

    // For this router, the history has expired. It lists no table again.
    let mut options = cluster.options();
    options.backup_store = Some(store.clone());
    options.timing.backups.day = Duration::from_millis(10);
    options.timing.backups.round_every = Duration::from_millis(20);
    options.timing.backups.collect_every = Duration::from_millis(20);
    let router = Client::start(options).await;
    let things = Things { cluster, router };
    things.create("others", "", &json!({})).await;
    let assert_clean_up_spares_it = async || {
        for is_on in [true, false] {
            let recovery = json!({"PointInTimeRecoveryEnabled": is_on});
            let request =
                json!({"TableName": "others", "PointInTimeRecoverySpecification": recovery});
            things.call("UpdateContinuousBackups", request).await;
            eventually("a younger history comes and goes", async || {
                archives().await.iter().any(|it| !kept.contains(it)) == is_on
            })
            .await;
        }
        assert_eq!(archives().await, kept);
    };
    assert_clean_up_spares_it().await;

    let restore = merged(backup, &json!({"TargetTableName": TABLE}));
    things
        .refuses("RestoreTableFromBackup", restore.clone(), "may return")
        .await;

    // Once the name is free, only the catalogue could tell the loss from a deletion.
    let (folder, _) = kept[0].split_once('/').unwrap();
    store.refuse(Some("catalogue"));
    store.write(&format!("{folder}/catalogue.json"), "{").await;
    free(&things.router, TABLE).await.unwrap();
    assert_clean_up_spares_it().await;
    things.call("RestoreTableFromBackup", restore).await;
}
