use model::TableId;

use super::Standing::{Deleted, Exists, Listed, Lost, Unlisted};
use super::Status::{Available, Broken, Failed, TableDeleted, TurnedOff};
use super::*;
use crate::commands::backup::catalog::Window;

/// All times are in minutes.
const MINUTE: u64 = 60_000;

fn backup(status: Status, time: u64) -> Backup {
    Backup {
        status,
        time_millis: Some(time * MINUTE),
        arn: Some(format!("{time:03}")),
        ..Backup::default()
    }
}

fn history(status: Status, earliest: u64, latest: u64) -> Backup {
    let window = Window {
        earliest_millis: earliest * MINUTE,
        latest_millis: latest * MINUTE,
    };
    Backup {
        continuous: true,
        time_millis: None,
        window: Some(window),
        ..backup(status, earliest)
    }
}

fn table(name: &str, standing: Standing, backups: &[Backup]) -> Table {
    Table {
        id: TableId(0),
        name: Some(name.to_owned()),
        standing,
        backups: backups.to_vec(),
        slot_millis: None,
        trouble: None,
        triggers: Vec::new(),
    }
}

fn planned(tables: Vec<Table>, has_catalogue: bool) -> String {
    let mut survey = Survey {
        tables,
        ..Survey::default()
    };
    survey.cluster.catalogue_millis = has_catalogue.then_some(0);
    let plan = Plan::of(&survey);
    let mut words = Vec::new();
    for Step { name, action, .. } in &plan.steps {
        words.push(match action {
            Action::Keep => format!("{name} kept"),
            Action::Restore { millis, .. } => format!("{name} {}", millis / MINUTE),
            Action::Missing(_) => format!("{name} missing"),
        });
    }
    words.extend(plan.doubtful.iter().map(|it| format!("{it} doubtful")));
    format!("{}; {} deleted", words.join(", "), plan.deleted)
}

#[test]
fn current_histories_share_a_time_and_other_tables_get_their_newest() {
    let tables = vec![
        table(
            "a",
            Listed,
            &[history(Available, 0, 200), backup(Available, 199)],
        ),
        table("b", Listed, &[history(Available, 0, 190)]),
        table(
            "gap",
            Listed,
            &[history(Broken, 0, 195), history(Available, 197, 200)],
        ),
        table(
            "late",
            Listed,
            &[history(Available, 0, 100), backup(Available, 150)],
        ),
        table("new", Unlisted, &[history(Available, 195, 200)]),
        table(
            "off",
            Listed,
            &[history(TurnedOff, 0, 180), backup(Available, 150)],
        ),
        table("plain", Lost, &[backup(Available, 10), backup(Failed, 150)]),
    ];
    assert_eq!(
        planned(tables, true),
        "a 190, b 190, gap 190, late 150, new 200, off 180, plain 10; 0 deleted"
    );
}

#[test]
fn deleted_tables_stay_deleted_and_never_stand_in_for_a_later_one() {
    let tables = vec![
        table("again", Deleted, &[backup(Available, 10)]),
        table("again", Listed, &[]),
        table("cut", Listed, &[backup(Failed, 10)]),
        table("gone", Listed, &[history(TableDeleted, 0, 20)]),
        table("here", Exists, &[]),
        table("here", Lost, &[backup(Available, 10)]),
        table("newer", Unlisted, &[backup(Available, 20)]),
        table("newer", Listed, &[backup(Available, 10)]),
    ];
    assert_eq!(
        planned(tables, true),
        "again missing, cut missing, here kept, newer 20, here 10; 3 deleted"
    );
}

#[test]
fn without_a_catalogue_a_table_needs_a_current_history_or_the_last_round() {
    let scheduled = |name, slot| Table {
        slot_millis: Some(slot),
        ..table(name, Unlisted, &[backup(Available, slot)])
    };
    let tables = vec![
        table("a", Unlisted, &[history(Available, 0, 200)]),
        scheduled("daily", 100),
        scheduled("daily", 50),
        scheduled("earlier", 50),
        scheduled("gone", 100),
        table("gone", Unlisted, &[history(TableDeleted, 120, 130)]),
        table("manual", Unlisted, &[backup(Available, 199)]),
    ];
    assert_eq!(
        planned(tables, false),
        "a 200, daily 100, earlier doubtful, manual doubtful; 3 deleted"
    );
}
