//! Removes purged entries from the disk, however little space that frees.
//!
//! A purge only makes entries unreachable. Their bytes stay until all older segments are released,
//! and then in a spare file. An *erasure* removes every file that the log has at its beginning:
//!
//! 1. It removes the spare files, and keeps none of the present segments as a new one.
//! 2. It ends the active segment.
//! 3. It [copies](super::forward) the needed records out of the old segments.
//! 4. It begins another segment, which releases the old ones.
//!
//! Batches may be written between the steps. After a restart, the erasure must begin again.

use super::{Log, LogError, Reclaim};

impl Log {
    /// Begins to erase all that the records so far have purged, replaced or forgotten. Steps of
    /// [`Log::erase`] must follow.
    ///
    /// # Errors
    ///
    /// Errors are final, as for [`Log::write`].
    pub fn begin_erasure(&mut self) -> Result<Reclaim, LogError> {
        self.step(|log| {
            log.files.end_reuse(log.active.segment.number())?;
            Ok(Reclaim::Progress)
        })
    }

    /// Takes one short step of the erasure. No group's state changes.
    ///
    /// # Errors
    ///
    /// Errors are final, as for [`Log::write`].
    pub fn erase(&mut self) -> Result<Reclaim, LogError> {
        self.step(Self::erase_step)
    }

    fn erase_step(&mut self) -> Result<Reclaim, LogError> {
        let last_old = self.files.last_unusable;
        let first = self.index.read().segments.keys().next().copied();
        if first.is_none_or(|it| it > last_old) {
            // A batch may have released the last old segment.
            return self.files.sync_dir().map(|()| Reclaim::Done);
        }
        let surplus = self.surplus();
        if surplus.oldest <= last_old && self.active.segment.number() > last_old {
            return self.copy_if_room(&surplus);
        }
        self.release_if_room(&surplus)
    }
}
