//! What a slow disk is asked for in advance.

use model::{Features, HashRange, IndexSource, RoundId, Scan, Select, Upkeep};
use proptest::prelude::*;

use super::determinism::any_log;
use super::features::{by_g, s};
use super::*;

/// Applies entries while all keys are cold, and checks that their list has each key that they look
/// up. [`Replica::step`] calls it, so that all scripts check their commands.
pub(super) fn apply_cold(machine: &mut StateMachine, entries: &[Entry]) -> Vec<Applied> {
    let store = Arc::clone(&machine.store);
    let cold = ColdStore::new(Arc::clone(&store));
    machine.store = cold.clone();
    // The list can't foresee that the entries evict a summary that they need.
    let capacity = machine.life.resize(1 << 20);
    cold.read_ahead(listed(machine, entries));
    let applied = machine.apply(entries).unwrap();
    machine.life.resize(capacity);
    machine.store = store;
    let missed = cold.cool().1.into_iter();
    let missed: Vec<_> = missed
        .map(|key| keys::Key::decode(&key).unwrap())
        .filter(|key| !matches!(key, keys::Key::Responses { .. }))
        .collect();
    let is_exempt = entries.iter().any(changes_schema_or_splits);
    assert!(is_exempt || missed.is_empty(), "not read ahead: {missed:?}");
    applied
}

fn changes_schema_or_splits(entry: &Entry) -> bool {
    let commands = CommandBatch::decode(&entry.payload).map(|batch| batch.commands);
    commands.into_iter().flatten().any(|command| {
        matches!(command, Command::Upkeep(upkeep) if matches!(
            *upkeep,
            Upkeep::Configure(_)
                | Upkeep::ConfigureWithBackups(..)
                | Upkeep::ConfigureWithSections(..)
                | Upkeep::Split { .. }
        ))
    })
}

fn listed(machine: &StateMachine, entries: &[Entry]) -> Vec<Bytes> {
    let mut keys = Vec::new();
    machine.keys_of_entries(entries, &mut keys);
    keys
}

#[test]
fn a_summary_spares_the_read_unless_the_write_needs_the_item() {
    let mut replica = Replica::new();
    replica.one(put("known", "1", request(NOW, 0)));
    for (name, action, is_listed) in [
        ("known", value("2"), false),
        ("known", Action::Delete, false),
        ("known", Action::Keep, true),
        ("other", value("2"), true),
    ] {
        let entries = [entry(2, NOW, vec![replica.command(name, action)])];
        let at = keys::item(SHARD, replica.machine.generation(), &key(name));
        let expected = Vec::from_iter(is_listed.then_some(at));
        assert_eq!(listed(&replica.machine, &entries), expected);
    }
    replica.restart();
    assert!(listed(&replica.machine, &replica.log).is_empty(), "applied");
}

#[test]
fn the_rounds_of_an_archive_are_read_ahead() {
    let round = RoundId {
        number: 1,
        writer: 1,
    };
    let close = Upkeep::CloseRound {
        archive: 1,
        time: at(NOW, 0),
        round,
    };
    let response = Replica::new().upkeep(close);
    assert!(matches!(response, Response::RoundClosed(..)));
}

#[test]
fn a_page_of_a_local_index_reads_its_items_in_chunks() {
    let mut replica = Replica::new();
    replica.configure(Features {
        local: vec![by_g()],
        ..Features::default()
    });
    for name in 0..40 {
        replica.put_item(&name.to_string(), &[("g", s("x"))]);
    }
    let cold = ColdStore::new(Arc::new(replica.store.clone()));
    let machine = StateMachine::open(cold.clone(), SHARD).unwrap().unwrap();
    for (is_slow, limit, chunks, misses) in [
        (true, 100, &[32, 8][..], 0),
        (true, 3, &[3], 0),
        (false, 100, &[], 40),
    ] {
        cold.set_slow(is_slow);
        let scan = Scan {
            hashes: HashRange::ALL,
            partition: None,
            backward: false,
            after: None,
            limit,
            max_bytes: 1 << 20,
            filter: None,
            select: Select::All,
        };
        let source = IndexSource::Local {
            number: 0,
            whole_items: true,
        };
        let items = machine.reader().items().unwrap();
        let page = items.index_page(source, &scan).unwrap();
        assert_eq!(page.count, limit.min(40));
        let (ahead, missed) = cold.cool();
        assert_eq!(ahead.iter().map(Vec::len).collect::<Vec<_>>(), chunks);
        assert_eq!(missed.iter().filter(|it| keys::is_item(it)).count(), misses);
    }
    // Reading ahead waits for the disk.
    cold.set_slow(true);
    let reader = machine.reader();
    let (source, all) = (
        IndexSource::Local {
            number: 0,
            whole_items: true,
        },
        super::reads::scan(HashRange::ALL),
    );
    let (entry, _) = reader
        .items()
        .unwrap()
        .index_page(source, &all)
        .unwrap()
        .items
        .remove(0);
    let mut scan = Box::new(testing::query(""));
    scan.partition.as_mut().unwrap().key = entry.partition;
    cold.cool();
    let small = reader.small_page(&model::Read::IndexScan {
        source,
        scan,
        consistency: model::Consistency::Any,
    });
    assert!(small.unwrap().count > 0 && cold.cool().0.is_empty());
}

#[test]
fn a_search_reads_its_candidates_ahead() {
    let cold = ColdStore::new(Arc::new(MemoryStore::new()));
    let mut machine = StateMachine::create(cold.clone(), SHARD, voters()).unwrap();
    let put = |id| testing::put_vector(u64::from(id), id, Some((&[f32::from(id), 1.0], 0)));
    let puts = (0..100).map(put).collect();
    machine.apply(&[entry(1, 1, puts)]).unwrap();
    let searcher = Arc::new(machine.searcher(CodeMemory::new(1 << 30)));
    let search = Arc::new(testing::search(&[7.0, 1.0]));
    let ticket = machine.search_ticket();
    while !searcher.prepare(&search, ticket).unwrap() {}
    cold.cool();
    let answer = Searching::new(searcher, search).unwrap().step().unwrap();
    assert!(matches!(answer, Some(Response::Nearest { hits, .. }) if hits.len() == 10));
    let (ahead, missed) = cold.cool();
    assert!(!ahead.is_empty() && !missed.iter().any(|it| keys::is_item(it)));
}

proptest! {
    /// An entry may need what an earlier one of the same list has prepared or deleted.
    #[test]
    fn one_list_serves_many_entries(log in any_log(30), count in 1..10_usize) {
        let mut replica = Replica::new();
        for entries in log.chunks(count) {
            apply_cold(&mut replica.machine, entries);
        }
        prop_assert_eq!(replica.machine.meta().applied_index, log.len() as u64);
    }
}
