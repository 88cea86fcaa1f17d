//! Stands for an idle copy of the cluster with the same backup store. It is level with the store, so
//! no position gives it away. But the time that it resolves lacks the original's writes.

use std::sync::Arc;
use std::time::Duration;

use backup::{Header, Repository, Store};
use locks::Mutex;
use model::{ArchiveId, RoundId, Timestamp};
use tokio::time::sleep;

use super::{Calls, ONE_HISTORY, SharedJournal, Violation};
use crate::true_time::TrueTime;

/// The cluster has this long to leave the folder.
const PATIENCE: Duration = Duration::from_secs(8);
/// The folder is then watched for longer than a recovery period.
const WATCHED: Duration = Duration::from_secs(15);

pub struct Twin {
    pub(super) files: Arc<dyn Store>,
    pub(super) repository: Repository,
    pub(super) journal: SharedJournal,
    pub(super) calls: Arc<Mutex<Calls>>,
    pub(super) time: TrueTime,
}

impl Twin {
    /// Runs one round for the archive that `chance` selects, and checks what the cluster does.
    pub async fn run(self, chance: u64) -> Result<(), Violation> {
        let wrong = |what: String| Err((ONE_HISTORY, what));
        let Some(id) = self.round(chance).await else {
            return wrong("no archive has a file that names its round".to_owned());
        };
        sleep(PATIENCE).await;
        if self
            .journal
            .lock()
            .continuous
            .contains(&(id.table, id.number))
        {
            return wrong(format!("the cluster still writes {id}"));
        }
        let folder = id.cluster.to_string();
        let left = self.files.list(&folder, "").await;
        sleep(WATCHED).await;
        if self.files.list(&folder, "").await != left {
            return wrong(format!("the cluster has changed files in {folder}"));
        }
        Ok(())
    }

    async fn round(&self, chance: u64) -> Option<ArchiveId> {
        let mut ids = self.repository.archives(|_, _| true).await.ok()?;
        ids.retain(|id| {
            self.journal
                .lock()
                .continuous
                .contains(&(id.table, id.number))
        });
        let folder = self
            .repository
            .folder(*ids.get((chance as usize).checked_rem(ids.len())?)?);
        let (name, _) = folder.change_files(0).await.ok()?.pop()?;
        let last = folder.read_header(&name).await.ok()?;
        let (mut origin, now) = (last.origin?, self.time.wall_millis());
        origin.round = RoundId {
            number: now,
            writer: 0,
        };
        origin.follows.insert(origin.round);
        let header = Header {
            before: last.after.clone(),
            resolved: Some(Timestamp::end_of_millis(now)),
            origin: Some(origin),
            ..last
        };
        self.calls.lock().forked = Some(folder.id);
        folder
            .write_changes(name.number + 1, header, Vec::new())
            .await
            .ok()?;
        Some(folder.id)
    }
}
