//! Lists all known data nodes, including those that are down.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::Error;
use api::internal::DescribeResponse;
use coordination::records::{LiveNodeRecord, MemberRecord};
use coordination::registry;
use model::{CollectTree as _, NodeId, Shard, Table, TableId};
use tokio::time::{Instant, timeout_at};

use crate::core::admin::Admin;
use crate::core::data_nodes::ask::{Purpose, Question};
use crate::core::directory::{read, unavailable};
use crate::core::session::Session;

/// A data node's registration, and its own answer if there is one.
pub(crate) struct NodeReport {
    pub(crate) member: MemberRecord,
    pub(crate) is_live: bool,
    pub(crate) answer: Option<DescribeResponse>,
}

pub(crate) struct ListedNode {
    pub(crate) report: NodeReport,
    /// If false, the node has no member record, and the report has a substitute.
    pub(crate) is_member: bool,
    /// 0 if the node is not alive.
    pub(crate) live_since_millis: u64,
    /// Number of replicas that tables have on the node, or [may have](perhaps_placed).
    pub(crate) placed: u32,
    /// Number of deleted tables whose replicas the node has still to destroy.
    pub(crate) tombstones: u32,
}

pub(crate) async fn list_nodes(admin: &Admin, deadline: Instant) -> Result<Vec<ListedNode>, Error> {
    let session = admin.sessions.connected()?;
    let known = match timeout_at(deadline, Known::read(&session)).await {
        Ok(known) => known.map_err(unavailable)?,
        Err(_) => return Err(unavailable("it did not answer in time")),
    };
    // Only members have a known address.
    let members = known.members.keys().copied().collect_tree();
    let snapshot = Arc::clone(&admin.directory.snapshot());
    let question = Question::totals(None).before(deadline);
    let mut answers = admin
        .data_nodes
        .ask(Purpose::Report(&snapshot), &members, question)
        .await;
    let listed = |node| known.describe(node, answers.remove(&node).and_then(Result::ok));
    Ok(known.nodes().into_iter().map(listed).collect())
}

/// The data nodes according to the coordination store.
struct Known {
    members: BTreeMap<NodeId, MemberRecord>,
    live: BTreeMap<NodeId, LiveNodeRecord>,
    placed: BTreeMap<NodeId, u32>,
    tombstones: BTreeMap<TableId, BTreeSet<NodeId>>,
}

impl Known {
    async fn read(session: &Session) -> Result<Self, registry::Error> {
        let store = &*session.store;
        read::sync(store).await?;
        let (members, live, tables, tombstones) = tokio::try_join!(
            registry::read_members(store),
            registry::read_live_nodes(store),
            registry::read_tables(store),
            registry::read_tombstones(store),
        )?;
        let members = members.entries.into_iter().map(|(id, m)| (id, m.value));
        let live = live.entries.into_iter().map(|(id, l)| (id, l.value));
        let mut placed = BTreeMap::new();
        for table in tables.entries.values() {
            for (node, replicas) in placed_on(&table.value) {
                *placed.entry(node).or_default() += replicas;
            }
        }
        let members: BTreeMap<_, _> = members.collect_tree();
        for &node in members.keys() {
            *placed.entry(node).or_default() += perhaps_placed(&tables);
        }
        Ok(Self {
            members,
            live: live.collect_tree(),
            placed,
            tombstones,
        })
    }

    fn nodes(&self) -> BTreeSet<NodeId> {
        let members = self.members.keys();
        let others = self.live.keys().chain(self.placed.keys());
        members.chain(others).copied().collect_tree()
    }

    fn describe(&self, node: NodeId, answer: Option<DescribeResponse>) -> ListedNode {
        let live = self.live.get(&node);
        let member = self.members.get(&node).cloned();
        let is_member = member.is_some();
        let member = member.unwrap_or_else(|| MemberRecord {
            id: node,
            address: live.map_or_default(|live| live.address.clone()),
            zone: None,
            epoch: None,
            void_to: None,
            draining: false,
            level: model::Level::CURRENT,
        });
        let tombstones = self.tombstones.values();
        ListedNode {
            report: NodeReport {
                member,
                is_live: live.is_some(),
                answer,
            },
            is_member,
            live_since_millis: live.map_or_default(|live| live.started_millis),
            placed: self.placed.get(&node).copied().unwrap_or_default(),
            tombstones: tombstones.filter(|nodes| nodes.contains(&node)).count() as u32,
        }
    }
}

/// A table whose record is damaged counts as one replica on each node, so that none seems empty.
pub(super) fn perhaps_placed(tables: &registry::Listing<TableId, Table>) -> u32 {
    tables.unreadable.len() as u32
}

/// How many replicas of a table are placed on each node.
pub(super) fn placed_on(table: &Table) -> BTreeMap<NodeId, u32> {
    let mut placed = BTreeMap::new();
    for node in table.shards.iter().flat_map(Shard::holders) {
        *placed.entry(node).or_default() += 1;
    }
    placed
}
