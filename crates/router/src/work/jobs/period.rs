//! Finds what a period has done to a table's items. A history has only the new items, so the old ones
//! need a restore:
//!
//! 1. The period's changes go into a hidden table. There the last one of each key stays.
//! 2. The period's start is restored into a second hidden table, but only for [those keys](filter).
//! 3. A scan of both tables [joins](join) them.
//!
//! So disk space grows with the changes, and memory does not. Step 2 reads a full copy, though. The
//! view `NEW_IMAGE` skips it.

mod filter;
mod join;

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use backup::Folder;
use model::job::{Export, Job, Period};
use model::{ArchiveId, LoadFrom, Table, TableId, TableState, Timestamp};
use tokio::time::{Instant, sleep};

use self::filter::{Filtered, KeyFilter};
pub(crate) use self::join::{page, tables};
use super::cursor::Cursor;
use super::{Stop, advance, create_hidden, record, until};
use crate::core::background::shards::soon;
use crate::core::backoff::DEFAULT_BACKOFF;
use crate::core::reporter::Reporter;
use crate::work::backups::loader::Loader;
use crate::work::backups::{self, BackupAdmin, Error, load};

/// What a hidden table is for.
#[derive(Clone, Copy)]
enum Role {
    Changes,
    /// With the complete table of the changes.
    OldItems {
        changes: TableId,
    },
}

impl Role {
    fn table_in(self, period: &mut Period) -> &mut Option<TableId> {
        match self {
            Self::Changes => &mut period.changes,
            Self::OldItems { .. } => &mut period.old_items,
        }
    }
}

struct Load<'a> {
    admin: &'a BackupAdmin,
    job: &'a Job,
    export: &'a Export,
    reporter: &'a Reporter<'a>,
    archive: ArchiveId,
    copy: u64,
    start: Timestamp,
    end: Timestamp,
}

/// Runs steps 1 and 2, unless they are done. Returns the record that names the tables.
pub(super) async fn load(
    admin: &BackupAdmin,
    job: &Job,
    export: &Export,
    reporter: &Reporter<'_>,
) -> Result<Job, Stop> {
    let (
        &LoadFrom::Archive {
            archive,
            copy,
            time,
        },
        Some(period),
    ) = (&export.from, job.period())
    else {
        return Err(Stop::failed("InternalServerError", "the job has no period"));
    };
    let load = Load {
        admin,
        job,
        export,
        reporter,
        archive,
        copy,
        start: time,
        end: Timestamp::end_of_millis(period.to_millis),
    };
    let changes = load.table(Role::Changes).await?;
    load.complete(changes, Role::Changes).await?;
    if period.has_old_images {
        let role = Role::OldItems { changes };
        load.complete(load.table(role).await?, role).await?;
    }
    advance(admin, job.id, |job| {
        job.edit_period(|it| it.is_loaded = true);
    })
    .await
}

