//! What garbage collection does with the files of interrupted writers and deletions.

use super::*;
use crate::repository::PAGE;

impl Archive {
    /// Writes a file of a copy that has no manifest. The copy's id is the time of the write.
    async fn begin_copy(&self, millis: u64) {
        self.clock.store(millis, Ordering::Relaxed);
        let items = Vec::from_iter(entry("a=1").1);
        self.folder.write_items(millis, 1, items).await.unwrap();
    }

    async fn incomplete_copies(&self) -> Vec<u64> {
        self.folder.copies().await.unwrap().incomplete
    }

    async fn remove(&self, name: &str) {
        self.store.delete(&[self.folder.path(name)]).await.unwrap();
    }
}

#[tokio::test]
async fn an_incomplete_copy_goes_only_when_its_writer_has_been_silent_for_long() {
    let backup = Archive::new(Some(10)).await;
    backup.copy(10, (0, 0), "a=1", &[]).await;
    let archives = [
        (backup, None, DAY),
        (Archive::new(None).await, Some(1), 2 * DAY),
        (Archive::counting().await, Some(1), 2 * DAY),
    ];
    for (archive, days, kept_for) in archives {
        archive.begin_copy(50).await;
        archive.begin_copy(51).await;
        archive.collect(51 + kept_for, days).await;
        assert_eq!(archive.incomplete_copies().await, [51]);
    }
}

#[tokio::test]
async fn a_backup_that_has_lost_its_manifest_keeps_its_items() {
    let backup = Archive::new(Some(10)).await;
    backup.begin_copy(10).await;
    backup.collect(100 * DAY, None).await;
    assert_eq!(backup.incomplete_copies().await, [10]);
}

#[tokio::test]
async fn a_write_beyond_the_first_page_of_a_copy_shows_that_its_writer_lives() {
    let archive = Archive::new(None).await;
    for number in 0..=PAGE {
        let millis = if number == PAGE { DAY } else { 0 };
        archive.clock.store(millis, Ordering::Relaxed);
        let path = archive.folder.in_copy(1, &format!("{number:06}"));
        archive.store.put(&path, Bytes::new()).await.unwrap();
    }
    assert!(archive.folder.is_copied_since(1, DAY).await.unwrap());
}

#[tokio::test]
async fn a_write_on_the_first_page_of_a_large_archive_counts() {
    let mut archive = Archive::counting().await;
    archive.folder.repository = archive.folder.repository.with_page(2);
    assert!(!archive.folder.is_written_since(DAY).await.unwrap());
    archive.clock.store(DAY, Ordering::Relaxed);
    let info = archive.folder.required_info().await.unwrap();
    archive.folder.write_info(&info).await.unwrap();
    assert!(archive.folder.is_written_since(DAY).await.unwrap());
}

#[tokio::test]
async fn a_withdrawn_archive_offers_nothing_and_goes_a_day_after_its_last_write() {
    let archive = Archive::counting().await;
    archive.folder.withdraw().await.unwrap();
    assert_eq!(archive.folder.info().await.unwrap(), None);
    assert_eq!(archive.incomplete_copies().await, [10]);

    let left = archive.paths().await;
    archive.collect(45 + DAY, None).await;
    // A table still writes it.
    archive.collect(100 * DAY, Some(1)).await;
    assert_eq!(archive.paths().await, left);
    archive.collect(46 + DAY, None).await;
    assert_eq!(archive.paths().await, [""; 0]);
}

#[tokio::test]
async fn an_archive_that_lacks_only_its_description_is_not_taken_for_withdrawn() {
    for is_manifest_damaged in [false, true] {
        let archive = Archive::counting().await;
        archive.remove("archive.json").await;
        if is_manifest_damaged {
            let path = archive.folder.in_copy(10, folder::MANIFEST);
            archive.store.put(&path, Bytes::new()).await.unwrap();
        }
        let left = archive.paths().await;
        archive.collect(100 * DAY, None).await;
        assert_eq!(archive.paths().await, left);
    }
}

#[tokio::test]
async fn the_file_with_the_latest_time_stays_although_a_slower_writer_has_added_one() {
    let archive = Archive::counting().await;
    archive.copy(41, (4, 3), "a=40", &[]).await;
    archive.changes(4, 4, &[], 50).await;
    archive.changes(5, 4, &[], 45).await;
    archive.collect(100 * DAY, Some(1)).await;
    assert_eq!(archive.restore(50).await.unwrap(), "a=40");
}
