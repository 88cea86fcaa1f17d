//! The clients that restore tables and delete them.

use std::time::Duration;

use client::{Error, Reason};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::User;
use super::bank::{BANK, QUIET};
use crate::archives::Promise;

/// The pause between two looks at a table.
const PAUSE: Duration = Duration::from_millis(300);
/// A tenant leaves its table after so many attempts. Wrong clocks delay backups for minutes.
const ATTEMPTS: usize = 8;
/// How long a restore may take once nothing fails any more, in microseconds.
const PATIENCE: u64 = 40_000_000;

impl User {
    pub(super) async fn restore(mut self) {
        while self.rest(20).await {
            let table = [BANK[0], BANK[1], QUIET][self.worker.rng.between(0, 4) as usize % 3];
            match self.worker.rng.between(0, 4) {
                0 => {
                    self.restore_point(table, Promise::Since(self.micros()))
                        .await;
                }
                1 | 2 => {
                    if let Some(millis) = self.offered_millis(table).await {
                        self.restore_point(table, Promise::At(millis)).await;
                    }
                }
                _ => self.restore_backup().await,
            }
        }
    }

    async fn offered_millis(&mut self, table: &str) -> Option<u64> {
        let request = json!({"TableName": table});
        let answer = self
            .call("DescribeContinuousBackups", &request)
            .await
            .ok()?;
        let window = &answer["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"];
        let millis = |name| Some((window.get(name)?.as_f64()? * 1000.0).round() as u64);
        let first = millis("EarliestRestorableDateTime")?;
        let last = millis("LatestRestorableDateTime")?;
        Some(self.worker.rng.between(first, last))
    }

    fn new_name(&mut self, kind: &str) -> String {
        self.worker.values += 1;
        format!("{kind}-{}-{}", self.worker.number, self.worker.values)
    }

    async fn restore_point(&mut self, table: &str, promise: Promise) {
        let target = self.new_name("restored");
        let mut request = json!({"SourceTableName": table, "TargetTableName": target});
        match promise {
            Promise::At(millis) => request["RestoreDateTime"] = (millis as f64 / 1000.0).into(),
            Promise::Since(_) => request["UseLatestRestorableTime"] = true.into(),
        }
        self.calls.lock().restores.insert(target.clone(), promise);
        self.try_out("RestoreTableToPointInTime", &request, &target)
            .await;
    }

    async fn restore_backup(&mut self) {
        let kept = self.kept.lock().clone();
        if let Some((_, arn)) = self.worker.rng.pick(&kept) {
            let target = self.new_name("restored");
            let request = json!({"BackupArn": arn, "TargetTableName": target});
            self.try_out("RestoreTableFromBackup", &request, &target)
                .await;
        }
    }

    /// Waits until a restore has ended, and deletes its table. The auditor checks the items.
    async fn try_out(&self, operation: &str, request: &Value, target: &str) {
        let _ = self.call(operation, request).await;
        let mut deadline = u64::MAX;
        loop {
            let table = match self.describe(target).await {
                Err(error) if is_not_found(&error) => return,
                described => described.unwrap_or_default(),
            };
            let has_failed = table["RestoreSummary"]["FailureMessage"].is_string();
            if table["TableStatus"] == "ACTIVE" || has_failed {
                self.delete_table(target, usize::MAX).await;
                return;
            }
            if self.worker.record.stopped() {
                deadline = deadline.min(self.micros() + PATIENCE);
            }
            if self.micros() > deadline {
                let what = format!("a restore does not end: {table}");
                return self.worker.complain("offered-is-restorable", what);
            }
            sleep(PAUSE).await;
        }
    }

    /// Returns false if the table is still there after so many attempts.
    async fn delete_table(&self, table: &str, attempts: usize) -> bool {
        let request = json!({"TableName": table});
        for _ in 0..attempts {
            match self.call("DeleteTable", &request).await {
                Err(error) if !is_not_found(&error) => sleep(PAUSE).await,
                _ => return true,
            }
        }
        false
    }

    /// `recovery` is the share of the tables with point-in-time restore.
    pub(super) async fn rent(mut self, pauses: u64, recovery: f64) {
        while self.rest(pauses).await {
            let table = self.new_name("rented");
            while !self.create(&table, 2).await {
                sleep(PAUSE).await;
            }
            if self.worker.rng.chance(recovery) && self.set_recovery(&table, true).await {
                self.lose_and_restore(&table).await;
            } else {
                for _ in 0..4 {
                    self.back_up_in_transaction(&table).await;
                }
                self.delete_table(&table, ATTEMPTS).await;
            }
        }
    }

    /// No later write raises the shards' timestamps, so the backup's time depends on this one.
    async fn back_up_in_transaction(&mut self, table: &str) {
        let [one, other] = [(); 2].map(|()| json!({"Put": self.note(table)}));
        let request = json!({"TransactItems": [one, other]}).to_string();
        let router = self.worker.rng.pick(&self.worker.each_router);
        let write = async { router?.dynamodb("TransactWriteItems", &request).await.ok() };
        let _ = tokio::time::timeout(PAUSE, write).await;
        self.back_up(table, &[]).await;
        // It begins after the answer.
        let note = self.note(table);
        let _ = self.call("PutItem", &note).await;
    }

    async fn lose_and_restore(&mut self, table: &str) {
        for _ in 0..3 {
            let note = self.note(table);
            let _ = self.call("PutItem", &note).await;
        }
        let mut transaction = || {
            let puts = [table, BANK[0]].map(|table| json!({"Put": self.note(table)}));
            json!({"TransactItems": puts})
        };
        let requests = [(); 12].map(|()| transaction());
        let write = async {
            for request in &requests {
                if self.call("TransactWriteItems", request).await.is_err() {
                    return;
                }
            }
        };
        let promise = Promise::Since(self.micros());
        if futures::join!(self.delete_table(table, ATTEMPTS), write).0 {
            self.restore_point(table, promise).await;
        }
    }
}

fn is_not_found(error: &Error) -> bool {
    error.reason() == Some(Reason::TableNotFound)
}
