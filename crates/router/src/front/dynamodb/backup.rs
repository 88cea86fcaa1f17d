//! Operations on backups, and restores.

mod inherit;
mod survey;

use ::dynamodb::access::Right;
use ::dynamodb::backup::{
    self as protocol, Backup, BackupArn, CreateBackup, ListBackups, Status, Times,
    UpdateContinuousBackups,
};
use ::dynamodb::permission::Need;
use ::dynamodb::request::OnBackups;
use ::dynamodb::table::inherit::{Extent, note_locks};
use ::dynamodb::table::{self, Restore, RestoreSource};
use ::dynamodb::{Error, Exception, Region, constant};
use api::Reason;
use backup::{Ending, Offer};
use model::{ClusterId, CollectTree as _, TableName};
use tokio::time::{Instant, timeout_at};

use super::error::Failure;
use super::{Context, Service, job};
use crate::core::admin::Admin;
use crate::core::database::call::Call;
use crate::work::backups::describe::{self, State};
use crate::work::backups::{self, BackupAdmin, continuous, on_demand, restore, retention, search};

impl Service {
    /// The response, or an error at the deadline. `sources` are the needs that the archive must meet
    /// which a restore or an export chooses.
    pub(super) async fn back_up(
        &self,
        request: OnBackups<'_>,
        sources: &[Need],
        context: &Context<'_>,
    ) -> Result<Vec<u8>, Failure> {
        let (call, region) = (context.call, context.region);
        let response = async {
            let text = match request {
                OnBackups::Create(new) => self.create_backup(new, region, call).await,
                OnBackups::Delete(arn) => self.delete_backup(arn, region, call).await,
                OnBackups::Describe(arn) => {
                    let admin = &self.backup_admin(call, Some(&arn.table), Right::Read)?;
                    let found = self.find_backup(call, admin, &arn).await?;
                    Ok(described(admin, found).describe(region))
                }
                OnBackups::List(list) => self.list_backups(list, region, call).await,
                OnBackups::DescribeRecovery(name) => {
                    self.describe_recovery(name, region, call).await
                }
                OnBackups::UpdateRecovery(update) => {
                    self.update_recovery(update, region, call).await
                }
                OnBackups::Restore(restore) => self.restore(&restore, sources, region, call).await,
                OnBackups::BeginJob(new) => Ok(job::described(
                    &self.begin_job(new, sources, call).await?,
                    region,
                )),
                OnBackups::DescribeJob(kind, it) => Ok(job::described(
                    &self.find_job(kind, it, call).await?,
                    region,
                )),
                OnBackups::ListJobs(list) => self.list_jobs(list, region, call).await,
                OnBackups::GetChanges(it) => return self.get_changes(it, sources, call).await,
                OnBackups::EndChanges(it) => self.end_changes(it, call).await,
            };
            text.map(String::into_bytes)
        };
        let late = "the backup store or the cluster does not answer in time";
        let response = timeout_at(call.deadline, response).await;
        response.map_err(|_| backups::Error::Delayed(late.to_owned()))?
    }

    /// Asks the gate for an operation that needs the backup store.
    pub(super) fn backup_admin(
        &self,
        call: Call<'_>,
        table: Option<&TableName>,
        right: Right,
    ) -> Result<BackupAdmin, api::Error> {
        let admin = self.database.admin(call, table, right)?;
        Ok(BackupAdmin::new(admin, &self.backups))
    }

