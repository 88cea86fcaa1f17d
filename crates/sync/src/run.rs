//! A run: it opens the directory and the tables, and gives each table a task.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::apply::ALL_ROUND_BYTES;
use crate::catalog::{self, Catalog, Opened, has_left, takes_new_tables, warn_deleted};
use crate::directory::Directory;
use crate::lease::LAST_TAG_TIMEOUT;
use crate::limits::Memory;
use crate::shared::{Shared, joined};
use crate::side::Side;
use crate::state::Store;
use crate::stream::Limits;
use crate::write::ALL_REQUEST_BYTES;
use crate::{Context, Error, Options, Server, follow};

/// Why a run has ended without an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ended {
    /// The caller has stopped it.
    Stopped,
    /// The target has every write from before the start.
    CaughtUp,
}

/// Copies the tables and follows their streams, or continues to. An error of one table ends all.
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
    let shared = Arc::new(Shared {
        source: Side::source(source, context, !known.is_empty()),
        target: Side::target(target, context, !known.is_empty()),
        context: context.clone(),
        options: options.clone(),
        stop: stop.child_token(),
        streams: Limits::default(),
        rounds: Memory::new(ALL_ROUND_BYTES),
        requests: Arc::new(Memory::new(ALL_REQUEST_BYTES)),
        running: Mutex::default(),
    });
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
            }
            Some(table) = found.recv() => drop(tasks.spawn(run_table(Arc::clone(shared), table))),
            failed = &mut discovery, if takes_new_tables(shared) => match failed? {},
        }
    }
    Ok(Ended::CaughtUp)
}

async fn run_table(shared: Arc<Shared>, (pair, folder): Opened) -> Result<Ended, Error> {
    let store = Store::load(folder, &shared.context.clock)?;
    match Box::pin(follow::table(&shared, &pair, store)).await {
        Err(error) if has_left(&shared, &pair.name, &error).await => {
            let _ = timeout(LAST_TAG_TIMEOUT, pair.lease.set_deleted()).await;
            warn_deleted(&shared, &pair.name);
            shared.running.lock().remove(&pair.name);
            Ok(Ended::CaughtUp)
        }
        ended => ended,
    }
}
