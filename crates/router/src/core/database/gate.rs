//! The gate: the one place that checks a caller's rights.
//!
//! The database's operations on items need an [`OpenTable`] or a [`TableRef`]. Their fields are
//! private to this module, so code that calls one without passing the gate does not compile.
//!
//! Administration needs the [`Admin`], which the compiler does not guard. [`Database::admin`] hands it
//! out after the check, but [`Database::own_admin`] gives it to the whole crate without one. A front
//! end that calls the latter must have checked the caller's right itself.
//!
//! The gate checks the right before it looks for the table. So a refusal does not show whether the
//! table exists.
//!
//! A caller with policies opens only the tables that the [judge](super::judge) has cleared.
//!
//! The name of a hidden table gives no rights. An index table has those of its *owner*, the table
//! whose index it holds. Only operators may use other hidden tables.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use ::dynamodb::access::Right;
use api::{Error, Reason};
use items::KeySchema;
use model::limits::MAX_LIST_PAGE;
use model::{Features, IndexSource, Table, TableId, TableName, Write};

use super::Database;
use super::call::Call;
use crate::core::access::clearance::Judged;
use crate::core::access::limits::Use;
use crate::core::activity::slow::IndexRef;
use crate::core::admin::Admin;
use crate::core::directory::{Routes, Snapshot, TableEntry, not_found};
use crate::core::tables::list::TablePage;
use crate::core::tables::{describe, list};
use crate::core::transaction::plan::PermittedTable;
use crate::core::visit::Visit;

/// The record of a table that the caller may use.
#[derive(Clone)]
pub(crate) struct OpenTable {
    entry: Arc<TableEntry>,
    right: Right,
    judged: Judged,
}

impl OpenTable {
    fn new(call: Call<'_>, entry: Arc<TableEntry>, right: Right) -> Result<Self, Error> {
        let name = entry.value.name.as_str();
        let judged = call.caller.judged(name);
        judged.check(name, entry.value.id)?;
        Ok(Self {
            entry,
            right,
            judged,
        })
    }

    /// Its index whose entries are at `source` in the table `entries`.
    pub(super) fn index(&self, entries: TableId, source: IndexSource) -> IndexRef {
        IndexRef {
            owner: Arc::clone(&self.entry),
            entries,
            source,
        }
    }

    pub(crate) fn reference(&self) -> TableRef<'_> {
        TableRef {
            name: self.value.name.as_str(),
            schema: &self.value.settings.schema,
            features: Some(&self.value.features),
            right: self.right,
            judged: self.judged,
            is_for_sync: false,
        }
    }
}

impl Deref for OpenTable {
    type Target = TableEntry;

    fn deref(&self) -> &TableEntry {
        &self.entry
    }
}

/// A table that the caller may use, by its name and key attributes. An operation goes to whichever
/// table has the name by then. It is refused if that table has other key attributes, or if policies
/// were judged on another one.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TableRef<'a> {
    name: &'a str,
    schema: &'a KeySchema,
    /// `None` if it was opened without its record.
    features: Option<&'a Features>,
    right: Right,
    judged: Judged,
    /// Whether the caller may write the table although it is a [standby](super::standby).
    is_for_sync: bool,
}

impl<'a> TableRef<'a> {
    pub(crate) fn name(self) -> &'a str {
        self.name
    }

    /// For a request that has shown the id of the table's `sync`.
    pub(crate) fn for_sync(self) -> Self {
        Self {
            is_for_sync: true,
            ..self
        }
    }

    pub(super) fn is_for_sync(self) -> bool {
        self.is_for_sync
    }

    pub(crate) fn check(&self, found: &TableEntry) -> Result<(), Error> {
        // Each operation comes here, and this rules out most names much sooner.
        if may_be_hidden(found.value.name.as_str()) && found.value.is_hidden() {
            if !found.value.is_index() {
                return Err(not_found(&found.value.name));
            }
            let message = format!("{} holds an index: read it through its table", self.name);
            return Err(Error::invalid("table", message));
        }
        self.judged.check(self.name, found.value.id)?;
        if found.value.settings.schema == *self.schema {
            return Ok(());
        }
        Err(other_schema(self.name))
    }

    /// Refuses keys that don't fit an index. The shard does so too, but names no attribute.
    pub(super) fn check_indexes(&self, write: &Write) -> Result<(), Error> {
        let check = |features| ::dynamodb::index::check(write, features);
        let checked = self.features.map_or(Ok(()), check);
        checked.map_err(|error| Error::new(Reason::InvalidRequest, error.message))
    }

    pub(super) fn check_writable(&self) -> Result<(), Error> {
        if self.right >= Right::Write {
            return Ok(());
        }
        let message = format!("table {} was opened only for reading", self.name);
        Err(Error::new(Reason::PermissionDenied, message))
    }
}

