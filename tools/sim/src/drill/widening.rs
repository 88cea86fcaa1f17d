//! Tables are made on three nodes, and are in use while the other nodes join.
//!
//! | table | its clients | its shards |
//! |---|---|---|
//! | `uniform` | read any keys, and scan its few items | widen, and spread evenly |
//! | `skewed` | write keys with a Zipf distribution | widen |
//! | the index of `skewed` | has one key | stay |
//! | `one-key` | write and query one key | stay |
//! | `pinned` | read any keys | stay |
//! | `scanned` | only scan | stay |
//! | `written` | write a little below the limit | stay, also when a node restarts |
//! | `idle` | none | stay |
//! | `sparse` | scan its few items at the beginning | are split by hand meanwhile |

mod clients;

use std::collections::BTreeMap;
use std::time::Duration;

use model::{NodeId, Table};
use router::SplitByLoad;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{Checked, SECOND, Script};
use crate::disks::Death;
use crate::network::HostId;
use crate::znodes::tables_of;

/// The limit of the routers in this drill. In a large cluster, new shards have time to spread before
/// they split again, as with the default.
pub(crate) fn split_by_load(is_large: bool) -> SplitByLoad {
    SplitByLoad {
        units: 4,
        after: Duration::from_secs(if is_large { 60 } else { 4 }),
    }
}

/// How much more than the mean the busiest node may lead.
const MOST_SKEW: f64 = 1.3;

/// For each table: the first hash and the nodes of each shard.
type Layout = BTreeMap<String, Vec<(u64, Vec<NodeId>)>>;

/// What depends on the size of the cluster.
#[derive(Clone, Copy)]
struct Scale {
    nodes: usize,
    /// Of the tables that should widen.
    first_shards: u32,
    /// The puts of `skewed` in a second. Most of its first shards are then busy.
    skewed_puts: u32,
    /// How long the layout must stay the same at the end.
    quiet: Duration,
    /// How long after the last split something may still move.
    balancing: Duration,
}

impl Scale {
    fn of(nodes: usize) -> Self {
        if nodes < 10 {
            Self {
                nodes,
                first_shards: 2,
                skewed_puts: 20,
                quiet: 15 * SECOND,
                balancing: 40 * SECOND,
            }
        } else {
            Self {
                nodes,
                first_shards: 12,
                skewed_puts: 60,
                quiet: Duration::from_mins(2),
                balancing: Duration::from_mins(10),
            }
        }
    }
}

impl Script {
    pub(super) async fn widen_under_load(&self) -> Checked {
        let nodes = self.with_cluster(|it| it.nodes()).await;
        let scale = Scale::of(nodes.len());
        // In a large cluster, these are in different zones.
        let first = [0, 1, 2].map(|third| nodes[third * nodes.len() / 3]);
        self.start_nodes(first.to_vec()).await;
        self.create_for_widening(scale).await?;
        self.split_beside_scans("sparse").await?;
        let before = self.tables().await?;
        self.start_nodes(nodes).await;
        self.with_clients(scale, self.until_settled(scale, &before))
            .await?;
        self.restart_beside_writes(first[self.seed as usize % 3])
            .await;
        self.check_widths(scale, &before, &self.tables().await?)
    }

    async fn start_nodes(&self, nodes: Vec<HostId>) {
        self.with_cluster(move |cluster| {
            for node in nodes {
                cluster.start(node);
            }
        })
        .await;
    }

    async fn create_for_widening(&self, scale: Scale) -> Checked {
        for table in ["one-key", "scanned", "written", "idle"] {
            self.create_unpinned(table, 1).await?;
        }
        self.create("pinned", 1).await?;
        self.create("sparse", 16).await?;
        self.create_unpinned("uniform", scale.first_shards).await?;
        self.create_unpinned("skewed", scale.first_shards).await?;
        self.add_index("skewed").await?;
        self.until_active("skewed").await?;
        self.write_scanned_items().await
    }

