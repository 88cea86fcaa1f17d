//! Servers take their blocking locks from the crate `locks`, whose test build checks their order.

use std::fs;

use crate::checkout::{files, root};

/// Paths in `crates` that are no part of a server, or wrap the libraries.
const EXEMPT: [&str; 5] = [
    "locks/",
    "client/",
    "storage/src/disk/sim",
    "/testing",
    "tests",
];

fn takes_unchecked_lock(statement: &str) -> bool {
    let names = |module, items: &[&str]| {
        statement.split(module).skip(1).any(|rest: &str| {
            let is_list = rest.starts_with('{');
            items
                .iter()
                .any(|it| rest.starts_with(it) || is_list && rest.contains(it))
        })
    };
    statement.contains("parking_lot")
        || names("std::sync::", &["Mutex", "RwLock"])
        || names("tokio::sync::", &["watch"])
}

#[test]
fn no_server_takes_a_lock_past_the_check() {
    assert!(takes_unchecked_lock("use std::sync::{Arc, Mutex}"));
    let mut paths = Vec::new();
    let crates = root().join("crates");
    files(&crates, ".rs", &mut paths);
    assert!(paths.len() > 100, "{paths:?}");
    paths.retain(|path| {
        let name = path.strip_prefix(&crates).unwrap().to_string_lossy();
        let source = fs::read_to_string(path).unwrap();
        !EXEMPT.iter().any(|it| name.contains(it)) && source.split(';').any(takes_unchecked_lock)
    });
    assert!(paths.is_empty(), "use the crate `locks` in {paths:#?}");
}
