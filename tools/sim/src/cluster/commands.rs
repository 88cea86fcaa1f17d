//! An operator who uses the cluster's commands.
//!
//! This module checks two properties:
//!
//! * `only-the-dead-are-forgotten`: a node is never forgotten while one session keeps it
//!   registered.
//! * `intact-index-stays`: an index keeps its index table when ZooKeeper loses their records.

use std::sync::Arc;
use std::time::Duration;

use client::{Client, Reason};
use coordination::simulated::Ensemble;
use coordination::tree::Node;
use coordination::{Connect, registry};
use environment::Environment;
use model::split::{is_within, parent};
use model::{NodeId, Shard, Table, TableId, TableName, TableState};
use tokio::time::{sleep, timeout};

use super::operator::{LATE, PAUSE, hide_for_good, overwrite, until_it_works};
use crate::host::Exit;
use crate::invariants::Invariants;
use crate::rng::Rng;
use crate::znodes::tables_of;

/// The name of the operator's own table.
const SPARE: &str = "spare";

/// The operator's client, and access to the simulated cluster for checks.
pub(super) struct Operator {
    pub(super) client: Client,
    pub(super) coordination: Arc<dyn Connect>,
    /// To read the actual content of ZooKeeper.
    pub(super) ensemble: Ensemble,
    pub(super) invariants: Invariants,
}

/// Creates a client of these routers.
pub(super) fn client(routers: Vec<String>, environment: Environment) -> Option<Client> {
    let options = client::Options {
        admin_timeout: Duration::from_secs(20),
        environment,
        ..client::Options::default()
    };
    Client::with_options(routers, &options).ok()
}

/// Removes the records of the table that all clients use.
pub(super) async fn lose(operator: Operator, table: Table, exit: Exit) {
    let id = table.id;
    operator.lose_records(table).await;
    // Late writes of the removal can remove the records once more.
    sleep(LATE).await;
    operator.until_listed(id).await;
    exit.with("the table is listed again");
}

/// Removes the records of the operator's own table, and deletes it as soon as it is listed again.
pub(super) async fn lose_and_delete(operator: Operator, exit: Exit) {
    let Ok(name) = SPARE.parse::<TableName>() else {
        return;
    };
    let table = operator.spare(&name).await;
    let id = table.id;
    operator.lose_records(table).await;
    sleep(LATE).await;
    operator.until_listed(id).await;
    while operator.is_listed(id) {
        let _ = operator.client.delete_table(SPARE).await;
        sleep(PAUSE).await;
    }
    exit.with("the table is deleted");
}

/// Removes the records of a table whose first global index serves, and sometimes those of the index
/// table. No workload deletes that index.
pub(super) async fn lose_indexed(operator: Operator, mut rng: Rng, exit: Exit) {
    let listed = || tables_of(&operator.ensemble.tree()).unwrap_or_default();
    let serving = |table: &Table| table.features.global.first()?.serving;
    let tables = listed();
    let owner = tables.iter().find(|table| serving(table).is_some());
    let index = owner.and_then(serving);
    let index = tables.iter().find(|table| Some(table.id) == index);
    let (Some(owner), Some(index)) = (owner, index) else {
        return exit.with("no index serves");
    };
    operator.lose_records(owner.clone()).await;
    if rng.chance(0.5) {
        operator.lose_records(index.clone()).await;
    }
    sleep(LATE).await;
    operator.until_listed(owner.id).await;
    sleep(LATE).await;
    for table in listed() {
        if table.id == owner.id
            && let Some(global) = table.features.global.first()
            && ![global.serving, global.building].contains(&Some(index.id))
        {
            let detail = format!("{} is replaced: {global:?}", index.name);
            operator.invariants.complain("intact-index-stays", detail);
        }
    }
    exit.with("the table is listed again");
}

/// Forgets a node, which must fail while the node is alive.
pub(super) async fn forget(operator: Operator, node: NodeId, exit: Exit) {
    let before = operator.session_of(node);
    let forgotten = operator.client.forget_node(&node.to_string()).await;
    let after = operator.session_of(node);
    if forgotten.is_ok_and(|done| !done.already) && before.is_some() && before == after {
        let detail = format!("data node {node} was forgotten, and is alive");
        operator
            .invariants
            .complain("only-the-dead-are-forgotten", detail);
    }
    exit.with("the command has ended");
}

