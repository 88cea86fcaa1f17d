//! `KeyValue.BatchGet`: reads several items, with a result for each.
//!
//! A response holds at most 4 MiB of values. Items beyond that get `OVERLOADED`. A caller that
//! repeats the failed gets receives everything in the end.

use ::dynamodb::access::Right;
use ::dynamodb::permission::Need;
use api::v1::{BatchGetRequest, BatchGetResponse, BatchGetResult, KeyOf, batch_get_result};
use api::{Error, Reason, convert};
use model::limits::MAX_BATCH_BYTES;
use model::{Consistency, Key};

use super::{get, plain};
use crate::core::database::call::Call;
use crate::core::database::{Database, ItemRead};

/// Limit on concurrent gets of one batch. It bounds the data that is read although the response has
/// no room for it.
const CONCURRENT_GETS: usize = 32;

pub(crate) async fn batch_get(
    database: &Database,
    request: BatchGetRequest,
    call: Call<'_>,
) -> Result<BatchGetResponse, Error> {
    convert::batch_len("keys", request.keys.len())?;
    let key = |of: &KeyOf| convert::key(of.key.clone());
    let keys: Vec<_> = request.keys.iter().map(|of| (&of.table, key(of))).collect();
    // An invalid get fails on its own.
    let need = |(table, key): &(&String, Result<Key, Error>)| {
        Some(Need::of_plain_get(
            table.parse().ok()?,
            key.as_ref().ok()?,
            false,
        ))
    };
    let needs = || Ok(keys.iter().filter_map(need).collect());
    database.judge(call, needs).await?;
    let consistency = Consistency::strong_if(request.consistent);
    let (mut results, mut used) = (Vec::with_capacity(keys.len()), 0);
    for round in keys.chunks(CONCURRENT_GETS) {
        let (mut reads, mut refusals) = (Vec::with_capacity(round.len()), Vec::new());
        for (table, key) in round {
            let read = match key {
                _ if used >= MAX_BATCH_BYTES => Err(full()),
                Err(error) => Err(error.clone()),
                // Policies were not asked about it.
                Ok(_)
                    if call.caller.has_policies()
                        && let Err(error) = convert::table_name("table", table) =>
                {
                    Err(error)
                }
                Ok(key) => plain::open(database, call, table, Right::Read).map(|table| ItemRead {
                    table,
                    key,
                    consistency,
                }),
            };
            refusals.push(read.map(|it| reads.push(it)).err().map(Err));
        }
        let items = database.get_all(call, &reads).await;
        let items = reads.iter().zip(items).map(|(read, item)| {
            let item = get::response(read.key, item?)?;
            used += item.value.len();
            if used > MAX_BATCH_BYTES {
                Err(full())
            } else {
                Ok(item)
            }
        });
        results.extend(plain::merge(refusals, items).map(|result| BatchGetResult {
            result: Some(match result {
                Ok(item) => batch_get_result::Result::Item(item),
                Err(error) => batch_get_result::Result::Error(error.into()),
            }),
        }));
    }
    Ok(BatchGetResponse { results })
}

fn full() -> Error {
    Error::new(
        Reason::Overloaded,
        "the answer to this batch is full: read this key again",
    )
}
