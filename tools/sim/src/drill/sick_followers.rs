//! One follower after the other has a fault, while a client writes a key and all routers read it
//! consistently. Each router is paired, so it needs a voucher from its own node or from a follower.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::{join, try_join_all};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::tables::TABLE;
use super::{Checked, SECOND, Script};
use crate::host::Speed;
use crate::network::HostId;
use crate::probe::Vouched;

const NODES: [HostId; 3] = [HostId(1), HostId(2), HostId(3)];
const READS_PER_SECOND: u32 = 20;
const FAULT_SECONDS: u32 = 4;
/// A router asks a follower again 5 s after it has failed.
const RECOVERY: Duration = Duration::from_secs(7);
/// No read takes longer.
const LONGEST: Duration = SECOND;
/// A read that takes so long has waited for a follower in vain.
const SLOW: Duration = Duration::from_millis(50);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    CutOff,
    Lags,
    /// Its process runs only a quarter of the time.
    Overloaded,
    HungDisk,
}

/// The last value that a write has confirmed.
type Confirmed = AtomicU64;

impl Script {
    pub(super) async fn sicken_followers_in_turn(&self) -> Checked {
        self.create(TABLE, 1).await?;
        let confirmed = Confirmed::default();
        self.write_next(0, &confirmed).await?;
        // The preferred leader takes over.
        sleep(3 * SECOND).await;
        self.check_vouching(&confirmed).await?;
        let faults = [
            Fault::CutOff,
            Fault::Lags,
            Fault::Overloaded,
            Fault::HungDisk,
        ];
        for (fault, turn) in faults.into_iter().zip(self.seed..) {
            let leader = self.only_leader().await;
            let follower = NODES[(place(leader) + 1 + turn as usize % 2) % NODES.len()];
            let reads = self.read_beside_fault(fault, follower, leader, &confirmed);
            join(reads, self.sicken_follower(fault, follower)).await.0?;
            sleep(RECOVERY).await;
            self.check_vouching(&confirmed).await?;
        }
        Ok(())
    }

    async fn only_leader(&self) -> HostId {
        let leaders = self.leaders().await;
        leaders.first().map_or(NODES[0], |it| it.1)
    }

    async fn sicken_follower(&self, fault: Fault, follower: HostId) {
        let lagging = Speed {
            apply: 2_000_000,
            ..Speed::default()
        };
        match fault {
            Fault::CutOff => {
                for other in NODES.into_iter().filter(|it| *it != follower) {
                    self.network.cut(follower, other, true);
                    self.network.cut(other, follower, true);
                }
            }
            Fault::Lags => self.set_speed(follower, lagging).await,
            Fault::HungDisk => self.set_speed(follower, Speed::NONE).await,
            Fault::Overloaded => return self.stutter(follower).await,
        }
        sleep(FAULT_SECONDS * SECOND).await;
        self.network.heal();
        self.set_speed(follower, Speed::default()).await;
    }

    async fn stutter(&self, host: HostId) {
        for _ in 0..5 * FAULT_SECONDS {
            self.with_cluster(move |it| it.pause(host, true)).await;
            sleep(Duration::from_millis(150)).await;
            self.with_cluster(move |it| it.pause(host, false)).await;
            sleep(Duration::from_millis(50)).await;
        }
    }

    async fn read_beside_fault(
        &self,
        fault: Fault,
        follower: HostId,
        leader: HostId,
        confirmed: &Confirmed,
    ) -> Checked {
        let check = |router: HostId| async move {
            let times = self.time_reads(router, FAULT_SECONDS, confirmed).await?;
            let slow = times.iter().filter(|it| **it >= SLOW).count();
            let longest = times.iter().max().copied().unwrap_or_default();
            let is_overloaded = router == follower && fault == Fault::Overloaded;
            let holds = longest <= LONGEST && (is_overloaded || 10 * slow <= times.len());
            let seen = format!(
                "{fault:?} on {follower:?}: {slow} of {} reads through {router:?} are slow, the longest takes {longest:?}",
                times.len()
            );
            self.require("reads-pass-sick-followers", holds, seen)
        };
        // A router that is cut off with its node reaches no majority.
        let can_serve = |router: &HostId| *router != follower || fault != Fault::CutOff;
        let reads = try_join_all(NODES.into_iter().filter(can_serve).map(check));
        let writes = async {
            for _ in 0..5 * FAULT_SECONDS {
                self.write_next(place(leader), confirmed).await?;
                sleep(SECOND / 5).await;
            }
            Checked::Ok(())
        };
        futures::try_join!(reads, writes).map(drop)
    }

    /// In a healthy cluster, nearly all reads through each router have a voucher.
    async fn check_vouching(&self, confirmed: &Confirmed) -> Checked {
        let count = || self.with_cluster(|it| it.leaders.vouched(Vouched::Anywhere));
        for router in NODES {
            let before = count().await;
            let reads = self.time_reads(router, 1, confirmed).await?.len() as u64;
            let vouched = count().await - before;
            let seen = format!("{vouched} of {reads} reads through {router:?} have a voucher");
            self.require("vouchers-are-used", 10 * vouched >= 9 * reads, seen)?;
        }
        Ok(())
    }

    async fn write_next(&self, router: usize, confirmed: &Confirmed) -> Checked {
        let value = confirmed.load(Ordering::Relaxed) + 1;
        let item = json!({"p": {"S": "key"}, "v": {"N": value.to_string()}});
        let request = json!({"TableName": TABLE, "Item": item});
        let put = self.call_in(router, "PutItem", &request).await;
        put.map_err(|error| ("writes-go-on", error.to_string()))?;
        confirmed.store(value, Ordering::Relaxed);
        Ok(())
    }

    /// Reads at a fixed rate. Each read must succeed, and show the writes before it.
    async fn time_reads(
        &self,
        router: HostId,
        seconds: u32,
        confirmed: &Confirmed,
    ) -> Checked<Vec<Duration>> {
        let request =
            json!({"TableName": TABLE, "Key": {"p": {"S": "key"}}, "ConsistentRead": true});
        let request = &request;
        let read = |number: u32| async move {
            sleep(SECOND * number / READS_PER_SECOND).await;
            let least = confirmed.load(Ordering::Relaxed);
            let begun = Instant::now();
            let answer = self.call_in(place(router), "GetItem", request).await;
            let value = answer
                .as_ref()
                .ok()
                .and_then(|it| it["Item"]["v"]["N"].as_str());
            if value.and_then(|it| it.parse::<u64>().ok()) >= Some(least) {
                return Ok(begun.elapsed());
            }
            let seen = format!("{least} is confirmed, and {router:?} answers {answer:?}");
            Err(("reads-pass-sick-followers", seen))
        };
        try_join_all((0..seconds * READS_PER_SECOND).map(read)).await
    }
}

/// The place of a host among the nodes, and of its router among the script's clients.
fn place(host: HostId) -> usize {
    usize::from(host.0 - 1)
}
