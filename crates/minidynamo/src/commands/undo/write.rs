//! The second pass: several calls of `ReplaceItem` at once. Their keys differ, so their order is free.

use std::time::Duration;

use client::Reason;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::{Instant, sleep_until};

use super::Args;
use super::check::shown;
use super::conflicts::Conflicts;
use super::plan::Plan;
use crate::commands::backup::wait;
use crate::commands::changes::line::Line;
use crate::commands::{Context, repeat};
use crate::failure::Failure;
use crate::output::units::count;

const MAX_CALLS: usize = 128;
/// No call starts while the running ones have this much JSON.
const MAX_BYTES: usize = 4 << 20;
/// `--rate` catches up with a delay up to this one, because timers are coarse.
const MAX_BACKLOG: Duration = Duration::from_millis(20);
const MAX_REFUSALS_SHOWN: usize = 10;
/// These errors may concern a single item. Any other one ends the command.
const OF_ONE_ITEM: [Reason; 5] = [
    Reason::ConditionFailed,
    Reason::Corruption,
    Reason::InvalidRequest,
    Reason::PermissionDenied,
    Reason::TransactionConflict,
];

/// What has become of the items.
#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) undone: u64,
    pub(super) done_already: u64,
    pub(super) conflicts: u64,
    pub(super) refused: u64,
    /// Key and cause of the first refused items.
    pub(super) refusals: Vec<String>,
}

#[derive(Deserialize)]
#[serde(tag = "Outcome", rename_all = "UPPERCASE")]
enum Outcome {
    Replaced,
    Unchanged,
    Conflict,
    #[serde(skip)]
    Refused(String),
}

pub(super) struct Writer<'a> {
    pub(super) context: &'a Context,
    pub(super) args: &'a Args,
    pub(super) table_id: &'a str,
}

impl Writer<'_> {
    pub(super) async fn run(
        &self,
        plan: &Plan,
        tally: &mut Tally,
        conflicts: &mut Conflicts,
    ) -> Result<(), Failure> {
        let bar = wait::bar("items");
        bar.set_length(plan.counts.total());
        let gap = self.args.rate.map(|rate| Duration::from_secs(1) / rate);
        let mut next_start = Instant::now();
        let mut lines = plan.lines()?.peekable();
        let mut calls = FuturesUnordered::new();
        let mut bytes = 0;
        loop {
            let has_room = calls.len() < MAX_CALLS && bytes < MAX_BYTES;
            if has_room
                && next_start <= Instant::now()
                && let Some(line) = lines.next().transpose()?
            {
                let lost = next_start.elapsed().saturating_sub(MAX_BACKLOG);
                next_start += lost + gap.unwrap_or_default();
                bytes += line.len();
                calls.push(async move { (self.replace(&line).await, line) });
                continue;
            }
            tokio::select! {
                Some((outcome, line)) = calls.next() => {
                    bytes -= line.len();
                    let outcome = outcome?;
                    if matches!(outcome, Outcome::Conflict | Outcome::Refused(_)) {
                        conflicts.add(&line)?;
                    }
                    tally.add(outcome);
                    bar.inc(1);
                }
                () = sleep_until(next_start), if has_room && lines.peek().is_some() => {}
                else => return Ok(()),
            }
        }
    }

    async fn replace(&self, line: &str) -> Result<Outcome, Failure> {
        let line: Line<'_> = serde_json::from_str(line)
            .map_err(|error| Failure::new(format!("the copy of the input is damaged: {error}")))?;
        let request = self.request(&line);
        let limit = self.context.admin_timeout;
        match repeat::call(&self.context.client, limit, "ReplaceItem", &request).await {
            Err(failure) if OF_ONE_ITEM.map(Reason::as_str).contains(&failure.reason) => {
                let cause = failure.message.replace(char::is_control, " ");
                Ok(Outcome::Refused(format!(
                    "{}: {cause}",
                    shown(line.keys.get())
                )))
            }
            response => repeat::parse(&response?),
        }
    }

    fn request(&self, line: &Line<'_>) -> String {
        let mut request = format!(
            r#"{{"TableName":{},"TableId":{},"Overwrite":{},"DryRun":{},"Key":{}"#,
            Value::from(self.args.table.as_str()),
            Value::from(self.table_id),
            self.args.overwrite,
            self.args.dry_run,
            line.keys,
        );
        if let Some(item) = line.new_image {
            request.extend([r#","ExpectedItem":"#, item.get()]);
        }
        if let Some(item) = line.old_image {
            request.extend([r#","Item":"#, item.get()]);
        }
        request.push('}');
        dynamodb::item_file::with_exponents(request.as_bytes()).unwrap_or(request)
    }
}

impl Tally {
    fn add(&mut self, outcome: Outcome) {
        match outcome {
            Outcome::Replaced => self.undone += 1,
            Outcome::Unchanged => self.done_already += 1,
            Outcome::Conflict => self.conflicts += 1,
            Outcome::Refused(refusal) => {
                self.refused += 1;
                if self.refusals.len() < MAX_REFUSALS_SHOWN {
                    self.refusals.push(refusal);
                }
            }
        }
    }

    pub(super) fn describe(&self, is_dry: bool) -> String {
        let verb = if is_dry { "would be undone" } else { "undone" };
        let mut parts = vec![
            format!("{} {verb}", self.undone),
            format!("{} done already", self.done_already),
            count(self.conflicts, "conflict"),
        ];
        if self.refused > 0 {
            parts.push(format!("{} refused", self.refused));
        }
        parts.join(", ")
    }
}
