//! Clients of backups, with DynamoDB's protocol. The module [`archives`](crate::archives) checks
//! the results.
//!
//! | client | does |
//! |---|---|
//! | tellers | transfer money within and between two tables, and write notes that are deleted or expire |
//! | the owner | creates and deletes an index, turns point-in-time restore off and on, and rarely writes to a quiet table |
//! | the keeper | makes backups of one table or of both, and deletes some |
//! | the restorer | restores backups and points in time, and deletes these tables |
//! | a tenant | creates a table, backs it up during transactions and deletes it at once |

mod bank;
mod restores;

use std::sync::Arc;
use std::time::Duration;

use client::Error;
use futures::future::join_all;
use locks::Mutex;
use model::ArchiveId;
use serde_json::{Value, json};
use tokio::time::sleep;

pub use self::bank::BANK;
use self::bank::QUIET;
use super::Worker;
use crate::archives::{Auditor, Calls, RECOVERY_DAYS, Twin};

/// The most shards that the tables of these clients have at a time.
pub const SHARDS: u64 = 30;
const TELLERS: u64 = 3;
/// The longest average rest of a client, in pauses. A rest lasts at most three times its average.
const TENANT_PAUSES: u64 = 40;

/// The work of these clients.
#[derive(Debug, Clone, Copy)]
pub struct Backups {
    /// The average pause between two writes of a teller, in milliseconds. The other clients wait
    /// for multiples of it.
    pub pause_millis: u64,
    pub focus: Focus,
}

impl Backups {
    pub fn longest_rest_millis(self) -> u64 {
        3 * TENANT_PAUSES * self.pause_millis
    }
}

/// Which of these clients work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Focus {
    All,
    /// Only tenants, who delete tables with point-in-time restore while they write to them.
    Deletions,
    /// The tellers, the restorer, and a copy of the cluster.
    Fork,
}

/// One of these clients.
struct User {
    worker: Worker,
    pause_millis: u64,
    calls: Arc<Mutex<Calls>>,
    /// The answered backups that were not deleted, with their ARNs.
    kept: Arc<Mutex<Vec<(ArchiveId, Value)>>>,
}

/// All of these clients.
pub struct Users {
    focus: Focus,
    others: [User; 4],
    tellers: Vec<User>,
}

impl Users {
    /// `worker` makes the client with a number.
    pub fn new(
        backups: Backups,
        auditor: &Auditor,
        mut worker: impl FnMut(u64) -> Option<Worker>,
    ) -> Option<Self> {
        let kept = Arc::default();
        let mut user = |number| {
            Some(User {
                worker: worker(number)?,
                pause_millis: backups.pause_millis,
                calls: auditor.calls(),
                kept: Arc::clone(&kept),
            })
        };
        Some(Self {
            focus: backups.focus,
            others: [user(0)?, user(1)?, user(2)?, user(3)?],
            tellers: (4..4 + TELLERS).map(user).collect::<Option<_>>()?,
        })
    }

    pub async fn set_up(&self) {
        self.others[0].open_bank().await;
    }

    /// Works until the run stops it.
    pub async fn work(self, auditor: &mut Auditor) {
        let [owner, keeper, restorer, tenant] = self.others;
        let record = owner.worker.record.clone();
        let pause = Duration::from_millis(5 * owner.pause_millis);
        let twin = auditor.twin();
        let audit = async {
            while !record.stopped() {
                sleep(pause).await;
                if let Err((property, what)) = auditor.audit().await {
                    return record.complain(property, what);
                }
            }
        };
        let tellers = join_all(self.tellers.into_iter().map(User::tell));
        match self.focus {
            Focus::All => {
                futures::join!(
                    tellers,
                    owner.own(),
                    keeper.keep(),
                    restorer.restore(),
                    tenant.rent(TENANT_PAUSES, 0.3),
                    audit
                );
            }
            Focus::Deletions => {
                futures::join!(owner.rent(5, 1.0), tenant.rent(5, 1.0), audit);
            }
            Focus::Fork => {
                futures::join!(tellers, restorer.restore(), owner.start_copy(twin), audit);
            }
        }
    }
}

