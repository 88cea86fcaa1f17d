//! Decides which shards split because of their load, as a pure state machine.
//!
//! A shard's *load* is the keyed work of its replicas without that of its hottest key, because no
//! split helps one key. A shard is *due* if its load has exceeded the limit for some time on end, and
//! if nothing [forbids](Rules::most_shards) its split. It is then cut in the middle of its hashes.
//!
//! Load decides only splits, and shards never merge. So nothing can oscillate, and a wrong figure
//! costs at most a needless split.

use std::collections::BTreeMap;
use std::time::Duration;

use ::dynamodb::tags::{self, SHARDS, SPLIT_BY_LOAD};
use model::{Shard, ShardId, Table, TableId, TableState};

use crate::core::data_nodes::describe::Answers;
use crate::core::directory::Snapshot;
use crate::core::options::SplitByLoad;

/// A shard is narrow enough if each node could have so many like it.
const SHARDS_PER_NODE: f64 = 4.0;
/// So that twelve shards on three nodes are narrow enough, despite uneven cuts.
const WIDTH_TOLERANCE: f64 = 1.05;
/// Halving leaves at most twice the shards that are enough.
const MOST_SHARDS_PER_NODE: usize = 8;
/// Each shard of a table sends to each shard of its global indexes.
const MOST_SHARDS_WITH_INDEX: usize = 64;
/// A table with fewer shards has them by choice, because three nodes get so many by default.
const FEWEST_FREE_SHARDS: usize = 12;

/// The keyed work of all replicas of a shard, in units a second.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct KeyedWork {
    pub(crate) all: f64,
    pub(crate) of_hottest_key: f64,
}

impl KeyedWork {
    pub(crate) fn load(self) -> f64 {
        if mutant!(HotKeyCountsAsLoad) {
            return self.all;
        }
        self.all - self.of_hottest_key
    }
}

/// Adds up what the nodes have reported. A node that does not answer can only delay a split.
pub(crate) fn keyed_work(answers: &Answers) -> BTreeMap<ShardId, KeyedWork> {
    let mut shards = BTreeMap::<_, KeyedWork>::new();
    let reports = answers.values().flatten().filter_map(|it| it.work.as_ref());
    for report in reports {
        let seconds = report.seconds.max(1.0);
        for it in &report.shards {
            let sum = shards.entry(ShardId::new(it.table, it.shard)).or_default();
            sum.all += it.keyed_work as f64 / seconds;
            sum.of_hottest_key += it.hottest_key_work as f64 / seconds;
        }
    }
    shards
}

/// Says which shards may split by load.
pub(crate) struct Rules<'a> {
    /// Those that can get replicas.
    nodes: usize,
    /// Of the index tables.
    owners: BTreeMap<TableId, &'a Table>,
}

impl<'a> Rules<'a> {
    pub(crate) fn new(snapshot: &'a Snapshot) -> Self {
        let members = snapshot.members.values();
        let nodes = members.filter(|it| !it.draining && snapshot.live.contains(&it.id));
        let mut owners = BTreeMap::new();
        for table in snapshot.tables().map(|entry| &entry.value) {
            owners.extend(table.features.index_tables().map(|(id, _)| (id, table)));
        }
        Self {
            nodes: nodes.count(),
            owners,
        }
    }

    /// How many shards the table may get by splits like that of this shard, or else why it must not
    /// split.
    pub(crate) fn most_shards(&self, table: &Table, shard: &Shard) -> Result<usize, String> {
        let owner = self.owners.get(&table.id).copied().unwrap_or(table);
        check_kind(table, owner)?;
        check_pin(owner)?;
        let widest = WIDTH_TOLERANCE / (SHARDS_PER_NODE * self.nodes as f64);
        let most = MOST_SHARDS_PER_NODE * self.nodes;
        if (shard.range.share() <= widest || table.shards.len() >= most) && !mutant!(WidthIgnored) {
            let reason = "the table has enough shards for its data nodes: add nodes";
            return Err(reason.to_owned());
        }
        if owner.features.global.is_empty() {
            return Ok(if mutant!(WidthIgnored) {
                usize::MAX
            } else {
                most
            });
        }
        if table.shards.len() >= MOST_SHARDS_WITH_INDEX {
            return Err(format!(
                "a table with a global index, and each index, stops at {MOST_SHARDS_WITH_INDEX} \
                 shards: use split-shard"
            ));
        }
        Ok(most.min(MOST_SHARDS_WITH_INDEX))
    }
}

/// `owner` is the table itself unless that holds an index.
fn check_kind(table: &Table, owner: &Table) -> Result<(), &'static str> {
    let mut indexes = owner.features.global.iter();
    let index = indexes.find(|it| it.serving == Some(table.id));
    let is_ready = table.state == TableState::Available
        && owner.features.backups.loading.is_none()
        && (index.is_some() || !table.is_hidden());
    if !is_ready {
        Err("the table or index does not serve yet")
    } else if index.is_some_and(|it| it.index.vector.is_some()) {
        Err("each search asks all shards of a vector index")
    } else {
        Ok(())
    }
}

/// Fails if the user has chosen the table's shards, or may have.
fn check_pin(table: &Table) -> Result<(), String> {
    let tags = &table.settings.tags;
    let pin = match tags.get(SPLIT_BY_LOAD) {
        Some(value) if tags::truth(value) == Some(true) => return Ok(()),
        Some(_) => "its tag".to_owned(),
        None if tags.contains_key(SHARDS) => format!("the tag {SHARDS}"),
        None if table.shards.len() < FEWEST_FREE_SHARDS => "its few shards".to_owned(),
        None => return Ok(()),
    };
    Err(format!(
        "table {} is pinned by {pin}: set the tag {SPLIT_BY_LOAD} to true",
        table.name
    ))
}

/// Remembers since when shards are busy.
pub(crate) struct Watch {
    limit: SplitByLoad,
    since: BTreeMap<ShardId, Duration>,
}

/// The shards that should split, each with the [most shards](Rules::most_shards) of its table.
pub(crate) type Due = BTreeMap<ShardId, usize>;

impl Watch {
    pub(crate) fn new(limit: SplitByLoad) -> Self {
        Self {
            limit,
            since: BTreeMap::new(),
        }
    }

    /// Takes the nodes' latest answers. A shard begins anew if it is not busy in them, or may not
    /// split. So the time of an index's backfill does not count once the index serves.
    pub(crate) fn observe(&mut self, now: Duration, snapshot: &Snapshot, answers: &Answers) -> Due {
        let (earlier, rules) = (std::mem::take(&mut self.since), Rules::new(snapshot));
        let mut due = Due::new();
        for (id, work) in keyed_work(answers) {
            if self.limit.is_exceeded_by(work.load())
                && let Some(table) = snapshot.by_id(id.table).map(|it| &it.value)
                && let Some(shard) = table.shard(id.number)
                && let Ok(most) = rules.most_shards(table, shard)
            {
                let since = earlier.get(&id).copied().unwrap_or(now);
                self.since.insert(id, since);
                if now.saturating_sub(since) >= self.limit.after {
                    due.insert(id, most);
                }
            }
        }
        due
    }
}

#[cfg(test)]
mod tests;
