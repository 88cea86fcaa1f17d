//! Creates a table: writes its record, then waits until the controller has made it available.
//!
//! Once the record exists, the controller creates the table, even if the caller or this router is
//! gone.

use std::sync::Arc;
use std::time::Duration;

use api::{Error, Reason};
use coordination::registry::{self, Creation};
use model::limits::{MAX_SHARDS, REPLICAS};
use model::table::default_shape;
use model::{Features, Table, TableId, TableName, TableSettings, TableState};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use tokio::time::{Instant, sleep, timeout_at};

use super::Wait;
use crate::core::admin::Admin;
use crate::core::directory::lost::is_internal;
use crate::core::directory::{TableEntry, nodes_of, read, unavailable, unavailable_or_damaged};
use crate::core::placement::{self, Candidate, home};
use crate::core::session::Session;

/// Pause before the router checks again whether a name is still taken.
const LOOK_AGAIN_AFTER: Duration = Duration::from_millis(50);

/// How long [`Wait::AMoment`] waits for a new table. Test suites write to it without waiting.
const CREATION_WAIT: Duration = Duration::from_secs(10);

/// A table to create.
pub(crate) struct NewTable {
    /// `None`: a random one.
    pub(crate) id: Option<TableId>,
    pub(crate) name: TableName,
    /// `None`: by the size of the cluster.
    pub(crate) shards: Option<u32>,
    /// For each shard. `None`: by the size of the cluster.
    pub(crate) replicas: Option<u32>,
    pub(crate) settings: TableSettings,
    pub(crate) features: Features,
}

/// Returns the table as it is available, or as it was recorded if the wait has ended earlier.
pub(crate) async fn create(
    admin: &Admin,
    table: &NewTable,
    wait: Wait,
    deadline: Instant,
) -> Result<Table, Error> {
    let record = begin(admin, table, deadline).await?;
    match wait {
        Wait::No => Ok(record),
        Wait::AMoment => {
            let soon = deadline.min(Instant::now() + CREATION_WAIT);
            let entry = available(admin, &table.name, record.id, soon).await;
            Ok(entry.map_or(record, |entry| entry.value.clone()))
        }
        Wait::UntilDone => {
            let entry = available(admin, &table.name, record.id, deadline).await?;
            Ok(entry.value.clone())
        }
    }
}

/// Returns the table once it is recorded. The controller then makes it available.
async fn begin(admin: &Admin, table: &NewTable, deadline: Instant) -> Result<Table, Error> {
    if let Some(replicas) = table.replicas {
        check_replicas(replicas, admin.options.allow_single_replica)?;
    }
    let session = admin.sessions.connected()?;
    let record = record(admin, &session, table, deadline);
    timeout_at(deadline, record).await.unwrap_or_else(|_| {
        Err(Error::outcome_unknown(format_args!(
            "ZooKeeper did not confirm table {} in time",
            table.name
        )))
    })
}

fn check_replicas(replicas: u32, allow_single: bool) -> Result<(), Error> {
    if REPLICAS.contains(&replicas) || (allow_single && replicas == 1) {
        return Ok(());
    }
    let message = if replicas == 1 {
        "1 replica is only for a cluster of one data node (dev --nodes 1): take 3 or 5".to_owned()
    } else {
        format!("a table has 3 or 5 replicas, not {replicas}")
    };
    Err(Error::invalid("replicas", message))
}

/// Chooses the placement and writes the table's record.
async fn record(
    admin: &Admin,
    session: &Session,
    table: &NewTable,
    deadline: Instant,
) -> Result<Table, Error> {
    let store = &*session.store;
    let name = &table.name;
    read::sync(store).await.map_err(unavailable)?;
    let mut last_owner = None;
    loop {
        let existing = registry::find_table(store, name).await;
        if let Some(existing) = existing.map_err(unavailable_or_damaged)? {
            return Err(taken(&existing));
        }
        if !table.id.is_some_and(|id| is_internal(name, id))
            && !mutant!(HeldNameTaken)
            && let Some(existing) = admin.directory.confirm_absent(name, deadline).await?
        {
            return Err(taken(&existing));
        }
        let cluster = registry::read_cluster(store).await;
        let cluster = cluster.map_err(unavailable_or_damaged)?;
        let cluster =
            cluster.ok_or_else(|| unavailable("ZooKeeper has lost the cluster's identity"))?;
        // The placement is chosen after the version of /cluster was read. If that version has
        // changed meanwhile, choose again.
        let (record, index_tables) = plan(admin, table, &nodes(session).await?)?;
        match registry::create_with_indexes(store, &record, &index_tables, cluster.version).await {
            Ok(Creation::Created) => return Ok(record),
            // The loop checks the owner again: it may be deleted by now.
            Ok(Creation::NameTaken(owner)) if last_owner != Some(owner) => {
                last_owner = Some(owner);
                sleep(LOOK_AGAIN_AFTER).await;
            }
            Ok(Creation::NameTaken(owner)) => return Err(held_by_no_table(name, owner)),
            Ok(Creation::ClusterMoved) => {}
            Err(error) if error.outcome_unknown() => return Err(Error::outcome_unknown(error)),
            Err(error) => return Err(unavailable(error)),
        }
    }
}

