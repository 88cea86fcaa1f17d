//! What ZooKeeper may have lost, so that "not known yet" never becomes "not found".
//!
//! Programs take "not found" as final: they create an empty table, or give up a stream's shard. But
//! ZooKeeper may be empty or an old copy, while the data nodes still have the table. So the router
//! *holds* the name of such a table. Requests for a held name get an error that clients repeat.
//!
//! A table becomes a suspect if it vanishes from the directory without the state `deleting`, if a
//! node reports it in the [census](super::census), or if another router has recorded it.
//! [`held_names`](crate::core::tables::held_names) then finds out whether it was deleted. Requests
//! wait for that, so that an ordinary deletion causes no error. A listed table always wins.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use api::{Error, Reason};
use coordination::records::HeldRecord;
use model::{TableId, TableName, TableState};
use tokio::time::{Instant, timeout_at};

use super::census::Census;
use super::{Directory, Found, Snapshot, nodes_of};

/// How long a request waits for the data nodes' answers. It outlasts the timeout of a silent node.
const ANSWERS_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone)]
pub(crate) struct LostTable {
    pub(crate) record: HeldRecord,
    /// A check has found no proof of a deletion.
    pub(crate) is_confirmed: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Lost {
    pub(crate) census: Census,
    /// Whether the records of other routers were read in this session.
    pub(crate) has_read_records: bool,
    /// None of them is in the snapshot.
    pub(crate) tables: BTreeMap<TableId, LostTable>,
    /// Tables that have served clients, but that an old record shows as being created.
    pub(crate) set_back: BTreeSet<TableId>,
}

impl Lost {
    /// Adds a suspect, or more knowledge of it.
    pub(crate) fn suspect(&mut self, id: TableId, record: HeldRecord) {
        if let Some(known) = self.tables.get_mut(&id) {
            known.record.nodes.extend(record.nodes);
            known.record.freed |= record.freed;
        } else if !is_internal(&record.name, id) {
            let is_confirmed = false;
            self.tables.insert(
                id,
                LostTable {
                    record,
                    is_confirmed,
                },
            );
        }
    }

    /// Follows a change of the directory. Returns whether that concerns a lost table.
    pub(super) fn follow(&mut self, old: &Snapshot, new: &Snapshot) -> bool {
        let before = self.tables.len();
        self.tables.retain(|&id, _| new.by_id(id).is_none());
        let kept = self.tables.len();
        let state = |id| new.by_id(id).map(|it| it.value.state);
        self.set_back
            .retain(|&id| state(id) == Some(TableState::Creating));
        for table in old.tables().map(|entry| &entry.value) {
            match (table.state, state(table.id)) {
                (TableState::Available, Some(TableState::Creating)) => {
                    self.set_back.insert(table.id);
                }
                (TableState::Available | TableState::Creating, None)
                    if !mutant!(VanishedIsDeleted) =>
                {
                    let record = HeldRecord {
                        name: table.name.clone(),
                        nodes: nodes_of(table),
                        freed: false,
                    };
                    self.suspect(table.id, record);
                }
                _ => {}
            }
        }
        before != kept || kept != self.tables.len()
    }

    fn held(&self) -> impl Iterator<Item = &LostTable> {
        self.tables.values().filter(|it| !it.record.freed)
    }

    fn holder_of(&self, name: &TableName) -> Option<&LostTable> {
        self.held().find(|it| it.record.name == *name)
    }

    /// Whether a table that is neither listed nor a suspect counts as absent.
    pub(crate) fn is_complete(&self) -> bool {
        self.has_read_records && self.census.is_over(Instant::now())
    }
}

/// Whether the table serves an index or an export. No client can ask for its name, or take it.
pub(crate) fn is_internal(name: &TableName, id: TableId) -> bool {
    let start = name.as_str().strip_suffix(&id.to_string());
    start.is_some_and(|start| start.ends_with(".index-") || start.ends_with(".export-"))
}

impl Directory {
    /// Changes what is known of lost tables. The snapshot stays the same meanwhile.
    pub(crate) fn change_lost(&self, change: impl FnOnce(&mut Lost, &Snapshot)) {
        self.lost.send_modify(|lost| {
            let known = self.snapshot();
            change(lost, &known);
            let misses_tables = lost.held().next().is_some();
            lost.census.count(&known, misses_tables);
        });
    }

    /// Must be called before any request can use a new session.
    pub(crate) fn begin_session(&self) {
        self.change_lost(|lost, known| {
            lost.census = lost.census.next(known, Instant::now());
            lost.has_read_records = false;
        });
    }

    /// Whether a table that the snapshot lacks must not count as deleted.
    pub(crate) fn may_return(&self, table: TableId) -> bool {
        let lost = self.lost.borrow();
        let is_held = lost.tables.get(&table).is_some_and(|it| !it.record.freed);
        let known = self.snapshot();
        // It may have returned since the caller has read the snapshot.
        let exists = known.by_id(table).is_some() || known.damaged.contains(&table);
        is_held || !lost.is_complete() || exists
    }

