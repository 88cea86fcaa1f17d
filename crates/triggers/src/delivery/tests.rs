use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use dynamodb::stream::sequence_number;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::{Condition, Start};

const SHARD: u32 = 7;

fn delivery(change: impl FnOnce(&mut Settings)) -> Delivery {
    let mut settings = Settings::new("", "f", Start::Latest);
    change(&mut settings);
    Delivery::new(&settings, SHARD, 0)
}

fn record(position: u64, millis: u64) -> Record {
    Record {
        position,
        key_hash: position % 5,
        millis,
        json: position.to_string().into(),
    }
}

fn push(delivery: &mut Delivery, positions: RangeInclusive<u64>, now: u64) {
    let end = *positions.end();
    delivery.push(positions.map(|it| record(it, now)).collect(), end, now);
}

fn positions(records: &[Record]) -> Vec<u64> {
    records.iter().map(|it| it.position).collect()
}

/// Answers the next call, and returns its positions.
fn call(delivery: &mut Delivery, outcome: Outcome, now: u64) -> Vec<u64> {
    let Some(Action::Call(call)) = delivery.next_action(now) else {
        panic!("no call at {now}");
    };
    assert!(call.event().len() <= 6 << 20);
    let fails = outcome != Outcome::Success;
    assert_eq!(delivery.answered(call.lane, outcome, now).is_some(), fails);
    positions(&call.records)
}

fn dropped(delivery: &mut Delivery, now: u64) -> (Vec<u64>, Condition, u32) {
    let Some(Action::Drop(it)) = delivery.next_action(now) else {
        panic!("no drop at {now}");
    };
    (positions(&it.records), it.condition, it.calls)
}

fn partial(positions: &[u64]) -> Outcome {
    Outcome::Partial(
        positions
            .iter()
            .map(|it| sequence_number(SHARD, *it))
            .collect(),
    )
}

#[test]
fn a_batch_leaves_when_it_is_full_or_its_window_or_shard_ends() {
    let it = &mut delivery(|it| (it.batch_size, it.window_seconds) = (2, 5));
    push(it, 1..=3, 10);
    assert_eq!(call(it, Outcome::Success, 10), [1, 2]);
    assert_eq!((it.next_action(5009), it.wake_at()), (None, Some(5010)));
    assert_eq!(call(it, Outcome::Success, 5010), [3]);
    push(it, 4..=4, 6000);
    it.close();
    assert!(!it.is_finished());
    assert_eq!(call(it, Outcome::Success, 6000), [4]);
    assert!(it.is_finished());
}

#[test]
fn a_flush_ends_only_the_present_windows() {
    let it = &mut delivery(|it| it.window_seconds = 5);
    push(it, 1..=2, 0);
    it.flush();
    assert_eq!(call(it, Outcome::Success, 0), [1, 2]);
    push(it, 3..=3, 0);
    assert_eq!(it.wake_at(), Some(5000));
}

#[test]
fn events_and_memory_are_bounded() {
    // With five lanes, memory is full before any batch is.
    for (lanes, batch) in [(1, 5), (5, 1)] {
        let it = &mut delivery(|it| (it.parallelization, it.window_seconds) = (lanes, 300));
        let json = Bytes::from(vec![b'0'; 1 << 20]);
        for position in 1..=8 {
            assert!(it.wants_records());
            let json = json.clone();
            it.push(
                vec![Record {
                    json,
                    ..record(position, 0)
                }],
                position,
                0,
            );
        }
        assert!(!it.wants_records());
        assert_eq!(call(it, Outcome::Success, 0).len(), batch);
        assert!(it.wants_records());
    }
    let it = &mut delivery(|_| {});
    push(it, 1..=1000, 0);
    assert!(!it.wants_records());
}