impl Load<'_> {
    /// If two routers create a table each, the one that is recorded first gets the role.
    async fn table(&self, role: Role) -> Result<TableId, Stop> {
        let admin = self.admin;
        let recorded = |job: Job| *role.table_in(&mut job.period()?.clone());
        let mut id = recorded(advance(admin, self.job.id, |_| {}).await?);
        if id.is_none() {
            let from = LoadFrom::Import(self.job.id.to_string());
            let new = create_hidden(admin, self.job, self.export, from).await?;
            let claim =
                |job: &mut Job| job.edit_period(|it| _ = role.table_in(it).get_or_insert(new));
            id = recorded(advance(admin, self.job.id, claim).await?);
        }
        let lost = || Stop::failed("RestoreFailed", "its hidden table was deleted: begin again");
        let name = Table::export_table_name(self.job.id, id.ok_or_else(lost)?);
        let entry = admin.directory.look_up(name, soon()).await?;
        let entry = entry.filter(|it| it.value.state != TableState::Deleting);
        Ok(entry.ok_or_else(lost)?.value.id)
    }

    /// Returns when the table has all its rows, and can be read.
    async fn complete(&self, table: TableId, role: Role) -> Result<(), Stop> {
        let admin = self.admin;
        let mut backoff = DEFAULT_BACKOFF;
        let mut blocked_since = None;
        loop {
            let entry = until(admin, table, |it| it.configured == it.features.version).await?;
            if entry.value.features.backups.loading.is_none() {
                break;
            }
            let Err(error) = self.fill(table, role).await else {
                load::finish(admin, table).await?;
                break;
            };
            self.check_hope(&error, &mut blocked_since).await?;
            self.reporter.trouble(Some(error.to_string()));
            sleep(backoff.take()).await;
        }
        self.reporter.trouble(None);
        until(admin, table, |it| it.state == TableState::Available).await?;
        Ok(())
    }

    /// Ends the job if a file is damaged. It also must not keep its turn for ever while a file is
    /// locked, or the whole store fails.
    async fn check_hope(
        &self,
        error: &Error,
        blocked_since: &mut Option<Instant>,
    ) -> Result<(), Stop> {
        let failed = || Stop::failed("RestoreFailed", error.to_string());
        let probe = async { Ok::<_, Error>(self.folder()?.described().await?) };
        let is_blocked = match error {
            Error::Archive(it) if it.is_damage() => return Err(failed()),
            // A user is waiting, and should learn the cure now.
            Error::Archive(it) if it.is_locked() && self.job.lease_millis().is_some() => {
                return Err(failed());
            }
            Error::Archive(it) if it.is_locked() => true,
            _ => probe.await.is_err(),
        };
        if !is_blocked {
            *blocked_since = None;
            return Ok(());
        }
        let since = blocked_since.get_or_insert_with(Instant::now);
        if since.elapsed() >= self.admin.options.timing.backups.job_patience {
            return Err(failed());
        }
        Ok(())
    }

    /// One attempt. The shards skip the rows that they have had.
    async fn fill(&self, table: TableId, role: Role) -> Result<(), Error> {
        let folder = self.folder()?;
        let mut loader = Loader::new(self.admin, table).await?;
        let Role::OldItems { changes } = role else {
            let mut start = self.start;
            if mutant!(PeriodSkipsItsStart) {
                start = Timestamp::end_of_millis(start.millis() + 1);
            }
            return backup::replay_period(
                &folder,
                self.copy,
                (start, self.end),
                join::row,
                &mut loader,
            )
            .await;
        };
        let Some(filter) = self.keys_of(changes).await? else {
            return Ok(());
        };
        let read_items = AtomicU64::new(0);
        let mut target = Filtered {
            loader,
            filter: &filter,
            read_items: &read_items,
        };
        let replayed = tokio::select! {
            biased;
            replayed = backup::replay(&folder, self.copy, self.start, &mut target) => replayed,
            never = self.record_progress(&read_items) => match never {},
        };
        if let Err(Error::Archive(damage)) = &replayed
            && damage.is_damage()
        {
            load::suspect(&folder, self.copy, damage).await;
        }
        replayed.map(drop)
    }

    /// Each attempt scans the whole table, because a key that the filter lacks would turn an update
    /// into an insert. `None` if the table is empty.
    async fn keys_of(&self, table: TableId) -> Result<Option<KeyFilter>, Error> {
        let mut cursor = Cursor::new(self.admin, table, None);
        let mut filter = None;
        while let Some((key, _)) = cursor.peek().await? {
            filter
                .get_or_insert_with(|| KeyFilter::new(self.export.part_bytes))
                .insert(key);
            cursor.advance();
            if mutant!(PartialKeyFilter) {
                break;
            }
        }
        Ok(filter)
    }

    async fn record_progress(&self, read_items: &AtomicU64) -> std::convert::Infallible {
        loop {
            sleep(self.admin.options.timing.backups.check_every).await;
            let read = read_items.load(Relaxed);
            let edit =
                |job: &mut Job| job.edit_period(|it| it.read_items = it.read_items.max(read));
            // It is only for a progress bar.
            drop(record::change(self.admin, self.job.id, edit).await);
        }
    }

    fn folder(&self) -> Result<Folder, Error> {
        let folder = backups::repository(self.admin)?.folder(self.archive);
        Ok(folder.in_background(&self.admin.options.environment.scheduler))
    }
}
