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

/// `*` stands for `--all-attributes`.
fn plan(named: &[&str]) -> Result<Plan, Failure> {
    let all_attributes = named == ["*"];
    let named = named.iter().filter(|_| !all_attributes);
    let options = FileOptions {
        attributes: named.map(|it| (*it).to_owned()).collect(),
        all_attributes,
        ..FileOptions::default()
    };
    read_with(Verb::Undo, input(), &options)
}

#[test]
fn each_line_gets_the_chosen_paths_that_differ() {
    for (named, expected, left_out) in [
        (&[][..], &["whole", "whole", "whole", "price"][..], 0),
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
fn the_preview_names_the_flag_only_if_whole_items_would_be_written() {
    for (named, has_hint) in [(&[][..], true), (&["price"], false)] {
        let summary = plan(named).unwrap().preview.summary();
        assert!(summary.contains("stock 3, price 2, m 1, n 1"), "{summary}");
        assert_eq!(summary.contains("--attribute"), has_hint, "{summary}");
    }
}
