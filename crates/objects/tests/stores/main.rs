//! Directories, and what needs no real S3 server.
#![allow(clippy::unwrap_used)]

mod contract;
mod servers;

use std::fs::{self, File};
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use backup::{BucketEncryption, MemoryStore, Refusal, Store};
use objects::OpenError;

fn directory(path: &Path) -> Arc<dyn Store> {
    objects::open(&format!("file://{}", path.display())).unwrap()
}

/// Opens a store with keys, an endpoint on loopback, and one more variable.
fn open(url: &str, variable: (&str, &str)) -> Result<Arc<dyn Store>, OpenError> {
    let variables = [
        ("AWS_ACCESS_KEY_ID", "id"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("AWS_ENDPOINT_URL", "http://127.0.0.1:0"),
        variable,
    ];
    objects::open_with(url, variables.map(|(a, b)| (a.to_owned(), b.to_owned())))
}

#[tokio::test]
async fn memory_and_directories_keep_the_contract() {
    contract::check(&MemoryStore::new(|| 1)).await;
    let outer = tempfile::tempdir().unwrap();
    let root = outer.path().join("odd %20#?name");
    contract::check(&*objects::directory_on_demand(root.clone())).await;
    contract::check(&*directory(&root)).await;
    assert_eq!(fs::read_dir(root).unwrap().count(), 0);
}

#[tokio::test]
async fn what_a_killed_writer_left_is_not_shown_and_goes_with_its_folder() {
    let root = tempfile::tempdir().unwrap();
    let store = directory(root.path());
    fs::create_dir_all(root.path().join("a/b")).unwrap();
    let unfinished = File::create(root.path().join("a/b/1.gz#1")).unwrap();
    assert!(store.folders("").await.unwrap().is_empty());
    assert!(store.list("", "").await.unwrap().is_empty());
    for (is_old, folders) in [(false, 1), (true, 0)] {
        if is_old {
            unfinished.set_modified(UNIX_EPOCH).unwrap();
        }
        store.delete(&["a/b/2.gz".to_owned()]).await.unwrap();
        assert_eq!(fs::read_dir(root.path()).unwrap().count(), folders);
    }
}

#[tokio::test]
async fn a_missing_directory_fails_every_request_until_it_is_back() {
    let outer = tempfile::tempdir().unwrap();
    let root = outer.path().join("disk");
    let store = directory(&root);
    for failure in contract::failures(&*store, "a/1").await {
        assert!(failure.contains("does not exist"), "{failure}");
    }
    fs::create_dir(root).unwrap();
    store.put("a/1", "x".into()).await.unwrap();
}

#[tokio::test]
async fn no_path_leads_outside() {
    let outer = tempfile::tempdir().unwrap();
    let root = outer.path().join("store");
    fs::create_dir(&root).unwrap();
    let store = directory(&root);
    let absolute = format!("{}/x", outer.path().display());
    for path in [
        "../x",
        "a/../../x",
        &absolute,
        "a//x",
        "a/",
        ".",
        "a\0",
        "a\nb",
    ] {
        for failure in contract::failures(&*store, path).await {
            assert!(failure.ends_with("is not a valid path"), "{failure}");
        }
    }
    store.put("%2E%2E/..\\x", "x".into()).await.unwrap();
    assert_eq!(fs::read_dir(outer.path()).unwrap().count(), 1);
}

#[test]
fn a_bad_url_or_variable_is_refused_without_repeating_it() {
    let none = ("", "");
    for (url, variable, said) in [
        ("/backups", none, "expected file:///DIR"),
        ("file://backups", none, "absolute path"),
        ("https://secret/b", none, "AWS_ENDPOINT_URL"),
        ("s3://", none, "a bucket's name"),
        ("s3://id:secret@b/p", none, "a bucket's name"),
        ("s3://b/../other", none, "a prefix"),
        ("s3://b/p?key=secret", none, "a prefix"),
        ("s3://b", ("AWS_ENDPOINT_URL", "secret:3900"), "must look"),
        ("s3://b", ("AWS_REGION", "a b"), "AWS_REGION has"),
        ("s3://b", ("AWS_SESSION_TOKEN", "secret\n"), "line break"),
        ("s3://b", ("AWS_ACCESS_KEY_ID", ""), "needs keys"),
    ] {
        let refusal = open(url, variable).unwrap_err().to_string();
        assert!(
            refusal.contains(said) && !refusal.contains("secret"),
            "{refusal}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_never_answers_fails_every_request() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", silent.local_addr().unwrap());
    let store = open("s3://b/p", ("AWS_ENDPOINT_URL", &endpoint)).unwrap();
    for failure in contract::failures(&*store, "a").await {
        // The paused clock may let the connection time out first.
        let reasons = ["s3://b/p is too slow", "s3://b/p can't be reached"];
        assert!(
            reasons.iter().any(|it| failure.starts_with(it)),
            "{failure}"
        );
    }
}

#[tokio::test]
async fn a_prefix_finds_files_of_any_name_or_fails_and_other_entries_do_not_matter() {
    let root = tempfile::tempdir().unwrap();
    let store = directory(root.path());
    fs::create_dir(root.path().join("in")).unwrap();
    for name in ["in/part#2", "in/.minidynamo-unfinished#7", "bad\nname"] {
        fs::write(root.path().join(name), "x").unwrap();
    }
    std::os::unix::fs::symlink("nowhere", root.path().join("link")).unwrap();
    let files = store.find("in", None).await.unwrap().files;
    assert!(files.iter().map(|it| &it.path).eq(["in/part#2"]));
    assert_eq!(store.get("in/part#2", 0..9).await.unwrap().unwrap(), "x");
    for prefix in ["bad", "link"] {
        let error = store.find(prefix, None).await.unwrap_err();
        assert_eq!(store.refusal(&error), Some(Refusal::InvalidFile), "{error}");
    }
}

#[test]
fn a_role_or_a_ca_that_would_be_ignored_is_refused() {
    for (name, value, said) in [
        (
            "AWS_CONTAINER_CREDENTIALS_FULL_URI",
            "ftp://127.0.0.1:0",
            "must begin with https://",
        ),
        ("AWS_CA_BUNDLE", "missing.pem", "can't be read"),
        ("AWS_CA_BUNDLE", "Cargo.toml", "no PEM file"),
    ] {
        let variables = [
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("AWS_ENDPOINT_URL", "https://127.0.0.1:0"),
            (name, value),
        ];
        let opened = objects::open_with("s3://b", variables.map(|(a, b)| (a.into(), b.into())));
        let refusal = opened.unwrap_err().to_string();
        assert!(refusal.contains(said), "{refusal}");
    }
}

#[test]
fn encryption_is_refused_for_a_directory_and_with_a_bad_key() {
    let root = tempfile::tempdir().unwrap();
    let bucket = open("s3://b", ("", "")).unwrap();
    for (store, key, said) in [
        (&directory(root.path()), "key", "it is a directory"),
        (&bucket, "two\nlines", "only ASCII"),
        (&bucket, "schlüssel", "only ASCII"),
    ] {
        let encryption = BucketEncryption::Kms(Some(key.to_owned()));
        let refusal = store.encrypting(&encryption).unwrap_err().to_string();
        assert!(refusal.contains(said), "{refusal}");
    }
}
