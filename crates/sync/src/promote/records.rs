//! Brings the records of a directory to the target, before a promotion shuts that directory out.
//!
//! A `sync` that still runs has the directory's lock, and applies the records itself. Files are
//! replaced atomically, so the promotion can watch that without the lock.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::join_all;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::directory::{Directory, Folder};
use crate::shared::Shared;
use crate::side::Side;
use crate::state::{Stage, State};
use crate::tables::{self, Pair};
use crate::{Error, Fault, Options, Server, backlog, intake};

const POLL: Duration = Duration::from_millis(200);
/// It gives up if no round begins or ends for so long. That leaves time to repeat a lost request.
const STALL_TIMEOUT: Duration = Duration::from_secs(45);

/// A table whose target lacks the records before `end`.
struct Waiting {
    pair: Pair,
    folder: Folder,
    end: u64,
}

/// Returns once the target has the records that were stored before the call. `owners` are the ids of
/// the directories that write the promotion's tables.
pub(super) async fn apply(
    target: &Side,
    path: &Path,
    owners: &BTreeSet<String>,
) -> Result<(), Error> {
    let directory = Directory::inspect(path, target.context().offload)?;
    if !owners.is_empty() && !owners.contains(directory.id()) {
        return Err(Error::Unfit(format!(
            "{} belongs to another sync than the tables in {target}: check --state",
            path.display()
        )));
    }
    if owners.len() > 1 {
        target.context().watcher.warn(&format!(
            "another sync than that of {} writes some of the tables, and any records that it has \
             stored are lost",
            path.display()
        ));
    }
    // With the lock, nobody adds a record after the next step.
    let is_locked = directory.try_lock()?;
    let waiting = waiting(target, &directory).await?;
    let work = async {
        if is_locked || !is_applied_by_another(target, &directory, &waiting).await? {
            apply_all(target, &waiting).await?;
        }
        Ok(())
    };
    tokio::select! {
        biased;
        applied = work => applied,
        stalled = stall(&waiting) => {
            stalled?;
            Err(Error::Failed(format!(
                "no record of {} has reached {target} for {STALL_TIMEOUT:?}: check the target, stop \
                 any sync that uses the directory, and try again",
                path.display()
            )))
        }
    }
}

/// The tables of the command whose records wait, and can still be applied.
async fn waiting(target: &Side, directory: &Directory) -> Result<Vec<Waiting>, Error> {
    let (context, mut all) = (target.context(), Vec::new());
    for folder in directory.tables()? {
        let state = State::read(&folder)?;
        let name = &state.table;
        // An unfinished scan could not be continued after its records.
        if !context.includes(name) || state.stage < Stage::Completing {
            continue;
        }
        let end = intake::end(&folder)?;
        if state.applied >= end {
            continue;
        }
        let pair = tables::open_target(target, name, directory.id(), &state.identities).await?;
        let Some(pair) = pair else { continue };
        match pair.lease.hold().await {
            Ok(()) => all.push(Waiting { pair, folder, end }),
            Err(Error::Replaced(_)) => context.watcher.warn(&format!(
                "{name}: {} bytes of stored records stay unapplied, because the table was \
                 promoted or taken over without them",
                end - state.applied
            )),
            Err(error) => return Err(error),
        }
    }
    Ok(all)
}

/// Waits for the `sync` that has the lock. Returns false if it ends first: then the caller has the
/// lock.
async fn is_applied_by_another(
    target: &Side,
    directory: &Directory,
    waiting: &[Waiting],
) -> Result<bool, Error> {
    if !waiting.is_empty() {
        let text = "waiting until the running sync has applied its stored records; if you stop \
                    it, this command applies them";
        target.context().watcher.say(text);
    }
    for table in waiting {
        while State::read(&table.folder)?.applied < table.end {
            sleep(POLL).await;
            if directory.try_lock()? {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// One table's error does not keep the records of the others from the target.
async fn apply_all(target: &Side, waiting: &[Waiting]) -> Result<(), Error> {
    let source = Side::source(Arc::new(NoSource), target.context(), false);
    let stop = CancellationToken::new();
    let shared = Shared::new(source, target.clone(), Options::default(), stop);
    let all = waiting
        .iter()
        .map(|it| backlog::finish(&shared, &it.pair, it.folder.clone()));
    join_all(all).await.into_iter().collect()
}

/// Returns once no table has made progress for [`STALL_TIMEOUT`].
async fn stall(waiting: &[Waiting]) -> Result<(), Error> {
    let (mut last, mut changed) = (Vec::new(), Instant::now());
    while changed.elapsed() < STALL_TIMEOUT {
        sleep(POLL).await;
        let mut present = Vec::new();
        for table in waiting {
            let state = State::read(&table.folder)?;
            present.push((state.applied, state.in_flight));
        }
        if present != last {
            (last, changed) = (present, Instant::now());
        }
    }
    Ok(())
}

/// A promotion works without the source.
struct NoSource;

impl fmt::Display for NoSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("--from")
    }
}

#[async_trait]
impl Server for NoSource {
    async fn call(&self, _: &'static str, _: Bytes) -> Result<Bytes, Fault> {
        Err(Fault::Denied("--promote does not use it".to_owned()))
    }
}
