//! `KeyValue.TransactPut`.

use std::sync::Arc;

use ::dynamodb::access::Right;
use ::dynamodb::permission::Need;
use api::v1::{TransactAction, TransactPutItem, TransactPutRequest, TransactPutResponse};
use api::{Error, convert};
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
    let need = |item: &TransactPutItem| {
        let table = convert::table_name("table", &item.table)?;
        Ok(Need::of_plain_write(table, &write(item)?, true))
    };
    let needs = || {
        convert::batch_len("items", request.items.len())?;
        request.items.iter().map(need).collect()
    };
    database.judge(call, needs).await?;
    let writes = request.items.iter().map(|item| {
        let write = write(item)?;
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

fn write(item: &TransactPutItem) -> Result<Write, Error> {
    let (key, condition) = (item.key.clone(), item.condition.as_ref());
    match item.action() {
        TransactAction::Put => plain::put(key, &item.value, 0, condition),
        TransactAction::Delete => plain::delete(key, condition),
        TransactAction::Check => Ok(Write {
            action: Action::Keep,
            ..plain::delete(key, condition)?
        }),
    }
}
