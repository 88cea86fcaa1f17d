//! One disk after the other is flaky, slow or hung, while clients only read a table that has rested.
//! In the end all disks are slow, or hang.
//!
//! The nodes stay on probation, so the last one must hand over to nodes that have stalled before.

use std::time::Duration;

use futures::future::{join, join_all};
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::load::Load;
use super::tables::TABLE;
use super::{Checked, SECOND, Script};
use crate::disks::Death;
use crate::host::Speed;
use crate::network::HostId;

/// The table that is only read.
const RESTED: &str = "rested";
/// Enough to reach each shard.
const KEYS: u32 = 24;
const READS_PER_SECOND: u32 = 20;
/// After this time, a sick node has handed over its shards.
const GRACE: Duration = Duration::from_secs(4);
/// A slow disk's delays are random, so it may work for a few seconds before its first stall.
const SLOW_GRACE: Duration = Duration::from_secs(6);
/// A read that takes longer has failed.
const READ_TIMEOUT: Duration = Duration::from_millis(1500);

pub(super) const LOAD: Load = Load {
    batches_per_second: 4,
    batch_items: 1,
    item_bytes: 100,
    keys: 50,
    lasting_one_in: 1,
};
pub(super) const SLOW: Speed = Speed {
    log: 1_500_000,
    apply: 3_000_000,
    store: 3_000_000,
};

/// How a disk works, and for how many seconds.
pub(super) type Phase = (Speed, u32);

impl Script {
    pub(super) async fn sicken_disks_in_turn(&self) -> Checked {
        self.vary_workers().await;
        self.create(TABLE, 3).await?;
        self.create(RESTED, 6).await?;
        let puts = (0..KEYS).map(|key| async move {
            let request = json!({"TableName": RESTED, "Item": {"p": {"S": key.to_string()}}});
            self.call("PutItem", &request).await
        });
        futures::future::try_join_all(puts).await?;
        // Each shard writes a checkpoint after its last write, and then quiesces.
        sleep(6 * SECOND).await;
        // Without any write, only the reads show that a disk is sick.
        if self.seed.is_multiple_of(2) {
            self.sicken_all_in_turn().await
        } else {
            self.under(LOAD, self.sicken_all_in_turn()).await
        }
    }

    async fn sicken_all_in_turn(&self) -> Checked {
        let works = Speed::default();
        let flaky: &[Phase] = if (self.seed / 2).is_multiple_of(2) {
            &[(Speed::NONE, 4), (works, 3), (Speed::NONE, 4), (works, 3)]
        } else {
            &[(Speed::NONE, 12), (works, 8), (Speed::NONE, 3)]
        };
        let kinds: [(&str, Duration, &[Phase]); 3] = [
            ("flaky", GRACE, flaky),
            // This outlasts a probation, after which an idle node believes that it has recovered.
            ("slow", SLOW_GRACE, &[(SLOW, 25)]),
            ("hung", GRACE, &[(Speed::NONE, 8)]),
        ];
        let mut node = self.any_node();
        for (kind, grace, phases) in kinds {
            self.read_beside(node, kind, grace, phases).await?;
            // The node catches up, so that two nodes work in the next round.
            sleep(3 * SECOND).await;
            node = HostId(node.0 % 3 + 1);
        }
        if (self.seed / 4) % 3 == 2 {
            self.sicken_all("hung", Speed::NONE).await
        } else {
            self.sicken_all("slow", SLOW).await
        }
    }

    /// Each start of a node has another number of workers.
    async fn vary_workers(&self) {
        let restarts = self.seed / 2 % 3;
        self.with_cluster(move |cluster| {
            for node in cluster.nodes() {
                for _ in 0..restarts {
                    cluster.kill(node, Death::Process);
                    cluster.start(node);
                }
            }
        })
        .await;
    }

    async fn read_beside(
        &self,
        node: HostId,
        kind: &str,
        grace: Duration,
        phases: &[Phase],
    ) -> Checked {
        let seconds = phases.iter().map(|phase| phase.1).sum();
        let fault = async {
            let mut leads_at = Vec::new();
            let mut elapsed = Duration::ZERO;
            for &(speed, seconds) in phases {
                self.set_speed(node, speed).await;
                for _ in 0..seconds {
                    sleep(SECOND).await;
                    elapsed += SECOND;
                    if elapsed >= grace && self.leaders().await.iter().any(|it| it.1 == node) {
                        leads_at.push(elapsed);
                    }
                }
            }
            self.set_speed(node, Speed::default()).await;
            leads_at
        };
        let (leads_at, mut failed) = join(fault, self.failed_reads(seconds)).await;
        failed.retain(|began| *began >= grace);
        let seen = format!(
            "with a {kind} disk, host {} leads at {leads_at:?}, and reads fail at {failed:?}",
            node.0
        );
        let holds = failed.is_empty() && leads_at.is_empty();
        self.require("sick-node-steps-aside", holds, seen)
    }

    async fn sicken_all(&self, kind: &str, speed: Speed) -> Checked {
        let nodes = [1, 2, 3].map(HostId);
        let before = self.leaders().await;
        join_all(nodes.map(|node| self.set_speed(node, speed))).await;
        self.failed_reads(12).await;
        let after = self.leaders().await;
        let problems = self.clients[0].status().await.map(|it| it.problems);
        join_all(nodes.map(|node| self.set_speed(node, Speed::default()))).await;
        let holds = after == before && problems.as_ref().is_ok_and(Vec::is_empty);
        let seen = format!(
            "with all disks {kind}, the terms and leaders {before:?} became {after:?}, with {problems:?}"
        );
        self.require("sick-leaders-stay", holds, seen)
    }

    pub(super) async fn set_speed(&self, node: HostId, speed: Speed) {
        self.with_cluster(move |cluster| {
            if let Some(host) = cluster.host(node) {
                host.speed = speed;
            }
        })
        .await;
    }

    /// The latest term and leader of each shard.
    pub(super) async fn leaders(&self) -> Vec<(u64, HostId)> {
        self.with_cluster(|cluster| {
            let shards = cluster.leaders.shards().into_iter();
            shards.filter_map(|it| cluster.leaders.of(it)).collect()
        })
        .await
    }

    /// Reads consistently through all routers. Returns the start times of the reads that fail.
    async fn failed_reads(&self, seconds: u32) -> Vec<Duration> {
        let fails = |number: u32| async move {
            let due = SECOND * number / READS_PER_SECOND;
            sleep(due).await;
            let key = json!({"p": {"S": (number % KEYS).to_string()}});
            let request = json!({"TableName": RESTED, "Key": key, "ConsistentRead": true});
            let region = (number / KEYS) as usize % self.clients.len();
            let answer = timeout(READ_TIMEOUT, self.call_in(region, "GetItem", &request)).await;
            let is_right = matches!(answer, Ok(Ok(answer)) if answer["Item"] == key);
            (!is_right).then_some(due)
        };
        let results = join_all((0..seconds * READS_PER_SECOND).map(fails)).await;
        results.into_iter().flatten().collect()
    }
}
