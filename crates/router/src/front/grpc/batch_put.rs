//! `KeyValue.BatchPut`: executes puts concurrently, with a result for each. Not atomic.

use ::dynamodb::permission::Need;
use api::v1::{BatchPutRequest, BatchPutResponse, BatchPutResult, PutRequest, batch_put_result};
use api::{Error, convert};
use futures::future::join_all;
use model::limits::MAX_BATCH_BYTES;

use super::plain;
use crate::core::database::Database;
use crate::core::database::call::Call;

/// Writes up to 100 items with at most 4 MiB together.
pub(crate) async fn batch_put(
    database: &Database,
    request: BatchPutRequest,
    call: Call<'_>,
) -> Result<BatchPutResponse, Error> {
    convert::batch_len("items", request.items.len())?;
    check_bytes(&request.items)?;
    let needs = || Ok(request.items.iter().filter_map(need).collect());
    database.judge(call, needs).await?;
    let puts = request
        .items
        .into_iter()
        .map(|item| super::put::put(database, item, call));
    let results = join_all(puts).await.into_iter().map(|result| {
        let result = match result {
            Ok(item) => batch_put_result::Result::Item(item),
            Err(error) => batch_put_result::Result::Error(error.into()),
        };
        BatchPutResult {
            result: Some(result),
        }
    });
    Ok(BatchPutResponse {
        results: results.collect(),
    })
}

/// `None` for an invalid put, which fails on its own.
fn need(put: &PutRequest) -> Option<Need> {
    let (key, condition) = (put.key.clone(), put.condition.as_ref());
    let write = plain::put(key, &put.value, put.expires, condition).ok()?;
    Some(Need::of_plain_write(put.table.parse().ok()?, &write, false))
}

fn check_bytes(items: &[PutRequest]) -> Result<(), Error> {
    let bytes: usize = items
        .iter()
        .map(|item| item.key.len() + item.value.len())
        .sum();
    if bytes <= MAX_BATCH_BYTES {
        return Ok(());
    }
    let message = format!(
        "the keys and values of a batch have at most {MAX_BATCH_BYTES} bytes together, not {bytes}"
    );
    Err(Error::invalid("items", message))
}
