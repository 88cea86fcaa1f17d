//! `--verify`.

use serde_json::json;
use sync::Difference::{Changed, Extra, Missing};
use sync::Error;

use crate::mock::{Kind, key};
use crate::sites::{ITEMS, TABLE, between, everywhere, item};
use crate::standby::{OTHER, add, with_all};
use crate::time::{SECOND, sleep};

#[test]
fn it_names_each_difference_and_writes_nothing() {
    everywhere(async |sites| {
        sites.catch_up(&[]).await;
        sites.target.state().read_only = true;
        let verdict = sites.verify().await.unwrap();
        assert_eq!((verdict.items, verdict.differences), (ITEMS, 0));
        sites.target.delete(1);
        sites.target.put(&item(2, 1));
        sites.target.put(&item(ITEMS, 0));
        assert_eq!(sites.verify().await.unwrap().differences, 3);
        let mut named = sites.screen.differences.lock().clone();
        named.sort_by_key(|(key, _)| key["id"].to_string());
        assert_eq!(
            named,
            [(key(1), Missing), (key(2), Changed), (key(ITEMS), Extra)]
        );
    });
}

#[test]
fn among_all_tables_a_missing_one_is_a_difference() {
    with_all(async |mut sites| {
        assert!(matches!(sites.verify().await, Err(Error::NoTable(_))));
        sites.catch_up(&[]).await;
        add(&sites, OTHER, 0);
        sites.source.delete(0);
        assert_eq!(sites.verify().await.unwrap().differences, 2);
        assert_eq!(sites.lines_with("lacks the table other"), 1);
        assert_eq!(*sites.screen.differences.lock(), [(key(0), Extra)]);
        sites.tables = vec![TABLE.into(), OTHER.into()];
        assert!(matches!(sites.verify().await, Err(Error::NoTable(_))));
    });
}

#[test]
fn it_compares_values_and_not_their_spelling() {
    between(&[Kind::Aws], async |sites| {
        sites.catch_up(&[]).await;
        let (a, b) = (json!({"S": "a"}), json!({"S": "b"}));
        for (left, right, differences) in [
            (json!({"SS": ["a", "b"]}), json!({"SS": ["b", "a"]}), 0),
            (json!({"N": "100"}), json!({"N": "1E+2"}), 0),
            (json!({"L": [a, b]}), json!({"L": [b, a]}), 1),
            (json!({"N": "1"}), json!({"S": "1"}), 1),
            (json!({"N": "1"}), json!({"N": "1.00000000000000000001"}), 1),
        ] {
            for (side, value) in [(&sites.source, &left), (&sites.target, &right)] {
                let mut item = item(0, 0);
                item["text"] = json!({"M": {"inner": value}});
                side.put(&item);
            }
            assert_eq!(
                sites.verify().await.unwrap().differences,
                differences,
                "{right}"
            );
        }
    });
}

#[test]
fn under_load_it_finds_only_the_planted_difference() {
    everywhere(async |sites| {
        let _run = sites.follow().await;
        sites.source.state().stream_lag = SECOND;
        // One item changes so often that the target never has its newest version.
        let _loads = [sites.source.load(1..2), sites.source.load(2..ITEMS + 500)];
        sleep(3 * SECOND).await;
        sites.target.put(&item(0, 1));
        assert_eq!(sites.verify().await.unwrap().differences, 1);
        assert_eq!(*sites.screen.differences.lock(), [(key(0), Changed)]);
    });
}
catches!(under_load_it_finds_only_the_planted_difference: SyncVerifySkipsRecheck);

#[test]
fn it_finds_a_busy_item_that_the_target_does_not_follow() {
    between(&[Kind::Ours], async |sites| {
        sites.catch_up(&[]).await;
        let _load = sites.source.load(0..1);
        sleep(SECOND).await;
        assert_eq!(sites.verify().await.unwrap().differences, 1);
    });
}

#[test]
fn it_reads_items_one_by_one_if_larger_answers_never_arrive() {
    between(&[Kind::Ours], async |sites| {
        sites.catch_up(&[]).await;
        sites.target.put(&item(0, 1));
        sites.target.script(|operation, request| {
            let tables = request["RequestItems"].as_object().into_iter().flatten();
            let mut keys = tables.filter_map(|(_, it)| it["Keys"].as_array());
            let is_large =
                (operation == "Scan" && request["Limit"] != 1) || keys.any(|it| it.len() > 1);
            is_large.then_some(crate::mock::Trouble::LosesAnswer)
        });
        assert_eq!(sites.verify().await.unwrap().differences, 1);
    });
}
