//! Slows down the writers of a shard whose log grows faster than a new replica can catch up.
//!
//! The leader keeps a limited amount of log for a learner. If more is written during a snapshot,
//! the learner needs another one, and a busy shard would never be repaired. So after two such
//! snapshots the log may only approach its limit: writes get slower and slower, but never stop.

/// The number of snapshots that the log may outrun.
const FREE_SNAPSHOTS: u32 = 2;
/// After this many ticks, the writers have used half of the room in the log.
const HALF_TICKS: u64 = 600;

#[derive(Debug, Default)]
pub(super) struct Throttle {
    /// The snapshots that the present learner has installed.
    installed: u32,
    /// The tick at which its last snapshot began, and the size of the log then.
    since: Option<(u64, u64)>,
}

impl Throttle {
    pub(super) fn snapshot_installed(&mut self) {
        self.installed += 1;
    }

    /// Whether a write must wait. `log_bytes` must stay below `limit`.
    pub(super) fn refuses(
        &mut self,
        is_sending: bool,
        ticks: u64,
        log_bytes: u64,
        limit: u64,
    ) -> bool {
        if !is_sending || self.installed < FREE_SNAPSHOTS || mutant!(LearnerOutrun) {
            self.since = None;
            return false;
        }
        let (since, before) = self.since.get_or_insert((ticks, log_bytes));
        *before = log_bytes.min(*before);
        let (room, passed) = (limit.saturating_sub(*before), ticks - *since);
        log_bytes > *before + room * passed / (passed + HALF_TICKS)
    }
}
