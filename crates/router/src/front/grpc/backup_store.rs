//! `Cluster.AdoptBackupStore` and `Cluster.AdvanceRetentionClock`.

use std::sync::Arc;

use ::dynamodb::access::Right;
use api::v1::{
    AdoptBackupStoreRequest, AdoptBackupStoreResponse, AdvanceRetentionClockRequest,
    AdvanceRetentionClockResponse,
};
use api::{Error, Reason};
use tokio::time::timeout_at;

use crate::core::database::Database;
use crate::core::database::call::Call;
use crate::work::backups::{self, BackupAdmin, Backups, mark, retention};

pub(crate) async fn adopt(
    database: &Database,
    backups: &Arc<Backups>,
    _request: AdoptBackupStoreRequest,
    call: Call<'_>,
) -> Result<AdoptBackupStoreResponse, Error> {
    let admin = database.admin(call, None, Right::Operator)?;
    let admin = &BackupAdmin::new(admin, backups);
    in_time(call, mark::adopt(admin)).await?;
    Ok(AdoptBackupStoreResponse {})
}

pub(crate) async fn advance_clock(
    database: &Database,
    backups: &Arc<Backups>,
    request: AdvanceRetentionClockRequest,
    call: Call<'_>,
) -> Result<AdvanceRetentionClockResponse, Error> {
    let admin = database.admin(call, None, Right::Operator)?;
    let admin = &BackupAdmin::new(admin, backups);
    let reading = in_time(call, retention::advance(admin, request.to_millis)).await?;
    Ok(AdvanceRetentionClockResponse {
        clock_millis: reading.millis,
        wall_millis: reading.wall_millis,
    })
}

pub(super) async fn in_time<T>(
    call: Call<'_>,
    work: impl Future<Output = Result<T, backups::Error>>,
) -> Result<T, Error> {
    match timeout_at(call.deadline, work).await {
        Ok(Ok(done)) => Ok(done),
        Ok(Err(backups::Error::Database(error))) => Err(error),
        Ok(Err(error)) => Err(Error::new(Reason::ConditionFailed, error.to_string())),
        Err(_) => Err(Error::outcome_unknown(
            "the backup store or ZooKeeper did not answer in time",
        )),
    }
}
