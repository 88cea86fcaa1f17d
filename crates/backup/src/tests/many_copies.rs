//! The index of an archive's copies.

use super::*;

#[tokio::test]
async fn only_the_copies_that_a_restore_needs_are_read() {
    let archive = Archive::new(None).await;
    for millis in 1..=30 {
        archive.copy(millis, (0, 0), "a=1", &[]).await;
    }
    let (foreign, own) = (&archive.folder, &archive.folder.clone().into_own());
    let read = async |folder: &Folder| {
        let copies = folder
            .copies_for(Timestamp::end_of_millis(20))
            .await
            .unwrap();
        copies.complete.iter().map(|it| it.0).collect::<Vec<_>>()
    };
    // Only the archive's own cluster writes the index.
    for folder in [foreign, own] {
        assert_eq!(read(folder).await.len(), 30);
    }
    assert_eq!(read(foreign).await, [1, 20, 30]);

    own.remove_copy(1).await.unwrap();
    own.suspect(20, &Error::damaged("a file", "is cut"))
        .await
        .unwrap();
    let damage = async |path: String| archive.store.put(&path, "{".into()).await.unwrap();
    damage(own.in_copy(19, "manifest.json")).await;
    archive.copy(31, (0, 0), "a=1", &[]).await;
    assert_eq!(read(own).await, [2, 18, 20, 31]);

    damage(own.path("copies.json")).await;
    assert_eq!(read(own).await.len(), 29);
    assert_eq!(read(own).await, [2, 18, 20, 31]);
}
