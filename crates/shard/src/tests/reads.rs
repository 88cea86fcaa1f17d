//! Reads that run during snapshots and the removal of generations.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use items::EncodedItem;
use model::{HashRange, Lsn, Page, Scan, Select, VersionedValue, limits};
use storage::snapshot::{clean_generations, destroy_shard};

use super::*;

#[test]
fn a_placeholder_of_a_prepared_transaction_is_absent() {
    let mut replica = Replica::new();
    let placeholder = Item {
        value: None,
        timestamp: Timestamp::from_millis(NOW),
        lsn: Lsn(1),
        intent: None,
    };
    replica.plant("a", &placeholder);
    assert_eq!(replica.get("a"), None);
}

#[test]
fn an_empty_value_is_not_an_absent_key() {
    let mut replica = Replica::new();
    replica.one(put("a", "", request(NOW, 1)));
    assert_eq!(replica.get("a"), Some((String::new(), 1)));
}

#[test]
fn a_key_is_read_from_its_own_shard() {
    let mut replica = Replica::new();
    replica.one(put("a", "1", request(NOW, 1)));
    let other = ShardId { number: 4, ..SHARD };
    let store = Arc::new(replica.store.clone());
    let other = StateMachine::create(store, other, voters()).unwrap();
    assert_eq!(other.reader().get(&key("a")).unwrap(), None);
    assert_eq!(replica.get("a"), Some(("1".into(), 1)));
}

/// A leader with newer writes, and a follower with an older state of the same log.
fn leader_and_follower() -> (Replica, Replica) {
    let mut leader = Replica::new();
    leader.step(vec![
        put("both", "old", request(NOW, 1)),
        put("gone", "old", request(NOW, 2)),
    ]);
    let mut follower = Replica::new();
    follower.machine.apply(&leader.log).unwrap();
    leader.step(vec![
        put("both", "new", request(NOW, 3)),
        put("only new", "new", request(NOW, 4)),
        delete("gone", request(NOW, 5)),
    ]);
    (leader, follower)
}

#[test]
fn a_reader_finds_every_key_through_a_snapshot_switch_in_whatever_order_the_rest_is_done() {
    for clean_first in [false, true] {
        let (leader, mut follower) = leader_and_follower();
        let reader = follower.machine.reader();
        let read = |name: &str| reader.get(&key(name)).unwrap().map(|found| found.value);
        leader.send_snapshot(&follower.store);
        assert!(read("both").is_some());
        assert_eq!(
            read("only new"),
            Some(Bytes::from("new")),
            "asks for the pointer"
        );
        if clean_first {
            clean_generations(&follower.store, SHARD).unwrap();
            assert_eq!(read("both"), Some(Bytes::from("new")));
            follower.machine.reload().unwrap();
        } else {
            follower.machine.reload().unwrap();
            assert_eq!(read("both"), Some(Bytes::from("new")));
            clean_generations(&follower.store, SHARD).unwrap();
        }
        assert_eq!(read("both"), Some(Bytes::from("new")));
        assert_eq!(read("only new"), Some(Bytes::from("new")));
        assert_eq!(read("gone"), None);
    }
}

#[test]
pub(super) fn a_reader_that_only_misses_does_not_take_a_removed_generation_for_an_empty_shard() {
    let (leader, follower) = leader_and_follower();
    let reader = follower.machine.reader();
    leader.send_snapshot(&follower.store);
    clean_generations(&follower.store, SHARD).unwrap();
    assert!(reader.get_at_once(&key("both")).is_none());
    let (scan, consistency) = (Box::new(testing::query("both")), model::Consistency::Any);
    assert_eq!(
        reader.small_page(&model::Read::Scan { scan, consistency }),
        None
    );
    assert_eq!(
        reader.get(&key("both")).unwrap(),
        Some(VersionedValue {
            value: Bytes::from("new"),
            version: 3
        })
    );
    assert_eq!(reader.get(&key("never")).unwrap(), None);
    assert!(matches!(reader.get_at_once(&key("never")), Some(Ok(None))));
}

