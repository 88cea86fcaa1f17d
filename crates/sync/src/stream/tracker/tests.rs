use environment::Now;

use super::*;
use crate::stream::source::Listed;

const HOUR: u64 = 3_600_000;

/// `b<a` is a child of `a`. A shard with a full stop is closed.
fn list(text: &str) -> Shards {
    let shard = |word: &str| {
        let mut ids = word.trim_end_matches('.').split('<').map(str::to_owned);
        let id = ids.next().unwrap();
        let listed = Listed {
            parent: ids.next(),
            first_number: None,
            is_closed: word.ends_with('.'),
        };
        (id, listed)
    };
    text.split_whitespace().map(shard).collect()
}

fn tracker(text: &str, is_ours: bool) -> Tracker {
    Tracker::new(Positions::first("arn", &list(text), 0), is_ours)
}

fn ready(tracker: &mut Tracker) -> String {
    tracker.take_ready().into_iter().map(|it| it.0).collect()
}

fn read(tracker: &mut Tracker, id: &str, calm_pages: u32, millis: u64) -> Result<(), String> {
    let sent = Now {
        monotonic_millis: millis,
        wall_millis: millis,
    };
    let step = Step {
        sent,
        calm_pages,
        proof: Proof::Given,
        ..Step::default()
    };
    tracker.on_page(id, step, millis)
}

fn end(tracker: &mut Tracker, id: &str) {
    let step = Step {
        is_last: true,
        ..Step::default()
    };
    tracker.on_page(id, step, 0).unwrap();
}

#[test]
fn shards_from_before_the_copy_are_not_read_even_if_they_are_listed_late() {
    let mut tracker = tracker("a<b b<c.", false);
    tracker.on_list(&list("a<b b<c. c<d. d. e<b"), 0).unwrap();
    assert_eq!(ready(&mut tracker), "ae");
}

#[test]
fn a_child_waits_for_its_parent_even_if_that_is_listed_late() {
    let mut tracker = tracker("c", false);
    tracker.on_list(&list("a<b c."), 0).unwrap();
    assert!(tracker.lacks_shards());
    tracker.on_list(&list("a<b b<c. c."), 0).unwrap();
    for id in ["c", "b", "a"] {
        assert_eq!(ready(&mut tracker), id);
        let saved = serde_json::to_string(&tracker.positions).unwrap();
        tracker = Tracker::new(serde_json::from_str(&saved).unwrap(), false);
        assert_eq!(ready(&mut tracker), id);
        end(&mut tracker, id);
    }
}

#[test]
fn an_ended_parent_needs_the_proofs_of_both_children() {
    let mut tracker = tracker("a", true);
    end(&mut tracker, "a");
    for child in ["b", "c"] {
        assert!(!tracker.is_proved());
        tracker.on_list(&list(&format!("{child}<a")), 0).unwrap();
        assert_eq!((tracker.is_proved(), tracker.read_to()), (false, None));
        read(&mut tracker, child, 1, 7).unwrap();
    }
    assert_eq!((tracker.is_proved(), tracker.read_to()), (true, Some(7)));
}

#[test]
fn a_shard_has_vanished_only_if_reads_and_lists_keep_lacking_it() {
    for (listed, failed_reads, is_lost) in [("", 1, false), ("a", 99, false), ("", 99, true)] {
        let mut tracker = tracker("a", true);
        let result = (0..99).try_for_each(|round| {
            if round < failed_reads {
                tracker.on_not_found("a");
            }
            tracker.on_list(&list(listed), round * HOUR)
        });
        assert_eq!(result.is_err(), is_lost, "{listed} {failed_reads}");
    }
}

#[test]
fn a_shard_that_came_and_went_unseen_counts_as_missed() {
    for (is_ours, listed) in [(true, "a. b<a recovered"), (false, "b<a d<trimmed")] {
        let mut tracker = tracker("a", is_ours);
        end(&mut tracker, "a");
        tracker.on_list(&list(listed), 0).unwrap();
        read(&mut tracker, "b", IDLE, 1).unwrap();
        assert_eq!((&*ready(&mut tracker), tracker.read_to()), ("ab", None));
        assert!((0..1200).any(|_| tracker.on_list(&list(listed), 0).is_err()));
    }
}

#[test]
fn a_position_lasts_a_day_from_when_its_open_shard_was_at_its_end() {
    for (listed, calm_pages, hours) in [
        ("a", 1, 24),
        ("a", PROBABLY_AT_END, 30),
        ("a", IDLE, 34),
        ("a.", IDLE, 24),
        ("a b<a", IDLE, 24),
    ] {
        let mut tracker = tracker("a", false);
        tracker.on_list(&list(listed), 0).unwrap();
        read(&mut tracker, "a", calm_pages, 10 * HOUR).unwrap();
        let expiry = (10..99).find(|hour| read(&mut tracker, "a", 1, hour * HOUR).is_err());
        assert_eq!(expiry, Some(hours), "{listed} {calm_pages}");
    }
    read(&mut tracker("a", true), "a", 1, 99 * HOUR).unwrap();
}

#[test]
fn rolling_shards_are_read_once_and_then_forgotten() {
    let mut tracker = tracker("1<0", false);
    for newest in 1..100_u64 {
        let (id, now) = (newest.to_string(), newest * 4 * HOUR);
        let kept = newest.saturating_sub(6).max(1)..=newest;
        let kept: Vec<_> = kept.map(|it| format!("{it}<{}", it - 1)).collect();
        tracker.on_list(&list(""), now).unwrap();
        tracker.on_list(&list(&kept.join(" ")), now).unwrap();
        assert_eq!(ready(&mut tracker), id);
        read(&mut tracker, &id, IDLE, now).unwrap();
        end(&mut tracker, &id);
        assert!(tracker.positions.shards.len() <= 8 && tracker.started.len() <= 8);
    }
}

#[test]
fn two_descendants_prove_nothing_while_a_recovered_shard_may_hide() {
    let mut tracker = tracker("a.", true);
    tracker.on_shards(&list("b<a c<a"));
    read(&mut tracker, "b", 1, 7).unwrap();
    read(&mut tracker, "c", 1, 7).unwrap();
    assert!(!tracker.is_proved());
    tracker.on_list(&list("a. b<a c<a recovered"), 7).unwrap();
    assert!(!tracker.is_proved());
}
