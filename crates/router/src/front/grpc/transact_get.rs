//! `KeyValue.TransactGet`.

use ::dynamodb::access::Right;
use ::dynamodb::permission::Need;
use api::v1::{KeyOf, TransactGetRequest, TransactGetResponse};
use api::{Error, convert};

use super::get::response;
use super::plain;
use crate::core::database::Database;
use crate::core::database::call::Call;

/// Reads several items at a single point in time.
pub(crate) async fn transact_get(
    database: &Database,
    request: TransactGetRequest,
    call: Call<'_>,
) -> Result<TransactGetResponse, Error> {
    let need = |of: &KeyOf| {
        let (table, key) = (convert::table_name("table", &of.table)?, of.key.clone());
        Ok(Need::of_plain_get(table, &convert::key(key)?, true))
    };
    let needs = || {
        convert::batch_len("keys", request.keys.len())?;
        request.keys.iter().map(need).collect()
    };
    database.judge(call, needs).await?;
    let keys = request.keys.iter();
    let keys = keys.map(|of| {
        let table = plain::open(database, call, &of.table, Right::Read)?;
        Ok((table, convert::key(of.key.clone())?))
    });
    let keys: Vec<_> = keys.collect::<Result<_, Error>>()?;
    let items = database.transact_get(call, &keys).await?;
    let items = keys.iter().zip(items);
    let items = items.map(|((_, key), item)| response(key, item));
    Ok(TransactGetResponse {
        items: items.collect::<Result<_, _>>()?,
    })
}
