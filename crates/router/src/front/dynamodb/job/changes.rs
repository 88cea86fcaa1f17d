//! `GetChanges` and `EndChanges`.

use ::dynamodb::access::Right;
use ::dynamodb::backup::BackupArn;
use ::dynamodb::job::changes::{self, OnChanges};
use ::dynamodb::permission::Need;
use ::dynamodb::{Error, Exception};
use model::job::{Job, Outcome};
use model::{Table, limits};
use tokio::time::Instant;

use super::{Failure, Service};
use crate::core::admin::Admin;
use crate::core::database::call::Call;
use crate::work::backups;
use crate::work::backups::describe::{Backup, State};
use crate::work::jobs::{lease, period, record};

impl Service {
    pub(crate) async fn get_changes(
        &self,
        request: OnChanges,
        sources: &[Need],
        call: Call<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let admin = self
            .database
            .admin(call, Some(&request.table), Right::Operator)?;
        let job = leased_job(admin, &request)
            .await?
            .ok_or_else(changes::gone)?;
        if let Some(arn) = changes::history(&job) {
            if !sources.is_empty() {
                self.find_history(call, sources, &arn).await?;
            }
        } else {
            // Policies go by a table's tags, so a new table with its name must not stand in for it.
            let table = self.find(call, &request.table, Right::Admin).await?;
            let table = table
                .filter(|it| Some(it.value.id) == job.table_id)
                .ok_or_else(changes::gone)?;
            self.database.confirm(call, sources, Some(&table.value))?;
        }
        match job.end.as_ref().map(|it| &it.outcome) {
            Some(Outcome::Failed { message, .. }) => {
                return Err(Error::new(Exception::Validation, message.clone()).into());
            }
            Some(Outcome::Completed | Outcome::Cancelled) => return Err(changes::gone().into()),
            None => lease::renew(admin, &job).await?,
        }
        if request.is_status_only || !job.period().is_some_and(|it| it.is_loaded) {
            return Ok(changes::status(&job).to_string().into_bytes());
        }
        // This router may not have heard of the hidden tables yet.
        for id in period::tables(&job) {
            let name = Table::export_table_name(job.id, id);
            admin
                .directory
                .look_up(name, call.deadline)
                .await?
                .ok_or_else(changes::gone)?;
        }
        let until = call.deadline - call.deadline.saturating_duration_since(Instant::now()) / 2;
        let page = period::page(
            admin,
            &job,
            request.after,
            limits::MAX_PAGE_BYTES,
            Some(until),
        )
        .await;
        let mut page = page.map_err(backups::Error::from)?;
        page.changes.retain(|it| it.old != it.new);
        let response = || changes::page(&job, &page.changes, page.last.as_ref());
        Ok(admin.options.environment.scheduler.compute(response).await)
    }

    /// Finds a history, and judges the caller by the last tags of its table.
    pub(super) async fn find_history(
        &self,
        call: Call<'_>,
        sources: &[Need],
        arn: &BackupArn,
    ) -> Result<Backup, Failure> {
        let admin = &self.backup_admin(call, Some(&arn.table), Right::Operator)?;
        let backup = self.find_backup(call, admin, arn).await?;
        let table = match &backup.state {
            State::Continuous(history) => &history.table,
            _ => &backup.info.table,
        };
        self.judge_archived(call, sources, table.table(backup.id.table))?;
        Ok(backup)
    }

    /// Safe to repeat.
    pub(crate) async fn end_changes(
        &self,
        request: OnChanges,
        call: Call<'_>,
    ) -> Result<String, Failure> {
        let admin = self
            .database
            .admin(call, Some(&request.table), Right::Operator)?;
        if let Some(job) = leased_job(admin, &request).await? {
            lease::end(admin, job.id).await?;
        }
        Ok("{}".to_owned())
    }
}

async fn leased_job(admin: &Admin, request: &OnChanges) -> Result<Option<Job>, api::Error> {
    let job = record::find(admin, request.id).await?;
    Ok(job.filter(|it| it.table == request.table && it.lease_millis().is_some()))
}
