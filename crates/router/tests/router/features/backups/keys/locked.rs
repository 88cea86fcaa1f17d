//! A missing key or a later format is no damage.

use super::*;

const LATER_FORMAT: &str = r#"{"format":99}"#;

impl Site {
    async fn content(&self, path: &str) -> bytes::Bytes {
        self.store.get(path, 0..u64::MAX).await.unwrap().unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_router_without_the_active_key_writes_nothing_gives_up_its_work_and_is_named() {
    let site = Site::start("a").await;
    site.begin_history().await;
    let site = site
        .restart(async |it| _ = it.backup_keys.set(file("")))
        .await;
    let things = &site.things;
    let archive = site.only_archive().await.id.to_string();
    let before = site.paths_with(&archive).await;
    things.put(SECOND).await;
    let lacks = format!("lacks the active backup key {}", id('a'));
    things
        .refuses("CreateBackup", json!({"BackupName": "nightly"}), &lacks)
        .await;
    site.until_said(&needs('a')).await;
    assert_eq!(site.paths_with(&archive).await, before);

    let (other, its_keys) = site.add_router("a").await;
    things.until_owner(&other).await;
    things.until_status_shows_the_present().await;
    site.set_keys("a");
    its_keys.set(file(""));
    things.until_owner(&things.router).await;
    eventually("the other router is named", async || {
        let notices = things.router.status().await.unwrap().notices;
        notices
            .iter()
            .any(|it| it.contains(&address(&other)) && it.contains(&lacks))
    })
    .await;
    let time = things.next_moment().await;
    assert_eq!(site.restored(&time, "again").await, [SECOND]);
}

#[tokio::test(flavor = "multi_thread")]
async fn archives_whose_key_is_lost_are_listed_and_can_be_deleted() {
    let site = Site::start("a").await;
    let things = &site.things;
    let backup = site.back_up().await;
    site.begin_history().await;
    site.set_keys("");
    let listed = things.listed(json!({})).await.remove(0);
    assert_eq!(listed["BackupName"], "nightly");
    assert_eq!(listed["BackupStatus"], "LOCKED");
    let restore = merged(backup.clone(), &json!({"TargetTableName": "again"}));
    things
        .refuses("RestoreTableFromBackup", restore, &needs('a'))
        .await;
    things.call("DeleteBackup", backup).await;
    eventually("the files are gone", async || {
        site.paths_with(listed["ArchivePath"].as_str().unwrap())
            .await
            .is_empty()
    })
    .await;
    things.set_recovery(false).await;
    things.call("DeleteTable", json!({})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_operator_replaces_a_lost_key_and_then_the_history_goes_on() {
    let site = Site::start("a").await;
    let things = &site.things;
    let old = site.begin_history().await;
    site.until_catalogue_has('a').await;
    things.put(SECOND).await;
    things.next_moment().await;
    site.set_keys("c");
    site.until_said("without the active key").await;
    assert_eq!(site.encryption().await.active_key, id('a').to_string());

    set_encryption(&things.router, true).await;
    site.until_copied(Some('c')).await;
    site.until_catalogue_has('c').await;
    let new = things.next_moment().await;
    assert_eq!(site.restored(&new, "later").await, [SECOND]);
    things
        .refuses("RestoreTableToPointInTime", at(&old), &needs('a'))
        .await;
    site.set_keys("ac");
    assert_eq!(site.restored(&old, "again").await, [FIRST]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_restore_waits_for_a_missing_key_and_marks_nothing() {
    let site = Site::start("a").await;
    let things = &site.things;
    let backup = site.back_up().await;
    site.set_keys("ab");
    site.until_key('b').await;
    *site.store.unreadable.lock() = Some(".enc".to_owned());
    let restore = merged(backup, &json!({"TargetTableName": "again"}));
    things.call("RestoreTableFromBackup", restore).await;
    site.set_keys("b");
    site.until_said(&needs('a')).await;
    let router = address(&things.router);
    site.until_said(&format!("its restore waits: for router {router}, the file"))
        .await;

    *site.store.unreadable.lock() = None;
    site.set_keys("ab");
    assert_eq!(site.items_of("again").await, [FIRST]);
    assert!(site.paths_with("suspect").await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_format_ends_no_history() {
    let mut site = Site::start("").await;
    let first = site.begin_history().await;
    for name in ["archive.json", "manifest.json"] {
        let path = site.paths_with(name).await.remove(0);
        let original = site.content(&path).await;
        site.store.write(&path, LATER_FORMAT).await;
        // Without its index, a new router reads each manifest.
        let store = Arc::clone(&site.store);
        let index = format!("{}/copies.json", site.only_archive().await.id);
        site = site
            .restart(async |_| store.delete(&[index]).await.unwrap())
            .await;
        site.until_said(&format!("{name} in the backup store has format 99"))
            .await;
        assert_eq!(site.content(&path).await, LATER_FORMAT);
        site.store.write(&path, original).await;
        site.things.next_moment().await;
    }
    assert_eq!(site.only_archive().await.end().await.unwrap(), None);
    assert_eq!(site.restored(&first, "again").await, [FIRST]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_locked_catalogue_stays_and_is_reported_while_backups_go_on() {
    let site = Site::start("a").await;
    site.back_up().await;
    site.until_catalogue_has('a').await;
    let cluster = site.only_archive().await.id.cluster;
    let mut foreign = site.catalogue().await.unwrap().content;
    foreign.id = "unknown".to_owned();
    let writer = site.repository().with_encryption(Encryption {
        writing: backup::Writing::With(key('c')),
        ..Encryption::default()
    });
    let replace = async |_: &mut Options| writer.write_catalogue(cluster, foreign).await.unwrap();
    let site = site.restart(replace).await;
    site.until_said(&needs('c')).await;
    site.back_up().await;
    assert_eq!(site.catalogue().await.unwrap().key, Some(id('c')));

    let mut survey = json!({"TableName": null, "Survey": {"ClusterId": cluster}});
    site.things
        .refuses("ListBackups", survey.clone(), &needs('c'))
        .await;
    survey["Survey"]["WithDeleted"] = true.into();
    let page = site.things.call("ListBackups", survey).await;
    assert_eq!(page["Survey"]["Cluster"]["IsLocked"], true);
    assert_eq!(page["Survey"]["Tables"].as_array().unwrap().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_clean_up_looks_again_as_soon_as_the_keys_change() {
    let site = Site::start("a").await;
    site.back_up().await;
    site.set_keys("ab");
    site.until_catalogue_has('b').await;
    // Clean-ups are minutes apart. The table's row in the status needs a history.
    site.begin_history().await;
    site.set_keys("b");
    site.until_said("its old files stay").await;
    site.set_keys("ab");
    eventually("the notice ends", async || {
        !site.says("its old files stay").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_locked_file_from_before_the_newest_copy_hides_no_loss_after_it() {
    let site = Site::start("a").await;
    site.begin_history().await;
    site.set_keys("ab");
    site.until_copied(Some('b')).await;
    let (folder, store) = (site.only_archive().await, Arc::clone(&site.store));
    site.things.put(SECOND).await;
    // After the next round, the shard has settled the write.
    site.things.next_moment().await;
    site.things.next_moment().await;
    let lose = async |options: &mut Options| {
        options.backup_keys.set(file("b"));
        let files = folder.change_files(0).await.unwrap().into_iter();
        let newer = files.filter(|(name, _)| name.key == Some(id('b')));
        store
            .delete(&newer.map(|(_, it)| it.path).collect::<Vec<_>>())
            .await
            .unwrap();
    };
    let _site = site.restart(lose).await;
    eventually("the history has ended", async || {
        folder.end().await.unwrap().is_some()
    })
    .await;
}

/// It runs on one thread, for its mutant.
#[tokio::test]
async fn a_damaged_catalogue_stays_and_the_status_names_the_tables_that_may_be_lost() {
    let site = Site::start("a").await;
    site.back_up().await;
    site.until_catalogue_has('a').await;
    let path = backup::catalogue::path(site.only_archive().await.id.cluster);
    // Without a catalogue, a deleted table looks like a lost one.
    site.things.call("DeleteTable", json!({})).await;
    eventually("the table is gone", async || {
        site.things
            .attempt("DescribeTable", json!({}))
            .await
            .is_err()
    })
    .await;
    let store = Arc::clone(&site.store);
    let site = site.restart(async |_| store.write(&path, "{").await).await;
    eventually("the status names the cure", async || {
        assert_eq!(site.content(&path).await, "{", "the catalogue is replaced");
        site.says(&format!("backup delete --path {path}")).await
    })
    .await;
    let named = format!("either lost or deleted: {TABLE}.");
    site.until_said(&named).await;

    let request = v1::DeleteBackupFilesRequest {
        path,
        ..v1::DeleteBackupFilesRequest::default()
    };
    let mut operator = site.things.router.operator();
    operator.delete_backup_files(request).await.unwrap();
    site.until_catalogue_has('a').await;
    eventually("the notice ends", async || !site.says(&named).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_catalogue_stays_if_zookeeper_may_have_lost_triggers() {
    let site = Site::start("a").await;
    site.back_up().await;
    site.until_catalogue_has('a').await;
    let path = backup::catalogue::path(site.only_archive().await.id.cluster);
    let store = Arc::clone(&site.store);
    let session = site.things.cluster.store.session();
    let lose_both = async |_: &mut _| {
        store.write(&path, "{").await;
        let record = Node::Catalogue.path();
        session.delete(&record, ANY_VERSION).await.unwrap();
    };
    let site = site.restart(lose_both).await;
    site.until_said("create the triggers that are missing")
        .await;
    assert_eq!(site.content(&path).await, "{");
}

#[cfg(feature = "mutants")]
#[test]
fn a_replaced_catalogue_is_noticed() {
    mutants::assert_noticed(
        mutants::Mutant("DamagedCatalogueReplaced"),
        a_damaged_catalogue_stays_and_the_status_names_the_tables_that_may_be_lost,
        "the catalogue is replaced",
    );
}
