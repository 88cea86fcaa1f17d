//! Finds out when the replicas of a process have caught up after its start.
//!
//! A rolling restart must wait for that before it stops the next node. Kubernetes asks one probe both
//! for this and for where to send clients. So each replica must catch up only once, and later
//! troubles don't count: they would take the routers of all its nodes away from the clients.
//!
//! A replica without a leader can't catch up. After [`LEADER_TIMEOUT`] it is left out. That time runs
//! only while another replica is current. Otherwise this node may be the one that is cut off.
//!
//! A node that has lost its disk returns as a new node without replicas. It waits until those of the
//! old one are replaced, because the next node may lose its disk in the same way.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use model::ShardId;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::health::Health;
use crate::metrics::MetricsSource;
use crate::worker::ReplicaStatus;

/// Twice as long as the name server of Kubernetes keeps an old address.
const LEADER_TIMEOUT: Duration = Duration::from_mins(1);
const INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Progress {
    Current,
    Behind,
    NoLeader,
}

impl Progress {
    fn of(replica: &ReplicaStatus) -> Self {
        if replica.leader.is_none() || replica.no_quorum {
            Self::NoLeader
        } else if replica.behind {
            Self::Behind
        } else {
            Self::Current
        }
    }
}

/// The replicas of the first look that have not caught up, and when the timeout of each began.
#[derive(Default)]
struct Awaited(Option<BTreeMap<ShardId, Instant>>);

impl Awaited {
    /// Returns for how many replicas the node must still wait.
    fn look(&mut self, replicas: &BTreeMap<ShardId, Progress>, now: Instant) -> usize {
        let all = || replicas.keys().map(|&shard| (shard, now)).collect();
        let awaited = self.0.get_or_insert_with(all);
        let is_connected = replicas.values().any(|it| *it == Progress::Current);
        awaited.retain(|shard, led| match replicas.get(shard) {
            None | Some(Progress::Current) => false,
            Some(Progress::NoLeader) if is_connected => true,
            Some(Progress::NoLeader | Progress::Behind) => {
                *led = now;
                true
            }
        });
        let counts = |led: &&Instant| now - **led < LEADER_TIMEOUT;
        awaited.values().filter(counts).count()
    }
}

/// Reports the progress until the replicas have caught up, or the node has ended.
pub(super) async fn follow(
    mut health: watch::Receiver<Health>,
    source: watch::Receiver<MetricsSource>,
    report: watch::Sender<Health>,
) {
    let mut awaited = Awaited::default();
    while health.wait_for(|it| it.ready).await.is_ok() {
        let current = source.borrow().clone();
        let replicas = current.replicas().await;
        let unreplaced = current.board.unreplaced.load(Ordering::Relaxed);
        drop(current);
        match health.has_changed() {
            Ok(false) => {}
            // The node may have stopped its workers, which then list no replicas.
            Ok(true) => continue,
            Err(_) => return,
        }
        let members = replicas.iter().filter(|it| !it.removed);
        let progress = members.map(|it| (it.shard, Progress::of(it))).collect();
        let waiting = match awaited.look(&progress, Instant::now()) {
            0 if unreplaced > 0 => {
                format!("replicas to replace for an earlier node at this address: {unreplaced}")
            }
            0 => {
                report.send_replace(Health::ready(""));
                return;
            }
            1 => "1 replica has not caught up since the start".to_owned(),
            many => format!("{many} replicas have not caught up since the start"),
        };
        report.send_replace(Health::waiting(waiting));
        sleep(INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use model::TableId;

    use super::Progress::{Behind, Current, NoLeader};
    use super::*;

    /// Each look has its second, the replicas, and for how many the node waits.
    fn check(looks: &[(u64, &[Progress], usize)]) {
        let (mut awaited, start, table) = (Awaited::default(), Instant::now(), TableId(1));
        for &(second, replicas, expected) in looks {
            let shards = (0..).map(|number| ShardId { table, number });
            let replicas = shards.zip(replicas.iter().copied()).collect();
            let now = start + Duration::from_secs(second);
            assert_eq!(awaited.look(&replicas, now), expected, "at {second} s");
        }
    }

    #[test]
    fn each_replica_must_catch_up_once_however_long_that_takes() {
        check(&[
            (0, &[NoLeader, NoLeader], 2),
            (900, &[Current, Behind], 1),
            (901, &[Current, NoLeader], 1),
            (902, &[Behind, Current], 0),
        ]);
    }

    #[test]
    fn replicas_that_come_or_go_later_are_not_awaited() {
        check(&[(0, &[], 0)]);
        check(&[(0, &[Behind], 1), (1, &[Current, Behind], 0)]);
        check(&[(0, &[Current, Behind], 1), (1, &[Current], 0)]);
    }

    #[test]
    fn a_shard_without_a_leader_is_left_out_unless_the_node_is_cut_off() {
        let one = &[Current, NoLeader];
        check(&[(0, one, 1), (59, one, 1), (60, one, 0)]);
        let both = &[NoLeader; 2];
        check(&[(0, both, 2), (900, both, 2), (901, one, 1)]);
    }
}
