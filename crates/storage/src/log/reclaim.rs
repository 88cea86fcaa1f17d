//! Frees space without new batches.
//!
//! Usually the log [forwards](super::forward) records together with a batch, and releases segments
//! when the active one is full. A node with a full disk refuses the writes that both need. It calls
//! [`Log::reclaim`] instead, which differs in three ways:
//!
//! * It accepts more copying for the same gain, because space matters more than speed.
//! * Its new segments are only as large as their content needs.
//! * It begins to copy a segment only if the whole copy fits. Half a copy would free nothing, and
//!   take the space that deletions need.

use super::batch::{PAGE, SECTOR};
use super::files::{SMALL, least_capacity};
use super::forward::{Collector, STATE_COST};
use super::writer::MAX_PORTION;
use super::{Log, LogError};

/// Headers, padding and directories add less than this fraction to copied entries.
const OVERHEAD_PART: u64 = 64;

/// The result of [`Log::reclaim`] and [`Log::erase`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reclaim {
    /// The log has copied records or released segments. Another call may do more.
    Progress,
    /// Nothing is left that is worth freeing.
    Done,
    /// The log needs a new segment before it can release old ones, and that does not fit.
    NoRoom {
        /// How much more free space the next step needs.
        missing_bytes: u64,
        /// About how much the log would shrink in the end.
        surplus_bytes: u64,
    },
}

/// What the log could free. Sizes are in bytes.
pub(super) struct Surplus {
    /// The oldest segment that is needed, or else the active one.
    pub(super) oldest: u64,
    /// The size of the segments before it.
    unneeded: u64,
    /// By how much the other segments exceed their bound.
    excess: u64,
    /// The size of a copy of the needed records in `oldest`.
    copy: u64,
}

impl Surplus {
    fn no_room(&self, missing_bytes: u64) -> Reclaim {
        Reclaim::NoRoom {
            missing_bytes,
            surplus_bytes: self.unneeded + self.excess,
        }
    }
}

impl Log {
    /// Takes one short step to shrink the log. No group's state changes. In the end, the segments
    /// in use take about one and a half times what the groups need, plus at most three segments.
    ///
    /// # Errors
    ///
    /// Errors are final, as for [`Log::write`].
    pub fn reclaim(&mut self) -> Result<Reclaim, LogError> {
        self.step(Self::reclaim_step)
    }

    /// Runs a step on a synced log, and makes its removals durable.
    pub(super) fn step(
        &mut self,
        step: impl FnOnce(&mut Self) -> Result<Reclaim, LogError>,
    ) -> Result<Reclaim, LogError> {
        self.sync()?;
        let outcome = step(self).and_then(|outcome| {
            // A file system may hold back the space of a file until its removal is durable.
            if outcome == Reclaim::Progress {
                self.files.sync_dir()?;
            }
            Ok(outcome)
        });
        self.failed |= outcome.is_err();
        outcome
    }

    fn reclaim_step(&mut self) -> Result<Reclaim, LogError> {
        let surplus = self.surplus();
        // Later segments have only copies. Copying those again would gain nothing, and never end.
        let may_copy = surplus.oldest <= self.last_written_segment
            && surplus.oldest < self.active.segment.number();
        if surplus.excess > 0 && may_copy && !mutant!(IdleGroupPinsLog) {
            return self.copy_if_room(&surplus);
        }
        if surplus.unneeded <= self.files.options.segment_bytes {
            // The next batch would take the gain for a new segment.
            return Ok(Reclaim::Done);
        }
        self.release_if_room(&surplus)
    }

    /// Copies a portion of the oldest needed segment if all of its copy fits. Otherwise it tries to
    /// make room.
    pub(super) fn copy_if_room(&mut self, surplus: &Surplus) -> Result<Reclaim, LogError> {
        // Small copies share a segment.
        let least_bytes = self.files.options.segment_bytes / SMALL;
        let capacity = least_capacity(surplus.copy.max(least_bytes));
        let must_roll = !self.active.has_room(surplus.copy);
        let needed = least_capacity(SECTOR) + if must_roll { capacity } else { 0 };
        let room = self.files.room();
        if needed <= room {
            if must_roll {
                self.roll(capacity, surplus.copy)?;
            }
            self.copy_portion(surplus.oldest)?;
            return Ok(Reclaim::Progress);
        }
        if self.files.remove_extra_spare()? {
            return Ok(Reclaim::Progress);
        }
        if surplus.unneeded == 0 {
            return Ok(surplus.no_room(needed - room));
        }
        self.release_if_room(surplus)
    }

    /// Begins the smallest possible segment, which releases those that are not needed.
    pub(super) fn release_if_room(&mut self, surplus: &Surplus) -> Result<Reclaim, LogError> {
        let capacity = least_capacity(SECTOR);
        let room = self.files.room();
        if room < capacity && !mutant!(ReclaimIgnoresRoom) {
            return Ok(surplus.no_room(capacity - room));
        }
        self.roll(capacity, SECTOR)?;
        // Like a first batch, the mark lets a start replace a damaged header.
        self.active.mark(self.next_batch, self.synced)?;
        Ok(Reclaim::Progress)
    }

    pub(super) fn surplus(&self) -> Surplus {
        let index = self.index.read();
        let active = self.active.segment.number();
        let oldest = index.oldest_needed().unwrap_or(active);
        let bound = index.live_bytes() * 3 / 2 + 2 * self.files.options.segment_bytes;
        let records = index.live_bytes_in(oldest);
        let states = index.groups.len() as u64 * STATE_COST;
        Surplus {
            oldest,
            unneeded: index.bytes_from(0) - index.bytes_from(oldest),
            excess: index.bytes_from(oldest).saturating_sub(bound),
            copy: records + records / OVERHEAD_PART + states + PAGE,
        }
    }

    fn copy_portion(&mut self, segment: u64) -> Result<(), LogError> {
        if self.collector.is_none() {
            self.collector = Some(Collector::of(&self.index.read(), segment));
        }
        self.write_admitted(&[], MAX_PORTION)?;
        self.sync()
    }
}
