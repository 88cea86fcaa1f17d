//! Runs an applier and sends its results to the worker.

use std::time::Duration;

use super::combining::{Turned, Work};
use super::workers::Workers;
use crate::applier::Applier;
use crate::worker::ApplyJob;

/// If more keys than this are to be read, the applier's own thread reads them. Each read may wait
/// for the disk, and the submitting threads also carry heartbeats.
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

    /// A few reads can run on the submitting thread, like eventual reads. Writes always go to the
    /// applier's thread, because they may take long.
    fn is_for_thread(&mut self, jobs: &[Vec<ApplyJob>]) -> bool {
        let mut keys = 0;
        for job in jobs.iter().flatten() {
            let ApplyJob::Reads { reads, .. } = job else {
                return true;
            };
            keys += reads
                .iter()
                .map(|(read, _)| read.key_count())
                .sum::<usize>();
        }
        keys > READS_AT_ONCE || self.applier.reads_are_slow()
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
    use crate::testing::{ManualClock, SlowStore};
    use crate::tuning::Tuning;

    #[test]
    fn after_a_slow_read_consistent_reads_go_to_the_appliers_thread_for_ten_seconds() {
        let store = Arc::new(SlowStore::default());
        let (clock, shard) = (Arc::new(ManualClock::default()), ShardId::new(1, 0));
        let readers = ReplicaReaders::default();
        let mut apply = Apply {
            number: 0,
            applier: Applier::new(store.clone(), readers, clock.clone(), Failed::default()),
            workers: Workers::new(&Tuning::default()),
        };
        let machine = StateMachine::create(store.clone(), shard, vec![NodeId(1)]).unwrap();
        let machine = Box::new(machine);
        apply.turn(vec![vec![ApplyJob::Open { machine }]]);
        let get = || {
            let read = Read::Get {
                key: Key::new("key".into()).unwrap(),
                consistency: Consistency::Strong,
            };
            let reply = Reply::new(Arc::new(Collected::default()), 0, false, None);
            vec![vec![ApplyJob::Reads {
                shard,
                reads: vec![(read, reply)],
                leader: None,
            }]]
        };
        for (millis, is_slow) in [(1, false), (2, true), (0, true)] {
            store.next_get_takes(millis, &clock);
            apply.turn(get());
            assert_eq!(apply.is_for_thread(&get()), is_slow, "{millis} ms");
        }
        clock.advance(9_999);
        assert!(apply.is_for_thread(&get()));
        clock.advance(1);
        assert!(!apply.is_for_thread(&get()));
    }
}
