//! The window: a shard's memory of recent writes and their results.
//!
//! A write may be repeated because its answer was lost or its leader failed, but it must take
//! effect only once. So a shard remembers the [`RequestId`] of every applied write, with the
//! resulting version. It also remembers writes that were rejected by their condition. Otherwise a
//! delayed earlier attempt could find the condition fulfilled after the caller was told that
//! nothing was written. And it remembers the results of transactions, under an id that is derived
//! from their id and time ([`RequestId::of_transaction`]). So a prepare that arrives after the
//! decision is recognised.
//!
//! The window is bounded, so its edge is critical: a write that may have been forgotten must be
//! rejected, never applied. The **floor** defines that edge:
//!
//! > The window contains every completed write that was issued after the floor, and none that was
//! > issued at the floor or before.
//!
//! | issued | remembered | conclusion |
//! |---|---|---|
//! | after the floor | yes | a repetition: gets the same answer |
//! | after the floor | no | new: applied |
//! | at the floor or before | never | expired: rejected, because the result is unknown |
//!
//! When writes are forgotten, the floor rises to their issue time. Writes are forgotten when they
//! are older than [`limits::REQUEST_WINDOW_MILLIS`], by the clock of the entry that is being
//! applied. The oldest ones are also forgotten when there are more than
//! [`limits::REQUEST_WINDOW_ENTRIES`].
//!
//! The limit on their number never removes a write that was issued ahead of the entry's clock.
//! Otherwise the floor would block all other clients until that time. So such writes may use at
//! most half of the window, and further ones are rejected ([`RequestWindow::has_room`]).
//!
//! All writes of one millisecond are forgotten together. That makes the rule above exact, and the
//! window a function of the floor and the applied writes. A write that is older than the window is
//! expired even if the floor is lower.
//!
//! # On disk
//!
//! The writes that complete in one Raft entry form one [`RequestBlock`], stored in the entry's
//! batch under the entry's index. A block is deleted when all its writes are forgotten. Each entry
//! deletes only a few blocks ([`DROPPED_BLOCKS_PER_ENTRY`]), so that the first entry after a long
//! pause is not slow. After a restart, the window consists of the stored writes above the floor.
//!
//! # Caveats
//!
//! * A write that was rejected because of a prepared transaction is not remembered. Its sender
//!   repeats it with the same id until the transaction has ended.
//! * Age is measured by the clock of the entry, not by the highest clock that the shard has seen.
//!   So a leader whose clock is far ahead shortens the window only while it leads.
//! * The writes that such a leader forgets may come from clients whose clocks are ahead, by at most
//!   [`limits::MAX_CLOCK_AHEAD_MILLIS`] if the previous leader's clock was correct. The floor then
//!   rises to their issue time, and the shard rejects every new write until that time has come. If
//!   clients or routers were as far ahead as the leader, the clock is set [back](super::clock).
//! * If a new leader's clock is behind the clients' clocks, their writes count as issued ahead. A
//!   leader that is ten seconds behind slows down a shard that gets more than 12,500 writes per
//!   second.
//! * The window must be the same on every replica and after every restart, so it depends only on
//!   the log.

mod identities;

use std::collections::BTreeSet;

use model::{RequestId, limits};
use storage::meta::{ClockReset, Remembered, RequestBlock};

use identities::Identities;

/// The maximum number of forgotten blocks that one entry deletes. An entry adds at most one block,
/// so the backlog shrinks.
pub const DROPPED_BLOCKS_PER_ENTRY: usize = 32;

/// The limits of a window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WindowBounds {
    /// The maximum age in milliseconds.
    pub millis: u64,
    /// The maximum number of writes.
    pub entries: usize,
}

impl Default for WindowBounds {
    /// The limits from [`limits`]. Replicas with different limits would diverge.
    fn default() -> Self {
        Self {
            millis: limits::REQUEST_WINDOW_MILLIS,
            entries: limits::REQUEST_WINDOW_ENTRIES,
        }
    }
}

/// What a window knows about a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Seen<'a> {
    /// The write has not completed in this shard.
    New,
    /// The write has completed with this result.
    Known(&'a Remembered),
    /// The write is too old, so its result is unknown.
    Expired,
}

/// The completed writes that a shard remembers.
#[derive(Debug, Clone)]
#[cfg_attr(test, derive(PartialEq))]
pub struct RequestWindow {
    bounds: WindowBounds,
    /// All completed writes issued after the floor. Ids are sorted by issue time first.
    known: Identities,
    /// The floor, in milliseconds since the Unix epoch: writes issued at this time or before are
    /// forgotten. It never falls, except when the clock is reset.
    floor_millis: u64,
    /// The blocks in the store: the issue time of the newest write, and the Raft index.
    blocks: BTreeSet<(u64, u64)>,
    /// The writes that completed in the current entry.
    current: Vec<(RequestId, Remembered)>,
    /// The last reset of the clock. It filters the writes in stored blocks.
    reset: Option<ClockReset>,
}

impl RequestWindow {
    /// The window of a new shard.
    pub fn new(bounds: WindowBounds) -> Self {
        Self {
            bounds,
            known: Identities::default(),
            floor_millis: 0,
            blocks: BTreeSet::new(),
            current: Vec::new(),
            reset: None,
        }
    }

    /// Creates an empty window with this floor. [`RequestWindow::restore`] then adds the stored
    /// blocks.
    pub fn at_floor(bounds: WindowBounds, floor_millis: u64, reset: Option<ClockReset>) -> Self {
        Self {
            floor_millis,
            reset,
            ..Self::new(bounds)
        }
    }

