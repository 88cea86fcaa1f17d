//! `KeyValue.Get`.

use ::dynamodb::access::Right;
use ::dynamodb::permission::Need;
use api::v1::{GetRequest, GetResponse};
use api::{Error, convert};
use model::{Consistency, Key, VersionedValue};

use super::plain;
use crate::core::database::Database;
use crate::core::database::call::Call;

pub(crate) async fn get(
    database: &Database,
    request: GetRequest,
    call: Call<'_>,
) -> Result<GetResponse, Error> {
    let key = convert::key(request.key)?;
    let consistency = Consistency::strong_if(request.consistent);
    let need = |table| Need::of_plain_get(table, &key, false);
    plain::judge(database, call, &request.table, need).await?;
    let table = plain::open(database, call, &request.table, Right::Read)?;
    let item = database.get(call, table, &key, consistency);
    response(&key, item.await?)
}

/// Converts an item that was read.
pub(super) fn response(key: &Key, item: Option<VersionedValue>) -> Result<GetResponse, Error> {
    let Some(item) = item else {
        return Ok(GetResponse::default());
    };
    let item = plain::value(key, &item)?;
    Ok(GetResponse {
        found: true,
        value: item.value,
        version: item.version,
    })
}
