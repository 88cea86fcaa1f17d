//! The contract of [`Store`]. The end-to-end tests also run it against a real S3 server.

use backup::Store;

/// Needs an empty store, and leaves it empty.
pub(crate) async fn check(store: &dyn Store) {
    let list = async |folder, after| {
        let entries = store.list(folder, after).await.unwrap();
        let page = store.list_page(folder, after, 1).await.unwrap();
        assert_eq!(page, entries[..entries.len().min(1)]);
        entries.into_iter().map(|it| it.path).collect::<Vec<_>>()
    };
    assert!(list("", "").await.is_empty());
    assert_eq!(store.get("a/1", 0..1).await.unwrap(), None);

    // In the order of their bytes, which is not that of a walk through folders.
    let paths = ["a-b/1", "a/1", "a/b.gz", "a/b/c/2", "a/ä %2F+&?.gz", "top"];
    for path in paths.iter().rev() {
        store.put(path, "old".into()).await.unwrap();
    }
    store.put("a/1", "01234".into()).await.unwrap();
    store.put("top", "".into()).await.unwrap();

    for (path, range, expected) in [
        ("a/1", 0..u64::MAX, Some("01234")),
        ("a/1", 0..2, Some("01")),
        ("a/1", 1..3, Some("12")),
        ("a/1", 3..9, Some("34")),
        ("a/1", 2..2, Some("")),
        ("a/1", 5..9, Some("")),
        ("a/1", u64::MAX..u64::MAX, Some("")),
        ("top", 0..9, Some("")),
        (paths[4], 0..9, Some("old")),
        ("a/2", 0..0, None),
        ("a/b", 0..9, None),
        ("a/1/below", 0..9, None),
    ] {
        let found = store.get(path, range.clone()).await.unwrap();
        assert_eq!(found, expected.map(Into::into), "{path} {range:?}");
    }

    assert_eq!(list("", "").await, paths);
    assert_eq!(list("a", "").await, paths[1..5]);
    assert_eq!(list("a", "a/b.gz").await, paths[3..5]);
    assert_eq!(list("a", "a/b/").await, paths[3..5]);
    assert_eq!(list("a", "a/0").await, paths[1..5]);
    for (folder, after) in [("a", "b"), ("none", ""), ("top", "")] {
        assert!(list(folder, after).await.is_empty(), "{folder} {after}");
    }
    for (prefix, expected) in [("", 0..6), ("a", 0..5), ("a/b", 2..4), ("top/", 0..0)] {
        let page = store.find(prefix, None).await.unwrap();
        let mut found: Vec<_> = page.files.into_iter().map(|it| it.path).collect();
        found.sort();
        assert_eq!(found, paths[expected], "{prefix}");
    }
    let first = store.list("a", "").await.unwrap().remove(0);
    assert!(first.bytes == 5 && first.modified_millis > 0, "{first:?}");
    assert_eq!(store.folders("").await.unwrap(), ["a", "a-b"]);
    assert_eq!(store.folders("a").await.unwrap(), ["b"]);
    assert!(store.folders("none").await.unwrap().is_empty());

    for (at, before) in paths.iter().enumerate().filter(|_| store.is_directory()) {
        let found = store.list_back("", before, 2).await.unwrap();
        let found = found.iter().rev().map(|it| &it.path);
        assert!(found.eq(&paths[at.saturating_sub(2)..at]), "{before}");
    }
    let numbered = ["n/1/x", "n/3/x", "n/3/y", "n/5/x"].map(str::to_owned);
    for path in &numbered {
        store.put(path, "".into()).await.unwrap();
    }
    for (after, expected) in [
        ("", "13"),
        ("n/2", "35"),
        ("n/3", "35"),
        ("n/4", "5"),
        ("n/6", ""),
    ] {
        let names = store.folders_page("n", after, 2).await.unwrap();
        assert_eq!(names.concat(), expected, "{after}");
    }
    store.delete(&numbered).await.unwrap();

    store.delete(&[]).await.unwrap();
    let some = ["a/missing", "a/b/c/2", "none/3"].map(str::to_owned);
    store.delete(&some).await.unwrap();
    assert!(store.folders("a").await.unwrap().is_empty());
    store.delete(&paths.map(str::to_owned)).await.unwrap();
    assert!(list("", "").await.is_empty());
    assert!(store.folders("").await.unwrap().is_empty());
}

/// The messages of all five requests, which must fail.
pub(crate) async fn failures(store: &dyn Store, path: &str) -> [String; 5] {
    let paths = [path.to_owned()];
    let (put, get, list, folders, delete) = tokio::join!(
        store.put(path, "x".into()),
        store.get(path, 0..1),
        store.list(path, ""),
        store.folders(path),
        store.delete(&paths),
    );
    [
        put,
        get.map(drop),
        list.map(drop),
        folders.map(drop),
        delete,
    ]
    .map(|it| it.unwrap_err().0)
}
