//! A restored bank always sums up, even after crashes and after the loss of the whole cluster.

mod bank;
#[path = "../../../objects/tests/stores/contract.rs"]
mod contract;
pub(crate) mod garage;

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use serde_json::{Value, json};

use self::bank::{Bank, TABLES, Transfers, now_millis};
use self::garage::Garage;
use crate::support::{
    Cluster, ClusterOptions, Scale, ZooKeeper, assert_settled, eventually, metrics_of,
};

const WITHIN: Duration = Duration::from_secs(60);

/// What routers need to reach a backup store.
pub(crate) struct Place {
    pub(crate) url: String,
    pub(crate) variables: Vec<(String, String)>,
}

async fn prepare() -> Cluster {
    let options = ClusterOptions::new(0, 0).session_timeout("3s");
    options.prepare().await
}

/// Starts a new cluster on a store.
async fn start(cluster: &mut Cluster, place: &Place) -> Bank {
    for _ in 0..3 {
        cluster.add_node(&[]);
    }
    let store = format!("--backup-store={}", place.url);
    for _ in 0..2 {
        cluster.add_router(&[&store, "--default-shards=2"]);
    }
    restart_routers(cluster, &place.variables).await;
    Bank::new(cluster)
}

async fn restart_routers(cluster: &mut Cluster, variables: &[(String, String)]) {
    for router in &mut cluster.routers {
        if router.is_running() {
            router.terminate().await;
        }
        for (name, value) in variables {
            router.set_variable(name, value);
        }
    }
    cluster.start_all().await;
}

/// Leaves nothing but the backup store.
async fn destroy(cluster: &mut Cluster) {
    cluster.routers.clear();
    cluster.nodes.clear();
    cluster.zookeeper = ZooKeeper::start().await;
    fs::remove_dir_all(cluster.directory.path().join(&cluster.chroot)).unwrap();
}

/// Opens the bank, and waits until both tables can be restored.
async fn open_with_archives(bank: &Bank) {
    bank.open().await;
    for table in TABLES {
        let on = json!({
            "TableName": table,
            "PointInTimeRecoverySpecification": { "PointInTimeRecoveryEnabled": true },
        });
        bank.until("UpdateContinuousBackups", &on, |_| true).await;
    }
    for table in TABLES {
        let is_restorable = |answer: &Value| answer.to_string().contains("LatestRestorable");
        let request = json!({ "TableName": table });
        bank.until("DescribeContinuousBackups", &request, is_restorable)
            .await;
    }
}

/// Backs up both tables at one time, and returns the ARNs.
async fn create_backups(bank: &Bank) -> [Value; 2] {
    let request =
        json!({ "TableName": TABLES[0], "OtherTableNames": [TABLES[1]], "BackupName": "both" });
    let created = bank.ok("CreateBackup", &request).await;
    [&created["BackupDetails"], &created["OtherBackupDetails"][0]].map(|it| it["BackupArn"].clone())
}

/// Restores both tables to a time, and returns the number of transfers in them.
async fn transfers_at(bank: &Bank, millis: u64) -> usize {
    let time = millis as f64 / 1000.0;
    let requests = TABLES.map(|table| json!({ "SourceTableName": table, "RestoreDateTime": time }));
    bank.audit("RestoreTableToPointInTime", requests).await
}

/// Waits until router `asked` says that the table is restorable up to `millis`, and names a running
/// router for it.
async fn router_of_first_table(cluster: &Cluster, asked: usize, millis: u64) -> usize {
    let tables = cluster.tables(asked);
    eventually("a router writes the archive", WITHIN, || async {
        let status = tables.status().await.map_err(|error| error.to_string())?;
        let row = status.backups.first();
        let row = row.filter(|it| it.restorable_millis >= millis && !it.router.is_empty());
        let mut routers = cluster.routers.iter();
        row.and_then(|row| {
            routers.position(|it| it.is_running() && it.address().ends_with(&row.router))
        })
        .ok_or(format!("{:?}", status.backups))
    })
    .await
}

