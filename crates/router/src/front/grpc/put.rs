//! `KeyValue.Put`.

use ::dynamodb::access::Right;
use ::dynamodb::permission::Need;
use api::Error;
use api::v1::{PutRequest, PutResponse};
use model::Response;

use super::plain;
use crate::core::data_nodes::unexpected_response;
use crate::core::database::Database;
use crate::core::database::call::Call;

pub(crate) async fn put(
    database: &Database,
    request: PutRequest,
    call: Call<'_>,
) -> Result<PutResponse, Error> {
    let write = plain::put(
        request.key,
        &request.value,
        request.expires,
        request.condition.as_ref(),
    )?;
    let need = |table| Need::of_plain_write(table, &write, false);
    plain::judge(database, call, &request.table, need).await?;
    if request.expires > 0 {
        let table = database.open(call, &request.table, Right::Write).await?;
        if table.value.features.expiry.as_deref() != Some(plain::EXPIRES) {
            let message = format!(
                "items of table {} don't expire: switch that on for the attribute `{}`, with \
                 UpdateTimeToLive of DynamoDB's protocol",
                request.table,
                plain::EXPIRES
            );
            return Err(Error::invalid(plain::EXPIRES, message));
        }
    }
    let id = request.request_id.map(Into::into);
    let table = plain::open(database, call, &request.table, Right::Write)?;
    match database.write(call, table, &write, id).await? {
        Response::Applied { version } => Ok(PutResponse { version }),
        Response::UpdateFailed(error) => Err(Error::invalid("value", error)),
        _ => Err(unexpected_response("put")),
    }
}
