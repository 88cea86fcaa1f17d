//! `Cluster.AdoptBackupStore`.

use ::dynamodb::access::Right;
use api::v1::{AdoptBackupStoreRequest, AdoptBackupStoreResponse};
use api::{Error, Reason};
use tokio::time::timeout_at;

use crate::core::database::Database;
use crate::core::database::call::Call;
use crate::work::backups::{self, mark};

pub(crate) async fn adopt(
    database: &Database,
    _request: AdoptBackupStoreRequest,
    call: Call<'_>,
) -> Result<AdoptBackupStoreResponse, Error> {
    let admin = database.admin(call, None, Right::Operator)?;
    match timeout_at(call.deadline, mark::adopt(admin)).await {
        Ok(Ok(())) => Ok(AdoptBackupStoreResponse {}),
        Ok(Err(backups::Error::Database(error))) => Err(error),
        Ok(Err(error)) => Err(Error::new(Reason::ConditionFailed, error.to_string())),
        Err(_) => Err(Error::outcome_unknown(
            "the backup store or ZooKeeper did not answer in time",
        )),
    }
}
