use api::Reason;
use bytes::Bytes;
use environment::SystemClock;
use locks::Mutex;
use model::{
    Action, Command, Condition, Consistency, Key, RequestId, TableId, VersionedValue, Write,
};
use shard::testing::{self, ColdStore, entry, transfer};
use storage::meta::{CheckRecord, Mismatch};
use storage::state::MemoryStore;

use super::*;
use crate::content::record_of;
use crate::failure::FailureKind;
use crate::operation::tests::Collected;
use crate::operation::{ReplySink, ShardResult};
use crate::testing::{ManualClock, SlowStore};
use crate::worker::CheckResult;

const SHARD: ShardId = ShardId {
    table: TableId(1),
    number: 0,
};

#[derive(Default)]
struct Answers(Mutex<Vec<ShardResult>>);

impl ReplySink for Answers {
    fn answer(&self, _: u64, _: Option<NodeId>, answer: ShardResult) {
        self.0.lock().push(answer);
    }

    fn is_full(&self) -> bool {
        self.0.lock().len() >= 3
    }
}

fn applier(store: Arc<dyn StateStore>) -> Applier {
    let clock = Arc::new(SystemClock::default());
    Applier::new(store, ReplicaReaders::default(), clock, Failed::default())
}

fn key() -> Key {
    Key::new(Bytes::from_static(b"key")).unwrap()
}

fn get() -> Read {
    Read::Get {
        key: key(),
        consistency: Consistency::Strong,
    }
}

fn transact_get() -> Read {
    let keys = vec![(key(), 0)];
    Read::TransactGet { keys }
}

fn put(index: u64) -> ApplyJob {
    put_in(SHARD, index)
}

fn put_in(shard: ShardId, index: u64) -> ApplyJob {
    let request = RequestId {
        client: 1,
        sequence: index,
        issued_millis: 1_000,
    };
    let entry = entry(index, 1_000, vec![testing::put("key", "value", request)]);
    ApplyJob::Entries {
        shard,
        entries: vec![entry],
        replies: Vec::new(),
        leader: None,
    }
}

/// An applier whose group has one item.
fn with_an_item() -> Applier {
    let store: Arc<dyn StateStore> = Arc::new(MemoryStore::new());
    let mut applier = applier(store.clone());
    let machine = Box::new(StateMachine::create(store, SHARD, vec![NodeId(1)]).unwrap());
    applier.run([ApplyJob::Open { machine }]);
    applier.run([put(1)]);
    applier
}

/// Sends several reads in one job, numbered from 0.
fn ask(
    applier: &mut Applier,
    answers: &Arc<impl ReplySink + 'static>,
    questions: impl IntoIterator<Item = Read>,
) {
    let reads = (0..).zip(questions).map(|(read, question)| {
        let sink: Arc<dyn ReplySink> = answers.clone();
        (question, Reply::new(sink, read, false, None))
    });
    applier.run([ApplyJob::Reads {
        shard: SHARD,
        reads: reads.collect(),
        leader: None,
    }]);
}

/// The reads arrive in one frame, before there is any answer that the caller could leave unfetched.
#[test]
fn of_many_reads_those_are_answered_whose_answers_have_room() {
    let mut applier = with_an_item();
    let answers = Arc::new(Answers::default());
    let questions = (0..8).map(|read| match read % 2 {
        0 => get(),
        _ => transact_get(),
    });
    ask(&mut applier, &answers, questions);
    let answers = answers.0.lock();
    let refused = answers
        .iter()
        .filter(|answer| matches!(answer, Err(error) if error.reason == Reason::Overloaded));
    assert_eq!((answers.len(), refused.count()), (8, 5), "{answers:?}");
}

#[test]
fn what_nobody_waits_for_is_answered_and_not_read() {
    let mut applier = with_an_item();
    let answers = Arc::new(Collected::default());
    answers.1.lock().extend([0, 1]);
    let questions = [get(), transact_get(), get()];
    ask(&mut applier, &answers, questions);
    let answers = answers.0.lock();
    let found = answers.iter().map(|(_, answer)| match answer {
        Err(error) => Some(error.reason),
        _ => None,
    });
    let gone = Some(Reason::NoLeader);
    assert_eq!(found.collect::<Vec<_>>(), [gone, gone, None]);
}

