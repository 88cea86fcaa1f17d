//! `KeyValue.BatchGet`: executes gets concurrently, with a result for each.
//!
//! A response holds at most 4 MiB of values. Items beyond that get `OVERLOADED`. A caller that
//! repeats the failed gets receives everything in the end.

use std::sync::atomic::{AtomicUsize, Ordering};

use ::dynamodb::permission::Need;
use api::v1::{
    BatchGetRequest, BatchGetResponse, BatchGetResult, GetRequest, GetResponse, KeyOf,
    batch_get_result,
};
use api::{Error, Reason, convert};
use futures::stream::{self, StreamExt as _};
use model::limits::MAX_BATCH_BYTES;

use crate::core::database::Database;
use crate::core::database::call::Call;

/// Limit on concurrent gets of one batch. It bounds the data that is read although the response has
/// no room for it.
const CONCURRENT_GETS: usize = 32;

pub(crate) async fn batch_get(
    database: &Database,
    request: BatchGetRequest,
    call: Call<'_>,
) -> Result<BatchGetResponse, Error> {
    convert::batch_len("keys", request.keys.len())?;
    let needs = || Ok(request.keys.iter().filter_map(need).collect());
    database.judge(call, needs).await?;
    let used = AtomicUsize::new(0);
    let mut gets = Vec::with_capacity(request.keys.len());
    for of in request.keys {
        let get = GetRequest {
            table: of.table,
            key: of.key,
            consistent: request.consistent,
        };
        gets.push(get_if_room(database, get, call, &used));
    }
    let gets = stream::iter(gets).buffered(CONCURRENT_GETS);
    let results = gets.map(|result| BatchGetResult {
        result: Some(match result {
            Ok(item) => batch_get_result::Result::Item(item),
            Err(error) => batch_get_result::Result::Error(error.into()),
        }),
    });
    Ok(BatchGetResponse {
        results: results.collect().await,
    })
}

/// `None` for an invalid get, which fails on its own.
fn need(of: &KeyOf) -> Option<Need> {
    let key = convert::key(of.key.clone()).ok()?;
    Some(Need::of_plain_get(of.table.parse().ok()?, &key, false))
}

async fn get_if_room(
    database: &Database,
    get: GetRequest,
    call: Call<'_>,
    used: &AtomicUsize,
) -> Result<GetResponse, Error> {
    if used.load(Ordering::Relaxed) >= MAX_BATCH_BYTES {
        return Err(full());
    }
    let item = super::get::get(database, get, call).await?;
    let before = used.fetch_add(item.value.len(), Ordering::Relaxed);
    if before + item.value.len() > MAX_BATCH_BYTES {
        return Err(full());
    }
    Ok(item)
}

fn full() -> Error {
    Error::new(
        Reason::Overloaded,
        "the answer to this batch is full: read this key again",
    )
}
