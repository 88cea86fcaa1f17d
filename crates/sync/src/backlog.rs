//! Applies the records that an earlier run has left, while the source is gone.
//!
//! A table can't be opened without its source, but the directory may have the only copy of them.

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use locks::Mutex;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::directory::Folder;
use crate::shared::{Job, Shared};
use crate::state::{Stage, Store};
use crate::tables::{self, Pair};
use crate::{Error, Progress, apply, follow, intake};

/// If the table opens in this time, its own task applies the records.
const PATIENCE: Duration = Duration::from_secs(2);

/// Ends when no record can be applied, the table is among those that `are_open`, or the run is stopped.
pub(crate) async fn run(
    shared: &Arc<Shared>,
    id: &str,
    folder: Folder,
    are_open: &CancellationToken,
) -> Result<(), Error> {
    let context = &shared.context;
    let mut store = Store::load(folder, &context.clock)?;
    let (name, known) = (store.state.table.clone(), store.state.identities.clone());
    if !context.includes(&name) {
        return Ok(());
    }
    let mut progress = Progress::default();
    if shared.options.copies_again(&name) || store.state.stage < Stage::Completing {
        context.watcher.progress(&name, &progress);
        return Ok(());
    }
    let (records, _) = intake::load(&store)?;
    progress.waiting_bytes = records.end().saturating_sub(store.state.applied);
    context.watcher.progress(&name, &progress);
    if progress.waiting_bytes == 0 {
        return Ok(());
    }
    let mut interruption = pin!(shared.stop.run_until_cancelled(async {
        are_open.cancelled().await;
        if !shared.running.lock().contains_key(&name) {
            pending::<()>().await;
        }
    }));
    let opening = async {
        sleep(PATIENCE).await;
        tables::open_target(&shared.target, &name, id, &known).await
    };
    let pair = tokio::select! {
        biased;
        _ = &mut interruption => None,
        pair = opening => pair?,
    };
    let Some(pair) = pair else { return Ok(()) };
    let job = Job::new(shared, &pair, &store.state);
    job.status.lock().stored.end = records.end();
    job.say("applies its waiting records without the source");
    let records = Mutex::new(records);
    let closing = async {
        interruption.await;
        job.writer.close().await
    };
    let (ended, is_answered) = tokio::select! {
        biased;
        is_answered = closing => (Ok(()), is_answered),
        ended = apply::without_source(&job, &mut store, &records) => (ended, job.writer.close().await),
    };
    follow::note_gaps(&job, ended.as_ref().err()).await;
    ended.and(store.close(&job.writer, is_answered, &records))
}

/// Applies all that the records say without the source, because a promotion follows.
pub(crate) async fn finish(shared: &Arc<Shared>, pair: &Pair, folder: Folder) -> Result<(), Error> {
    let mut store = Store::load(folder, &shared.context.clock)?;
    let (records, _) = intake::load(&store)?;
    let job = Job::new(shared, pair, &store.state);
    job.status.lock().stored.end = records.end();
    job.say("applies its stored records");
    let records = Mutex::new(records);
    let skipped = apply::all_without_source(&job, &mut store, &records).await;
    let is_answered = job.writer.close().await;
    follow::note_gaps(&job, skipped.as_ref().err()).await;
    if let Ok(count @ 1..) = skipped {
        shared.context.watcher.warn(&format!(
            "{}: the stream has no new images, so only the source has the items of {count} of the \
             stored records",
            pair.name
        ));
    }
    skipped.and(store.close(&job.writer, is_answered, &records))
}
