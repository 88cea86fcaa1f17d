//! `Describe`: returns the status of this node's replicas.

use std::collections::BTreeMap;

use api::internal::{
    DescribeRequest, DescribeResponse, QuarantinedReplica, ReplicaStatus as Wire, ShardName,
    UndecidedTransaction,
};
use api::v1::ReplicaState;
use model::{Fate, ShardId, TableId, Undecided};
use raft::Role;

use super::Service;
use crate::quarantine::KeptOut;
use crate::worker::ReplicaStatus;

impl Service {
    pub(super) async fn describe_replicas(&self, request: DescribeRequest) -> DescribeResponse {
        let table = (request.table != 0).then_some(TableId(request.table));
        let mut replicas = self.workers.describe(table).await;
        replicas.sort_by_key(|replica| replica.shard);
        let quarantine = self.tasks.quarantined();
        let mut kept_out = quarantine.of(table);
        // Quarantined replicas are also in their worker's list, unless they were never started.
        // Report them only as quarantined.
        replicas.retain(|replica| match kept_out.get_mut(&replica.shard) {
            Some(kept_out) => {
                kept_out.seal_in_log |= replica.seal_in_log;
                if replica.role.is_none() {
                    kept_out.fault.clone_from(&replica.detail);
                }
                false
            }
            None => true,
        });
        let quarantined = quarantine.count();
        let quarantined_replicas = if request.totals_only {
            Vec::new()
        } else {
            self.describe_quarantined(kept_out).await
        };
        let splitting = replicas
            .iter()
            .filter(|it| self.is_splitting(it, request.split_bytes));
        let mut splitting_tables: Vec<_> = splitting.map(|it| it.shard.table.0).collect();
        splitting_tables.dedup();
        // The children of such a parent count in its place.
        let (parents, replicas): (Vec<_>, Vec<_>) = replicas
            .into_iter()
            .partition(|it| it.is_retired && self.readers.has_children(it.shard));
        // A leader has applied all decisions, but a follower may not know of them yet.
        let leads = |replica: &&ReplicaStatus| replica.role == Some(Role::Leader);
        let led: Vec<_> = replicas.iter().filter(leads).map(|r| r.shard).collect();
        let leader_count = led.len() as u32;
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
        DescribeResponse {
            tls: protection.tls,
            security_warnings: protection.warnings,
            undecided,
            keeping_commits,
            splitting_tables,
            prepared_transactions,
            node: self.node.0,
            incarnation: self.incarnation,
            host: self.place.host.clone(),
            data_dir: self.place.dir.clone(),
            replica_count: replicas.len() as u32,
            stopped: replicas.iter().filter(|r| r.role.is_none()).count() as u32,
            wall_millis: self.clock.now().wall_millis,
            doubted_tables: self
                .readers
                .board()
                .doubted()
                .iter()
                .map(|table| table.0)
                .collect(),
            settings: self.tasks.settings.describe(table),
            disk: *self.disk.borrow(),
            leader_count,
            items: replicas.iter().map(|replica| replica.items).sum(),
            bytes: replicas.iter().map(|replica| replica.bytes).sum(),
            quarantined,
            quarantined_replicas,
            trouble: self.readers.trouble(),
            eventual_reads: self.readers.eventual_reads(),
            lease_reads: replicas.iter().map(|replica| replica.lease_reads).sum(),
            replicas: if request.totals_only {
                Vec::new()
            } else {
                replicas
                    .into_iter()
                    .chain(parents)
                    .map(|status| self.encode(status))
                    .collect()
            },
        }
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

    /// Whether the controller has work with the replica's split.
    fn is_splitting(&self, status: &ReplicaStatus, split_bytes: u64) -> bool {
        let (shard, splits) = (status.shard, self.readers.splits());
        let fate = splits
            .tables
            .borrow()
            .get(&shard.table)
            .map(|it| it.fate(shard.number));
        let is_large = split_bytes > 0 && status.bytes > split_bytes;
        fate == Some(Fate::Unlisted)
            || fate == Some(Fate::Listed)
                && (is_large || status.is_retired || splits.cut_of(shard).is_some())
    }

    fn encode(&self, mut status: ReplicaStatus) -> Wire {
        let (shard, splits) = (status.shard, self.readers.splits());
        let mut extent = splits.extent(shard);
        if let Some((extent, committed)) = extent.as_mut().zip(status.committed.take()) {
            (extent.version, extent.nodes) = committed;
        }
        Wire {
            sealed: self.readers.sealed(shard),
            extent,
            copy: splits.cut_of(shard).map(super::split::encode_cut),
            retired_at: self.readers.retired(shard).map(|it| it.cut.at),
            ..encode(status)
        }
    }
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
        first_index: status.first_index,
        behind: status.behind,
        configuration: status.membership.map(crate::wire::encode_configuration),
        ..Wire::default()
    }
}
