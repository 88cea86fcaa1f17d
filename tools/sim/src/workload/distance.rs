//! What distance may cost in a healthy cluster. The client uses the router of one region.
//!
//! | property | meaning |
//! |---|---|
//! | `round-trips` | at equal distances, each operation takes no more round trips than it needs |
//! | `no-election` | connections that are full cause no election |
//! | `sent-once` | they don't make a router repeat its writes either |
//! | `leaders-reach-home` | a table's leaders move to its home under steady writes |

use std::time::Duration;

use bytes::Bytes;
use client::{Client, Consistency, Error, Scan, TransactItem};
use futures::future::{join_all, try_join_all};
use locks::Mutex;
use model::{HashRange, ShardId};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::Worker;
use super::pulse::key_in;
use crate::probe::Leaders;

const TABLE: &str = "spread";
const ROUND_TRIP: Duration = Duration::from_millis(Course::ROUND_TRIP_MILLIS);
const LARGE_BYTES: usize = 300_000;

#[derive(Debug, Clone, Copy)]
pub enum Course {
    RoundTrips,
    FullLink,
    FarHome,
}

impl Course {
    pub const SHARDS: u32 = 6;
    /// The distance for [`Self::RoundTrips`].
    pub const ROUND_TRIP_MILLIS: u64 = 100;
}

struct Trial<'a> {
    worker: &'a Worker,
    region: u8,
    client: &'a Client,
    leaders: Leaders,
    shards: Vec<ShardId>,
    too_slow: Mutex<Vec<String>>,
}

impl Worker {
    pub async fn take_course(&self, course: Course, leaders: Leaders) {
        let run = async {
            let others = leaders.shards();
            self.client.create_table(TABLE, Course::SHARDS, 3).await?;
            // The preferred leaders take over.
            sleep(Duration::from_secs(3)).await;
            let mut shards = leaders.shards();
            shards.retain(|it| !others.contains(it));
            let leads = |region, shard| region_of(&leaders, shard) == Some(region);
            let region = match course {
                // A transaction needs two near leaders, which not each region has.
                Course::RoundTrips => (0..3)
                    .max_by_key(|&it| shards.iter().filter(|&&shard| leads(it, shard)).count())
                    .unwrap_or(0),
                Course::FullLink | Course::FarHome => 0,
            };
            let trial = Trial {
                worker: self,
                region,
                client: &self.each_router[usize::from(region)]
                    .with_timeout(Duration::from_secs(10)),
                leaders,
                shards,
                too_slow: Mutex::default(),
            };
            match course {
                Course::RoundTrips => trial.count_round_trips().await,
                Course::FullLink => trial.fill_links().await,
                Course::FarHome => trial.move_home().await,
            }
        };
        if let Err(error) = run.await {
            self.complain("serves-again", format!("{course:?}: {error}"));
        }
    }
}

fn region_of(leaders: &Leaders, shard: ShardId) -> Option<u8> {
    leaders.of(shard)?.1.region()
}

fn key(shard: u32, name: &str) -> Bytes {
    key_in(HashRange::divide(Course::SHARDS)[shard as usize], name)
}

