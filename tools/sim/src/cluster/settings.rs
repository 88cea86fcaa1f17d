//! The settings of the simulated processes, and the bounds that follow from them.

use std::time::Duration;

use coordination::simulated::EnsembleOptions;
use datanode::Tuning;
use environment::Limits;
use storage::log::LogOptions;

use crate::invariants::Bounds;
use crate::network::Regions;
use crate::rng::Rng;
use crate::scenario::{Drill, Scenario};
use crate::workload::{
    BACKUP_SHARDS, BATCH_SHARDS, BUCKET, Course, DIARY_SHARDS, FEATURE_SHARDS, ITEM_SHARDS,
    PURGE_SHARDS,
};

/// Maximum number of bytes that may wait for a node's disks.
const BACKLOG_BYTES: usize = 4 << 20;

/// Small logs, so that compaction and snapshots happen within seconds. Groups quiesce and
/// leadership returns to the preferred leader after about a second, so that both happen often.
pub(super) fn tuning(seed: u64, scenario: &Scenario) -> Tuning {
    let has_codes = Rng::new(seed, "codes").chance(0.875);
    let mut tuning = Tuning {
        log_budget_bytes: 2 << 20,
        group_log_bytes: scenario.group_log_bytes,
        catch_up_bytes: catch_up_bytes(seed, scenario),
        checkpoint_interval_millis: 2_000,
        quiesce_ticks: 30,
        store_persist_interval_millis: scenario.persist_millis,
        snapshot_chunk_bytes: 8 << 10,
        preferred_leader_ticks: 20,
        max_backlog_bytes: BACKLOG_BYTES,
        // So that all this happens several times in a run.
        backfill_items: 3,
        index_comparison_millis: 10_000,
        expiry_delay_millis: 1_000,
        split_step_bytes: 1 << 10,
        split_idle_millis: 10_000,
        // Without room for codes, searches read the store.
        vector_code_bytes: if has_codes { 24 << 20 } else { 0 },
        read_mode: scenario.read_mode,
        change_log_bytes: scenario.change_log_bytes.unwrap_or(u64::MAX),
        ..Tuning::default()
    };
    if scenario.drill.is_some() {
        // Commands have their full size, so that they fill a link. Searches are as slow as the links.
        tuning.backfill_items = Tuning::default().backfill_items;
        tuning.max_backlog_bytes = Tuning::default().max_backlog_bytes;
        tuning.expiry_bytes_per_second = 64 << 10;
    } else if !scenario.is_timed() && Rng::new(seed, "erasure").chance(0.25) {
        // Rounds purge the logs and replace their files every few seconds.
        tuning.erase_within_millis = 10_000;
    }
    tuning
}

/// A drill has room for all that a node misses. Elsewhere the budget often runs out, or is empty.
fn catch_up_bytes(seed: u64, scenario: &Scenario) -> u64 {
    match scenario.drill {
        Some(_) => 16 << 20,
        None => Rng::new(seed, "catching up").between(0, 2) << 20,
    }
}

/// The scheduler's limits, which must not depend on the machine that simulates. Small ones let two
/// puts run at a time, so that a few clients form queues. Some seeds of each scenario have them,
/// unless its clients must be served in a fixed time.
pub(super) fn limits(seed: u64, scenario: &Scenario) -> Limits {
    let mut limits = Limits::for_cores(2);
    let is_drawn = !scenario.is_timed() && Rng::new(seed, "limits").chance(0.125);
    if scenario.workload.neighbours || is_drawn {
        limits.wave = 200;
        limits.window = limits.wave;
        limits.patience = Duration::from_secs(1);
    }
    limits
}

/// Each worker sends heartbeats to every other node. With the usual ten a second, they would take
/// most of a run's time.
pub(super) fn join_large_cluster(options: &mut datanode::Options, zone: u8) {
    options.zone = Some(format!("zone-{zone}"));
    options.tuning = Tuning {
        tick_millis: 250,
        heartbeat_ticks: 4,
        election_ticks: 12,
        quiesce_ticks: 24,
        preferred_leader_ticks: 24,
        ..Tuning::default()
    };
}

/// With regions, each call to ZooKeeper takes a round trip, as a write does in its leader's region.
pub(super) fn ensemble(regions: Option<Regions>) -> EnsembleOptions {
    let mut options = EnsembleOptions::default();
    let one_way = regions.map_or(0, |it| 500 * it.round_trips[0]);
    let (least, most) = options.latency_micros.into_inner();
    options.latency_micros = least + one_way..=most + one_way;
    options
}

