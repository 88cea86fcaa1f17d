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
use crate::core::database::gate::TableRef;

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
    let table = open(database, call, &request.table, request.expires).await?;
    let id = request.request_id.map(Into::into);
    response(&database.write(call, table, &write, id).await?)
}

/// Opens a table for a put, which may have a time to expire.
pub(super) async fn open<'a>(
    database: &Database,
    call: Call<'_>,
    name: &'a str,
    expires: u64,
) -> Result<TableRef<'a>, Error> {
    if expires > 0 {
        let table = database.open(call, name, Right::Write).await?;
        if table.value.features.expiry.as_deref() != Some(plain::EXPIRES) {
            let message = format!(
                "items of table {name} don't expire: switch that on for the attribute `{}`, with \
                 UpdateTimeToLive of DynamoDB's protocol",
                plain::EXPIRES
            );
            return Err(Error::invalid(plain::EXPIRES, message));
        }
    }
    plain::open(database, call, name, Right::Write)
}

pub(super) fn response(response: &Response) -> Result<PutResponse, Error> {
    match *response {
        Response::Applied { version } => Ok(PutResponse { version }),
        Response::UpdateFailed(ref error) => Err(Error::invalid("value", error)),
        _ => Err(unexpected_response("put")),
    }
}
