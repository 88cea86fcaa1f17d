use api::Reason;
use bytes::Bytes;
use environment::SystemClock;
use model::{
    Action, Command, Condition, Consistency, Key, RequestId, TableId, VersionedValue, Write,
};
use parking_lot::Mutex;
use shard::testing::{self, entry, transfer};
use storage::state::MemoryStore;

use super::*;
use crate::failure::FailureKind;
use crate::operation::tests::Collected;
use crate::operation::{ReplySink, ShardResult};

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
    let job = |shard| {
        let put = Write::new(key(), Action::Put(large.clone()), Condition::Always);
        let mut entries = vec![write(1, put)];
        entries.extend((2..=4).map(|index| {
            let check = Write::new(key(), Action::Keep, condition.clone());
            write(index, check)
        }));
        ApplyJob::Entries {
            shard,
            entries,
            replies: Vec::new(),
            leader: None,
        }
    };
    let mut told = Vec::new();
    applier.run_and_tell([job(first), job(second)], &mut |input| {
        told.push(applied(&[input]));
    });
    let rounds = [(0, 2), (0, 3), (0, 4), (1, 2), (1, 3), (1, 4)];
    assert_eq!(told.concat(), rounds);
    assert_eq!(told.len(), rounds.len());
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutant_is_noticed() {
    assert!(mutants::is_noticed(
        mutants::Mutant::LongWorkUntold,
        of_long_work_the_worker_hears_before_all_of_it_is_done
    ));
}
