//! Which replica the router asks first, and how long it waits for it.
//!
//! All of this only saves time: any replica passes an operation on to the leader.

use std::time::Duration;

use model::{Backoff, NodeId, Operation, Read, ShardId};
use rand::seq::{IteratorRandom as _, SliceRandom as _};
use rpc::Standing;
use smallvec::SmallVec;
use tokio::time::Instant;

use super::DataNodes;
use super::policy::{Kind, Limits};
use super::vouchers::MOST_FOR_VOUCHER;

/// Pause between two rounds over a shard's replicas: initial and maximum.
const ROUND_BACKOFF: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(200));
/// After a near replica has failed to serve a read, the router asks the leader for this long.
const DIRECT_FOR: Duration = Duration::from_secs(5);
const LONGEST_WRITE_WAIT: Duration = Duration::from_secs(3);
/// What a write may count on, if it shares a lossy link with others.
const SLOW_BYTES_PER_MILLI: usize = 100;

/// The replicas of a shard, most preferred first.
pub(crate) type Order = SmallVec<Standing, 5>;

/// What a consistent read must see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Needs {
    AllWrites,
    /// It replaces an eventual read, so [this router's writes](super::written) are enough.
    OwnWrites,
    /// The same for a key with so many queries that all replicas should share them.
    OwnWritesOfBusyKey,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Preference {
    Leader,
    /// The leader, unless it is distant and another replica is not.
    Near,
    /// The replicas in this process, and among them the leader, whose data is newest.
    Local,
}

impl DataNodes {
    /// The order in which to ask the replicas. Equal ones come in random order, and those that seem
    /// to be unreachable come last.
    pub(crate) fn in_order(
        &self,
        (shard, replicas): (ShardId, &[NodeId]),
        operation: &Operation,
        needs: Needs,
        now: Instant,
    ) -> Order {
        // If another replica can answer as well, a silent node moves to the end sooner.
        let patience = if is_quick_anywhere(operation) {
            self.timing.eventual_attempt_timeout / 2
        } else {
            self.timing.connections.patience
        };
        let mut order: Order = self.pool.standings(replicas, now, patience).collect();
        let (kind, furthest) = (Kind::from(operation), furthest(&order));
        if kind == Kind::Write || !furthest.is_zero() {
            // A healthy node is silent too, while it waits for slow links.
            for it in order.iter_mut().filter(|it| it.is_suspect) {
                let patience = write_wait(it, 0).max(patience + 2 * furthest);
                it.is_suspect = self.pool.is_suspect(it.node, patience);
            }
        }
        // A near follower vouches for a read that it forwards. With a replica in this process, the
        // router gets the voucher itself.
        let wants_voucher =
            replicas.len() <= MOST_FOR_VOUCHER && !order.iter().any(|it| it.is_local);
        let has_shortcut = matches!(operation, Operation::Read(_))
            && !furthest.is_zero()
            && (needs != Needs::AllWrites || wants_voucher);
        let preference = if kind == Kind::EventualRead {
            Preference::Local
        } else if has_shortcut && self.direct_until.lock().get(&shard) < Some(now) {
            Preference::Near
        } else {
            Preference::Leader
        };
        order.shuffle(&mut rand::rng());
        sort(&mut order, preference, self.leaders.get(shard));
        order
    }

    /// Moves any near replica that answers promptly to the front, for a read of a busy key. The leader
    /// stays ahead of the others. Returns false if the leader is distant or unknown, or if a follower
    /// has lately failed such a read.
    pub(super) fn spread(&self, shard: ShardId, order: &mut [Standing], now: Instant) -> bool {
        let leader = self.leaders.get(shard);
        let has_near_leader = order
            .first()
            .is_some_and(|it| Some(it.node) == leader && !it.is_distant());
        if !has_near_leader || self.direct_until.lock().get(&shard) >= Some(now) {
            return false;
        }
        let patience = self.timing.eventual_attempt_timeout / 2;
        let is_prompt =
            |it: &Standing| !it.is_distant() && !self.pool.is_suspect(it.node, patience);
        let prompt = (0..order.len()).filter(|&place| is_prompt(&order[place]));
        let chosen = prompt.choose(&mut rand::rng()).unwrap_or(0);
        order[..=chosen].rotate_right(1);
        true
    }

    /// For a while, reads of this shard go to its leader.
    pub(super) fn ask_leader_directly(&self, shard: ShardId) {
        self.direct_until
            .lock()
            .insert(shard, Instant::now() + DIRECT_FOR);
    }

    /// Called if the first replica has not served a consistent read. Returns it if it was a near
    /// follower. That may be overloaded, or its link to the leader may be broken.
    pub(super) fn end_detour(&self, shard: ShardId, order: &[Standing]) -> Option<NodeId> {
        let first = order.first().filter(|it| !it.is_distant())?.node;
        if furthest(order).is_zero() || self.leaders.get(shard) == Some(first) {
            return None;
        }
        self.ask_leader_directly(shard);
        Some(first)
    }

