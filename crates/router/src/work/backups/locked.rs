//! Counts this cluster's backups and histories that need a locked file, before a restore meets them.
//!
//! Each router counts for itself, because its keys and its `accept_plain_until` decide. It looks after
//! each change of the keys. A cluster without a record of its keys makes no request. It has no count
//! either, because ZooKeeper may have lost that record.

use std::collections::BTreeMap;

use backup::{Encryption, Folder};
use futures::future::try_join_all;
use model::ArchiveId;
use tokio::time::{Instant, sleep};

use super::describe::{self, State};
use super::{BackupAdmin, Error, continuous, own_cluster, repository};

/// How many archives are read at a time.
const AT_ONCE: usize = 4;

/// What the router remembers between two looks.
#[derive(Default)]
struct Census {
    /// The keys and rules of the last look.
    encryption: Encryption,
    /// The complete backups on demand, each with its locked file. Their files don't change.
    backups: BTreeMap<ArchiveId, Option<backup::Error>>,
}

/// What one archive needs.
struct Verdict {
    lock: Option<backup::Error>,
    /// It holds until the keys change.
    is_final: bool,
}

/// Runs until it is dropped.
pub(crate) async fn run(admin: &BackupAdmin) {
    if admin.options.backup_store.is_none() {
        return std::future::pending().await;
    }
    let timing = &admin.options.timing.backups;
    let mut keys = admin.options.backup_keys.changes();
    let mut active_key = admin.backup_key.changes();
    let mut census = Census::default();
    let mut notice = admin.reports.waits();
    let failure = admin.reports.on("The count of locked backups".to_owned());
    let gauge = &admin.reports.locked_backups;
    let mut rereads_at = Instant::now();
    let mut pause = timing.check_every;
    loop {
        tokio::select! {
            biased;
            Ok(()) = keys.changed() => {}
            Ok(()) = active_key.changed() => {}
            () = sleep(pause) => {}
        }
        if admin.backup_key.record().is_none() || admin.backups.mark.path().is_none() {
            *gauge.lock() = None;
            pause = timing.round_every;
            continue;
        }
        if Instant::now() >= rereads_at {
            // An operator may have put a file back.
            census.backups.retain(|_, lock| lock.is_none());
            rereads_at = Instant::now() + timing.collect_every;
        }
        let found = census.look(admin).await;
        failure.trouble(found.as_ref().err().map(ToString::to_string));
        pause = match &found {
            Ok(locks) if locks.is_empty() => timing.collect_every,
            _ => timing.round_every,
        };
        *gauge.lock() = found.as_ref().ok().map(Vec::len);
        if let Ok(locks) = found {
            notice.set(described(&locks));
        }
    }
}

/// The subject and the reason of the notice.
fn described(locks: &[backup::Error]) -> Option<(String, String)> {
    let subject = match locks.len() {
        1 => "Access to 1 locked backup or history".to_owned(),
        many => format!("Access to {many} locked backups or histories"),
    };
    let newest = locks.last()?;
    let reason = format!("see `minidynamo backup list`. For this router, {newest}");
    Some((subject, reason))
}

impl Census {
    /// Returns one error for each archive that needs a locked file, oldest first.
    async fn look(&mut self, admin: &BackupAdmin) -> Result<Vec<backup::Error>, Error> {
        let (repository, own) = (repository(admin)?, own_cluster(admin)?);
        if self.encryption != *repository.encryption() {
            self.encryption = repository.encryption().clone();
            self.backups.clear();
        }
        let ids = repository.archives(|cluster, _| cluster == own).await?;
        self.backups.retain(|id, _| ids.binary_search(id).is_ok());
        let mut locks = Vec::new();
        for some in ids.chunks(AT_ONCE) {
            let verdicts = some
                .iter()
                .map(|id| self.judge(admin, repository.folder(*id)));
            for (id, verdict) in some.iter().zip(try_join_all(verdicts).await?) {
                if verdict.is_final {
                    self.backups.insert(*id, verdict.lock.clone());
                }
                locks.extend(verdict.lock);
            }
        }
        Ok(locks)
    }

    async fn judge(&self, admin: &BackupAdmin, folder: Folder) -> Result<Verdict, Error> {
        let id = folder.id;
        let verdict = |lock, is_final| Ok(Verdict { lock, is_final });
        if let Some(lock) = self.backups.get(&id) {
            return verdict(lock.clone(), true);
        }
        let table = admin.directory.snapshot().by_id(id.table).cloned();
        let written = table.and_then(|it| it.value.features.backups.archive(id.number));
        if let Some(archive) = written {
            let Some(days) = archive.recovery_days else {
                return verdict(None, false);
            };
            let offer = continuous::offer(admin, id.table, id.number, days).await?;
            return verdict(offer.locked, false);
        }
        let backup = match describe::read(admin, &folder, &|_, _| true).await {
            Err(Error::Archive(error)) if error.is_about_file() => {
                return verdict(Some(error).filter(backup::Error::is_locked), false);
            }
            backup => backup?,
        };
        let is_backup = backup.as_ref().is_some_and(|it| it.info.time.is_some());
        match backup.map(|it| it.state) {
            Some(State::Available { .. }) => verdict(None, true),
            Some(State::Locked(lock)) => verdict(Some(lock), is_backup),
            Some(State::Continuous(history)) => verdict(history.offer.locked, false),
            Some(State::Creating { .. } | State::Failed(_)) | None => verdict(None, false),
        }
    }
}
