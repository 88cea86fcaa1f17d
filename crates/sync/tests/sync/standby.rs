//! A standby stays fit for a failover while its source dies, and tables come and go.

use sync::{Error, Phase};

use crate::mock::{Kind, Reply, Trouble, definition};
use crate::sites::Flag::{CopyAgain, UntilCaughtUp};
use crate::sites::{ITEMS, Run, Sites, TABLE, between, everywhere, item};
use crate::time::{MINUTE, SECOND, sleep};

pub const OTHER: &str = "other";

pub fn with_all(test: impl AsyncFn(Sites)) {
    between(&[Kind::Ours], async |mut sites| {
        sites.tables.clear();
        test(sites).await;
    });
}

pub fn add(sites: &Sites, name: &str, version: u64) {
    let mut source = sites.source.state();
    let table = source.add(&definition(name));
    table.enable_stream("NEW_IMAGE", 0);
    table.write(&item(0, version), Some(&item(0, version)));
}

pub async fn assert_not_whole(sites: &Sites) {
    let line = sites.promote(false).await.unwrap_err().to_string();
    assert!(
        line.contains("missed records") && line.contains("--force"),
        "{line}"
    );
}

/// The source dies while only the directory has its last writes.
async fn leave_backlog(sites: &Sites) {
    let run = sites.follow().await;
    sites.target.fail();
    sites.source.fill(0..ITEMS, 1);
    sites.source.delete(0);
    sleep(MINUTE).await;
    sites.source.fail();
    run.kill().await;
    sites.target.heal();
}

#[test]
fn a_restart_applies_its_records_without_the_source() {
    for names in [0, 1] {
        everywhere(async |mut sites| {
            sites.tables.truncate(names);
            leave_backlog(&sites).await;
            let run = sites.start(&[]);
            run.until(|| sites.equal()).await;
            sites.source.heal();
            sites.source.delete(1);
            run.until(|| sites.equal()).await;
        });
    }
}

#[test]
fn the_source_may_die_at_any_request_of_a_restart() {
    for answers in 1..12 {
        with_all(async |sites| {
            leave_backlog(&sites).await;
            sites.source.heal();
            let mut calls = 0..;
            sites
                .source
                .script(move |_, _| (calls.next() >= Some(answers)).then(Trouble::outage));
            let run = sites.start(&[]);
            sleep(SECOND).await;
            assert!(sites.progress().waiting_bytes > 0 || sites.equal());
            run.until(|| sites.equal()).await;
        });
    }
}

#[test]
fn the_records_of_a_deleted_table_reach_its_copy() {
    for is_the_last in [false, true] {
        with_all(async |sites| {
            if !is_the_last {
                add(&sites, OTHER, 0);
            }
            leave_backlog(&sites).await;
            let items = sites.source.items();
            sites.source.state().tables.remove(TABLE);
            sites.source.heal();
            let ended = sites.start(&[UntilCaughtUp]).end().await;
            assert_eq!(ended.is_err(), is_the_last, "{ended:?}");
            assert_eq!(sites.lines_with("ends once") > 0, is_the_last);
            assert_eq!(sites.target.items(), items);
        });
    }
}

#[test]
fn a_promoted_table_does_not_strand_the_records_of_another() {
    with_all(async |mut sites| {
        add(&sites, OTHER, 0);
        let run = sites.follow().await;
        sites.target.fail();
        for table in sites.source.state().tables.values_mut() {
            table.write(&item(0, 1), Some(&item(0, 1)));
        }
        sleep(MINUTE).await;
        sites.source.fail();
        run.kill().await;
        sites.target.heal();
        sites.tables = vec![OTHER.into()];
        sites.promote(false).await.unwrap();
        sites.tables.clear();
        sites.target.once("BatchWriteItem", Trouble::Hangs);
        sites.start(&[]).fails(Error::Replaced, OTHER).await;
        assert_eq!(sites.target.get(0), Some(item(0, 1)));
    });
}

#[test]
fn a_doubt_does_not_hold_up_the_records_of_a_dead_source() {
    between(&[Kind::Ours], async |sites| {
        let run = sites.follow().await;
        sites.target.once("BatchWriteItem", Trouble::LosesAnswer);
        sites.source.always("BatchGetItem", Trouble::Hangs);
        sites.source.put(&item(0, 1));
        run.until(|| sites.source.calls("BatchGetItem") > 0).await;
        sites.source.put(&item(1, 1));
        run.until(|| sites.progress().waiting_bytes > 0).await;
        sites.source.fail();
        run.until(|| sites.equal()).await;
        sleep(MINUTE).await;
        assert_eq!(sites.progress().doubtful, 1);
        sites.source.heal();
        run.until(|| sites.progress().doubtful == 0).await;
    });
}

#[test]
fn catching_up_outwaits_a_killed_copy() {
    with_all(async |sites| {
        sites.target.once(
            "BatchWriteItem",
            Trouble::LandsLate(2 * MINUTE, Reply::Nothing),
        );
        let run = sites.start(&[]);
        run.until(|| sites.target.has_late_writes()).await;
        run.kill().await;
        sites.catch_up(&[]).await;
        assert!(!sites.target.has_late_writes());
        assert!(sites.lines_with("may still arrive") > 0);
    });
}

