//! The backups and histories that may still have deleted data, and when each one ends.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use api::v1::ArchiveEnd;
use client::Client;
use serde::Serialize;

use crate::commands::backup::key::inventory::removal_commands;
use crate::failure::Failure;
use crate::moment;
use crate::output::units;

/// The text has a line for so many tables.
const MOST_TABLES: usize = 20;
/// The text names so many archives that have no date.
const MOST_NAMED: usize = 10;

/// What the backup store has from before a time. The JSON output is this struct.
#[derive(Debug, Serialize)]
pub(super) struct Copies {
    before_millis: u64,
    /// Why `archives` may lack some. `None` if it has all.
    pub(super) incomplete: Option<String>,
    pub(super) archives: Vec<Archive>,
}

/// A backup or a history.
#[derive(Debug, Serialize)]
pub(super) struct Archive {
    /// `backup` or `history`.
    kind: String,
    table: Option<String>,
    table_exists: bool,
    /// A history has neither a name nor an ARN here.
    name: Option<String>,
    arn: Option<String>,
    path: String,
    cluster: String,
    /// It is under the present id of this cluster.
    own: bool,
    /// It has nothing that was deleted before this time.
    since_millis: u64,
    end: End,
    /// The time by which the data is gone.
    end_millis: Option<u64>,
    /// Why there is no such time.
    reason: Option<String>,
    /// They remove it now, in this order.
    commands: Vec<String>,
}

/// The worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum End {
    Never,
    Unknown,
    Dated,
}

/// What the archives on one line of the text share. It sorts this cluster's tables first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Source<'a> {
    other_cluster: Option<&'a str>,
    table: Option<&'a str>,
    is_deleted: bool,
}

/// Finds all that may have data which was deleted before this time, in milliseconds since the Unix
/// epoch. A failure makes the result [incomplete](Copies::incomplete).
pub(super) async fn find(client: &Client, before_millis: u64) -> Copies {
    let mut copies = Copies {
        before_millis,
        incomplete: None,
        archives: Vec::new(),
    };
    let mut next = Some(String::new());
    while let Some(after) = next.take() {
        match client.list_backup_ends(before_millis, &after).await {
            Ok(page) => {
                let archives = page.archives.into_iter().map(Archive::of);
                copies.archives.extend(archives);
                next = present(page.next);
            }
            Err(error) => copies.incomplete = Some(Failure::from(error).message),
        }
    }
    copies
}

fn present(text: String) -> Option<String> {
    Some(text).filter(|it| !it.is_empty())
}

impl Copies {
    /// Whole lines, and a bounded number of them.
    pub(super) fn text(&self) -> String {
        let time = moment::format(self.before_millis);
        let mut lines = Vec::new();
        if !self.archives.is_empty() {
            lines.push(format!(
                "backups and histories that may have data which was deleted before {time}:"
            ));
            lines.extend(self.by_table());
            lines.extend(self.without_date());
            lines.push(
                "`--output json` lists each one, with the commands that remove it".to_owned(),
            );
        }
        match &self.incomplete {
            Some(reason) => lines.push(format!(
                "UNKNOWN which {}backups and histories have deleted data: {reason}",
                if lines.is_empty() { "" } else { "other " }
            )),
            None if lines.is_empty() => lines.push(format!(
                "no backup or history has data that was deleted before {time}"
            )),
            None => {}
        }
        // A reason may quote the backup store.
        let whole = |line: &String| line.replace(char::is_control, " ") + "\n";
        lines.iter().map(whole).collect()
    }

    fn by_table(&self) -> Vec<String> {
        let mut grouped = BTreeMap::<_, Vec<_>>::new();
        for archive in &self.archives {
            grouped.entry(archive.source()).or_default().push(archive);
        }
        let mut tables: Vec<_> = grouped.into_iter().collect();
        tables.sort_by_key(|(source, archives)| {
            let worst = archives.iter().map(|it| it.end).min();
            (source.other_cluster.is_some(), worst)
        });
        let (shown, others) = tables.split_at(tables.len().min(MOST_TABLES));
        let mut lines = Vec::new();
        for (source, archives) in shown {
            lines.push(format!("  {}: {}", source.label(), summary(archives)));
        }
        if !others.is_empty() {
            let archives: Vec<_> = others.iter().flat_map(|it| &it.1).copied().collect();
            let more = units::count(others.len() as u64, "more table");
            lines.push(format!("  {more}: {}", summary(&archives)));
        }
        lines
    }

