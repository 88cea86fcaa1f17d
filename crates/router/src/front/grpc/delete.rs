//! `KeyValue.Delete`.

use ::dynamodb::access::Right;
use ::dynamodb::permission::Need;
use api::Error;
use api::v1::{DeleteRequest, DeleteResponse};

use super::plain;
use crate::core::database::Database;
use crate::core::database::call::Call;

/// Removes an item. Succeeds also if it does not exist.
pub(crate) async fn delete(
    database: &Database,
    request: DeleteRequest,
    call: Call<'_>,
) -> Result<DeleteResponse, Error> {
    let write = plain::delete(request.key, request.condition.as_ref())?;
    let need = |table| Need::of_plain_write(table, &write, false);
    plain::judge(database, call, &request.table, need).await?;
    let id = request.request_id.map(Into::into);
    let table = plain::open(database, call, &request.table, Right::Write)?;
    database.write(call, table, &write, id).await?;
    Ok(DeleteResponse {})
}
