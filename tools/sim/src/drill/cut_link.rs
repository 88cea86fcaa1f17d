//! Two regions can't reach each other. Each shard keeps a majority, and each router reaches a
//! replica with current data.

use futures::future::try_join_all;
use serde_json::json;
use tokio::time::sleep;

use super::tables::TABLE;
use super::{Checked, SECOND, Script};

/// Enough that each router writes to shards with leaders in each region.
const KEYS: usize = 24;
const PROPERTY: &str = "reads-are-recent";

impl Script {
    /// The controller is at an end of at least one of the two links.
    pub(super) async fn cut_links_in_turn(&self) -> Checked {
        self.create(TABLE, 3).await?;
        for round in 0..2 {
            // Replicas catch up, and the preferred leaders take over.
            sleep(4 * SECOND).await;
            let region = ((self.seed % 3) as u8 + round) % 3;
            self.cut([region, (region + 1) % 3]).await;
            sleep(6 * SECOND).await;
            let name = format!("round-{round}");
            let reads = try_join_all((0..KEYS).map(|key| self.write_and_read(key, &name)));
            futures::try_join!(reads, self.create_with_index(&name, 3))?;
            self.network.heal();
        }
        Ok(())
    }

    async fn cut(&self, regions: [u8; 2]) {
        let servers = self.with_cluster(|it| it.servers()).await;
        let within = |region| servers.iter().filter(move |it| it.region() == Some(region));
        for &one in within(regions[0]) {
            for &other in within(regions[1]) {
                self.network.cut(one, other, true);
                self.network.cut(other, one, true);
            }
        }
    }

    async fn write_and_read(&self, key: usize, value: &str) -> Checked {
        let own = key % self.clients.len();
        let padding = "x".repeat(1000 * key);
        let item = json!({"p": {"S": key.to_string()}, "g": {"S": value}, "v": {"S": padding}});
        let request = json!({"TableName": TABLE, "Item": item});
        let put = self.call_in(own, "PutItem", &request).await;
        put.map_err(|error| ("writes-go-on", format!("in region {own}: {error}")))?;
        self.read(own, key, value, "its own write").await?;
        sleep(5 * SECOND).await;
        let regions = 0..self.clients.len();
        let reads = regions.map(|it| self.read(it, key, value, "a write of 5 s ago"));
        try_join_all(reads).await.map(drop)
    }

    async fn read(&self, region: usize, key: usize, value: &str, what: &str) -> Checked {
        let request = json!({"TableName": TABLE, "Key": {"p": {"S": key.to_string()}}});
        let found = match self.call_in(region, "GetItem", &request).await {
            Ok(response) if response["Item"]["g"]["S"] == value => return Ok(()),
            Ok(response) => response["Item"]["g"].to_string(),
            Err(error) => error.to_string(),
        };
        Err((
            PROPERTY,
            format!("region {region} misses {what} to key {key}, and gets {found}"),
        ))
    }
}
