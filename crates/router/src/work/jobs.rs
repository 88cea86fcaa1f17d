//! Exports to a bucket, and imports from one.
//!
//! The router that gets the call only [records](record) a job in ZooKeeper. Its
//! [owner](crate::core::division::roster) does the work, and any router with the bucket can continue it.
//! Two may work at once: both write the same bytes, and the shards skip items that they have had.
//!
//! | part | does |
//! |---|---|
//! | [`record`] | adds, reads and changes the records of jobs |
//! | [`export`] | restores a table into a hidden one, and writes that to the bucket |
//! | [`period`] | finds the changes for an incremental export |
//! | [`lease`] | keeps those for a client, in place of writing them |
//! | [`cursor`] | reads a table's items one by one, with their keys |
//! | [`packer`] | turns items or changes into files |
//! | [`import`] | creates a table, and loads the bucket's files into it |
//! | [`bucket`] | repeats the requests to a bucket for a while |

pub(crate) mod bucket;
mod cursor;
mod export;
pub(crate) mod import;
pub(crate) mod lease;
mod packer;
pub(crate) mod period;
pub(crate) mod record;

use std::sync::Arc;

use api::Reason;
use model::job::{End, Export, Job, JobId, Outcome};
use model::{Features, LoadFrom, Table, TableId, TableSettings, TableState};
use tokio::sync::{Semaphore, SemaphorePermit};
use tracing::info;

use crate::core::admin::Admin;
use crate::core::background::shards::soon;
use crate::core::background::share;
use crate::core::directory::TableEntry;
use crate::core::division::Begun;
use crate::core::reporter::Reporter;
use crate::core::tables::create::NewTable;
use crate::work::backups::{self, BackupAdmin, restore};

/// Why an attempt has stopped early.
enum Stop {
    /// The job is over.
    Ends(Outcome),
    /// The next attempt may get further.
    Retry(String),
}

impl Stop {
    fn failed(code: &str, message: impl Into<String>) -> Self {
        let (code, message) = (code.to_owned(), message.into());
        Self::Ends(Outcome::Failed { code, message })
    }
}

impl<E: Into<backups::Error>> From<E> for Stop {
    fn from(error: E) -> Self {
        Self::Retry(error.into().to_string())
    }
}

/// What the attempts of a job share.
struct Work<'a> {
    turns: &'a Semaphore,
    /// Has the error of the last attempt, until the next one gets further.
    reporter: Reporter<'a>,
}

impl Work<'_> {
    async fn turn<'a>(
        &self,
        admin: &'a Admin,
        job: &Job,
    ) -> (Option<SemaphorePermit<'_>>, Begun<'a>) {
        let reporter = reporter(admin, job);
        reporter.trouble(Some("other exports or imports come first".to_owned()));
        let permit = self.turns.acquire().await.ok();
        (permit, admin.share.begin(&share::of_job(job)))
    }
}

fn reporter<'a>(admin: &'a Admin, job: &Job) -> Reporter<'a> {
    admin.reports.on(title(job))
}

/// What `status` calls a job.
pub(crate) fn title(job: &Job) -> String {
    let kind = match &job.export {
        Some(_) if job.lease_millis().is_some() => "The list of changes",
        Some(_) => "Export",
        None => "Import",
    };
    format!("{kind} {} of table {}", job.id, job.table)
}

/// Whether a router had the job's bucket, when the job was added or to work on it.
fn had_bucket(admin: &Admin, job: &Job) -> bool {
    let snapshot = admin.directory.snapshot();
    job.had_bucket
        || job.files.is_some()
        || snapshot
            .tables()
            .any(|it| it.value.export() == Some(job.id))
}

/// Works on a job until it has ended. A job needs one of the `turns` while it moves items.
pub(crate) async fn work(admin: &BackupAdmin, id: JobId, turns: &Semaphore) {
    let unread = admin.reports.on(format!("Export or import {id}"));
    let Some(job) = unread.retry(|| record::find(admin, id)).await else {
        return;
    };
    let reporter = reporter(admin, &job);
    // The routers with the bucket may only be restarting. One that returns takes the job.
    let lacks_bucket =
        job.lease_millis().is_none() && !admin.options.export_buckets.contains_key(&job.bucket);
    if lacks_bucket && had_bucket(admin, &job) {
        reporter.trouble(Some(format!("no router has bucket {}", job.bucket)));
        tokio::time::sleep(admin.options.timing.backups.job_patience).await;
    }
    let turns = job
        .lease_millis()
        .map_or(turns, |_| &admin.backups.leased_jobs);
    let work = Work { turns, reporter };
    let attempt = || async {
        match attempt(admin, id, &work).await {
            Ok(()) => Ok(Outcome::Completed),
            Err(Stop::Ends(outcome)) => Ok(outcome),
            Err(Stop::Retry(reason)) => Err(reason),
        }
    };
    let outcome = work.reporter.retry(attempt).await;
    let end = End {
        millis: admin.now_millis(),
        outcome,
    };
    let record_end = || record::change(admin, id, |job| job.end = Some(end.clone()));
    work.reporter.retry(record_end).await;
    info!(job = %id, outcome = ?end.outcome, "an export or an import has ended");
}