    /// Adds a stored block. The order of the calls does not matter.
    pub fn restore(&mut self, index: u64, block: &RequestBlock) {
        let reset = self.reset.filter(|reset| index < reset.index);
        let last = reset.map_or(u64::MAX, |reset| reset.kept_millis);
        self.blocks
            .insert((newest(&block.remembered).min(last), index));
        let known = self.floor_millis.saturating_add(1)..=last;
        for (request, ended) in &block.remembered {
            if known.contains(&request.issued_millis) {
                self.known.insert(*request, ended.clone());
            }
        }
    }

    /// Handles a reset of the shard's clock: forgets writes issued in the future. If the floor is
    /// in the future, it falls to the current age limit.
    pub fn reset(&mut self, reset: ClockReset) {
        let last = reset.kept_millis;
        self.known.forget_after(last);
        self.current
            .retain(|(request, _)| request.issued_millis <= last);
        let blocks = std::mem::take(&mut self.blocks).into_iter();
        self.blocks = blocks.map(|(newest, at)| (newest.min(last), at)).collect();
        if self.floor_millis > last {
            self.floor_millis = self.oldest_known(reset.to_millis);
        }
        self.reset = Some(reset);
    }

    /// The floor: writes issued at this time or before are forgotten.
    pub fn floor_millis(&self) -> u64 {
        self.floor_millis
    }

    /// The number of remembered writes.
    pub fn len(&self) -> usize {
        self.known.len()
    }

    /// Whether no write is remembered.
    pub fn is_empty(&self) -> bool {
        self.known.len() == 0
    }

    /// The number of blocks in the store, including those that are yet to be deleted.
    pub fn blocks(&self) -> usize {
        self.blocks.len()
    }

    /// Starts an entry, and forgets writes that are too old by its clock.
    pub fn begin_entry(&mut self, now_millis: u64) {
        self.current.clear();
        self.known.set_clock(now_millis);
        let oldest = self.oldest_known(now_millis);
        let too_old = oldest.checked_sub(1);
        let newest_gone = too_old.and_then(|millis| self.known.last_through(millis));
        if let Some(request) = newest_gone {
            self.forget_through(request.issued_millis);
        }
    }

    /// Looks up a write from an entry with this clock.
    pub fn look(&self, request: RequestId, now_millis: u64) -> Seen<'_> {
        if let Some(remembered) = self.known.get(&request)
            && !mutant!(RetryAppliedTwice)
        {
            return Seen::Known(remembered);
        }
        let issued = request.issued_millis;
        if issued <= self.floor_millis || issued < self.oldest_known(now_millis) {
            Seen::Expired
        } else {
            Seen::New
        }
    }

    /// Writes issued before this time are [`Seen::Expired`] or known, for an entry with this clock.
    pub fn oldest_new_millis(&self, now_millis: u64) -> u64 {
        let above_floor = self.floor_millis.saturating_add(1);
        above_floor.max(self.oldest_known(now_millis))
    }

    /// Whether there is room for a write that is [`Seen::New`]: it was not issued ahead of the
    /// entry's clock, or few such writes are remembered.
    pub fn has_room(&self, request: RequestId) -> bool {
        request.issued_millis <= self.known.clock()
            || self.known.ahead() < self.bounds.entries / 2
            || mutant!(WindowFullOfFuture)
    }

    /// Remembers the result of a write that was [`Seen::New`]. Forgets the oldest writes if there
    /// are too many.
    pub fn remember(&mut self, request: RequestId, ended: Remembered) {
        self.current.push((request, ended.clone()));
        self.known.insert(request, ended);
        while self.known.len() > self.bounds.entries {
            match self.known.first().map(|oldest| oldest.issued_millis) {
                Some(oldest) if oldest <= self.known.clock() || mutant!(WindowFullOfFuture) => {
                    self.forget_through(oldest);
                }
                _ => break,
            }
        }
    }

    /// Ends an entry. Returns the block to store under its index, if any write has completed.
    pub fn end_entry(&mut self, index: u64) -> Option<RequestBlock> {
        let remembered = std::mem::take(&mut self.current);
        if remembered.is_empty() {
            return None;
        }
        self.blocks.insert((newest(&remembered), index));
        Some(RequestBlock { remembered })
    }

    /// Returns the indexes of the next blocks to delete from the store. All their writes are
    /// forgotten.
    pub fn drop_blocks(&mut self) -> Vec<u64> {
        let mut dropped = Vec::new();
        while dropped.len() < DROPPED_BLOCKS_PER_ENTRY {
            match self.blocks.first() {
                Some(&(newest, index)) if newest <= self.floor_millis => {
                    self.blocks.pop_first();
                    dropped.push(index);
                }
                _ => break,
            }
        }
        dropped
    }

    /// Writes issued before this time are older than the window.
    fn oldest_known(&self, now_millis: u64) -> u64 {
        now_millis.saturating_sub(self.bounds.millis)
    }

    /// Forgets writes issued at this time or before. They are [`Seen::Expired`] from now on,
    /// whatever the clocks show.
    pub fn forget_through(&mut self, issued_millis: u64) {
        self.floor_millis = self.floor_millis.max(issued_millis);
        self.known.forget_through(self.floor_millis);
    }
}

fn newest(remembered: &[(RequestId, Remembered)]) -> u64 {
    let issued = remembered.iter().map(|(request, _)| request.issued_millis);
    issued.max().unwrap_or(0)
}

#[cfg(test)]
mod tests;
