//! `KeyValue.TransactPut`.

use std::sync::Arc;

use ::dynamodb::access::Right;
use api::Error;
use api::v1::{TransactAction, TransactPutRequest, TransactPutResponse};
use model::{Action, Write};

use super::plain;
use crate::core::database::Database;
use crate::core::database::call::Call;

/// Writes, deletes or checks several items atomically.
pub(crate) async fn transact_put(
    database: &Arc<Database>,
    request: TransactPutRequest,
    call: Call<'_>,
) -> Result<TransactPutResponse, Error> {
    let writes = request.items.iter().map(|item| {
        let (key, condition) = (item.key.clone(), item.condition.as_ref());
        let write = match item.action() {
            TransactAction::Put => plain::put(key, &item.value, 0, condition)?,
            TransactAction::Delete => plain::delete(key, condition)?,
            TransactAction::Check => Write {
                action: Action::Keep,
                ..plain::delete(key, condition)?
            },
        };
        Ok((
            plain::open(database, call, &item.table, Right::Write)?,
            write,
        ))
    });
    let writes: Vec<_> = writes.collect::<Result<_, Error>>()?;
    let token = &request.client_request_token;
    let versions = database.transact_write(call, &writes, token).await?;
    Ok(TransactPutResponse { versions })
}
