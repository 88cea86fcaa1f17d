//! A compact, ordered collection of the request ids in a window.
//!
//! A busy shard remembers 100,000 ids. They arrive almost in the order of their issue times, and are
//! forgotten from the front. An ordered map that grows at its end would leave its nodes half empty.
//! So the ids lie in sorted *blocks* that have little spare room:
//!
//! ```text
//!   forgotten here ◀── [ 1 2 3 4 ] [ 5 6 8 9 ] [ 10 11 13 14 15 _ _ _ ] ◀── most ids arrive here
//!                                       ▲ a late id, 7, moves only the ids of its block
//! ```
//!
//! A full block is divided into two halves without spare room.

use std::collections::VecDeque;

use model::RequestId;
use storage::meta::Remembered;

/// A block is divided at this number of ids.
const BLOCK_IDS: usize = 256;

/// See the [module](self).
#[derive(Debug, Clone)]
pub(super) struct Identities {
    /// The ids ascend through all blocks. No block is empty.
    blocks: VecDeque<Block>,
    block_ids: usize,
    len: usize,
    clock_millis: u64,
    /// The number of ids issued after `clock_millis`.
    ahead: usize,
}

type Block = VecDeque<Known>;

#[derive(Debug, Clone, PartialEq)]
struct Known {
    id: RequestId,
    ended: Remembered,
}

impl Default for Identities {
    fn default() -> Self {
        Self::with(BLOCK_IDS)
    }
}

impl Identities {
    fn with(block_ids: usize) -> Self {
        Self {
            blocks: VecDeque::new(),
            block_ids,
            len: 0,
            clock_millis: 0,
            ahead: 0,
        }
    }

    pub(super) fn clock(&self) -> u64 {
        self.clock_millis
    }

    /// The number of ids issued after the current clock.
    pub(super) fn ahead(&self) -> usize {
        self.ahead
    }

    pub(super) fn set_clock(&mut self, millis: u64) {
        let before = std::mem::replace(&mut self.clock_millis, millis);
        if before <= millis {
            self.ahead -= self.issued(before, millis);
        } else {
            self.ahead += self.issued(millis, before);
        }
    }

