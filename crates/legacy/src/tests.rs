//! The state machine and the decisions. The end-to-end tests read real directories.

use std::sync::Arc;

use bytes::Bytes;
use model::{ShardId, TableId};
use storage::state::MemoryStore;

use crate::Table;
use crate::records::{
    COUNTER_BITS, Command, CommandBatch, Condition, Key, ShardMeta, TransactionItem,
};
use crate::shard::Shard;
use crate::transactions::decide_all;

const NOW: u64 = 1_000_000;
const LATER: u64 = NOW + 600_000;
const TIMESTAMP: u64 = (NOW + 1) << COUNTER_BITS;

fn key() -> Key {
    Key {
        partition: Bytes::from_static(b"k"),
        sort: Bytes::new(),
    }
}

fn put(sequence: u64, value: &'static str, condition: Condition) -> Command {
    Command::Put {
        key: key(),
        value: value.into(),
        request: (NOW, 1, sequence),
        condition,
    }
}

/// The first phase of a transaction that writes `new` to the tables 1 and 2.
fn prepare() -> Command {
    let item = TransactionItem {
        key: key(),
        value: "new".into(),
        condition: Condition::Always,
    };
    Command::Prepare {
        transaction: 7,
        timestamp: TIMESTAMP,
        items: vec![item],
        participants: vec![(1, key()), (2, key())],
    }
}

fn decide(commit: bool) -> Command {
    Command::Decide {
        transaction: 7,
        timestamp: TIMESTAMP,
        commit,
    }
}

/// A table with one shard, after an entry with these commands and an empty one at `last_millis`.
fn table(id: u64, commands: Vec<Command>, last_millis: u64) -> Table {
    let id = TableId(id);
    let shard = ShardId {
        table: id,
        number: 0,
    };
    let store = Arc::new(MemoryStore::default());
    let mut shard = Shard::open(store, shard, 0, (0, u64::MAX), ShardMeta::default()).unwrap();
    for (now_millis, commands) in [(NOW, commands), (last_millis, Vec::new())] {
        shard
            .apply(CommandBatch {
                now_millis,
                commands,
            })
            .unwrap();
    }
    Table {
        id,
        name: id.to_string(),
        shards: vec![shard],
    }
}

/// The value of the only key, or nothing.
fn value(table: &Table) -> Bytes {
    let item = table.items().next().transpose().unwrap();
    item.unwrap_or_default().1
}

#[test]
fn only_the_commands_that_took_effect_are_replayed() {
    let always = |sequence, value| put(sequence, value, Condition::Always);
    let delete = || Command::Delete {
        key: key(),
        request: (NOW, 2, 0),
        condition: Condition::Always,
    };
    let cases = [
        (vec![always(1, "a"), always(2, "b"), always(1, "a")], "b"),
        (vec![always(1, "a"), put(2, "b", Condition::NotExists)], "a"),
        (
            vec![always(1, "a"), put(2, "b", Condition::VersionIs(2))],
            "a",
        ),
        (vec![always(1, "a"), delete()], ""),
        (
            vec![
                always(1, "a"),
                delete(),
                always(2, "b"),
                put(3, "c", Condition::VersionIs(3)),
            ],
            "c",
        ),
        (vec![delete(), always(1, "a"), delete()], "a"),
        (vec![prepare(), always(1, "a"), decide(false)], ""),
        (
            vec![prepare(), always(1, "a"), decide(true), always(1, "a")],
            "a",
        ),
        (vec![decide(false), prepare(), decide(true)], ""),
    ];
    for (number, (commands, expected)) in cases.into_iter().enumerate() {
        assert_eq!(value(&table(1, commands, NOW)), expected, "case {number}");
    }
}

#[test]
fn a_prepared_transaction_ends_as_its_other_participant_shows() {
    let cases = [
        (vec![prepare()], NOW, Some("new")),
        (vec![prepare(), decide(true)], NOW, Some("new")),
        (vec![prepare(), decide(false)], NOW, Some("")),
        (vec![], NOW, Some("")),
        (vec![prepare(), decide(false)], LATER, Some("")),
        (vec![prepare(), decide(true)], LATER, None),
    ];
    for (number, (other, last_millis, expected)) in cases.into_iter().enumerate() {
        let mut tables = [table(1, vec![prepare()], NOW), table(2, other, last_millis)];
        assert_eq!(
            decide_all(&mut tables).is_ok(),
            expected.is_some(),
            "case {number}"
        );
        if let Some(expected) = expected {
            assert_eq!(value(&tables[0]), expected, "case {number}");
            assert_eq!(value(&tables[1]), expected, "case {number}");
        }
    }
}
