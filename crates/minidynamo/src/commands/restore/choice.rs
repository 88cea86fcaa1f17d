//! Chooses what a restore takes: a source for each table, and one time for all.
//!
//! The functions get the backups of one cluster, oldest first. A table's name may have several
//! *histories*, which are continuous archives: it may have been deleted and created again, or its
//! point-in-time restore was off for a while.

use std::collections::BTreeSet;

use model::TableName;

use crate::commands::backup::catalog::{Backup, Status};
use crate::moment;

/// After a total loss, a history counts if it ends at most this long before the newest one.
pub(super) const LAST_HOUR_MILLIS: u64 = 3_600_000;

#[derive(Debug, Default)]
pub(super) struct Choice<'a> {
    pub(super) sources: Vec<&'a Backup>,
    /// `None`: each backup's own time, or the present for tables that write their histories.
    pub(super) time: Option<u64>,
    /// Tables with the reason why they are not restored.
    pub(super) left_out: Vec<(&'a str, String)>,
}

/// Fails unless `--from-cluster` names a cluster that has backups. The error lists those.
pub(super) fn check_cluster(
    backups: &[Backup],
    wanted: Option<&str>,
    own: &str,
    is_for_all: bool,
) -> Result<(), String> {
    let clusters: BTreeSet<_> = backups.iter().map(|it| it.cluster.as_str()).collect();
    let problem = match wanted {
        Some(wanted) if wanted == own && is_for_all => "--all needs a cluster other than this one",
        Some(wanted) if wanted == own || clusters.contains(wanted) => return Ok(()),
        Some(_) => "the backup store has nothing of that cluster",
        None => "--all needs --from-cluster",
    };
    Err(with_clusters(problem, backups, own))
}

/// Adds the other clusters in the store to an error.
pub(super) fn with_clusters(problem: &str, backups: &[Backup], own: &str) -> String {
    let clusters: BTreeSet<_> = backups.iter().map(|it| it.cluster.as_str()).collect();
    let described = clusters.into_iter().filter(|it| *it != own).map(|cluster| {
        let backups = backups.iter().filter(|it| it.cluster == cluster);
        let times = backups.filter_map(|it| latest(it).or(it.time_millis));
        let last = times
            .max()
            .map(|it| format!(" (until {})", moment::format(it)));
        format!("{cluster}{}", last.unwrap_or_default())
    });
    let described: Vec<_> = described.collect();
    if described.is_empty() {
        format!("{problem}: the store has no other cluster, so check the routers' --backup-store")
    } else {
        format!("{problem}: choose among {}", described.join(", "))
    }
}

/// These tables at a time. Without one, it is the latest that all of them have.
pub(super) fn of_tables<'a>(
    backups: &'a [Backup],
    tables: &[String],
    at: Option<u64>,
) -> Result<Choice<'a>, String> {
    let mut sources = Vec::new();
    for table in tables {
        let newest = histories(backups, table).next().ok_or_else(|| {
            format!("table {table} has no point-in-time restore in this cluster: see `minidynamo backup list`, and use --backup or --from-cluster")
        })?;
        // An older history is no substitute for the latest state.
        if at.is_none() && newest.window.is_none() {
            return Err(format!(
                "table {table} can't be restored: {}",
                offer(backups, table)
            ));
        }
        if at.is_none() && newest.status == Status::Locked {
            return Err(format!(
                "table {table} can't be restored: {}",
                locked_newest(newest)
            ));
        }
        sources.push(newest);
    }
    let ended = sources.iter().filter(|it| it.status != Status::On);
    let time = at.or(ended.filter_map(|it| latest(it)).min());
    if let Some(time) = time {
        for source in &mut sources {
            let table = &source.table;
            *source = reaching(backups, table, time).ok_or_else(|| lacks(backups, table, time))?;
        }
    }
    Ok(Choice {
        sources,
        time,
        left_out: Vec::new(),
    })
}

