//! Lists tables from the coordination store. If that can't be reached, lists those in the directory
//! and says so.

use std::sync::Arc;

use api::{Error, Reason};
use model::TableName;
use model::limits::MAX_LIST_PAGE;
use tokio::time::{Instant, timeout_at};

use crate::core::admin::Admin;
use crate::core::directory::lost::is_internal;
use crate::core::directory::{Snapshot, TableEntry, read, unavailable};
use crate::core::session::Session;

/// A page of tables, sorted by name.
pub(crate) struct TablePage {
    pub(crate) tables: Vec<Arc<TableEntry>>,
    /// The name after which the next page starts. `None` at the end.
    pub(crate) next: Option<TableName>,
    /// Why the page may be outdated, or empty.
    pub(crate) outdated: String,
    /// The names in the page's range that are held, or whose record is damaged. They are sorted.
    pub(crate) held: Vec<TableName>,
}

impl TablePage {
    /// Whether a name belongs to a later page.
    pub(crate) fn ends_before(&self, name: &TableName) -> bool {
        self.next.as_ref().is_some_and(|next| next < name)
    }
}

/// Lists up to `limit` tables, and at most [`MAX_LIST_PAGE`], whose names follow `after`.
pub(crate) async fn list(
    admin: &Admin,
    after: &str,
    limit: usize,
    deadline: Instant,
) -> Result<TablePage, Error> {
    let limit = limit.min(MAX_LIST_PAGE);
    match page(admin, after, limit, deadline).await {
        Ok(page) => with_lost_tables(admin, page, after, limit, deadline).await,
        // Only ZooKeeper knows the names of damaged tables.
        Err(error) if !admin.directory.snapshot().damaged.is_empty() => Err(error),
        Err(error) => {
            let (snapshot, reason) = admin.directory.remembered(error)?;
            let mut page = remembered_page(&snapshot, after, limit, reason);
            admin.directory.await_census(Instant::now()).await?;
            let mut held = admin.directory.possible_names();
            held.retain(|it| snapshot.by_name(it.as_str()).is_none());
            held.retain(|it| it.as_str() > after && !page.ends_before(it));
            page.held.extend(held);
            Ok(page)
        }
    }
}

/// Adds the names that are held, and the tables that have returned since the page was read.
async fn with_lost_tables(
    admin: &Admin,
    mut page: TablePage,
    after: &str,
    limit: usize,
    deadline: Instant,
) -> Result<TablePage, Error> {
    admin.directory.await_census(deadline).await?;
    let deadline = admin.store_deadline(deadline);
    for name in admin.directory.possible_names() {
        if name.as_str() <= after || page.ends_before(&name) || page.held.contains(&name) {
            continue;
        }
        let Err(position) = page.tables.binary_search_by(|it| it.value.name.cmp(&name)) else {
            continue;
        };
        match admin.directory.confirm_absent(&name, deadline).await {
            Ok(Some(entry)) => page.tables.insert(position, entry),
            Err(error) if error.reason == Reason::CoordinationUnavailable => page.held.push(name),
            // A damaged record must not hide the others.
            Ok(None) | Err(_) => {}
        }
    }
    page.held.sort_unstable();
    if page.tables.len() > limit {
        page.tables.truncate(limit);
        page.next = page.tables.last().map(|it| it.value.name.clone());
    }
    Ok(page)
}

async fn page(
    admin: &Admin,
    after: &str,
    limit: usize,
    deadline: Instant,
) -> Result<TablePage, Error> {
    let session = admin.sessions.connected()?;
    let read = read_page(admin, &session, after, limit);
    match timeout_at(admin.store_deadline(deadline), read).await {
        Ok(page) => page.map_err(unavailable),
        Err(_) => Err(unavailable("it did not answer in time")),
    }
}

fn remembered_page(snapshot: &Snapshot, after: &str, limit: usize, outdated: String) -> TablePage {
    let tables = snapshot.tables().cloned();
    let mut tables: Vec<_> = tables
        .filter(|table| table.value.name.as_str() > after)
        .collect();
    tables.sort_unstable_by(|a, b| a.value.name.cmp(&b.value.name));
    let more = tables.len() > limit;
    tables.truncate(limit);
    let last = tables.last().filter(|_| more);
    TablePage {
        next: last.map(|table| table.value.name.clone()),
        tables,
        outdated,
        held: Vec::new(),
    }
}

async fn read_page(
    admin: &Admin,
    session: &Session,
    after: &str,
    limit: usize,
) -> Result<TablePage, coordination::registry::Error> {
    let store = &*session.store;
    read::sync(store).await?;
    let names: Vec<TableName> = read::names(store)
        .await?
        .into_iter()
        .filter(|name| name.as_str() > after)
        .collect();
    let more = names.len() > limit;
    let page: Vec<TableName> = names.into_iter().take(limit).collect();
    let next = page.last().filter(|_| more).cloned();
    let known = admin.directory.snapshot();
    let (tables, mut damaged) = read::tables_of(store, page, &known).await?;
    damaged.retain(|name| !known.damaged.iter().any(|&id| is_internal(name, id)));
    Ok(TablePage {
        tables,
        next,
        outdated: String::new(),
        held: damaged,
    })
}
