//! Decides what `--everything` restores: which tables, from which source, and to which time.
//!
//! A history is *current* if its cluster wrote it until its last hour. All current histories get one
//! time, so that transactions stay whole. Any other table gets the newest state that the store has.
//!
//! The catalogue says which tables were deleted. Without one, only a current history or a backup of
//! the schedule's last round shows that a table still existed. The others are *doubtful*.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use dynamodb::backup::survey::{self, Standing};

use super::choice::{LAST_HOUR_MILLIS, unusable};
use super::survey::Survey;
use crate::commands::backup::catalog::{Backup, Status};

type Table = survey::Table<Backup>;

#[derive(Debug, Default)]
pub(super) struct Plan<'a> {
    pub(super) steps: Vec<Step<'a>>,
    /// The tables that may have been deleted.
    pub(super) doubtful: Vec<&'a str>,
    pub(super) deleted: usize,
}

/// A table that the cluster had.
#[derive(Debug)]
pub(super) struct Step<'a> {
    pub(super) name: &'a str,
    pub(super) table: &'a Table,
    pub(super) action: Action<'a>,
}

#[derive(Debug)]
pub(super) enum Action<'a> {
    /// It still exists, but may lack triggers.
    Keep,
    Restore {
        source: &'a Backup,
        millis: u64,
    },
    /// It can't be restored, for this reason.
    Missing(String),
}

impl<'a> Plan<'a> {
    pub(super) fn of(survey: &'a Survey) -> Self {
        let named = last_of_each_name(&survey.tables);
        let backups = survey.tables.iter().flat_map(|it| &it.backups);
        let last_millis = backups.filter_map(newest_time).max().unwrap_or_default();
        let last_slot = survey.tables.iter().filter_map(|it| it.slot_millis).max();
        let current = named
            .iter()
            .filter_map(|(_, it)| current_history(it, last_millis));
        let common = current.filter_map(newest_time).min();
        let mut plan = Self {
            deleted: survey.tables.len() - named.len(),
            ..Self::default()
        };
        for (name, table) in named {
            let history = current_history(table, last_millis);
            let has_existed = survey.cluster.catalogue_millis.is_some()
                || history.is_some()
                || (last_slot.is_some() && table.slot_millis == last_slot);
            let action = if table.standing == Standing::Exists {
                Action::Keep
            } else if !has_existed {
                plan.doubtful.push(name);
                continue;
            } else if let Some(millis) = common.filter(|_| history.is_some())
                && let Some(source) = table.backups.iter().rfind(|it| it.reaches(millis))
            {
                Action::Restore { source, millis }
            } else {
                newest_state(table)
            };
            plan.steps.push(Step {
                name,
                table,
                action,
            });
        }
        plan
    }
}

/// The tables that were not deleted. Of several with one name, all but the last were, unless
/// ZooKeeper has lost them. These come at the end.
fn last_of_each_name(tables: &[Table]) -> Vec<(&str, &Table)> {
    let mut oldest_first: Vec<_> = tables
        .iter()
        .filter(|it| it.standing != Standing::Deleted)
        .collect();
    // An unlisted table is newer than the catalogue. ARNs of one name sort by time.
    oldest_first.sort_by_key(|table| {
        let newest = table.backups.last().map(Backup::label);
        (
            table.standing == Standing::Exists,
            table.standing == Standing::Unlisted,
            newest,
        )
    });
    let mut named = BTreeMap::new();
    let mut lost = Vec::new();
    for table in oldest_first {
        match table.name.as_deref() {
            Some(name) if table.standing == Standing::Lost => lost.push((name, table)),
            name => named.extend(name.map(|name| (name, table))),
        }
    }
    let mut named: Vec<_> = named.into_iter().chain(lost).collect();
    named.retain(|(_, table)| {
        newest_history(table).is_none_or(|it| it.status != Status::TableDeleted)
    });
    named
}

fn newest_history(table: &Table) -> Option<&Backup> {
    table.backups.iter().rfind(|it| it.continuous)
}

fn current_history(table: &Table, last_millis: u64) -> Option<&Backup> {
    let history = newest_history(table)
        .filter(|it| it.status == Status::Available && table.trouble.is_none())?;
    (last_millis - newest_time(history)? <= LAST_HOUR_MILLIS).then_some(history)
}

/// `None` if it can't be restored.
fn newest_time(backup: &Backup) -> Option<u64> {
    let latest = backup.window.map(|it| it.latest_millis);
    latest
        .or(backup.time_millis)
        .filter(|_| unusable(backup).is_none())
}

fn newest_state(table: &Table) -> Action<'_> {
    // With the key, a second run can restore the table, unless an older state has taken its name.
    let newest = [newest_history(table), table.backups.last()];
    let locked = newest
        .into_iter()
        .flatten()
        .find(|it| it.status == Status::Locked);
    if let Some(why) = locked.and_then(unusable) {
        return Action::Missing(format!("its newest state may be locked: {why}"));
    }
    let sources = table
        .backups
        .iter()
        .filter_map(|it| Some((it, newest_time(it)?)));
    if let Some((source, millis)) = sources.max_by_key(|(_, millis)| *millis) {
        return Action::Restore { source, millis };
    }
    Action::Missing(match table.backups.last().and_then(unusable) {
        Some(why) => format!("its last backup can't be restored: {why}"),
        None if table.trouble.is_some() => "none of its backups can be used".to_owned(),
        None => "it has no backup".to_owned(),
    })
}