/// The records of a table and of its index tables. If they are too large for one write, or the
/// table is loading, the controller creates the index tables afterwards. A caller that loads those
/// too gives their ids.
fn plan(admin: &Admin, table: &NewTable, nodes: &Nodes) -> Result<(Table, Vec<Table>), Error> {
    // A real cluster that knows one node is still starting.
    let fewest = if admin.options.allow_single_replica {
        1
    } else {
        REPLICAS[0]
    };
    let members = (nodes.live.len() + nodes.down.len()).max(fewest as usize);
    let default = default_shape(members, members);
    let shards = table.shards.unwrap_or(default.0);
    let replicas = table.replicas.unwrap_or(default.1);
    let mut random = StdRng::seed_from_u64(rand::random());
    let home = home::of(&table.settings);
    let mut place = |id, name, shards| {
        let placed = placement::place_with_down(
            &nodes.live,
            &nodes.down,
            home,
            shards,
            replicas,
            &mut random,
        );
        let placed = placed.map_err(|error| {
            let message = format!("{error}: start more data nodes");
            Error::new(Reason::TooFewNodes, message).with("table", &table.name)
        })?;
        Ok::<_, Error>(Table {
            created_millis: admin.now_millis(),
            ..Table::new(id, name, placed)
        })
    };
    let id = table.id.unwrap_or_else(|| TableId(rand::random()));
    let mut record = place(id, table.name.clone(), shards)?;
    let (mut features, mut index_tables) = (table.features.clone(), Vec::new());
    let fits = (features.global.len() + 1) * shards as usize <= MAX_SHARDS as usize / 2;
    let is_loading = features.backups.loading.is_some();
    for global in &mut features.global {
        let id = match global.building {
            Some(id) if is_loading => id,
            _ if fits && !is_loading => TableId(rand::random()),
            _ => continue,
        };
        let name = record.index_table_name(&global.index.name, id);
        index_tables.push(place(
            id,
            name.map_err(|error| Error::invalid("index", error))?,
            global.index.initial_shards(shards),
        )?);
        global.building = Some(id);
    }
    (record.settings, record.features) = (table.settings.clone(), features);
    Ok((record, index_tables))
}

/// A name and its table are created and removed atomically. So this happens only if the table's
/// record was removed by hand.
fn held_by_no_table(name: &TableName, owner: TableId) -> Error {
    let message = format!(
        "the name {name} belongs to table {owner}, whose record ZooKeeper has lost: start its data \
         nodes, or remove the znode /names/{name}"
    );
    Error::new(Reason::TableAlreadyExists, message).with("table", name)
}

fn taken(existing: &TableEntry) -> Error {
    let name = &existing.value.name;
    match existing.value.state {
        TableState::Creating | TableState::Available => Error::new(
            Reason::TableAlreadyExists,
            format!("a table {name} exists already ({})", existing.value.state),
        ),
        TableState::Deleting => Error::new(
            Reason::TableNotReady,
            format!("table {name} is still being deleted: try again in a moment"),
        ),
    }
    .with("table", name)
}

/// The data nodes that are not drained.
pub(crate) struct Nodes {
    pub(crate) live: Vec<Candidate>,
    down: Vec<Candidate>,
}

/// Asks the store, because the directory of a router that is starting may know no node yet.
pub(crate) async fn nodes(session: &Session) -> Result<Nodes, Error> {
    let store = &*session.store;
    let (live, members) = tokio::try_join!(
        registry::read_live_nodes(store),
        registry::read_members(store)
    )
    .map_err(unavailable)?;
    // Only members count: without their record, other processes can't find a node's address.
    let (live, down): (Vec<Candidate>, Vec<Candidate>) = members
        .entries
        .iter()
        .filter(|(_, member)| !member.value.draining)
        .map(|(&node, member)| Candidate {
            node,
            zone: member.value.zone.clone(),
        })
        .partition(|candidate| live.entries.contains_key(&candidate.node));
    Ok(Nodes { live, down })
}

/// Waits until the table is available.
async fn available(
    admin: &Admin,
    name: &TableName,
    id: TableId,
    deadline: Instant,
) -> Result<Arc<TableEntry>, Error> {
    let mut changes = admin.directory.changes();
    // The look-up adds the table to the directory. If the store can't be reached now, a watch will
    // do that later.
    let mut known = admin
        .directory
        .look_up(name.clone(), deadline)
        .await
        .is_ok();
    loop {
        changes.borrow_and_update();
        let entry = admin.directory.snapshot().by_id(id).cloned();
        match entry.map(|entry| (entry.value.state, entry)) {
            Some((TableState::Available, entry)) => return Ok(entry),
            Some((TableState::Creating, _)) => known = true,
            Some((TableState::Deleting, _)) => return Err(deleted(name)),
            None if known => {
                let found = admin.directory.confirm_absent(name, deadline).await;
                let found = found.map_err(|error| Error::outcome_unknown(error.message))?;
                if found.is_none_or(|it| it.value.id != id) {
                    return Err(deleted(name));
                }
            }
            None => {}
        }
        if timeout_at(deadline, changes.changed()).await.is_err() {
            return Err(takes_long(admin, name, id));
        }
    }
}

fn takes_long(admin: &Admin, name: &TableName, id: TableId) -> Error {
    let snapshot = admin.directory.snapshot();
    let nodes = snapshot.by_id(id).map(|entry| nodes_of(&entry.value));
    let missing = &nodes.unwrap_or_default() - &snapshot.live;
    let missing: Vec<_> = missing.iter().map(ToString::to_string).collect();
    let advice = if missing.is_empty() {
        "describe it to see how far it is".to_owned()
    } else {
        format!(
            "start data node {}, or delete the table",
            missing.join(", ")
        )
    };
    let message = format!("table {name} is still being created: {advice}");
    Error::new(Reason::TableNotReady, message).with("table", name)
}

fn deleted(name: &TableName) -> Error {
    let message = format!("table {name} was deleted before it became available");
    Error::new(Reason::TableNotFound, message).with("table", name)
}
