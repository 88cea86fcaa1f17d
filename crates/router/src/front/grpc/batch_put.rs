//! `KeyValue.BatchPut`: writes several items, with a result for each. Not atomic.

use ::dynamodb::permission::Need;
use api::v1::{BatchPutRequest, BatchPutResponse, BatchPutResult, PutRequest, batch_put_result};
use api::{Error, convert};
use futures::FutureExt as _;
use futures::future::{join, join_all};
use model::Write;
use model::limits::MAX_BATCH_BYTES;

use super::{plain, put};
use crate::core::database::call::Call;
use crate::core::database::{Database, ItemWrite};

/// Writes up to 100 items with at most 4 MiB together.
pub(crate) async fn batch_put(
    database: &Database,
    request: BatchPutRequest,
    call: Call<'_>,
) -> Result<BatchPutResponse, Error> {
    convert::batch_len("items", request.items.len())?;
    check_bytes(&request.items)?;
    let puts = &request.items;
    let writes: Vec<_> = puts.iter().map(write).collect();
    // An invalid put fails on its own.
    let need = |(put, write): (&PutRequest, &Result<Write, Error>)| {
        let table = put.table.parse().ok()?;
        Some(Need::of_plain_write(table, write.as_ref().ok()?, false))
    };
    let needs = || Ok(puts.iter().zip(&writes).filter_map(need).collect());
    database.judge(call, needs).await?;
    let (mut items, mut alone) = (Vec::with_capacity(puts.len()), Vec::new());
    let mut settled: Vec<_> = puts.iter().map(|_| None).collect();
    for ((put, write), result) in puts.iter().zip(&writes).zip(&mut settled) {
        // Looking a table up may take until the deadline, and must not hold up the other puts.
        let (Ok(write), Some(_)) = (write, database.directory.available(&put.table)) else {
            alone.push(put::put(database, put.clone(), call).map(|it| *result = Some(it)));
            continue;
        };
        let request = put.request_id.map(Into::into);
        match put::open(database, call, &put.table, put.expires).await {
            Ok(table) => items.push(ItemWrite {
                table,
                write,
                request,
            }),
            Err(error) => *result = Some(Err(error)),
        }
    }
    let (written, _) = join(database.write_all(call, &items), join_all(alone)).await;
    let written = written.into_iter().map(|it| put::response(&it?));
    let results = plain::merge(settled, written).map(|result| BatchPutResult {
        result: Some(match result {
            Ok(item) => batch_put_result::Result::Item(item),
            Err(error) => batch_put_result::Result::Error(error.into()),
        }),
    });
    Ok(BatchPutResponse {
        results: results.collect(),
    })
}

fn write(put: &PutRequest) -> Result<Write, Error> {
    plain::put(
        put.key.clone(),
        &put.value,
        put.expires,
        put.condition.as_ref(),
    )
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