/// Tries to move a replica of each shard to any node. Many of these moves are refused.
pub(super) async fn move_replicas(
    operator: Operator,
    table: Table,
    nodes: Vec<NodeId>,
    mut rng: Rng,
    exit: Exit,
) {
    for shard in &table.shards {
        let pair = [&shard.nodes, &nodes].map(|nodes| rng.pick(nodes).map(ToString::to_string));
        if let [Some(from), Some(to)] = pair {
            let _ = operator
                .client
                .move_replica(table.name.as_str(), shard.number, &from, &to)
                .await;
        }
    }
    exit.with("the moves are recorded");
}

/// Recovers a shard, or the first one that is listed in its place. Tries each node in turn, for some
/// seconds. Only one that is alive is accepted. Before that, the table gets the `old` shards.
pub(super) async fn recover(
    operator: &Operator,
    name: &str,
    number: u32,
    old: Option<Vec<Shard>>,
    nodes: Vec<NodeId>,
) {
    let table = || operator.table(name);
    if let Some((shards, table)) = old.zip(table()) {
        overwrite(&*operator.coordination, &Table { shards, ..table }).await;
    }
    let is_related = |row: &Shard| row.stems_from(number) || is_within(number, row.number);
    let recovered = async {
        for node in nodes.iter().map(ToString::to_string).cycle() {
            let row = table().and_then(|it| it.shards.into_iter().find(is_related));
            let Some(row) = row.filter(|row| !row.is_recovered()) else {
                break;
            };
            let _ = operator.client.recover_shard(name, row.number, &node).await;
            sleep(PAUSE).await;
        }
    };
    let _ = timeout(Duration::from_secs(12), recovered).await;
}

/// Splits a table's recovered shard as soon as it has all its replicas, for some seconds.
pub(super) async fn split_recovered(operator: Operator, name: &str, exit: Exit) {
    let is_due = |row: &Shard| row.is_recovered() && parent(row.number).is_none();
    let split = async {
        while let Some(row) = operator
            .table(name)
            .and_then(|it| it.shards.into_iter().find(is_due))
        {
            let _ = operator.client.split_shard(name, row.number, None).await;
            sleep(PAUSE).await;
        }
    };
    let _ = timeout(Duration::from_secs(30), split).await;
    exit.with("the command has ended");
}

impl Operator {
    fn table(&self, name: &str) -> Option<Table> {
        let tables = tables_of(&self.ensemble.tree()).unwrap_or_default();
        tables.into_iter().find(|it| it.name.as_str() == name)
    }

    async fn lose_records(&self, table: Table) {
        self.invariants.table_restored(table.id);
        hide_for_good(&self.coordination, table).await;
    }

    fn is_listed(&self, table: TableId) -> bool {
        self.ensemble
            .tree()
            .contains_key(&Node::Table(table).path())
    }

    /// The ZooKeeper session that registered a node.
    fn session_of(&self, node: NodeId) -> Option<i64> {
        let tree = self.ensemble.tree();
        let live = tree.get(&Node::Live(node).path())?;
        Some(live.stat.ephemeral_owner)
    }

    /// Creates the operator's own table.
    async fn spare(&self, name: &TableName) -> Table {
        loop {
            let created = self.client.create_table(SPARE, 2, 3).await;
            let there = match &created {
                Ok(_) => true,
                Err(error) => error.reason() == Some(Reason::TableAlreadyExists),
            };
            if there
                && let Some(table) = until_it_works(|| self.find(name)).await
                && table.state == TableState::Available
            {
                return table;
            }
            sleep(PAUSE).await;
        }
    }

    async fn find(&self, name: &TableName) -> Result<Option<Table>, registry::Error> {
        let store = self.coordination.connect().await?;
        store.sync("/").await?;
        let found = registry::find_table(&*store, name).await?;
        store.close().await;
        Ok(found.map(|found| found.value))
    }

    async fn until_listed(&self, table: TableId) {
        while !self.is_listed(table) {
            sleep(PAUSE).await;
        }
    }
}
