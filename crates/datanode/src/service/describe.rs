//! `Describe`: returns the status of this node's replicas.
//!
//! The controller asks for totals every few seconds, so they must cost little for idle replicas.

use std::collections::BTreeMap;
use std::time::Duration;

use api::internal::{
    DescribeRequest, DescribeResponse, ListedTable, QuarantinedReplica, ReplicaStatus as Wire,
    RoundTrip, ShardName, UndecidedTransaction, Work,
};
use api::v1::{Erasure, ReplicaState};
use model::{Fate, NodeId, ShardId, TableId, Undecided, split};
use raft::Role;
use shard::ReadHandle;
use tonic::Status;

use super::Service;
use crate::disk_use::DiskUse;
use crate::erasure::Limit;
use crate::quarantine::KeptOut;
use crate::splits::Copying;
use crate::worker::{ReplicaStatus, ReplicaSummary};

/// Routers give up sooner, which ends the call.
const RELAY_TIMEOUT: Duration = Duration::from_secs(30);

impl Service {
    /// Asks another node for a router that can't reach it. Fails at once without a connection.
    pub(super) async fn relay_describe(
        &self,
        mut request: DescribeRequest,
    ) -> Result<DescribeResponse, Status> {
        let node = NodeId(std::mem::take(&mut request.relay_to));
        if self.is_unreachable(node) {
            return Err(Status::unavailable("no connection to that data node"));
        }
        let ask = async |mut client: rpc::Client| client.describe(request).await;
        Ok(DescribeResponse {
            relayed_by: self.node.0,
            ..self.links.pool.call(node, RELAY_TIMEOUT, ask).await?
        })
    }

    pub(super) async fn describe_replicas(&self, request: DescribeRequest) -> DescribeResponse {
        let table = (request.table != 0).then_some(TableId(request.table));
        let is_starting = !self.tasks.quarantined().is_complete();
        // A copy ends after its children have started. In this order, the answer has one of them.
        let copy = *self.readers.splits().copy.borrow();
        let (mut replicas, statuses) = if request.totals_only {
            (self.workers.summarize(table).await, Vec::new())
        } else {
            let statuses = self.workers.describe(table).await;
            (
                statuses.iter().map(ReplicaStatus::summary).collect(),
                statuses,
            )
        };
        replicas.sort_by_key(|replica| replica.shard);
        let quarantine = self.tasks.quarantined();
        let (mut kept_out, quarantined) = (quarantine.of(table), quarantine.count());
        replicas.retain(|replica| !kept_out.contains_key(&replica.shard));
        let statuses = without_quarantined(statuses, &mut kept_out);
        let quarantined_replicas = if request.totals_only {
            Vec::new()
        } else {
            self.describe_quarantined(kept_out).await
        };
        let splitting_tables = self.splitting_tables(&replicas, request.split_bytes);
        // The children of such a parent count in its place.
        let counts = |it: &ReplicaSummary| !(it.is_retired && self.readers.has_children(it.shard));
        replicas.retain(counts);
        let (statuses, parents): (Vec<_>, Vec<_>) =
            statuses.into_iter().partition(|it| counts(&it.summary()));
        // A leader has applied all decisions, but a follower may not know of them yet.
        let leads = |replica: &&ReplicaSummary| replica.role == Some(Role::Leader);
        let mut led: Vec<_> = replicas.iter().filter(leads).map(|r| r.shard).collect();
        let leader_count = led.len() as u32;
        let has_transactions = |it: ReadHandle| it.keeps_commits() || it.undecided_count() > 0;
        led.retain(|&shard| self.readers.get(shard).is_some_and(has_transactions));
        let prepared_transactions = self.readers.undecided_count(&led) as u64;
        let keeping = self.readers.keeping_commits(&led);
        let keeping_commits = keeping
            .map(|it| ShardName {
                table: it.table.0,
                shard: it.number,
            })
            .collect();
        let undecided = match request.undecided_after_millis {
            0 => Vec::new(),
            millis => self.describe_undecided(led, millis.into()).await,
        };
        let protection = self.network.protection();
        let disk = *self.disk.borrow();
        let storage = self.disk_use.borrow().as_ref().map(DiskUse::encode);
        let file_checks = self.readers.board().damage.report.lock().clone();
        let departure = *self.readers.board().departure.lock();
        DescribeResponse {
            departure: departure.into(),
            work: self.work(request),
            tls: protection.tls,
            security_warnings: protection.warnings,
            fatal_warning: protection.fatal_warning,
            round_trips: self.round_trips(request),
            unreachable: self.unreachable(request),
            relayed_by: 0,
            is_starting,
            listed_tables: self.listed_tables(request),
            rejoined_millis_ago: self.rejoined_millis_ago(),
            expiry_share: Some(self.links.own_expiry_share()),
            stream_reads: Vec::new(),
            stuck: watchdog::report().stuck,
            release: api::RELEASE.to_owned(),
            zookeeper_distance_millis: self.zookeeper_distance_millis().unwrap_or_default(),
            undecided,
            keeping_commits,
            splitting_tables,
            prepared_transactions,
            node: self.node.0,
            incarnation: self.incarnation,
            host: self.place.host.clone(),
            data_dir: self.place.dir.clone(),
            replica_count: replicas.len() as u32,
            wall_millis: self.clock.now().wall_millis,
            doubted_tables: self.doubted_tables(),
            settings: self.tasks.settings.describe(table),
            disk,
            storage,
            file_checks: Some(file_checks),
            erasure: Some(self.erasure()),
            leader_count,
            items: replicas.iter().map(|replica| replica.items).sum(),
            bytes: replicas.iter().map(|replica| replica.bytes).sum(),
            quarantined,
            quarantined_replicas,
            trouble: self.trouble(),
            symptoms: Some(self.readers.board().symptoms()),
            eventual_reads: self.readers.eventual_reads(),
            lease_reads: replicas.iter().map(|replica| replica.lease_reads).sum(),
            replicas: statuses
                .into_iter()
                .chain(parents)
                .map(|status| self.encode(status, copy))
                .collect(),
        }
    }

