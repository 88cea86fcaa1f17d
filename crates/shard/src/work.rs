//! Limits the work that one log entry may cause.
//!
//! A short entry can cause much work, because it contains *programs*, such as updates and
//! conditions, and not their results. Other writes wait while a replica runs them. So the programs
//! of one entry have a budget: 64 MiB read, or 8 MiB written.
//!
//! For example, an entry has 100 small updates of items of 400 KiB, in a table without indexes or a
//! stream. Each update writes a whole new item. After 21 updates they have written 8,400 KiB, which
//! exceeds 8 MiB. The shard refuses the other 79.
//!
//! Once the budget is used up, the shard refuses the entry's other writes and transactions that
//! read items, with `EntryFull`. Their clients repeat them, and they get into another entry.
//!
//! A transaction can't be divided. So if it comes first, it may do more than an entry's budget, up
//! to [`limits::MAX_TRANSACTION_WORK`].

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
