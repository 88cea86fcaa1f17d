//! Deletes expired items with the command of the data nodes' own expiry, so that streams show it
//! as such.

use std::collections::BTreeSet;

use items::EncodedItem;
use model::features::expires_at;
use model::{CollectTree as _, Key, Shard, Table, Upkeep};
use tokio::time::sleep;

use super::cluster::{Cluster, pauses};

/// The most keys of a command.
const COMMAND_KEYS: usize = 64;
/// A shard ignores times five years before that of the command. So the items of a command expire
/// within the same span of this length.
const SPAN_SECONDS: u64 = 365 * 24 * 3600;

/// Returns the number of deleted items.
pub(super) async fn run(cluster: &Cluster, at: Option<f64>) -> Result<u64, String> {
    let now = cluster.admin().now_millis() / 1000;
    // Expiry ignores the fraction of an item's time.
    let before = at.map_or(now, |at| at.ceil() as u64);
    let mut count = 0;
    for table in cluster.tables().await? {
        let Some(attribute) = &table.features.expiry else {
            continue;
        };
        for shard in &table.shards {
            count += expire(cluster, (&table, shard), attribute, (before, now)).await?;
        }
    }
    cluster.until_replicated().await?;
    Ok(count)
}

async fn expire(
    cluster: &Cluster,
    (table, shard): (&Table, &Shard),
    attribute: &str,
    (before, now): (u64, u64),
) -> Result<u64, String> {
    // Items that expire only after the first search are left to the next call.
    let (mut first, mut pauses) = (None::<BTreeSet<Key>>, pauses());
    loop {
        let mut due = Vec::new();
        let visit = |key, item| {
            let expiry = expires_at(&EncodedItem::from_bytes(item), attribute, now);
            due.extend(expiry.filter(|it| *it < before).map(|it| (it, key)));
            Ok(())
        };
        cluster.scan(table, shard, visit).await?;
        let keys = first.get_or_insert_with(|| due.iter().map(|it| it.1.clone()).collect_tree());
        due.retain(|(_, key)| keys.contains(key));
        if due.is_empty() {
            return Ok(keys.len() as u64);
        }
        due.sort_by_key(|(expiry, _)| *expiry);
        let spans = due.chunk_by(|a, b| a.0 / SPAN_SECONDS == b.0 / SPAN_SECONDS);
        let command = |items: &[(u64, Key)]| Upkeep::Expire {
            version: table.features.version,
            attribute: attribute.to_owned(),
            before_seconds: items.last().map_or(0, |(expiry, _)| expiry + 1),
            keys: items.iter().map(|(_, key)| key.clone()).collect(),
        };
        let commands: Vec<_> = spans
            .flat_map(|it| it.chunks(COMMAND_KEYS))
            .map(command)
            .collect();
        for command in commands {
            cluster.command(table, shard.number, command).await?;
        }
        // A shard skips the items that a transaction holds, and those beyond its budget of work.
        sleep(pauses.take()).await;
    }
}
