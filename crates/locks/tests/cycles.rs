//! A cycle aborts its process, so each test runs again in a child.
#![cfg(test)]
#![cfg(all(feature = "checked", feature = "watch"))]

use std::process::Command;

use locks::{Mutex, MutexGuard, RwLock, watch};

/// Expects that `work` aborts with a cycle of so many steps.
fn expect_cycle(steps: usize, work: impl FnOnce()) {
    if std::env::var_os("TEST_IS_CHILD").is_some() {
        return work();
    }
    let child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", std::thread::current().name().unwrap()])
        .env("TEST_IS_CHILD", "1")
        .env_remove("TEST_LOCK_REPORT")
        .current_dir(std::env::temp_dir())
        .output()
        .unwrap();
    let report = String::from_utf8(child.stderr).unwrap();
    assert!(!child.status.success());
    assert!(report.contains("these locks can deadlock"), "{report}");
    assert_eq!(report.matches(file!()).count(), 2 * steps, "{report}");
}

#[derive(Default)]
struct Node {
    first: Mutex<u8>,
    second: Mutex<u8>,
    table: RwLock<u8>,
    news: watch::Sender<u8>,
}

#[test]
fn a_second_borrow_of_a_watch_is_a_cycle() {
    expect_cycle(1, || {
        let (sender, receiver) = watch::channel(0);
        drop((sender.borrow(), receiver.borrow()));
    });
}

#[test]
fn opposite_orders_are_found_across_threads_and_instances() {
    expect_cycle(2, || {
        let forward = || {
            let node = Node::default();
            drop((node.first.lock(), node.second.lock()));
        };
        std::thread::spawn(forward).join().unwrap();
        let node = Node::default();
        drop((node.second.lock(), node.first.lock()));
    });
}

#[test]
fn a_cycle_passes_through_all_kinds_of_lock() {
    expect_cycle(3, || {
        let node = Node::default();
        drop((node.first.lock(), node.table.read()));
        drop((node.table.write(), node.news.borrow()));
        node.news.send_modify(|it| *it = *node.first.lock());
    });
}

#[test]
fn a_try_and_a_released_lock_close_no_cycle() {
    let node = Node::default();
    drop((node.first.lock(), node.second.lock()));
    let mut second = node.second.lock();
    assert!(node.first.try_lock().is_some());
    MutexGuard::unlocked(&mut second, || drop(node.first.lock()));
    drop(second);
    drop(node.first.lock());
}
