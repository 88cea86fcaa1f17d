//! Checks for leftovers: ZooKeeper and the disks must contain exactly the existing tables.
//!
//! | where | what is checked |
//! |---|---|
//! | ZooKeeper | `/names`, `/tables`, `/deleted` |
//! | each running data node | its replicas, including those in quarantine, as the node reports them |
//! | each data directory | its files, the records of replicas, the state store's shards, the log's groups |

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use coordination::tree::Node;
use coordination::{Coordination, registry};
use model::{NodeId, ShardId, Table, TableId, TableState};
use storage::disk::RealDisk;
use storage::keys::{self, Key};
use storage::log::{Log, LogOptions};
use storage::meta::{ReplicaRecord, ReplicaState};
use storage::snapshot::stored_shards;
use storage::state::{LsmOptions, LsmStore, StateStore};

use super::{Cluster, eventually};

/// How long the cleanup may take.
const WITHIN: Duration = Duration::from_secs(60);

/// The contents of a data directory.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct OnDisk {
    /// The recorded state of each replica.
    pub(crate) replicas: BTreeMap<ShardId, ReplicaState>,
    /// Shards with data in the state store.
    pub(crate) stored: BTreeSet<ShardId>,
    /// Shards with a group in the log.
    pub(crate) logged: BTreeSet<ShardId>,
}

impl OnDisk {
    /// Reads a data directory that no process uses.
    pub(crate) fn read(data_dir: &Path) -> Self {
        let files = fs::read_dir(data_dir).unwrap();
        let files = files.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        // A killed process may have left temporary files, or not yet written its state of erasure.
        // Inodes are reserved only on a file system that limits them.
        let optional = ["mark.new", "erasure", "erasure.new", "reserved-inodes"];
        let files: BTreeSet<_> = files.filter(|it| !optional.contains(&&**it)).collect();
        let known = [
            "chroot",
            "identity.json",
            "lock",
            "log",
            "mark",
            "reserve",
            "store",
        ];
        let known = known.map(str::to_owned);
        assert_eq!(files, known.into(), "{}", data_dir.display());

        let store = LsmStore::open(&data_dir.join("store"), &LsmOptions::default()).unwrap();
        let view = store.view();
        let records = view.scan(&keys::replicas()).map(|entry| {
            let (key, record) = entry.unwrap();
            let Key::Replica(shard) = Key::decode(&key).unwrap() else {
                panic!("not a replica's record: {key:?}");
            };
            (shard, ReplicaRecord::decode(&record).unwrap().state)
        });
        let replicas = records.collect();
        let stored = stored_shards(&*view).unwrap().into_iter().collect();
        let disk = Arc::new(RealDisk);
        let log = Log::open(disk, &data_dir.join("log"), LogOptions::default());
        let (log, groups) = log.unwrap();
        log.close().unwrap();
        Self {
            replicas,
            stored,
            logged: groups.into_keys().collect(),
        }
    }

    /// The shards whose replicas are in this state.
    pub(crate) fn in_state(&self, state: ReplicaState) -> BTreeSet<ShardId> {
        let replicas = self.replicas.iter();
        let those = replicas.filter(|(_, is)| **is == state);
        those.map(|(shard, _)| *shard).collect()
    }

    /// Checks that the node has exactly these replicas. For other shards it may only have the
    /// record that their replica was destroyed.
    pub(crate) fn assert_exactly(&self, whose: &str, wanted: &BTreeSet<ShardId>) {
        assert_eq!(&self.in_state(ReplicaState::Hosted), wanted, "{whose}");
        assert_eq!(&self.stored, wanted, "state store of {whose}");
        assert_eq!(&self.logged, wanted, "log of {whose}");
        let unfinished = [ReplicaState::Building, ReplicaState::Destroying];
        for state in unfinished {
            assert_eq!(self.in_state(state), [].into(), "{whose}: {state:?}");
        }
    }
}

/// The node id stored in a data directory.
pub(crate) fn node_id_in(data_dir: &Path) -> NodeId {
    let identity = fs::read(data_dir.join("identity.json")).unwrap();
    let identity: serde_json::Value = serde_json::from_slice(&identity).unwrap();
    identity["node"].as_str().unwrap().parse().unwrap()
}

