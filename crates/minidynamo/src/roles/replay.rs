//! Waits until the data nodes of one process have applied their logs.
//!
//! After a kill, the last confirmed writes are only in the logs. A replica applies them again once
//! its shard has a leader. Until then it answers eventual reads without them.

use std::collections::BTreeMap;
use std::time::Duration;

use datanode::DataNodeService;
use environment::join_all;
use model::ShardId;

const POLL: Duration = Duration::from_millis(2);
/// A replica may never catch up, for example on a full disk. The others must serve all the same.
const PATIENCE: Duration = Duration::from_secs(30);

/// Returns when every replica that has a leader has applied what the logs of its shard hold now.
pub(super) async fn finished(nodes: &[DataNodeService]) {
    let mut goals = Goals::default();
    let replayed = async {
        loop {
            let replicas = join_all(nodes.iter().map(DataNodeService::replicas)).await;
            let led = replicas.iter().flatten().filter(|it| it.leader.is_some());
            let positions = led.map(|it| (it.shard, it.applied_index, it.last_index));
            if goals.are_reached(&positions.collect::<Vec<_>>()) {
                return;
            }
            tokio::time::sleep(POLL).await;
        }
    };
    if tokio::time::timeout(PATIENCE, replayed).await.is_err() {
        tracing::warn!("some replicas are still behind, so eventual reads may miss recent writes");
    }
}

/// The index that the replicas of each shard must apply.
#[derive(Default)]
struct Goals(BTreeMap<ShardId, u64>);

impl Goals {
    /// Takes the shard, the applied index and the last index of each replica.
    fn are_reached(&mut self, replicas: &[(ShardId, u64, u64)]) -> bool {
        let mut ends = BTreeMap::new();
        for &(shard, _, last) in replicas {
            let end = ends.entry(shard).or_insert(last);
            *end = last.max(*end);
        }
        for (shard, end) in ends {
            // New writes don't raise a goal. It falls if a leader discards unconfirmed entries.
            let goal = self.0.entry(shard).or_insert(end);
            *goal = end.min(*goal);
        }
        let mut replicas = replicas.iter();
        replicas.all(|(shard, applied, _)| Some(applied) >= self.0.get(shard))
    }
}

#[cfg(test)]
mod tests {
    use model::TableId;

    use super::*;

    fn look(goals: &mut Goals, replicas: &[(u64, u64)]) -> bool {
        let shard = ShardId {
            table: TableId(1),
            number: 0,
        };
        let replicas = replicas.iter().map(|it| (shard, it.0, it.1));
        goals.are_reached(&replicas.collect::<Vec<_>>())
    }

    #[test]
    fn every_replica_must_apply_the_longest_log_but_no_later_write() {
        let goals = &mut Goals::default();
        assert!(!look(goals, &[(3, 9), (5, 5)]));
        assert!(!look(goals, &[(9, 9), (5, 5)]));
        assert!(look(goals, &[(11, 14), (9, 12)]));
    }

    #[test]
    fn entries_that_a_leader_discards_are_not_awaited() {
        let goals = &mut Goals::default();
        assert!(!look(goals, &[(6, 6), (5, 9)]));
        assert!(look(goals, &[(6, 6), (6, 6)]));
    }
}
