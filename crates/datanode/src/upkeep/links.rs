//! How the upkeep tasks reach shards, disks and other nodes.

mod delivery;
mod limits;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use api::internal::{DescribeRequest, DescribeResponse, StreamRead};
use environment::{Clock, Offload, Scheduler, join_all};
use locks::{Mutex, watch};
use model::{Command, EncodedCommand, NodeId, Operation, ShardId, TableId, Upkeep};
use rpc::{Answer, ConnectionPool, Envelope, Outcome};
use shard::ReadError;
use tokio::time::{Instant, sleep};

pub(crate) use self::limits::Limits;
use crate::replica_readers::ReplicaReaders;
use crate::tables::Tables;
use crate::tuning::Tuning;

/// The time limit of one small request.
const ATTEMPT: Duration = Duration::from_secs(2);
/// Two clocks agree if they differ by less than this, in milliseconds.
const CLOCKS_AGREE_MILLIS: u64 = 60_000;
/// For this long, what another node has told is not asked for again.
const TOLD_LASTS: Duration = Duration::from_secs(5);

/// What a node tells about itself.
#[derive(Clone, Copy)]
pub(crate) struct Told {
    wall_millis: u64,
    expiry_share: u64,
}

/// See the [module](self).
pub(crate) struct Links {
    pub(crate) node: NodeId,
    pub(crate) tuning: Tuning,
    pub(crate) readers: ReplicaReaders,
    pub(crate) tables: watch::Receiver<Tables>,
    pub(crate) pool: Arc<ConnectionPool>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) offload: Offload,
    pub(crate) scheduler: Scheduler,
    /// The last answers of other nodes, and when they were asked.
    pub(crate) told: Mutex<BTreeMap<NodeId, (Option<Told>, Instant)>>,
    /// Held during the comparison of an index, so that the node runs one at a time.
    pub(crate) comparing: tokio::sync::Mutex<()>,
    /// A permit for each step of a backfill.
    pub(crate) backfilling: tokio::sync::Semaphore,
    pub(crate) limits: Limits,
}

impl Links {
    /// How many steps of backfills a node runs at a time.
    pub(crate) const BACKFILL_STEPS: usize = 4;

    /// The size up to which a change log may grow, in bytes.
    pub(super) fn change_log_share(&self) -> u64 {
        let claims = &self.readers.board().change_log_claims;
        self.tuning
            .change_log_bytes
            .saturating_sub(claims.load(Ordering::Relaxed))
    }

    /// The size that a change log can count on while TTL fills it and others, in bytes.
    pub(crate) fn own_expiry_share(&self) -> u64 {
        let claims = self.readers.board().expiry_claims.load(Ordering::Relaxed);
        self.tuning.change_log_bytes.saturating_sub(claims)
    }

    /// The same on all nodes of a shard, because each of them may cut its log.
    pub(super) async fn expiry_share(&self, shard: ShardId) -> u64 {
        let nodes = self.place(shard).unwrap_or_default();
        let told = join_all(nodes.iter().map(|&node| self.told_by(node, shard))).await;
        let shares = told.into_iter().flatten().map(|it| it.expiry_share);
        shares.fold(self.own_expiry_share(), u64::min)
    }

    /// The part of `bytes` for each of the node's change logs.
    pub(super) fn share_of(&self, bytes: u64) -> u64 {
        let logs = self.readers.board().change_logs.load(Ordering::Relaxed);
        bytes / logs.max(1)
    }

    /// The nodes of a listed shard.
    pub(crate) fn place(&self, shard: ShardId) -> Option<Vec<NodeId>> {
        let tables = self.tables.borrow();
        Some(tables.get(&shard.table)?.shard(shard.number)?.nodes.clone())
    }

    /// Sends a command to a shard that this node leads, until it is applied.
    pub(super) async fn propose(&self, shard: ShardId, upkeep: Upkeep) {
        self.send(shard, upkeep, &mut None).await;
    }

    /// Sends a command once to this node's replica, which passes it to its leader. It may be lost,
    /// or be refused because a member is too old for it.
    pub(crate) async fn try_propose(&self, shard: ShardId, upkeep: Upkeep) -> Option<Answer> {
        self.attempt(self.node, shard, Command::from(upkeep).into(), ATTEMPT)
            .await
    }

