//! The first results of writes, for repeats that their shard can't answer.
//!
//! A shard remembers a bounded number of writes, which a busy one gets in seconds. An SDK may repeat
//! a write after a minute. But the router has usually seen the first result. Most results fit into
//! the byte that each call has for its [`Outcome`]. The others are stored here while there is room.

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;
use model::{Refusal, RequestId, Response, Written};
use tokio::time::Instant;

use super::KEPT;

/// The memory for stored responses, in bytes. The oldest are dropped first.
pub(super) const MAX_BYTES: usize = 64 << 20;
/// About what a stored response needs besides its bytes.
const OVERHEAD_BYTES: usize = 160;

/// The result of one attempt.
pub(super) type WriteResult = Result<Response, api::Error>;

/// How a call has ended.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Outcome {
    /// No attempt has got the shard's final answer.
    #[default]
    Unknown,
    /// It was applied, and returned no item.
    Applied,
    /// Its condition failed, and it returned no item.
    ConditionFailed,
    /// Its response is in [`Responses`], unless it was dropped.
    Stored,
}

impl Outcome {
    pub(super) fn of(result: &WriteResult) -> Self {
        match result {
            Ok(Response::Applied { .. } | Response::Written(Written { image: None, .. })) => {
                Self::Applied
            }
            Ok(_) => Self::Stored,
            Err(error) if error.reason == api::Reason::ConditionFailed => Self::ConditionFailed,
            Err(_) => Self::Unknown,
        }
    }
}

/// Encoded responses that are more than an [`Outcome`].
pub(super) struct Responses {
    max_bytes: usize,
    bytes: usize,
    stored: HashMap<RequestId, Bytes>,
    /// The oldest first.
    order: VecDeque<(Instant, RequestId)>,
}

impl Responses {
    pub(super) fn new(max_bytes: usize) -> Self {
        Self {
            max_bytes,
            bytes: 0,
            stored: HashMap::new(),
            order: VecDeque::new(),
        }
    }

    /// Stores a call's first response.
    pub(super) fn store(&mut self, identity: RequestId, response: &Response, now: Instant) {
        if self.stored.contains_key(&identity) {
            return;
        }
        // Copied, because the encoder's buffer has spare capacity.
        let encoded = Bytes::copy_from_slice(&response.encode());
        self.bytes += encoded.len() + OVERHEAD_BYTES;
        self.stored.insert(identity, encoded);
        self.order.push_back((now, identity));
        while let Some(&(stored_at, oldest)) = self.order.front()
            && (self.bytes > self.max_bytes || stored_at + KEPT < now)
        {
            self.order.pop_front();
            let dropped = self.stored.remove(&oldest);
            self.bytes -= dropped.map_or(0, |dropped| dropped.len() + OVERHEAD_BYTES);
        }
    }

    /// The first result of a call, if it is known. It has no version, which DynamoDB's protocol
    /// does not show.
    pub(super) fn result(&self, identity: RequestId, outcome: Outcome) -> Option<WriteResult> {
        match outcome {
            Outcome::Unknown => None,
            Outcome::Applied => Some(Ok(Response::Applied { version: 0 })),
            Outcome::ConditionFailed => Some(Err(Refusal::ConditionFailed(None).into())),
            Outcome::Stored => Response::decode(self.stored.get(&identity)?).ok().map(Ok),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_are_dropped_by_size_and_by_age() {
        let identity = |sequence| RequestId {
            issued_millis: 1,
            client: 2,
            sequence,
        };
        let kept = |responses: &Responses| -> Vec<u64> {
            let result = |number| responses.result(identity(number), Outcome::Stored);
            (0..9).filter(|number| result(*number).is_some()).collect()
        };
        let response = Response::FailedFor(vec![0; 1000].into());
        let (mut responses, start) = (Responses::new(4000), Instant::now());
        for (number, now, expected) in [
            (0, start, &[0][..]),
            (1, start, &[0, 1]),
            (1, start, &[0, 1]),
            (2, start + KEPT, &[0, 1, 2]),
            (3, start + KEPT, &[1, 2, 3]),
            (4, start + 3 * KEPT, &[4]),
        ] {
            responses.store(identity(number), &response, now);
            assert_eq!(kept(&responses), expected);
        }
    }
}
