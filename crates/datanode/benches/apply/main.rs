//! Measures applying entries with puts to a shard. The shard has 100,000 items of 128 B with keys
//! of 16 B. The store is in memory, or that of a data node.
//!
//! ```text
//! entry ─ decode ─▶ commands ─ look the old items up ─▶ batch ─ write ─▶ store
//!         decode            stage (with decode)                 write
//!         ╰────────────────────────── apply ──────────────────────────╯
//! ```
//!
//! Items are puts or look-ups. No write waits for a sync: as in a data node, the store syncs
//! regularly, in the background or within a measurement.
//!
//! ```text
//! cargo bench --package datanode --bench apply
//! ```

#![allow(clippy::unwrap_used)]

mod fixture;

use std::cell::RefCell;
use std::sync::Arc;

use ::shard::CommandBatch;
use datanode::Failed;
use datanode::applier::Applier;
use datanode::replica_readers::ReplicaReaders;
use datanode::worker::ApplyJob;
use divan::Bencher;
use divan::counter::ItemsCount;
use environment::SystemClock;

use fixture::{Keys, Kind, Lsm, Memory, Shard, Source, directory, machine, shard_id};

fn main() {
    divan::main();
}

/// Decodes the commands of an entry.
#[divan::bench(args = [1, 6, 64])]
fn decode(bencher: Bencher<'_, '_>, puts: usize) {
    let payload = Source::new(shard_id(0)).entry(puts, Keys::New).payload;
    let counted = bencher.counter(ItemsCount::new(puts));
    counted.bench_local(|| CommandBatch::decode(&payload));
}

/// One entry with this many puts to new keys.
#[divan::bench(types = [Memory, Lsm], args = [1, 6, 64])]
fn apply_to_new_keys<K: Kind>(bencher: Bencher<'_, '_>, puts: usize) {
    apply::<K>(bencher, puts, Keys::New);
}

/// One entry with this many puts to existing keys.
#[divan::bench(types = [Memory, Lsm], args = [1, 6, 64])]
fn apply_to_existing_keys<K: Kind>(bencher: Bencher<'_, '_>, puts: usize) {
    apply::<K>(bencher, puts, Keys::Existing);
}

/// One entry with this many puts to a few keys that are written all the time.
#[divan::bench(types = [Memory, Lsm], args = [1, 6, 64])]
fn apply_to_recent_keys<K: Kind>(bencher: Bencher<'_, '_>, puts: usize) {
    apply::<K>(bencher, puts, Keys::Recent);
}

/// Applies one entry per sample. Creating the next entry is not measured.
fn apply<K: Kind>(bencher: Bencher<'_, '_>, puts: usize, keys: Keys) {
    let shard = RefCell::new(Shard::new::<K>());
    let counted = bencher.counter(ItemsCount::new(puts));
    let entries = || shard.borrow_mut().entry(puts, keys);
    counted.with_inputs(entries).bench_local_refs(|entry| {
        let machine = &mut shard.borrow_mut().machine;
        machine.apply(std::slice::from_ref(entry)).unwrap()
    });
}

/// The first half of applying, with existing keys: decodes the entry, looks up the old items and
/// creates the batch.
#[divan::bench(types = [Memory, Lsm], args = [1, 6, 64], sample_size = 1)]
fn stage<K: Kind>(bencher: Bencher<'_, '_>, puts: usize) {
    let shard = RefCell::new(Shard::new::<K>());
    let staged = RefCell::new(None);
    let counted = bencher.counter(ItemsCount::new(puts));
    // Ends the previous sample's work.
    let entries = || {
        let mut shard = shard.borrow_mut();
        if let Some((staged, batch)) = staged.take() {
            let written = shard.store.write(batch);
            shard.machine.end(staged, &written).unwrap();
        }
        shard.entry(puts, Keys::Existing)
    };
    counted.with_inputs(entries).bench_local_values(|entry| {
        let machine = &mut shard.borrow_mut().machine;
        *staged.borrow_mut() = Some(machine.stage(&[entry]).unwrap());
    });
}

/// The second half of applying: writes an entry's batch to the store. Each batch contains the
/// items, the shard's metadata and the remembered requests.
#[divan::bench(types = [Memory, Lsm], args = [1, 6, 64], sample_size = 1)]
fn write<K: Kind>(bencher: Bencher<'_, '_>, puts: usize) {
    let shard = RefCell::new(Shard::new::<K>());
    let store = Arc::clone(&shard.borrow().store);
    let staged = RefCell::new(None);
    let counted = bencher.counter(ItemsCount::new(puts));
    let batches = || {
        let mut shard = shard.borrow_mut();
        if let Some(staged) = staged.take() {
            shard.machine.end(staged, &Ok(())).unwrap();
        }
        let entry = shard.entry(puts, Keys::Existing);
        let (next, batch) = shard.machine.stage(&[entry]).unwrap();
        *staged.borrow_mut() = Some(next);
        batch
    };
    counted
        .with_inputs(batches)
        .bench_local_values(|batch| store.write(batch).unwrap());
}

/// Looks up an existing item, like an eventual get.
#[divan::bench(types = [Memory, Lsm])]
fn look_up_existing<K: Kind>(bencher: Bencher<'_, '_>) {
    look_up::<K>(bencher, Keys::Existing);
}

/// Looks up one of the items that were written last.
#[divan::bench(types = [Memory, Lsm])]
fn look_up_recent<K: Kind>(bencher: Bencher<'_, '_>) {
    look_up::<K>(bencher, Keys::Recent);
}

/// Looks up an item that does not exist.
#[divan::bench(types = [Memory, Lsm])]
fn look_up_absent<K: Kind>(bencher: Bencher<'_, '_>) {
    look_up::<K>(bencher, Keys::New);
}

fn look_up<K: Kind>(bencher: Bencher<'_, '_>, keys: Keys) {
    let mut shard = Shard::new::<K>();
    let reader = shard.machine.reader();
    bencher
        .counter(ItemsCount::new(1usize))
        .with_inputs(|| shard.source.key(keys))
        .bench_local_refs(|key| reader.get(key).unwrap());
}

/// One run of an applier if this many groups each have an entry with six puts to new keys. It
/// writes to the store once.
#[divan::bench(types = [Memory, Lsm], args = [1, 12])]
fn applier<K: Kind>(bencher: Bencher<'_, '_>, groups: u32) {
    const PUTS: usize = 6;
    let directory = directory();
    let store = K::open(&directory);
    let clock = Arc::new(SystemClock::default());
    let mut applier = Applier::new(
        Arc::clone(&store),
        ReplicaReaders::default(),
        clock,
        Failed::default(),
    );
    applier.run((0..groups).map(|index| ApplyJob::Open {
        machine: Box::new(machine(&store, shard_id(index))),
    }));
    let mut sources: Vec<_> = (0..groups).map(|i| Source::new(shard_id(i))).collect();
    let jobs = || {
        let jobs = sources.iter_mut().map(|source| source.job(PUTS));
        jobs.collect::<Vec<_>>()
    };
    bencher
        .counter(ItemsCount::new(PUTS * groups as usize))
        .with_inputs(jobs)
        .bench_local_values(|jobs| applier.run(jobs));
}
