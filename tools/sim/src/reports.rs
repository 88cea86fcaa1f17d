//! Compares what the cluster tells its operator with ZooKeeper and the disks.
//!
//! | property | meaning |
//! |---|---|
//! | `caught-up-is-true` | a node that says it has caught up has built all children that were listed for it at its start |
//! | `status-is-true` | `status` counts each shard of which a listed node has no replica |
//! | `starts-on-full-disk` | a node starts although its state store can't write |
//!
//! The first two leave out tables whose records were restored, because those name wrong replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::iter::successors;
use std::time::Duration;

use client::Client;
use coordination::records::{MemberRecord, decode_at};
use coordination::simulated::Ensemble;
use coordination::tree::Node;
use datanode::{DataNodeService, StartError};
use model::{NodeId, ShardId, Table, TableState};
use storage::meta::ReplicaState;
use storage::state::StateStore as _;
use tokio::time::{sleep, timeout};

use crate::addresses::NODE_PORT;
use crate::disks::NodeDisks;
use crate::invariants::{Invariants, records};
use crate::network::HostId;
use crate::znodes::tables_of;

/// After a minute, a node stops waiting for shards without a leader.
const CATCHING_UP: Duration = Duration::from_secs(55);
/// The pause between two looks for missing replicas.
const PAUSE: Duration = Duration::from_millis(500);

/// Reads the true state of the cluster.
#[derive(Clone)]
pub struct Witness {
    pub(crate) ensemble: Ensemble,
    pub(crate) disks: BTreeMap<HostId, NodeDisks>,
    pub(crate) invariants: Invariants,
}

/// A replica that a table lists, and that its node has never had.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Missing {
    shard: ShardId,
    host: HostId,
    /// The version of the shard's members.
    version: u64,
    has_ancestor: bool,
}

impl Witness {
    fn tables(&self) -> Vec<Table> {
        tables_of(&self.ensemble.tree()).unwrap_or_default()
    }

    fn host_of_each_node(&self) -> BTreeMap<NodeId, HostId> {
        let tree = self.ensemble.tree();
        let hosts = tree.iter().filter_map(|(path, znode)| {
            let node @ Node::Member(id) = Node::parse(path).ok()? else {
                return None;
            };
            let member: MemberRecord = decode_at(&node, &znode.data).ok()?;
            let mut hosts = self.disks.keys().copied();
            Some((
                id,
                hosts.find(|it| it.at(NODE_PORT).to_string() == member.address)?,
            ))
        });
        hosts.collect()
    }

    /// Leaves out shards that get a new member, because their rows may be out of date.
    pub(crate) fn missing(&self) -> BTreeSet<Missing> {
        let mut tables = self.tables();
        tables
            .retain(|it| it.state == TableState::Available && !self.invariants.is_restored(it.id));
        let mut missing = BTreeSet::new();
        for (node, host) in self.host_of_each_node() {
            let held = records(&*self.disks[&host].store().view()).unwrap_or_default();
            for (shard, row) in tables.iter().flat_map(Table::shard_ids) {
                if row.nodes.contains(&node)
                    && row.incoming.is_none()
                    && matches!(held.get(&shard), None | Some(ReplicaState::Building))
                {
                    let mut ancestors = successors(shard.parent(), |it| it.parent());
                    missing.insert(Missing {
                        shard,
                        host,
                        version: row.version,
                        has_ancestor: ancestors
                            .any(|it| held.get(&it) == Some(&ReplicaState::Hosted)),
                    });
                }
            }
        }
        missing
    }

    /// Checks why a node has not started.
    pub(crate) fn check_failed_start(&self, host: HostId, error: &StartError) {
        if error.is_shortage()
            && self
                .disks
                .get(&host)
                .is_some_and(NodeDisks::only_store_is_full)
        {
            let detail = format!("host {} does not start: {error}", host.0);
            self.invariants.complain("starts-on-full-disk", detail);
        }
    }

    /// Checks the moment at which a node has caught up. `before` was missing at its start.
    pub(crate) async fn check_catch_up(
        &self,
        host: HostId,
        service: &DataNodeService,
        mut before: BTreeSet<Missing>,
    ) -> Infallible {
        before.retain(|it| it.host == host && it.has_ancestor);
        if !before.is_empty() {
            let mut report = service.catch_up();
            let caught_up = async { report.wait_for(|it| it.ready).await.is_ok() };
            if timeout(CATCHING_UP, caught_up).await == Ok(true)
                && let Some(missing) = self.missing().intersection(&before).next()
            {
                let detail = format!("a node has caught up, and lacks {missing:?}");
                self.invariants.complain("caught-up-is-true", detail);
            }
        }
        std::future::pending().await
    }

    /// Asks for the status whenever a replica is missing. Runs until it is dropped.
    pub(crate) async fn check_status(&self, client: &Client) -> Infallible {
        loop {
            sleep(PAUSE).await;
            let before = self.missing();
            if before.is_empty() {
                continue;
            }
            let Ok(status) = client.status().await else {
                continue;
            };
            let (after, tables) = (self.missing(), self.tables());
            let missing: BTreeSet<_> = before.intersection(&after).map(|it| it.shard).collect();
            let shards: usize = tables.iter().map(|it| it.shards.len()).sum();
            let available = tables.iter().filter(|it| it.state == TableState::Available);
            // A router can only judge the shards that it has heard of.
            let is_current = status.outdated.is_empty()
                && status.shards as usize == shards
                && status.available_tables as usize == available.count();
            let counted = status.under_replicated_shards + status.behind_replicas;
            if is_current && counted as usize + status.problems.len() < missing.len() {
                let detail = format!("{after:?} are missing, and the status is {status:?}");
                self.invariants.complain("status-is-true", detail);
            }
        }
    }
}
