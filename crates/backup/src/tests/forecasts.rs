//! A forecast says what the collection then does.

use super::*;

const MARGIN: u64 = DAY / 24;
const COPY_EVERY: u64 = 7 * DAY;
/// A recovery period of one day, the extra day, and the margin.
const KEPT: u64 = 2 * DAY + MARGIN;

impl Archive {
    async fn forecast(&self, before: u64, now_millis: u64, days: Option<u32>) -> Option<Forecast> {
        let retention = Retention {
            now_millis,
            day_millis: DAY,
            days,
        };
        let found = forecast(&self.folder, before, retention, COPY_EVERY).await;
        found.unwrap()
    }

    async fn fate(&self, before: u64, now_millis: u64, days: Option<u32>) -> Fate {
        self.forecast(before, now_millis, days).await.unwrap().fate
    }
}

#[tokio::test]
async fn a_running_history_has_a_deleted_item_until_a_later_copy_has_left_its_period() {
    // The item `b` was deleted at 30.
    let archive = Archive::counting().await;
    assert_eq!(archive.forecast(ID.number, 45, Some(1)).await, None);
    let latest_copy = 31 + MARGIN + COPY_EVERY;
    assert_eq!(
        archive.fate(31, 45, Some(1)).await,
        Fate::GoneBy(latest_copy + KEPT)
    );

    archive.copy(50, (4, 3), "a=40", &[]).await;
    archive.changes(4, 4, &[(52, "a=52")], 55).await;
    let end = 50 + KEPT;
    // The recovery period has left the deletion, but a restore still needs the first copy.
    archive.collect(2 * DAY + 40, Some(1)).await;
    assert_eq!(archive.fate(31, 55, Some(1)).await, Fate::GoneBy(end));
    archive.collect(end, Some(1)).await;
    assert_eq!(archive.forecast(31, end, Some(1)).await, None);
    let later = archive.forecast(51, end, Some(1)).await.unwrap();
    assert_eq!(later.since_millis, 50 - MARGIN);
}

#[tokio::test]
async fn a_copy_that_began_before_the_deletion_does_not_free_the_history() {
    let archive = Archive::counting().await;
    archive.folder.write_items(90, 0, Vec::new()).await.unwrap();
    archive.copy(90, (4, 3), "a=40", &[]).await;
    archive.changes(4, 4, &[], 95).await;
    assert_eq!(archive.fate(35, 95, Some(1)).await, Fate::GoneBy(90 + KEPT));
    // The next copy takes as long as this one, which began at 45.
    assert_eq!(
        archive.fate(60, 95, Some(1)).await,
        Fate::GoneBy(90 + COPY_EVERY + 45 + KEPT)
    );
}

#[tokio::test]
async fn an_ended_history_goes_a_period_and_a_day_after_its_last_file() {
    let archive = Archive::counting().await;
    archive.clock.store(70, Ordering::Relaxed);
    let end = End {
        millis: 70,
        cause: Ending::Deleted,
    };
    archive.folder.write_end(end).await.unwrap();
    assert_eq!(archive.fate(31, 70, None).await, Fate::GoneBy(70 + KEPT));
    archive.collect(70 + KEPT, None).await;
    assert_eq!(archive.paths().await, [""; 0]);
}

#[tokio::test]
async fn a_history_without_items_counts_only_while_a_table_writes_it() {
    let archive = Archive::new(None).await;
    assert_eq!(archive.forecast(u64::MAX, 70, None).await, None);
    assert!(archive.forecast(u64::MAX, 70, Some(1)).await.is_some());
}

#[tokio::test]
async fn a_paused_history_and_a_damaged_copy_have_no_date() {
    let archive = Archive::counting().await;
    let paused = archive.fate(31, 50 * DAY, Some(1)).await;
    assert!(matches!(paused, Fate::Unknown(_)), "{paused:?}");

    archive.second_copy().await;
    let manifest = archive.folder.in_copy(10, "manifest.json");
    archive.store.put(&manifest, "cut".into()).await.unwrap();
    let damaged = archive.fate(31, 45, Some(1)).await;
    assert!(
        matches!(&damaged, Fate::Stays(reason) if reason.contains(&manifest)),
        "{damaged:?}"
    );
    assert_eq!(archive.fate(31, 45, None).await, Fate::GoneBy(45 + KEPT));
}
