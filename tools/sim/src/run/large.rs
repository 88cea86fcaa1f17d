//! The course of a large cluster: under load, it loses a zone for good, and then gets new nodes.
//!
//! The invariants of a turn visit all of a node's replicas, which would take hours here. So only
//! the records, the disks and the clients' history are checked.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use coordination::tree::Node;
use model::{ShardId, Table};

use super::{DONE, Failure, HEALED, READY, Run};
use crate::STEP_MICROS;
use crate::addresses::zone_of;
use crate::cluster::Cluster;
use crate::disks::Death;
use crate::network::HostId;
use crate::znodes::tables_of;

/// The zone whose nodes start late.
const NEW_ZONE: u8 = 5;
/// A new node must get this many percent of an equal share, of each table.
const LEAST_SHARE: usize = 80;

impl Run<'_> {
    pub(super) fn large(&mut self) -> Result<(), Failure> {
        let nodes = self.cluster.nodes().into_iter();
        let (new, old): (Vec<_>, Vec<_>) = nodes.partition(|it| zone_of(*it) == NEW_ZONE);
        for &host in old.iter().chain(&self.cluster.routers()) {
            self.cluster.start(host);
        }
        self.reach("setup", |run, _| all_registered(&run.cluster))?;
        self.start_clients();
        self.reach("setup", |run, _| {
            let has_written = run.phase() >= READY && run.record.successes() >= 500;
            require(has_written, "the clients have not begun")
        })?;

        let lost = (self.cluster.seed() % u64::from(NEW_ZONE)) as u8;
        for &host in old.iter().filter(|it| zone_of(**it) == lost) {
            self.cluster.kill(host, Death::Power);
        }
        self.reach("redundancy-returns", |run, tables| {
            is_redundant(&run.cluster, tables)
        })?;

        for &host in &new {
            self.cluster.start(host);
        }
        let mut most_pairs = 0;
        self.reach("new-nodes-get-their-share", |run, tables| {
            let shards = tables.iter().flat_map(|table| &table.shards);
            let (from, to): (BTreeSet<_>, BTreeSet<_>) =
                shards.filter_map(|it| it.leaving.zip(it.incoming)).unzip();
            most_pairs = most_pairs.max(from.len().min(to.len()));
            new.iter()
                .try_for_each(|host| has_share(&run.cluster, tables, *host))?;
            require(to.is_empty(), "replicas are still moving")?;
            is_redundant(&run.cluster, tables)
        })?;
        if most_pairs < new.len() {
            let detail = format!("at most {most_pairs} pairs of nodes moved replicas at a time");
            return Err(self.failure("pairs-move-at-once", detail));
        }

        self.phase.store(HEALED, Ordering::Relaxed);
        self.record.stop();
        self.reach("clients-end", |run, _| {
            require(run.phase() >= DONE, "keys are unread")
        })?;
        for host in running(&self.cluster) {
            self.cluster.look_at(host);
        }
        self.check_broken()?;
        self.check_history(&self.record.history(), &self.record.last_state())
    }

    /// Runs until a check passes. It is made once a second.
    fn reach(
        &mut self,
        property: &str,
        mut check: impl FnMut(&Self, &[Table]) -> Result<(), String>,
    ) -> Result<(), Failure> {
        let mut why = String::new();
        for seconds in 1..=self.scenario.seconds {
            for _ in 0..1_000_000 / STEP_MICROS {
                self.cluster.step();
            }
            self.check_broken()?;
            let tables = tables_of(&self.cluster.ensemble.tree());
            let Err(reason) = tables.and_then(|tables| check(self, &tables)) else {
                self.cluster
                    .say(|| format!("phase {property}: done after {seconds} s"));
                return Ok(());
            };
            self.cluster.say(|| format!("phase {property}: {reason}"));
            why = reason;
        }
        Err(self.failure(property, why))
    }
}

fn require(holds: bool, otherwise: &str) -> Result<(), String> {
    holds.then_some(()).ok_or_else(|| otherwise.to_owned())
}

fn running(cluster: &Cluster) -> impl Iterator<Item = HostId> {
    cluster.nodes().into_iter().filter(|it| cluster.is_up(*it))
}

fn hosted(cluster: &Cluster, host: HostId) -> Result<BTreeSet<ShardId>, String> {
    cluster.disks(host).ok_or("a node has no disks")?.hosted()
}

fn all_registered(cluster: &Cluster) -> Result<(), String> {
    let paths = cluster.ensemble.tree().into_keys();
    let live = paths.filter(|path| matches!(Node::parse(path), Ok(Node::Live(_))));
    require(
        live.count() == running(cluster).count(),
        "other nodes are registered than run",
    )
}

/// The records name only live nodes, and each shard is stored in as many zones as it has replicas.
fn is_redundant(cluster: &Cluster, tables: &[Table]) -> Result<(), String> {
    all_registered(cluster)?;
    let tree = cluster.ensemble.tree();
    let named = tables
        .iter()
        .flat_map(|it| &it.shards)
        .flat_map(|it| &it.nodes);
    let lost = named
        .filter(|it| !tree.contains_key(&Node::Live(**it).path()))
        .count();
    require(lost == 0, &format!("{lost} replicas are on lost nodes"))?;
    let mut zones = BTreeMap::<ShardId, BTreeSet<u8>>::new();
    for host in running(cluster) {
        for shard in hosted(cluster, host)? {
            zones.entry(shard).or_default().insert(zone_of(host));
        }
    }
    for (id, shard) in tables.iter().flat_map(Table::shard_ids) {
        let zones = zones.remove(&id).unwrap_or_default();
        if zones.len() < shard.nodes.len() {
            return Err(format!("shard {id} is only in the zones {zones:?}"));
        }
    }
    Ok(())
}

fn has_share(cluster: &Cluster, tables: &[Table], host: HostId) -> Result<(), String> {
    let hosted = hosted(cluster, host)?;
    for table in tables {
        let share = table.shards.len() * table.replicas as usize / running(cluster).count();
        let held = hosted.iter().filter(|it| it.table == table.id).count();
        if 100 * held < LEAST_SHARE * share {
            let (host, name) = (host.0, &table.name);
            return Err(format!(
                "host {host} has {held} replicas of {name}, not about {share}"
            ));
        }
    }
    Ok(())
}
