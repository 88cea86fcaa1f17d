//! Finds the tables that ZooKeeper has [lost](crate::core::directory::lost), and frees their names
//! for an operator. Each router does this for itself, so that it depends on no controller.

mod canvass;
mod check;

use std::convert::Infallible;

use api::{Error, Reason};
use coordination::{Coordination, registry};
use model::{TableId, TableName};
use tokio::time::{Instant, timeout_at};
use tracing::warn;

use crate::core::admin::Admin;
use crate::core::directory::{read, unavailable};

/// Runs during one session.
pub(crate) async fn run(admin: &Admin, store: &dyn Coordination) -> Infallible {
    let mut lost = admin.directory.lost.subscribe();
    // Can't fail: the directory owns the sender.
    let _ = lost.wait_for(|it| it.census.has_begun()).await;
    tokio::select! {
        biased;
        never = check::run(admin, store) => never,
        never = canvass::run(admin, store) => never,
    }
}

/// Lets other tables take a held name. Returns the tables for which it was held.
pub(crate) async fn free(
    admin: &Admin,
    name: &TableName,
    deadline: Instant,
) -> Result<Vec<TableId>, Error> {
    let session = admin.sessions.connected()?;
    let freed = mark_freed(admin, &*session.store, name);
    let freed = match timeout_at(deadline, freed).await {
        Ok(Ok(freed)) => freed,
        Ok(Err(error)) if error.outcome_unknown() => return Err(Error::outcome_unknown(error)),
        Ok(Err(error)) => return Err(unavailable(error)),
        Err(_) => return Err(Error::outcome_unknown("ZooKeeper did not answer in time")),
    };
    if !freed.is_empty() {
        return Ok(freed);
    }
    let message = match admin.directory.look_up(name.clone(), deadline).await? {
        Some(_) => format!("the name {name} is not held: its table exists"),
        None => format!("the name {name} is not held: status shows the held names"),
    };
    Err(Error::new(Reason::ConditionFailed, message).with("table", name))
}

async fn mark_freed(
    admin: &Admin,
    store: &dyn Coordination,
    name: &TableName,
) -> Result<Vec<TableId>, registry::Error> {
    read::sync(store).await?;
    check::read_records(admin, store).await?;
    let mut tables = admin.directory.lost.borrow().tables.clone();
    tables.retain(|_, table| table.record.name == *name);
    for (&id, table) in &mut tables {
        table.record.freed = true;
        registry::write_held(store, id, &table.record).await?;
        warn!(table = %name, %id, "an operator has freed the name of a lost table");
    }
    check::read_records(admin, store).await?;
    Ok(tables.into_keys().collect())
}

/// What `status` says about these held names, and about unknown ones.
pub(crate) fn notices(admin: &Admin, held: &[TableName]) -> Vec<String> {
    let notice = |name| {
        format!(
            "The name {name} is held: ZooKeeper has lost its table, which may return. Start its data \
             nodes, or run free-name if they are gone for good."
        )
    };
    let mut notices: Vec<_> = held.iter().map(notice).collect();
    let is_complete = admin.directory.lost.borrow().is_complete();
    if !is_complete {
        let seconds = admin.options.timing.census_timeout.as_secs();
        notices.push(format!(
            "Requests for unknown tables fail for up to {seconds} s, while the data nodes report their tables."
        ));
    }
    notices
}
