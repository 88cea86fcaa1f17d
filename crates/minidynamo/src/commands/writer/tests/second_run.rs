//! The journal, and what a run makes of its entries.

use dynamodb::replace::paths;

use super::super::change::Change;
use super::super::held_back::is_back;
use super::super::journal::{DAY_MILLIS, Journal, KEPT_DAYS, LineId};
use super::super::plan::read_line;
use super::super::progress::{Attempt, Caution, Course, Progress};
use super::*;
use crate::moment;
use Direction::{Backward, Forward};

fn parsed(line: &Value) -> Change {
    read_line(&line.to_string(), &target().schema).unwrap()
}

/// `*` stands for the whole item.
fn with_paths(change: &Change, texts: &str) -> Change {
    let chosen = texts.split(' ').map(|it| paths::parse(it).unwrap());
    Change {
        paths: (texts != "*").then(|| chosen.collect()),
        ..change.clone()
    }
}

fn attempt(direction: Direction) -> Attempt {
    Attempt {
        direction,
        token: u128::MAX - 1,
        issued_millis: 1000,
        scope: Some(0),
    }
}

#[test]
fn a_run_takes_the_paths_that_no_run_in_its_direction_has_finished() {
    let line = parsed(&change(
        1,
        "a=1 b=1 m.x=1 m.y=1",
        "a=0 b=0 m.x=0 m.y=0 n.z=0",
    ));
    for (earlier, chosen, left) in [
        (&[][..], "a b", "a b"),
        (&[(Backward, "a")], "a b", "b"),
        (&[(Backward, "a")], "*", "*"),
        (&[(Backward, "*")], "a m.x", ""),
        (&[(Backward, "m")], "m.x", ""),
        (&[(Backward, "m.x")], "m", "m"),
        (&[(Backward, "m.x"), (Backward, "m.y")], "m", ""),
        (&[(Backward, "a b m n")], "*", ""),
        (&[(Backward, "n.z")], "n", "n"),
        (&[(Forward, "*")], "*", "*"),
        (&[(Backward, "*"), (Forward, "a")], "a b", "a"),
        (
            &[(Backward, "n"), (Forward, "n.z"), (Backward, "n.z")],
            "n",
            "n",
        ),
    ] {
        let mut progress = Progress::default();
        for (direction, finished) in earlier {
            progress.finish(&with_paths(&line, finished), *direction);
        }
        let mut change = with_paths(&line, chosen);
        let found = progress
            .narrow(&mut change, Backward)
            .then_some(change.paths);
        let expected = (!left.is_empty()).then(|| with_paths(&line, left).paths);
        assert_eq!(found, expected, "{earlier:?} {chosen}");
    }
}

#[test]
fn a_run_looks_at_the_chosen_paths_that_are_finished() {
    let line = parsed(&change(1, "a=1 b=1 m.x=1 m.y=1", "a=0 b=0 m.x=0 m.y=0"));
    for (finished, chosen, looked_at) in [
        ("*", "*", Some("*")),
        ("*", "a", Some("a")),
        ("a", "*", Some("a")),
        ("a m.x", "b m", Some("m.x")),
        ("a", "b", None),
    ] {
        let mut progress = Progress::default();
        progress.finish(&with_paths(&line, finished), Backward);
        let chosen = with_paths(&line, chosen);
        assert_eq!(
            progress.finished_part(&chosen, Backward).map(|it| it.paths),
            looked_at.map(|it| with_paths(&line, it).paths),
            "{finished} {chosen:?}"
        );
        assert!(progress.finished_part(&chosen, Forward).is_none());
    }
}

#[test]
fn a_finished_line_is_held_back_if_a_path_has_its_expected_value_again() {
    for (expected, wanted, chosen, present, is_held_back) in [
        ("a=0 b=0", "a=1 b=1", "*", "a=1 b=1", false),
        ("a=0 b=0", "a=1 b=1", "*", "a=7 b=0", true),
        ("a=0 b=0", "a=1 b=1", "a", "a=7 b=0", false),
        ("a=0 c=5", "a=1 c=5", "*", "a=7 c=5", false),
        ("a=0 c=5", "a=1 c=5", "*", "a=0 c=6", true),
        ("a=0", "a=1", "*", "-", false),
        // "Absent" is a value, but only in an item or a map that exists.
        ("", "a=1", "a", "c=5", true),
        ("", "a=1", "a", "-", false),
        ("m.y=5", "m.x=1 m.y=5", "m.x", "m.y=6", true),
        ("m.y=5", "m.x=1 m.y=5", "m.x", "", false),
        ("m.x=0 m.y=0", "m.x=1 m.y=1", "m", "m.x=7 m.y=0", true),
        ("m.x=0 m.y=0", "", "*", "m.x=7 m.y=0", true),
        // The line has created the item.
        ("-", "a=1", "*", "-", true),
        ("-", "a=1", "*", "b=7", false),
        // The line has deleted it.
        ("a=0 b=0", "-", "*", "-", false),
        ("a=0 b=0", "-", "*", "a=7 b=0", true),
        ("a=0 b=0", "-", "*", "a=7 b=7", false),
        ("", "-", "*", "a=7", true),
    ] {
        let item = parsed(&change(1, present, "-")).old;
        for (direction, line) in [
            (Forward, change(1, expected, wanted)),
            (Backward, change(1, wanted, expected)),
        ] {
            let line = with_paths(&parsed(&line), chosen);
            assert_eq!(
                is_back(&line, direction, item.as_ref()),
                is_held_back,
                "{expected} to {wanted} at {chosen}: {present}"
            );
        }
    }
}

