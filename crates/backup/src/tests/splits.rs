//! An archive that gets a new source.

use super::*;

const UPPER: u32 = 4097;

/// The source enters by file 4. The files 5 and 6 have its changes, at the times 50 and 60.
async fn split() -> Archive {
    let archive = Archive::counting().await;
    let mut before = Positions::from([(0, 4)]);
    for (position, text) in [(4, None), (5, Some("a=50")), (6, Some("c=60"))] {
        let after = Positions::from([(0, 4), (UPPER, position)]);
        let header = Header {
            backup_time: None,
            table: definition(),
            before: std::mem::replace(&mut before, after.clone()),
            after,
            resolved: Some(Timestamp::end_of_millis(position * 10 + 5)),
            origin: None,
        };
        let line = text.map(entry).map(|(key, item)| ChangeLine {
            source: UPPER,
            position,
            timestamp: Timestamp::from_millis(position * 10),
            key,
            item,
        });
        let written = archive
            .folder
            .write_changes(position, header, Vec::from_iter(line));
        written.await.unwrap();
    }
    archive
}

#[tokio::test]
async fn garbage_collection_keeps_the_file_by_which_a_source_enters() {
    let archive = split().await;
    archive.copy(41, (4, 3), "a=40", &[]).await;
    archive.collect(100 * DAY, Some(1)).await;
    assert_eq!(archive.folder.change_files(0).await.unwrap().len(), 3);
    assert_eq!(archive.restore(60).await.unwrap(), "a=50 c=60");
    assert_eq!(verify(&archive.folder, |_| {}).await.unwrap().damage, []);
}

#[tokio::test]
async fn the_loss_of_a_new_sources_first_files_is_a_gap() {
    let archive = split().await;
    let files = archive.folder.change_files(4).await.unwrap();
    let lost: Vec<_> = files.into_iter().take(2).map(|it| it.1.path).collect();
    archive.store.delete(&lost).await.unwrap();
    let gap = archive.restore(60).await.unwrap_err();
    assert_eq!(verify(&archive.folder, |_| {}).await.unwrap().damage, [gap]);
}

#[cfg(feature = "mutants")]
#[test]
fn a_reader_that_ignores_unknown_sources_is_noticed() {
    assert!(mutants::is_noticed(
        mutants::Mutant("UnknownSourceNoGap"),
        the_loss_of_a_new_sources_first_files_is_a_gap
    ));
}
