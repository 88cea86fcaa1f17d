//! Measures one merge with 1, 2 and 8 threads, and forecasts a large store with the measured speed.
//!
//! `MERGE_MB=92` skips the measurement, and takes that many megabytes a second for one thread.
//! docs/internals/benchmarks.md explains the results. Needs Linux.

#![allow(clippy::print_stdout)]

use std::collections::BTreeMap;
use std::error::Error;
use std::time::{Duration, Instant};

use model::{Key, ShardId};
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use storage::keys::Ordered;
use storage::state::Batch;
use storage::state::forecast::{Forecast, Load};
use storage::state::trial::Trial;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const RUNS: u64 = 16;
const RUN_ITEMS: u32 = 25_000;
const ROUNDS: usize = 3;
const THREADS: [usize; 3] = [1, 2, 8];

/// Items of 1 KB, of which compression saves a third.
fn run(number: u64) -> Batch {
    let (mut random, mut batch) = (StdRng::seed_from_u64(number), Batch::cold());
    for item in 0..RUN_ITEMS {
        let key = Key {
            partition: format!("{number}-{item}").into(),
            sort: bytes::Bytes::new(),
        };
        let mut value = b"attribute ".repeat(100);
        for attribute in value.chunks_mut(100) {
            random.fill_bytes(&mut attribute[35..]);
        }
        batch.put(
            Ordered::items(ShardId::new(1, item % 12), 1).at(&key),
            value,
        );
    }
    batch
}

/// Notes the CPU time of each merging thread, in seconds.
fn sample(times: &mut BTreeMap<String, f64>) -> Result<()> {
    for task in std::fs::read_dir("/proc/self/task")?.flatten() {
        let read = |name| std::fs::read_to_string(task.path().join(name)).unwrap_or_default();
        let (name, counts) = (read("comm"), read("schedstat"));
        if let Some((nanos, _)) = counts
            .split_once(' ')
            .filter(|_| name.starts_with("state-merge"))
        {
            times.insert(
                task.file_name().display().to_string(),
                nanos.parse::<f64>()? / 1e9,
            );
        }
    }
    Ok(())
}

/// Bytes for each second, bytes for each second of CPU time, and the busiest thread's share of that time.
fn measure(threads: usize) -> Result<[f64; 3]> {
    let dir = tempfile::tempdir()?;
    let trial = Trial::new(dir.path(), threads, (0..RUNS).map(run))?;
    let (begun, mut times) = (Instant::now(), BTreeMap::new());
    let thread = std::thread::Builder::new().name("state-merge".into());
    let thread = thread.spawn(move || (trial.merge(), begun.elapsed(), trial))?;
    while !thread.is_finished() {
        sample(&mut times)?;
        std::thread::sleep(Duration::from_millis(20));
    }
    let (bytes, time, _) = thread.join().map_err(|_| "the merge has panicked")?;
    let (bytes, cpu) = (bytes? as f64, times.values().sum::<f64>());
    Ok([
        bytes / time.as_secs_f64(),
        bytes / cpu,
        times.into_values().fold(0.0, f64::max) / cpu,
    ])
}

/// Returns the median speed of one thread.
fn compare_threads() -> Result<f64> {
    let mut speeds = Vec::new();
    for _ in 0..ROUNDS {
        let mut first = None;
        for threads in THREADS {
            let [speed, for_cpu, busiest] = measure(threads)?;
            let one = *first.get_or_insert((speed, for_cpu));
            println!(
                "threads {threads}: {:.0} MB a second, speed {:.2} x, CPU time {:.2} x, the busiest has {busiest:.2}",
                speed / 1e6,
                speed / one.0,
                one.1 / for_cpu
            );
        }
        speeds.extend(first.map(|it| it.0));
    }
    speeds.sort_by(f64::total_cmp);
    Ok(speeds[ROUNDS / 2])
}

fn main() -> Result<()> {
    let speed = match std::env::var("MERGE_MB").map(|it| it.parse::<std::num::NonZeroU32>()) {
        Ok(megabytes) => {
            1e6 * f64::from(
                megabytes
                    .map_err(|_| "MERGE_MB needs a whole number above 0")?
                    .get(),
            )
        }
        Err(_) => compare_threads()?,
    };
    for (is_repair, threads) in [(false, 1), (false, 4), (false, 8), (true, 1), (true, 2)] {
        let writers = if is_repair { "a repair" } else { "random keys" };
        println!(
            "forecast for {writers}, {threads} x {:.0} MB a second:",
            speed / 1e6
        );
        // The writers' lock and the flushes allow about this rate.
        let mut store = Forecast::new(Load {
            is_repair,
            offered: 150e3,
            threads,
            speed,
        });
        let mut seconds = 0.0;
        for (from, to) in [(10.0, 20.0), (70.0, 130.0), (500.0, 1000.0)] {
            seconds += store.grow_to(from).seconds;
            let stage = store.grow_to(to);
            seconds += stage.seconds;
            let rate = stage.items / stage.seconds;
            println!(
                "  {from:3} to {to:4} GB: merged {:4.1} times, {rate:6.0} items a second, at worst {:.2} x that; \
                 up to {} runs; {:.2} x the last level's size; {:.1} h so far",
                stage.merged_items / stage.items,
                stage.lowest_rate / rate,
                stage.most_runs,
                store.space(),
                seconds / 3600.0
            );
        }
    }
    Ok(())
}