/// All tables of a lost cluster. Without a time, they are those whose histories were written until
/// the loss. With one, they are those that have it, also if they were deleted afterwards.
pub(super) fn of_cluster(backups: &[Backup], at: Option<u64>) -> Result<Choice<'_>, String> {
    let last = backups.iter().filter_map(latest).max().unwrap_or_default();
    let is_current = |it: &Backup| {
        it.status == Status::Available && latest(it).is_some_and(|it| last - it <= LAST_HOUR_MILLIS)
    };
    let newest = |table| histories(backups, table).next();
    let tables = tables(backups);
    let current = tables
        .iter()
        .filter_map(|table| newest(table).filter(|it| is_current(it)));
    let first_to_end = current.min_by_key(|it| latest(it));
    let end = first_to_end.and_then(latest);
    if let (Some(at), Some(first)) = (at, first_to_end)
        && Some(at) > end
    {
        return Err(lacks(backups, &first.table, at));
    }
    let mut choice = Choice {
        time: at.or(end),
        ..Choice::default()
    };
    for table in tables {
        let Some(newest) = newest(table) else {
            let why = "it has only backups on demand, which --backup restores";
            choice.left_out.push((table, why.to_owned()));
            continue;
        };
        let time = choice.time.filter(|_| at.is_some() || is_current(newest));
        if let Some(source) = time.and_then(|time| reaching(backups, table, time)) {
            choice.sources.push(source);
            continue;
        }
        if at.is_none() && newest.status == Status::Locked {
            choice.left_out.push((table, locked_newest(newest)));
            continue;
        }
        let why = match newest.status {
            Status::TableDeleted => "it was deleted, and ",
            Status::TurnedOff => "its point-in-time restore was turned off, and ",
            Status::Broken => "its history broke, and ",
            _ => "",
        };
        choice
            .left_out
            .push((table, format!("{why}{}", offer(backups, table))));
    }
    choice.unless_empty()
}

/// Backups that were named. Only a history takes a time.
pub(super) fn of_backups(sources: Vec<&Backup>, at: Option<u64>) -> Result<Choice<'_>, String> {
    for source in &sources {
        let (label, table) = (source.label(), &source.table);
        if let Some(why) = unusable(source).filter(|_| source.window.is_none()) {
            return Err(format!("{label} can't be restored: {why}"));
        }
        match at {
            None if source.status == Status::Locked => {
                return Err(format!(
                    "{label} can't be restored: {}",
                    locked_newest(source)
                ));
            }
            Some(_) if !source.continuous => {
                return Err("a backup on demand has only one time: leave out --at".to_owned());
            }
            Some(at) if !source.reaches(at) => {
                return Err(lacks(std::slice::from_ref(source), table, at));
            }
            _ => {}
        }
    }
    Ok(Choice {
        time: at.or(sources.iter().filter_map(|it| latest(it)).min()),
        sources,
        left_out: Vec::new(),
    })
}

/// Each table's newest backup with this name that can be restored.
pub(super) fn of_name<'a>(
    backups: &'a [Backup],
    name: &str,
    at: Option<u64>,
) -> Result<Choice<'a>, String> {
    if at.is_some() {
        return Err("--all takes either --at or --backup".to_owned());
    }
    let mut choice = Choice::default();
    for table in tables(backups) {
        let mut named = backups
            .iter()
            .rev()
            .filter(|it| it.table == table && !it.continuous && it.name.as_deref() == Some(name));
        // An older backup is no substitute for one that only needs its key.
        let mut unlocked = named.clone().take_while(|it| it.status != Status::Locked);
        if let Some(source) = unlocked.find(|it| unusable(it).is_none()) {
            choice.sources.push(source);
        } else {
            let why = named.next().and_then(unusable);
            let why = why.unwrap_or_else(|| format!("it has no backup {name}"));
            choice.left_out.push((table, why));
        }
    }

    choice.unless_empty()
}

impl Choice<'_> {
    fn unless_empty(self) -> Result<Self, String> {
        match self.left_out.first().filter(|_| self.sources.is_empty()) {
            Some((table, why)) => Err(format!(
                "no table can be restored, for example {table}: {why}; see `minidynamo backup list`"
            )),
            None => Ok(self),
        }
    }
}

fn tables(backups: &[Backup]) -> BTreeSet<&str> {
    backups.iter().map(|it| it.table.as_str()).collect()
}

/// Newest first.
fn histories<'a>(backups: &'a [Backup], table: &str) -> impl Iterator<Item = &'a Backup> {
    let backups = backups.iter().rev();
    backups.filter(move |it| it.continuous && it.table == table)
}

fn reaching<'a>(backups: &'a [Backup], table: &str, time: u64) -> Option<&'a Backup> {
    histories(backups, table).find(|it| it.reaches(time))
}

fn latest(history: &Backup) -> Option<u64> {
    Some(history.window?.latest_millis)
}

