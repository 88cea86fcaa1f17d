//! Operations on exports and imports.

use ::dynamodb::access::Right;
use ::dynamodb::job::{self as protocol, Kind, List, NewJob};
use ::dynamodb::permission::Need;
use ::dynamodb::{Error, Exception, Region, table};
use api::Reason;
use model::job::{Job, JobId};
use model::{Level, TableId, TableName};
use tokio::time::{Instant, timeout_at};
use transfer::s3;

use super::Service;
use super::error::Failure;
use crate::core::admin::Admin;
use crate::core::background::backoff::Backoff;
use crate::core::database::call::Call;
use crate::work::backups;
use crate::work::backups::restore::{self, Point};
use crate::work::jobs::record::{self, Added, MAX_RUNNING};

pub(super) fn described(job: &Job, region: Region<'_>) -> String {
    let folder = s3::folder(&job.prefix, &job.id.to_string());
    protocol::describe(job, &format!("{folder}/{}", s3::SUMMARY), region)
}

impl Service {
    pub(super) async fn begin_job(
        &self,
        mut new: NewJob,
        sources: &[Need],
        call: Call<'_>,
    ) -> Result<Job, Failure> {
        let admin = self
            .database
            .admin(call, Some(&new.table), Right::Operator)?;
        if let Some(unsupported) = new.unsupported.take() {
            // No job has such parameters, so a known token was used with others.
            let known = record::repeated(admin, &record::all(admin).await?, &new);
            return Err(known.map_or(unsupported, |_| new.kind.conflict()).into());
        }
        admin.check_level(new.level, call.deadline).await?;
        if new.is_wide {
            match admin.check_level(Level::LASTING_CLOSE, call.deadline).await {
                Err(older) if older.reason == Reason::InvalidRequest && !new.is_csv => {
                    new.is_wide = false;
                }
                checked => checked?,
            }
        }
        let new = &new;
        // The table comes first: if an earlier attempt has created it, the jobs show that attempt.
        let exists = self.find(call, &new.table, Right::Admin).await?.is_some();
        let jobs = record::all(admin).await?;
        let added = match (record::repeated(admin, &jobs, new), new.kind, exists) {
            (Some(added), ..) => added,
            (None, Kind::Import, true) => Added::NameTaken,
            (None, Kind::Import, false) => record::add(admin, jobs, new, None).await?,
            (None, Kind::Export, false) => {
                return Err(protocol::table_not_found(new).into());
            }
            (None, Kind::Export, true) => {
                let point = point(admin, new, call.deadline).await?;
                self.judge_archive(call, sources, &point)?;
                record::add(admin, jobs, new, Some(&point)).await?
            }
        };
        match added {
            Added::Job(mut job) => {
                if job.table_id.is_none() {
                    let soon =
                        call.deadline - call.deadline.saturating_duration_since(Instant::now()) / 2;
                    job.table_id = timeout_at(soon, table_of(admin, job.id))
                        .await
                        .ok()
                        .flatten();
                }
                Ok(*job)
            }
            Added::Conflict => Err(new.kind.conflict().into()),
            Added::NameTaken => Err(table::already_exists(&new.table).into()),
            Added::TooMany => {
                let message =
                    format!("{MAX_RUNNING} exports and imports are running: wait for one of them");
                Err(Error::new(Exception::LimitExceeded, message).into())
            }
        }
    }

    pub(super) async fn find_job(
        &self,
        kind: Kind,
        (table, id): (TableName, Option<JobId>),
        call: Call<'_>,
    ) -> Result<Job, Failure> {
        let admin = self.database.admin(call, Some(&table), Right::Read)?;
        let job = record::find(admin, id.ok_or_else(|| kind.not_found())?).await?;
        let job = job.filter(|job| job.table == table && Kind::of(job) == kind);
        Ok(job.ok_or_else(|| kind.not_found())?)
    }

    /// An access key for some tables does not see the jobs of others.
    pub(super) async fn list_jobs(
        &self,
        list: List,
        region: Region<'_>,
        call: Call<'_>,
    ) -> Result<String, Failure> {
        let admin = self
            .database
            .admin(call, list.table.as_ref(), Right::Read)?;
        let jobs = record::all(admin).await?;
        let is_visible = |job: &&Job| call.caller.allows(Right::Read, Some(job.table.as_str()));
        Ok(list.response(jobs.entries.values().rev().filter(is_visible), region))
    }
}

async fn point(admin: &Admin, new: &NewJob, deadline: Instant) -> Result<Point, Failure> {
    let point = restore::at_time(admin, &new.table, new.at, deadline).await;
    point.map_err(|error| match error {
        backups::Error::InvalidTime(message) => {
            Error::new(Exception::InvalidExportTime, message).into()
        }
        error => error.into(),
    })
}

/// Waits until a router has created the table of an import, because clients describe it next.
async fn table_of(admin: &Admin, id: JobId) -> Option<TableId> {
    let mut backoff = Backoff::new();
    loop {
        let job = record::find(admin, id).await.ok()??;
        if job.table_id.is_some() || !job.is_running() {
            return job.table_id;
        }
        backoff.pause().await;
    }
}
