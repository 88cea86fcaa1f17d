//! The jobs that wait for the applier, and the choice of the next ones.
//!
//! One applier serves many shards. With a single queue, a shard under a bulk load would delay the
//! writes of all others (*head-of-line blocking*). So each shard has its own queue, which keeps its
//! jobs in order, and the shards take turns. This is *fair queueing* by round robin, with priority
//! for shards that have little work. It only orders jobs, and never refuses one.
//!
//! A *weight* estimates a job's work, in bytes. The applier takes jobs in *rounds* of 192 KiB, which
//! is about a millisecond of work. A shard is *light* while its jobs weigh at most 12 KiB.
//!
//! For example, shard A has 1,000 puts of 1 KiB waiting, and then shard B gets one. Each put weighs
//! 1.5 KiB, so A is heavy and B is light. The next turn applies B's put, and then 128 of A's. So B
//! does not wait for A's 1,000 puts, which take eight turns.
//!
//! If all jobs fit into one round, they run together. Otherwise a *turn* has two rounds: the light
//! shards get the first, and the heavy shards get the second. Within each kind, the shard that has
//! waited longest goes first. So no shard starves, and a light shard waits for at most one heavy
//! round, unless the light shards overfill their own round.
//!
//! A round may end between two entries of a job. An entry is atomic, so a large one is never cut.

use std::collections::VecDeque;

use model::{Read, ShardId};
use raft::Entry;
use rustc_hash::FxHashMap;
use shard::CommandBatch;

use crate::worker::ApplyJob;

/// The weight of a round: 128 puts of 1 KiB, or 384 gets. That many also keep a slow disk busy.
const ROUND: usize = 192 << 10;
/// A shard is light while its jobs weigh no more than this.
const LIGHT: usize = ROUND / 16;
/// The weight of one command or one look-up, besides its bytes.
const OPERATION: usize = 512;

/// The first jobs of some shards.
pub(super) type Round = Vec<VecDeque<ApplyJob>>;

/// See the [module](self).
#[derive(Default)]
pub(super) struct Backlog {
    /// The queue of each shard that has jobs. No queue is empty.
    queues: FxHashMap<ShardId, Queue>,
    /// The shards that have a queue. The first has waited longest for its turn.
    order: VecDeque<ShardId>,
    /// The weight of all queues.
    weight: usize,
}

/// The jobs of one shard.
#[derive(Default)]
struct Queue {
    /// The oldest is first.
    jobs: VecDeque<ApplyJob>,
    /// The sum of their weights.
    weight: usize,
}

impl Backlog {
    pub(super) fn add(&mut self, job: ApplyJob) {
        let shard = job.shard();
        let weight = weight(&job);
        let queue = self.queues.entry(shard).or_default();
        if queue.jobs.is_empty() {
            self.order.push_back(shard);
        }
        queue.jobs.push_back(job);
        queue.weight += weight;
        self.weight += weight;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    pub(super) fn weight(&self) -> usize {
        self.weight
    }

    /// Takes the rounds of one turn, in the order in which they must run. Either may be empty.
    pub(super) fn take_turn(&mut self) -> [Round; 2] {
        if self.weight <= ROUND {
            return [self.take(|_| true), Round::new()];
        }
        let light = self.take(|weight| weight <= LIGHT);
        let heavy = self.take(|weight| weight > LIGHT);
        [light, heavy]
    }

    /// Takes a round from the shards whose weights are chosen.
    fn take(&mut self, is_chosen: impl Fn(usize) -> bool) -> Round {
        let mut round = Round::new();
        let mut taken = 0;
        // The position in `order`. The shards before it were not chosen, and keep their places.
        let mut at = 0;
        while taken < ROUND
            && let Some(&shard) = self.order.get(at)
        {
            let queue = self.queues.get_mut(&shard);
            let Some(queue) = queue.filter(|queue| is_chosen(queue.weight)) else {
                at += 1;
                continue;
            };
            let before = queue.weight;
            round.push(queue.take(ROUND - taken));
            taken += before - queue.weight;
            self.order.remove(at);
            if queue.jobs.is_empty() {
                self.queues.remove(&shard);
            } else {
                // The shard has had its turn, so its other jobs wait behind all other shards.
                self.order.push_back(shard);
            }
        }
        self.weight -= taken;
        round
    }
}

impl Queue {
    /// Takes the first jobs, until they weigh this much.
    fn take(&mut self, enough: usize) -> VecDeque<ApplyJob> {
        if self.weight <= enough {
            return std::mem::take(self).jobs;
        }
        let mut jobs = VecDeque::new();
        let mut taken = 0;
        while taken < enough
            && let Some(mut job) = self.jobs.pop_front()
        {
            if let Some(rest) = split_off(&mut job, enough - taken) {
                self.jobs.push_front(rest);
            }
            taken += weight(&job);
            jobs.push_back(job);
        }
        self.weight -= taken;
        jobs
    }
}

/// Estimates a job's work. If [`split_off`] divides the job, the weights of the parts add up to this.
fn weight(job: &ApplyJob) -> usize {
    match job {
        ApplyJob::Entries { entries, .. } => entries.iter().map(entry_weight).sum(),
        ApplyJob::Reads { reads, .. } => reads.iter().map(|(read, _)| read_weight(read)).sum(),
        // Most calls write a step of the copy for a split.
        ApplyJob::Call { .. } => ROUND,
        ApplyJob::Open { .. }
        | ApplyJob::Install { .. }
        | ApplyJob::Serve { .. }
        | ApplyJob::Checked { .. }
        | ApplyJob::Condemn { .. }
        | ApplyJob::Close { .. } => OPERATION,
    }
}

fn entry_weight(entry: &Entry) -> usize {
    let commands = match entry.kind {
        raft::EntryKind::Commands => CommandBatch::count(&entry.payload),
        _ => 0,
    };
    entry.payload.len() + OPERATION * commands.max(1)
}

fn read_weight(read: &Read) -> usize {
    OPERATION * read.look_ups()
}

/// Leaves a job its first entries or reads, until they weigh enough. Returns a job for the others.
fn split_off(job: &mut ApplyJob, enough: usize) -> Option<ApplyJob> {
    match job {
        ApplyJob::Entries {
            shard,
            entries,
            replies,
            leader,
        } => {
            let count = count_until(entries.iter().map(entry_weight), enough)?;
            let next = entries.get(count)?.index;
            // Each reply stays with its entry.
            let answered = replies.partition_point(|(index, _)| *index < next);
            Some(ApplyJob::Entries {
                shard: *shard,
                entries: entries.split_off(count),
                replies: replies.split_off(answered),
                leader: *leader,
            })
        }
        ApplyJob::Reads {
            shard,
            reads,
            leader,
        } => {
            let count = count_until(reads.iter().map(|(read, _)| read_weight(read)), enough)?;
            Some(ApplyJob::Reads {
                shard: *shard,
                reads: reads.split_off(count),
                leader: *leader,
            })
        }
        _ => None,
    }
}

/// How many of the first weights it takes to reach `enough`. `None` if it takes all, or more.
fn count_until(mut weights: impl Iterator<Item = usize>, enough: usize) -> Option<usize> {
    let mut sum = 0;
    weights.position(|weight| {
        let before = sum;
        sum += weight;
        before >= enough
    })
}

#[cfg(test)]
mod tests {
    use raft::{EntryKind, Index, Term};