    async fn attempt(
        &self,
        node: NodeId,
        shard: ShardId,
        command: EncodedCommand,
        limit: Duration,
    ) -> Option<Answer> {
        self.submit(node, Envelope::to(shard), command, limit).await
    }

    async fn submit(
        &self,
        node: NodeId,
        envelope: Envelope,
        command: EncodedCommand,
        limit: Duration,
    ) -> Option<Answer> {
        self.operate(node, envelope, &Operation::Command(command), limit)
            .await
    }

    /// Sends a small operation once to a node's replica, which may pass it to its leader.
    pub(crate) async fn try_at(
        &self,
        node: NodeId,
        shard: ShardId,
        operation: &Operation,
    ) -> Option<Answer> {
        self.operate(node, Envelope::to(shard), operation, ATTEMPT)
            .await
    }

    async fn operate(
        &self,
        node: NodeId,
        envelope: Envelope,
        operation: &Operation,
        limit: Duration,
    ) -> Option<Answer> {
        let deadline = Instant::now() + limit;
        let attempt = self.pool.submit(node, envelope, operation, deadline);
        match attempt.outcome_by(deadline).await {
            Outcome::Answer(answer) => Some(answer),
            Outcome::NotSent(_) | Outcome::Lost => None,
        }
    }

    /// Reads from the store on a thread that may wait. After an error it pauses and returns `None`.
    pub(super) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> Result<T, ReadError> + Send + 'static,
    ) -> Option<T> {
        match self.offload.run(read).await {
            Ok(Ok(found)) => return Some(found),
            Ok(Err(ReadError::NotThere(_) | ReadError::NoIndex)) | Err(_) => {}
            Ok(Err(error)) => tracing::warn!(%error, "can't read for an index or for expiry"),
        }
        sleep(ATTEMPT).await;
        None
    }

    /// Whether the clocks of a majority of the shard's nodes agree with this time. Nothing is
    /// deleted because of a time that only one clock shows.
    pub(crate) async fn clocks_agree(&self, shard: ShardId, wall_millis: u64) -> bool {
        let nodes = self.place(shard).unwrap_or_default();
        let clocks = join_all(nodes.iter().map(|&node| self.told_by(node, shard))).await;
        let close = |it: &Told| it.wall_millis.abs_diff(wall_millis) < CLOCKS_AGREE_MILLIS;
        clocks.into_iter().flatten().filter(close).count() > nodes.len() / 2
            || mutant!(ClocksUnasked)
    }

    /// The pages of a shard's streams that a node has served lately. `None` if it does not answer.
    pub(super) async fn stream_reads(
        &self,
        node: NodeId,
        shard: ShardId,
    ) -> Option<Vec<StreamRead>> {
        if node == self.node {
            let now_millis = self.clock.now().monotonic_millis;
            return Some(self.readers.board().stream_reads.of(shard, now_millis));
        }
        self.told_by(node, shard).await?;
        let answer = self.describe(node, shard.table, Some(shard.number)).await?;
        Some(answer.stream_reads)
    }

    async fn told_by(&self, node: NodeId, shard: ShardId) -> Option<Told> {
        if node == self.node {
            return Some(Told {
                wall_millis: self.clock.now().wall_millis,
                expiry_share: self.own_expiry_share(),
            });
        }
        let known = self.told.lock().get(&node).copied();
        if let Some((told, _)) = known.filter(|(_, asked)| asked.elapsed() < TOLD_LASTS) {
            return told;
        }
        let answer = self.describe(node, shard.table, None).await;
        let told = answer.and_then(|it| {
            Some(Told {
                wall_millis: it.wall_millis,
                expiry_share: it.expiry_share?,
            })
        });
        // A node that does not answer is not waited for again at once.
        self.told.lock().insert(node, (told, Instant::now()));
        told
    }

    async fn describe(
        &self,
        node: NodeId,
        table: TableId,
        stream_reads_of: Option<u32>,
    ) -> Option<DescribeResponse> {
        let request = DescribeRequest {
            table: table.0,
            totals_only: true,
            stream_reads_of,
            ..DescribeRequest::default()
        };
        let describe = async |mut client: rpc::Client| client.describe(request).await;
        self.pool.call(node, ATTEMPT, describe).await.ok()
    }
}
