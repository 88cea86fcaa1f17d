//! Partitions with many dead versions, each beside a fresh one with the same live items.

use futures::future::try_join_all;

use super::{BATCH_ITEMS, ITEMS_PER_PARTITION, Items, add_request, item, key};
use crate::Failure;
use crate::points::{ITEM_BYTES, Work};

const DELETES: u64 = 300_000;
const UPDATES: u64 = 15_000;
/// The clients that work off the queue.
const WORKERS: usize = 8;

/// The partition that a kind of work queries, and its number of live items.
pub(super) fn partition(work: Work) -> Option<(&'static str, u64)> {
    match work {
        Work::UsedHead => Some(("used-queue", 1)),
        Work::FreshHead => Some(("fresh-queue", 1)),
        Work::UpdatedPartition => Some(("used-counter", ITEMS_PER_PARTITION)),
        Work::FreshPartition => Some(("fresh-counter", ITEMS_PER_PARTITION)),
        _ => None,
    }
}

/// Puts and deletes the items of a queue, and leaves one item behind them.
pub(crate) async fn use_queue(clients: &[Items]) -> Result<(), Failure> {
    eprintln!("putting and deleting {DELETES} items");
    let work = async |(first, client): (u64, &Items)| {
        let size = BATCH_ITEMS as u64;
        for batch in (first..DELETES / size).step_by(WORKERS) {
            let keys = (batch * size..(batch + 1) * size).map(|at| key("used-queue", at));
            let items = keys.clone().map(|key| item(key, ITEM_BYTES));
            client.write_batch("PutRequest", "Item", items).await?;
            client.write_batch("DeleteRequest", "Key", keys).await?;
        }
        let heads = ["used-queue", "fresh-queue"].map(|id| item(key(id, DELETES), ITEM_BYTES));
        client.write_batch("PutRequest", "Item", heads).await
    };
    let workers = (0..).zip(clients.iter().cycle()).take(WORKERS);
    let done = try_join_all(workers.map(work)).await;
    done.map(drop).map_err(Failure::to("use the queue"))
}

/// Updates one item of a partition again and again. A single client does it, because a batch of
/// concurrent updates would leave only one version.
pub(crate) async fn use_counter(client: &Items) -> Result<(), Failure> {
    eprintln!("updating an item {UPDATES} times");
    for id in ["used-counter", "fresh-counter"] {
        let items = (0..ITEMS_PER_PARTITION).map(|at| item(key(id, at), ITEM_BYTES));
        let written = client.write_batch("PutRequest", "Item", items).await;
        written.map_err(Failure::to("write the counter"))?;
    }
    let request = add_request(&key("used-counter", 0));
    for _ in 0..UPDATES {
        let updated = client.call("UpdateItem", &request).await;
        updated.map_err(Failure::to("update the counter"))?;
    }
    Ok(())
}
