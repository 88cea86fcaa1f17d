//! The catalogue in the backup store, and the files of a clone beside it.

use std::sync::atomic::Ordering;

use backup::catalogue::Catalogue;
use coordination::records::Record as _;
use model::{ArchiveId, ClusterId, TableId};

use super::large::repository;
use super::*;

/// A cluster whose table has one backup.
struct Site {
    things: Things,
    store: Arc<Refusing>,
    backup: ArchiveId,
}

impl Site {
    async fn start(time: fn(&mut BackupTiming)) -> Self {
        let store = Refusing::new();
        let things = Things::timed(&store, |_| {}, time).await;
        things.until_available(&things.begin_backup().await).await;
        let backup = repository(&store).archives(|_, _| true).await.unwrap()[0];
        let site = Self {
            things,
            store,
            backup,
        };
        site.until(|it| {
            it.contents
                .tables
                .values()
                .any(|it| it.value.features.version > backup.number)
        })
        .await;
        site
    }

    async fn until(&self, holds: impl Fn(&Catalogue) -> bool) -> Catalogue {
        let mut found = None;
        eventually("the catalogue is as expected", async || {
            found = repository(&self.store)
                .catalogue(self.backup.cluster)
                .await
                .unwrap();
            found.as_ref().is_some_and(&holds)
        })
        .await;
        found.unwrap()
    }

    /// Another cluster on the same store, which asks about this one.
    async fn with_new_cluster(&self) -> Self {
        let store = self.store.another_mount();
        Self {
            things: Things::on_store(&store, |_| {}).await,
            store,
            backup: self.backup,
        }
    }

    async fn survey(&self, request: Value) -> Vec<Value> {
        let mut request = merged(json!({"ClusterId": self.backup.cluster}), &request);
        let mut tables = Vec::new();
        loop {
            let list = json!({"TableName": null, "Survey": request});
            let page = &self.things.call("ListBackups", list).await["Survey"];
            tables.extend_from_slice(page["Tables"].as_array().unwrap());
            if page["Last"].is_null() {
                return tables;
            }
            request["After"] = page["Last"].clone();
        }
    }

    async fn copy_backup(&self, to: ArchiveId) {
        let from = self.backup.to_string();
        for file in self.store.list(&from, "").await.unwrap() {
            let content = self
                .store
                .get(&file.path, 0..file.bytes)
                .await
                .unwrap()
                .unwrap();
            self.store
                .put(&file.path.replace(&from, &to.to_string()), content)
                .await
                .unwrap();
        }
    }

    /// Adds a backup with this number to the cluster's first folder, as a clone would.
    async fn add_clones_backup(&self, number: u64) {
        let foreign = ArchiveId {
            number,
            ..self.backup
        };
        self.copy_backup(foreign).await;
        let folder = repository(&self.store).folder(foreign);
        let mut info = folder.required_info().await.unwrap();
        info.table.features.sections.clear();
        backup::stamps::add(&mut info.table.features, number, 7);
        folder.write_info(&info).await.unwrap();
    }

