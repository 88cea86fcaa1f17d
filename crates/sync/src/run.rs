//! A run: it opens the directory and the tables, and gives each table a task.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::catalog::{self, Catalog, Opened, has_left, takes_new_tables, warn_deleted};
use crate::directory::Directory;
use crate::lease::LAST_TAG_TIMEOUT;
use crate::shared::{Shared, joined};
use crate::side::Side;
use crate::state::{State, Store};
use crate::{Context, Error, Options, Server, follow, park};

const WATCH_PAUSE: Duration = Duration::from_millis(500);

/// Why a run has ended without an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ended {
    /// The caller has stopped it.
    Stopped,
    /// The target has every write from before the start.
    CaughtUp,
}

/// Copies the tables and follows their streams, or continues to.
///
/// An error of a named table ends all. A run of all tables goes on without the one that has failed,
/// and returns its error once no other table has work.
///
/// After `stop`, it waits a few seconds for the writes under way. Dropping the future is as safe as
/// a kill.
pub async fn run(
    source: Arc<dyn Server>,
    target: Arc<dyn Server>,
    context: &Context,
    options: &Options,
    stop: CancellationToken,
) -> Result<Ended, Error> {
    let directory = Directory::open(&options.state, context.offload).await?;
    let mut known = BTreeMap::new();
    for folder in directory.tables()? {
        let state = Store::load(folder.clone(), &context.clock)?.state;
        known.insert(state.table, folder);
    }
    let shared = Shared::new(
        Side::source(source, context, !known.is_empty()),
        Side::target(target, context, !known.is_empty()),
        options.clone(),
        stop.child_token(),
    );
    let mut catalog = Catalog::new(&shared, directory, known);
    let Some(opened) = catalog::start(&shared, &mut catalog).await? else {
        return Ok(Ended::Stopped);
    };
    let mut tasks = JoinSet::new();
    let mut ended = supervise(&shared, catalog, opened, &mut tasks).await;
    shared.stop.cancel();
    while let Some(result) = tasks.join_next().await {
        ended = ended.and_then(|ended| joined(result).map(|_| ended));
    }
    ended
}

/// Runs the tables until all have caught up, one fails, or the run is stopped.
async fn supervise(
    shared: &Arc<Shared>,
    catalog: Catalog,
    opened: Vec<Opened>,
    tasks: &mut JoinSet<Result<Ended, Error>>,
) -> Result<Ended, Error> {
    let until_caught_up = shared.options.until_caught_up;
    let (sender, mut found) = mpsc::channel(1);
    let mut discovery = Box::pin(catalog.discover(sender));
    let mut watching = pin!(watch_copies(shared));
    for table in opened {
        tasks.spawn(run_table(Arc::clone(shared), table));
    }
    while !(until_caught_up && tasks.is_empty()) {
        tokio::select! {
            biased;
            () = shared.stop.cancelled() => return Ok(Ended::Stopped),
            Some(result) = tasks.join_next() => {
                if joined(result)? == Ended::Stopped {
                    return Ok(Ended::Stopped);
                }
                if tasks.is_empty() && let Some(error) = shared.parked.lock().values().next() {
                    return Err(error.clone());
                }
            }
            Some(table) = found.recv() => drop(tasks.spawn(run_table(Arc::clone(shared), table))),
            failed = &mut discovery, if takes_new_tables(shared) => match failed? {},
            failed = &mut watching, if takes_new_tables(shared) => match failed? {},
        }
    }
    Ok(Ended::CaughtUp)
}

/// A running table notices a promotion. This notices it after the last table has left.
async fn watch_copies(shared: &Shared) -> Result<Infallible, Error> {
    loop {
        sleep(WATCH_PAUSE).await;
        if shared.running.lock().is_empty() {
            shared.hold_any_lease().await?;
        }
    }
}

/// A table that leaves the run counts as caught up, because nothing is left to wait for.
async fn run_table(shared: Arc<Shared>, (pair, folder): Opened) -> Result<Ended, Error> {
    let store = Store::load(folder.clone(), &shared.context.clock)?;
    let name = &pair.name;
    match Box::pin(follow::table(&shared, &pair, store)).await {
        Err(error) if has_left(&shared, name, &error).await => {
            let _ = timeout(LAST_TAG_TIMEOUT, pair.lease.set_deleted()).await;
            warn_deleted(&shared, name);
            shared.retire(name);
            Ok(Ended::CaughtUp)
        }
        Err(error) if park::spares_others(&shared, &error) && shared.running.lock().len() > 1 => {
            park::park(&shared, name, error);
            shared.retire(name);
            let noted = State::note_failure(&folder);
            let marking = park::mark(&shared, &folder, Some(&pair.lease));
            shared.stop.run_until_cancelled(marking).await.transpose()?;
            noted.map(|()| Ended::CaughtUp)
        }
        ended => ended,
    }
}
