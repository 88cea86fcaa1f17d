use std::time::Duration;

use model::{Consistency, Page};

use super::*;

const SHARD: ShardId = ShardId::new(1, 0);

fn write(entry: u64, bytes: usize, writer: Writer) -> ItemWritten {
    let entry = Index(entry);
    ItemWritten {
        entry,
        bytes,
        writer,
    }
}

/// All work, the keyed work, and that of the hottest key.
fn figures(meter: &WorkMeter) -> [u64; 3] {
    let work = meter.report(false, |_| None).shards[0];
    let all = work.all.unwrap().work;
    [all, work.keyed_work, work.hottest_key_work]
}

#[tokio::test(start_paused = true)]
async fn a_hot_key_is_counted_exactly_among_many_others() {
    let meter = WorkMeter::default();
    for number in 0..1000 {
        for name in ["hot".to_owned(), number.to_string()] {
            let key = Key::new(name.into()).unwrap();
            meter.count_get(SHARD, &key, &Ok(Response::Item(None)));
        }
    }
    assert_eq!(figures(&meter), [2000, 2000, 1000]);
    tokio::time::advance(Duration::from_secs(12)).await;
    assert!(meter.report(false, |_| None).shards.is_empty());
    assert_eq!(meter.total_work(), 2000);
}

#[tokio::test(start_paused = true)]
async fn a_query_is_keyed_but_a_scan_and_background_work_are_not() {
    let meter = WorkMeter::default();
    let mut scan = Box::new(shard::testing::query("key"));
    for bytes in [4097, 40_960] {
        let read = Read::Scan {
            scan: scan.clone(),
            consistency: Consistency::Strong,
        };
        let page = Page {
            bytes,
            ..Page::default()
        };
        meter.count_read(SHARD, &read, &Ok(Response::Page(page)));
        scan.partition = None;
    }
    meter.count_writes(SHARD, &[write(1, 102_400, Writer::Background)], |_| true);
    assert_eq!(figures(&meter), [112, 2, 2]);
}

#[tokio::test(start_paused = true)]
async fn only_a_write_whose_caller_waits_is_keyed() {
    let meter = WorkMeter::default();
    let writes = [1, 2, 3].map(|entry| write(entry, 10, Writer::Client(KeyHash(entry))));
    meter.count_writes(SHARD, &writes, |entry| entry == Index(3));
    assert_eq!(figures(&meter), [3, 1, 1]);
}

#[tokio::test(start_paused = true)]
async fn the_written_keys_of_an_index_are_named() {
    let meter = WorkMeter::default();
    let writes = ["us", "eu", "eu"].map(|key| write(1, 10, Writer::Index(key.into())));
    meter.count_writes(SHARD, &writes, |_| true);
    let work = meter.report(true, |_| Some(NodeId(5)));
    let keys = work.index_keys.iter();
    let keys: Vec<_> = keys
        .map(|it| (&it.key[..], it.written.unwrap().writes))
        .collect();
    assert_eq!(keys, [(&b"eu"[..], 2), (b"us", 1)]);
    assert_eq!(work.shards[0].entries.unwrap().writes, 3);
    assert_eq!(work.shards[0].leader, 5);
}
