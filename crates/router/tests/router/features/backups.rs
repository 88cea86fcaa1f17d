//! Backups and restores, with a backup store in memory.

mod catalogue;
mod ends;
mod inherited;
mod keys;
mod large;
mod lost;
mod overdue;
mod periods;
mod retention;
mod schedules;
mod shares;
mod survivors;

use std::collections::BTreeSet;
use std::sync::Arc;

use backup::Store as _;
use coordination::tree::Node;
use coordination::{ANY_VERSION, MultiOp, registry};
use model::{Operation, Read};
use router::BackupTiming;

use super::*;
use crate::support::now_millis;
use crate::support::refusing::Refusing;
use crate::support::relay::Fate;

impl Things {
    /// The table has a local and a global index, and the item `g=1 l=1 p=a s=a`.
    async fn with_store(tune: fn(&mut Tuning)) -> (Self, Arc<Refusing>) {
        let store = Refusing::new();
        (Self::on_store(&store, tune).await, store)
    }

    async fn on_store(store: &Arc<Refusing>, tune: fn(&mut Tuning)) -> Self {
        Self::timed(store, tune, |_| {}).await
    }

    async fn timed(
        store: &Arc<Refusing>,
        tune: fn(&mut Tuning),
        time: fn(&mut BackupTiming),
    ) -> Self {
        let cluster = Cluster::tuned(3, tune).await;
        let mut options = cluster.options();
        options.backup_store = Some(store.clone());
        options.timing.relist_after = Duration::from_millis(100);
        let timing = &mut options.timing.backups;
        (timing.round_every, timing.busy_round_every) =
            (Duration::from_millis(200), Duration::from_millis(20));
        timing.file_bytes = 300;
        timing.check_every = Duration::from_millis(300);
        time(timing);
        let things = Self {
            router: Client::start(options).await,
            cluster,
        };
        let indexes = json!({
            "GlobalSecondaryIndexes": [index("by-g", "g", "", "ALL")],
            "LocalSecondaryIndexes": [index("by-l", "p", "l", "ALL")],
        });
        things.create(TABLE, "gl", &indexes).await;
        things.put("g=1 l=1 p=a s=a").await;
        things
    }

    /// Returns the request that names the backup.
    async fn begin_backup(&self) -> Value {
        let created = self
            .call("CreateBackup", json!({"BackupName": "nightly"}))
            .await;
        json!({"BackupArn": created["BackupDetails"]["BackupArn"]})
    }

    async fn until_available(&self, backup: &Value) {
        eventually("the backup is available", async || {
            let described = self.call("DescribeBackup", backup.clone()).await;
            described["BackupDescription"]["BackupDetails"]["BackupStatus"] == "AVAILABLE"
        })
        .await;
    }