    pub(super) fn describe_stream_reads(&self, table: u64, number: u32) -> DescribeResponse {
        let shard = ShardId::new(table, number);
        let now_millis = self.clock.now().monotonic_millis;
        DescribeResponse {
            node: self.node.0,
            stream_reads: self.readers.board().stream_reads.of(shard, now_millis),
            ..DescribeResponse::default()
        }
    }

    fn work(&self, request: DescribeRequest) -> Option<Work> {
        let meter = &self.readers.board().work;
        let report = || meter.report(request.with_keys, |shard| self.readers.leader(shard));
        request.with_work.then(report)
    }

    fn erasure(&self) -> Erasure {
        let limit = Limit(self.links.tuning.erase_within_millis);
        let now = self.clock.now().wall_millis;
        self.readers.board().erasure.report(limit, now)
    }

    fn doubted_tables(&self) -> Vec<u64> {
        let doubted = self.readers.board().doubted();
        doubted.iter().map(|table| table.0).collect()
    }

    /// The problems of the process and of the node.
    fn trouble(&self) -> String {
        let mut troubles = watchdog::troubles();
        troubles.push(self.readers.trouble());
        troubles.retain(|it| !it.is_empty());
        troubles.join("; ")
    }

    fn round_trips(&self, request: DescribeRequest) -> Vec<RoundTrip> {
        if request.totals_only {
            return Vec::new();
        }
        let members = self.links.pool.members().borrow().clone();
        let measured = members.into_iter().filter_map(|node| {
            Some(RoundTrip {
                node: node.0,
                micros: self.links.pool.round_trip(node)?.as_micros() as u64,
            })
        });
        measured.collect()
    }

    fn unreachable(&self, request: DescribeRequest) -> Vec<u64> {
        if request.totals_only {
            return Vec::new();
        }
        let members = self.links.pool.members().borrow().clone();
        let missed = members.into_iter().filter(|&it| self.is_unreachable(it));
        missed.map(|it| it.0).collect()
    }

    fn listed_tables(&self, request: DescribeRequest) -> Vec<ListedTable> {
        if !request.with_names {
            return Vec::new();
        }
        let tables = self.readers.splits().tables.borrow().clone();
        let named = tables.values().map(|table| ListedTable {
            id: table.id.0,
            name: table.name.to_string(),
        });
        named.collect()
    }

    fn rejoined_millis_ago(&self) -> Option<u64> {
        let rejoined = *self.readers.board().rejoined.lock();
        rejoined.map(|at| at.elapsed().as_millis() as u64)
    }

    fn is_unreachable(&self, node: NodeId) -> bool {
        self.links.pool.is_suspect(node, Duration::MAX)
    }

    fn zookeeper_distance_millis(&self) -> Option<u64> {
        let session = self.readers.board().session.lock().as_ref()?.upgrade()?;
        let distance = session.round_trip().filter(|it| *it >= rpc::DISTANT)?;
        Some(distance.as_millis() as u64)
    }

    async fn describe_quarantined(
        &self,
        kept_out: BTreeMap<ShardId, KeptOut>,
    ) -> Vec<QuarantinedReplica> {
        if kept_out.is_empty() {
            return Vec::new();
        }
        let store = self.store.clone();
        let described = self.offload.run(move || {
            let view = store.view();
            let described = kept_out
                .into_iter()
                .map(|(shard, kept_out)| kept_out.describe(shard, &*view));
            described.collect()
        });
        match described.await {
            Ok(described) => described,
            Err(error) => {
                tracing::warn!(%error, "can't list the quarantined replicas");
                Vec::new()
            }
        }
    }