#[test]
fn an_unreachable_function_uses_no_retry_and_pauses_double() {
    let it = &mut delivery(|it| (it.max_retries, it.bisect) = (Some(0), true));
    push(it, 1..=2, 0);
    let mut now = 0;
    for attempt in 0..12 {
        assert_eq!(call(it, Outcome::not_reached("down"), now), [1, 2]);
        now += (100 << attempt).min(60_000);
        assert_eq!(it.wake_at(), Some(now));
    }
}

#[test]
fn bisecting_drops_only_the_bad_record_and_only_after_its_report() {
    let it = &mut delivery(|it| (it.max_retries, it.bisect) = (Some(1), true));
    push(it, 1..=4, 0);
    assert_eq!(call(it, Outcome::failed("bad"), 0), [1, 2, 3, 4]);
    assert_eq!(call(it, Outcome::failed("bad"), 0), [1, 2]);
    assert_eq!(call(it, Outcome::Success, 0), [1]);
    assert_eq!(call(it, Outcome::failed("bad"), 0), [2]);
    assert_eq!(call(it, Outcome::failed("bad"), 100), [2]);
    let expected = (vec![2], Condition::RetryAttemptsExhausted, 2);
    assert_eq!(dropped(it, 100), expected);
    it.report_failed(0, 100);
    assert_eq!(it.next_action(299), None);
    assert_eq!(dropped(it, 300), expected);
    assert_eq!(it.safe_position(), 1);
    it.reported(0);
    assert_eq!(it.safe_position(), 2);
    assert_eq!(call(it, Outcome::Success, 300), [3, 4]);
}

#[test]
fn a_partial_failure_repeats_from_its_lowest_record_unless_one_is_unknown() {
    let it = &mut delivery(|_| {});
    push(it, 1..=4, 0);
    call(it, partial(&[3, 9]), 0);
    assert_eq!(call(it, partial(&[4, 2]), 100), [1, 2, 3, 4]);
    assert_eq!(it.safe_position(), 1);
    assert_eq!(call(it, Outcome::Success, 200), [2, 3, 4]);
}

#[test]
fn a_partial_failure_that_makes_progress_restarts_the_retries() {
    let it = &mut delivery(|it| it.max_retries = Some(1));
    push(it, 1..=3, 0);
    assert_eq!(call(it, partial(&[1]), 0), [1, 2, 3]);
    assert_eq!(call(it, partial(&[2]), 100), [1, 2, 3]);
    assert_eq!(call(it, partial(&[3]), 200), [2, 3]);
    assert_eq!(call(it, partial(&[3]), 300), [3]);
    assert_eq!(call(it, partial(&[3]), 500), [3]);
    let expected = (vec![3], Condition::RetryAttemptsExhausted, 2);
    assert_eq!(dropped(it, 500), expected);
}

#[test]
fn only_old_records_are_dropped_and_no_window_makes_them_old() {
    let it = &mut delivery(|it| (it.max_age_seconds, it.window_seconds) = (Some(60), 300));
    push(it, 1..=2, 0);
    push(it, 3..=3, 20_000);
    assert_eq!(call(it, Outcome::failed("bad"), 30_000), [1, 2, 3]);
    assert_eq!(
        dropped(it, 60_001),
        (vec![1, 2], Condition::RecordAgeExceeded, 1)
    );
    it.reported(0);
    assert_eq!(call(it, Outcome::Success, 60_001), [3]);
}

#[test]
fn a_rejected_record_stops_the_reads_until_the_stream_has_lost_it() {
    let (it, day) = (&mut delivery(|_| {}), model::limits::STREAM_MILLIS);
    push(it, 1..=1, 0);
    call(it, Outcome::failed("bad"), 0);
    assert!(!it.wants_records());
    call(it, Outcome::failed("bad"), day);
    assert_eq!(
        dropped(it, 2 * day),
        (vec![1], Condition::RecordAgeExceeded, 2)
    );
    it.reported(0);
    assert!(it.wants_records());
    // Age alone drops nothing, because the router's clock may be wrong.
    push(it, 2..=2, 0);
    assert_eq!(call(it, Outcome::Success, 2 * day), [2]);
}

