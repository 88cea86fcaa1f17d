//! Clients that must be served at any time: one per shard, while at most one node at a time is
//! faulty.
//!
//! | property | meaning |
//! |---|---|
//! | `writes-throughout` | a put succeeds within [`PATIENCE`], for any fault of one node and any duration |
//! | `reads-throughout` | the same for an eventual get |
//! | `writes-go-on` | while replicas move and nothing fails, a put takes no longer than an election |
//! | `own-writes` | an eventual get or scan through a router that has confirmed the last write returns it |
//! | `reads-are-fresh` | an eventual get through another router returns every write that was confirmed at least [`OLD`] before it began |

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use client::{Client, Consistency, Error, Scan, TransactItem};
use model::{HashRange, KeyHash};

use super::{Place, Worker, Workload};

/// How long a client waits for an answer.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);
/// The maximum staleness of eventual reads, in microseconds. A replica notices after 3 s that it
/// has no leader, and after 2 s that it applies too slowly.
const OLD: u64 = 5_000_000;
/// The interval between two writes.
const INTERVAL: Duration = Duration::from_millis(500);

impl Workload {
    /// One key per shard, if the workload has such clients.
    pub fn pulses(&self) -> impl Iterator<Item = Place> {
        let tables = self.tables.iter().filter(|_| self.pulses);
        tables.flat_map(|table| {
            let ranges = HashRange::divide(table.shards).into_iter();
            ranges.map(|range| (table.name.clone(), key_in(range, "pulse")))
        })
    }
}

pub(super) fn key_in(range: HashRange, prefix: &str) -> Bytes {
    let keys = (0..).map(|number: u32| Bytes::from(format!("{prefix}-{number}")));
    let mut inside = keys.filter(|key| range.contains(KeyHash::of(key)));
    inside.next().unwrap_or_default()
}

impl Worker {
    /// Writes and reads a key until the run stops it.
    pub async fn pulse(mut self, (table, key): Place, longest_write: Option<u64>) {
        // No router fails, so each of them must serve.
        let mut routers = self.each_router.iter().cycle().skip(self.number as usize);
        let routers = [routers.next(), routers.next()];
        let [Some(own), Some(other)] = routers.map(|router| Some(router?.with_timeout(PATIENCE)))
        else {
            return;
        };
        self.client = own;
        let mut confirmed = VecDeque::new();
        let mut refused_since: Option<u64> = None;
        for round in 0_u64.. {
            if self.record.stopped() {
                return;
            }
            tokio::time::sleep(INTERVAL).await;
            // A transaction is sent to both routers, so that both have written the key.
            let by_both = round % 4 == 3;
            let asked = self.record.time.micros();
            let (version, by_own) = match self.write(&table, &key, by_both).await {
                Ok(written) => written,
                Err(error) => {
                    // A leader refuses writes until it notices that its clock is wrong.
                    let since = *refused_since.get_or_insert(asked);
                    let refused_for = Duration::from_micros(asked - since);
                    if error.to_string().contains("set the clocks") && refused_for < PATIENCE {
                        continue;
                    }
                    let what = format!("a put of {key:?}: {error}");
                    return self.complain("writes-throughout", what);
                }
            };
            refused_since = None;
            confirmed.push_back((self.record.time.micros(), version));
            let begun = self.record.time.micros();
            if longest_write.is_some_and(|longest| begun - asked > longest) {
                let what = format!("a put of {key:?} took {} ms", (begun - asked) / 1000);
                return self.complain("writes-go-on", what);
            }
            let reads = futures::join!(
                read(&self.client, &table, &key),
                scan(&self.client, &table, &key),
                read(&other, &table, &key)
            );
            let (found, scanned, elsewhere) = match reads {
                (Ok(found), Ok(scanned), Ok(elsewhere)) => (found, scanned, elsewhere),
                (Err(error), ..) | (_, Err(error), _) | (.., Err(error)) => {
                    let what = format!("an eventual read of {key:?}: {error}");
                    return self.complain("reads-throughout", what);
                }
            };
            let outdated = found < version || scanned.is_some_and(|scanned| scanned < version);
            if by_own && outdated || by_both && elsewhere < version {
                let what = format!(
                    "{key:?} got version {version}, then the same router finds {found} and {scanned:?} in a scan, and another one {elsewhere} (written through both: {by_both})"
                );
                return self.complain("own-writes", what);
            }
            while confirmed.get(1).is_some_and(|(at, _)| at + OLD <= begun) {
                confirmed.pop_front();
            }
            if let Some((at, version)) = confirmed.front()
                && at + OLD <= begun
                && elsewhere < *version
            {
                let age = (begun - at) / 1000;
                let what = format!(
                    "an eventual get of {key:?} finds version {elsewhere}, and {version} was confirmed {age} ms before"
                );
                return self.complain("reads-are-fresh", what);
            }
        }
    }

    /// Writes a key. Returns its version, and whether this client's own router has confirmed the
    /// write.
    async fn write(
        &mut self,
        table: &str,
        key: &Bytes,
        by_both: bool,
    ) -> Result<(u64, bool), Error> {
        if by_both {
            let write = TransactItem::new(table, key.clone(), self.value(20));
            let token = self.token();
            let (versions, by_own) = self.transact_write(vec![write], Some(&token), false).await;
            return Ok((versions?.first().copied().unwrap_or_default(), by_own));
        }
        self.put(table, table, key.clone(), 20).await?;
        let place = (table.to_owned(), key.clone());
        Ok((self.seen.get(&place).copied().unwrap_or_default(), true))
    }
}

/// The version of an item by an eventual read, or 0 if there is none.
async fn read(client: &Client, table: &str, key: &Bytes) -> Result<u64, Error> {
    let found = client
        .get(table, key.clone(), Consistency::Eventual)
        .await?;
    Ok(found.map_or(0, |item| item.version))
}

/// The same by a scan. `None` if its page ends before the item.
async fn scan(client: &Client, table: &str, key: &Bytes) -> Result<Option<u64>, Error> {
    let page = client.scan(table, &Scan::default()).await?;
    let found = page.items.iter().find(|(found, _)| found == key);
    let missing = page.next.is_none().then_some(0);
    Ok(found.map(|(_, item)| item.version).or(missing))
}
