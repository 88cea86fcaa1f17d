//! Keeps one table's error from ending a run of all tables.
//!
//! The run *parks* that table: it stops following it, shows it as failed, and marks its copy as not
//! whole. The positions and the records stay, so the next run tries again.

use crate::directory::Folder;
use crate::lease::Lease;
use crate::shared::Shared;
use crate::state::{Stage, State};
use crate::{Error, Phase, Progress, intake};

/// Whether the other tables go on after this error. The keys, the directory and a promotion concern
/// all of them.
pub(crate) fn spares_others(shared: &Shared, error: &Error) -> bool {
    use Error::{Missed, NoTable, Refused, Unfit};
    let is_of_one_table = matches!(error, Missed(_) | NoTable(_) | Refused { .. } | Unfit(_));
    shared.context.tables.is_empty() && is_of_one_table
}

/// The error's text, with the repair that leaves the other tables alone.
pub(crate) fn explain(name: &str, error: &Error) -> String {
    let flag = format!("--repair {name}");
    error.to_string().replace("--copy-again", &flag)
}

/// Parks a table for the rest of the run.
pub(crate) fn park(shared: &Shared, name: &str, error: Error) {
    shared.context.watcher.warn(&format!(
        "{name} has failed, and the other tables go on: {}",
        explain(name, &error)
    ));
    shared.parked.lock().insert(name.to_owned(), error);
}

/// Tells the watcher and a later promotion that nothing follows a table. Waits for the target.
pub(crate) async fn mark(
    shared: &Shared,
    folder: &Folder,
    lease: Option<&Lease>,
) -> Result<(), Error> {
    let state = State::read(folder)?;
    let end = match state.stage {
        Stage::Starting => 0,
        _ => intake::end(folder)?,
    };
    let progress = Progress {
        phase: Phase::Failed,
        scanned: state.scan.items,
        waiting_bytes: end.saturating_sub(state.applied),
        refused: state.refused.len() as u64,
        ..Progress::default()
    };
    shared.context.watcher.progress(&state.table, &progress);
    if let Some(lease) = lease.filter(|_| !mutant!(SyncParkedCountsAsWhole)) {
        match lease.set_whole(false).await {
            // Without the lease, no promotion takes the copy for this directory's.
            Ok(()) | Err(Error::Replaced(_)) => {}
            Err(error) => shared.context.watcher.warn(&format!(
                "{}: --promote may take this copy for whole, because {error}",
                state.table
            )),
        }
    }
    Ok(())
}