#[test]
fn a_failing_lane_holds_up_the_safe_position_but_no_other_lane() {
    let it = &mut delivery(|it| it.parallelization = 2);
    push(it, 1..=4, 0);
    assert_eq!(call(it, Outcome::failed("bad"), 0), [2, 4]);
    assert_eq!(call(it, Outcome::Success, 0), [1, 3]);
    assert_eq!(it.safe_position(), 1);
}

/// Ends an action at random. Returns the records that are thereby done.
fn complete(it: &mut Delivery, action: Action, random: &mut StdRng, now: u64) -> Vec<Record> {
    match action {
        Action::Drop(dropped) if random.random_bool(0.3) => {
            it.report_failed(dropped.lane, now);
            Vec::new()
        }
        Action::Drop(dropped) => {
            it.reported(dropped.lane);
            dropped.records
        }
        Action::Call(Call { lane, mut records }) => {
            let bad = random.random_range(0..records.len());
            let (outcome, accepted) = match random.random_range(0..6) {
                0 => (Outcome::failed("bad"), 0),
                1 => (Outcome::not_reached("down"), 0),
                2 => (partial(&[records[bad].position]), bad),
                _ => (Outcome::Success, records.len()),
            };
            it.answered(lane, outcome, now);
            records.truncate(accepted);
            records
        }
    }
}

#[test]
fn every_record_is_delivered_or_reported_in_the_order_of_its_key() {
    const LAST: u64 = 60;
    for seed in 0..200 {
        let random = &mut StdRng::seed_from_u64(seed);
        let may_drop = random.random_bool(0.5);
        let it = &mut delivery(|it| {
            it.batch_size = random.random_range(1..10);
            it.window_seconds = random.random_range(0..3);
            it.parallelization = random.random_range(1..5);
            it.bisect = random.random_bool(0.5);
            it.max_retries = may_drop.then(|| random.random_range(0..3));
            it.max_age_seconds = may_drop.then(|| random.random_range(1..9));
        });
        // Filters remove the other positions.
        let mut open: BTreeSet<_> = (1..=LAST).filter(|_| random.random_bool(0.8)).collect();
        let (mut now, mut read, mut safe, mut under_way) = (0, 0, 0, Vec::new());
        for _ in 0..10_000 {
            match random.random_range(0..3) {
                _ if it.is_finished() => break,
                0 if read == LAST => it.close(),
                0 if it.wants_records() => {
                    let end = LAST.min(read + random.random_range(1..9));
                    let page = open.range(read + 1..=end).map(|at| record(*at, now));
                    it.push(page.collect(), end, now);
                    read = end;
                }
                1 if !under_way.is_empty() => {
                    let action = under_way.swap_remove(random.random_range(0..under_way.len()));
                    assert!(may_drop || matches!(action, Action::Call(_)), "seed {seed}");
                    for done in complete(it, action, random, now) {
                        let next = open.iter().find(|at| *at % 5 == done.key_hash);
                        assert_eq!(next, Some(&done.position), "seed {seed}");
                        open.remove(&done.position);
                    }
                }
                _ => now = it.wake_at().unwrap_or(now),
            }
            under_way.extend(std::iter::from_fn(|| it.next_action(now)));
            assert!(it.wake_at().is_none_or(|at| at > now), "seed {seed}");
            assert!(safe <= it.safe_position(), "seed {seed}");
            safe = it.safe_position();
            assert!(open.first().is_none_or(|at| safe < *at), "seed {seed}");
        }
        assert_eq!(
            (it.is_finished(), safe, it.bytes()),
            (true, LAST, 0),
            "seed {seed}"
        );
    }
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutants_are_noticed() {
    use mutants::{Mutant, is_noticed};
    let test = every_record_is_delivered_or_reported_in_the_order_of_its_key;
    assert!(is_noticed(Mutant("TriggerSkipsRecord"), test));
    assert!(is_noticed(Mutant("TriggerReordersRecords"), test));
}
