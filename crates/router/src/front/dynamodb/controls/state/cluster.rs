//! The routers and shards of the process, as the controls reach them. Errors are texts for the test.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use coordination::registry;
use futures::future::try_join_all;
use model::{
    Backoff, CollectTree as _, Command, Consistency, Key, Operation, Progress, Read, Response,
    Scan, Select, Shard, Table, TableState, Upkeep, limits,
};
use tokio::time::sleep;

use super::Service;
use super::nodes::Nodes;
use crate::core::admin::Admin;
use crate::core::background::shards::soon;
use crate::core::data_nodes::ask::{Purpose, Question};
use crate::core::session::Session;
use crate::work::backups::BackupAdmin;

/// The most items on a page of a scan.
const PAGE_ITEMS: u32 = 4096;

#[derive(Clone)]
pub(super) struct Cluster {
    /// It does the work.
    pub(super) first: Arc<Service>,
    pub(super) routers: Vec<Arc<Service>>,
    pub(super) nodes: Arc<Nodes>,
}

/// The pauses between two looks at something that takes milliseconds.
pub(super) fn pauses() -> Backoff {
    Backoff::new(Duration::from_micros(250), Duration::from_millis(8))
}

pub(super) fn text(error: impl Display) -> String {
    error.to_string()
}

impl Cluster {
    /// `None` without a router.
    pub(super) fn new(routers: Vec<Arc<Service>>, nodes: Arc<Nodes>) -> Option<Self> {
        Some(Self {
            first: Arc::clone(routers.first()?),
            routers,
            nodes,
        })
    }

    pub(super) fn admin(&self) -> &Admin {
        self.first.database.own_admin()
    }

    pub(super) fn backup_admin(&self) -> BackupAdmin {
        BackupAdmin::new(self.admin(), &self.first.backups)
    }

    pub(super) fn session(&self) -> Result<Arc<Session>, String> {
        self.admin().sessions.connected().map_err(text)
    }

    /// The latest records of all tables, also of hidden ones.
    pub(super) async fn records(&self) -> Result<Vec<Table>, String> {
        let listing = registry::read_tables(&*self.session()?.store).await;
        let entries = listing.map_err(text)?.entries.into_values();
        Ok(entries.map(|it| it.value).collect())
    }

    /// Those that serve clients.
    pub(super) async fn tables(&self) -> Result<Vec<Table>, String> {
        let mut tables = self.records().await?;
        tables.retain(|it| it.state == TableState::Available && !it.is_hidden());
        Ok(tables)
    }

    /// Returns when all shards have applied the transactions that were decided.
    pub(super) async fn finish_transactions(&self) {
        for router in &self.routers {
            router.database.transactions.drained().await;
        }
    }

    async fn send(&self, table: &Table, shard: u32, it: Operation) -> Result<Response, String> {
        let response = self.admin().send(table, shard, it, soon()).await;
        response.map_err(|error| format!("table {}: {}", table.name, error.message))
    }

    pub(super) async fn command(
        &self,
        table: &Table,
        shard: u32,
        upkeep: Upkeep,
    ) -> Result<Response, String> {
        self.send(table, shard, Command::from(upkeep).into()).await
    }

    /// By shard.
    pub(super) async fn progress(&self, table: &Table) -> Result<BTreeMap<u32, Progress>, String> {
        let numbers: Vec<_> = table.shards.iter().map(|it| it.number).collect();
        let shards = numbers.into_iter().map(|shard| async move {
            let admin = self.admin();
            match admin
                .read_progress(table, shard, Consistency::Strong, soon())
                .await
            {
                Ok((_, progress)) => Ok((shard, progress)),
                Err(error) => Err(format!("table {}: {}", table.name, error.message)),
            }
        });
        Ok(try_join_all(shards).await?.into_iter().collect_tree())
    }

    /// The version of each shard's last write.
    pub(super) async fn last_writes(&self, table: &Table) -> Result<Vec<(u32, u64)>, String> {
        // After a consistent read, some replica has applied all confirmed writes.
        self.progress(table).await?;
        let last = |(id, _)| Some((id, self.nodes.last_write(id)?));
        let all = table.shard_ids().map(last);
        let all: Option<_> = all
            .map(|it| it.map(|(id, last)| (id.number, last)))
            .collect();
        all.ok_or_else(|| format!("no data node serves a shard of table {}", table.name))
    }

    /// Shows `visit` all items of a shard, in the order of its store.
    pub(super) async fn scan(
        &self,
        table: &Table,
        shard: &Shard,
        mut visit: impl FnMut(Key, Bytes) -> Result<(), String>,
    ) -> Result<(), String> {
        let mut after = None;
        loop {
            let scan = Box::new(Scan {
                hashes: shard.range,
                partition: None,
                backward: false,
                after,
                limit: PAGE_ITEMS,
                max_bytes: limits::MAX_PAGE_BYTES as u32,
                filter: None,
                select: Select::All,
            });
            let consistency = Consistency::Strong;
            let read = Operation::Read(Read::Scan { scan, consistency });
            let Response::Page(page) = self.send(table, shard.number, read).await? else {
                return Err(format!("table {} has answered without a page", table.name));
            };
            for (key, item) in page.items {
                visit(key, item.value)?;
            }
            after = page.last_key;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    /// Waits until followers have what their leaders have now, so that eventual reads show it.
    pub(super) async fn until_replicated(&self) -> Result<(), String> {
        let live = self.admin().directory.snapshot().live.clone();
        let (mut goals, mut pauses) = (BTreeMap::new(), pauses());
        let mut is_done = live.len() < 2;
        while !is_done {
            let tables = self.records().await?;
            let answers = self
                .admin()
                .data_nodes
                .ask(Purpose::Decision, &live, Question::replicas(None))
                .await;
            let mut applied = BTreeMap::new();
            for answer in answers.values().flatten() {
                let replicas = answer.replicas.iter();
                applied.extend(
                    replicas.map(|it| ((it.table, it.shard, answer.node), it.applied_index)),
                );
            }
            let serving = tables.iter().filter(|it| it.state == TableState::Available);
            is_done = true;
            for (id, shard) in serving.flat_map(Table::shard_ids) {
                let nodes = shard.nodes.iter().filter(|it| live.contains(it));
                let indexes = nodes.map(|it| applied.get(&(id.table.0, id.number, it.0)).copied());
                let goal = *goals.entry(id).or_insert(indexes.clone().max());
                is_done &= indexes.min() >= goal;
            }
            if !is_done {
                sleep(pauses.take()).await;
            }
        }
        Ok(())
    }
}
