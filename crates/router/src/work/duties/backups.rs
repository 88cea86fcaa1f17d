//! Runs one task for each archive and each restore of this router's tables. The module
//! [`backups`](crate::work::backups) does the work.

use std::sync::Arc;

use environment::Duties;
use model::{LoadFrom, Table, TableState};
use tokio::time::sleep;

use crate::core::background::share;
use crate::work::backups::{self, BackupAdmin, archiver, deletion, load};
use crate::work::jobs::import;

/// Work for a table.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Duty {
    Archive(u64),
    LastWrites(u64),
    Load,
}

/// Runs until it is dropped, which ends all tasks.
pub(super) async fn run(admin: &BackupAdmin) {
    let mut tasks = Duties::new("backups and restores");
    let mut changes = admin.directory.changes();
    let mut roster = admin.share.roster_changes();
    let mut keys = admin.options.backup_keys.changes();
    let mut active_key = admin.backup_key.changes();
    // Counts the changes of both.
    let mut keying = 0_u64;
    loop {
        changes.borrow_and_update();
        roster.borrow_and_update();
        // With another folder in the backup store, or with other keys, all tasks begin again.
        let (folder, mut wanted) = (backups::own_cluster(admin).ok(), Vec::new());
        for entry in admin.directory.snapshot().tables() {
            let id = entry.value.id;
            let own = duties(&entry.value).filter(|_| share::owns(admin, &share::of_table(id)));
            let keys = own.map(|duty| (folder, keying, id, duty));
            wanted.extend(keys.map(|key| (key, Arc::clone(entry))));
        }
        tasks.set(wanted, |&(.., duty), entry| {
            let admin = admin.clone();
            async move {
                work(&admin, &entry.value, duty).await;
                // The directory may still show the duty.
                sleep(admin.options.timing.backups.busy_round_every).await;
            }
        });
        tokio::select! {
            biased;
            Ok(()) = keys.changed() => keying += 1,
            Ok(()) = active_key.changed() => keying += 1,
            Ok(()) = changes.changed() => {}
            Ok(()) = roster.changed() => {}
            () = tasks.ended() => {}
        }
    }
}

fn duties(table: &Table) -> impl Iterator<Item = Duty> {
    let backups = &table.features.backups;
    // A restored table has its history while its indexes are still being built.
    let can_archive = table.state != TableState::Deleting && backups.loading.is_none();
    let archives = backups.archives.iter().filter(move |_| can_archive);
    let can_load =
        table.state == TableState::Creating && table.configured == table.features.version;
    let loading = backups
        .loading
        .iter()
        .filter(move |it| can_load && it.failure.is_none())
        // An incremental export fills its own tables.
        .filter(|it| table.export().is_none() || matches!(it.from, LoadFrom::Archive { .. }));
    let ending = backups.continuous().filter(|_| table.stores_last_writes());
    archives
        .map(|it| Duty::Archive(it.id))
        .chain(ending.map(|it| Duty::LastWrites(it.id)))
        .chain(loading.map(|_| Duty::Load))
}

async fn work(admin: &BackupAdmin, table: &Table, duty: Duty) {
    let backups = &table.features.backups;
    match duty {
        Duty::Archive(id) => {
            if let Some(archive) = backups.archive(id) {
                archiver::run(admin, table.id, archive).await;
            }
        }
        Duty::LastWrites(id) => deletion::store_last_writes(admin, table, id).await,
        Duty::Load => match backups.loading.as_ref().map(|it| &it.from) {
            Some(&LoadFrom::Archive {
                archive,
                copy,
                time,
            }) => load::restore(admin, table.id, archive, copy, time).await,
            Some(LoadFrom::Import(job)) => import::watch_table(admin, table.id, job).await,
            None => {}
        },
    }
}
