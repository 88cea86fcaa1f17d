//! Stored responses: a repeated write gets the response of its first attempt, even if that contains
//! an item.
//!
//! The [window](super::window) remembers only versions. A response with an item is stored under the
//! index of its Raft entry for [`limits::RESPONSE_MILLIS`], as long as the window remembers its
//! write. Responses are dropped earlier if they take more than [`limits::MAX_RESPONSE_BYTES`], or
//! by an entry of the [old format](super::command). A write that is repeated after that gets
//! `Expired`: it may have been applied.

use std::collections::VecDeque;

use bytes::Bytes;
use model::{RequestId, ShardId, limits};
use storage::keys;
use storage::meta::ResponseBlock;
use storage::state::StateView;

use super::StateMachine;
use super::error::{Broken, damaged};

/// The maximum number of blocks that one entry deletes. It adds at most one.
const DROPPED_BLOCKS_PER_ENTRY: usize = 32;

/// The stored responses of a shard. It depends only on the log, like the state.
#[derive(Default)]
pub(super) struct Responses {
    /// The blocks in the store, oldest first.
    blocks: VecDeque<Block>,
    /// Total size of the blocks.
    bytes: u64,
    /// The responses of the current entry.
    current: Vec<(RequestId, Bytes)>,
}

struct Block {
    index: u64,
    now_millis: u64,
    bytes: u64,
}

/// The responses of one entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoredResponses {
    /// The entry's index.
    pub index: u64,
    /// Its clock, in milliseconds since the Unix epoch.
    pub millis: u64,
}

impl StateMachine {
    /// The oldest responses in the store. Expired ones stay until the next entries with commands.
    pub fn oldest_responses(&self) -> Option<StoredResponses> {
        let block = self.responses.blocks.front()?;
        Some(StoredResponses {
            index: block.index,
            millis: block.now_millis,
        })
    }
}

impl Responses {
    /// Loads the list of a generation's blocks.
    pub(super) fn load(
        view: &dyn StateView,
        shard: ShardId,
        generation: u32,
    ) -> Result<Self, Broken> {
        let mut responses = Self::default();
        for entry in view.scan(&keys::responses(shard, generation)) {
            let (key, value) = entry?;
            match keys::Key::decode(&key) {
                Ok(keys::Key::Responses { index, .. }) => {
                    let block = ResponseBlock::decode(&value).map_err(|e| damaged(shard, &e))?;
                    responses.push(index, block.now_millis, value.len());
                }
                Ok(_) => Err(damaged(shard, &"a key is out of its place"))?,
                Err(error) => Err(damaged(shard, &error))?,
            }
        }
        Ok(responses)
    }

    /// Adds a response of the current entry.
    pub(super) fn add(&mut self, request: RequestId, response: Bytes) {
        self.current.push((request, response));
    }

    /// The response to a request of the current entry.
    pub(super) fn current(&self, request: RequestId) -> Option<Bytes> {
        find(&self.current, request)
    }

    /// Ends the current entry. Returns the block to store, if the entry has responses.
    pub(super) fn end_entry(&mut self, index: u64, now_millis: u64) -> Option<Bytes> {
        let responses = std::mem::take(&mut self.current);
        if responses.is_empty() {
            return None;
        }
        let block = ResponseBlock {
            now_millis,
            responses,
        };
        let block = block.encode();
        self.push(index, now_millis, block.len());
        Some(block)
    }

    /// Removes some old blocks. Returns their indexes: the caller deletes them from the store.
    pub(super) fn drop_blocks(&mut self, now_millis: u64, kept_millis: u64) -> Vec<u64> {
        let kept_millis = if mutant!(OldEntryKeepsResponses) {
            limits::RESPONSE_MILLIS
        } else {
            kept_millis
        };
        let dropped = std::iter::from_fn(|| self.drop_block(now_millis, kept_millis));
        dropped.take(DROPPED_BLOCKS_PER_ENTRY).collect()
    }

    fn push(&mut self, index: u64, now_millis: u64, bytes: usize) {
        let bytes = bytes as u64;
        self.bytes += bytes;
        self.blocks.push_back(Block {
            index,
            now_millis,
            bytes,
        });
    }

    /// Removes the next block that is too old or for which there is no room. Returns its index.
    fn drop_block(&mut self, now_millis: u64, kept_millis: u64) -> Option<u64> {
        let oldest = self.blocks.front()?;
        // The difference works in both directions, because clocks may be set back.
        let expired = now_millis.abs_diff(oldest.now_millis) > kept_millis;
        if !expired && self.bytes <= limits::MAX_RESPONSE_BYTES {
            return None;
        }
        let oldest = self.blocks.pop_front()?;
        self.bytes -= oldest.bytes;
        Some(oldest.index)
    }
}

/// The response to a request, among those of one entry.
pub(super) fn find(responses: &[(RequestId, Bytes)], request: RequestId) -> Option<Bytes> {
    let found = responses
        .iter()
        .find(|(id, _)| *id == request || mutant!(ResponseOfEntry));
    found.map(|(_, response)| response.clone())
}