/// The timing of production, except for what a scenario makes happen sooner.
pub(super) fn timing(scenario: &Scenario) -> router::Timing {
    let mut timing = router::Timing::default();
    if let Some(millis) = scenario.replace_millis {
        timing.replace_after = Duration::from_millis(millis);
        timing.replace_stopped_after = 2 * timing.replace_after;
        timing.balance_every = Duration::from_secs(30);
    }
    if let Some(millis) = scenario.recovery_millis {
        let after = Duration::from_millis(millis);
        let transactions = &mut timing.transactions;
        transactions.sweep_interval = after / 2;
        transactions.takeover_jitter = after / 2;
        transactions.undecided_after = after;
        transactions.entry_after = after / 2;
        transactions.pending_after = after;
        transactions.decided_after = after;
    }
    if let Some(backups) = scenario.workload.backups {
        // Rounds, copies and collections happen many times in a run, and fill several files.
        let pauses = |count: u64| Duration::from_millis(count * backups.pause_millis);
        timing.backups = router::BackupTiming {
            round_every: pauses(8),
            busy_round_every: pauses(4),
            check_every: pauses(6),
            copy_every: (pauses(30), pauses(60)),
            collect_every: pauses(25),
            abandon_after: Duration::from_secs(15),
            store_timeout: Duration::from_secs(2),
            day: pauses(40),
            file_bytes: 600,
            page_names: 24,
            ..timing.backups
        };
    }
    if scenario.drill.is_some() {
        timing.backups.round_every = Duration::from_secs(3);
    }
    if scenario.drill == Some(Drill::Widening) {
        timing.balance_every = Duration::from_secs(3);
        // Some pages end early, but most get far enough to probe shards.
        timing.page_time = Duration::from_millis(25);
    }
    if let Some(work) = scenario.workload.jobs {
        // No export outlasts its copy, and an import records its progress within a file.
        timing.backups.day = work.day();
        timing.backups.check_every = Duration::from_millis(200);
    }
    timing
}

/// The backup store is also the bucket of jobs, so that both have its faults. Imports, which can't
/// choose their shards, get few.
pub(super) fn allow_jobs(options: &mut router::Options) {
    if let (Some(store), Some(dynamodb)) = (&options.backup_store, &mut options.dynamodb) {
        options.export_buckets.insert(BUCKET.into(), store.clone());
        dynamodb.default_shards = Some(2);
    }
}

pub(super) fn log_options() -> LogOptions {
    LogOptions {
        segment_bytes: 128 << 10,
        spare_segments: 1,
        memory_tail_bytes: 16 << 10,
        ..LogOptions::default()
    }
}

/// Upper bounds for the size of a node's log.
///
/// A group is compacted beyond `group_log_bytes`, or beyond four times that while a follower
/// receives a snapshot. Compaction frees stretches of 64 KiB; the first and the last stretch may be
/// needed in part. The budget for members that lag comes on top.
///
/// Entries that are not yet applied and durable are needed too. Their size is limited by what a
/// node accepts while its disks are slow.
///
/// The log rewrites entries that pin old segments once the files exceed three times the needed
/// bytes plus three segments. Of these segments, one is active and one is spare. A separate reserve
/// allows a start on a full disk.
pub(super) fn bounds(seed: u64, scenario: &Scenario) -> Bounds {
    let work = &scenario.workload;
    let tables = work.tables.iter().map(|table| u64::from(table.shards));
    let churned = work.churners * (scenario.churn.names + 1) * u64::from(scenario.churn.shards);
    let items = if work.items > 0.0 {
        u64::from(ITEM_SHARDS)
    } else {
        0
    };
    let things = work.thing_writers.min(1) * FEATURE_SHARDS + u64::from(work.diary) * DIARY_SHARDS;
    let things = things + u64::from(work.audits_batches) * BATCH_SHARDS;
    let things = things + work.course.map_or(0, |_| u64::from(Course::SHARDS));
    let purged = work.purged_items.min(1) * PURGE_SHARDS;
    let backed_up = work.backups.map_or(0, |_| BACKUP_SHARDS);
    // Shards that split by size have a key each, at least.
    let children = work
        .splits
        .map_or(0, |it| it.most_shards as u64 + work.keys);
    let groups = children + tables.sum::<u64>() + churned + items + things + purged + backed_up;
    let backlog_bytes = 2 * BACKLOG_BYTES as u64;
    let live_bytes = groups * (4 * scenario.group_log_bytes + 2 * (64 << 10)) + backlog_bytes;
    let live_bytes = live_bytes + catch_up_bytes(seed, scenario);
    Bounds {
        live_bytes,
        log_bytes: 3 * live_bytes + 6 * log_options().segment_bytes,
        backlog_bytes,
    }
}