    async fn set_recovery(&self, is_on: bool) {
        let wanted =
            json!({"PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": is_on}});
        self.call("UpdateContinuousBackups", wanted).await;
    }

    async fn latest(&self) -> Value {
        let described = self.call("DescribeContinuousBackups", json!({})).await;
        let recovery = &described["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"];
        recovery["LatestRestorableDateTime"].clone()
    }

    /// Waits until all confirmed writes are restorable. Returns a time that has none of the later
    /// ones.
    async fn next_moment(&self) -> Value {
        let (now, mut latest) = (now_millis() as f64 / 1000.0, Value::Null);
        eventually("a later time is restorable", async || {
            latest = self.latest().await;
            latest.as_f64() > Some(now + 0.005)
        })
        .await;
        latest
    }

    /// Restores to a new table, and returns its items. Its indexes must have the same.
    async fn restored(&self, mut request: Value, target: &str) -> Vec<String> {
        let operation = if request["BackupArn"].is_null() {
            "RestoreTableToPointInTime"
        } else {
            "RestoreTableFromBackup"
        };
        (request["SourceTableName"], request["TargetTableName"]) = (TABLE.into(), target.into());
        self.call(operation, request).await;
        self.until_active(target).await;
        self.cluster.until_applied().await;
        let mut found = Vec::new();
        for index in [None, Some("by-g"), Some("by-l")] {
            let scan = json!({"TableName": target, "IndexName": index});
            let mut items = self.read("Scan", scan).await.unwrap();
            items.sort();
            found.push(items);
        }
        assert!(found.iter().all(|items| *items == found[0]), "{found:?}");
        found.remove(0)
    }

    async fn listed(&self, request: Value) -> Vec<Value> {
        let page = self.call("ListBackups", request).await;
        page["BackupSummaries"].as_array().unwrap().clone()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_has_the_writes_before_its_call_and_keeps_its_table_until_it_is_complete() {
    let (things, store) = Things::with_store(|_| {}).await;
    let mut items: Vec<_> = ('a'..='t').map(|p| format!("g=1 l=1 p={p} s=a")).collect();
    for item in &items {
        things.put(item).await;
    }
    store.refuse(Some("copies"));
    let backup = things.begin_backup().await;
    for p in 'a'..='z' {
        things.put(&format!("g=2 l=2 p={p} s=a")).await;
    }
    things
        .call("DeleteItem", json!({"Key": item("p=t s=a")}))
        .await;
    things
        .refuses(
            "DeleteTable",
            json!({}),
            "a backup of table things is running",
        )
        .await;
    let restore = merged(backup.clone(), &json!({"TargetTableName": TABLE}));
    things
        .refuses(
            "RestoreTableFromBackup",
            restore.clone(),
            "still being created",
        )
        .await;

    store.refuse(None);
    things.until_available(&backup).await;
    things
        .refuses(
            "RestoreTableFromBackup",
            restore,
            "Table already exists: things",
        )
        .await;
    things.call("DeleteTable", json!({})).await;
    items.sort();
    assert_eq!(things.restored(backup, "again").await, items);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_and_its_index_have_all_items_of_shards_that_need_several_commands() {
    let things = Things::timed(&Refusing::new(), |_| {}, |it| it.file_bytes = 700_000).await;
    let large = "v".repeat(30_000);
    let mut items: Vec<_> = (100..200)
        .map(|p| format!("g={p} l=1 p={p} s=a v={large}"))
        .collect();
    futures::future::join_all(items.iter().map(|it| things.put(it))).await;
    let backup = things.begin_backup().await;
    things.until_available(&backup).await;
    items.insert(0, "g=1 l=1 p=a s=a".to_owned());
    let restored = things.restored(backup, "again").await;
    assert!(restored == items, "{} items", restored.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_are_listed_in_pages_and_a_deleted_one_leaves_nothing() {
    let (things, store) = Things::with_store(|_| {}).await;
    let complete = things.begin_backup().await;
    things.until_available(&complete).await;
    store.refuse(Some("copies"));
    let running = things.begin_backup().await;
    let first = things.call("ListBackups", json!({"Limit": 1})).await;
    assert_eq!(first["LastEvaluatedBackupArn"], complete["BackupArn"]);
    let rest = things
        .listed(json!({"ExclusiveStartBackupArn": complete["BackupArn"]}))
        .await;
    assert_eq!(
        (rest.len(), &rest[0]["BackupStatus"]),
        (1, &json!("CREATING"))
    );
    for backup in [complete, running] {
        things.call("DeleteBackup", backup.clone()).await;
        things
            .refuses("DeleteBackup", backup, "Backup not found")
            .await;
    }
    things.call("DeleteTable", json!({})).await;
    eventually("the files are gone", async || {
        store.list("", "").await.unwrap().iter().all(|file| {
            ["clock", "/mark-", "catalogue.json"]
                .iter()
                .any(|it| file.path.contains(it))
        })
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_file_fails_the_restore_and_its_table_never_serves() {
    let (things, store) = Things::with_store(|_| {}).await;
    let backup = things.begin_backup().await;
    things.until_available(&backup).await;
    let mut files = store.list("", "").await.unwrap().into_iter();
    let path = files.find(|file| file.path.contains(".gz")).unwrap().path;
    store.put(&path, "other".into()).await.unwrap();
    things
        .call(
            "RestoreTableFromBackup",
            merged(backup, &json!({"TargetTableName": "again"})),
        )
        .await;
    let again = json!({"TableName": "again"});
    eventually("the restore has failed", async || {
        let table = &things.call("DescribeTable", again.clone()).await["Table"];
        assert_eq!(table["TableStatus"], "CREATING");
        table["RestoreSummary"]["FailureMessage"]
            .as_str()
            .is_some_and(|it| it.contains(&path))
    })
    .await;
    things.refuses("Scan", again.clone(), "not found").await;
    things.call("DeleteTable", again).await;
}

#[tokio::test]
async fn no_backup_is_deleted_while_a_table_that_may_use_it_is_damaged() {
    let (things, _store) = Things::with_store(|_| {}).await;
    let backup = things.begin_backup().await;
    things.until_available(&backup).await;
    let other = things.router.create("other", 1).await.unwrap();
    let path = format!("/tables/{}", other.summary.unwrap().id);
    let session = things.cluster.store.session();
    let store: &dyn coordination::Coordination = &*session;
    let damaged = store.set(&path, "garbage".into(), coordination::ANY_VERSION);
    damaged.await.unwrap();
    let metrics = things.router.router.metrics();
    eventually("the damage is noticed", async || {
        metrics().damaged_tables == 1
    })
    .await;
    let deleted = things.attempt("DeleteBackup", backup).await;
    let refusal = deleted.expect_err("the backup is deleted");
    assert!(refusal.contains("znode is damaged"), "{refusal}");
}

#[cfg(feature = "mutants")]
#[test]
fn deleting_a_backup_beside_a_damaged_table_is_noticed() {
    mutants::assert_noticed(
        mutants::Mutant("DamagedTableUsesNoBackup"),
        no_backup_is_deleted_while_a_table_that_may_use_it_is_damaged,
        "the backup is deleted",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_is_restored_to_its_past_also_after_its_deletion() {
    let (things, store) = Things::with_store(|_| {}).await;
    let at = |time: &Value| json!({"SourceTableName": TABLE, "TargetTableName": "again", "RestoreDateTime": time});
    things
        .refuses("RestoreTableToPointInTime", at(&json!(1)), "is not enabled")
        .await;
    things.set_recovery(true).await;
    let first = things.next_moment().await;
    things.put("g=2 l=2 p=a s=a").await;
    assert_eq!(
        things.restored(at(&first), "first").await,
        ["g=1 l=1 p=a s=a"]
    );
    let described = things.call("DescribeContinuousBackups", json!({})).await;
    let recovery = &described["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"];
    let second = recovery["EarliestRestorableDateTime"]
        .as_f64()
        .unwrap()
        .floor();
    assert_eq!(
        things.restored(at(&json!(second)), "earliest").await,
        ["g=1 l=1 p=a s=a"]
    );
    for time in [1, now_millis() / 1000 + 3600] {
        things
            .refuses(
                "RestoreTableToPointInTime",
                at(&json!(time)),
                "can be restored to times from",
            )
            .await;
    }

    store.refuse(Some("changes"));
    things.put("g=3 l=3 p=a s=a").await;
    things
        .refuses("DeleteTable", json!({}), "turn point-in-time restore off")
        .await;
    store.refuse(None);
    things.call("DeleteTable", json!({})).await;
    eventually("the table is gone", async || {
        things.attempt("DescribeTable", json!({})).await.is_err()
    })
    .await;
    let system = things.listed(json!({"BackupType": "SYSTEM"})).await;
    assert_eq!(system[0]["BackupName"], "things$DeletedTableBackup");
    assert_eq!(
        things
            .restored(json!({"UseLatestRestorableTime": true}), TABLE)
            .await,
        ["g=3 l=3 p=a s=a"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn ttl_waits_for_the_store_so_that_the_history_stays_whole() {
    let (things, store) = Things::with_store(expiry::little_space).await;
    things.put_wave().await;
    things.set_recovery(true).await;
    things.next_moment().await;
    store.refuse(Some(""));
    things.enable_ttl().await;
    things.until_ttl_waits_for("its backups").await;
    let during = json!({"RestoreDateTime": now_millis() as f64 / 1000.0, "SourceTableName": TABLE, "TargetTableName": "during"});
    store.refuse(None);
    eventually("the items are gone", async || {
        things.is_wave_deleted().await
    })
    .await;
    things.next_moment().await;
    // A time in a gap would be refused.
    things.call("RestoreTableToPointInTime", during).await;
    things.until_active("during").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_go_on_without_the_store_and_an_archive_that_breaks_is_followed_by_another() {
    let (things, store) = Things::with_store(|tuning| tuning.change_log_bytes = 1).await;
    things
        .change_index("", json!({"Delete": {"IndexName": "by-g"}}))
        .await;
    things.set_recovery(true).await;
    let first = things.next_moment().await;
    store.refuse(Some(""));
    let (session, name) = (things.cluster.store.session(), TABLE.parse().unwrap());
    let record = async || {
        registry::find_table(&*session, &name)
            .await
            .unwrap()
            .unwrap()
            .value
    };
    let broken = record().await.features.backups.continuous();
    things.put("l=2 p=a s=a").await;
    eventually("the controller reports the store", async || {
        let report = session.get(&Node::Backups.path()).await.unwrap();
        report.is_some_and(|it| String::from_utf8_lossy(&it.data).contains("it is full"))
    })
    .await;
    store.refuse(None);
    eventually("another archive begins", async || {
        record().await.features.backups.continuous() != broken
    })
    .await;
    for (time, target, expected) in [
        (things.next_moment().await, "later", "l=2 p=a s=a"),
        (first, "first", "g=1 l=1 p=a s=a"),
    ] {
        let request =
            json!({"SourceTableName": TABLE, "TargetTableName": target, "RestoreDateTime": time});
        things.call("RestoreTableToPointInTime", request).await;
        things.until_active(target).await;
        things.cluster.until_applied().await;
        assert_eq!(
            things
                .read("Scan", json!({"TableName": target}))
                .await
                .unwrap(),
            [expected]
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_history_that_breaks_before_its_first_copy_continues_the_gap() {
    let (things, store) = Things::with_store(|tuning| tuning.change_log_bytes = 1).await;
    things
        .change_index("", json!({"Delete": {"IndexName": "by-g"}}))
        .await;
    things.set_recovery(true).await;
    things.next_moment().await;
    store.refuse(Some("copies"));
    let repository = large::repository(&store);
    let mut gaps = Vec::new();
    let mut count = 0;
    eventually("two histories have followed a broken one", async || {
        count += 1;
        things.put(&format!("l={count} p=a s=a")).await;
        gaps.clear();
        for id in repository.archives(|_, _| true).await.unwrap() {
            gaps.extend(repository.folder(id).required_info().await.unwrap().gap);
        }
        gaps.len() > 1
    })
    .await;
    assert_eq!(gaps[0].after_millis, gaps[1].after_millis);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_that_zookeeper_has_lost_keeps_its_archive() {
    let (things, _store) = Things::with_store(|_| {}).await;
    things.set_recovery(true).await;
    let first = things.next_moment().await;
    let (session, name) = (things.cluster.store.session(), TABLE.parse().unwrap());
    let table = registry::find_table(&*session, &name)
        .await
        .unwrap()
        .unwrap()
        .value;
    let lost = [Node::Table(table.id), Node::Name(table.name)];
    session
        .multi(
            lost.map(|node| MultiOp::delete(node.path(), ANY_VERSION))
                .into(),
        )
        .await
        .unwrap();
    eventually("the table is listed again", async || {
        let found = registry::find_table(&*session, &name).await.unwrap();
        found.is_some_and(|it| it.value.features.backups == table.features.backups)
    })
    .await;
    assert_eq!(
        things
            .restored(json!({"RestoreDateTime": first}), "first")
            .await,
        ["g=1 l=1 p=a s=a"]
    );

    things.set_recovery(false).await;
    let system = things.listed(json!({"BackupType": "ALL"})).await;
    assert_eq!(
        (system.len(), &system[0]["EndReason"]),
        (1, &json!("TURNED_OFF"))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn another_cluster_spares_a_live_history_and_lists_a_damaged_one_which_can_begin_again() {
    let (things, store) = Things::with_store(|_| {}).await;
    things.set_recovery(true).await;
    things.next_moment().await;
    let other = Things::on_store(&store, |_| {}).await;
    let history = async || {
        other
            .listed(json!({"BackupType": "SYSTEM"}))
            .await
            .remove(0)
    };
    let live = history().await;
    other
        .refuses(
            "DeleteBackup",
            json!({"BackupArn": live["BackupArn"]}),
            "may still write",
        )
        .await;

    let path = format!("{}/archive.json", live["ArchivePath"].as_str().unwrap());
    store.delete(std::slice::from_ref(&path)).await.unwrap();
    let damaged = history().await;
    assert_eq!(damaged["TableName"], TABLE);
    assert!(damaged["FailureMessage"].as_str().unwrap().contains(&path));
    things.set_recovery(true).await;
    things.next_moment().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_cancelled_although_the_store_has_lost_it() {
    let (things, store) = Things::with_store(|_| {}).await;
    store.refuse(Some("copies"));
    let backup = things.begin_backup().await;
    let mut files = store.list("", "").await.unwrap();
    files.retain(|it| !it.path.contains("/mark-"));
    store
        .delete(&files.into_iter().map(|it| it.path).collect::<Vec<_>>())
        .await
        .unwrap();
    things
        .refuses(
            "DeleteTable",
            json!({}),
            backup["BackupArn"].as_str().unwrap(),
        )
        .await;
    things
        .refuses("DeleteBackup", backup, "Backup not found")
        .await;
    things.call("DeleteTable", json!({})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn routers_with_another_backup_store_or_none_are_named() {
    let (things, store) = Things::with_store(|_| {}).await;
    let mut routers = Vec::new();
    for given in [
        Some((store, "file:///a")),
        Some((Refusing::new(), "file:///a")),
        None,
    ] {
        let mut options = things.cluster.options();
        options.timing.announce_every = Duration::from_millis(20);
        if let Some((store, url)) = given {
            options.backup_store = Some(store);
            options.backup_store_url = Some(url.to_owned());
        }
        routers.push(Client::start(options).await);
    }
    let are_named = async |expected: [bool; 3]| {
        let notices = things.router.status().await.unwrap().notices.concat();
        routers.iter().zip(expected).all(|(it, expected)| {
            let signs = [
                notices.contains(&format!("Router {}:", it.router.address())),
                it.router.trouble()().concat().contains("backup store"),
                it.router.metrics()().has_backup_store_trouble,
            ];
            signs == [expected; 3]
        })
    };
    eventually("the URLs differ", async || {
        are_named([false, false, true]).await
    })
    .await;
    things.begin_backup().await;
    eventually("the stores differ", async || {
        are_named([false, true, true]).await
    })
    .await;

    let (session, path) = (things.cluster.store.session(), Node::BackupStore.path());
    let record = async || session.get(&path).await.unwrap().map(|it| it.data);
    let lost = record().await;
    session.delete(&path, ANY_VERSION).await.unwrap();
    eventually("ZooKeeper has the mark again", async || {
        record().await == lost
    })
    .await;
}

#[tokio::test]
async fn no_time_is_offered_whose_changes_could_not_be_read() {
    let (things, _store) = Things::with_store(|_| {}).await;
    things.set_recovery(true).await;
    things.next_moment().await;
    let rounds = Arc::new(locks::Mutex::new(BTreeSet::new()));
    let seen = Arc::clone(&rounds);
    things.cluster.relay.rule(move |_, operation| {
        seen.lock().extend(closing_time(operation));
        match operation {
            Operation::Read(Read::ChangeLog { .. }) => Fate::Spoil,
            _ => Fate::Pass,
        }
    });
    things.put("g=2 l=2 p=a s=a").await;
    let written = now_millis() + 1;
    eventually("a round after the write has ended", async || {
        rounds.lock().range(written + 1..).count() > 1
    })
    .await;
    assert!(things.latest().await.as_f64().unwrap() < (written as f64 + 0.5) / 1000.0);
}

fn closing_time(operation: &Operation) -> Option<u64> {
    let Operation::Command(command) = operation else {
        return None;
    };
    match &**command {
        model::Command::Upkeep(upkeep) => match **upkeep {
            model::Upkeep::CloseRound { time, .. } => Some(time.millis()),
            _ => None,
        },
        _ => None,
    }
}

#[tokio::test]
async fn a_cluster_collects_only_its_own_garbage() {
    let (lost, store) = Things::with_store(|_| {}).await;
    lost.set_recovery(true).await;
    lost.next_moment().await;
    lost.router.router.shutdown().await;
    let archives = async || {
        let files = store
            .list("", "")
            .await
            .unwrap()
            .into_iter()
            .map(|it| it.path);
        files
            .filter(|it| it.ends_with("archive.json"))
            .collect::<Vec<_>>()
    };
    let history = archives().await;
    let hurry = |timing: &mut BackupTiming| {
        (timing.day, timing.collect_every) = (Duration::from_millis(10), Duration::from_millis(50));
    };
    let things = Things::timed(&store, |_| {}, hurry).await;
    things.set_recovery(true).await;
    things.set_recovery(false).await;
    eventually("its own, younger history is gone", async || {
        archives().await.iter().all(|it| history.contains(it))
    })
    .await;
    assert_eq!(archives().await, history);
}

#[tokio::test]
async fn archives_follow_two_generations_of_splits_in_one_round() {
    let (store, long) = (Refusing::new(), Duration::from_secs(60));
    let rarely = |timing: &mut BackupTiming| {
        (timing.round_every, timing.file_bytes) = (Duration::from_hours(1), 1 << 20);
    };
    let things = Things::timed(&store, |_| {}, rarely).await;
    things.set_recovery(true).await;
    eventually("the first copy is complete", async || {
        !things.latest().await.is_null()
    })
    .await;
    store.refuse(Some("copies"));
    let backup = things.begin_backup().await;
    let items = |value: u32| {
        ('a'..='t')
            .map(|p| format!("g={value} l=1 p={p} s=a"))
            .collect::<Vec<_>>()
    };
    for (shard, at) in [(0, Some(1 << 61)), (4097, Some(1 << 62))] {
        for item in items(shard) {
            things.put(&item).await;
        }
        eventually("the shard splits", async || {
            let table = TABLE.to_owned();
            let split = api::v1::SplitShardRequest { table, shard, at };
            let _ = things.router.operator().split_shard(split).await;
            let shards = things.router.describe(TABLE, false).await.unwrap().shards;
            shards.iter().all(|it| it.index != shard)
        })
        .await;
    }
    for item in items(2) {
        things.put(&item).await;
    }
    store.refuse(None);
    things.until_available(&backup).await;
    things.call("DeleteTable", json!({})).await;

    let repository = backup::Repository::new(store, environment::Offload::Inline, long);
    let archives = repository.archives(|_, _| true).await.unwrap();
    assert_eq!(archives.len(), 2, "no archive has begun again");
    for folder in archives.into_iter().map(|id| repository.folder(id)) {
        for (name, _) in folder.change_files(0).await.unwrap() {
            let (header, changes) = folder.read_changes(&name).await.unwrap();
            assert!(
                changes
                    .iter()
                    .all(|it| header.before.contains_key(&it.source))
            );
        }
    }
    let latest = json!({"UseLatestRestorableTime": true});
    assert_eq!(things.restored(latest, "latest").await, items(2));
    assert_eq!(things.restored(backup, "first").await, ["g=1 l=1 p=a s=a"]);
}

/// A mutant is active on one thread, so these tests run their routers on it.
#[cfg(feature = "mutants")]
#[test]
fn mistakes_that_cost_a_history_are_noticed() {
    use mutants::{Mutant, assert_noticed};
    assert_noticed(
        Mutant("ResolvedDespiteUnread"),
        no_time_is_offered_whose_changes_could_not_be_read,
        "things.latest()",
    );
    assert_noticed(
        Mutant("SourceEntersWithChanges"),
        archives_follow_two_generations_of_splits_in_one_round,
        "header.before",
    );
    assert_noticed(
        Mutant("GcOfAllClusters"),
        a_cluster_collects_only_its_own_garbage,
        "left: []",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_waits_for_the_store_until_its_last_writes_are_given_up() {
    let (things, store) = Things::with_store(|_| {}).await;
    things.set_recovery(true).await;
    store.refuse(Some("end.json"));
    things.call("DeleteTable", json!({})).await;
    eventually("the status names the way out", async || {
        format!("{:?}", things.router.status().await).contains("backup disable things")
    })
    .await;
    assert_eq!(things.describe().await["TableStatus"], "DELETING");
    things.set_recovery(false).await;
    eventually("the table is gone", async || {
        things.attempt("DescribeTable", json!({})).await.is_err()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_archive_reads_a_shard_while_it_waits_for_another() {
    let (things, _store) = Things::with_store(|_| {}).await;
    things.set_recovery(true).await;
    things.next_moment().await;
    let relay = &things.cluster.relay;
    let is_read = |it: &Operation| matches!(it, Operation::Read(Read::ChangeLog { .. }));
    relay.rule(move |_, it| if is_read(it) { Fate::Spoil } else { Fate::Pass });
    let items: Vec<_> = ('a'..='t').map(|p| format!("g=1 l=1 p={p} s=a")).collect();
    for item in &items {
        things.put(item).await;
    }
    // A read that waits is sent to further replicas. So concurrent ones alternate within a round.
    let order = Arc::new(locks::Mutex::new(Vec::new()));
    let seen = Arc::clone(&order);
    relay.rule(move |shard, it| {
        if closing_time(it).is_some() {
            seen.lock().push(None);
        } else if is_read(it) {
            seen.lock().push(Some(shard));
            return Fate::Hold;
        }
        Fate::Pass
    });
    eventually("the reads overlap", async || {
        let mut order = order.lock().clone();
        order.dedup();
        order.split(Option::is_none).any(|round| round.len() > 2)
    })
    .await;
    relay.pass_all();
    let moment = json!({"RestoreDateTime": things.next_moment().await});
    assert_eq!(things.restored(moment, "restored").await, items);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_router_that_starts_does_not_take_the_age_of_an_archive_for_its_lag() {
    let (things, _store) = Things::with_store(|_| {}).await;
    things.set_recovery(true).await;
    let mut options = things.cluster.options();
    options.timing.backups.check_every = Duration::from_hours(1);
    let second = Client::start(options).await;
    let lag = || {
        second.router.metrics()()
            .backups
            .first()
            .map(|it| it.lag_millis)
    };
    eventually("it knows the table", async || lag().is_some()).await;
    assert_eq!(lag(), Some(None));
    eventually("it has read the reports", async || {
        second.status().await.is_ok() && lag().flatten().is_some()
    })
    .await;
}
