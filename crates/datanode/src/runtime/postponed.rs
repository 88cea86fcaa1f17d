//! Lets followers apply their entries in batches.
//!
//! No caller waits for them. Each write to the store has fixed costs: a thread wakes up, and each
//! shard stores its metadata. So a follower applies at most once in [`INTERVAL_MILLIS`]. Its eventual
//! reads are older by that time, or by a tick at most. An idle follower applies at once.

use model::NodeId;

use crate::worker::ApplyJob;

const INTERVAL_MILLIS: u64 = 10;
/// More entries than this gain nothing from waiting.
const MOST_BYTES: usize = 256 << 10;

/// The jobs that wait.
#[derive(Default)]
pub(super) struct Postponed {
    jobs: Vec<ApplyJob>,
    bytes: usize,
    /// When the next batch may be applied, on the monotonic clock.
    next_millis: u64,
}

impl Postponed {
    /// When the waiting jobs are due, if there are any.
    pub(super) fn due_millis(&self) -> Option<u64> {
        (!self.jobs.is_empty()).then_some(self.next_millis)
    }

    /// Takes a turn's jobs, and returns those for the applier. The jobs of a shard keep their order.
    pub(super) fn pass(
        &mut self,
        jobs: Vec<ApplyJob>,
        node: NodeId,
        now_millis: u64,
    ) -> Vec<ApplyJob> {
        let mut passed = Vec::new();
        for job in jobs {
            match &job {
                ApplyJob::Entries {
                    entries,
                    replies,
                    leader,
                    ..
                } if replies.is_empty() && *leader != Some(node) => {
                    self.bytes += entries.iter().map(|it| it.payload.len()).sum::<usize>();
                    self.jobs.push(job);
                }
                _ => {
                    let is_earlier = |it: &mut ApplyJob| {
                        it.shard() == job.shard() && !mutant!(PostponedOvertaken)
                    };
                    passed.extend(self.jobs.extract_if(.., is_earlier));
                    passed.push(job);
                }
            }
        }
        if !self.jobs.is_empty() && (now_millis >= self.next_millis || self.bytes >= MOST_BYTES) {
            passed.append(&mut self.jobs);
            (self.bytes, self.next_millis) = (0, now_millis + INTERVAL_MILLIS);
        }
        passed
    }
}

#[cfg(test)]
mod tests {
    use model::ShardId;

    use super::*;

    #[test]
    fn only_the_entries_of_a_busy_follower_wait_and_nothing_overtakes_them() {
        let (own, other) = (NodeId(1), NodeId(2));
        let entries = |number, leader| ApplyJob::Entries {
            shard: ShardId::new(1, number),
            entries: Vec::new(),
            replies: Vec::new(),
            leader: Some(leader),
        };
        let mut postponed = Postponed::default();
        for (now, jobs, expected) in [
            (100, vec![entries(0, other)], &[0][..]),
            (
                101,
                vec![entries(0, other), entries(1, other), entries(2, own)],
                &[2],
            ),
            (102, vec![entries(1, own)], &[1, 1]),
            (109, vec![], &[]),
            (110, vec![], &[0]),
        ] {
            let passed = postponed.pass(jobs, own, now);
            let shards: Vec<_> = passed.iter().map(|job| job.shard().number).collect();
            assert_eq!(shards, expected, "{now}");
        }
        assert_eq!(postponed.due_millis(), None);
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("PostponedOvertaken"),
            only_the_entries_of_a_busy_follower_wait_and_nothing_overtakes_them
        ));
    }
}
