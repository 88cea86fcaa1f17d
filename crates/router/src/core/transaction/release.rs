//! The controller releases the commits that shards keep, once no participant has them prepared.
//!
//! It reads a shard's commits first, and the participants' prepared transactions afterwards. Every
//! participant had prepared a transaction before any has committed it. So one that does not list it
//! then has applied it. A commit waits only for its own participants.
//!
//! A participant that has split counts as silent, because its children may have the transaction
//! prepared. A later pass asks them.

use std::collections::{BTreeMap, BTreeSet};

use futures::stream::{self, StreamExt as _};
use model::{
    CollectTree as _, Command, CommitId, KeptCommit, KeyHash, Operation, Read, Response, ShardId,
    TableId, TransactionId, Upkeep,
};
use tokio::time::sleep;

use super::Transactions;
use super::plan::Group;
use crate::core::directory::Snapshot;

/// How many shards are asked at a time.
const AT_ONCE: usize = 64;
/// The pages of so many shards share one question to each participant.
const SHARDS_TOGETHER: usize = 256;

/// A shard, and the commit after which its next page begins.
type Cursor = (ShardId, Option<CommitId>);

/// Runs until it is dropped.
pub(super) async fn run(transactions: &Transactions) {
    loop {
        sleep(transactions.timing.transactions.sweep_interval).await;
        let mut pass = Pass {
            transactions,
            tables: std::sync::Arc::clone(&transactions.directory.snapshot()),
            silent: BTreeSet::new(),
        };
        let nodes = transactions.data_nodes.totals(&pass.tables).await;
        let shards = nodes.into_iter().flat_map(|it| it.keeping_commits);
        let shards = shards.map(|it| ShardId {
            table: TableId(it.table),
            number: it.shard,
        });
        let mut cursors: Vec<Cursor> = shards.map(|shard| (shard, None)).collect();
        while !cursors.is_empty() {
            let some = cursors
                .drain(..SHARDS_TOGETHER.min(cursors.len()))
                .collect();
            cursors.extend(pass.release_pages(some).await);
        }
    }
}

/// One pass over all kept commits.
struct Pass<'a> {
    transactions: &'a Transactions,
    tables: std::sync::Arc<Snapshot>,
    /// Participants that have not answered. The pass does not wait for them again.
    silent: BTreeSet<ShardId>,
}

impl Pass<'_> {
    /// Works on one page of each shard. Returns the shards that have more.
    async fn release_pages(&mut self, cursors: Vec<Cursor>) -> Vec<Cursor> {
        let (mut pages, mut rest) = (Vec::new(), Vec::new());
        for (shard, commits, is_last) in each(cursors, |it| self.page(it)).await {
            rest.extend((!is_last).then(|| (shard, commits.last().map(|it| it.id))));
            pages.push((shard, commits));
        }
        let commits = pages.iter().flat_map(|(_, commits)| commits);
        let asked: BTreeSet<_> = commits.flat_map(|it| self.participants(it)).collect_tree();
        let prepared =
            BTreeMap::from_iter(each(&asked - &self.silent, |it| self.prepared(it)).await);
        self.silent
            .extend(asked.iter().filter(|it| !prepared.contains_key(it)));
        for (_, commits) in &mut pages {
            commits.retain(|commit| {
                let is_done = |it| {
                    prepared
                        .get(&it)
                        .is_some_and(|ids| !ids.contains(&commit.id.1))
                };
                self.participants(commit).all(is_done) || mutant!(CommitReleasedEarly)
            });
        }
        pages.retain(|(_, commits)| !commits.is_empty());
        each(pages, |(shard, commits)| {
            let release = Upkeep::Release(commits.iter().map(|it| it.id).collect());
            self.send(shard, Command::from(release).into())
        })
        .await;
        rest
    }

    async fn page(&self, (shard, after): Cursor) -> Option<(ShardId, Vec<KeptCommit>, bool)> {
        match self
            .send(shard, Operation::Read(Read::Commits { after }))
            .await?
        {
            Response::Commits { commits, is_last } => Some((shard, commits, is_last)),
            _ => None,
        }
    }

    async fn prepared(&self, shard: ShardId) -> Option<(ShardId, BTreeSet<TransactionId>)> {
        match self.transactions.prepared_list(&self.group(shard)).await {
            Ok(list) => Some((shard, list.transactions)),
            Err(failure) => failure.deleted.then(|| (shard, BTreeSet::new())),
        }
    }

    /// The next pass repeats what fails.
    async fn send(&self, shard: ShardId, operation: Operation) -> Option<Response> {
        self.transactions
            .operate_soon(&self.group(shard), operation)
            .await
            .ok()
    }

    /// A table that is not listed counts as one shard.
    fn participants(&self, commit: &KeptCommit) -> impl Iterator<Item = ShardId> {
        commit.others.iter().map(|&(table, hash)| {
            let found = self
                .tables
                .by_id(table)
                .and_then(|it| it.value.shard_of(KeyHash(hash)));
            found.map_or(ShardId { table, number: 0 }, |(shard, _)| shard)
        })
    }

    fn group(&self, shard: ShardId) -> Group {
        let record = self.tables.by_id(shard.table).cloned();
        Group {
            shard,
            table: record.map(|it| self.transactions.directory.routes(it)),
            positions: Vec::new(),
        }
    }
}

/// The answers of those requests that have one.
async fn each<I, T, F: Future<Output = Option<T>>>(
    inputs: impl IntoIterator<Item = I>,
    ask: impl FnMut(I) -> F,
) -> Vec<T> {
    let answers = stream::iter(inputs).map(ask).buffer_unordered(AT_ONCE);
    answers.filter_map(std::future::ready).collect().await
}
