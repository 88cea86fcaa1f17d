//! What `status` says about splits.

use std::collections::BTreeMap;

use coordination::records::OversizedShard;
use model::CollectTree as _;

use super::security::named;
use crate::core::placement::Cluster;

#[derive(Default)]
pub(crate) struct SplitCounts {
    pub(crate) splitting: u32,
    pub(crate) oversized: u32,
}

/// Returns one notice for each table and reason. `oversized` is the controller's report, which may
/// name shards that have split since.
pub(super) fn examine(
    cluster: &Cluster<'_>,
    oversized: &[OversizedShard],
) -> (SplitCounts, Vec<String>) {
    let reasons: BTreeMap<_, _> = oversized
        .iter()
        .map(|it| (it.shard, &it.reason))
        .collect_tree();
    let (mut counts, mut groups) = (SplitCounts::default(), BTreeMap::<_, Vec<String>>::new());
    for table in cluster.tables() {
        for (id, _) in table.shard_ids() {
            let state = if cluster.is_splitting(id) {
                counts.splitting += 1;
                "splitting".to_owned()
            } else if let Some(reason) = reasons.get(&id) {
                counts.oversized += 1;
                format!("too large and can't split: {reason}")
            } else {
                continue;
            };
            groups
                .entry((&table.name, state))
                .or_default()
                .push(id.number.to_string());
        }
    }
    let notices = groups.iter().map(|((table, state), numbers)| {
        let (shards, are) = if numbers.len() == 1 {
            ("Shard", "is")
        } else {
            ("Shards", "are")
        };
        let numbers = named(numbers.iter().map(String::as_str).collect());
        format!("{shards} {numbers} of table {table} {are} {state}.")
    });
    (counts, notices.collect())
}

#[cfg(test)]
mod tests {
    use model::ShardId;

    use super::*;
    use crate::core::data_nodes::testing::World;

    #[test]
    fn a_reason_stands_once_and_only_for_shards_that_still_wait() {
        let mut world = World::new(&[[1, 2, 3]; 4]);
        world.replica(0, 1).retired_at = Some(100);
        let report = [0, 1, 2, 9].map(|number| OversizedShard {
            shard: ShardId::new(7, number),
            reason: "no room".to_owned(),
        });
        let (counts, notices) = examine(&world.cluster(), &report);
        assert_eq!((counts.splitting, counts.oversized), (1, 2));
        assert_eq!(
            notices,
            [
                "Shard 0 of table people is splitting.",
                "Shards 1, 2 of table people are too large and can't split: no room."
            ]
        );
    }
}
