//! Verifies a table: compares the content hashes of all replicas at the same log index.
//!
//! The router writes a checkpoint with a new id to each shard's Raft log. Each replica hashes its
//! content as of that entry, and returns the hash when it is asked for this id.
//!
//! A shard that has split is not verified, because its children have the data.

use std::time::Duration;

use api::internal::{ReplicaState, VerifyRequest, VerifyResponse};
use api::{Error, Reason};
use environment::join_all;
use futures::stream::{self, StreamExt as _};
use model::{Command, NodeId, Response, Shard, ShardId, Table, TableId};
use tokio::time::{Instant, sleep, timeout};

use super::describe::{ReplicaReport, TableReport, Verification, describe};
use crate::core::admin::Admin;
use crate::core::data_nodes::ask::{Purpose, Question};
use crate::core::data_nodes::choice::Needs;
use crate::core::data_nodes::policy::AfterSplit;
use crate::core::data_nodes::run::{End, Request, Reread};

/// Limit on shards that are verified concurrently.
const CONCURRENT_SHARDS: usize = 16;
/// How long the checkpoint of a shard may take to commit.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between polls of a replica that has not reached the checkpoint yet.
const ASK_EVERY: Duration = Duration::from_millis(50);
/// After so many polls, the router checks that the replica can still reach the checkpoint.
const POLLS_PER_CHECK: u32 = 10;
/// Number of failed calls after which a replica counts as unreachable.
const MAX_FAILURES: u32 = 3;

/// Why a replica has returned no hash.
enum Unverified {
    Damaged(String),
    Unanswered(String),
}

impl Admin {
    /// The state of the table's replicas. With `compare`, also compares their content.
    pub(crate) async fn describe_table(
        &self,
        table: &Table,
        compare: bool,
        deadline: Instant,
    ) -> TableReport {
        let mut report = describe(self, table, deadline).await;
        if compare {
            verify(self, table, &mut report, deadline).await;
        }
        report
    }
}

/// Adds verification results and content hashes to a table's report.
async fn verify(admin: &Admin, table: &Table, report: &mut TableReport, deadline: Instant) {
    let mut verifications = Vec::with_capacity(report.shards.len());
    for ((id, shard), report) in table.shard_ids().zip(&mut report.shards) {
        let replicas = &mut report.replicas;
        let verified = verify_shard(admin, id, shard, replicas, deadline);
        verifications.push(async {
            report.verification = Some(verified.await);
        });
    }
    stream::iter(verifications)
        .buffer_unordered(CONCURRENT_SHARDS)
        .collect::<()>()
        .await;
}

async fn verify_shard(
    admin: &Admin,
    id: ShardId,
    shard: &Shard,
    replicas: &mut [ReplicaReport],
    deadline: Instant,
) -> Verification {
    // 0 is reserved for the regular comparison.
    let verify_id = rand::random::<u64>().max(1);
    let is_retired =
        |it: &ReplicaReport| it.status.as_ref().is_some_and(|it| it.retired_at.is_some());
    let index = if replicas.iter().any(is_retired) {
        Err(wait_for_children(admin, id, deadline).await)
    } else {
        checkpoint(admin, id, shard, verify_id, deadline).await
    };
    let index = match index {
        Ok(index) => index,
        Err(reason) => {
            for replica in replicas {
                replica.detail = format!("not verified: {reason}");
            }
            return Verification::default();
        }
    };
    let request = VerifyRequest {
        table: id.table.0,
        shard: id.number,
        verify_id,
    };
    let questions = shard
        .nodes
        .iter()
        .map(|&node| hash_of(admin, node, request, index, deadline));
    let answers = join_all(questions).await;
    let first = answers.first().and_then(|answer| answer.as_ref().ok());
    let equal = first.is_some_and(|first| {
        let same = |other: &VerifyResponse| other.hash == first.hash && other.index == first.index;
        answers.iter().all(|other| other.as_ref().is_ok_and(same))
    });
    for (replica, answer) in replicas.iter_mut().zip(answers) {
        match answer {
            Ok(answer) => replica.content_hash = answer.hash.to_vec(),
            Err(Unverified::Damaged(damage)) => {
                replica.detail = format!("not verified: {damage}");
                replica.damage = damage;
            }
            Err(Unverified::Unanswered(reason)) => {
                replica.detail = format!("not verified: {reason}");
            }
        }
    }
    Verification { index, equal }
}