impl PermittedTable for TableRef<'_> {
    fn name(&self) -> &str {
        self.name
    }

    fn check(&self, found: &TableEntry) -> Result<(), Error> {
        TableRef::check(self, found)
    }
}

impl Database {
    /// Fails unless the caller has this right, for this table if the operation is about one.
    pub(crate) fn permit(
        &self,
        call: Call<'_>,
        table: Option<&str>,
        right: Right,
    ) -> Result<(), Error> {
        self.check(call, table, |visit| visit.demand(right, table))
    }

    /// The same for a table that may be hidden.
    fn permit_table(&self, call: Call<'_>, table: &Table, right: Right) -> Result<(), Error> {
        let snapshot = self.directory.snapshot();
        let owners = if table.is_index() {
            owners(&snapshot)
        } else {
            Owners::new()
        };
        let (right, name) = needed(table, right, &owners);
        self.permit(call, Some(name.as_str()), right)
    }

    /// Fails while the caller's key is in debt. Only the beginning of an operation checks this.
    pub(crate) fn check_rate(&self, call: Call<'_>, of: Use) -> Result<(), Error> {
        self.check(call, None, |visit| visit.check_rate(of))
    }

    fn check(
        &self,
        call: Call<'_>,
        table: Option<&str>,
        rule: impl FnOnce(&Visit) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let Some(visit) = call.caller.visit() else {
            return Ok(());
        };
        rule(visit).inspect_err(|error| self.count_refusal(visit, table, error.reason))
    }

    /// Opens an available table, for operations on its items.
    pub(crate) async fn open(
        &self,
        call: Call<'_>,
        name: &str,
        right: Right,
    ) -> Result<OpenTable, Error> {
        self.permit(call, Some(name), right)?;
        let find = || self.directory.table_for_data(name, call.deadline);
        let entry = match self.directory.available(name) {
            Some(entry) => entry,
            None => Box::pin(call.retry_until_leader(find)).await?,
        };
        if may_be_hidden(name) {
            self.permit_table(call, &entry.value, right)?;
        }
        OpenTable::new(call, entry, right)
    }