async fn attempt(admin: &BackupAdmin, id: JobId, work: &Work<'_>) -> Result<(), Stop> {
    let job = advance(admin, id, |_| {}).await?;
    match &job.export {
        Some(export) if job.lease_millis().is_some() => {
            lease::attempt(admin, &job, export, work).await
        }
        Some(export) => export::attempt(admin, &job, export, work).await,
        None => import::attempt(admin, job, work).await,
    }
}

/// Changes the record, and returns it. Stops the work if another router has ended the job.
async fn advance(admin: &Admin, id: JobId, edit: impl Fn(&mut Job)) -> Result<Job, Stop> {
    let job = record::change(admin, id, edit).await?;
    job.filter(Job::is_running)
        .ok_or(Stop::Ends(Outcome::Cancelled))
}

/// Creates a job's table, and returns its id once the directory has it.
async fn create(
    admin: &Admin,
    job: &Job,
    table: NewTable,
    from: LoadFrom,
) -> Result<TableId, Stop> {
    let age = admin.now_millis().saturating_sub(job.id.millis);
    let has_waited = u128::from(age) > admin.options.timing.backups.job_patience.as_millis();
    match restore::create_loading(admin, table, from, soon()).await {
        Ok(table) => {
            admin.directory.look_up(table.name, soon()).await?;
            Ok(table.id)
        }
        Err(backups::Error::Database(error))
            if has_waited
                && matches!(error.reason, Reason::TooFewNodes | Reason::InvalidRequest) =>
        {
            Err(Stop::failed("TableCreationFailed", error.message))
        }
        Err(error) => Err(error.into()),
    }
}

/// Creates a hidden table for an export.
async fn create_hidden(
    admin: &BackupAdmin,
    job: &Job,
    export: &Export,
    from: LoadFrom,
) -> Result<TableId, Stop> {
    let since = restored_since(admin, &export.from).await;
    let tag = since.map(|it| (TableSettings::RESTORED_SINCE.to_owned(), it.to_string()));
    let id = TableId(rand::random());
    let table = NewTable {
        id: Some(id),
        name: Table::export_table_name(job.id, id),
        shards: Some(export.shards),
        replicas: None,
        settings: TableSettings {
            schema: export.schema.clone(),
            tags: tag.into_iter().collect(),
            ..TableSettings::default()
        },
        features: Features::default(),
    };
    create(admin, job, table, from).await
}

/// Data nodes must know how old the deleted data is that a hidden table brings into their files.
async fn restored_since(admin: &BackupAdmin, from: &LoadFrom) -> Option<u64> {
    let LoadFrom::Archive { archive, copy, .. } = *from else {
        return None;
    };
    let day_millis = admin.options.timing.backups.day.as_millis() as u64;
    let folder = backups::repository(admin).ok()?.folder(archive);
    // The restore reports a store that fails. The start of the history is early enough.
    let since = folder.restores_since(copy, day_millis).await;
    Some(since.unwrap_or(archive.number))
}

/// Waits until a table meets a condition. Fails if it is deleted.
async fn until(
    admin: &Admin,
    table: TableId,
    holds: impl Fn(&Table) -> bool,
) -> Result<Arc<TableEntry>, Stop> {
    let mut changes = admin.directory.changes();
    loop {
        changes.borrow_and_update();
        let entry = admin.directory.snapshot().by_id(table).cloned();
        let entry = entry.filter(|it| it.value.state != TableState::Deleting);
        let entry = entry.ok_or_else(|| Stop::Retry("its table was deleted".to_owned()))?;
        if holds(&entry.value) {
            return Ok(entry);
        }
        changes
            .changed()
            .await
            .map_err(|error| Stop::Retry(error.to_string()))?;
    }
}

/// Why a table will never serve.
fn failure(table: &Table) -> Option<&str> {
    table.features.backups.loading.as_ref()?.failure.as_deref()
}

/// Packs or unpacks, where that delays no request.
async fn compute<T: Send + 'static>(
    admin: &Admin,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Stop> {
    let done = admin.options.environment.offload.run(work).await;
    done.map_err(internal)
}

/// For errors that only a bug can cause.
fn internal(error: impl std::error::Error) -> Stop {
    Stop::failed("InternalServerError", error.to_string())
}