impl User {
    /// Waits for about this many pauses. Returns whether the run goes on.
    async fn rest(&mut self, pauses: u64) -> bool {
        let mean = pauses * self.pause_millis;
        let millis = self.worker.rng.around(mean).min(3 * mean);
        sleep(Duration::from_millis(millis)).await;
        !self.worker.record.stopped()
    }

    fn micros(&self) -> u64 {
        self.worker.record.time.micros()
    }

    /// A call that the trace shows.
    async fn call(&self, operation: &str, request: &Value) -> Result<Value, Error> {
        let (number, trace) = (self.worker.number, &self.worker.record.trace);
        trace.say(self.micros(), || {
            format!("client {number} asks {operation} {request}")
        });
        let answer = self.worker.call(operation, request).await;
        trace.say(self.micros(), || match &answer {
            Ok(answer) => format!("client {number} hears {:.400}", answer.to_string()),
            Err(error) => format!("client {number} hears {error}"),
        });
        answer
    }

    async fn set_recovery(&self, table: &str, is_on: bool) -> bool {
        let mut wanted = json!({"PointInTimeRecoveryEnabled": is_on});
        if is_on {
            wanted["RecoveryPeriodInDays"] = RECOVERY_DAYS.into();
        }
        let request = json!({"TableName": table, "PointInTimeRecoverySpecification": wanted});
        self.call("UpdateContinuousBackups", &request).await.is_ok()
    }

    async fn back_up(&self, table: &str, others: &[&str]) -> Option<()> {
        let mut request = json!({"TableName": table, "BackupName": "backup"});
        if !others.is_empty() {
            request["OtherTableNames"] = others.into();
        }
        let began = self.micros();
        let answer = self.call("CreateBackup", &request).await.ok()?;
        let others = answer["OtherBackupDetails"].as_array().into_iter();
        let details = [&answer["BackupDetails"]].into_iter();
        let made = |it: &Value| Some((archive_of(it)?, it["BackupArn"].clone()));
        let made: Option<Vec<_>> = details.chain(others.flatten()).map(made).collect();
        let Some(made) = made else {
            let what = format!("CreateBackup answers {answer}");
            self.worker.complain("offered-is-restorable", what);
            return None;
        };
        let ids = made.iter().map(|(id, _)| *id).collect();
        self.calls.lock().backups.push((ids, began..self.micros()));
        self.kept.lock().extend(made);
        Some(())
    }

    async fn start_copy(mut self, twin: Twin) {
        sleep(Duration::from_millis(self.worker.rng.between(3_000, 6_000))).await;
        if let Err((property, what)) = twin.run(self.worker.rng.between(0, 1)).await {
            self.worker.complain(property, what);
        }
    }

    async fn keep(mut self) {
        while self.rest(20).await {
            let first = self.worker.rng.between(0, 1) as usize;
            match self.worker.rng.between(0, 9) {
                0 => self.delete_backup().await,
                1 => self.back_up(QUIET, &[]).await,
                2..=4 => self.back_up(BANK[first], &[]).await,
                _ => self.back_up(BANK[first], &[BANK[1 - first]]).await,
            };
        }
    }

    /// Sometimes it is one that is still running.
    async fn delete_backup(&mut self) -> Option<()> {
        let (id, arn) = {
            let mut kept = self.kept.lock();
            let last = kept.len().checked_sub(1)? as u64;
            kept.remove(self.worker.rng.between(last.saturating_sub(3), last) as usize)
        };
        self.calls.lock().deleted.insert(id);
        let request = json!({"BackupArn": arn});
        self.call("DeleteBackup", &request).await.ok().map(drop)
    }
}

fn archive_of(details: &Value) -> Option<ArchiveId> {
    let mut parts = details["ArchivePath"].as_str()?.split('/');
    Some(ArchiveId {
        cluster: parts.next()?.parse().ok()?,
        table: parts.next()?.parse().ok()?,
        number: parts.next()?.parse().ok()?,
    })
}
