//! Has the cluster create and fill the new tables, and waits for it.

use std::collections::BTreeSet;

use client::Reason;
use serde_json::{Value, json};

use super::{exists, settings};
use crate::commands::Context;
use crate::commands::backup::call;
use crate::commands::backup::catalog::{Backup, millis};
use crate::commands::backup::wait::{self, Progress};
use crate::failure::Failure;
use crate::{moment, output};

/// The restore of one table.
pub(super) struct Restore<'a> {
    source: &'a Backup,
    target: String,
    /// `None` for a backup on demand, and for the present.
    time: Option<u64>,
    /// This or an earlier run of the command has created the target.
    has_begun: bool,
}

impl<'a> Restore<'a> {
    pub(super) fn new(source: &'a Backup, target: String, time: Option<u64>) -> Self {
        Self {
            source,
            target,
            time,
            has_begun: false,
        }
    }

    pub(super) fn has_begun(&self) -> bool {
        self.has_begun
    }

    /// Fails if the target exists, unless it is this very restore and that may be continued.
    pub(super) async fn check_target(
        &mut self,
        context: &Context,
        may_continue: bool,
    ) -> Result<(), Failure> {
        match call(context, "DescribeTable", &self.describe()).await {
            Err(failure) if failure.reason == Reason::TableNotFound.as_str() => {}
            Err(failure) => return Err(failure),
            Ok(found) if may_continue && self.is(&found["Table"]["RestoreSummary"]) => {
                self.has_begun = true;
            }
            Ok(_) => return Err(exists(&self.target)),
        }
        Ok(())
    }

    /// Whether a `RestoreSummary` has the same source and time.
    fn is(&self, summary: &Value) -> bool {
        let time = millis(&summary["RestoreDateTime"]);
        summary["SourceBackupArn"] == self.source.label()
            && self.time.is_none_or(|wanted| Some(wanted) == time)
    }

    fn describe(&self) -> Value {
        json!({ "TableName": self.target })
    }

    /// Returns a response with `SourceItemCount` and `SourceSettings`.
    async fn begin(&self, context: &Context) -> Result<Value, Failure> {
        let mut request = json!({ "TargetTableName": self.target });
        if let Some(time) = self.time {
            request["RestoreDateTime"] = (time as f64 / 1000.0).into();
        }
        let Some(arn) = &self.source.arn else {
            request["SourceTableName"] = self.source.table.as_str().into();
            if self.time.is_none() {
                request["UseLatestRestorableTime"] = true.into();
            }
            return call(context, "RestoreTableToPointInTime", &request).await;
        };
        if self.has_begun {
            return call(context, "DescribeBackup", &json!({ "BackupArn": arn })).await;
        }
        request["BackupArn"] = arn.as_str().into();
        call(context, "RestoreTableFromBackup", &request).await
    }

    fn line(&self, table: &Value, json: bool) -> String {
        let (source, target) = (&self.source.table, &self.target);
        let time = restored_time(table).unwrap_or_default();
        if json {
            json!({ "table": target, "source": source, "time_millis": time }).to_string()
        } else {
            format!(
                "table {target}: restored from {source} as of {}",
                moment::format(time)
            )
        }
    }
}

/// Does all restores, and prints a line for each table that serves. Returns a message for each one
/// that has failed.
pub(super) async fn all(
    context: &Context,
    restores: &mut [Restore<'_>],
    with_settings: bool,
) -> Result<Vec<String>, Failure> {
    let (mut sources, mut present) = (Vec::new(), None);
    for restore in restores.iter_mut() {
        // The cluster's clocks say what the present is. The first answer fixes it for all tables.
        let is_present = restore.time.is_none() && restore.source.continuous;
        if is_present {
            restore.time = present;
        }
        let response = restore.begin(context).await?;
        restore.has_begun = true;
        present = present.or(restored_time(&response["TableDescription"]));
        sources.push(response);
    }
    let requests: Vec<_> = restores.iter().map(Restore::describe).collect();
    let progress = |index: usize, response: &Value| {
        let total = sources[index]["SourceItemCount"].as_u64();
        progress(&response["Table"], total.unwrap_or_default())
    };
    let targets: Vec<_> = restores.iter().map(|it| it.target.clone()).collect();
    let ended = wait::for_all(
        context,
        ("DescribeTable", &requests),
        &targets,
        "items",
        progress,
    )
    .await?;
    let times: BTreeSet<_> = ended.iter().map(|it| restored_time(&it["Table"])).collect();
    if times.len() > 1 {
        output::remark("warning: the times differ, so a transaction may be restored in part");
    }
    let mut failures = Vec::new();
    for ((restore, source), response) in restores.iter().zip(&sources).zip(&ended) {
        let (name, table) = (&restore.target, &response["Table"]);
        if let Some(why) = failure(table) {
            failures.push(format!(
                "the restore of table {name} has failed: {why}; remove the table with `minidynamo delete-table {name}`"
            ));
            continue;
        }
        if with_settings {
            settings::apply(context, table, &source["SourceSettings"]).await?;
        } else if let Some(names) = settings::names(&source["SourceSettings"]) {
            output::remark(&format!(
                "note: without --with-settings, table {name} does not get its source's {names}"
            ));
        }
        output::print(&restore.line(table, context.json()))?;
    }
    Ok(failures)
}

/// A restore has ended when the table serves and its indexes are filled.
fn progress(table: &Value, total: u64) -> Progress {
    let lists = ["GlobalSecondaryIndexes", "VectorIndexes"].map(|list| table[list].as_array());
    let mut indexes = lists.into_iter().flatten().flatten();
    let is_loading = table["TableStatus"] == "CREATING";
    let is_busy = is_loading || indexes.any(|it| it["IndexStatus"] == "CREATING");
    let loaded = table["ItemCount"].as_u64().unwrap_or_default();
    Progress {
        done: if is_loading { loaded } else { total },
        total,
        has_ended: !is_busy || failure(table).is_some(),
    }
}

fn failure(table: &Value) -> Option<&str> {
    if table["TableStatus"] == "DELETING" {
        return Some("another caller is deleting it");
    }
    table["RestoreSummary"]["FailureMessage"].as_str()
}

fn restored_time(table: &Value) -> Option<u64> {
    millis(&table["RestoreSummary"]["RestoreDateTime"])
}