#[test]
fn a_table_that_both_sides_deleted_can_return_until_a_promotion() {
    with_all(async |sites| {
        for version in 0..2 {
            add(&sites, OTHER, version);
            sites.catch_up(&[]).await;
            sites.target.state().tables.remove(OTHER);
            sites.start(&[]).fails(Error::Replaced, OTHER).await;
        }
        add(&sites, OTHER, 2);
        sites.promote(false).await.unwrap();
        sites.start(&[]).fails(Error::Replaced, TABLE).await;
        sites.source.state().tables.remove(TABLE);
        sites.start(&[]).fails(Error::Replaced, OTHER).await;
        assert!(!sites.target.state().tables.contains_key(OTHER));
    });
}

#[test]
fn a_table_that_the_source_created_again_holds_up_no_restart() {
    with_all(async |sites| {
        add(&sites, OTHER, 0);
        sites.catch_up(&[]).await;
        add(&sites, OTHER, 1);
        sites
            .start(&[UntilCaughtUp])
            .fails(Error::Missed, OTHER)
            .await;
        sites.source.delete(0);
        let run = sites.start(&[]);
        run.until(|| sites.target.get(0).is_none() && sites.lines_with("other is not copied") == 1)
            .await;
        assert_eq!(sites.screen.phases.lock()[OTHER], Phase::Failed);
        assert_not_whole(&sites).await;
        sites.target.state().tables.remove(OTHER);
        run.until(|| sites.equal()).await;
        run.stop().await;

        // If no table is the same, it may be another server.
        add(&sites, OTHER, 2);
        add(&sites, TABLE, 2);
        sites.start(&[]).fails(Error::Missed, "--from").await;
    });
}

#[test]
fn unfit_new_tables_are_shown_and_hold_up_no_restart() {
    with_all(async |sites| {
        sites.catch_up(&[]).await;
        sites.source.state().add(&definition("bare"));
        sites
            .start(&[UntilCaughtUp])
            .fails(Error::Unfit, "no stream")
            .await;
        sites.source.state().add(&definition("creating")).active_at = u64::MAX;
        add(&sites, OTHER, 0);
        let run = sites.follow().await;
        for name in ["bare", "creating"] {
            assert_eq!(sites.screen.phases.lock()[name], Phase::Starting);
            sites.source.state().tables.remove(name);
            run.until(|| !sites.screen.phases.lock().contains_key(name))
                .await;
        }
    });
}

async fn stuck_copy(sites: &Sites) -> Run {
    let run = sites.follow().await;
    sites.source.always("Scan", Trouble::outage());
    add(sites, OTHER, 0);
    sleep(MINUTE).await;
    assert_not_whole(sites).await;
    run
}

#[test]
fn a_table_deleted_in_its_copy_does_not_stop_a_promotion() {
    for restarts in [false, true] {
        with_all(async |sites| {
            let mut run = stuck_copy(&sites).await;
            if restarts {
                run.kill().await;
                run = sites.start(&[]);
            }
            sites.source.state().tables.remove(OTHER);
            run.until(|| sites.lines_with("was deleted") > 0).await;
            assert_eq!(sites.promote(false).await.unwrap(), [TABLE, OTHER]);
            assert_eq!(sites.lines_with("may lack items"), 1);
        });
    }
}

#[test]
fn a_repair_is_not_whole_from_its_start() {
    with_all(async |sites| {
        sites.catch_up(&[]).await;
        sites.source.always("DescribeStream", Trouble::outage());
        let _run = sites.start(&[CopyAgain]);
        sleep(10 * SECOND).await;
        assert_not_whole(&sites).await;
    });
}

#[test]
fn a_copy_with_too_many_refusals_is_not_whole() {
    with_all(async |sites| {
        let run = sites.follow().await;
        // The records gather behind a delete, so that one round has them all.
        sites.target.fail();
        sites.source.delete(0);
        sleep(5 * SECOND).await;
        sites.source.fill(0..1100, 1);
        sleep(2 * MINUTE).await;
        sites.target.state().max_item_bytes = crate::mock::key(0).to_string().len() + 5;
        sites.target.heal();
        assert!(
            run.end()
                .await
                .unwrap_err()
                .to_string()
                .contains("over 1000")
        );
        assert_not_whole(&sites).await;
    });
}

#[test]
fn a_copy_that_has_missed_records_is_not_whole() {
    with_all(async |sites| {
        let run = sites.follow().await;
        sites.source.table().stream().recover(0);
        run.fails(Error::Missed, "--copy-again").await;
        assert_not_whole(&sites).await;
        sites.catch_up(&[CopyAgain]).await;
        sites.promote(false).await.unwrap();
    });
}

#[test]
fn a_source_without_tables_is_not_caught_up() {
    with_all(async |sites| {
        sites.source.state().tables.clear();
        sites
            .start(&[UntilCaughtUp])
            .fails(Error::NoTable, "--from")
            .await;
    });
}