    /// The names that requests can't use at the moment.
    pub(crate) fn held_names(&self) -> BTreeSet<TableName> {
        let lost = self.lost.borrow();
        let known = self.snapshot();
        lost.held()
            .filter(|it| it.is_confirmed && known.by_name(it.record.name.as_str()).is_none())
            .map(|it| it.record.name.clone())
            .collect()
    }

    /// The names of all tables that may exist, whether they are listed or not.
    pub(crate) fn possible_names(&self) -> BTreeSet<TableName> {
        let lost = self.lost.borrow();
        let known = self.snapshot();
        let listed = known.tables().map(|it| &it.value);
        let listed = listed.filter(|it| it.state != TableState::Deleting && !it.is_hidden());
        let held = lost.held().map(|it| &it.record.name);
        held.chain(listed.map(|it| &it.name)).cloned().collect()
    }

    /// Waits briefly until the router knows which tables are lost.
    pub(crate) async fn await_census(&self, deadline: Instant) -> Result<(), Error> {
        self.await_lost(Lost::is_complete, deadline).await;
        let is_complete = self.lost.borrow().is_complete();
        is_complete.then_some(()).ok_or_else(not_known_yet)
    }

    /// The same, and until no suspect may still turn out to be an ordinary deletion.
    pub(crate) async fn await_checks(&self, deadline: Instant) -> Result<(), Error> {
        let is_checked = |lost: &Lost| lost.is_complete() && lost.held().all(|it| it.is_confirmed);
        self.await_lost(is_checked, deadline).await;
        let is_checked = is_checked(&self.lost.borrow());
        is_checked.then_some(()).ok_or_else(not_known_yet)
    }

    async fn await_lost(&self, holds: impl Fn(&Lost) -> bool, deadline: Instant) {
        let mut lost = self.lost.subscribe();
        // The client must get the error before its deadline.
        let left = deadline.saturating_duration_since(Instant::now());
        let deadline = Instant::now() + ANSWERS_TIMEOUT.min(left * 3 / 4);
        // The caller looks at the state in either case.
        let _ = timeout_at(deadline, lost.wait_for(|it| holds(it))).await;
    }

    /// For a caller that has not found this name in ZooKeeper. Fails if its table may return, and
    /// returns the table if it is listed by now.
    pub(crate) async fn confirm_absent(&self, name: &TableName, deadline: Instant) -> Found {
        match self.find_unlisted(name, deadline).await? {
            // The directory may be older than the caller's read.
            Some(_) => self.look_up(name.clone(), deadline).await,
            None => Ok(None),
        }
    }

    /// The same if the directory is as new as the read.
    pub(crate) async fn find_unlisted(&self, name: &TableName, deadline: Instant) -> Found {
        let listed = || self.snapshot().by_name(name.as_str()).map(Arc::clone);
        let is_decided = |lost: &Lost| match lost.holder_of(name) {
            _ if listed().is_some() => true,
            Some(table) => table.is_confirmed,
            None => lost.is_complete(),
        };
        self.await_lost(is_decided, deadline).await;
        let lost = self.lost.borrow();
        match listed() {
            None if lost.holder_of(name).is_some() => Err(held(name)),
            None if !lost.is_complete() => Err(not_known_yet()),
            found => Ok(found),
        }
    }

    /// Fails if a table that is listed as being created may have served already.
    pub(crate) async fn confirm_new(&self, table: TableId, deadline: Instant) -> Result<(), Error> {
        self.await_census(deadline).await?;
        let lost = self.lost.borrow();
        let known = self.snapshot();
        match known.by_id(table).map(|it| it.value.state) {
            Some(TableState::Creating) if !lost.set_back.contains(&table) => Ok(()),
            None if !lost.tables.contains_key(&table) => Ok(()),
            Some(TableState::Deleting) => Ok(()),
            _ => Err(outdated_record()),
        }
    }
}

/// The error for a held name.
pub(crate) fn held(name: &TableName) -> Error {
    let message = format!(
        "ZooKeeper has lost table {name}, which may return: try again, or see minidynamo status"
    );
    Error::new(Reason::CoordinationUnavailable, message).with("table", name)
}

/// The error for an unknown name during the census.
pub(crate) fn not_known_yet() -> Error {
    let message = "the data nodes have not reported their tables yet: try again in a moment";
    Error::new(Reason::CoordinationUnavailable, message)
}

/// The error for something that a table's record lacks, and that its shards may have.
pub(crate) fn outdated_record() -> Error {
    let message = "the table's record is older than its shards: try again in a moment";
    Error::new(Reason::CoordinationUnavailable, message)
}