#[test]
fn a_read_behind_entries_that_could_not_be_applied_never_sees_the_state_before_them() {
    let store: Arc<dyn StateStore> = Arc::new(MemoryStore::new());
    let mut applier = applier(store.clone());
    let machine = Box::new(StateMachine::create(store, SHARD, vec![NodeId(1)]).unwrap());
    applier.run([ApplyJob::Open { machine }]);
    assert!(matches!(applier.run([put(1)])[..], [Input::Applied(_)]));

    let answers = Arc::new(Answers::default());
    let read = || ApplyJob::Reads {
        shard: SHARD,
        reads: vec![(get(), Reply::new(answers.clone(), 1, false, None))],
        leader: None,
    };
    // All of them were queued before the first one failed.
    let stopped = |after: Vec<Input>| matches!(after[..], [Input::ApplyFailed { .. }]);
    assert!(stopped(applier.run([put(3)])), "entry 2 is missing");
    applier.run([read()]);
    assert!(applier.run([put(2)]).is_empty());
    applier.run([ApplyJob::Serve {
        shard: SHARD,
        serving: true,
    }]);
    applier.run([read()]);
    let answers = answers.0.lock();
    assert_eq!(answers.len(), 2);
    for answer in &*answers {
        assert!(
            matches!(answer, Err(error) if error.reason == Reason::Corruption),
            "{answer:?}"
        );
    }
}

/// An applier with the shards 0 to 2 of a table.
fn with_shards(memory: &MemoryStore) -> (Applier, [ShardId; 3]) {
    let store: Arc<dyn StateStore> = Arc::new(memory.clone());
    let mut applier = applier(store.clone());
    let shards = [0, 1, 2].map(|number| ShardId { number, ..SHARD });
    for shard in shards {
        let machine =
            Box::new(StateMachine::create(store.clone(), shard, vec![NodeId(1)]).unwrap());
        applier.run([ApplyJob::Open { machine }]);
    }
    (applier, shards)
}

fn applied(told: &[Input]) -> Vec<(u32, u64)> {
    let all = told.iter().filter_map(|input| match input {
        Input::Applied(all) => Some(all),
        _ => None,
    });
    all.flatten()
        .map(|applied| (applied.shard.number, applied.index.0))
        .collect()
}

#[test]
fn what_has_gathered_is_one_write_whichever_groups_it_belongs_to() {
    let memory = MemoryStore::new();
    let (mut applier, [first, second, third]) = with_shards(&memory);
    let before = memory.unpersisted_batches();
    let told = applier.run([
        put_in(first, 1),
        put_in(second, 1),
        put_in(first, 2),
        put_in(third, 1),
        put_in(first, 3),
    ]);
    assert_eq!(applied(&told), [(0, 3), (1, 1), (2, 1)]);
    assert_eq!(memory.unpersisted_batches(), before + 1);
}

#[test]
fn a_read_sees_what_gathered_before_it_and_nothing_after_it() {
    let (mut applier, [first, second, _]) = with_shards(&MemoryStore::new());
    let answers = Arc::new(Answers::default());
    let read = |number| ApplyJob::Reads {
        shard: first,
        reads: vec![(get(), Reply::new(answers.clone(), number, false, None))],
        leader: None,
    };
    let jobs = [
        read(1),
        put_in(first, 1),
        put_in(second, 1),
        read(2),
        put_in(first, 2),
    ];
    assert_eq!(applied(&applier.run(jobs)), [(0, 1), (1, 1), (0, 2)]);
    let answers = answers.0.lock();
    assert!(
        matches!(answers[0], Ok(Response::Item(None))),
        "{:?}",
        answers[0]
    );
    assert!(
        matches!(
            answers[1],
            Ok(Response::Item(Some(VersionedValue { version: 1, .. })))
        ),
        "{:?}",
        answers[1]
    );
}

/// Entry 1 is missing. That makes a state machine fail before anything is written.
#[test]
fn one_group_that_cant_go_on_holds_none_of_the_others_up() {
    let (mut applier, [first, second, third]) = with_shards(&MemoryStore::new());
    let told = applier.run([put_in(first, 1), put_in(second, 2), put_in(third, 1)]);
    assert_eq!(applied(&told), [(0, 1), (2, 1)]);
    let stopped = told
        .iter()
        .filter(|input| matches!(input, Input::ApplyFailed { shard, .. } if *shard == second));
    assert_eq!(stopped.count(), 1);
}

#[test]
fn a_store_that_fails_ends_the_node_and_no_replica_is_called_broken() {
    let memory = MemoryStore::new();
    let (mut applier, [first, second, _]) = with_shards(&memory);
    memory.set_full(true);
    let answers = Arc::new(Answers::default());
    let mut written = put_in(first, 1);
    if let ApplyJob::Entries { replies, .. } = &mut written {
        let reply = Reply::new(answers.clone(), 1, true, None);
        *replies = vec![(Index(1), vec![Some(reply)])];
    }
    let read = || ApplyJob::Reads {
        shard: first,
        reads: vec![(get(), Reply::new(answers.clone(), 1, false, None))],
        leader: None,
    };
    // The read is for after the write, so the state before it must not be returned.
    let jobs = [written, put_in(second, 1), read()];
    assert!(applier.run(jobs).is_empty());
    assert_eq!(applier.failed.get().unwrap().kind, FailureKind::Storage);
    memory.set_full(false);
    assert!(applier.run([read(), put_in(second, 1)]).is_empty());
    let answers = answers.0.lock();
    let reasons = answers.iter().map(|answer| match answer {
        Err(error) => Some(error.reason),
        _ => None,
    });
    let no_leader = Some(Reason::NoLeader);
    let expected = [Some(Reason::OutcomeUnknown), no_leader, no_leader];
    assert_eq!(reasons.collect::<Vec<_>>(), expected);
}