    use super::*;

    /// Entries with these indexes. Each has this weight, and a place for replies.
    fn entries(number: u32, indexes: std::ops::Range<u64>, weight: usize) -> ApplyJob {
        let entry = |index| Entry {
            index: Index(index),
            term: Term(1),
            kind: EntryKind::Noop,
            payload: vec![0; weight - OPERATION].into(),
        };
        ApplyJob::Entries {
            shard: ShardId::new(1, number),
            entries: indexes.clone().map(entry).collect(),
            replies: indexes.map(|index| (Index(index), Vec::new())).collect(),
            leader: None,
        }
    }

    /// The shard and the index of each entry, for both rounds.
    fn turn(backlog: &mut Backlog) -> [Vec<(u32, u64)>; 2] {
        let indexes = |job: ApplyJob| {
            let ApplyJob::Entries {
                shard,
                entries,
                replies,
                ..
            } = job
            else {
                unreachable!("only entries were added");
            };
            let indexes = entries.iter().map(|entry| entry.index);
            assert!(indexes.eq(replies.iter().map(|(index, _)| *index)));
            (entries.into_iter()).map(move |entry| (shard.number, entry.index.0))
        };
        let rounds = backlog.take_turn();
        rounds.map(|round| round.into_iter().flatten().flat_map(indexes).collect())
    }

    #[test]
    fn light_shards_go_first_and_heavy_ones_take_turns() {
        let mut backlog = Backlog::default();
        backlog.add(entries(0, 1..4, ROUND / 2));
        backlog.add(entries(1, 1..3, 3 * ROUND));
        backlog.add(entries(0, 4..5, OPERATION));
        backlog.add(entries(2, 1..2, LIGHT));
        assert_eq!(turn(&mut backlog), [vec![(2, 1)], vec![(0, 1), (0, 2)]]);
        backlog.add(entries(2, 2..3, LIGHT));
        assert_eq!(turn(&mut backlog), [vec![(2, 2)], vec![(1, 1)]]);
        assert_eq!(turn(&mut backlog), [vec![], vec![(0, 3), (0, 4), (1, 2)]]);
        assert_eq!((backlog.is_empty(), backlog.weight()), (true, 0));
    }

    #[test]
    fn what_fits_into_a_round_runs_together() {
        let mut backlog = Backlog::default();
        backlog.add(entries(0, 1..2, ROUND - LIGHT));
        backlog.add(entries(1, 1..2, LIGHT));
        assert_eq!(turn(&mut backlog), [vec![(0, 1), (1, 1)], vec![]]);
        assert!(backlog.is_empty());
    }

    #[test]
    fn a_flood_of_light_shards_takes_one_round_of_each_turn() {
        let mut backlog = Backlog::default();
        for number in 1..=40 {
            backlog.add(entries(number, 1..2, LIGHT));
        }
        backlog.add(entries(0, 1..3, ROUND));
        for (light, index) in [(1..=16, 1), (17..=32, 2)] {
            let light = light.map(|number| (number, 1)).collect();
            assert_eq!(turn(&mut backlog), [light, vec![(0, index)]]);
        }
    }
}