    /// Opens a table whose key attributes the caller knows. The operation looks the table up.
    pub(crate) fn open_as<'a>(
        &self,
        call: Call<'_>,
        name: &'a str,
        schema: &'a KeySchema,
        right: Right,
    ) -> Result<TableRef<'a>, Error> {
        self.permit(call, Some(name), right)?;
        Ok(TableRef {
            name,
            schema,
            features: None,
            right,
            judged: call.caller.judged(name),
            is_for_sync: false,
        })
    }

    /// Opens a table in any state, with its record from ZooKeeper. Also returns why the record may
    /// be outdated.
    pub(crate) async fn open_latest(
        &self,
        call: Call<'_>,
        name: &TableName,
        right: Right,
    ) -> Result<(OpenTable, String), Error> {
        let known = self.directory.snapshot().by_name(name.as_str()).cloned();
        match known {
            Some(entry) => self.permit_table(call, &entry.value, right)?,
            None => self.permit(call, Some(name.as_str()), right)?,
        }
        let (entry, outdated) = describe::find(&self.admin, name, call.deadline).await?;
        self.permit_table(call, &entry.value, right)?;
        Ok((OpenTable::new(call, entry, right)?, outdated))
    }

    /// Opens a table in any state, if this router knows it without asking ZooKeeper.
    pub(crate) fn open_known(
        &self,
        call: Call<'_>,
        name: &str,
        right: Right,
    ) -> Result<Option<OpenTable>, Error> {
        self.permit(call, Some(name), right)?;
        let entry = self.directory.snapshot().by_name(name).cloned();
        let entry = entry.filter(|entry| !entry.value.is_hidden());
        entry
            .map(|entry| OpenTable::new(call, entry, right))
            .transpose()
    }

    /// An open table with the splits that its record does not show yet.
    pub(crate) fn routes(&self, table: &OpenTable) -> Routes {
        self.directory.routes(Arc::clone(&table.entry))
    }

    /// What an operation on this table needs, or one on the whole cluster.
    pub(crate) fn admin(
        &self,
        call: Call<'_>,
        table: Option<&TableName>,
        right: Right,
    ) -> Result<&Admin, Error> {
        self.permit(call, table.map(TableName::as_str), right)?;
        Ok(&self.admin)
    }

    /// The same for an open table, which may be hidden.
    pub(crate) fn admin_of(&self, call: Call<'_>, table: &OpenTable) -> Result<&Admin, Error> {
        self.permit_table(call, &table.value, table.right)?;
        Ok(&self.admin)
    }

    /// The same for deleting a table that may be hidden. An owner protects its index tables.
    pub(crate) async fn admin_to_delete(
        &self,
        call: Call<'_>,
        name: &TableName,
    ) -> Result<&Admin, Error> {
        if !may_be_hidden(name.as_str()) {
            return self.admin(call, Some(name), Right::Admin);
        }
        let (table, _) = self.open_latest(call, name, Right::Admin).await?;
        let owner = owners(&self.directory.snapshot())
            .remove(&table.value.id)
            .cloned();
        if let Some(owner) = owner {
            let (latest, _) = self.open_latest(call, &owner, Right::Admin).await?;
            if latest.value.settings.protected {
                let message = format!(
                    "{name} holds an index of table {owner}, which is protected against deletion: \
                     switch that off with UpdateTable, or with `minidynamo update-table \
                     --deletion-protection off`"
                );
                return Err(Error::invalid("name", message).with("table", name));
            }
        }
        Ok(&self.admin)
    }

    /// Checks nothing. It is for the router's own work, which may administer every table, and for
    /// later steps of a call whose right is checked already.
    pub(crate) fn own_admin(&self) -> &Admin {
        &self.admin
    }

    /// A page of tables, without those that the caller may not read.
    pub(crate) async fn list_tables(
        &self,
        call: Call<'_>,
        after: &str,
        limit: usize,
    ) -> Result<TablePage, Error> {
        let admin = self.admin(call, None, Right::Read)?;
        let limit = limit.min(MAX_LIST_PAGE);
        let mut page = list::list(admin, after, limit, call.deadline).await?;
        self.keep_readable(call, &mut page);
        let mut held = std::mem::take(&mut page.held);
        // The name that ends the page must not be that of another client's table.
        while let Some(hidden) = page.next.take_if(|name| {
            page.tables
                .last()
                .is_none_or(|last| last.value.name != *name)
        }) {
            if let Some(last) = page.tables.last() {
                page.next = Some(last.value.name.clone());
            } else {
                page = list::list(admin, hidden.as_str(), MAX_LIST_PAGE, call.deadline).await?;
                held.retain(|name| *name <= hidden);
                held.append(&mut page.held);
                self.keep_readable(call, &mut page);
                if let Some(last) = limit.checked_sub(1).filter(|_| page.tables.len() > limit) {
                    page.tables.truncate(limit);
                    page.next = Some(page.tables[last].value.name.clone());
                }
            }
        }
        held.retain(|name| {
            !page.ends_before(name) && call.caller.allows(Right::Read, Some(name.as_str()))
        });
        Ok(TablePage { held, ..page })
    }

    fn keep_readable(&self, call: Call<'_>, page: &mut TablePage) {
        let snapshot = self.directory.snapshot();
        let owners = owners(&snapshot);
        page.tables.retain(|entry| {
            let (right, name) = needed(&entry.value, Right::Read, &owners);
            call.caller.allows(right, Some(name.as_str()))
        });
    }
}

/// The owner of each index table. An index table's name does not tell: names may have dots, and long
/// ones are cut off.
type Owners<'a> = BTreeMap<TableId, &'a TableName>;

pub(super) fn owners(snapshot: &Snapshot) -> Owners<'_> {
    let mut owners = Owners::new();
    for table in snapshot.tables().map(|entry| &entry.value) {
        owners.extend(
            table
                .features
                .index_tables()
                .map(|(id, _)| (id, &table.name)),
        );
    }
    owners
}

/// The right that a key needs to use a table with `right`, and for which name.
pub(super) fn needed<'a>(
    table: &'a Table,
    right: Right,
    owners: &Owners<'a>,
) -> (Right, &'a TableName) {
    match owners.get(&table.id) {
        Some(owner) => (right, owner),
        None if table.is_hidden() => (Right::Operator, &table.name),
        None => (right, &table.name),
    }
}

/// Each hidden table has a dot in its name, and its id at the end.
pub(super) fn may_be_hidden(name: &str) -> bool {
    let end = name
        .rsplit_once('.')
        .and_then(|(_, end)| end.split_once('-'));
    end.is_some_and(|(_, id)| id.parse::<TableId>().is_ok())
}

/// The error for plain values in a table with other key attributes.
fn other_schema(table: &str) -> Error {
    let message = format!(
        "table {table} has items with attributes, not plain values: use DynamoDB's protocol, or \
         create another table"
    );
    Error::invalid("table", message).with("table", table)
}
