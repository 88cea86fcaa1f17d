//! The budget of a log entry.
//!
//! A short entry can cause much work, because it contains programs and not their results. So the
//! programs of one entry have a budget in bytes. Once it is used up, the shard refuses the entry's
//! other writes and transactions of this kind with `EntryFull`. Their clients repeat them, and they
//! get into another entry. A transaction can't be divided. So if it comes first, it may do more
//! than an entry's budget, up to [`limits::MAX_TRANSACTION_WORK`].

use model::limits;

/// The work of programs, in bytes.
#[derive(Default)]
pub struct Work {
    /// Items that were read or compared, by the count of [`items::limits::MAX_WORK`].
    pub(super) read: u64,
    /// New items, and items in responses.
    pub(super) written: u64,
}

impl Work {
    /// Adds other work.
    pub fn add(&mut self, more: &Self) {
        self.read += more.read;
        self.written += more.written;
    }

    /// Whether this is as much as one log entry may cause.
    pub fn is_used_up(&self) -> bool {
        self.read >= limits::MAX_ENTRY_WORK || self.written >= limits::MAX_ENTRY_WRITE_BYTES
    }
}
