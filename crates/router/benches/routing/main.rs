//! Measures how long the router takes to find the node for a key. It sends nothing.
//!
//! There are a hundred tables on six nodes, with three replicas of each shard. Each operation uses
//! a new key of 16 B.
//!
//! The module [`requests`] counts the allocations of whole requests.
//!
//! ```text
//! cargo bench --package router --bench routing
//! ```

#![allow(clippy::unwrap_used)]

mod requests;

use divan::counter::ItemsCount;
use divan::{AllocProfiler, Bencher};
use model::{Key, NodeId, Table, TableId, TableState};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use router::bench_support::Routing;
use tokio::runtime::{Builder, Runtime};

const TABLES: u64 = 100;
const NODES: u64 = 6;
const NAME: &str = "table-50";

#[global_allocator]
static ALLOCATOR: AllocProfiler = AllocProfiler::system();

fn main() {
    divan::main();
}

/// Finds the table's record and the shard of the key.
#[divan::bench(args = [1, 12, 1024])]
fn shard_of_a_key(bencher: Bencher<'_, '_>, shards: u32) {
    measure(bencher, shards, |routing, key| {
        routing.shard(NAME, key).unwrap();
    });
}

/// Also finds the leader, for a consistent read or a write.
#[divan::bench(args = [1, 12, 1024])]
fn leader_for_a_key(bencher: Bencher<'_, '_>, shards: u32) {
    measure(bencher, shards, |routing, key| {
        routing.first(NAME, key, true).unwrap();
    });
}

/// Also selects a replica, for an eventual read.
#[divan::bench(args = [1, 12, 1024])]
fn replica_for_a_key(bencher: Bencher<'_, '_>, shards: u32) {
    measure(bencher, shards, |routing, key| {
        routing.first(NAME, key, false).unwrap();
    });
}

fn measure(bencher: Bencher<'_, '_>, shards: u32, work: impl Fn(&Routing, &Key)) {
    let (runtime, routing) = routing(shards);
    let _entered = runtime.enter();
    let mut random = SmallRng::seed_from_u64(1);
    let key = || Key::new(format!("{:016x}", random.random::<u64>()).into()).unwrap();
    let counted = bencher.counter(ItemsCount::new(1usize));
    let keys = counted.with_inputs(key);
    keys.bench_local_refs(|key| work(&routing, key));
}

/// The runtime never runs, so no connection attempt can fail during the measurement.
fn routing(shards: u32) -> (Runtime, Routing) {
    let runtime = Builder::new_current_thread().build().unwrap();
    let entered = runtime.enter();
    let routing = Routing::new((1..=TABLES).map(|id| table(id, shards)));
    drop(entered);
    (runtime, routing)
}

fn table(id: u64, shards: u32) -> Table {
    let nodes = |shard: u64| (shard..shard + 3).map(|node| NodeId(node % NODES + 1));
    let nodes = (0..u64::from(shards)).map(|shard| nodes(shard).collect());
    Table {
        state: TableState::Available,
        ..Table::new(
            TableId(id),
            format!("table-{id}").parse().unwrap(),
            nodes.collect(),
        )
    }
}