async fn survive_crashes_and_a_total_loss(
    cluster: &mut Cluster,
    place: &Place,
    crashes: usize,
    moments: usize,
) {
    let bank = start(cluster, place).await;
    open_with_archives(&bank).await;
    let transfers = Transfers::start(cluster);
    transfers.wait_for_more().await;
    let before_backup = transfers.count();
    let on_demand = create_backups(&bank).await;
    for crash in 0..crashes {
        let before_crash = now_millis();
        let router = router_of_first_table(cluster, 0, 0).await;
        cluster.routers[router].kill();
        let survivor = 1 - router;
        transfers.wait_for_more().await;
        cluster.nodes[crash % 3].kill();
        transfers.wait_for_more().await;
        let next = router_of_first_table(cluster, survivor, before_crash).await;
        assert_eq!(next, survivor);
        cluster.start_all().await;
        transfers.wait_for_more().await;
    }
    let confirmed = transfers.stop().await;
    for arn in &on_demand {
        let is_complete = |answer: &Value| {
            answer["BackupDescription"]["BackupDetails"]["BackupStatus"] == "AVAILABLE"
        };
        let request = json!({ "BackupArn": arn });
        bank.until("DescribeBackup", &request, is_complete).await;
    }

    // A transfer's timestamp can be a little ahead of the clock.
    let end = now_millis() + 100;
    assert!(transfers_at(&bank, end).await >= confirmed.len());
    let parts = confirmed.chunks_exact(confirmed.len() / moments);
    let times = parts
        .take(moments)
        .map(|part| rand::random_range(part[0]..=part[part.len() - 1]));
    let restores = stream::iter(times).map(async |time| {
        let found = transfers_at(&bank, time).await;
        let least = confirmed.partition_point(|at| at + 100 < time);
        assert!(found >= least, "{found} transfers at {time}, not {least}");
        found
    });
    let found: Vec<_> = restores.buffered(5).collect().await;
    let different: BTreeSet<_> = found.iter().collect();
    assert!(
        found.is_sorted() && different.len() > moments / 2,
        "{found:?}"
    );
    assert_settled(cluster, &TABLES).await;

    destroy(cluster).await;
    let bank = start(cluster, place).await;
    let requests = on_demand.map(|arn| json!({ "BackupArn": arn }));
    let found = bank.audit("RestoreTableFromBackup", requests).await;
    assert!((before_backup..confirmed.len()).contains(&found), "{found}");
    let listed = bank
        .until("ListBackups", &json!({ "BackupType": "SYSTEM" }), |_| true)
        .await;
    let requests = TABLES.map(|table| {
        let mut all = listed["BackupSummaries"].as_array().unwrap().iter();
        let found = all.find(|backup| backup["TableName"] == table);
        json!({ "BackupArn": found.unwrap()["BackupArn"], "RestoreDateTime": end as f64 / 1000.0 })
    });
    assert!(bank.audit("RestoreTableFromBackup", requests).await >= confirmed.len());
}

/// Waits until `status` and the metrics of all routers show this trouble, or none.
async fn wait_for_trouble(cluster: &Cluster, words: Option<&str>) {
    eventually(&format!("{words:?} shows"), WITHIN, || async {
        let status = cluster.cli().run(&["status"]).await.stdout;
        let is_shown = match words {
            Some(words) => {
                status.contains("2 tables with BACKUP TROUBLE") && status.contains(words)
            }
            None => status.contains("s ago") && !status.contains("BACKUP TROUBLE"),
        };
        is_shown.then_some(()).ok_or(status)?;
        let tables = words.map_or(0, |_| TABLES.len());
        let samples = [
            format!("minidynamo_backup_troubled_tables{{part=\"router\"}} {tables}\n"),
            "minidynamo_backup_lag_seconds{part=\"router\",table=\"savings\"} ".to_owned(),
        ];
        for router in &cluster.routers {
            let metrics = metrics_of(router).await;
            let has_all = samples.iter().all(|sample| metrics.contains(sample));
            has_all.then_some(()).ok_or(format!("no {samples:?}"))?;
        }
        Ok::<_, String>(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bank_is_restored_from_a_directory() {
    let mut cluster = prepare().await;
    let directory = cluster.directory.path().join("backups");
    fs::create_dir(&directory).unwrap();
    let place = Place {
        url: format!("file://{}", directory.display()),
        variables: Vec::new(),
    };
    let crashes = Scale::from_environment().count(1, 12);
    survive_crashes_and_a_total_loss(&mut cluster, &place, crashes, 20).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bank_is_restored_from_s3_whose_failures_hold_up_no_write() {
    if !Garage::is_installed() {
        return;
    }
    let mut cluster = prepare().await;
    let mut garage = Garage::start(&cluster.directory).await;
    garage.check_contract().await;
    let (place, scale) = (garage.place(), Scale::from_environment());
    let (crashes, moments) = (scale.count(1, 6), scale.count(3, 20));
    survive_crashes_and_a_total_loss(&mut cluster, &place, crashes, moments).await;

    let bank = Bank::new(&cluster);
    open_with_archives(&bank).await;
    let transfers = Transfers::start(&cluster);
    restart_routers(&mut cluster, &garage.wrong_keys()).await;
    wait_for_trouble(&cluster, Some("refuses our keys")).await;
    transfers.wait_for_more().await;
    garage.process.kill();
    restart_routers(&mut cluster, &place.variables).await;
    wait_for_trouble(&cluster, Some("can't be reached")).await;
    transfers.wait_for_more().await;
    let confirmed = transfers.stop().await;
    garage.process.spawn();
    wait_for_trouble(&cluster, None).await;
    assert!(transfers_at(&bank, now_millis()).await >= confirmed.len());
}