    async fn describe_undecided(
        &self,
        shards: Vec<ShardId>,
        after_millis: u64,
    ) -> Vec<UndecidedTransaction> {
        if shards.is_empty() {
            return Vec::new();
        }
        let (readers, now) = (self.readers.clone(), self.clock.now().monotonic_millis);
        let listed = move || readers.undecided(&shards, now, after_millis);
        match self.offload.run(listed).await {
            Ok(listed) => listed.into_iter().map(encode_undecided).collect(),
            Err(error) => {
                tracing::warn!(%error, "can't list the undecided transactions");
                Vec::new()
            }
        }
    }

    /// The tables in which the controller has work with the split of one of these replicas.
    fn splitting_tables(&self, replicas: &[ReplicaSummary], split_bytes: u64) -> Vec<u64> {
        let splits = self.readers.splits();
        let tables = splits.tables.borrow().clone();
        let copying = splits.copy.borrow().map(|it| it.shard);
        let splitting = replicas.iter().filter(|replica| {
            let shard = replica.shard;
            let is = |fate| {
                tables
                    .get(&shard.table)
                    .is_some_and(|it| it.fate(shard.number) == fate)
            };
            let is_large = split_bytes > 0 && replica.bytes > split_bytes;
            let is_due = is_large || replica.is_retired || copying == Some(shard);
            is_due && is(Fate::Listed)
                || split::parent(shard.number).is_some() && is(Fate::Unlisted)
        });
        let mut found: Vec<_> = splitting.map(|it| it.shard.table.0).collect();
        found.dedup();
        found
    }

    fn encode(&self, mut status: ReplicaStatus, copy: Option<Copying>) -> Wire {
        let (shard, splits) = (status.shard, self.readers.splits());
        let mut extent = splits.extent(shard);
        if let Some((extent, committed)) = extent.as_mut().zip(status.committed.take()) {
            extent.version = committed.version;
            extent.nodes = committed.voters.iter().map(|voter| voter.node).collect();
            extent.changing =
                (!committed.is_stable()).then(|| crate::wire::encode_configuration(committed));
        }
        Wire {
            sealed: self.readers.sealed(shard),
            extent,
            copy: copy
                .filter(|it| it.shard == shard)
                .map(|it| super::split::encode_cut(it.cut)),
            retired_at: self.readers.retired(shard).map(|it| it.cut.at),
            ..encode(status)
        }
    }
}

/// Quarantined replicas are also in their worker's list, unless they were never started. Moves what
/// it says of them to `kept_out`, and returns the others in order.
fn without_quarantined(
    mut statuses: Vec<ReplicaStatus>,
    kept_out: &mut BTreeMap<ShardId, KeptOut>,
) -> Vec<ReplicaStatus> {
    statuses.retain(|replica| match kept_out.get_mut(&replica.shard) {
        Some(kept_out) => {
            kept_out.seal_in_log |= replica.seal_in_log;
            if replica.role.is_none() {
                kept_out.fault.clone_from(&replica.detail);
            }
            false
        }
        None => true,
    });
    statuses.sort_by_key(|replica| replica.shard);
    statuses
}

fn encode_undecided((undecided, age_millis): (Undecided, u64)) -> UndecidedTransaction {
    UndecidedTransaction {
        transaction: api::convert::transaction_bytes(undecided.transaction),
        timestamp: undecided.timestamp.0,
        participants: undecided.participants.into_iter().map(Into::into).collect(),
        age_millis,
    }
}

fn encode(status: ReplicaStatus) -> Wire {
    let state = match status.role {
        None => ReplicaState::Stopped,
        Some(Role::Follower) if status.behind => ReplicaState::Behind,
        Some(Role::Follower) => ReplicaState::Follower,
        Some(Role::PreCandidate | Role::Candidate) => ReplicaState::Candidate,
        Some(Role::Leader) => ReplicaState::Leader,
    };
    Wire {
        table: status.shard.table.0,
        shard: status.shard.number,
        state: state.into(),
        term: status.term,
        leader: status.leader.map_or(0, |node| node.0),
        applied_index: status.applied_index,
        last_index: status.last_index,
        items: status.items,
        bytes: status.bytes,
        no_quorum: status.no_quorum,
        detail: status.detail,
        faulty: status.is_faulty,
        first_index: status.first_index,
        behind: status.behind,
        keeps_up: status.keeps_up,
        configuration: status.membership.map(crate::wire::encode_configuration),
        ..Wire::default()
    }
}
