//! Measurements without load, of Mini-DynamoDB only: memory, idle replicas, failover and restart.

use std::time::Duration;

use bytes::Bytes;
use client::{Client, Consistency};
use load::{Plan, process};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::Failure;
use crate::measurements::Spread;
use crate::run_load::fill;
use crate::systems::Ours;

/// The number and the size of the items for the measurements of memory and restarts.
const ITEMS: u64 = 1_000_000;
const ITEM_SIZE: usize = 256;
/// The number of shards of the idle table. Each node has a replica of each shard.
const IDLE_SHARDS: u32 = 1000;
const IDLE_TABLE: &str = "idle";
/// The time for remaining work after the last write: flushes, and applying on followers.
const SETTLE: Duration = Duration::from_secs(3);
/// The time until leadership has moved to the preferred leaders, one shard at a time, and all
/// shards have quiesced.
const REST: Duration = Duration::from_secs(45);
/// The duration for which idle nodes are observed.
const WATCH: Duration = Duration::from_secs(10);
/// Enough keys to reach, almost certainly, all shards of the table.
const KEYS: u32 = 200;

/// The results. Lists have one value per node.
#[derive(Debug, Clone, Serialize)]
pub struct Footprint {
    /// The number of items in the table.
    pub items: u64,
    /// The size of each value, in bytes.
    pub value_size: usize,
    /// The router's resident memory with these items, in bytes.
    pub router_bytes: u64,
    /// The same for each data node.
    pub node_bytes: Vec<u64>,
    /// The number of idle replicas on each node.
    pub idle_replicas: u32,
    /// The CPU usage of the idle replicas, in percent of one core.
    pub idle_percent: Vec<f64>,
    /// The resident memory of the idle replicas, in bytes.
    pub idle_bytes: Vec<u64>,
    /// The time from killing a node until every shard has accepted a write, in seconds.
    pub failover_seconds: Vec<f64>,
    /// The time from starting a node with all items until it serves requests, in seconds.
    pub restart_seconds: Vec<f64>,
}

impl Footprint {
    /// The names and values for the report.
    pub(crate) fn rows(&self) -> Vec<(String, String)> {
        let megabytes = |bytes: &[u64]| bytes.iter().map(|&bytes| bytes as f64 / 1e6).collect();
        let held = format!("with {} items of {} B", self.items, self.value_size);
        let idle = format!("{} idle replicas on a data node", self.idle_replicas);
        let killed = "data node killed: every shard accepts a write after".to_owned();
        let rows: [(String, Vec<f64>, &str); 6] = [
            (
                format!("memory of the router {held}"),
                megabytes(&[self.router_bytes]),
                "MB",
            ),
            (
                format!("memory of a data node {held}"),
                megabytes(&self.node_bytes),
                "MB",
            ),
            (
                format!("{idle}: share of a core"),
                self.idle_percent.clone(),
                "%",
            ),
            (format!("{idle}: memory"), megabytes(&self.idle_bytes), "MB"),
            (killed, self.failover_seconds.clone(), "s"),
            (
                format!("data node {held} serves after"),
                self.restart_seconds.clone(),
                "s",
            ),
        ];
        let row = |(name, values, unit): (String, Vec<f64>, &str)| {
            Some((name, format!("{} {unit}", Spread::of(values)?.text(1))))
        };
        rows.into_iter().filter_map(row).collect()
    }
}

/// Does all measurements. They overwrite the items of the table.
pub(crate) async fn measure(ours: &mut Ours, plan: Plan) -> Result<Footprint, Failure> {
    eprintln!("watching {IDLE_SHARDS} idle replicas on each node");
    let (idle_percent, idle_bytes) = idle(ours).await?;
    eprintln!("writing {ITEMS} items of {ITEM_SIZE} B");
    let plan = Plan {
        keys: ITEMS,
        value_size: ITEM_SIZE,
        ..plan
    };
    fill(&plan, &ours.tables(Consistency::Eventual)).await?;
    sleep(SETTLE).await;
    let (router_bytes, node_bytes) = (resident(ours.router_pid())?, residents(ours)?);
    let (mut failover_seconds, mut restart_seconds) = (Vec::new(), Vec::new());
    for node in 0..ours.node_pids().len() {
        eprintln!("killing data node {}", node + 1);
        ours.kill_node(node);
        failover_seconds.push(until_all_shards_write(ours).await?.as_secs_f64());
        let begin = Instant::now();
        ours.start_node(node).await?;
        restart_seconds.push(begin.elapsed().as_secs_f64());
        ours.until_whole().await?;
    }
    Ok(Footprint {
        items: ITEMS,
        value_size: ITEM_SIZE,
        router_bytes,
        node_bytes,
        idle_replicas: IDLE_SHARDS,
        idle_percent,
        idle_bytes,
        failover_seconds,
        restart_seconds,
    })
}

/// What an idle table costs each node: CPU usage in percent of a core, and bytes of memory.
async fn idle(ours: &Ours) -> Result<(Vec<f64>, Vec<u64>), Failure> {
    let client = ours.client();
    // Waits as long as below, so that the nodes have finished their work for the earlier items.
    sleep(REST).await;
    let (bytes_before, share_before) = (residents(ours)?, shares(ours).await?);
    let created = client.create_table(IDLE_TABLE, IDLE_SHARDS, 3).await;
    created.map_err(Failure::to("create a table of many shards"))?;
    sleep(REST).await;
    let (bytes, share) = (residents(ours)?, shares(ours).await?);
    let deleted = client.delete_table(IDLE_TABLE).await;
    deleted.map_err(Failure::to("delete the table of many shards"))?;
    let percent = share.iter().zip(share_before);
    let percent = percent.map(|(with, without)| 100.0 * (with - without));
    let bytes = bytes.iter().zip(bytes_before);
    let bytes = bytes.map(|(with, without)| with.saturating_sub(without));
    Ok((percent.collect(), bytes.collect()))
}

/// The CPU usage of each idle node, in percent of one core.
async fn shares(ours: &Ours) -> Result<Vec<f64>, Failure> {
    let nodes = ours.node_pids();
    let used = || process::cpu(&nodes).map_err(Failure::to("see what the servers use"));
    let before = used()?;
    sleep(WATCH).await;
    let shares = used()?.into_iter().zip(before);
    let shares = shares.map(|(after, before)| after.saturating_sub(before).as_secs_f64());
    Ok(shares.map(|used| used / WATCH.as_secs_f64()).collect())
}

fn resident(pid: u32) -> Result<u64, Failure> {
    process::resident(pid).map_err(Failure::to("see the memory of a server"))
}

fn residents(ours: &Ours) -> Result<Vec<u64>, Failure> {
    ours.node_pids().into_iter().map(resident).collect()
}

/// The time until every shard has accepted a write. The client library retries each write until
/// then.
async fn until_all_shards_write(ours: &Ours) -> Result<Duration, Failure> {
    let client = ours.client();
    let begin = Instant::now();
    let puts = (0..KEYS).map(|number| put(client, number));
    futures::future::try_join_all(puts)
        .await
        .map_err(Failure::to("write after the death of a node"))?;
    Ok(begin.elapsed())
}

async fn put(client: &Client, number: u32) -> Result<(), client::Error> {
    let key = Bytes::from(format!("standing{number}"));
    client.put(Ours::TABLE, key, "x").await.map(|_| ())
}