/// The worker may send entries to the applier before it knows that a snapshot has replaced them.
/// They are then applied after the snapshot.
#[test]
fn of_what_is_applied_behind_a_snapshot_the_worker_hears_after_the_snapshot() {
    let source = MemoryStore::new();
    let (mut ahead, [first, ..]) = with_shards(&source);
    ahead.run((1..=4).map(|index| put_in(first, index)));
    let behind = MemoryStore::new();
    let (mut applier, [_, second, _]) = with_shards(&behind);
    applier.run([put_in(first, 1)]);
    let install = ApplyJob::Install {
        shard: first,
        generation: transfer(&source, &behind, first),
        answer: Box::new(|_| {}),
    };
    let told = applier.run([
        put_in(second, 1),
        install,
        put_in(first, 2),
        put_in(first, 3),
    ]);
    let order: Vec<_> = told
        .iter()
        .map(|input| match input {
            Input::SnapshotInstalled { index, items, .. } => {
                assert_eq!(*items, 1, "what it has brought is told, too");
                ("installed", index.0)
            }
            Input::Applied(reports) => ("applied", reports[0].index.0),
            _ => ("something else", 0),
        })
        .collect();
    assert_eq!(order, [("installed", 4), ("applied", 4)]);
    assert_eq!(applied(&told), [(0, 4), (1, 1)]);
}

/// Otherwise the worker would take long work for a disk that hangs, and the node would stop.
#[test]
fn of_long_work_the_worker_hears_before_all_of_it_is_done() {
    let (mut applier, [first, second, _]) = with_shards(&MemoryStore::new());
    let large =
        items::Attributes::from([("blob".to_owned(), items::Value::B(vec![7; 400_000].into()))]);
    let large = items::EncodedItem::encode(&large).into_bytes();
    let write = |index: u64, write: Write| {
        let request = RequestId {
            client: 1,
            sequence: index,
            issued_millis: 1_000,
        };
        entry(index, 1_000, vec![Command::Write { request, write }])
    };
    // Compares 400 kB so often that the work is all that an entry may cause.
    let blob = || items::Op::Attribute(items::Path::attribute("blob"));
    let compare = [blob(), blob(), items::Op::Equal];
    let program = std::iter::repeat_n(compare, 200).flatten().collect();
    let condition = Condition::Holds(items::Program(program));
    let job = |shard, entries| ApplyJob::Entries {
        shard,
        entries,
        replies: Vec::new(),
        leader: None,
    };
    let put = Write::new(key(), Action::Put(large), Condition::Always);
    applier.run([first, second].map(|shard| job(shard, vec![write(1, put.clone())])));
    let check = |index| write(index, Write::new(key(), Action::Keep, condition.clone()));
    applier.add([first, second].map(|shard| job(shard, (2..=4).map(check).collect())));
    let mut told = Vec::new();
    applier.turn(&mut |input| told.push(applied(&[input])));
    let rounds = [(0, 2), (0, 3), (0, 4), (1, 2), (1, 3), (1, 4)];
    assert_eq!(told.concat(), rounds);
    assert_eq!(told.len(), rounds.len());
}

/// A job with a consistent get of each key. Their answers have the keys' numbers.
fn gets(shard: ShardId, names: std::ops::Range<u64>, answers: &Arc<Collected>) -> ApplyJob {
    let get = |name: u64| {
        let read = Read::Get {
            key: Key::new(name.to_string().into()).unwrap(),
            consistency: Consistency::Strong,
        };
        (read, Reply::new(answers.clone(), name, false, None))
    };
    ApplyJob::Reads {
        shard,
        reads: names.map(get).collect(),
        leader: None,
    }
}

#[test]
fn reads_between_entries_cost_a_write_for_all_groups_and_not_for_each() {
    let memory = MemoryStore::new();
    let (mut applier, shards) = with_shards(&memory);
    let (before, answers) = (memory.unpersisted_batches(), Arc::default());
    let mixed = |shard| {
        [
            put_in(shard, 1),
            gets(shard, 0..1, &answers),
            put_in(shard, 2),
        ]
    };
    applier.run(shards.into_iter().flat_map(mixed));
    assert_eq!(memory.unpersisted_batches(), before + 2);
    assert_eq!(answers.0.lock().len(), 3);
}

