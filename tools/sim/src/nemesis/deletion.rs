//! A table is deleted while a router and majorities of its shards are cut off from ZooKeeper. They
//! continue with outdated metadata. Only the seals in the shards' logs prevent them from serving a
//! deleted table.
//!
//! ```text
//! table     created, found by all routers    deleting    sealed    gone
//! router A  ────────────────┤ cut off: still believes that the table is available ────┤ rejoins
//! nodes     ────────────────┤ cut off: hold the shards, elect leaders ────────────────┤ rejoin
//! ```
//!
//! In half of the cases, the controller and these nodes can't reach each other for a while either.
//! Then the shards can't be sealed, and the deletion must wait.
//!
//! The cut begins right after the creation: a router or node that learns of the deletion in time
//! stops serving the table.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use coordination::records::{MemberRecord, RouterRecord, decode_at};
use coordination::tree::Node;
use model::{NodeId, RouterId, Table, TableId, TableState};

use crate::cluster::Cluster;
use crate::network::HostId;
use crate::rng::Rng;
use crate::znodes::tables_of;

/// The interval between two reads of the tables, in microseconds.
const LOOK: u64 = 20_000;
/// After the deletion, clients can try the deleted table for this long before the cut ends, in
/// microseconds.
const TRIED: u64 = 2_500_000;
/// After this time without a deletion, the cut ends, in microseconds.
const PATIENCE: u64 = 20_000_000;
/// How long the controller can't reach the nodes, in microseconds. This is longer than it takes to
/// seal and destroy the other shards.
const APART: u64 = 12_000_000;

pub(super) struct Deletion {
    /// The tables that existed before.
    known: BTreeSet<TableId>,
    /// The next table to handle, and the time.
    next: Option<(u64, TableId)>,
    behind: Option<Behind>,
    look: u64,
}

/// The hosts that are cut off, the table that they are cut off for, and the end of the cut.
struct Behind {
    table: TableId,
    hosts: BTreeSet<HostId>,
    /// The connections that are cut between the controller and the nodes.
    apart: Vec<(HostId, HostId)>,
    until: u64,
    gone: bool,
}

impl Deletion {
    /// Handles the next table that is created after this call.
    pub(super) fn new(cluster: &Cluster) -> Self {
        let tables = Known::new(cluster).tables;
        Self {
            known: tables
                .iter()
                .filter(|table| is_available(table))
                .map(|table| table.id)
                .collect(),
            next: None,
            behind: None,
            look: 0,
        }
    }

    /// Reads the tables, then starts or ends cuts.
    pub(super) fn go_on(&mut self, cluster: &Cluster, rng: &mut Rng) {
        let now = cluster.now_micros();
        if now < self.look {
            return;
        }
        self.look = now + LOOK;
        let known = Known::new(cluster);
        let tables = &known.tables;
        if let Some(behind) = &mut self.behind {
            if !behind.gone && tables.iter().all(|table| table.id != behind.table) {
                behind.gone = true;
                behind.until = now + TRIED;
            }
            if behind.until <= now {
                self.end(cluster);
            }
            return;
        }
        for table in tables.iter().filter(|table| is_available(table)) {
            if self.known.insert(table.id) {
                // All routers must find the table before the cut.
                self.next = Some((now + rng.between(0, 150_000), table.id));
            }
        }
        if let Some((at, id)) = self.next
            && at <= now
        {
            self.next = None;
            if let Some(table) = tables.iter().find(|table| table.id == id) {
                self.begin(cluster, rng, &known, table);
            }
        }
    }

