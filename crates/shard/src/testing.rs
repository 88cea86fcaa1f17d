//! Test utilities for several crates (feature `testing`).

#![allow(clippy::unwrap_used, clippy::missing_panics_doc)]

mod cold;

use std::sync::Arc;

use bytes::Bytes;
use items::{EncodedItem, KeyAttribute, Kind, Number};
use model::{Action, Command, Condition, Distance, Key, RequestId, Search, ShardId, Write};
use raft::{Entry, EntryKind, Index, Term};
use storage::snapshot::{SnapshotSink, SnapshotSource};
use storage::state::{MemoryStore, StateStore as _};

pub use self::cold::ColdStore;
use crate::CommandBatch;

/// Creates an entry of term 1 with these commands.
pub fn entry(index: u64, now_millis: u64, commands: Vec<Command>) -> Entry {
    let commands: Vec<_> = commands.into_iter().map(Into::into).collect();
    Entry {
        index: Index(index),
        term: Term(1),
        kind: EntryKind::Commands,
        payload: CommandBatch::encode(now_millis, &commands),
    }
}

/// Creates an unconditional put.
pub fn put(name: &str, value: &str, request: RequestId) -> Command {
    let key = Key::new(Bytes::copy_from_slice(name.as_bytes())).unwrap();
    let action = Action::Put(Bytes::copy_from_slice(value.as_bytes()));
    let write = Write::new(key, action, Condition::Always);
    Command::Write { request, write }
}

/// Copies a shard's state to another store, as a generation that is not current yet. Returns its
/// number.
pub fn transfer(from: &MemoryStore, to: &MemoryStore, shard: ShardId) -> u32 {
    let mut source = SnapshotSource::new(from.view(), shard).unwrap();
    let header = source.header().clone();
    let mut sink = SnapshotSink::begin(Arc::new(to.clone()), header, None).unwrap();
    while let Some(chunk) = source.next_chunk(1000).unwrap() {
        sink.add(chunk).unwrap();
    }
    sink.finish().unwrap().generation
}

/// Puts an entry of a vector index with a vector and a group, or deletes it. Its partition key is
/// `id % 4` as text. The request was issued at 1 ms.
pub fn put_vector(sequence: u64, id: u16, content: Option<(&[f32], u8)>) -> Command {
    let key = Key {
        partition: (id % 4).to_string().into(),
        sort: id.to_string().into(),
    };
    let action = content.map_or(Action::Delete, |(vector, group)| {
        let (group, packed) = (Number::from(u64::from(group)), vectors::pack(vector));
        let attributes = [
            ("group", Kind::N, group.as_bytes()),
            ("vector", Kind::B, &packed[..]),
        ];
        Action::Put(
            EncodedItem::of_scalars(attributes.into_iter())
                .unwrap()
                .into_bytes(),
        )
    });
    let request = RequestId {
        issued_millis: 1,
        client: 1,
        sequence,
    };
    let write = Write::new(key, action, Condition::Always);
    Command::Write { request, write }
}

/// Searches for the ten nearest entries of [`put_vector`].
pub fn search(vector: &[f32]) -> Search {
    Search {
        attribute: "vector".to_owned(),
        distance: Distance::Euclidean,
        columns: vec![KeyAttribute {
            name: "group".to_owned(),
            kind: Kind::N,
        }],
        vector: vectors::pack(vector).into(),
        partition: None,
        filter: None,
        limit: 10,
        projection: None,
        max_bytes: 1 << 20,
    }
}

/// A query for all items of a partition key.
pub fn query(partition: &str) -> model::Scan {
    let key = Bytes::copy_from_slice(partition.as_bytes());
    let sort = (std::ops::Bound::Unbounded, std::ops::Bound::Unbounded);
    model::Scan {
        hashes: model::HashRange::ALL,
        partition: Some(model::Partition { key, sort }),
        backward: false,
        after: None,
        limit: u32::MAX,
        max_bytes: model::limits::MAX_PAGE_BYTES as u32,
        filter: None,
        select: model::Select::All,
    }
}