    /// The right to administer all these tables.
    fn admin_of<'a>(
        &self,
        call: Call<'_>,
        tables: impl IntoIterator<Item = &'a TableName>,
    ) -> Result<BackupAdmin, Failure> {
        for table in tables
            .into_iter()
            .collect_tree::<std::collections::BTreeSet<_>>()
        {
            self.database.admin(call, Some(table), Right::Admin)?;
        }
        Ok(self.backup_admin(call, None, Right::Admin)?)
    }

    async fn create_backup(
        &self,
        CreateBackup { name, tables }: CreateBackup,
        region: Region<'_>,
        call: Call<'_>,
    ) -> Result<String, Failure> {
        let admin = &self.admin_of(call, &tables)?;
        let tables = tables
            .iter()
            .map(|it| (it, call.caller.judged(it.as_str())));
        let tables: Vec<_> = tables.collect();
        let created = on_demand::create(admin, &tables, &name, call.deadline).await?;
        let created: Vec<_> = created.into_iter().map(|it| described(admin, it)).collect();
        Ok(Backup::created(&created, region))
    }

    async fn delete_backup(
        &self,
        arn: BackupArn,
        region: Region<'_>,
        call: Call<'_>,
    ) -> Result<String, Failure> {
        let admin = &self.backup_admin(call, Some(&arn.table), Right::Admin)?;
        if let Some(key) = arn
            .key
            .filter(|_| arn.cluster.is_none_or(|it| is_own(admin, it)))
        {
            on_demand::cancel(admin, &arn.table, key, call.deadline).await?;
        }
        let found = self.find_backup(call, admin, &arn).await?;
        on_demand::delete(admin, &found).await?;
        let mut backup = described(admin, found);
        backup.status = Status::Deleted;
        Ok(backup.describe(region))
    }

    /// An access key for some tables does not see the backups of others. Only an operator sees those
    /// of other clusters.
    async fn list_backups(
        &self,
        list: ListBackups,
        region: Region<'_>,
        call: Call<'_>,
    ) -> Result<String, Failure> {
        let admin = &self.backup_admin(call, list.table.as_ref(), Right::Read)?;
        let is_visible = |cluster, table: &TableName| {
            let right = if is_own(admin, cluster) {
                Right::Read
            } else {
                Right::Operator
            };
            call.caller.allows(right, Some(table.as_str()))
        };
        let until = call.deadline - call.deadline.saturating_duration_since(Instant::now()) / 2;
        if let Some(request) = list.survey {
            return Box::pin(self.survey(request, list.name.as_deref(), until, region, call)).await;
        }
        let page = match search::list(admin, &list, &is_visible, Some(until)).await {
            Err(backups::Error::NoStore) => search::Page::default(),
            found => found?,
        };
        let backups = page.backups.into_iter();
        let backups: Vec<_> = backups.map(|it| described(admin, it)).collect();
        Ok(Backup::list(&backups, page.last, region))
    }

    async fn describe_recovery(
        &self,
        name: TableName,
        region: Region<'_>,
        call: Call<'_>,
    ) -> Result<String, Failure> {
        let table = self.find(call, &name, Right::Read).await?;
        let table = table.ok_or_else(|| table::not_found_for_backups(&name))?;
        let admin = &self.backup_admin(call, Some(&name), Right::Read)?;
        Ok(recovery(
            continuous::describe(admin, &table.value, region, call.deadline).await,
        ))
    }

    async fn update_recovery(
        &self,
        UpdateContinuousBackups { table, days }: UpdateContinuousBackups,
        region: Region<'_>,
        call: Call<'_>,
    ) -> Result<String, Failure> {
        let admin = &self.admin_of(call, [&table])?;
        let table = (&table, call.caller.judged(table.as_str()));
        Ok(recovery(match days {
            Some(days) => {
                Some(continuous::turn_on(admin, table, region, days, call.deadline).await?)
            }
            None => continuous::turn_off(admin, table, region, call.deadline)
                .await
                .map(|()| None)?,
        }))
    }

    async fn restore(
        &self,
        restore: &Restore<'_>,
        sources: &[Need],
        region: Region<'_>,
        call: Call<'_>,
    ) -> Result<String, Failure> {
        let target = &restore.target;
        let source = (!mutant!(RestoreSourceUnchecked)).then_some(restore.source_table());
        let admin = &self.admin_of(call, source.into_iter().chain([target]))?;
        let mut point = match &restore.source {
            RestoreSource::Backup(arn) => {
                restore::of_backup(
                    admin,
                    &self.find_backup(call, admin, arn).await?,
                    restore.at,
                    call.deadline,
                )
                .await?
            }
            RestoreSource::Table(name) => {
                restore::at_time(admin, name, restore.at, call.deadline).await?
            }
        };
        self.judge_archive(call, sources, &point)?;
        if restore.inherits == Some(Extent::All) {
            let cluster = match &restore.source {
                RestoreSource::Backup(arn) => arn.cluster,
                RestoreSource::Table(_) => None,
            };
            point.take_latest_settings(admin, cluster).await?;
            self.judge_archive(call, sources, &point)?;
        }
        let source = point.table.table(point.archive.table);
        let (mut settings, features) = restore.apply(&source, point.time.millis(), region)?;
        let options = admin.options.dynamodb.as_ref();
        if options.is_some_and(|it| it.is_local) {
            restore.describe_encryption(&source, &mut settings)?;
        }
        point.note_locked_catalogue(admin).await?;
        note_locks(
            &mut settings,
            point.warning.as_deref(),
            point.is_later_locked,
        );
        let settings = self.with_inherited(settings, restore, &point, call)?;
        if restore.is_check()? {
            return Ok("{}".to_owned());
        }
        let begun = restore::begin(
            admin,
            &point,
            (target.clone(), settings, features),
            call.deadline,
        );
        let table = begun.await.map_err(|error| match error {
            backups::Error::Database(error) if error.reason == Reason::TableAlreadyExists => {
                protocol::table_exists(target).into()
            }
            backups::Error::Database(error) if error.reason == Reason::TableNotReady => {
                protocol::table_in_use(target).into()
            }
            error => Failure::from(error),
        })?;
        Ok(Restore::response(
            &self.shown(&table),
            (&source, point.items, point.table.recovery_days),
            region,
        ))
    }

    /// An archive may be that of an earlier table with this name, which had other tags.
    pub(super) fn judge_archive(
        &self,
        call: Call<'_>,
        needs: &[Need],
        point: &restore::Point,
    ) -> Result<(), api::Error> {
        self.judge_archived(call, needs, point.table.table(point.archive.table))
    }

    /// The same for a table as its archive defines it.
    pub(super) fn judge_archived(
        &self,
        call: Call<'_>,
        needs: &[Need],
        mut table: model::Table,
    ) -> Result<(), api::Error> {
        if mutant!(ArchiveJudgedByName) {
            return Ok(());
        }
        if let Some(living) = self.database.directory.snapshot().by_id(table.id) {
            table.settings.tags.clone_from(&living.value.settings.tags);
        }
        self.database.confirm(call, needs, Some(&table))
    }

    pub(super) async fn find_backup(
        &self,
        call: Call<'_>,
        admin: &BackupAdmin,
        arn: &BackupArn,
    ) -> Result<describe::Backup, Failure> {
        let found = describe::find(admin, arn).await?;
        let found = found.ok_or_else(|| arn.not_found())?;
        // A table of the same name in another cluster may belong to somebody else.
        let mut clusters = arn.cluster.into_iter().chain([found.id.cluster]);
        if !clusters.all(|it| is_own(admin, it)) {
            self.database
                .permit(call, Some(arn.table.as_str()), Right::Operator)?;
        }
        Ok(found)
    }
}