    /// The number of ids issued after `after` and up to `through`.
    fn issued(&self, after: u64, through: u64) -> usize {
        let mut count = 0;
        for block in self.blocks.range(self.block_of(&last_of(after))..) {
            let end = issued_through(block, through);
            count += end - issued_through(block, after);
            if end < block.len() {
                break;
            }
        }
        count
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// The position of the block to which an id belongs: the last that begins at it or before it, or
    /// else 0.
    fn block_of(&self, id: &RequestId) -> usize {
        let has_begun = |block: &Block| block.front().is_some_and(|first| first.id <= *id);
        let begun = if self.blocks.back().is_some_and(has_begun) {
            self.blocks.len()
        } else if self.blocks.front().is_some_and(has_begun) {
            self.blocks.partition_point(has_begun)
        } else {
            0
        };
        begun.saturating_sub(1)
    }

    pub(super) fn get(&self, id: &RequestId) -> Option<&Remembered> {
        let block = self.blocks.get(self.block_of(id))?;
        let known = block.get(position(block, id))?;
        (known.id == *id).then_some(&known.ended)
    }

    /// Adds an id, or replaces its result.
    pub(super) fn insert(&mut self, id: RequestId, ended: Remembered) {
        if self.blocks.is_empty() {
            self.blocks.push_back(Block::new());
        }
        let number = self.block_of(&id);
        let block = &mut self.blocks[number];
        let at = position(block, &id);
        if let Some(known) = block.get_mut(at).filter(|it| it.id == id) {
            known.ended = ended;
            return;
        }
        if block.len() == block.capacity() {
            // Doubling would waste too much for one late id.
            block.reserve_exact(block.len() / 8 + 4);
        }
        block.insert(at, Known { id, ended });
        if block.len() >= self.block_ids {
            let older = block.drain(..self.block_ids / 2).collect();
            block.shrink_to_fit();
            self.blocks.insert(number, older);
        }
        self.len += 1;
        self.ahead += usize::from(id.issued_millis > self.clock_millis);
    }

    pub(super) fn first(&self) -> Option<&RequestId> {
        Some(&self.blocks.front()?.front()?.id)
    }

    /// The last id that was issued at this time or before.
    pub(super) fn last_through(&self, issued_millis: u64) -> Option<&RequestId> {
        let block = self.blocks.get(self.block_of(&last_of(issued_millis)))?;
        let at = issued_through(block, issued_millis).checked_sub(1)?;
        Some(&block.get(at)?.id)
    }

    /// Forgets ids issued after this time.
    pub(super) fn forget_after(&mut self, issued_millis: u64) {
        self.ahead -= self.issued(self.clock_millis.max(issued_millis), u64::MAX);
        while let Some(block) = self.blocks.back_mut() {
            let kept = issued_through(block, issued_millis);
            self.len -= block.len() - kept;
            block.truncate(kept);
            if kept > 0 {
                break;
            }
            self.blocks.pop_back();
        }
    }

    /// Forgets ids issued at this time or before.
    pub(super) fn forget_through(&mut self, issued_millis: u64) {
        if issued_millis > self.clock_millis {
            self.ahead -= self.issued(self.clock_millis, issued_millis);
        }
        while let Some(block) = self.blocks.front_mut() {
            let gone = issued_through(block, issued_millis);
            self.len -= gone;
            block.drain(..gone);
            if !block.is_empty() {
                break;
            }
            self.blocks.pop_front();
        }
    }
}

/// The number of a block's ids before this one.
fn position(block: &Block, id: &RequestId) -> usize {
    let is_before = |known: &Known| known.id < *id;
    if block.back().is_none_or(is_before) {
        return block.len();
    }
    block.partition_point(is_before)
}

/// The number of a block's ids that were issued at this time or before.
fn issued_through(block: &Block, millis: u64) -> usize {
    block.partition_point(|known| known.id.issued_millis <= millis)
}

/// The largest id with this issue time.
fn last_of(issued_millis: u64) -> RequestId {
    RequestId {
        issued_millis,
        client: u64::MAX,
        sequence: u64::MAX,
    }
}

/// Ignores how the ids are distributed among the blocks.
#[cfg(test)]
impl PartialEq for Identities {
    fn eq(&self, other: &Self) -> bool {
        self.blocks
            .iter()
            .flatten()
            .eq(other.blocks.iter().flatten())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use model::Lsn;
    use proptest::prelude::*;

    use super::*;

    #[derive(Debug, Clone)]
    enum Step {
        Insert(RequestId),
        ForgetThrough(u64),
        ForgetAfter(u64),
        SetClock(u64),
    }

    fn id(millis: u64, sequence: u64) -> RequestId {
        RequestId {
            issued_millis: millis,
            client: 1,
            sequence,
        }
    }

    /// Mostly in the order of issue times, with some delayed ids.
    fn steps() -> impl Strategy<Value = Vec<Step>> {
        type Make = fn(u64, u64) -> Step;
        let insert: Make = |millis, number| Step::Insert(id(millis, number % 16));
        let forget_through: Make = |millis, _| Step::ForgetThrough(millis);
        let forget_after: Make = |millis, _| Step::ForgetAfter(millis);
        let set_clock: Make = |millis, _| Step::SetClock(millis);
        let step = prop_oneof![
            40 => (Just(insert), 0u64..6),
            8 => (Just(insert), 0u64..40),
            2 => (Just(forget_through), 5u64..60),
            1 => (Just(forget_after), 0u64..10),
            8 => (Just(set_clock), 0u64..30),
        ];
        proptest::collection::vec(step, 0..300).prop_map(|steps| {
            let numbered = (0..).zip(steps);
            let steps =
                numbered.map(|(number, (make, late))| make(100 + number / 2 - late, number));
            steps.collect()
        })
    }

    proptest! {
        #[test]
        fn they_are_like_a_map(steps in steps()) {
            let mut identities = Identities::with(4);
            let mut model = BTreeMap::new();
            for (number, step) in (0..).zip(steps) {
                match step {
                    Step::Insert(id) => {
                        let ended = Remembered::Applied(Lsn(number));
                        identities.insert(id, ended.clone());
                        model.insert(id, ended);
                    }
                    Step::ForgetThrough(millis) => {
                        identities.forget_through(millis);
                        model.retain(|id, _| id.issued_millis > millis);
                    }
                    Step::ForgetAfter(millis) => {
                        identities.forget_after(millis);
                        model.retain(|id, _| id.issued_millis <= millis);
                    }
                    Step::SetClock(millis) => identities.set_clock(millis),
                }
                let ahead = model.range(last_of(identities.clock())..).count();
                prop_assert_eq!(identities.ahead(), ahead);
                prop_assert_eq!(identities.len(), model.len());
                prop_assert_eq!(identities.first(), model.keys().next());
                for millis in (60..260).step_by(7) {
                    let last = model.range(..last_of(millis)).next_back().map(|(id, _)| id);
                    prop_assert_eq!(identities.last_through(millis), last);
                }
            }
            let all = identities.blocks.iter().flatten();
            prop_assert!(all.map(|it| (&it.id, &it.ended)).eq(&model));
            for (id, ended) in &model {
                prop_assert_eq!(identities.get(id), Some(ended));
                let other = RequestId { client: 2, ..*id };
                prop_assert_eq!(identities.get(&other), None);
            }
        }
    }

    /// The second sender's clock is behind, so its ids go into old blocks.
    #[test]
    fn blocks_are_small_and_have_little_spare_room() {
        for (every, percent) in [(u64::MAX, 102), (50, 115), (1, 115)] {
            let mut identities = Identities::default();
            for number in 1..20_000 {
                identities.insert(id(number + 3_000, 0), Remembered::Cancelled);
                if number % every == 0 {
                    identities.insert(id(number, 1), Remembered::Cancelled);
                }
            }
            assert!(identities.blocks.iter().all(|it| it.len() < BLOCK_IDS));
            let room: usize = identities.blocks.iter().map(Block::capacity).sum();
            assert!(room * 100 <= identities.len() * percent, "{every}: {room}");
        }
    }
}