    async fn create_unpinned(&self, table: &str, shards: u32) -> Checked {
        self.create(table, shards).await?;
        let request = json!({"TableName": table});
        let described = self.call("DescribeTable", &request).await?;
        let request = json!({
            "ResourceArn": described["Table"]["TableArn"],
            "Tags": [{"Key": "minidynamo:split-by-load", "Value": "true"}],
        });
        self.call("TagResource", &request).await.map(drop)
    }

    async fn tables(&self) -> Checked<Vec<Table>> {
        let tables = self.with_cluster(|it| tables_of(&it.ensemble.tree()));
        tables.await.map_err(|why| ("busy-tables-widen", why))
    }

    /// Waits until nothing has split or moved for a while.
    async fn until_settled(&self, scale: Scale, before: &[Table]) -> Checked {
        let (mut split_at, mut changed_at) = (Instant::now(), Instant::now());
        let mut last = Layout::new();
        while changed_at.elapsed() < scale.quiet {
            sleep(SECOND).await;
            let tables = self.tables().await?;
            self.check_widths(scale, before, &tables)?;
            let now = layout(&tables);
            if now == last {
                continue;
            }
            if widths(&now) != widths(&last) {
                split_at = Instant::now();
            }
            (changed_at, last) = (Instant::now(), now);
            let late = split_at.elapsed();
            let seen = format!(
                "a change {late:.0?} after the last split: {:?}",
                widths(&last)
            );
            self.require("balancing-ends", late < scale.balancing, seen)?;
        }
        let skew = self.skew_of_leaders("uniform", scale).await?;
        let seen = format!("the busiest node leads {skew:.3} times the mean of `uniform`");
        self.require("busy-tables-widen", skew <= MOST_SKEW, seen)?;
        let shards = last["skewed"].len();
        let seen = format!("`skewed` has {shards} shards");
        self.require(
            "busy-tables-widen",
            shards > scale.first_shards as usize,
            seen,
        )
    }

    /// By the leaders that the replicas report, because these serve the consistent reads.
    async fn skew_of_leaders(&self, table: &str, scale: Scale) -> Checked<f64> {
        let described = self.clients[0].describe_table(table).await;
        let described = described.map_err(|error| ("requests-succeed", error.to_string()))?;
        let mut shares = BTreeMap::<String, f64>::new();
        for shard in described.shards {
            let share = (shard.last_hash - shard.first_hash) as f64 / u64::MAX as f64;
            *shares.entry(shard.leader).or_default() += share;
        }
        Ok(shares.into_values().fold(0.0, f64::max) * scale.nodes as f64)
    }

    fn check_widths(&self, scale: Scale, before: &[Table], now: &[Table]) -> Checked {
        for (old, table) in before.iter().zip(now) {
            let (name, shards) = (table.name.as_str(), table.shards.len());
            let (property, most) = match name {
                "uniform" => ("width-is-bounded", 8 * scale.nodes),
                "skewed" => ("width-is-bounded", 64.min(8 * scale.nodes)),
                _ => ("calm-tables-stay", old.shards.len()),
            };
            if shards > most {
                return self.require(property, false, format!("`{name}` has {shards} shards"));
            }
        }
        Ok(())
    }

    /// The node repeats its log, and leaderships move away and back.
    async fn restart_beside_writes(&self, node: HostId) {
        self.with_light_writes(async {
            self.with_cluster(move |it| it.kill(node, Death::Power))
                .await;
            sleep(3 * SECOND).await;
            self.start_nodes(vec![node]).await;
            sleep(3 * split_by_load(false).after).await;
        })
        .await;
    }
}

fn layout(tables: &[Table]) -> Layout {
    let shards = |table: &Table| {
        let shards = table.shards.iter();
        shards
            .map(|it| (it.range.first, it.nodes.clone()))
            .collect()
    };
    let named = tables.iter().map(|it| (it.name.to_string(), shards(it)));
    named.collect()
}

fn widths(layout: &Layout) -> Vec<(&String, usize)> {
    layout.iter().map(|(name, it)| (name, it.len())).collect()
}
