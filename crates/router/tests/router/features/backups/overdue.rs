//! What `status` says about the last backups of deleted tables.

use api::v1::{DeleteBackupFilesRequest, NoticeTopic};

use super::schedules::scheduling_router;
use super::*;

impl Things {
    /// Has a scheduled backup of each table, which expires after a millisecond.
    async fn with_expired_backups(tables: &[&str]) -> (Self, Arc<Refusing>) {
        let cluster = Cluster::start(3).await;
        let store = Refusing::new();
        let router = scheduling_router(&cluster, &store, 1).await;
        let things = Self { cluster, router };
        for table in tables {
            things.create(table, "", &json!({})).await;
        }
        for table in tables {
            things.until_backed_up(table).await;
        }
        (things, store)
    }

    async fn until_overdue(&self, count: usize) -> Vec<String> {
        let mut notices = Vec::new();
        eventually(&format!("the status has {count} notices"), async || {
            let status = self.router.status().await.unwrap();
            notices = status.notices_about(NoticeTopic::ExpiredBackup);
            notices.len() == count
        })
        .await;
        notices
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_tables_last_backup_is_named_from_its_expiry_until_its_deletion() {
    let (mut things, store) = Things::with_expired_backups(&[TABLE, "living"]).await;
    let backup = things.until_backed_up(TABLE).await;
    things.router.drop_table(TABLE).await.unwrap();
    // A new table with that name does not replace the backup.
    things.router.create(TABLE, 1).await.unwrap();
    let notice = things.until_overdue(1).await.remove(0);
    let name = backup["BackupName"].as_str().unwrap();
    let path = backup["ArchivePath"].as_str().unwrap();
    let start = format!("Deleted table things still has its last backup {name}, ");
    let end = format!("`minidynamo backup delete --path {path}`.");
    assert!(notice.starts_with(&start), "{notice}");
    assert!(notice.ends_with(&end), "{notice}");

    // The longest `keep` counts.
    let generous = scheduling_router(&things.cluster, &store, 86_400_000).await;
    things.until_overdue(0).await;
    generous.router.shutdown().await;
    things.router.router.shutdown().await;
    things.router = scheduling_router(&things.cluster, &store, 1).await;
    things.until_overdue(1).await;

    let request = DeleteBackupFilesRequest {
        path: path.to_owned(),
        dry_run: false,
    };
    let mut operator = things.router.operator();
    operator.delete_backup_files(request).await.unwrap();
    things.until_overdue(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn of_many_expired_backups_five_are_named_and_a_forged_name_is_left_out() {
    let tables = ["aaa", "bbb", "ccc", "ddd", "eee", "fff", "ggg"];
    let (things, store) = Things::with_expired_backups(&tables).await;
    let timeout = Duration::from_secs(60);
    let repository = backup::Repository::new(store, environment::Offload::Inline, timeout);
    for id in repository.archives(|_, _| true).await.unwrap() {
        let folder = repository.folder(id);
        let mut info = folder.required_info().await.unwrap();
        info.name = Some("x.\nRun `forged`".to_owned());
        folder.write_info(&info).await.unwrap();
    }
    for table in tables {
        things.router.drop_table(table).await.unwrap();
    }
    let notices = things.until_overdue(6).await;
    assert!(notices[5].contains("delete --expired"), "{notices:?}");
    assert!(!notices.concat().contains("forged"), "{notices:?}");
}
