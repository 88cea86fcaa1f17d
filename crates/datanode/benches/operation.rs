//! Measures encoding and decoding operations between nodes: a router's frame from bytes to
//! operations, and the answers back to bytes.
//!
//! A frame contains puts of 128 B with keys of 16 B, or gets of such items. Items are operations.
//!
//! ```text
//! cargo bench --package datanode --bench operation
//! ```

#![allow(clippy::unwrap_used)]

use api::{convert, internal, v1};
use bytes::Bytes;
use divan::counter::ItemsCount;
use divan::{Bencher, black_box};
use model::{
    Action, Command, Condition, Consistency, Key, NodeId, Operation, Read, RequestId, Response,
    VersionedValue, Write, codec,
};
use prost::Message as _;
use shard::CommandBatch;

const OPERATIONS: [usize; 2] = [1, 32];
const VALUE: usize = 128;

fn main() {
    let postcard = codec::encode_to(&put_command(1), Vec::new()).len();
    let protobuf = put_message(1).encoded_len();
    eprintln!("one put has {postcard} B as postcard and {protobuf} B as protobuf");
    divan::main();
}

/// Encodes the puts of a frame, like a router.
#[divan::bench(args = OPERATIONS)]
fn encode_puts(bencher: Bencher<'_, '_>, operations: usize) {
    let counted = bencher.counter(ItemsCount::new(operations));
    counted.bench_local(|| frame(operations, put).encode_to_vec());
}

/// Converts the puts of a frame to an entry, like a leader before it proposes them. The entry uses
/// the puts' own bytes.
#[divan::bench(args = OPERATIONS)]
fn frame_to_entry(bencher: Bencher<'_, '_>, operations: usize) {
    let bytes = Bytes::from(frame(operations, put).encode_to_vec());
    let counted = bencher.counter(ItemsCount::new(operations));
    counted.bench_local(|| {
        let commands = decode(&bytes).into_iter().map(|operation| match operation {
            Operation::Command(command) => command,
            Operation::Read(_) => unreachable!("the frame has puts"),
        });
        CommandBatch::encode(1_700_000_000_000, &commands.collect::<Vec<_>>())
    });
}

/// Decodes a frame of gets.
#[divan::bench(args = OPERATIONS)]
fn decode_gets(bencher: Bencher<'_, '_>, operations: usize) {
    let bytes = Bytes::from(frame(operations, get).encode_to_vec());
    let counted = bencher.counter(ItemsCount::new(operations));
    counted.bench_local(|| decode(&bytes));
}

/// Encodes the answers to gets.
#[divan::bench(args = OPERATIONS)]
fn encode_found(bencher: Bencher<'_, '_>, operations: usize) {
    let value = Bytes::from(vec![7; VALUE]);
    let counted = bencher.counter(ItemsCount::new(operations));
    counted.bench_local(|| {
        let results = (0..operations as u64).map(|correlation| {
            let value = value.clone();
            let version = correlation;
            let found = Response::Item(Some(VersionedValue { value, version }));
            convert::result_message(correlation, Some(NodeId(1)), Ok(found))
        });
        let results = results.collect();
        internal::ResultBatch { results }.encode_to_vec()
    });
}

/// Encodes and decodes one put in the log's encoding.
#[divan::bench]
fn put_as_postcard(bencher: Bencher<'_, '_>) {
    let command = put_command(1);
    bencher.bench_local(|| {
        let bytes = codec::encode_to(black_box(&command), Vec::with_capacity(2 * VALUE)).into();
        codec::decode::<Command>(&bytes).unwrap()
    });
}

/// The same with the alternative, protobuf (decision 42).
#[divan::bench]
fn put_as_protobuf(bencher: Bencher<'_, '_>) {
    let message = put_message(1);
    bencher.bench_local(|| {
        let bytes = Bytes::from(black_box(&message).encode_to_vec());
        v1::PutRequest::decode(bytes).unwrap()
    });
}

fn decode(frame: &Bytes) -> Vec<Operation> {
    let frame = internal::OperationBatch::decode(frame.clone()).unwrap();
    let kinds = frame.operations.into_iter().map(|one| one.kind);
    kinds
        .map(convert::operation)
        .collect::<Result<_, _>>()
        .unwrap()
}

fn frame(operations: usize, make: fn(u64) -> Operation) -> internal::OperationBatch {
    let operations = (1..=operations as u64).map(|correlation| internal::Operation {
        correlation,
        table: 1,
        shard: 3,
        timeout_millis: 5_000,
        kind: Some(make(correlation).into()),
        ..internal::Operation::default()
    });
    internal::OperationBatch {
        operations: operations.collect(),
        cancelled: Vec::new(),
    }
}

fn key(number: u64) -> Key {
    Key::new(format!("{number:016x}").into()).unwrap()
}

fn request(sequence: u64) -> RequestId {
    RequestId {
        issued_millis: 1_700_000_000_000,
        client: 0x0123_4567_89ab_cdef,
        sequence,
    }
}

fn put(number: u64) -> Operation {
    put_command(number).into()
}

fn put_command(number: u64) -> Command {
    let value = Action::Put(vec![7; VALUE].into());
    Command::Write {
        request: request(number),
        write: Write::new(key(number), value, Condition::Always),
    }
}

fn put_message(number: u64) -> v1::PutRequest {
    v1::PutRequest {
        key: format!("{number:016x}").into(),
        value: vec![7; VALUE].into(),
        request_id: Some(request(number).into()),
        ..v1::PutRequest::default()
    }
}

fn get(number: u64) -> Operation {
    Operation::Read(Read::Get {
        key: key(number),
        consistency: Consistency::Strong,
    })
}