async fn checkpoint(
    admin: &Admin,
    shard: ShardId,
    placed: &Shard,
    verify_id: u64,
    deadline: Instant,
) -> Result<u64, String> {
    let request = Request {
        shard,
        replicas: &placed.nodes,
        operation: Command::Checkpoint { verify_id }.into(),
        deadline: deadline.min(Instant::now() + CHECKPOINT_TIMEOUT),
        needs: Needs::AllWrites,
        split: AfterSplit::default(),
    };
    match admin.data_nodes.run(request, async || Reread::Same).await {
        End::Answer(Ok(Response::Applied { version })) => Ok(version),
        End::Answer(Ok(_)) => {
            Err(crate::core::data_nodes::unexpected_response("checkpoint").to_string())
        }
        End::Answer(Err(error)) if error.moved_at().is_some() => {
            Err(wait_for_children(admin, shard, deadline).await)
        }
        End::Answer(Err(error)) => Err(error.to_string()),
        End::Restart => Err("the table was replaced meanwhile".to_owned()),
    }
}

/// Waits a moment until the children are listed, so that the caller can verify them next. Returns
/// why their parent is not verified.
async fn wait_for_children(admin: &Admin, parent: ShardId, deadline: Instant) -> String {
    let are_listed = |_: &u64| {
        let snapshot = admin.directory.snapshot();
        snapshot
            .by_id(parent.table)
            .is_none_or(|it| it.value.shard(parent.number).is_none())
    };
    let wait = CHECKPOINT_TIMEOUT.min(deadline.saturating_duration_since(Instant::now()) / 4);
    let _ = timeout(wait, admin.directory.changes().wait_for(are_listed)).await;
    "the shard has just split: verify the table again".to_owned()
}

/// Polls a replica until it has reached the checkpoint at `index`, or never will.
async fn hash_of(
    admin: &Admin,
    node: NodeId,
    request: VerifyRequest,
    index: u64,
    deadline: Instant,
) -> Result<VerifyResponse, Unverified> {
    let (mut failures, mut polls, mut missed) = (0, 0, None);
    let mut last = "it did not reach the checkpoint in time".to_owned();
    while Instant::now() < deadline {
        let left = deadline.saturating_duration_since(Instant::now());
        let ask = async |mut client: rpc::Client| client.verify(request).await;
        match admin.data_nodes.pool.call(node, left, ask).await {
            Ok(answer) if answer.index > 0 => return Ok(answer),
            Ok(_) => {
                // It may have applied the checkpoint just before the check, so one more poll follows.
                if let Some(reason) = missed {
                    last = format!("{reason}: verify the table again");
                    break;
                }
                polls += 1;
                if polls % POLLS_PER_CHECK == 0 {
                    missed = why_missed(admin, node, request, index).await;
                }
            }
            Err(status) => {
                if let Ok(error) = Error::try_from(&status)
                    && error.reason == Reason::Corruption
                {
                    return Err(Unverified::Damaged(error.message));
                }
                status.message().clone_into(&mut last);
                failures += 1;
                if failures >= MAX_FAILURES {
                    break;
                }
            }
        }
        sleep(ASK_EVERY).await;
    }
    Err(Unverified::Unanswered(last))
}

/// Why a replica that has not applied the checkpoint at `index` won't do so any more.
async fn why_missed(
    admin: &Admin,
    node: NodeId,
    request: VerifyRequest,
    index: u64,
) -> Option<&'static str> {
    let table = Some(TableId(request.table));
    let answer = admin
        .data_nodes
        .ask_one(Purpose::Decision, node, Question::replicas(table))
        .await
        .ok()?;
    match answer.replicas.iter().find(|it| it.shard == request.shard) {
        None => Some("its node does not have the replica"),
        Some(it) if it.applied_index >= index => {
            Some("a snapshot or a restart skipped the checkpoint")
        }
        Some(it) if it.state() == ReplicaState::Stopped => Some("it has stopped"),
        Some(_) => None,
    }
}