#[test]
fn without_old_images_each_other_item_holds_a_finished_line_back() {
    let mut line = parsed(&change(1, "-", "a=1"));
    line.metadata["View"]["S"] = transfer::changes::NEW_IMAGE.into();
    for (present, is_held_back) in [("a=1", false), ("a=2", true), ("-", true)] {
        let item = parsed(&change(1, present, "-")).old;
        assert_eq!(is_back(&line, Forward, item.as_ref()), is_held_back);
    }
}

#[test]
fn a_line_that_the_other_direction_has_begun_is_not_finished() {
    let next = attempt(Backward);
    for (line, course) in [
        (change(1, "a=1", "a=2"), Course::Write),
        (change(1, "a=1", "-"), Course::LookOnly),
    ] {
        let mut line = parsed(&line);
        let mut progress = Progress::default();
        progress.finish(&line, Backward);
        progress.begin(attempt(Forward));
        assert!(progress.finished_part(&line, Backward).is_none());
        assert!(progress.narrow(&mut line, Backward));
        assert_eq!(
            progress.course(&line, Caution::NoSecondInsert, next),
            course
        );
        assert_eq!(progress.opposing(next), Some(attempt(Forward)));

        // It stays unfinished if this run is killed too.
        progress.begin(next);
        assert!(progress.finished_part(&line, Backward).is_none());
        assert_eq!(progress.opposing(next), None);
    }
}

#[test]
fn a_failed_write_leaves_the_doubt_about_an_earlier_one() {
    let line = parsed(&change(1, "a=5", "a=6"));
    for direction in [Forward, Backward] {
        let late = Attempt {
            token: 1,
            issued_millis: 200_000,
            ..attempt(direction)
        };
        let mut progress = Progress::default();
        progress.begin(attempt(Forward));
        assert_eq!(progress.before_repeated().begun, None);
        let before = progress.begin(late);
        // Also if this run is killed, and a third one learns of the failure.
        assert!(progress.before_repeated().begun.is_some());

        // Only the write that the entry has is withdrawn.
        progress.withdraw(Some(attempt(Forward)), &Progress::default());
        assert_eq!(progress.begun, Some(late));
        progress.withdraw(Some(late), &before);
        let next = Attempt {
            direction: Forward,
            ..late
        };
        let course = progress.course(&line, Caution::AtMostOnce, next);
        assert_eq!(course, Course::Uncertain);
    }
}

#[test]
fn a_line_that_bulk_has_doubted_stays_uncertain() {
    let mut progress = Progress::default();
    progress.finish(&parsed(&change(1, "a=1", "a=2")), Forward);
    assert_eq!(progress.course_if_finished(Caution::Exact), Course::Reread);
    progress.begun = Some(attempt(Forward));
    for (caution, course) in [
        (Caution::Exact, Course::Uncertain),
        (Caution::NoSecondInsert, Course::Reread),
    ] {
        assert_eq!(progress.course_if_finished(caution), course);
    }
}

#[test]
fn a_write_with_an_unknown_outcome_is_never_made_anew_where_that_could_harm() {
    let deleted = parsed(&change(1, "a=1", "-"));
    let updated = parsed(&change(1, "a=1", "a=2"));
    let mut named = deleted.clone();
    named.mark_uncertain();
    let soon = attempt(Forward);
    let late = Attempt {
        issued_millis: 200_000,
        ..soon
    };
    let of_other_key = Attempt {
        scope: Some(7),
        ..soon
    };
    let back = attempt(Backward);
    for (change, caution, next, course) in [
        (&deleted, Caution::NoSecondInsert, back, Course::LookOnly),
        (&deleted, Caution::UnlessNamed, back, Course::LookOnly),
        (&named, Caution::NoSecondInsert, back, Course::LookOnly),
        (&named, Caution::UnlessNamed, back, Course::Write),
        (&deleted, Caution::None, back, Course::Write),
        (&deleted, Caution::NoSecondInsert, soon, Course::Write),
        (&updated, Caution::NoSecondInsert, back, Course::Write),
        (&updated, Caution::Exact, soon, Course::Repeat(soon)),
        (&updated, Caution::Exact, late, Course::LookFirst),
        (&updated, Caution::AtMostOnce, soon, Course::Repeat(soon)),
        (&updated, Caution::AtMostOnce, late, Course::Uncertain),
        (
            &updated,
            Caution::AtMostOnce,
            of_other_key,
            Course::Uncertain,
        ),
    ] {
        let mut progress = Progress::default();
        assert_eq!(progress.course(change, caution, next), Course::Write);
        progress.begun = Some(attempt(next.direction));
        assert_eq!(
            progress.course(change, caution, next),
            course,
            "{caution:?} {next:?}"
        );
    }
}

