//! The paths that the flags choose.

use dynamodb::replace::paths;

use super::*;

fn input() -> String {
    let mut of_conflicts = change(4, "price=1 stock=1", "price=0 stock=0");
    of_conflicts["Metadata"]["Paths"] = json!({ "L": [{ "S": "price" }] });
    text_of(&[
        change(
            1,
            "price=1 stock=1 m.a=1 m.b=1",
            "price=0 stock=0 m.a=0 m.b=1",
        ),
        change(2, "price=1 stock=1", "price=1 stock=0 n.c=1"),
        change(3, "-", "price=0"),
        of_conflicts,
    ])
}

/// `*` stands for `--all-attributes`, and no name for `--whole-items`.
fn plan(named: &[&str]) -> Result<Plan, Failure> {
    let paths = named.iter().filter(|it| **it != "*");
    let choice = choice::ChoiceFlags {
        attributes: paths.map(|it| (*it).to_owned()).collect(),
        all_attributes: named == ["*"],
        whole_items: named.is_empty(),
    };
    let options = FileOptions {
        choice,
        ..FileOptions::default()
    };
    read_with(Verb::Undo, input(), &options)
}

#[test]
fn each_line_gets_the_chosen_paths_that_differ() {
    for (named, expected, left_out) in [
        (&[][..], &["whole"; 4][..], 0),
        (&["price"], &["price", "price"], 2),
        (&["stock"], &["stock", "stock", "stock"], 1),
        (&["m.a", "m", "n.c"], &["m", "n.c"], 2),
        (
            &["*"],
            &["m.a price stock", "n stock", "whole", "price stock"],
            0,
        ),
    ] {
        let plan = plan(named).unwrap();
        let chosen = plan
            .lines()
            .unwrap()
            .map(|line| match line.unwrap().change.paths {
                Some(chosen) => chosen.iter().map(paths::text).collect::<Vec<_>>().join(" "),
                None => "whole".to_owned(),
            });
        assert_eq!(chosen.collect::<Vec<_>>(), expected, "{named:?}");
        assert_eq!(plan.preview.unaffected, left_out, "{named:?}");

        // A file of conflicts has these lines, and means the same without a flag.
        let saved = lines(Ok(plan));
        assert_eq!(lines(read(saved.join("\n"), None)), saved, "{named:?}");
    }
}

#[test]
fn a_key_and_a_path_that_differs_in_no_line_are_refused() {
    for (named, cause) in [
        ("id", "part of the key"),
        (
            "prise",
            "differs in no line: check its spelling: the lines change stock 3, price 2",
        ),
        ("m.b", "m.b differs in no line"),
        ("list[0]", "a list is a single value"),
    ] {
        assert_refused(plan(&["price", named]), cause);
    }
}

#[test]
fn undo_needs_a_choice_if_the_lines_differ_in_several_paths() {
    let long = "x".repeat(300);
    let (long_old, long_new) = (format!("{long}a=1"), format!("{long}b=1"));
    let price = ("price=1 stock=1", "price=0 stock=1");
    let insert = ("-", "price=1 stock=1");
    let delete = ("price=1 stock=1", "-");
    for (images, listed) in [
        (&[price, price][..], None),
        (&[insert, insert], None),
        (&[delete, delete], None),
        (&[("m.a=1 m.b=1", "m.a=0 m.b=1")], None),
        (&[("", "m.a=1 m.b=1")], None),
        (&[price, ("price=1", "price=1")], None),
        (
            &[price, ("price=1 stock=1", "price=0 stock=0")],
            Some("(price 2, stock 1): name each bad path with --attribute"),
        ),
        (&[price, ("b=1", "b=2")], Some("(b 1, price 1)")),
        (&[("m.a=1 m.b=1", "m.a=0 m.b=0")], Some("(m.a 1, m.b 1)")),
        (&[(&long_old, &long_new)], Some("x… 2)")),
        (&[price, insert], Some("(price 1, 1 insert)")),
        (&[price, delete, delete], Some("(price 1, 2 deletes)")),
        (&[insert, delete], Some("(1 insert, 1 delete): filter")),
    ] {
        let changes = (1..)
            .zip(images)
            .map(|(id, (old, new))| change(id, old, new));
        let input = text_of(&changes.collect::<Vec<_>>());
        match listed {
            Some(listed) => assert_refused(read(&input, None), listed),
            None => assert!(read(&input, None).is_ok(), "{images:?}"),
        }
        assert!(read_with(Verb::Apply, &input, &FileOptions::default()).is_ok());
    }
}

#[test]
fn a_cut_list_with_several_paths_gets_one_error_with_both_causes() {
    let mut line = change(1, "price=1 stock=1", "price=0 stock=0");
    line["Metadata"]["LineCount"] = json!({ "N": "2" });
    for flag in ["--partial", "--attribute"] {
        assert_refused(read(line.to_string(), None), flag);
    }
}

/// A line whose map `m` differs in more members than a request can list, and their paths.
fn wide() -> (Value, Vec<String>) {
    let members: Vec<_> = (0..=paths::MAX_PATHS).map(|it| format!("m.{it}")).collect();
    let image = |value| members.join(&format!("={value} ")) + &format!("={value}");
    (change(1, &image(1), &image(0)), members)
}

#[test]
fn a_wide_line_has_several_paths_and_names_them_by_their_attribute() {
    let (mut line, members) = wide();
    assert_refused(read(line.to_string(), None), "m.0 1, m.1 1");
    let mut all = FileOptions::default();
    all.choice.all_attributes = true;
    let saved = lines(read_with(Verb::Undo, line.to_string(), &all));
    assert!(saved[0].contains(r#""Paths":{"L":[{"S":"m"}]}"#));

    // 0.7.0 has listed them all in its files of conflicts.
    line["Metadata"]["Paths"]["L"] = members.iter().map(|it| json!({ "S": it })).collect();
    assert_eq!(lines(read(line.to_string(), None)), saved);
    line["Metadata"]["Paths"]["L"][0] = json!({ "S": "m.1" });
    assert_refused(read(line.to_string(), None), "not all that differ");
}

#[test]
fn the_journal_holds_a_wide_attribute_back_once_a_path_in_it_is_finished() {
    let mut line = plan::read_line(&wide().0.to_string(), &target().schema).unwrap();
    line.paths = Some(vec![paths::parse("m.7").unwrap()]);
    let mut progress = progress::Progress::default();
    progress.finish(&line, Direction::Backward);
    assert!(progress.is_guessed(Direction::Backward));
    assert!(!progress.narrow(&mut line, Direction::Backward));

    line.paths = Some(vec![paths::parse("m").unwrap()]);
    progress.finish(&line, Direction::Backward);
    assert!(!progress.is_guessed(Direction::Backward));
}
