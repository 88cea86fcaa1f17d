//! Halves the widest shards of a table until it has enough.
//!
//! The shards to split follow from the table's description alone. So the command can be repeated
//! after any failure, or run twice at once, and still ends at the wanted number.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use api::Reason;
use api::v1::ShardDescription;
use futures::future::join_all;
use model::HashRange;
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::commands::Context;
use crate::failure::Failure;
use crate::output;

/// The cluster refuses further splits of a table.
const AT_ONCE: usize = 32;
/// The command fails if shards refuse to split for this long. Balancing makes some refuse for a while.
const REFUSAL_TIMEOUT: Duration = Duration::from_mins(1);
/// The same while a split runs. A large shard takes longer than one call.
const SPLIT_TIMEOUT: Duration = Duration::from_mins(10);
const PAUSE: Duration = Duration::from_secs(1);
const ADVICE: &str = "then repeat the command";

pub(super) async fn run(table: &str, wanted: usize, context: &Context) -> Result<(), Failure> {
    let mut shards = context.client.describe_table(table).await?.shards;
    let (before, mut progress) = (shards.len(), Instant::now());
    let mut said = BTreeSet::new();
    while shards.len() < wanted {
        let refusal = split_all(table, next_to_split(&shards, wanted), &mut said, context).await?;
        let count = shards.len();
        shards = context.client.describe_table(table).await?.shards;
        if shards.len() > count {
            progress = Instant::now();
            output::remark(&format!("{} of {wanted} shards", shards.len()));
            continue;
        }
        let is_splitting = shards.iter().any(|it| it.splitting);
        let timeout = if is_splitting {
            SPLIT_TIMEOUT
        } else {
            REFUSAL_TIMEOUT
        };
        if let Some(error) = refusal.filter(|_| progress.elapsed() > timeout) {
            return Err(Failure::from(error).with_advice(ADVICE));
        }
        sleep(PAUSE).await;
    }
    if before > wanted {
        output::remark("note: shards never merge");
    }
    let count = shards.len();
    output::print(&if context.json() {
        json!({"table": table, "shards": count, "shards_before": before}).to_string()
    } else {
        format!("table {table} has {count} shards, and had {before}\n")
    })
}

/// Tries each shard once, unless all refuse for long. Returns the last refusal that may pass.
/// Prints those that were not `said` yet.
async fn split_all(
    table: &str,
    mut waiting: Vec<&ShardDescription>,
    said: &mut BTreeSet<String>,
    context: &Context,
) -> Result<Option<client::Error>, Failure> {
    let split = |it: &ShardDescription| {
        // A split that has begun keeps its cut.
        let at = (!it.splitting).then(|| hashes(it).middle());
        context.client.split_shard(table, it.index, at)
    };
    let may_pass = |it| matches!(it, Reason::TableNotReady | Reason::ConditionFailed);
    let (mut refusal, mut progress) = (None, Instant::now());
    while !waiting.is_empty() && progress.elapsed() < REFUSAL_TIMEOUT {
        for result in join_all(take_wave(&mut waiting).into_iter().map(split)).await {
            match result {
                Ok(_) => progress = Instant::now(),
                Err(error) if error.reason().is_some_and(may_pass) => {
                    let line = format!("will try again: {error}");
                    if said.insert(line.clone()) {
                        output::remark(&line);
                    }
                    refusal = Some(error);
                }
                Err(error) => return Err(Failure::from(error).with_advice(ADVICE)),
            }
        }
    }
    Ok(refusal)
}

fn hashes(shard: &ShardDescription) -> HashRange {
    HashRange {
        first: shard.first_hash,
        last: shard.last_hash,
    }
}

/// The shards that are splitting, then the widest. None is narrower than the halves of another.
fn next_to_split(shards: &[ShardDescription], wanted: usize) -> Vec<&ShardDescription> {
    let width = |it: &ShardDescription| it.last_hash.saturating_sub(it.first_hash);
    let widest = shards.iter().map(width).max().unwrap_or_default();
    let mut next: Vec<_> = shards.iter().collect();
    next.retain(|it| it.splitting || width(it) > widest / 2 + 1);
    next.sort_by_key(|it| Reverse((it.splitting, width(it))));
    next.truncate(wanted.saturating_sub(shards.len()));
    next
}

/// Takes shards that have no node in common, because a node copies one shard at a time.
fn take_wave<'a>(waiting: &mut Vec<&'a ShardDescription>) -> Vec<&'a ShardDescription> {
    let mut busy = BTreeSet::new();
    let is_free = |shard: &mut &'a ShardDescription| {
        let nodes = || shard.replicas.iter().map(|it| &it.node);
        let is_free = !nodes().any(|it| busy.contains(it));
        if is_free {
            busy.extend(nodes());
        }
        is_free
    };
    waiting.extract_if(.., is_free).take(AT_ONCE).collect()
}

#[cfg(test)]
mod tests {
    use api::v1::ReplicaDescription;

    use super::*;

    fn described(ranges: &[HashRange]) -> Vec<ShardDescription> {
        let shard = |(index, range): (u32, &HashRange)| ShardDescription {
            index,
            first_hash: range.first,
            last_hash: range.last,
            replicas: vec![ReplicaDescription {
                node: (index % 2).to_string(),
                ..ReplicaDescription::default()
            }],
            ..ShardDescription::default()
        };
        (0..).zip(ranges).map(shard).collect()
    }

    fn numbers(shards: &[&ShardDescription]) -> Vec<u32> {
        shards.iter().map(|it| it.index).collect()
    }

    #[test]
    fn the_widest_shards_split_first_and_a_running_split_counts() {
        let ranges = [&HashRange::divide(8)[..4], &HashRange::divide(4)[2..]].concat();
        let mut shards = described(&ranges);
        assert_eq!(numbers(&next_to_split(&shards, 100)), [4, 5]);
        assert_eq!(numbers(&next_to_split(&shards, 7)), [4]);
        shards[1].splitting = true;
        assert_eq!(numbers(&next_to_split(&shards, 7)), [1]);
    }

    #[test]
    fn a_wave_has_each_node_once() {
        let shards = described(&HashRange::divide(4));
        let mut waiting = shards.iter().collect();
        assert_eq!(numbers(&take_wave(&mut waiting)), [0, 1]);
        assert_eq!(numbers(&waiting), [2, 3]);
    }
}
