//! The backups that a cluster makes by itself.

use std::sync::atomic::Ordering;

use router::BackupPolicy;

use super::*;

/// No test sees the end of such a slot.
const AGES: u64 = 1 << 42;

/// A router that backs each table up once, and keeps no histories.
pub(super) async fn scheduling_router(
    cluster: &Cluster,
    store: &Arc<Refusing>,
    keep_millis: u64,
) -> Client {
    let mut options = shares::with_store(cluster.options(), store);
    options.backup_policy = BackupPolicy {
        recovery_days: None,
        every_millis: Some(AGES),
        keep_millis: Some(keep_millis),
    };
    Client::start(options).await
}

impl Things {
    /// Waits until a table has a complete backup, and returns its summary.
    pub(super) async fn until_backed_up(&self, table: &str) -> Value {
        let mut found = None;
        eventually("the table has a complete backup", async || {
            let listed = self.listed(json!({"TableName": table})).await;
            found = listed
                .into_iter()
                .find(|it| it["BackupStatus"] == "AVAILABLE");
            found.is_some()
        })
        .await;
        found.unwrap()
    }

    /// Replaces the router by one with a policy.
    async fn with_policy(self, store: Arc<dyn backup::Store>) -> Self {
        self.with_keep(store, Some(AGES)).await
    }

    async fn with_keep(self, store: Arc<dyn backup::Store>, keep_millis: Option<u64>) -> Self {
        self.router.router.shutdown().await;
        let mut options = self.cluster.options();
        options.backup_store = Some(store);
        options.backup_policy = BackupPolicy {
            recovery_days: Some(3),
            every_millis: Some(AGES),
            keep_millis,
        };
        options.timing.backups.round_every = Duration::from_millis(500);
        options.timing.backups.check_every = Duration::from_millis(50);
        let router = Client::start(options).await;
        Self { router, ..self }
    }

    async fn until_rows(&self, expected: &[(&str, u32, &str)]) {
        eventually(&format!("the status has {expected:?}"), async || {
            let rows = self.router.status().await.unwrap().backups;
            let rows = rows.iter().map(|it| {
                (
                    &*it.table,
                    it.recovery_days,
                    it.trouble.split(';').next().unwrap(),
                )
            });
            rows.eq(expected.iter().copied())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn all_tables_get_one_backup_of_one_time_and_recovery_unless_it_was_declined() {
    let things = Things::start("", json!({})).await;
    things.set_recovery(false).await;
    assert!(!things.describe().await.to_string().contains("Declined"));
    things.create("others", "", &json!({})).await;
    // By this store's clock, the router's is behind.
    let store = Arc::new(backup::MemoryStore::new(|| AGES));
    let things = things.with_policy(store.clone()).await;
    let listed = async |things: &Things, count| {
        let mut all = Vec::new();
        eventually("each table has one backup", async || {
            all = things.listed(json!({"TableName": null})).await;
            all.retain(|it| it["BackupStatus"] == "AVAILABLE");
            all.len() == count
        })
        .await;
        all
    };
    let first = listed(&things, 2).await;
    assert_eq!(
        first[0]["BackupCreationDateTime"],
        first[1]["BackupCreationDateTime"]
    );
    assert_eq!(first[0]["BackupExpiryDateTime"], (2 * AGES) as f64 / 1000.0);

    let things = things.with_policy(store).await;
    let arn = &things.listed(json!({})).await[0]["BackupArn"];
    things
        .call(
            "RestoreTableFromBackup",
            json!({"BackupArn": arn, "TargetTableName": "again"}),
        )
        .await;
    things
        .until_rows(&[("again", 3, ""), ("others", 3, ""), (TABLE, 0, "")])
        .await;
    let all = listed(&things, 3).await;
    assert!(all.iter().any(|it| it["TableName"] == "again"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_that_does_not_end_is_reported_and_does_not_keep_its_table() {
    let (things, store) = Things::with_store(|_| {}).await;
    things.set_recovery(false).await;
    store.refuse(Some("copies"));
    let things = things.with_policy(store).await;
    things
        .until_rows(&[(
            TABLE,
            0,
            "not protected, because it has no scheduled backup",
        )])
        .await;
    eventually("the backup runs", async || {
        !things.listed(json!({})).await.is_empty()
    })
    .await;
    things.call("DeleteTable", json!({})).await;
    eventually("the backup has failed", async || {
        things.listed(json!({})).await[0]["FailureMessage"] == "its table was deleted"
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_shows_the_expiry_by_the_present_keep_unless_the_recorded_one_is_later() {
    let (mut things, store) = Things::with_store(|_| {}).await;
    let day = 86_400_000;
    for (keep, expected) in [
        (Some(30), Some(30)),
        (Some(365), Some(365)),
        (None, None),
        (Some(1), Some(30)),
    ] {
        things = things
            .with_keep(store.clone(), keep.map(|it| it * day))
            .await;
        eventually(&format!("it stays for {expected:?} days"), async || {
            things
                .listed(json!({}))
                .await
                .first()
                .is_some_and(|backup| {
                    let made = backup["BackupCreationDateTime"].as_f64().unwrap();
                    let expiry = backup["BackupExpiryDateTime"].as_f64();
                    expiry.map(|it| ((it - made) / 86_400.0).round() as u64) == expected
                })
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_router_that_loses_the_schedule_during_its_first_write_adds_no_second_backup() {
    let cluster = Cluster::start(3).await;
    let slow_mount = Refusing::new();
    slow_mount.writes_wait.store(true, Ordering::SeqCst);
    let router = scheduling_router(&cluster, &slow_mount, AGES).await;
    let mut things = Things { cluster, router };
    things.create(TABLE, "", &json!({})).await;
    eventually("the first router has decided on a backup", async || {
        slow_mount.waited.load(Ordering::SeqCst) > 0
    })
    .await;

    // The mark gives the schedule to the router that can read it.
    let second = scheduling_router(&things.cluster, &slow_mount.another_mount(), AGES).await;
    eventually("the store has a mark", async || {
        let request = api::v1::AdoptBackupStoreRequest {};
        second.operator().adopt_backup_store(request).await.is_ok()
    })
    .await;
    let first = std::mem::replace(&mut things.router, second);
    things.until_backed_up(TABLE).await;
    let second = std::mem::replace(&mut things.router, first);
    second.router.shutdown().await;

    slow_mount.writes_wait.store(false, Ordering::SeqCst);
    things.create("later", "", &json!({})).await;
    things.until_backed_up("later").await;
    assert_eq!(things.listed(json!({})).await.len(), 1);
}