#[test]
fn a_light_group_is_answered_within_a_turn_and_a_heavy_one_in_order() {
    let (mut applier, [heavy, light, _]) = with_shards(&MemoryStore::new());
    let answers = Arc::new(Collected::default());
    applier.add([gets(heavy, 1..1001, &answers), gets(light, 0..1, &answers)]);
    applier.turn(&mut drop);
    assert!((100..500).contains(&answers.0.lock().len()));
    applier.run([]);
    assert!(answers.0.lock().iter().map(|it| it.0).eq(0..1001));
}

#[test]
fn only_a_slow_disk_gets_the_keys_of_a_round_and_in_one_call() {
    for is_slow in [true, false] {
        let cold = ColdStore::new(Arc::new(MemoryStore::new()));
        cold.set_slow(is_slow);
        let mut applier = applier(cold.clone());
        let shards = [0, 1].map(|number| ShardId { number, ..SHARD });
        for shard in shards {
            let machine = StateMachine::create(cold.clone(), shard, vec![NodeId(1)]).unwrap();
            let machine = Box::new(machine);
            applier.run([ApplyJob::Open { machine }]);
        }
        cold.cool();
        let answers = Arc::new(Collected::default());
        let mixed = |shard| {
            let keys = vec![(Key::new("other".into()).unwrap(), 0)];
            let reply = Reply::new(answers.clone(), 9, false, None);
            let transact_get = ApplyJob::Reads {
                shard,
                reads: vec![(Read::TransactGet { keys }, reply)],
                leader: None,
            };
            let gets = gets(shard, 0..3, &answers);
            [gets, put_in(shard, 1), transact_get, put_in(shard, 2)]
        };
        applier.run(shards.into_iter().flat_map(mixed));
        let (ahead, missed) = cold.cool();
        let calls: Vec<_> = ahead.iter().map(Vec::len).collect();
        let missed = missed.iter().filter(|it| storage::keys::is_item(it));
        let expected = if is_slow { (vec![10], 0) } else { (vec![], 10) };
        assert_eq!((calls, missed.count()), expected);

        // A thread that must not wait may run this read.
        applier.run([put(3)]);
        ask(&mut applier, &answers, [get()]);
        assert!(cold.cool().0.is_empty(), "the item is in memory");
    }
}

#[test]
fn the_time_for_a_backlog_adds_up_over_its_turns() {
    let (store, clock) = (
        Arc::new(SlowStore::default()),
        Arc::<ManualClock>::default(),
    );
    let (readers, failed) = (ReplicaReaders::default(), Failed::default());
    let mut applier = Applier::new(store.clone(), readers, clock.clone(), failed);
    let machine = Box::new(StateMachine::create(store.clone(), SHARD, vec![NodeId(1)]).unwrap());
    applier.run([ApplyJob::Open { machine }]);
    let answers = Arc::default();
    let millis = [1000, 0, 0, 1].map(|count| {
        let clock = clock.clone();
        store.during_next_get(move || clock.advance(2));
        applier.add([gets(SHARD, 0..count, &answers)]);
        applier.turn(&mut drop)
    });
    assert_eq!(millis, [2, 4, 6, 2]);
}

#[test]
fn a_check_counts_only_for_the_generation_and_the_verdict_that_it_began_with() {
    let mut applier = with_an_item();
    let wrong = Mismatch {
        detail: String::new(),
        found_millis: 0,
        index: 1,
        is_withdrawn: true,
    };
    for (generation, was_wrong, is_wrong, expected) in [
        (2, false, true, false),
        (1, false, true, true),
        (1, false, false, true),
        (1, true, false, false),
        (1, true, true, false),
    ] {
        let [before, mismatch] = [was_wrong, is_wrong].map(|it| it.then(|| wrong.clone()));
        let record = CheckRecord {
            mismatch,
            ..CheckRecord::default()
        };
        applier.record_check(
            SHARD,
            CheckResult {
                generation,
                before,
                record,
            },
        );
        let (stored, answers) = (
            record_of(&*applier.store, SHARD).unwrap(),
            Arc::new(Answers::default()),
        );
        ask(&mut applier, &answers, [get()]);
        assert_eq!(stored.mismatch.is_some(), expected);
        assert_eq!(answers.0.lock()[0].is_err(), expected);
        assert_eq!(applier.readers.get(SHARD).is_none(), expected);
    }
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutants_are_noticed() {
    assert!(mutants::is_noticed(
        mutants::Mutant("OutdatedCheckCounts"),
        a_check_counts_only_for_the_generation_and_the_verdict_that_it_began_with
    ));
    assert!(mutants::is_noticed(
        mutants::Mutant("ReadPassesEntries"),
        a_read_sees_what_gathered_before_it_and_nothing_after_it
    ));
    assert!(mutants::is_noticed(
        mutants::Mutant("LongWorkUntold"),
        of_long_work_the_worker_hears_before_all_of_it_is_done
    ));
}
