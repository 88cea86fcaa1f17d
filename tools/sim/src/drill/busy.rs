//! A table whose clients never pause, on slow disks.

use tokio::time::sleep;

use super::load::Load;
use super::tables::TABLE;
use super::{Checked, Order, SECOND, Script};
use crate::disks::Death;
use crate::host::Speed;

impl Script {
    async fn slow_disks(&self, sync_millis: u64) {
        let speed = Speed {
            log: 1000 * sync_millis,
            apply: 2_000,
            store: 100_000,
        };
        self.with_cluster(move |cluster| {
            for node in cluster.nodes() {
                if let Some(host) = cluster.host(node) {
                    host.speed = speed;
                }
            }
        })
        .await;
    }

    /// The bytes that cross between regions during `work`, for each byte that clients write.
    async fn copies_during(&self, work: impl Future<Output = Checked>) -> Checked<f64> {
        let (crossed, written) = (self.network.crossed_bytes(), self.writes.lock().bytes);
        work.await?;
        let written = self.writes.lock().bytes - written;
        Ok((self.network.crossed_bytes() - crossed) as f64 / written as f64)
    }

    pub(super) async fn recover_under_load(&self) -> Checked {
        let load = Load {
            batches_per_second: 5,
            batch_items: 1,
            item_bytes: 6_000,
            keys: u64::MAX,
            lasting_one_in: 4,
        };
        self.create_with_index(TABLE, 3).await?;
        self.enable_expiry().await?;
        self.enable_archive().await?;
        self.slow_disks(20).await;
        self.under(load, async {
            let calm = self
                .copies_during(self.keeps_up("bears-load", 10, 10))
                .await?;
            let recovery = async {
                self.disturb(load).await;
                // The end of a disk's fault has made it fast.
                self.slow_disks(20).await;
                self.keeps_up("backlogs-shrink", 60, 15).await
            };
            let copies = self.copies_during(recovery).await?;
            let seen = format!("{copies:.1} copies of each write, and {calm:.1} without faults");
            self.require("bytes-in-proportion", copies <= 1.5 * calm, seen)
        })
        .await
    }

    /// Triples the load. Meanwhile a node is away, and then the scenario's faults happen.
    async fn disturb(&self, mut load: Load) {
        load.batches_per_second *= 2;
        let away = self.any_node();
        self.under(load, async {
            self.with_cluster(move |it| it.kill(away, Death::Power))
                .await;
            sleep(8 * SECOND).await;
            self.with_cluster(move |it| it.start(away)).await;
            self.order(Order::BeginFaults);
            sleep(8 * SECOND).await;
            self.order(Order::EndFaults);
        })
        .await;
    }

    /// More expires than a search reads at its usual rate, or deletes with a small page in each commit.
    pub(super) async fn expire_under_load(&self) -> Checked {
        let load = Load {
            batches_per_second: 16,
            batch_items: 25,
            item_bytes: 200,
            keys: u64::MAX,
            lasting_one_in: 20,
        };
        self.create(TABLE, 1).await?;
        self.enable_expiry().await?;
        self.slow_disks(80).await;
        self.under(load, self.keeps_up("bears-load", 0, 40)).await
    }
}
