//! Benchmarks of the log: writing, reading back, opening. Entries have payloads of 256 B.
//!
//! `log_against_file` compares the cost of a durable write with a plain file. This benchmark
//! measures the log's own work. Except for `open`, nothing waits for the disk, as long as the page
//! cache accepts the writes.
//!
//! ```text
//! cargo bench --package storage --bench raft_log
//! ```

#![allow(clippy::unwrap_used)]

mod sample;

use std::sync::Arc;

use divan::Bencher;
use divan::counter::ItemsCount;
use storage::disk::RealDisk;
use storage::log::{Log, LogOptions, Read};

use sample::{GROUP, PAYLOAD, Sample, directory, log_path, record_bytes};

fn main() {
    divan::main();
}

/// Writes one batch of this many entries to the page cache, including checksums and index updates.
/// Items are entries.
#[divan::bench(args = [1, 64])]
fn write(bencher: Bencher<'_, '_>, entries: u64) {
    let directory = directory();
    let mut sample = Sample::warm(&directory);
    let counted = bencher.counter(ItemsCount::new(entries as usize));
    counted.bench_local(|| {
        sample.write(entries);
        sample.purge();
    });
}

/// Reads this many consecutive entries for a lagging follower, from the page cache, with checksums
/// verified. Each batch contains one entry, as for a group with one client. Items are entries.
#[divan::bench(args = [1, 64, 1024])]
fn read_back(bencher: Bencher<'_, '_>, entries: usize) {
    read(bencher, entries, 1, entries * record_bytes(1));
}

/// The same with 64 entries per batch.
#[divan::bench(args = [1, 64, 1024])]
fn read_back_large_batches(bencher: Bencher<'_, '_>, entries: usize) {
    read(bencher, entries, 64, entries * PAYLOAD);
}

/// Reads entries from the start of a batch, with `of_a_batch` entries per batch. `max_bytes` is
/// chosen so that the log returns exactly the requested entries.
fn read(bencher: Bencher<'_, '_>, entries: usize, of_a_batch: usize, max_bytes: usize) {
    const BATCHES: usize = 2048;
    let directory = directory();
    let mut sample = Sample::empty(&directory);
    for _ in 0..BATCHES {
        sample.write(of_a_batch as u64);
    }
    let reader = sample.log.reader();
    let wanted = entries.div_ceil(of_a_batch);
    // Reads from different positions all over the log. A prime step visits all of them.
    let mut batch = 0;
    let starts = || {
        batch = (batch + 1009) % (BATCHES - wanted);
        (batch * of_a_batch + 1) as u64
    };
    let counted = bencher.counter(ItemsCount::new(entries));
    counted.with_inputs(starts).bench_local_values(|from| {
        let found = reader.read(GROUP, from, max_bytes).unwrap();
        let Read::Entries { entries: found, .. } = found else {
            unreachable!("nothing is purged");
        };
        assert_eq!(found.len(), entries);
        found
    });
}

/// Opens a log with this many entries, 64 per batch, from the page cache. It reads and checks all
/// of them, returns the last 256 KiB, and creates a new segment with its syncs. Items are entries.
#[divan::bench(args = [1_024, 65_536], sample_count = 20, sample_size = 1)]
fn open(bencher: Bencher<'_, '_>, entries: u64) {
    let directory = directory();
    let mut sample = Sample::empty(&directory);
    for _ in 0..entries / 64 {
        sample.write(64);
    }
    sample.log.close().unwrap();
    let counted = bencher.counter(ItemsCount::new(entries as usize));
    counted.bench_local(|| {
        let path = log_path(&directory);
        let (log, groups) = Log::open(Arc::new(RealDisk), &path, LogOptions::default()).unwrap();
        assert_eq!(groups[&GROUP].last_index, entries);
        log
    });
}