    /// Waits until the cluster has a catalogue under a new id.
    async fn until_forked(&self) -> ClusterId {
        let list = json!({"TableName": null, "Survey": {"ClusterId": self.backup.cluster}});
        let mut id = Value::Null;
        eventually("the cluster has a new id", async || {
            id = self.things.call("ListBackups", list.clone()).await["Survey"]["Cluster"]["Forks"]
                [0]
            .clone();
            id.is_string()
        })
        .await;
        serde_json::from_value(id).unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_does_not_wait_for_the_catalogue_and_is_told_from_a_loss() {
    for loses_data in [false, true] {
        let site = Site::start(|_| {}).await;
        site.store.refuse(Some("catalogue"));
        site.things.call("DeleteTable", json!({})).await;
        if loses_data {
            let session = site.things.cluster.store.session();
            let path = Node::Catalogue.path();
            session.delete(&path, ANY_VERSION).await.unwrap();
            // An attempt from before the loss has ended by then.
            eventually("the router tries again", async || {
                session.get(&path).await.unwrap().is_some()
            })
            .await;
        }
        site.store.refuse(None);
        site.until(|it| it.contents.tables.values().all(|it| it.is_lost))
            .await;
        let expected = if loses_data { "LOST" } else { "DELETED" };
        eventually(expected, async || {
            site.survey(json!({})).await[0]["Standing"] == expected
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_survey_reads_a_deleted_table_at_most_once() {
    let site = Site::start(|it| it.round_every = Duration::from_hours(1)).await;
    for table in (0..250).map(TableId) {
        site.copy_backup(ArchiveId {
            table,
            ..site.backup
        })
        .await;
    }
    site.things.call("DeleteTable", json!({})).await;
    site.until(|it| it.contents.deleted.len() == 251).await;
    for (with_deleted, most_reads) in [(false, 0), (true, 251)] {
        site.store.read_archives.store(0, Ordering::SeqCst);
        assert_eq!(
            site.survey(json!({"WithDeleted": with_deleted}))
                .await
                .len(),
            251
        );
        assert!(site.store.read_archives.load(Ordering::SeqCst) <= most_reads);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clones_backup_is_not_offered_and_makes_the_cluster_take_a_new_id() {
    let site = Site::start(|_| {}).await;
    site.add_clones_backup(site.backup.number + 2).await;
    let own = site.things.begin_backup().await;
    site.things.until_available(&own).await;
    let cluster = site.until_forked().await;
    let offered = &site.survey(json!({})).await[0]["Backups"];
    assert_eq!(offered.as_array().unwrap().len(), 1, "{offered}");
    assert_eq!(offered[0]["ArchivePath"], site.backup.to_string());

    // Now two clusters have a backup with this ARN.
    site.copy_backup(ArchiveId {
        cluster,
        ..site.backup
    })
    .await;
    for asked in [None, Some(site.backup.cluster)] {
        let request = json!({"BackupArn": offered[0]["BackupArn"], "ClusterId": asked});
        let described = site.things.call("DescribeBackup", request).await;
        assert_eq!(
            described["BackupDescription"]["BackupDetails"]["ClusterId"],
            json!(asked.unwrap_or(cluster))
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_catalogue_is_replaced_and_a_clones_is_left_alone() {
    let site = Site::start(|_| {}).await;
    let repository = repository(&site.store);
    let mut other = site.until(|_| true).await;
    other.id = "unknown".to_owned();
    other.contents.tables.clear();
    other.number -= 1;
    repository
        .write_catalogue(site.backup.cluster, other.clone())
        .await
        .unwrap();
    other.number = site.until(|it| it.contents.tables.len() == 1).await.number + 1;
    repository
        .write_catalogue(site.backup.cluster, other.clone())
        .await
        .unwrap();
    let own = repository
        .catalogue(site.until_forked().await)
        .await
        .unwrap();
    assert_eq!(own.unwrap().contents.tables.len(), 1);
    assert_eq!(site.until(|_| true).await, other);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_has_left_its_id_is_restored_from_its_old_backup_with_its_own_settings() {
    let site = Site::start(|_| {}).await;
    let mut clones = site.until(|_| true).await;
    let protect = json!({"DeletionProtectionEnabled": true});
    site.things.call("UpdateTable", protect).await;
    let own = site.until(|it| it.contents != clones.contents).await;
    clones.id = "unknown".to_owned();
    clones.number = own.number + 1000;
    repository(&site.store)
        .write_catalogue(site.backup.cluster, clones)
        .await
        .unwrap();
    let cluster = site.until_forked().await;

    let new = site.with_new_cluster().await;
    let offered = &new.survey(json!({"ClusterId": cluster})).await[0]["Backups"][0];
    assert_eq!(offered["ArchivePath"], site.backup.to_string());
    let restore = json!({
        "BackupArn": offered["BackupArn"],
        "ClusterId": cluster,
        "RestoreSettings": "ALL",
    });
    assert_eq!(new.things.restored(restore, "again").await.len(), 1);
    let describe = json!({"TableName": "again"});
    let table = &new.things.call("DescribeTable", describe).await["Table"];
    assert_eq!(table["DeletionProtectionEnabled"], true);

    let trouble = async || new.survey(json!({"ClusterId": cluster})).await[0]["Trouble"].take();
    site.add_clones_backup(now_millis() | 1).await;
    assert_eq!(trouble().await, Value::Null);
    let newer = ArchiveId {
        number: site.backup.number + 2,
        ..site.backup
    };
    site.copy_backup(newer).await;
    site.store
        .write(&format!("{newer}/archive.json"), "{")
        .await;
    assert!(trouble().await.to_string().contains("former id"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_from_a_cluster_that_does_not_know_the_catalogue_is_doubtful_until_that_lists_it()
{
    let site = Site::start(|_| {}).await;
    site.store.refuse(Some("catalogue"));
    let session = site.things.cluster.store.session();
    let path = Node::Catalogue.path();
    session.delete(&path, ANY_VERSION).await.unwrap();
    let backup = site.things.begin_backup().await;
    site.things.until_available(&backup).await;

    let new = site.with_new_cluster().await;
    let table = new.survey(json!({})).await.remove(0);
    assert_eq!(table["Backups"][0]["ArchivePath"], site.backup.to_string());
    let trouble = table["Trouble"].as_str().unwrap();
    assert!(trouble.starts_with("a copy of the cluster"), "{trouble}");

    site.store.refuse(None);
    eventually("the backup is offered", async || {
        let table = new.survey(json!({})).await.remove(0);
        table["Trouble"].is_null() && table["Backups"][0]["ArchivePath"] != site.backup.to_string()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_survey_names_what_it_cannot_read_and_goes_on() {
    let site = Site::start(|_| {}).await;
    site.store.refuse(Some("catalogue"));
    let new = site.with_new_cluster().await;
    let [damaged, unreadable] = [1, 2].map(|table| ArchiveId {
        table: TableId(table),
        ..site.backup
    });
    site.copy_backup(damaged).await;
    site.copy_backup(unreadable).await;
    let catalogue = format!("{}/catalogue.json", site.backup.cluster);
    site.store.write(&catalogue, "{").await;
    site.store
        .write(&format!("{damaged}/archive.json"), "{")
        .await;
    *new.store.unreadable.lock() = Some(unreadable.to_string());

    let list = json!({"TableName": null, "Survey": {"ClusterId": site.backup.cluster}});
    let cluster = &new.things.call("ListBackups", list).await["Survey"]["Cluster"];
    assert!(cluster["Damage"].is_string(), "{cluster}");
    let tables = new.survey(json!({})).await;
    let trouble = |index: usize| tables[index]["Trouble"].to_string();
    assert!(trouble(0).contains("archive.json"), "{tables:?}");
    assert!(trouble(1).contains("its disk fails"), "{tables:?}");
    assert_eq!(trouble(2), "null");
    assert_eq!(tables[2]["Backups"][0]["BackupStatus"], "AVAILABLE");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clones_backup_with_the_same_number_does_not_end_a_new_one() {
    let site = Site::start(|_| {}).await;
    site.add_clones_backup(site.backup.number + 2).await;
    let things = &site.things;
    things.until_available(&things.begin_backup().await).await;
    site.until_forked().await;

    // After a scheduled backup, the version is ahead of the clock, and fixes the next number.
    let version = (now_millis() + 600_000).next_multiple_of(1000);
    let session = things.cluster.store.session();
    eventually("the version is set", async || {
        let found = registry::find_table(&*session, &TABLE.parse().unwrap()).await;
        let mut table = found.unwrap().unwrap();
        let is_idle = table.value.features.backups.archives.is_empty();
        table.value.features.version = version;
        let path = Node::Table(table.value.id).path();
        is_idle
            && session
                .set(&path, table.value.encode(), table.version)
                .await
                .is_ok()
    })
    .await;
    site.add_clones_backup(version + 1).await;
    let backup = things.begin_backup().await;
    assert!(backup.to_string().contains(&(version + 1).to_string()));
    things.until_available(&backup).await;
}