#[test]
fn the_mutants_are_noticed() {
    use mutants::{Mutant, assert_noticed, is_noticed};
    assert!(is_noticed(
        Mutant("JournalForgetsFinished"),
        a_run_takes_the_paths_that_no_run_in_its_direction_has_finished
    ));
    let test = a_write_with_an_unknown_outcome_is_never_made_anew_where_that_could_harm;
    assert_noticed(Mutant("JournalInsertsAgain"), test, "NoSecondInsert");
    assert_noticed(Mutant("JournalRepeatsLate"), test, "Exact");
}

#[test]
fn a_line_is_identified_by_its_table_images_and_origin() {
    let line = change(1, "a=1", "a=2");
    let id = |line: &Value| LineId::of("ours", &parsed(line));
    let with = |name: &str, value: Value| {
        let mut line = line.clone();
        line["Metadata"][name] = value;
        line
    };
    assert_ne!(LineId::of("theirs", &parsed(&line)), id(&line));
    for (other, is_same) in [
        (change(1, "a=1.0", "a=2"), true),
        (with("Paths", json!({ "L": [{ "S": "a" }] })), true),
        (with("LineCount", json!({ "N": "5" })), true),
        (with("WriteTimestampMicros", json!({ "N": "5" })), false),
        (with("BulkId", json!({ "S": "5" })), false),
        (change(1, "a=2", "a=1"), false),
        (change(2, "a=1", "a=2"), false),
    ] {
        assert_eq!(id(&other) == id(&line), is_same, "{other}");
    }
    // Journals store it, so it never changes.
    assert_eq!(
        format!("{:02x?}", id(&line)).replace(", ", ""),
        "LineId([c43ea9000599bb9dde7a93011e2d27a87f12649bba69238095a1d09e])"
    );
}

#[test]
fn the_journal_is_private_shared_by_runs_and_forgets_old_lines() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("journal");
    let line = LineId::of("ours", &parsed(&change(1, "a=1", "-")));
    let progress = Progress {
        marks: vec![1, 0],
        begun: Some(attempt(Forward)),
        has_earlier_doubt: true,
    };
    let first = Journal::open(&path, false).unwrap();
    let second = Journal::open(&path, false).unwrap();
    assert_eq!(first.id(), second.id());
    let failed = first.batch(|| {
        first
            .put(line, &progress)
            .and(Err::<(), _>(Failure::new("no")))
    });
    assert!(failed.is_err());
    assert_eq!(second.get(line), Ok(Progress::default()));

    first.batch(|| first.put(line, &progress)).unwrap();
    for file in fs::read_dir(&folder).unwrap() {
        assert_eq!(
            file.unwrap().metadata().unwrap().permissions().mode() & 0o777,
            0o600
        );
    }
    for (days, expected) in [
        (KEPT_DAYS - 1, progress),
        (KEPT_DAYS + 1, Progress::default()),
    ] {
        second
            .forget_old_lines(moment::now() + days * DAY_MILLIS)
            .unwrap();
        assert_eq!(first.get(line), Ok(expected));
    }

    let damaged = folder.path().join("damaged");
    fs::write(&damaged, "x".repeat(5000)).unwrap();
    assert!(
        Journal::open(&damaged, false)
            .unwrap_err()
            .message
            .contains("damaged")
    );
}

#[test]
fn only_the_lines_that_a_plan_may_still_write_count_as_irreversible() {
    let mut target = target();
    target.indexes.push(model::Index {
        name: "texts".into(),
        partition: vec![KeyAttribute {
            name: "a".into(),
            kind: Kind::S,
        }],
        sort: Vec::new(),
        projected: model::Projected::All,
        vector: None,
    });
    let lines = [change(1, "a=1", "-"), change(2, "b=1", "-")].map(|it| parsed(&it));
    let preview = preview::Preview::new(Verb::Bulk, &target);
    let mut plan = plan::NewPlan::new(tempfile::tempfile().unwrap(), preview);
    for line in &lines {
        plan.add(line).unwrap();
    }
    let plan = plan.finish(&target.schema).unwrap();
    let journal = Journal::temporary().unwrap();
    let is_any_left = |progress: &Progress| {
        let id = LineId::of(&target.id, &lines[0]);
        journal.put(id, progress).unwrap();
        let left = irreversible::Irreversible::left_in(&plan, &target, &journal);
        left.unwrap().problem().is_some()
    };
    let mut progress = Progress::default();
    progress.begin(attempt(Forward));
    assert!(is_any_left(&progress));
    progress.finish(&lines[0], Forward);
    assert!(!is_any_left(&progress));
    progress.begin(attempt(Backward));
    assert!(is_any_left(&progress));
}
