use super::*;

const DAY: u64 = 24 * 3600 * 1000;
const HOUR: u64 = DAY / 24;
const LIMIT: Limit = Limit(30 * DAY);
const START: u64 = 20_000 * DAY;

fn occasion(schedule: &Schedule, now: u64) -> Option<Occasion> {
    schedule.goal(LIMIT, now).map(|it| it.occasion)
}

fn run_round(schedule: &mut Schedule, begun: u64, reach: Option<u64>) {
    schedule.begin(begun, reach);
    schedule.finish(LIMIT, 0.0);
}

#[test]
fn a_large_node_with_a_stream_and_slow_holds_is_never_overdue_and_spreads_its_work() {
    const STEPS: u32 = 1000;
    let mut schedule = Schedule::new(START, true, LIMIT, 1.0);
    let mut now = START;
    for _ in 0..5 {
        while occasion(&schedule, now).is_none() {
            now += HOUR;
        }
        assert_eq!(occasion(&schedule, now), Some(Occasion::Period));
        let begun = now;
        schedule.begin(begun, Some(begun - DAY));
        now += DAY;
        for step in 0..STEPS {
            let shares = [step, step + 1].map(|it| f64::from(it) / f64::from(STEPS));
            let rest = schedule.rest(LIMIT, now, 10 << 30, shares);
            now += 15_000 + rest.as_millis() as u64;
        }
        assert_eq!(schedule.overdue(LIMIT, now + 6 * DAY), 0);
        assert!(now > begun + 7 * DAY, "it has hurried");
        schedule.finish(LIMIT, 0.0);
        assert_eq!(schedule.erased_before(), Some(begun - DAY));
    }
}

#[test]
fn a_small_a_late_and_a_requested_round_do_not_dawdle() {
    let mut schedule = Schedule::new(START, true, LIMIT, 0.0);
    schedule.begin(START, Some(START));
    let rest = |it: &Schedule, now| it.rest(LIMIT, now, 8_000_000, [0.0, 0.5]);
    assert_eq!(rest(&schedule, START), Duration::from_secs(2));
    assert_eq!(rest(&schedule, START + 9 * DAY), Duration::ZERO);
    assert!(!schedule.time_left(LIMIT, START + 7 * DAY).is_zero());
    assert!(schedule.time_left(LIMIT, START + 9 * DAY).is_zero());
    schedule.ask(START, START);
    schedule.lower(None);
    schedule.ask(START, START);
    assert_eq!(rest(&schedule, START), Duration::ZERO);
}

#[test]
fn after_an_upgrade_nothing_counts_as_erased_and_the_nodes_begin_apart() {
    for (random, days) in [(0.25, 3), (1.0, 13)] {
        let schedule = Schedule::new(START, false, LIMIT, random);
        assert_eq!(schedule.erased_before(), None);
        assert_eq!(occasion(&schedule, START + days * DAY), None);
        assert!(occasion(&schedule, START + (days + 1) * DAY).is_some());
        assert_eq!(schedule.overdue(LIMIT, START + 31 * DAY), DAY);
    }
}

#[test]
fn after_a_long_stop_a_node_waits_for_a_part_of_a_day_but_only_once() {
    let mut schedule = Schedule::new(START, true, LIMIT, 0.5);
    let now = START + 60 * DAY;
    schedule.resume(LIMIT, now, 0.5);
    assert_eq!(occasion(&schedule, now + 11 * HOUR), None);
    schedule.resume(LIMIT, now + 13 * HOUR, 0.5);
    assert_eq!(occasion(&schedule, now + 13 * HOUR), Some(Occasion::Period));
}

#[test]
fn a_request_lasts_until_a_round_has_reached_its_time() {
    let mut schedule = Schedule::new(START, true, LIMIT, 1.0);
    let now = START + 5 * DAY;
    schedule.ask(now, now);
    assert_eq!(occasion(&schedule, now), Some(Occasion::Request));
    run_round(&mut schedule, now, Some(now - DAY));
    let goal = schedule.goal(LIMIT, now + DAY).unwrap();
    assert_eq!((goal.time, goal.occasion), (now, Occasion::CatchUp));
    run_round(&mut schedule, now + DAY, Some(now));
    assert_eq!(schedule.erased_before(), Some(now));
    assert_eq!(occasion(&schedule, now + DAY), None);
}

#[test]
fn a_request_ends_a_slow_round_and_waits_for_a_hurried_one() {
    let mut schedule = Schedule::new(START, true, LIMIT, 0.0);
    schedule.begin(START + 1, Some(START + 1));
    schedule.ask(START + 2, START + 2);
    assert_eq!(schedule.round, None);
    schedule.begin(START + 2, Some(START + 2));
    schedule.ask(START + 3, START + 3);
    schedule.finish(LIMIT, 0.0);
    assert_eq!(schedule.erased_before(), Some(START + 2));
    assert_eq!(occasion(&schedule, START + 3), Some(Occasion::Request));
}

#[test]
fn a_round_beside_an_unknown_hold_publishes_nothing_and_is_made_up_for() {
    let mut schedule = Schedule::new(START, true, LIMIT, 1.0);
    run_round(&mut schedule, START + 14 * DAY, None);
    assert_eq!(schedule.erased_before(), Some(START));
    let found = occasion(&schedule, START + 17 * DAY);
    assert_eq!(found, Some(Occasion::CatchUp));
}

#[test]
fn data_that_arrives_during_a_round_limits_it() {
    let mut schedule = Schedule::new(START, true, LIMIT, 1.0);
    schedule.begin(START + DAY, Some(START + DAY));
    schedule.lower(Some(START + HOUR));
    schedule.finish(LIMIT, 0.0);
    assert_eq!(schedule.erased_before(), Some(START + HOUR));
}

#[test]
fn the_time_of_a_clock_that_was_ahead_is_taken_back() {
    let mut schedule = Schedule::new(START, true, LIMIT, 1.0);
    let wrong = START + 400 * DAY;
    run_round(&mut schedule, wrong, Some(wrong));
    assert!(!schedule.correct(LIMIT, wrong, 0.5));
    schedule.correct(LIMIT, START + DAY, 0.5);
    assert_eq!(schedule.erased_before(), None);
    assert_eq!(occasion(&schedule, START + DAY), Some(Occasion::Period));
}

#[test]
fn a_shorter_limit_takes_effect_at_once() {
    let mut schedule = Schedule::new(START, true, LIMIT, 1.0);
    let shorter = Limit(30 * HOUR);
    schedule.correct(shorter, START, 1.0);
    assert!(schedule.goal(shorter, START + 14 * HOUR).is_some());
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutants_are_noticed() {
    use mutants::{Mutant, is_noticed};

    let test = data_that_arrives_during_a_round_limits_it;
    assert!(is_noticed(Mutant("RoundIgnoresArrival"), test));
    let test = the_time_of_a_clock_that_was_ahead_is_taken_back;
    assert!(is_noticed(Mutant("FutureErasureBelieved"), test));
}
