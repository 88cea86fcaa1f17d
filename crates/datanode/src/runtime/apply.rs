//! Runs an applier and sends its results to the worker.

use std::time::Duration;

use environment::Environment;

use super::combining::{Turned, Work};
use super::workers::Workers;
use crate::applier::Applier;
use crate::worker::{ApplyJob, Input};

/// If more keys than this are to be read, the applier's own thread reads them. The submitting
/// threads have other work.
const READS_AT_ONCE: usize = 32;
/// If the applier needs longer for the jobs that wait, floods must slow down.
const LONG_BACKLOG_MILLIS: u64 = 5;

/// See the [module](self).
pub(super) struct Apply {
    /// The number of the worker that it belongs to.
    pub(super) number: usize,
    pub(super) applier: Applier,
    pub(super) workers: Workers,
    pub(super) environment: Environment,
}

/// An item contains the jobs from one turn of the worker.
impl Work<Vec<ApplyJob>> for Apply {
    /// The applier must see all jobs, to find those of light shards. It limits its turns itself.
    fn most_items(&self) -> usize {
        usize::MAX
    }

    fn turn(&mut self, jobs: Vec<Vec<ApplyJob>>) -> Turned {
        self.applier.add(jobs.into_iter().flatten());
        if !self.applier.has_jobs() {
            return Turned::Idle;
        }
        let worker = &self.workers.slots[self.number].worker;
        let mut tell = |input: Input| {
            if input.can_wait() {
                worker.leave(input);
            } else {
                worker.bring(input);
            }
        };
        if self.applier.turn(&mut tell) > LONG_BACKLOG_MILLIS {
            self.environment.scheduler.note_delay();
        }
        Turned::Worked
    }

    fn has_rest(&self) -> bool {
        self.applier.has_jobs()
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
            reads.iter().any(|(read, _)| {
                count += read.look_ups();
                count > READS_AT_ONCE || self.applier.needs_disk(*shard, read)
            })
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
    use crate::testing::ManualClock;
    use crate::tuning::Tuning;

    #[test]
    fn consistent_reads_that_need_the_disk_go_to_the_appliers_thread() {
        let store = Arc::new(storage::state::MemoryStore::new());
        let (clock, shard) = (Arc::new(ManualClock::default()), ShardId::new(1, 0));
        let readers = ReplicaReaders::default();
        let mut apply = Apply {
            environment: Environment::default(),
            number: 0,
            applier: Applier::new(store.clone(), readers, clock, Failed::default()),
            workers: Workers::new(&Tuning::default()),
        };
        let mut machine = StateMachine::create(store, shard, vec![NodeId(1)]).unwrap();
        let put = shard::testing::put(
            "ada",
            "value",
            model::RequestId {
                issued_millis: 1,
                client: 1,
                sequence: 1,
            },
        );
        machine
            .apply(&[shard::testing::entry(1, 1, vec![put])])
            .unwrap();
        let machine = Box::new(machine);
        apply.turn(vec![vec![ApplyJob::Open { machine }]]);
        let key = |name: &'static str| Key::new(name.into()).unwrap();
        let get = |name| Read::Get {
            key: key(name),
            consistency: Consistency::Strong,
        };
        let transact_get = |names: &[&'static str]| Read::TransactGet {
            keys: names.iter().map(|name| (key(name), 0)).collect(),
        };
        for (read, is_for_thread) in [
            (get("ada"), false),
            (get("absent"), true),
            (transact_get(&["ada"; READS_AT_ONCE]), false),
            (transact_get(&["ada"; READS_AT_ONCE + 1]), true),
            (transact_get(&["ada", "absent"]), true),
        ] {
            let reply = Reply::new(Arc::new(Collected::default()), 0, false, None);
            let job = ApplyJob::Reads {
                shard,
                reads: vec![(read, reply)],
                leader: None,
            };
            assert_eq!(apply.is_for_thread(&[vec![job]]), is_for_thread);
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("ReadBlocksHeartbeats"),
            consistent_reads_that_need_the_disk_go_to_the_appliers_thread
        ));
    }
}