impl Trial<'_> {
    /// The numbers of the shards that are led in the client's region, or else of the others.
    fn led(&self, is_near: bool) -> Vec<u32> {
        let shards = self.shards.iter();
        let chosen =
            shards.filter(|it| (region_of(&self.leaders, **it) == Some(self.region)) == is_near);
        chosen.map(|it| it.number).collect()
    }

    fn terms(&self) -> u64 {
        let leaders = self.shards.iter().filter_map(|it| self.leaders.of(*it));
        leaders.map(|(term, _)| term).sum()
    }

    /// Disks and the steps within a region may add most of another round trip.
    async fn within<T>(
        &self,
        trips: u32,
        what: &str,
        operation: impl Future<Output = Result<T, Error>>,
    ) -> Result<(), Error> {
        let begun = Instant::now();
        operation.await?;
        let took = begun.elapsed().div_duration_f64(ROUND_TRIP);
        if took >= f64::from(trips) + 0.9 {
            let line = format!("{what}: {took:.1} instead of {trips}");
            self.too_slow.lock().push(line);
        }
        Ok(())
    }

    async fn transact(&self, shards: &[u32], name: &str) -> Result<Vec<u64>, Error> {
        let item = |&shard| TransactItem::new(TABLE, key(shard, name), "v");
        let items: Vec<_> = shards[..2].iter().map(item).collect();
        self.client.transact_put(items, None).await
    }

    async fn count_round_trips(&self) -> Result<(), Error> {
        let (client, far) = (self.client, self.led(false));
        for (shards, write) in [(&self.led(true), 1), (&far, 2)] {
            let [one, same, other] =
                [(0, "a"), (0, "b"), (1, "a")].map(|(at, name)| key(shards[at], name));
            let get = |consistency| client.get(TABLE, one.clone(), consistency);
            let put = || client.put(TABLE, one.clone(), "v");
            let pair = |second| client.transact_get([(TABLE, one.clone()), (TABLE, second)]);
            self.within(write, "a put", put()).await?;
            self.within(0, "a get after a put", get(Consistency::Eventual))
                .await?;
            self.within(1, "a consistent get", get(Consistency::Strong))
                .await?;
            self.within(1, "a read of two keys in one shard", pair(same))
                .await?;
            self.within(2, "a read of two shards", pair(other)).await?;
            self.within(2 + 2 * write, "a transaction", self.transact(shards, "c"))
                .await?;
            self.within(0, "a scan after it", client.scan(TABLE, &Scan::default()))
                .await?;
        }
        let far = &far;
        let crowd = (0..12).map(|number| async move {
            sleep(ROUND_TRIP * number / 12).await;
            let name = format!("crowd-{number}");
            self.within(6, "one of many transactions", self.transact(far, &name))
                .await
        });
        try_join_all(crowd).await?;
        let deletes = (0..40).map(|number| async move {
            let doomed = key(far[0], &format!("doomed-{number}"));
            client.put(TABLE, doomed.clone(), "v").await?;
            sleep(ROUND_TRIP * number / 5).await;
            client.delete(TABLE, doomed).await
        });
        let beside = async {
            sleep(3 * ROUND_TRIP).await;
            self.within(6, "a transaction beside deletes", self.transact(far, "d"))
                .await
        };
        futures::try_join!(try_join_all(deletes), beside)?;
        let too_slow = self.too_slow.lock();
        if !too_slow.is_empty() {
            self.worker.complain("round-trips", too_slow.join("\n"));
        }
        Ok(())
    }

    async fn fill_links(&self) -> Result<(), Error> {
        let network = &self.worker.record.network;
        let (terms, crossed) = (self.terms(), network.crossed_bytes());
        // The other shards have the time to quiesce meanwhile.
        let writers = [true, false].map(|is_near| async move {
            let key = key(self.led(is_near)[0], "large");
            for _ in 0..4 {
                self.client
                    .put(TABLE, key.clone(), vec![7; LARGE_BYTES])
                    .await?;
            }
            Ok::<_, Error>(())
        });
        let written = try_join_all(writers).await;
        let elections = self.terms() - terms;
        // A put goes to two followers, and half of them first to a distant leader.
        let copies = (network.crossed_bytes() - crossed) as f64 / (8 * LARGE_BYTES) as f64;
        let what = format!("{elections} elections, and {copies:.1} copies of each put");
        if elections > 0 {
            self.worker.complain("no-election", what);
        } else if copies > 3.0 {
            self.worker.complain("sent-once", what);
        }
        written.map(drop)
    }

    async fn move_home(&self) -> Result<(), Error> {
        let described = self
            .worker
            .call("DescribeTable", &json!({"TableName": TABLE}))
            .await?;
        let tag = json!({
            "ResourceArn": described["Table"]["TableArn"],
            "Tags": [{"Key": "minidynamo:home", "Value": "region-0"}],
        });
        let until = Instant::now() + Duration::from_secs(20);
        // They write from another region, so that the next entry is always under way.
        let writers = self.led(false).into_iter().map(|shard| async move {
            let (client, key) = (&self.worker.each_router[1], key(shard, "busy"));
            while self.led(false).contains(&shard) && Instant::now() < until {
                let _ = client.put(TABLE, key.clone(), "v").await;
            }
        });
        futures::join!(self.worker.call("TagResource", &tag), join_all(writers)).0?;
        let away = self.led(false);
        if !away.is_empty() {
            let what = format!("the shards {away:?} are led elsewhere");
            self.worker.complain("leaders-reach-home", what);
        }
        Ok(())
    }
}
