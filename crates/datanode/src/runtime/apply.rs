//! Runs an applier and sends its results to the worker.

use std::time::Duration;

use super::combining::{Turned, Work};
use super::workers::Workers;
use crate::applier::Applier;
use crate::worker::ApplyJob;

/// If there are more reads than this, the applier's own thread answers them. The submitting threads
/// have other work.
const READS_AT_ONCE: usize = 32;

/// See the [module](self).
pub(super) struct Apply {
    /// The number of the worker that it belongs to.
    pub(super) number: usize,
    pub(super) applier: Applier,
    pub(super) workers: Workers,
}

/// An item contains the jobs from one turn of the worker.
impl Work<Vec<ApplyJob>> for Apply {
    fn most_items(&self) -> usize {
        256
    }

    fn turn(&mut self, jobs: Vec<Vec<ApplyJob>>) -> Turned {
        if jobs.is_empty() {
            return Turned::Idle;
        }
        let (number, workers) = (self.number, &self.workers);
        let jobs = jobs.into_iter().flatten();
        self.applier
            .run_and_tell(jobs, &mut |input| workers.send_to(number, input));
        Turned::Worked
    }

    fn due_in(&self) -> Option<Duration> {
        None
    }

    /// A few reads from memory can run on the submitting thread, like eventual reads. That thread
    /// also carries heartbeats, so all work that may wait for the disk goes to the applier's thread.
    fn is_for_thread(&mut self, jobs: &[Vec<ApplyJob>]) -> bool {
        let mut count = 0;
        jobs.iter().flatten().any(|job| {
            let ApplyJob::Reads { shard, reads, .. } = job else {
                return true;
            };
            count += reads.len();
            let keys = reads.iter().flat_map(|(read, _)| read.keys());
            count > READS_AT_ONCE || self.applier.needs_disk(*shard, keys)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::{Consistency, Key, NodeId, Read, ShardId};
    use shard::StateMachine;

    use super::*;
    use crate::failure::Failed;
    use crate::operation::Reply;
    use crate::operation::tests::Collected;
    use crate::replica_readers::ReplicaReaders;
    use crate::testing::{CACHED, ManualClock, SlowStore};
    use crate::tuning::Tuning;

    #[test]
    fn consistent_reads_that_need_the_disk_go_to_the_appliers_thread() {
        let store = Arc::new(SlowStore::default());
        let (clock, shard) = (Arc::new(ManualClock::default()), ShardId::new(1, 0));
        let readers = ReplicaReaders::default();
        let mut apply = Apply {
            number: 0,
            applier: Applier::new(store.clone(), readers, clock, Failed::default()),
            workers: Workers::new(&Tuning::default()),
        };
        let machine = StateMachine::create(store, shard, vec![NodeId(1)]).unwrap();
        let machine = Box::new(machine);
        apply.turn(vec![vec![ApplyJob::Open { machine }]]);
        let key = |name: &'static str| Key::new(name.into()).unwrap();
        let get = |name| Read::Get {
            key: key(name),
            consistency: Consistency::Strong,
        };
        let transact_get = |second| Read::TransactGet {
            keys: vec![(key(CACHED), 0), (key(second), 0)],
        };
        for (read, needs_disk) in [
            (get(CACHED), false),
            (get("other"), true),
            (transact_get(CACHED), false),
            (transact_get("other"), true),
        ] {
            let reply = Reply::new(Arc::new(Collected::default()), 0, false, None);
            let job = ApplyJob::Reads {
                shard,
                reads: vec![(read, reply)],
                leader: None,
            };
            assert_eq!(apply.is_for_thread(&[vec![job]]), needs_disk);
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant::ReadBlocksHeartbeats,
            consistent_reads_that_need_the_disk_go_to_the_appliers_thread
        ));
    }
}
