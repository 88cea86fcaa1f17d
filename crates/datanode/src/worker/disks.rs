//! Tracks how far this node's disks are behind the worker's requests.
//!
//! Raft needs only a majority, so the other nodes continue at their own pace if one node's disk is
//! slow. The entries that this node has yet to write or apply are its *backlog*, and stay in memory.
//! So the node applies *backpressure*, with a *high and a low watermark*. The gap between the two
//! keeps it from switching with every entry.
//!
//! For example, take one worker with the default limit of 128 MiB. Entries arrive at 100 MiB/s, and
//! the disks finish 60 MiB/s. After 3.2 s the backlog exceeds the limit, and the node accepts no more
//! entries. About a second later the backlog is down to 64 MiB, and the node accepts them again.
//! Several workers divide the limit equally, and each counts its own backlog.
//!
//! Clients must not wait for a disk that is full or hangs either:
//!
//! | the worker observes | result |
//! |---|---|
//! | the disk has no space for data to grow | its leaders hand over to followers that have space |
//! | the disk has no space for entries | its followers accept no entries |
//! | more than [`Tuning::max_backlog_bytes`] of entries wait to be applied or to become durable in the log | the node is *full* until half of them are done: its followers accept no entries, its leaders refuse writes with `OVERLOADED` |
//! | work is waiting, but there was no progress for two election timeouts | the node is also full, and its leaders hand over to followers that are further ahead |
//! | no progress for [`HUNG_MILLIS`] | the node reports it once ([`Outputs::hung`](super::Outputs)), and fails if the watchdog allows that |
//!
//! Time is counted in ticks. A paused process does not make up for missed ticks, so a pause is not
//! mistaken for a hanging disk.

use raft::Fitness;

use super::input::Room;
use super::output::Outputs;
use crate::tuning::Tuning;

/// If the disks make no progress for this many milliseconds, they hang.
pub(super) const HUNG_MILLIS: u64 = 30_000;

/// See the [module](self).
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Disks {
    /// What the disk has space for.
    pub(super) room: Room,
    /// The node's wall clock is wrong. Like a lack of space, that makes it unfit to lead.
    pub(super) wrong_clock: bool,
    /// The watchdog has found a part of the process stuck. That also makes the node unfit to lead.
    pub(super) is_stuck: bool,
    /// Bytes of entries that wait, over all groups.
    backlog: usize,
    /// The backlog has exceeded its limit and is not yet back at half of it.
    over: bool,
    /// The wait for the log to make records durable.
    log: Wait,
    /// The wait for the applier to apply entries.
    applier: Wait,
    /// The wait for the state store to become durable.
    store: Wait,
    /// The problem that was last reported to operators.
    trouble: String,
    /// Whether the worker has reported a disk that hangs. It does so only once.
    reported: bool,
}

/// The progress of one stage that the worker waits for.
#[derive(Debug, Default)]
struct Wait {
    /// The number of ticks for which work has been waiting without any progress.
    ticks: u32,
}

impl Wait {
    fn moved(&mut self) {
        self.ticks = 0;
    }

    fn hangs(&self, tuning: &Tuning) -> bool {
        u64::from(self.ticks) > HUNG_MILLIS / tuning.tick_millis.max(1)
    }

    fn tick(&mut self, waits: bool) {
        self.ticks = if waits { self.ticks + 1 } else { 0 };
    }
}

impl Disks {
    /// Called when the log has made records durable.
    pub(super) fn log_moved(&mut self) {
        self.log.moved();
    }

    /// Called when the applier has applied entries.
    pub(super) fn applier_moved(&mut self) {
        self.applier.moved();
    }

    /// Called when the state store has become durable.
    pub(super) fn store_moved(&mut self) {
        self.store.moved();
    }

    /// Called once per tick, with the stages that have work waiting.
    pub(super) fn tick(&mut self, log: bool, applier: bool, store: bool) {
        self.log.tick(log);
        self.applier.tick(applier);
        self.store.tick(store);
    }

    /// Updates the backlog after that of one group has changed.
    pub(super) fn count(&mut self, before: usize, now: usize, tuning: &Tuning) {
        self.backlog = (self.backlog + now).saturating_sub(before);
        let watermark = if self.over {
            tuning.max_backlog_bytes / 2
        } else {
            tuning.max_backlog_bytes
        };
        self.over = self.backlog > watermark;
    }

    /// Whether the backlog has exceeded its limit and is not yet back at half of it.
    pub(super) fn is_over(&self) -> bool {
        self.over
    }

    /// Whether there was no progress for so long that clients should ask another node.
    pub(super) fn is_stalled(&self, tuning: &Tuning) -> bool {
        let longest_wait = self.log.ticks.max(self.applier.ticks);
        longest_wait > 2 * tuning.election_ticks
    }

    /// Whether that has lasted for [`HUNG_MILLIS`].
    pub(super) fn has_hung_writes(&self, tuning: &Tuning) -> bool {
        self.log.hangs(tuning) || self.applier.hangs(tuning)
    }

    /// What the replicas of this node can currently do.
    pub(super) fn fitness(&self, tuning: &Tuning) -> Fitness {
        let is_behind = self.over || self.is_stalled(tuning);
        let refuses_entries = (is_behind && !mutant!(FullFollowerAccepts)) || !self.room.entries;
        if refuses_entries {
            return Fitness::Full;
        }
        let is_unfit_to_lead =
            !self.room.growth || self.wrong_clock || (self.is_stuck && !mutant!(StuckNodeLeads));
        if is_unfit_to_lead {
            Fitness::Following
        } else {
            Fitness::Leading
        }
    }

    /// The current problem as text for people, or an empty text.
    fn trouble(&self, tuning: &Tuning) -> String {
        if self.is_stalled(tuning) {
            return "a disk does not answer: other nodes take over the leadership".to_owned();
        }
        if self.over {
            return "the disks can't keep up: writes are refused until they catch up".to_owned();
        }
        String::new()
    }

    /// Reports to operators what has changed.
    pub(super) fn report(&mut self, tuning: &Tuning, outputs: &mut Outputs) {
        let trouble = self.trouble(tuning);
        if trouble != self.trouble {
            self.trouble.clone_from(&trouble);
            outputs.trouble = Some(trouble);
        }
        if !self.reported
            && let Some(reason) = self.hung(tuning)
        {
            self.reported = true;
            outputs.hung = Some(reason);
        }
    }

    fn hung(&self, tuning: &Tuning) -> Option<String> {
        let waits = [
            ("the log", &self.log),
            ("the applier of the state store", &self.applier),
            ("the sync of the state store", &self.store),
        ];
        let hung = waits.into_iter().find(|(_, wait)| wait.hangs(tuning));
        hung.map(|(stage, _)| {
            let seconds = HUNG_MILLIS / 1000;
            format!("{stage} has made no progress for {seconds} s: the disk hangs")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bound_counts_all_groups_and_opens_again_at_half() {
        let tuning = Tuning {
            max_backlog_bytes: 100,
            ..Tuning::default()
        };
        let mut disks = Disks::default();
        disks.count(0, 60, &tuning);
        disks.count(0, 40, &tuning);
        assert!(!disks.is_over());
        disks.count(40, 41, &tuning);
        assert!(disks.is_over());
        assert_eq!(disks.fitness(&tuning), Fitness::Full);
        disks.count(60, 20, &tuning);
        assert!(disks.is_over());
        disks.count(41, 30, &tuning);
        assert!(!disks.is_over());
    }
}