    fn begin(&mut self, cluster: &Cluster, rng: &mut Rng, known: &Known, table: &Table) {
        let Some(&router) = rng.pick(&known.other_routers()) else {
            return;
        };
        let mut hosts = BTreeSet::from([router]);
        for (id, shard) in table.shard_ids() {
            // The leader first. Otherwise the others would have to elect a new leader.
            let hosts_of = shard.nodes.iter().filter_map(|node| known.nodes.get(node));
            let mut replicas: Vec<_> = hosts_of.copied().collect();
            let leader = cluster.leaders.of(id).map(|(_, host)| host);
            replicas.sort_by_key(|host| (Some(*host) != leader, *host));
            hosts.extend(replicas.into_iter().take(shard.nodes.len() / 2 + 1));
        }
        cluster.say(|| {
            format!(
                "table {} is to be deleted behind the backs of {hosts:?}",
                table.name
            )
        });
        for host in &hosts {
            cluster.ensemble.cut(u64::from(host.0), true);
        }
        let controller = known.controller.and_then(|id| known.routers.get(&id));
        let apart: Vec<_> = match controller {
            Some(&controller) if rng.chance(0.5) => hosts
                .iter()
                .filter(|host| ![router, controller].contains(host))
                .flat_map(|host| [(*host, controller), (controller, *host)])
                .collect(),
            _ => Vec::new(),
        };
        for (from, to) in &apart {
            cluster.network.cut(*from, *to, true);
        }
        let patience = if apart.is_empty() { PATIENCE } else { APART };
        self.behind = Some(Behind {
            table: table.id,
            hosts,
            apart,
            until: cluster.now_micros() + patience,
            gone: false,
        });
    }

    /// Ends all cuts.
    pub(super) fn end(&mut self, cluster: &Cluster) {
        let Some(behind) = self.behind.take() else {
            return;
        };
        for host in behind.hosts {
            cluster.ensemble.cut(u64::from(host.0), false);
        }
        for (from, to) in behind.apart {
            cluster.network.cut(from, to, false);
        }
    }
}

/// Tables, nodes and routers as listed in ZooKeeper.
pub(super) struct Known {
    tables: Vec<Table>,
    nodes: BTreeMap<NodeId, HostId>,
    routers: BTreeMap<RouterId, HostId>,
    /// The router that carries out deletions.
    controller: Option<RouterId>,
}

impl Known {
    pub(super) fn new(cluster: &Cluster) -> Self {
        let tree = cluster.ensemble.tree();
        let servers = cluster.servers();
        let host_of = |address: &str| {
            let address: SocketAddr = address.parse().ok()?;
            servers
                .iter()
                .copied()
                .find(|host| host.ip() == address.ip())
        };
        let (mut nodes, mut routers, mut candidates) = (BTreeMap::new(), BTreeMap::new(), vec![]);
        for (path, znode) in &tree {
            match Node::parse(path) {
                Ok(node @ Node::Member(id)) => {
                    let record = decode_at::<MemberRecord>(&node, &znode.data).ok();
                    nodes.extend(record.and_then(|record| Some((id, host_of(&record.address)?))));
                }
                Ok(node @ Node::Router(id)) => {
                    let record = decode_at::<RouterRecord>(&node, &znode.data).ok();
                    routers.extend(record.and_then(|record| Some((id, host_of(&record.address)?))));
                }
                Ok(Node::Candidate(candidate)) => candidates.push(candidate),
                _ => {}
            }
        }
        Self {
            tables: tables_of(&tree).unwrap_or_default(),
            nodes,
            routers,
            controller: candidates.into_iter().min().map(|leader| leader.router),
        }
    }

    /// The host of a router, if it is registered.
    pub(super) fn host_of_router(&self, router: RouterId) -> Option<HostId> {
        self.routers.get(&router).copied()
    }

    /// The routers other than the controller. If the controller were cut off, the deletion would
    /// wait for a new one.
    fn other_routers(&self) -> Vec<HostId> {
        let others = self.routers.iter();
        let others = others.filter(|(id, _)| Some(**id) != self.controller);
        others.map(|(_, host)| *host).collect()
    }
}

fn is_available(table: &Table) -> bool {
    table.state == TableState::Available
}
