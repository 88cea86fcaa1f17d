//! Each mistake gets one line that says what to do, and loses nothing.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::json;
use sync::{Error, Fault};

use crate::mock::{Kind, Mock, Trouble, definition};
use crate::sites::Flag::{Adopt, CopyAgain, UntilCaughtUp};
use crate::sites::{ITEMS, Sites, TABLE, between, everywhere, item};
use crate::time::{MINUTE, SECOND, now, sleep};

#[test]
fn an_unreachable_side_and_wrong_keys_end_a_first_run() {
    between(&[Kind::Aws], async |sites| {
        for side in [&sites.source, &sites.target] {
            side.fail();
            sites
                .start(&[])
                .fails(Error::Unreachable, &side.to_string())
                .await;
            assert!(matches!(sites.verify().await, Err(Error::Unreachable(_))));
            side.heal();
            side.script(|_, _| Some(Trouble::Fails(Fault::Denied("check the keys".into()))));
            sites
                .start(&[])
                .fails(Error::Denied, "check the keys")
                .await;
            side.heal();
        }
        sites.catch_up(&[]).await;
    });
}

#[test]
fn missing_keys_or_a_bad_certificate_end_only_a_first_run() {
    between(&[Kind::Ours], async |sites| {
        let unsecure = |side: &Mock| {
            side.script(|_, _| Some(Trouble::Fails(Fault::Unsecured("give its CA".into()))));
        };
        for side in [&sites.source, &sites.target] {
            unsecure(side);
            sites.start(&[]).fails(Error::Denied, "give its CA").await;
            side.heal();
        }
        let mut run = sites.follow().await;
        for side in [&sites.source, &sites.target] {
            sites.screen.lines.lock().clear();
            unsecure(side);
            sites.source.fill(0..10, now());
            run.until(|| sites.lines_with("give its CA") == 1).await;
            run.stop().await;
            run = sites.start(&[]);
            run.until(|| sites.lines_with("give its CA") == 2).await;
            side.heal();
            run.until(|| sites.equal()).await;
        }
    });
}

#[test]
fn an_outage_only_delays_also_across_a_restart() {
    between(&[Kind::Aws, Kind::Ours], async |sites| {
        let mut run = sites.follow().await;
        for side in [&sites.source, &sites.target] {
            sites.screen.lines.lock().clear();
            side.fail();
            sites.source.fill(0..10, now());
            sleep(MINUTE).await;
            assert_eq!(sites.lines_with("warning"), 1);
            assert!(sites.progress().lag.unwrap().as_secs() > 55);
            run.stop().await;
            run = sites.start(&[]);
            sleep(5 * MINUTE).await;
            side.heal();
            run.until(|| sites.equal()).await;
            sleep(MINUTE).await;
            assert!(sites.lines_with("answers again") > 0);
        }
    });
}

#[test]
fn the_source_needs_the_table_and_a_stream() {
    everywhere(async |sites| {
        sites.source.table().stream().disable();
        sites.start(&[]).fails(Error::Unfit, "update-table").await;
        sites.source.table().streams.clear();
        sites.start(&[]).fails(Error::Unfit, "update-table").await;
        sites.source.state().tables.clear();
        sites.start(&[]).fails(Error::NoTable, TABLE).await;
        assert!(sites.target.state().tables.is_empty());
    });
}

#[test]
fn a_target_with_other_keys_is_refused() {
    let (mut shorter, mut retyped) = (definition(TABLE), definition(TABLE));
    shorter["KeySchema"].as_array_mut().unwrap().pop();
    retyped["AttributeDefinitions"][0]["AttributeType"] = json!("S");
    between(&[Kind::Ours], async |sites| {
        for other in [&shorter, &retyped] {
            sites.target.state().add(other);
            sites.target.state().read_only = true;
            sites.start(&[Adopt]).fails(Error::Unfit, "key").await;
            assert!(matches!(sites.verify().await, Err(Error::Unfit(_))));
        }
    });
}

#[test]
fn only_adopt_takes_a_target_with_items() {
    everywhere(async |sites| {
        sites.target.state().add(&definition(TABLE));
        sites.target.fill(ITEMS - 5..2 * ITEMS, 7);
        sites.target.state().read_only = true;
        sites.start(&[]).fails(Error::Unfit, "--adopt").await;
        sites
            .start(&[CopyAgain])
            .fails(Error::Unfit, "--adopt")
            .await;
        sites.target.state().read_only = false;
        // The repair is not forgotten in a kill.
        sites.target.once("TagResource", Trouble::Travels(SECOND));
        let run = sites.start(&[Adopt]);
        run.until(|| sites.target.calls("TagResource") > 0).await;
        run.kill().await;
        sleep(5 * SECOND).await;
        sites.catch_up(&[]).await;
    });
}

