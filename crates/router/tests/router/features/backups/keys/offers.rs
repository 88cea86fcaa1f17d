//! Lists, the status and the call agree on what needs a locked file.

use super::*;

const THIRD: &str = "p=a s=a v=third";

/// Whether a description of a history offers this time.
fn offers(description: &Value, time: &Value) -> bool {
    let windows = description["RestorableTimes"].as_array().unwrap();
    windows.iter().any(|it| {
        it["EarliestRestorableDateTime"].as_f64() <= time.as_f64()
            && time.as_f64() <= it["LatestRestorableDateTime"].as_f64()
    })
}

impl Site {
    /// Adds a key, and returns a time that has the item and needs that key.
    async fn rotate(&self, keys: &str, item: &str) -> Value {
        self.set_keys(keys);
        self.until_copied(keys.chars().last()).await;
        self.things.put(item).await;
        self.things.next_moment().await
    }

    async fn until_locked(&self, count: usize) {
        eventually("the gauge has the count", async || {
            self.things.router.router.metrics()().locked_backups == Some(count)
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_time_that_needs_a_missing_middle_key_is_not_offered_and_is_refused_at_the_call() {
    let site = Site::start("a").await;
    let things = &site.things;
    let first = site.begin_history().await;
    let second = site.rotate("ab", SECOND).await;
    let third = site.rotate("abc", THIRD).await;
    site.set_keys("ac");

    let described = things.call("DescribeContinuousBackups", json!({})).await;
    let recovery = &described["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"];
    let offered = [&first, &second, &third].map(|it| offers(recovery, it));
    assert_eq!(offered, [true, false, true], "{recovery}");
    assert!(recovery["EarliestRestorableDateTime"].as_f64() > second.as_f64());
    things
        .refuses("RestoreTableToPointInTime", at(&second), &needs('b'))
        .await;
    assert_eq!(site.restored(&first, "first").await, [FIRST]);
    assert_eq!(site.restored(&third, "third").await, [THIRD]);
    site.until_locked(1).await;
    site.until_said("Access to 1 locked backup or history")
        .await;

    site.set_keys("abc");
    site.until_locked(0).await;
    assert_eq!(site.restored(&second, "again").await, [SECOND]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_file_of_keys_restores_its_times_but_not_the_latest_and_says_what_it_has_passed() {
    let site = Site::start("a").await;
    let things = &site.things;
    let first = site.begin_history().await;
    let second = site.rotate("ab", SECOND).await;
    let latest = site.end_history().await;
    site.set_keys("a");

    let listed = things
        .listed(json!({"BackupType": "SYSTEM"}))
        .await
        .remove(0);
    assert_eq!(listed["BackupStatus"], "LOCKED");
    assert!(listed["LatestRestorableDateTime"].is_null());
    assert!(
        offers(&listed, &first) && !offers(&listed, &second),
        "{listed}"
    );
    for time in [Value::Null, second] {
        let request = merged(latest.clone(), &json!({"RestoreDateTime": time}));
        things
            .refuses("RestoreTableFromBackup", request, &needs('b'))
            .await;
    }
    let request = merged(latest, &json!({"RestoreDateTime": first}));
    let begun = things.call("RestoreTableFromBackup", request).await;
    let summary = &begun["TableDescription"]["RestoreSummary"];
    assert_eq!(summary["LaterStateLocked"], true);
    assert!(
        summary["WarningMessage"]
            .as_str()
            .unwrap()
            .contains("end.json")
    );
    assert_eq!(site.items_of("again").await, [FIRST]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plain_backup_is_locked_and_counted_until_it_is_accepted_or_deleted() {
    let site = Site::start("").await;
    let things = &site.things;
    let (first, second) = (site.back_up().await, site.back_up().await);
    assert_eq!(things.router.router.metrics()().locked_backups, None);
    site.set_keys("a");
    site.until_locked(2).await;
    site.until_said("accept_plain_until").await;
    assert_eq!(things.listed(json!({})).await[0]["BackupStatus"], "LOCKED");
    things.call("DeleteBackup", first).await;
    site.until_locked(1).await;

    let site = site
        .restart(async |it| it.accept_plain_until = Some(now_millis()))
        .await;
    site.things.until_available(&second).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_table_stays_in_the_catalogue_after_a_restore_of_an_older_state() {
    let site = Site::start("a").await;
    let backup = site.back_up().await;
    let lost = site.only_archive().await.id.table;
    site.set_keys("ab");
    site.until_catalogue_has('b').await;
    // The catalogue learns neither of the deletion, nor that ZooKeeper knows it.
    site.set_keys("a");
    site.until_said("lacks the active backup key").await;
    site.things.call("DeleteTable", json!({})).await;
    let session = site.things.cluster.store.session();
    session
        .delete(&Node::Catalogue.path(), ANY_VERSION)
        .await
        .unwrap();
    let request = merged(backup, &json!({"TargetTableName": TABLE}));
    eventually("the name is free", async || {
        site.things
            .attempt("RestoreTableFromBackup", request.clone())
            .await
            .is_ok()
    })
    .await;
    assert_eq!(site.items_of(TABLE).await, [FIRST]);

    site.set_keys("ab");
    let mut tables = std::collections::BTreeMap::new();
    eventually("the catalogue has the restored table", async || {
        tables = site.catalogue().await.unwrap().content.contents.tables;
        tables.keys().any(|it| *it != lost)
    })
    .await;
    assert!(tables.get(&lost).is_some_and(|it| it.is_lost), "{tables:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_of_an_older_backup_is_marked_if_only_the_newest_one_is_locked() {
    let site = Site::start("a").await;
    let things = &site.things;
    let older = site.back_up().await;
    site.set_keys("ab");
    site.until_catalogue_has('b').await;
    site.back_up().await;
    site.set_keys("abc");
    site.until_catalogue_has('c').await;
    things.call("DeleteTable", json!({})).await;
    eventually("the table is gone", async || {
        things.attempt("DescribeTable", json!({})).await.is_err()
    })
    .await;
    site.set_keys("ac");

    let request = merged(older, &json!({"TargetTableName": TABLE}));
    eventually("the name is free", async || {
        things
            .attempt("RestoreTableFromBackup", request.clone())
            .await
            .is_ok()
    })
    .await;
    let described = things.call("DescribeTable", json!({})).await;
    let summary = &described["Table"]["RestoreSummary"];
    assert_eq!(summary["LaterStateLocked"], true, "{summary}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_count_that_fails_leaves_the_gauge_without_a_value() {
    let site = Site::start("a").await;
    site.begin_history().await;
    site.end_history().await;
    site.until_locked(0).await;
    *site.store.unreadable.lock() = Some("archive.json".to_owned());
    site.set_keys("ab");
    eventually("the gauge has no value", async || {
        site.things.router.router.metrics()()
            .locked_backups
            .is_none()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_router_with_fewer_keys_than_that_of_the_call_warns_of_the_file_that_it_passes() {
    let site = Site::start("ca").await;
    site.begin_history().await;
    site.things.put(SECOND).await;
    site.things.next_moment().await;
    let latest = site.end_history().await;
    let folder = site.only_archive().await;
    let first = folder.copies().await.unwrap().first_change();
    let (name, _) = folder.change_files(first).await.unwrap().remove(0);
    let (mut header, changes) = folder.read_changes(&name).await.unwrap();
    header.origin = None;
    let writer = site.repository().with_encryption(Encryption {
        writing: backup::Writing::With(key('c')),
        ..Encryption::default()
    });
    let rival = writer.folder(folder.id);
    rival
        .write_changes(name.number, header, changes)
        .await
        .unwrap();

    // The first router can't load the copy.
    let mut copied = site.paths_with("/copies/").await.into_iter();
    *site.store.unreadable.lock() = copied.find(|it| !it.contains("manifest"));
    let begun = site.things.call("RestoreTableFromBackup", latest).await;
    let summary = &begun["TableDescription"]["RestoreSummary"];
    assert!(summary["WarningMessage"].is_null(), "{summary}");
    let store = Arc::clone(&site.store);
    let lose_key = async |options: &mut Options| {
        options.backup_keys.set(file("a"));
        *store.unreadable.lock() = None;
    };
    let site = site.restart(lose_key).await;
    assert_eq!(site.items_of("again").await, [SECOND]);
    let described = site
        .things
        .call("DescribeTable", json!({"TableName": "again"}))
        .await;
    let warning = described["Table"]["RestoreSummary"]["WarningMessage"].to_string();
    assert!(
        warning.contains("may have ended") && warning.contains(&needs('c')),
        "{warning}"
    );
}
