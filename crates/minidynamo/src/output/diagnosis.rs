//! The one list of the cluster's problems.
//!
//! Only this module judges a status. The text of `status`, its checks, its JSON and the console show
//! the list, so they can't disagree: a critical problem fails `--check`, and is the console's headline.
//!
//! [`kinds`] has a row for each kind of problem, with the function that finds it. These functions
//! read fields, never sentences. They run in the command, so they also judge an older router's status.

mod background;
mod keys;
mod kinds;
mod processes;
mod shards;
#[cfg(test)]
mod tests;
mod zookeeper;

use std::collections::BTreeSet;

use api::v1::{NoticeTopic, StatusResponse};
use serde::Serialize;

use self::kinds::{INFO_KINDS, KEY_KINDS, KINDS, Kind, NOTICE};
use super::units;

/// Advice names so many addresses or tables at most.
const MOST_NAMED: usize = 6;

/// The same levels as the alerts have, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Severity {
    /// Fails `status --check`.
    Critical,
    Warning,
    Info,
}

/// All that is wrong of one kind.
#[derive(Debug, Serialize)]
pub(crate) struct Problem {
    #[serde(flatten)]
    pub(crate) kind: &'static Kind,
    #[serde(flatten)]
    pub(crate) finding: Finding,
}

/// What a status shows of a kind of problem, in words for people.
#[derive(Debug, Serialize)]
pub(crate) struct Finding {
    /// One short line, such as `2 shards CAN'T SERVE`.
    pub(crate) summary: String,
    /// Lines that say where and why.
    pub(crate) details: Vec<String>,
    /// What to do, in whole sentences.
    pub(crate) advice: String,
}

impl Problem {
    pub(crate) fn is_critical(&self) -> bool {
        self.kind.severity == Severity::Critical
    }

    /// Whether it fails `status --check-keys`.
    pub(crate) fn concerns_keys(&self) -> bool {
        KEY_KINDS.iter().any(|it| it.name == self.kind.name)
    }

    /// The error of a check that it fails.
    pub(crate) fn error(&self) -> String {
        format!("{}. {}", self.kind.meaning, self.finding.advice)
    }
}

/// The problems of the cluster, the worst first.
pub(crate) fn problems(status: &StatusResponse) -> Vec<Problem> {
    let find = |kind: &'static Kind| {
        let finding = (kind.find)(status)?;
        Some(Problem { kind, finding })
    };
    let kinds = KINDS.iter().chain(KEY_KINDS).chain(INFO_KINDS);
    let mut problems: Vec<_> = kinds.filter_map(find).collect();
    let shown = problems.iter().flat_map(|it| &it.finding.details);
    let shown: BTreeSet<_> = shown.collect();
    // Whatever a notice's topic is, the list has it once.
    let others = status.notices.iter().filter(|it| !shown.contains(it));
    let others: Vec<_> = others.cloned().collect();
    if !others.is_empty() {
        let finding = Finding {
            summary: units::count(others.len() as u64, "notice"),
            details: others,
            advice: "Check whether any asks you to act.".to_owned(),
        };
        problems.push(Problem {
            kind: &NOTICE,
            finding,
        });
    }
    problems
}

/// A problem of which the status has only the router's notices.
fn noticed(
    status: &StatusResponse,
    topic: NoticeTopic,
    summary: &str,
    advice: &str,
) -> Option<Finding> {
    let details = status.notices_about(topic);
    (!details.is_empty()).then(|| Finding {
        summary: summary.to_owned(),
        details,
        advice: advice.to_owned(),
    })
}

fn lines(text: &str) -> Vec<String> {
    text.lines().map(str::to_owned).collect()
}

/// Such as `a, b and 2 more`.
fn named(names: &[impl AsRef<str>]) -> String {
    let first: Vec<_> = names.iter().take(MOST_NAMED).map(AsRef::as_ref).collect();
    match names.len() - first.len() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}