/// The table files of a data directory's store.
pub(crate) fn table_files_in(data_dir: &Path) -> BTreeSet<PathBuf> {
    let files = fs::read_dir(data_dir.join("store/keyspaces/1/tables")).unwrap();
    files.map(|file| file.unwrap().path()).collect()
}

/// The shards of these tables that are placed on a node.
pub(crate) fn shards_on(node: NodeId, tables: &[Table]) -> BTreeSet<ShardId> {
    let shards = tables.iter().flat_map(Table::shard_ids);
    let ours = shards.filter(|(_, shard)| shard.nodes.contains(&node));
    ours.map(|(id, _)| id).collect()
}

/// Waits until ZooKeeper contains exactly these tables, all available, and every running data node
/// has exactly its replicas of them.
pub(crate) async fn assert_settled(cluster: &Cluster, names: &[&str]) -> Vec<Table> {
    let session = cluster.session().await;
    let what = format!("there are the tables {names:?} and nothing else");
    let tables = eventually(&what, WITHIN, || async {
        let tables = tree_has(&*session, names).await?;
        for node in (0..cluster.nodes.len()).filter(|&node| cluster.nodes[node].is_running()) {
            node_has(cluster, node, &tables).await?;
        }
        Ok::<_, String>(tables)
    })
    .await;
    session.close().await;
    tables
}

/// The same. Then stops all processes, and checks the data directories.
pub(crate) async fn assert_nothing_left(cluster: &mut Cluster, names: &[&str]) {
    let tables = assert_settled(cluster, names).await;
    // A controller would replace the nodes that stop first.
    for router in cluster.routers.iter_mut().filter(|it| it.is_running()) {
        router.kill();
    }
    for index in 0..cluster.nodes.len() {
        if cluster.nodes[index].is_running() {
            cluster.nodes[index].terminate().await;
        }
        let data_dir = cluster.data_dir(index);
        let wanted = shards_on(node_id_in(&data_dir), &tables);
        OnDisk::read(&data_dir).assert_exactly(&format!("node{index}"), &wanted);
    }
}

async fn tree_has(store: &dyn Coordination, names: &[&str]) -> Result<Vec<Table>, String> {
    let path = Node::Cluster.path();
    store.sync(&path).await.map_err(|error| error.to_string())?;
    let children = async |parent: Node| {
        let children = store.children(&parent.path()).await;
        let children = children.map_err(|error| error.to_string())?;
        Ok::<BTreeSet<_>, String>(children.unwrap_or_default().into_iter().collect())
    };
    let listed = registry::read_tables(store).await;
    let listed = listed.map_err(|error| error.to_string())?;
    let tables: Vec<_> = listed
        .entries
        .into_values()
        .map(|found| found.value)
        .collect();
    let ids: BTreeSet<TableId> = tables.iter().map(|table| table.id).collect();
    let unavailable = tables
        .iter()
        .find(|table| table.state != TableState::Available);
    if let Some(table) = unavailable {
        return Err(format!("{} is {}", table.name, table.state));
    }
    let expected: BTreeSet<_> = names.iter().map(|&name| name.to_owned()).collect();
    let their_names: BTreeSet<_> = tables.iter().map(|table| table.name.to_string()).collect();
    let found = [
        ("tables", their_names, expected.clone()),
        ("names", children(Node::Names).await?, expected),
        (
            "ids of tables",
            children(Node::Tables).await?,
            ids.iter().map(ToString::to_string).collect(),
        ),
        ("deleted tables", children(Node::Deleted).await?, [].into()),
    ];
    for (what, found, expected) in found {
        if found != expected {
            return Err(format!("{what} in ZooKeeper: {found:?}, not {expected:?}"));
        }
    }
    Ok(tables)
}

async fn node_has(cluster: &Cluster, node: usize, tables: &[Table]) -> Result<(), String> {
    let answer = cluster.direct(node).describe().await;
    let answer = answer.map_err(|status| format!("node{node}: {status}"))?;
    let held = answer.replicas.iter().map(|replica| ShardId {
        table: TableId(replica.table),
        number: replica.shard,
    });
    let held: BTreeSet<_> = held.collect();
    let wanted = shards_on(NodeId(answer.node), tables);
    if held == wanted && answer.quarantined == 0 {
        return Ok(());
    }
    let quarantined = answer.quarantined;
    Err(format!(
        "node{node} holds {held:?} and keeps {quarantined} out; wanted: {wanted:?}"
    ))
}