#[test]
fn the_source_cannot_be_the_target() {
    everywhere(async |sites| {
        let same = Sites::of(&sites.source, &sites.source);
        same.start(&[Adopt]).fails(Error::Unfit, "same").await;
        assert!(matches!(same.verify().await, Err(Error::Unfit(_))));
    });
}

#[test]
fn a_directory_belongs_to_its_tables() {
    between(&[Kind::Ours], async |mut sites| {
        sites.catch_up(&[]).await;
        sites
            .source
            .state()
            .add(&definition(TABLE))
            .enable_stream("NEW_IMAGE", 0);
        sites.start(&[]).fails(Error::Missed, "--copy-again").await;
        assert_eq!(sites.target.items().len() as u64, ITEMS);
        sites.catch_up(&[CopyAgain]).await;

        sites.target = Mock::new("north", Kind::Ours, 7);
        sites.target.state().add(&definition(TABLE));
        sites.target.state().read_only = true;
        sites.start(&[]).fails(Error::Replaced, "--state").await;
    });
}

#[test]
fn two_runs_share_neither_a_directory_nor_a_target() {
    between(&[Kind::Ours], async |sites| {
        let run = sites.follow().await;
        sites.start(&[]).fails(Error::Failed, "another").await;
        let other = Sites::of(&sites.source, &sites.target);
        other.start(&[]).fails(Error::Replaced, "--adopt").await;
        sites.source.delete(0);
        run.until(|| sites.equal()).await;
    });
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let paths = paths.flat_map(|path| {
        if path.is_dir() {
            files(&path)
        } else {
            vec![path]
        }
    });
    paths.collect()
}

#[test]
fn damage_to_any_file_is_reported_or_harmless() {
    type Damage = fn(Vec<u8>) -> Option<Vec<u8>>;
    let damages: [Damage; 4] = [
        |mut bytes| {
            let middle = bytes.len() / 2;
            bytes[middle] ^= 1;
            Some(bytes)
        },
        |bytes| Some(bytes[..bytes.len() / 2].to_vec()),
        |_| Some(Vec::new()),
        |_| None,
    ];
    for name in ["id", "state", "positions", "records"] {
        for (number, damage) in damages.iter().enumerate() {
            between(&[Kind::Ours], async |sites| {
                eprintln!("damage {number} to {name}");
                let run = sites.follow().await;
                sites.target.fail();
                (0..10).for_each(|id| sites.source.delete(id));
                sleep(5 * SECOND).await;
                run.stop().await;
                sites.target.heal();
                sleep(5 * MINUTE).await;
                let mut all = files(sites.directory.path()).into_iter();
                let named = |path: &PathBuf| {
                    path.file_name()
                        .unwrap()
                        .to_str()
                        .unwrap()
                        .starts_with(name)
                };
                let path = all.find(named).unwrap();
                match damage(fs::read(&path).unwrap()) {
                    Some(bytes) => fs::write(&path, bytes).unwrap(),
                    None => fs::remove_file(&path).unwrap(),
                }
                match sites.start(&[UntilCaughtUp]).end().await {
                    Ok(_) => sites.assert_equal(),
                    Err(error) => assert!(error.to_string().contains("--adopt"), "{error}"),
                }
            });
        }
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_full_directory_ends_the_run_and_loses_nothing() {
    for name in ["state", "positions"] {
        between(&[Kind::Ours], async |sites| {
            let run = sites.follow().await;
            let mut all = files(sites.directory.path()).into_iter();
            let next = all
                .find(|path| path.ends_with(name))
                .unwrap()
                .with_extension("new");
            std::os::unix::fs::symlink("/dev/full", &next).unwrap();
            sites.source.fill(0..10, 1);
            run.fails(Error::Failed, "full").await;
            fs::remove_file(next).unwrap();
            sites.catch_up(&[]).await;
        });
    }
}

#[test]
fn a_refused_item_is_named_and_tried_again() {
    for in_the_copy in [true, false] {
        between(&[Kind::Aws, Kind::Ours], async |sites| {
            sites.target.state().max_item_bytes = 500;
            if !in_the_copy {
                sites.catch_up(&[]).await;
            }
            sites.source.fill(0..ITEMS, 1);
            let mut large = item(17, 2);
            large["text"] = json!({"S": "x".repeat(500)});
            sites.source.put(&large);
            for _ in 0..2 {
                let error = sites.start(&[UntilCaughtUp]).end().await.unwrap_err();
                assert!(matches!(error, Error::Refused { .. }), "{error}");
            }
            assert!(sites.lines_with("key-17") > 0);
            assert!((0..ITEMS).all(|id| id == 17 || sites.target.get(id) == Some(item(id, 1))));
            sleep(5 * SECOND).await;
            sites.promote(false).await.unwrap_err();
            sites.target.state().max_item_bytes = 1000;
            sites.catch_up(&[]).await;
            sites.promote(false).await.unwrap();
        });
    }
}
