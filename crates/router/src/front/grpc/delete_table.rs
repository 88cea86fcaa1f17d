//! `Tables.DeleteTable`.

use std::sync::Arc;

use ::dynamodb::permission::Need;
use ::dynamodb::{OperationName, Region};
use api::v1::{DeleteTableRequest, DeleteTableResponse};
use api::{Error, convert};

use crate::core::database::Database;
use crate::core::database::call::Call;
use crate::core::tables::Wait;
use crate::work::backups::{BackupAdmin, Backups};
use crate::work::delete_table;

pub(crate) async fn delete_table(
    database: &Database,
    backups: &Arc<Backups>,
    request: DeleteTableRequest,
    call: Call<'_>,
) -> Result<DeleteTableResponse, Error> {
    let name = convert::table_name("name", &request.name)?;
    let need = || {
        Ok(vec![Need::of_table(
            OperationName::DeleteTable,
            name.clone(),
        )])
    };
    database.judge(call, need).await?;
    let admin = database.admin_to_delete(call, &name).await?;
    let admin = &BackupAdmin::new(admin, backups);
    let client = (call.caller.judged(name.as_str()), Region::default());
    delete_table::delete_judged(admin, &name, client, Wait::UntilDone, call.deadline).await?;
    Ok(DeleteTableResponse {})
}
