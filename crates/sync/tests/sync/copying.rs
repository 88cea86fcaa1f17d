//! The copy and the records, and what they cost.

use std::num::NonZeroU32;

use serde_json::json;

use crate::mock::{Kind, Trouble, VIEWS, definition, throttled};
use crate::sites::{ITEMS, Sites, TABLE, between, everywhere, item};
use crate::time::{HOUR, MINUTE, SECOND, jump, now, paused, sleep};

/// Adds items that are older than the stream.
fn grow(sites: &Sites, items: u64) {
    sites.source.table().streams.clear();
    sites.source.fill(0..items, 0);
    sites.source.table().enable_stream("NEW_IMAGE", 0);
}

#[test]
fn every_view_brings_every_change() {
    for view in VIEWS {
        for (source, target) in [(Kind::Aws, Kind::Ours), (Kind::Ours, Kind::Aws)] {
            paused(async {
                let sites = Sites::new(source, target, view, 0);
                let run = sites.follow().await;
                let mut odd = item(0, 1);
                odd["id"] = json!({"S": "\"\\\n\u{1b}é😀"});
                odd["at"] = json!({"N": "-1234567890123456789012345678.9012345678"});
                odd["text"] = json!({"L": [{"B": "AP8="}, {"NULL": true}, {"M": {}}]});
                sites.source.put(&odd);
                sites.source.fill(ITEMS - 5..ITEMS + 5, 1);
                sites.source.delete(0);
                sites.source.delete(ITEMS);
                sites.source.delete(1);
                sites.source.put(&item(1, 2));
                run.until(|| sites.equal()).await;
                assert_eq!(
                    sites.source.state().counts.fetched == 0,
                    view.contains("NEW")
                );
            });
        }
    }
}

#[test]
fn the_lag_under_load_is_below_two_seconds() {
    between(&[Kind::Ours], async |sites| {
        let _run = sites.follow().await;
        let _load = sites.source.load(1..ITEMS);
        for version in 1..8 {
            sites.source.table().stream().split(0);
            sites.source.put(&item(0, version));
            sleep(2 * SECOND).await;
            assert_eq!(sites.target.get(0), Some(item(0, version)));
            assert!(sites.progress().lag.unwrap().as_secs() < 2);
        }
    });
}

#[test]
fn a_new_table_has_the_keys_and_indexes_but_no_expiry() {
    everywhere(async |sites| {
        sites.target.once("CreateTable", Trouble::LosesAnswer);
        sites.catch_up(&[]).await;
        let table = sites.target.table();
        for (member, value) in definition(TABLE).as_object().unwrap() {
            assert_eq!(table.definition[member], *value);
        }
        assert_eq!(table.expiry, None);
    });
}

#[test]
fn all_takes_every_table_also_a_later_one() {
    between(&[Kind::Aws, Kind::Ours], async |mut sites| {
        sites.tables.clear();
        let add = |number| {
            let mut source = sites.source.state();
            let table = source.add(&definition(&format!("table-{number}")));
            table.enable_stream(VIEWS[number as usize % 4], 0);
            table.write(&item(number, 0), Some(&item(number, 0)));
        };
        (0..10).for_each(add);
        let run = sites.follow().await;
        add(10);
        run.until(|| sites.equal()).await;
        run.stop().await;
        sites.catch_up(&[]).await;
        assert_eq!(sites.verify().await.unwrap().items, ITEMS + 11);
        assert_eq!(sites.promote(false).await.unwrap().len(), 12);
    });
}

#[test]
fn a_copy_may_outlast_the_stream() {
    everywhere(async |sites| {
        grow(&sites, 200);
        let mut pages = 0;
        sites.source.script(move |operation, _| {
            pages += u32::from(operation == "Scan");
            (operation == "Scan" && pages > 3).then(|| Trouble::Fails(throttled()))
        });
        let mut run = sites.start(&[]);
        run.until(|| sites.target.state().counts.written > 0).await;
        sites.source.fill(0..200, 1);
        for step in 0..10 {
            sites.source.delete(step);
            sleep(20 * SECOND).await;
            jump(3 * HOUR).await;
        }
        assert!(sites.progress().waiting_bytes > 0);
        run.kill().await;
        sites.source.heal();
        run = sites.follow().await;
        run.until(|| sites.progress().waiting_bytes == 0).await;
    });
}

#[test]
fn records_outlast_a_long_outage_of_the_target() {
    everywhere(async |sites| {
        let run = sites.follow().await;
        sites.target.fail();
        for step in 0..10 {
            sites.source.delete(step);
            sleep(15 * SECOND).await;
            jump(3 * HOUR).await;
        }
        sites.target.heal();
        run.until(|| sites.equal()).await;
    });
}

#[test]
fn a_kill_repeats_little() {
    between(&[Kind::Aws, Kind::Ours], async |sites| {
        let written = || sites.target.state().counts.written;
        grow(&sites, 2000);
        sites.source.always("Scan", Trouble::Travels(2 * SECOND));
        let run = sites.start(&[]);
        run.until(|| written() > 1200).await;
        run.kill().await;
        let run = sites.follow().await;
        assert!(written() < 2400, "{}", written());

        jump(10 * MINUTE).await;
        sites.source.fill(0..300, 1);
        sleep(20 * SECOND).await;
        run.kill().await;
        let before = written();
        sites.source.delete(0);
        sites.follow().await;
        assert_eq!(written(), before + 1);
    });
}

#[test]
fn read_units_limit_the_copy_the_gets_and_the_comparison() {
    const RATE: u64 = 10;
    paused(async {
        let mut sites = Sites::new(Kind::Ours, Kind::Ours, "KEYS_ONLY", 0);
        sites.read_units = NonZeroU32::new(RATE as u32);
        for step in 0..3 {
            for id in (0..200).filter(|_| step < 2) {
                let mut large = item(id, step);
                large["text"] = json!({"S": "x".repeat(5000)});
                sites.source.put(&large);
            }
            let began = now();
            match step {
                2 => assert_eq!(sites.verify().await.unwrap().differences, 0),
                _ => sites.catch_up(&[]).await,
            }
            let units = std::mem::take(&mut sites.source.state().counts.read_units);
            let allowed = (now() - began) * RATE / SECOND;
            let near = allowed / 2..=allowed + 3 * RATE;
            assert!(near.contains(&units), "step {step}: {units} of {allowed}");
        }
    });
}

#[test]
fn it_backs_off_when_throttled() {
    between(&[Kind::Aws], async |sites| {
        let run = sites.follow().await;
        for (side, operation) in [
            (&sites.source, "GetRecords"),
            (&sites.target, "BatchWriteItem"),
        ] {
            let before = side.calls(operation);
            side.always(operation, Trouble::Fails(throttled()));
            sites.source.put(&item(0, now()));
            sleep(MINUTE).await;
            let calls = side.calls(operation) - before;
            assert!(calls < 100, "{calls} of {operation}");
            side.heal();
            run.until(|| sites.equal()).await;
            assert_eq!(sites.progress().doubtful, 0);
        }
    });
}
