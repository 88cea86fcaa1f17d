//! How long an operation must have been on the network, for the scheduler's window.
//!
//! Its latency would also count the queues of an overloaded cluster. So the time comes from the
//! round trips to its replicas, and the latency only rules out ways that it can't have taken.

use std::time::Duration;

use model::Consistency;
use rpc::DISTANT;

use super::Subject;
use crate::core::database::Database;

/// Whom an operation needs.
#[derive(Clone, Copy)]
enum Reach {
    AnyReplica,
    Majority,
    /// The leader, at this round trip, and from there a majority.
    Leader(Duration),
}

impl Database {
    /// For an operation that has succeeded in this time. `None` if it needed no distant replica.
    pub(super) fn time_on_wire(&self, subject: Subject<'_>, took: Duration) -> Option<Duration> {
        if took < DISTANT {
            return None;
        }
        let snapshot = self.directory.snapshot();
        let table = &snapshot.by_name(subject.table())?.value;
        // All shards of a table span about the same distances.
        let first = table.shards.first()?;
        let distance = |node| self.data_nodes.pool.round_trip(node);
        let replicas = first.nodes.iter().filter_map(|node| distance(*node));
        replicas.clone().find(|it| *it >= DISTANT)?;
        let through_leader = |key: &model::Key| {
            let shard = table.shard_of(key.hash());
            let leader = shard.and_then(|it| self.data_nodes.leaders.get(it.0));
            leader
                .and_then(distance)
                .map_or(Reach::Majority, Reach::Leader)
        };
        let reach = match subject {
            Subject::Write(_, write) | Subject::TransactWrite([(_, write), ..], _) => {
                through_leader(&write.key)
            }
            Subject::Get(.., Consistency::Strong)
            | Subject::Page(.., Consistency::Strong)
            | Subject::Changes(.., Consistency::Strong)
            | Subject::TransactGet(_) => Reach::Majority,
            _ => Reach::AnyReplica,
        };
        // Over several shards, a transaction takes that way to prepare, and again to commit.
        let shard_of = |write: &model::Write| table.shard_of(write.key.hash()).map(|it| it.0);
        let is_spread = matches!(subject, Subject::TransactWrite([first, others @ ..], _)
            if others.iter().any(|it| it.0.name() != first.0.name() || shard_of(&it.1) != shard_of(&first.1)));
        let phases = 1 + u32::from(is_spread);
        Some(phases * least_time(replicas.collect(), reach, took / phases)?)
    }
}

fn least_time(mut replicas: Vec<Duration>, reach: Reach, took: Duration) -> Option<Duration> {
    replicas.sort_unstable();
    let (nearest, majority) = (*replicas.first()?, *replicas.get(replicas.len() / 2)?);
    let longest = match reach {
        Reach::AnyReplica => nearest,
        Reach::Majority => majority,
        // The leader is assumed to be as far from a majority as the nearest replica is.
        Reach::Leader(leader) => leader + majority.saturating_sub(nearest),
    };
    // A lease, or a follower near the leader, saves a round trip. Probes are not exact.
    let mut ways = [longest, majority.min(longest), nearest].into_iter();
    let time = ways.find(|it| *it <= took + took / 8)?;
    (time >= DISTANT).then(|| time.min(took))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_round_trips_that_an_operation_needs_count() {
        let millis = Duration::from_millis;
        let leader = |it| Reach::Leader(millis(it));
        for (replicas, reach, took, expected) in [
            ([60, 0, 60], Reach::AnyReplica, 900, None),
            ([60, 0, 60], Reach::Majority, 900, Some(60)),
            ([60, 0, 60], Reach::Majority, 20, None),
            ([60, 0, 60], leader(0), 900, Some(60)),
            ([60, 0, 60], leader(60), 900, Some(120)),
            ([60, 0, 60], leader(60), 119, Some(119)),
            ([90, 0, 90], leader(90), 100, Some(90)),
            ([60, 0, 1], leader(0), 900, None),
            ([60, 60, 60], leader(60), 900, Some(60)),
        ] {
            let time = least_time(replicas.map(millis).into(), reach, millis(took));
            assert_eq!(time, expected.map(millis), "{replicas:?} in {took}");
        }
    }
}