    /// Another cluster may still need its archives, so the text does not offer to remove them.
    fn without_date(&self) -> Vec<String> {
        let needs_operator = |it: &&Archive| match it.end {
            End::Never => true,
            End::Unknown => it.own,
            End::Dated => false,
        };
        let mut archives: Vec<_> = self.archives.iter().filter(needs_operator).collect();
        archives.sort_by_key(|it| (it.end, it.since_millis));
        let named = archives.iter().take(MOST_NAMED);
        let mut lines: Vec<_> = named.map(|it| it.advice()).collect();
        if archives.len() > MOST_NAMED {
            let more = archives.len() - MOST_NAMED;
            lines.push(format!("and {more} more without a date"));
        }
        lines
    }
}

/// Such as `31 backups and 1 history; 1 without an end, 31 gone by 2026-04-01 00:00:00 UTC`.
fn summary(archives: &[&Archive]) -> String {
    let histories = archives.iter().filter(|it| it.is_history()).count();
    let mut kinds = Vec::new();
    if archives.len() > histories {
        kinds.push(units::count((archives.len() - histories) as u64, "backup"));
    }
    match histories {
        0 => {}
        1 => kinds.push("1 history".to_owned()),
        many => kinds.push(format!("{many} histories")),
    }
    let latest = archives.iter().filter_map(|it| it.end_millis).max();
    let gone = format!("gone by {}", units::time(latest.unwrap_or_default()));
    let mut ends = Vec::new();
    for (end, words) in [
        (End::Never, "without an end"),
        (End::Unknown, "with an unknown end"),
        (End::Dated, gone.as_str()),
    ] {
        match archives.iter().filter(|it| it.end == end).count() {
            0 => {}
            all if all == archives.len() => ends.push(words.to_owned()),
            some => ends.push(format!("{some} {words}")),
        }
    }
    format!("{}; {}", kinds.join(" and "), ends.join(", "))
}

impl Archive {
    fn of(listed: ArchiveEnd) -> Self {
        let end = match listed.end_millis {
            Some(_) => End::Dated,
            None if listed.stays => End::Never,
            None => End::Unknown,
        };
        let commands = removal_commands(
            &listed.path,
            &listed.table,
            &listed.freed_by,
            listed.recovery_days,
        );
        Self {
            kind: listed.kind,
            table: present(listed.table),
            table_exists: listed.table_exists,
            name: present(listed.name),
            arn: present(listed.arn),
            path: listed.path,
            cluster: listed.cluster,
            own: listed.own,
            since_millis: listed.since_millis,
            end,
            end_millis: listed.end_millis,
            reason: present(listed.reason),
            commands,
        }
    }

    fn is_history(&self) -> bool {
        self.kind == "history"
    }

    fn source(&self) -> Source<'_> {
        Source {
            other_cluster: (!self.own).then_some(self.cluster.as_str()),
            table: self.table.as_deref(),
            is_deleted: self.own && !self.table_exists,
        }
    }

    /// Why it has no date, and how to remove it.
    fn advice(&self) -> String {
        let what = match &self.name {
            Some(name) => format!("backup {name}"),
            None => format!("a {}", self.kind),
        };
        let end = if self.end == End::Never {
            "no end"
        } else {
            "an unknown end"
        };
        let source = self.source().label();
        let reason = self.reason.as_deref().unwrap_or("the router gives none");
        let line = format!("{what} of {source} has {end}, because {reason}");
        if self.commands.is_empty() {
            return line;
        }
        format!("{line}. To remove it: `{}`", self.commands.join(" && "))
    }
}

impl Source<'_> {
    fn label(&self) -> String {
        let table = match self.table {
            Some(name) if self.is_deleted => format!("deleted table {name}"),
            Some(name) => format!("table {name}"),
            None => "an unknown table".to_owned(),
        };
        match self.other_cluster {
            Some(cluster) => format!("{table} of cluster {cluster}"),
            None => table,
        }
    }
}
