//! `KeyValue.Scan`.

use ::dynamodb::access::Right;
use ::dynamodb::permission::Need;
use api::v1::{ScanRequest, ScanResponse, ScannedItem};
use api::{Error, convert};
use model::{Consistency, HashRange, Scan, Select, limits};

use super::plain;
use crate::core::database::Database;
use crate::core::database::call::Call;

/// Reads a page of a table's items.
pub(crate) async fn scan(
    database: &Database,
    request: ScanRequest,
    call: Call<'_>,
) -> Result<ScanResponse, Error> {
    let hashes = segment(request.segment, request.total_segments)?;
    let after = Some(request.after).filter(|after| !after.is_empty());
    let after = after.map(convert::key).transpose()?;
    if after
        .as_ref()
        .is_some_and(|key| !hashes.contains(key.hash()))
    {
        let message = "the key is not in this segment: continue with `next` of the same segment";
        return Err(Error::invalid("after", message));
    }
    let scan = Scan {
        hashes,
        partition: None,
        backward: false,
        after,
        limit: match request.limit {
            0 => u32::MAX,
            limit => limit,
        },
        max_bytes: limits::MAX_PAGE_BYTES as u32,
        filter: None,
        select: if request.keys_only {
            Select::Keys
        } else {
            Select::All
        },
    };
    let consistency = Consistency::strong_if(request.consistent);
    let need = |table| Need::of_plain_scan(table, request.keys_only);
    plain::judge(database, call, &request.table, need).await?;
    let table = plain::open(database, call, &request.table, Right::Read)?;
    let page = database.scan(call, table, &scan, consistency).await?;
    let items = page.items.into_iter().map(|(key, item)| {
        let item = if request.keys_only {
            item
        } else {
            plain::value(&key, &item)?
        };
        Ok(ScannedItem {
            key: key.partition,
            value: item.value,
            version: item.version,
        })
    });
    let items = || items.collect::<Result<_, Error>>();
    Ok(ScanResponse {
        items: database.encode(call, items).await?,
        next: page.last_key.map_or_default(|key| key.partition),
    })
}

/// The hashes of a segment. 0 segments stand for the whole table.
fn segment(segment: u32, total: u32) -> Result<HashRange, Error> {
    let total = total.max(1);
    if total > limits::MAX_SEGMENTS {
        let message = format!("a scan has at most {} segments", limits::MAX_SEGMENTS);
        return Err(Error::invalid("total_segments", message));
    }
    let message = "must be less than `total_segments`";
    HashRange::part(segment, total).ok_or_else(|| Error::invalid("segment", message))
}
