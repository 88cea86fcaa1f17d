//! Searches the shards that this node leads for expired items, and proposes their deletion.
//!
//! The shards take turns, a page at a time, and all of them together are read at a fixed rate. A
//! shard is read again only if it has changed or one of its items is due.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use model::{Key, Lsn, ShardId, Upkeep};
use shard::ReadHandle;
use tokio::time::{Instant, sleep, timeout};

use super::links::Links;

/// A page ends with this many expired items, or this many bytes.
const PAGE: (usize, usize) = (64, 256 << 10);
/// If no item of a shard has the attribute, the pause is this many times as long as the search. So
/// tables that don't use their attribute cost next to nothing.
const IDLE_FACTOR: u32 = 20;
/// How long a shard may keep the others waiting.
const PATIENCE: Duration = Duration::from_secs(5);

/// The current or last search of a shard.
struct Search {
    attribute: String,
    /// The shard's last change when it began.
    lsn: Lsn,
    began: Instant,
    /// It continues after this key. `None` once it has ended.
    after: Option<Key>,
    /// The earliest expiry that it has seen, in seconds since the Unix epoch.
    earliest: Option<u64>,
    /// The next one does not begin before this.
    next: Instant,
}

pub(super) async fn run(links: Arc<Links>) -> Infallible {
    let mut searches: BTreeMap<ShardId, Search> = BTreeMap::new();
    loop {
        let mut kept = BTreeMap::new();
        for reader in links.readers.led_by(links.node) {
            let mut search = searches.remove(&reader.shard());
            step(&links, &reader, &mut search).await;
            kept.extend(search.map(|search| (reader.shard(), search)));
        }
        searches = kept;
        if searches.values().all(|search| search.after.is_none()) {
            sleep(Duration::from_millis(
                links.tuning.expiry_pause_millis.min(1000),
            ))
            .await;
        }
    }
}

/// Reads the next page of a shard, if it is time for that.
async fn step(links: &Links, reader: &ReadHandle, search: &mut Option<Search>) {
    let shard = reader.shard();
    let tables = links.tables.borrow().clone();
    let features = tables.get(&shard.table).map(|table| &table.features);
    let Some((version, attribute)) =
        features.and_then(|it| Some((it.version, it.expiry.as_ref()?)))
    else {
        *search = None;
        return;
    };
    let now_millis = links.clock.now().wall_millis;
    let before_seconds = now_millis.saturating_sub(links.tuning.expiry_delay_millis) / 1000;
    let lsn = reader.last_lsn();
    search.take_if(|search| search.attribute != *attribute);
    if let Some(ended) = search.as_ref().filter(|search| search.after.is_none()) {
        let is_due = ended.lsn != lsn || ended.earliest.is_some_and(|time| time < before_seconds);
        if !is_due || Instant::now() < ended.next {
            return;
        }
        *search = None;
    }
    let search = search.get_or_insert_with(|| Search {
        attribute: attribute.clone(),
        lsn,
        began: Instant::now(),
        after: None,
        earliest: None,
        next: Instant::now(),
    });

    let (reader, name, after) = (reader.clone(), attribute.clone(), search.after.take());
    let read = move || (reader.items()?).expiring(&name, after.as_ref(), before_seconds, PAGE);
    let Some(found) = links.read(read).await else {
        // The search has ended, and is repeated.
        search.earliest = Some(0);
        return;
    };
    search.earliest = search.earliest.into_iter().chain(found.earliest).min();
    search.after = found.last_key;
    if !found.expired.is_empty() && links.clocks_agree(shard, now_millis).await {
        let expire = Upkeep::Expire {
            version,
            attribute: attribute.clone(),
            before_seconds,
            keys: found.expired,
        };
        if timeout(PATIENCE, links.propose(shard, expire))
            .await
            .is_err()
        {
            search.after = None;
        }
    }
    sleep(Duration::from_secs(found.bytes as u64) / links.tuning.expiry_bytes_per_second.max(1))
        .await;
    let idle = search.began.elapsed() * IDLE_FACTOR * u32::from(search.earliest.is_none());
    search.next =
        Instant::now() + idle.max(Duration::from_millis(links.tuning.expiry_pause_millis));
}