pub(super) fn unusable(backup: &Backup) -> Option<String> {
    match backup.status {
        Status::Creating => Some("its copy is not complete yet".to_owned()),
        Status::Failed | Status::Locked => Some(backup.failure.clone().unwrap_or_default()),
        _ => None,
    }
}

/// Why a history does not give its latest state, and how to get the last readable one.
fn locked_newest(history: &Backup) -> String {
    let cause = history.lock().unwrap_or_default();
    let advice = latest(history).map(|millis| format!(". {}", older_state(history, millis, "")));
    format!(
        "its newest state is locked: {cause}{}",
        advice.unwrap_or_default()
    )
}

/// The command that restores an older state in place of a locked one.
pub(super) fn older_state(source: &Backup, millis: u64, suffix: &str) -> String {
    let time = moment::format(millis);
    let mut what = if source.continuous {
        format!("{} --at '{time}'", source.table)
    } else {
        format!("--backup {}", source.label())
    };
    // The characters of a table's name need no quotes.
    if !suffix.is_empty()
        && format!("{}{suffix}", source.table)
            .parse::<TableName>()
            .is_ok()
    {
        what = format!("{what} --suffix {suffix}");
    }
    format!(
        "To get its state of {time} instead, run `minidynamo restore {what} --from-cluster {} --with-settings`",
        source.cluster
    )
}

/// The error for a time that a table does not have.
fn lacks(backups: &[Backup], table: &str, time: u64) -> String {
    let (time, offer) = (moment::format(time), offer(backups, table));
    format!("table {table} can't be restored to {time}: {offer}")
}

/// What the histories of a table have.
fn offer(backups: &[Backup], table: &str) -> String {
    let offers = histories(backups, table).filter_map(|history| {
        let Some(last) = history.window else {
            return unusable(history);
        };
        let windows = history.windows().map(|window| {
            let latest = match history.status {
                Status::On if *window == last => "now".to_owned(),
                _ => moment::format(window.latest_millis),
            };
            format!(
                "from {} to {latest}",
                moment::format(window.earliest_millis)
            )
        });
        let times = windows.collect::<Vec<_>>().join(" and ");
        let others = history
            .lock()
            .map(|why| format!(". Other times are locked: {why}"));
        Some(format!(
            "it has the times {times}{}",
            others.unwrap_or_default()
        ))
    });
    offers.collect::<Vec<_>>().join(", and ")
}

#[cfg(test)]
mod tests {
    use super::Status::{Available, Broken, Creating, Failed, On, TableDeleted, TurnedOff};
    use super::*;
    use crate::commands::backup::catalog::Window;

    const MINUTE: u64 = 60_000;

    /// Times are in minutes. The label is the table with the earliest time.
    fn history(table: &str, status: Status, earliest: u64, latest: u64) -> Backup {
        let window = Window {
            earliest_millis: earliest * MINUTE,
            latest_millis: latest * MINUTE,
        };
        Backup {
            table: table.to_owned(),
            continuous: true,
            status,
            window: (!matches!(status, Creating | Failed)).then_some(window),
            arn: Some(format!("{table}{earliest}")),
            failure: (status == Failed).then(|| "a file is cut".to_owned()),
            ..Backup::default()
        }
    }

    fn on_demand(name: &str, table: &str, status: Status, time: u64) -> Backup {
        Backup {
            name: Some(name.to_owned()),
            continuous: false,
            time_millis: Some(time * MINUTE),
            window: None,
            ..history(table, status, time, time)
        }
    }

    /// Checks the sources, the time and the tables that are left out, or a part of the error.
    #[track_caller]
    fn check(choice: Result<Choice<'_>, String>, expected: Result<&str, &str>) {
        match (choice, expected) {
            (Ok(choice), Ok(expected)) => {
                let sources = choice.sources.iter().map(|it| it.label().to_owned());
                let time = choice.time.map(|it| format!("at {}", it / MINUTE));
                let left_out = choice.left_out.iter().map(|(table, _)| format!("-{table}"));
                let words: Vec<_> = sources.chain(time).chain(left_out).collect();
                assert_eq!(words.join(" "), expected);
            }
            (Err(error), Err(expected)) => assert!(error.contains(expected), "{error}"),
            (choice, expected) => panic!("{choice:?} is not {expected:?}"),
        }
    }