    /// The timeouts of operations like this one, with these bytes together and this much time.
    pub(crate) fn limits(
        &self,
        order: &[Standing],
        (operation, bytes): (&Operation, usize),
        deadline: Duration,
    ) -> Limits {
        let attempt_timeout = if is_quick_anywhere(operation) {
            self.timing.eventual_attempt_timeout
        } else {
            self.timing.attempt_timeout
        };
        let slow_bytes = if furthest(order).is_zero() { 0 } else { bytes };
        let writer = order.first().filter(|_| operation.is_write());
        Limits {
            deadline,
            attempt_timeout: attempt_timeout
                + order.first().map_or(Duration::ZERO, Standing::distance),
            write_wait: writer.map_or(Duration::ZERO, |it| write_wait(it, slow_bytes)),
            backoff: ROUND_BACKOFF,
            unreachable_patience: self.timing.unreachable_patience,
            may_take_long: may_take_long(operation),
            is_bulk: false,
        }
    }

    /// The [distance](Standing::distance) of a shard's leader, or else of its furthest replica.
    pub(crate) fn distance_of_leader(&self, shard: ShardId, replicas: &[NodeId]) -> Duration {
        let leader = self.leaders.get(shard);
        let nodes = leader.as_ref().map_or(replicas, std::slice::from_ref);
        let standings: Order = self
            .pool
            .standings(nodes, Instant::now(), Duration::MAX)
            .collect();
        furthest(&standings)
    }
}

fn may_take_long(operation: &Operation) -> bool {
    matches!(operation, Operation::Read(Read::Search { .. }))
}

/// A search is not, because a further replica may have to build its codes for it.
fn is_quick_anywhere(operation: &Operation) -> bool {
    Kind::from(operation) == Kind::EventualRead && !may_take_long(operation)
}

fn furthest(replicas: &[Standing]) -> Duration {
    replicas
        .iter()
        .map(Standing::distance)
        .max()
        .unwrap_or_default()
}

/// The leader proposes each copy of a write, so an early repeat makes a slow link slower.
fn write_wait(node: &Standing, slow_bytes: usize) -> Duration {
    if mutant!(SlowWritesRepeated) {
        return Duration::ZERO;
    }
    let sending = Duration::from_millis((slow_bytes / SLOW_BYTES_PER_MILLI) as u64);
    LONGEST_WRITE_WAIT.min(3 * node.write_time + sending)
}

fn sort(order: &mut [Standing], preference: Preference, leader: Option<NodeId>) {
    order.sort_by_key(|it| {
        let leads = Some(it.node) == leader;
        let distance = if mutant!(DistanceIgnored) {
            Duration::ZERO
        } else {
            it.distance()
        };
        let (is_preferred, is_best) = match preference {
            Preference::Leader => (true, leads),
            Preference::Near => (distance.is_zero(), leads),
            Preference::Local => (it.is_local, it.is_local && leads),
        };
        (it.is_suspect, !is_preferred, !is_best, distance)
    });
}

#[cfg(test)]
mod tests {
    use super::Preference::{Leader, Local, Near};
    use super::*;

    /// A node whose id is its round trip and its time for writes, in milliseconds.
    fn node(millis: u64) -> Standing {
        Standing {
            node: NodeId(millis),
            is_suspect: millis == 1,
            is_local: millis == 0,
            round_trip: Some(Duration::from_millis(millis)),
            write_time: Duration::from_millis(millis),
        }
    }

    #[test]
    fn distance_orders_the_replicas_but_not_those_of_one_region() {
        for (preference, leader, given, expected) in [
            (Local, 90, [90, 60, 2], [2, 60, 90]),
            (Local, 2, [4, 2, 0], [0, 4, 2]),
            (Leader, 90, [60, 2, 90], [90, 2, 60]),
            (Near, 90, [60, 90, 2], [2, 90, 60]),
            (Near, 4, [60, 0, 4], [4, 0, 60]),
            (Near, 90, [1, 60, 90], [90, 60, 1]),
        ] {
            let mut order = given.map(node);
            sort(&mut order, preference, Some(NodeId(leader)));
            assert_eq!(order.map(|it| it.node.0), expected, "{preference:?}");
        }
    }

    #[test]
    fn slow_nodes_and_large_writes_get_more_time_up_to_a_limit() {
        for (millis, bytes, expected) in [
            (2, 0, 6),
            (400, 0, 1200),
            (400, 50_000, 1700),
            (2000, 0, 3000),
        ] {
            assert_eq!(write_wait(&node(millis), bytes).as_millis(), expected);
        }
    }
}
