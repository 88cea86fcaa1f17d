//! Marks complete index tables, so that each replica knows whether it has the whole backfill.
//!
//! An index serves once the *leaders* of its index table have all items. A follower may still lack
//! them. So the controller then gives the index table a version of its features, which are empty.
//! That entry, the *mark*, follows the backfill in the log of each shard.
//!
//! A replica without the mark turns an eventual read into a consistent one. So an index can be read
//! before it is marked, and the creation of a table does not wait for marks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api::Error;
use futures::{StreamExt as _, stream};
use model::{CollectTree as _, TableState};
use tokio::time::sleep;

use super::features::{AT_ONCE, configure, soon};
use crate::core::database::Database;
use crate::core::directory::{Snapshot, TableEntry};
use crate::core::session::Session;
use crate::core::tables::settings;

/// The pause between two checks.
const PAUSE: Duration = Duration::from_secs(1);
/// The version of a marked index table's features. It is the same each time, in case ZooKeeper
/// loses it.
pub(super) const MARKED: u64 = 1;

/// Runs until it is dropped.
pub(super) async fn run(database: &Database, session: &Session) {
    let mut waits = database.own_admin().reports.waits();
    loop {
        sleep(PAUSE).await;
        let entries = unmarked(&database.directory.snapshot());
        let mut work = Vec::new();
        for entry in entries {
            work.push(async move {
                let reason = mark(database, session, &entry).await.err()?.message;
                Some((
                    format!("The completion of index table {}", entry.value.name),
                    reason,
                ))
            });
        }
        let failed: Vec<_> = stream::iter(work).buffer_unordered(AT_ONCE).collect().await;
        waits.set(failed.into_iter().flatten());
    }
}

/// The index tables that serve, and whose shards may lack the mark.
fn unmarked(snapshot: &Snapshot) -> Vec<Arc<TableEntry>> {
    let indexes = snapshot.tables().flat_map(|it| &it.value.features.global);
    let serving: BTreeSet<_> = indexes.filter_map(|index| index.serving).collect_tree();
    serving
        .into_iter()
        .filter_map(|id| snapshot.by_id(id))
        .filter(|it| it.value.state == TableState::Available && it.value.configured < MARKED)
        .cloned()
        .collect()
}

async fn mark(database: &Database, session: &Session, entry: &TableEntry) -> Result<(), Error> {
    if entry.value.features.version >= MARKED {
        return configure(database, session, entry).await;
    }
    let mut next = entry.value.clone();
    next.features.version = MARKED;
    match settings::change(database.own_admin(), entry, next, soon()).await? {
        Some(recorded) => configure(database, session, &recorded).await,
        None => Ok(()),
    }
}