    #[test]
    fn tables_get_one_time_and_the_history_that_has_it() {
        let backups = [
            history("a", TableDeleted, 0, 10),
            history("d", TableDeleted, 0, 25),
            history("c", TurnedOff, 0, 5),
            history("a", On, 20, 30),
            history("b", On, 28, 30),
            history("c", Creating, 0, 0),
        ];
        for (tables, at, expected) in [
            ("a b", None, Ok("a20 b28")),
            ("d", None, Ok("d0 at 25")),
            ("a d", None, Ok("a20 d0 at 25")),
            ("a c", Some(5), Ok("a0 c0 at 5")),
            ("a", Some(31), Ok("a20 at 31")),
            ("a", Some(15), Err("00:20:00.000 UTC to now, and it has")),
            ("b d", None, Err("table b can't be restored to")),
            ("d", Some(26), Err("table d can't be restored to")),
            ("c", None, Err("not complete yet")),
            ("a x", None, Err("table x has no point-in-time restore")),
        ] {
            let tables: Vec<_> = tables.split(' ').map(str::to_owned).collect();
            check(
                of_tables(&backups, &tables, at.map(|it| it * MINUTE)),
                expected,
            );
        }
    }

    #[test]
    fn a_lost_cluster_comes_back_at_the_latest_time_of_all_its_current_tables() {
        let backups = [
            history("a", Available, 0, 200),
            history("b", Available, 0, 190),
            history("gap", Broken, 0, 195),
            history("gap", Available, 197, 200),
            history("cut", Failed, 0, 0),
            history("gone", TableDeleted, 0, 199),
            history("new", Available, 195, 200),
            history("old", Available, 0, 139),
            on_demand("daily", "plain", Available, 100),
        ];
        for (at, expected) in [
            (None, Ok("a0 b0 gap0 at 190 -cut -gone -new -old -plain")),
            (
                Some(150),
                Ok("a0 b0 gap0 gone0 at 150 -cut -new -old -plain"),
            ),
            (Some(191), Err("table b can't be restored to")),
        ] {
            check(of_cluster(&backups, at.map(|it| it * MINUTE)), expected);
        }
        check(
            of_cluster(&backups[8..], None),
            Err("only backups on demand"),
        );
    }

    #[test]
    fn backups_are_taken_only_if_they_can_be_restored() {
        let backups = [
            on_demand("daily", "a", Available, 1),
            on_demand("daily", "a", Available, 2),
            on_demand("daily", "a", Failed, 3),
            on_demand("daily", "b", Failed, 3),
            history("c", TableDeleted, 0, 10),
        ];
        check(of_name(&backups, "daily", None), Ok("a2 -b -c"));
        check(of_name(&backups, "other", None), Err("no backup other"));
        for (index, at, expected) in [
            (0, None, Ok("a1")),
            (0, Some(1), Err("only one time")),
            (2, None, Err("a file is cut")),
            (4, None, Ok("c0 at 10")),
            (4, Some(11), Err("it has the times")),
        ] {
            check(
                of_backups(vec![&backups[index]], at.map(|it| it * MINUTE)),
                expected,
            );
        }
    }

    #[test]
    fn a_history_whose_newest_times_are_locked_needs_an_explicit_time() {
        let mut locked = history("a", Status::Locked, 20, 30);
        locked.earlier_windows = Vec::from_iter(history("a", Available, 0, 10).window);
        locked.locked = Some("it needs key k".to_owned());
        locked.cluster = "c".to_owned();
        let backups = [locked];
        let command = "`minidynamo restore a --at '1970-01-01 00:30:00.000 UTC' --from-cluster c --with-settings`";
        for (at, expected) in [
            (None, Err(command)),
            (Some(5), Ok("a20 at 5")),
            (Some(15), Err("it needs key k")),
            (Some(30), Ok("a20 at 30")),
            (Some(31), Err("it needs key k")),
        ] {
            let at = at.map(|it| it * MINUTE);
            check(of_tables(&backups, &["a".to_owned()], at), expected);
            check(of_backups(vec![&backups[0]], at), expected);
            check(of_cluster(&backups, at), expected);
        }
    }

    #[test]
    fn a_missing_or_wrong_cluster_is_answered_with_those_in_the_store() {
        let backups = ["lost", "own"].map(|cluster| Backup {
            cluster: cluster.to_owned(),
            ..history("a", Available, 0, 1)
        });
        assert_eq!(check_cluster(&backups, Some("lost"), "own", true), Ok(()));
        for wanted in [None, Some("other"), Some("own")] {
            let error = check_cluster(&backups, wanted, "own", true).unwrap_err();
            assert!(
                error.ends_with("among lost (until 1970-01-01 00:01:00.000 UTC)"),
                "{error}"
            );
        }
    }
}
