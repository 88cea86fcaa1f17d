//! Writes by a fixed schedule, so that a slow cluster gets no less work.

use futures::stream::{self, FuturesUnordered};
use futures::{StreamExt as _, TryStreamExt as _};
use serde_json::{Value, json};
use tokio::time::interval;

use super::tables::TABLE;
use super::{Checked, SECOND, Script};

/// The time from the write of an item to its expiry.
const LIFE_SECONDS: u64 = 2;
/// The keys of the items that never expire begin with this.
pub(super) const LASTING: &str = "lasting-";

#[derive(Clone, Copy)]
pub(super) struct Load {
    pub(super) batches_per_second: u32,
    pub(super) batch_items: u64,
    pub(super) item_bytes: u64,
    /// The writes take turns among so many keys.
    pub(super) keys: u64,
    /// One of so many items never expires.
    pub(super) lasting_one_in: u64,
}

/// What the clients have sent.
#[derive(Default)]
pub(super) struct Writes {
    count: u64,
    pub(super) bytes: u64,
    pub(super) failed_batches: u64,
}

/// The key of an item that expires ends with that time, in seconds.
pub(super) fn expiry_in(key: &[u8]) -> Option<u64> {
    str::from_utf8(key).ok()?.split_once('@')?.1.parse().ok()
}

impl Script {
    fn next_item(&self, load: Load) -> Value {
        let (mut writes, now) = (self.writes.lock(), self.time.wall_millis());
        writes.count += 1;
        writes.bytes += load.item_bytes;
        let (number, expiry) = (writes.count % load.keys, now / 1000 + LIFE_SECONDS);
        let value = format!("{:08}", writes.count).repeat(load.item_bytes as usize / 8);
        // All shards feed the same shard of the index, which makes that the narrowest place.
        let mut item =
            json!({"p": {"S": format!("{LASTING}{number}")}, "g": {"S": "all"}, "v": {"S": value}});
        if !writes.count.is_multiple_of(load.lasting_one_in) {
            item["p"]["S"] = format!("{number}@{expiry}").into();
            item["t"] = json!({"N": expiry.to_string()});
        }
        item
    }

    async fn write_batch(&self, region: usize, load: Load) {
        let put = |_| json!({"PutRequest": {"Item": self.next_item(load)}});
        let puts: Value = (0..load.batch_items).map(put).collect();
        let request = json!({"RequestItems": {TABLE: puts}});
        let response = self.call_in(region, "BatchWriteItem", &request).await;
        if !response.is_ok_and(|it| it["UnprocessedItems"][TABLE].is_null()) {
            self.writes.lock().failed_batches += 1;
        }
    }

    /// Writes through all routers in turn, until `work` ends.
    pub(super) async fn under<T>(&self, load: Load, work: impl Future<Output = T>) -> T {
        let mut schedule = interval(SECOND / load.batches_per_second);
        let (mut work, mut batches, mut region) = (Box::pin(work), FuturesUnordered::new(), 0);
        loop {
            tokio::select! {
                biased;
                result = &mut work => return result,
                Some(()) = batches.next() => {}
                _ = schedule.tick() => {
                    region = (region + 1) % self.clients.len();
                    batches.push(self.write_batch(region, load));
                }
            }
        }
    }

    /// Writes each key once, as fast as some clients can.
    pub(super) async fn fill(&self, load: Load) -> Checked {
        let put = |_| async move {
            let request = json!({"TableName": TABLE, "Item": self.next_item(load)});
            self.call("PutItem", &request).await.map(drop)
        };
        let puts = stream::iter(0..load.keys).map(put);
        puts.buffer_unordered(12).try_collect().await
    }
}