fn is_own(admin: &Admin, cluster: ClusterId) -> bool {
    backups::own_cluster(admin).is_ok_and(|own| own == cluster)
}

fn recovery(recovery: Option<continuous::Recovery>) -> String {
    match recovery {
        Some(recovery) => protocol::recovery(recovery.days, &times(recovery.offer)),
        None => constant::DESCRIBE_CONTINUOUS_BACKUPS.to_owned(),
    }
}

fn times(offer: Offer) -> Times {
    Times {
        windows: offer.windows,
        locked: offer.locked.map(|it| it.to_string()),
    }
}

fn described(
    admin: &Admin,
    describe::Backup {
        id,
        mut info,
        state,
    }: describe::Backup,
) -> Backup {
    let mut size = (info.items, info.bytes);
    let status = match state {
        State::Creating { copied_items } => Status::Creating(copied_items),
        State::Available { items, bytes } => {
            size = (items, bytes);
            Status::Available
        }
        State::Failed(reason) => Status::Failed(reason),
        State::Locked(error) => Status::Locked(error.to_string()),
        State::Continuous(history) => {
            (size, info.table) = ((history.items, history.bytes), history.table);
            let end = history.end.map(|end| match end.cause {
                Ending::Deleted => "DELETED",
                Ending::TurnedOff => "TURNED_OFF",
                Ending::Broken(_) => "BROKEN",
            });
            Status::Continuous {
                is_newest_locked: history.offer.is_newest_locked,
                times: times(history.offer),
                end,
                expiry_millis: history.expiry_millis,
            }
        }
    };
    Backup {
        id,
        millis: search::millis(id, &info),
        expiry_millis: retention::expiry_millis(admin, id.cluster, &info),
        recovery_days: info.table.recovery_days,
        name: info.name,
        table: info.table.table(id.table),
        size,
        status,
    }
}

impl From<backups::Error> for Failure {
    fn from(error: backups::Error) -> Self {
        use backups::Error as E;
        let exception = match &error {
            E::Database(error) => return error.clone().into(),
            E::TableNotFound(name) => return table::not_found_for_backups(name).into(),
            E::TableInUse(name) => return protocol::table_in_use(name).into(),
            E::TurnedOff(name) => return protocol::recovery_is_off(name).into(),
            E::OutsideHistory(message) => {
                let error = Error::new(Exception::InvalidRestoreTime, message);
                return error
                    .with_cause(model::ErrorCause::TimeOutsideHistory)
                    .into();
            }
            // An SDK's next attempt may reach a router with the key. The tunnel reports a refusal,
            // as for a locked file.
            E::NoWritingKey(why) => {
                let refusal = api::Error::new(Reason::InvalidRequest, why);
                return Self::reported_as(Exception::InternalServer, refusal);
            }
            E::BackupInUse(_) => Exception::BackupInUse,
            E::TooManyBackups(_) => Exception::LimitExceeded,
            E::InvalidTime(_) => Exception::InvalidRestoreTime,
            E::Archive(backup::Error::Store(_)) | E::Delayed(_) => Exception::InternalServer,
            // SDKs must not repeat these.
            E::Archive(backup::Error::Damaged { .. } | backup::Error::Locked { .. })
            | E::Broken(_)
            | E::NoStore => Exception::Validation,
        };
        Error::new(exception, error.to_string()).into()
    }
}
