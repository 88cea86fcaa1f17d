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
use crate::core::database::{Database, ItemRead, Room};

const ROOM: Room = Room {
    bytes: MAX_BATCH_BYTES,
    size: |read, item| plain::value(read.key, item).map_or(0, |it| it.value.len()),
    least_round: 32,
};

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
    let (mut reads, mut refusals) = (Vec::with_capacity(keys.len()), Vec::new());
    for (table, key) in &keys {
        let read = match key {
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
    let items = database.get_within(call, &reads, ROOM).await;
    let items = reads.iter().zip(items);
    let items = items.map(|(read, item)| get::response(read.key, item.ok_or_else(full)??));
    let results = plain::merge(refusals, items).map(|result| BatchGetResult {
        result: Some(match result {
            Ok(item) => batch_get_result::Result::Item(item),
            Err(error) => batch_get_result::Result::Error(error.into()),
        }),
    });
    let results = results.collect();
    Ok(BatchGetResponse { results })
}

fn full() -> Error {
    Error::new(
        Reason::Overloaded,
        "the answer to this batch is full: read this key again",
    )
}