#[test]
fn a_machine_goes_on_from_the_snapshot_that_it_was_given() {
    let (mut leader, mut follower) = leader_and_follower();
    leader.send_snapshot(&follower.store);
    follower.machine.reload().unwrap();
    clean_generations(&follower.store, SHARD).unwrap();
    assert_eq!(follower.machine.meta(), leader.machine.meta());
    leader.one(put("both", "newer", request(NOW, 6)));
    let applied = follower.machine.apply(&leader.log).unwrap();
    assert_eq!(applied.len(), 1, "what the snapshot had is passed over");
    assert_eq!(follower.machine.meta(), leader.machine.meta());
    assert_eq!(follower.get("both"), leader.get("both"));
    follower.restart();
    follower.check();
}

#[test]
pub(super) fn after_a_reload_nothing_of_the_old_generation_is_read() {
    let (leader, mut follower) = leader_and_follower();
    let reader = follower.machine.reader();
    leader.send_snapshot(&follower.store);
    follower.machine.reload().unwrap();
    assert_eq!(reader.get(&key("gone")).unwrap(), None);
    assert_eq!(follower.get("both"), Some(("new".into(), 3)));
}

#[test]
fn a_snapshot_of_a_sealed_shard_seals() {
    let mut leader = Replica::new();
    leader.one(Command::Seal);
    let mut follower = Replica::new();
    let reader = follower.machine.reader();
    leader.send_snapshot(&follower.store);
    assert!(!reader.sealed());
    follower.machine.reload().unwrap();
    assert!(reader.sealed());
}

#[test]
fn a_shard_that_was_removed_is_not_an_empty_one() {
    let mut replica = Replica::new();
    replica.one(put("a", "1", request(NOW, 1)));
    destroy_shard(&replica.store, SHARD).unwrap();
    let read = replica.machine.reader().get(&key("a"));
    assert!(matches!(read, Err(ReadError::NotThere(SHARD))), "{read:?}");
    assert!(matches!(
        replica.machine.reload(),
        Err(Broken::NotThere(SHARD))
    ));
}

/// One thread reads continuously while another one installs snapshots and removes old generations.
#[test]
fn a_key_that_is_always_there_is_always_found_while_snapshots_are_installed() {
    let mut leader = Replica::new();
    leader.one(put("always", "0", request(NOW, 0)));
    let mut follower = Replica::new();
    leader.send_snapshot(&follower.store);
    follower.machine.reload().unwrap();
    clean_generations(&follower.store, SHARD).unwrap();
    let reader = follower.machine.reader();
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let reading = scope.spawn(|| {
            let mut last = 0;
            let mut reads = 0_u32;
            while !done.load(Ordering::Acquire) || reads == 0 {
                let found = reader.get(&key("always")).unwrap();
                let VersionedValue { version, .. } = found.expect("the key is always there");
                assert!(version >= last, "version {version} after {last}");
                last = version;
                reads += 1;
            }
            last
        });
        for n in 1..60 {
            leader.one(put("always", "n", request(NOW, n)));
            leader.send_snapshot(&follower.store);
            if n % 2 == 0 {
                follower.machine.reload().unwrap();
            }
            clean_generations(&follower.store, SHARD).unwrap();
        }
        done.store(true, Ordering::Release);
        assert!(reading.join().unwrap() <= 60);
    });
    assert_eq!(reader.get(&key("always")).unwrap().unwrap().version, 60);
}

pub(super) fn scan(hashes: HashRange) -> Scan {
    Scan {
        hashes,
        partition: None,
        backward: false,
        after: None,
        limit: u32::MAX,
        max_bytes: limits::MAX_PAGE_BYTES as u32,
        filter: None,
        select: Select::All,
    }
}

/// Reads all pages of a scan.
fn pages(replica: &Replica, mut scan: Scan) -> Vec<Page> {
    let items = replica.machine.reader().items().unwrap();
    let mut pages = Vec::new();
    loop {
        let page = items.page(&scan).unwrap();
        scan.after.clone_from(&page.last_key);
        pages.push(page);
        if scan.after.is_none() {
            return pages;
        }
    }
}

#[test]
fn pages_of_any_size_have_each_item_once_in_the_order_of_the_hashes() {
    let mut replica = Replica::new();
    let names: Vec<_> = (0..50).map(|number| format!("k{number}")).collect();
    for (sequence, name) in (1..).zip(&names) {
        replica.one(put(name, "v", request(NOW, sequence)));
    }
    for limit in [1, 7, 50, 51] {
        let mut found = Vec::new();
        for hashes in HashRange::divide(3) {
            for page in pages(
                &replica,
                Scan {
                    limit,
                    ..scan(hashes)
                },
            ) {
                assert!(page.items.len() <= limit as usize);
                assert!(
                    page.items
                        .iter()
                        .all(|(key, _)| hashes.contains(key.hash()))
                );
                found.extend(page.items.into_iter().map(|(key, _)| key));
            }
        }
        assert!(found.is_sorted_by_key(Key::hash));
        let found: BTreeSet<_> = found.into_iter().collect();
        assert_eq!(found, names.iter().map(|name| key(name)).collect());
    }
}

#[test]
fn a_page_ends_with_the_item_that_reaches_its_size_with_or_without_values() {
    let mut replica = Replica::new();
    for number in 0..5 {
        let name = format!("k{number}");
        let value = vec![b'v'; 300_000];
        let attributes = [("key", name.as_bytes()), ("value", &value)];
        let item = EncodedItem::of_binary(&attributes).into_bytes();
        let write = write(&name, Action::Put(item), Condition::Always);
        let request = request(NOW, number);
        replica.one(Command::Write { request, write });
    }
    for select in [Select::All, Select::Keys] {
        let keys_only = select == Select::Keys;
        let scan = Scan {
            select,
            ..scan(HashRange::ALL)
        };
        let pages = pages(&replica, scan);
        let items = pages.iter().map(|page| page.items.len());
        assert_eq!(items.collect::<Vec<_>>(), [4, 1]);
        assert_eq!(pages[0].bytes, 4 * (8 + 2 + 300_000));
        let value = &pages[0].items[0].1.value;
        assert_eq!(value.is_empty(), keys_only);
    }
}

#[test]
fn a_small_page_is_the_whole_answer_or_none() {
    let mut replica = Replica::new();
    for (name, count, bytes) in [("many", 200, 10), ("large", 2, 30_000)] {
        for number in 0..count {
            let item = EncodedItem::of_binary(&[("value", &vec![0; bytes])]).into_bytes();
            let mut write = write(name, Action::Put(item), Condition::Always);
            write.key.sort = vec![number].into();
            let request = request(NOW, bytes as u64 + u64::from(number));
            replica.one(Command::Write { request, write });
        }
    }
    let reader = replica.machine.reader();
    for (name, limit, operations, is_small) in [
        (Some("absent"), u32::MAX, 0, true),
        (Some("many"), 100, 3, true),
        (Some("many"), 100, 40, false),
        (Some("many"), u32::MAX, 0, false),
        (Some("large"), 1, 0, true),
        (Some("large"), 2, 0, false),
        (None, 1, 0, false),
    ] {
        let exists = items::Op::Exists(items::Path::attribute("value"));
        let scan = Box::new(Scan {
            partition: name.and_then(|it| testing::query(it).partition),
            limit,
            filter: Some(items::Program(vec![exists; operations])),
            ..scan(HashRange::ALL)
        });
        let expected = is_small.then(|| reader.items().unwrap().page(&scan).unwrap());
        let consistency = model::Consistency::Eventual;
        let found = reader.small_page(&model::Read::Scan { scan, consistency });
        assert_eq!(found, expected, "{name:?} {limit} {operations}");
    }
}

#[test]
fn a_page_has_no_item_that_is_only_prepared_and_shows_one_state() {
    let mut replica = Replica::new();
    replica.one(put("old", "1", request(NOW, 1)));
    let new = puts(&[("old", "2"), ("new", "2")]);
    replica.one(prepare(1, at(NOW + 1, 0), new));
    let items = replica.machine.reader().items().unwrap();
    replica.one(decide(1, at(NOW + 1, 0), true));
    let before = items.page(&scan(HashRange::ALL)).unwrap().items;
    assert_eq!(before.len(), 1);
    assert_eq!(
        (&before[0].0, &before[0].1.value[..]),
        (&key("old"), &b"1"[..])
    );
    let [after] = &pages(&replica, scan(HashRange::ALL))[..] else {
        panic!("one page");
    };
    assert_eq!(after.items.len(), 2);
}
