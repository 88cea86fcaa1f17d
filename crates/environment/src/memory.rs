//! A common limit for the memory that requests and answers use.
//!
//! Many large requests at once could use more memory than the process has. So a server reserves
//! memory ([`Held`]) from a *memory budget* before it reads a request, and rejects the request if
//! the budget has no room. This is admission control by bytes.
//!
//! For example, a router's budget is 256 MiB by default. One connection may hold a quarter, 64 MiB.
//! Reservations above 64 KiB succeed until 224 MiB are in use, and the last eighth is left for
//! smaller ones. So a client with many large messages can't block other clients.
//!
//! [`Messages`] reserves the memory for all messages of a gRPC server.

mod messages;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;

use crate::Connection;

pub use messages::{Arrived, CALL_BYTES, MessageLimits, Messages, Refusal, SLOWEST, WINDOW};

/// Requests up to this size may use the reserved part of the memory.
const SMALL_BYTES: usize = 64 * 1024;
/// Smaller values and answers are not counted, because the other memory of a request is larger.
const LEAST_COUNTED_BYTES: usize = 4096;

/// A memory limit and the current use.
#[derive(Debug)]
pub struct Memory {
    /// The budget, in bytes.
    limit: usize,
    /// The bytes of all reservations. Answers can take it beyond the limit.
    used: AtomicUsize,
}

impl Memory {
    /// Creates a limit of this many bytes.
    pub fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self {
            limit,
            used: AtomicUsize::new(0),
        })
    }

    /// The number of bytes in use.
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// How many bytes the requests of one connection can have at most.
    pub fn share(&self) -> usize {
        self.limit / 4
    }

    /// Whether only small requests are accepted.
    pub fn is_full(&self) -> bool {
        self.used() + SMALL_BYTES > self.limit_for_large()
    }

    /// Large requests must leave an eighth of the memory to small ones.
    fn limit_for_large(&self) -> usize {
        self.limit - self.limit / 8
    }

    /// Counts a value as long as it is referenced. Returns `None` if the limit is reached.
    pub fn keep(self: &Arc<Self>, value: Bytes) -> Option<Bytes> {
        let bytes = value.len();
        self.keep_for(value, bytes)
    }

    /// The same for a value that stands for others too, which have so many bytes together.
    pub fn keep_for(self: &Arc<Self>, value: Bytes, bytes: usize) -> Option<Bytes> {
        if !Self::counts(bytes) {
            return Some(value);
        }
        let held = Held::new(Arc::clone(self), Arc::default());
        held.grow(bytes)
            .then(|| Bytes::from_owner(Kept { value, _held: held }))
    }

    /// Whether a value of this size is large enough to be counted.
    pub fn counts(bytes: usize) -> bool {
        bytes >= LEAST_COUNTED_BYTES
    }
}

/// A value with its reserved memory.
struct Kept {
    /// The bytes that are counted.
    value: Bytes,
    /// Released together with the value.
    _held: Held,
}

impl AsRef<[u8]> for Kept {
    fn as_ref(&self) -> &[u8] {
        &self.value
    }
}

/// Memory reserved for one request. Released on drop.
#[derive(Debug)]
pub struct Held {
    /// The budget that it counts against.
    memory: Arc<Memory>,
    /// The connection whose share it counts against.
    connection: Arc<Connection>,
    /// The size of this reservation.
    bytes: AtomicUsize,
}

impl Held {
    /// Creates an empty reservation for a request on this connection.
    pub fn new(memory: Arc<Memory>, connection: Arc<Connection>) -> Self {
        Self {
            memory,
            connection,
            bytes: AtomicUsize::new(0),
        }
    }

    /// Reserves this many additional bytes. Returns `false` and changes nothing if the limit is
    /// reached.
    #[must_use]
    pub fn grow(&self, bytes: usize) -> bool {
        if bytes > SMALL_BYTES {
            self.grow_large(bytes)
        } else {
            self.grow_up_to(bytes, self.memory.limit)
        }
    }

    /// The same for a part of a large request, which must leave room for small ones.
    #[must_use]
    pub fn grow_large(&self, bytes: usize) -> bool {
        self.grow_up_to(bytes, self.memory.limit_for_large())
    }

    /// `most` is the limit for all reservations together.
    fn grow_up_to(&self, bytes: usize, most: usize) -> bool {
        // Adding before the check keeps two threads from both taking the last room.
        self.add(bytes);
        let used = self.memory.used.load(Ordering::Relaxed);
        let of_connection = self.connection.held_bytes.load(Ordering::Relaxed);
        let has_room = used <= most && of_connection <= self.memory.share();
        if !has_room {
            self.shrink(bytes);
        }
        has_room
    }

    /// Releases this many bytes.
    pub fn shrink(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        self.connection
            .held_bytes
            .fetch_sub(bytes, Ordering::Relaxed);
        self.memory.used.fetch_sub(bytes, Ordering::Relaxed);
    }

    fn add(&self, bytes: usize) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.connection
            .held_bytes
            .fetch_add(bytes, Ordering::Relaxed);
        self.memory.used.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Counts a part of an answer until the transport has sent it. The answer exists already, so it
    /// is counted even beyond the limit. The next request is rejected then.
    pub fn answer(&self, data: Bytes) -> Bytes {
        if data.len() < LEAST_COUNTED_BYTES {
            return data;
        }
        let held = Self::new(Arc::clone(&self.memory), Arc::clone(&self.connection));
        held.add(data.len());
        let bytes = data.len() as u64;
        self.connection.answered.fetch_add(bytes, Ordering::Relaxed);
        Bytes::from_owner(UnsentChunk { data, held })
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.shrink(self.bytes.load(Ordering::Relaxed));
    }
}

/// A part of an answer that the transport has not sent yet.
struct UnsentChunk {
    /// The bytes to send.
    data: Bytes,
    /// Their reservation, which ends when the transport drops them.
    held: Held,
}

impl AsRef<[u8]> for UnsentChunk {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

impl Drop for UnsentChunk {
    fn drop(&mut self) {
        let bytes = self.data.len() as u64;
        let fetched = &self.held.connection.fetched;
        fetched.fetch_add(bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: usize = 8 << 20;

    fn connection(memory: &Arc<Memory>) -> Held {
        Held::new(Arc::clone(memory), Arc::default())
    }

    #[test]
    fn a_connection_has_its_share_and_small_requests_have_theirs() {
        let memory = Memory::new(LIMIT);
        let connections: Vec<_> = (0..4).map(|_| connection(&memory)).collect();
        let share = LIMIT / 4;
        assert!(connections[0].grow(share));
        assert!(!connections[0].grow(1), "one connection can't take more");
        assert!(connections[1].grow(share));
        assert!(connections[2].grow(share));
        assert!(!connections[3].grow(share), "this part is for small ones");
        assert!(connections[3].grow(share / 2));
        for _ in 0..share / 2 / SMALL_BYTES {
            assert!(connections[3].grow(SMALL_BYTES));
        }
        assert!(!connection(&memory).grow(1));
        assert_eq!(memory.used(), LIMIT);
        drop(connections);
        assert_eq!(memory.used(), 0);
    }

    #[test]
    fn a_value_is_counted_while_anything_refers_to_it() {
        let memory = Memory::new(LIMIT);
        let value = memory.keep(Bytes::from(vec![7; 10_000])).unwrap();
        let part = value.slice(5..7);
        drop(value);
        assert_eq!(memory.used(), 10_000);
        assert_eq!(part, [7, 7][..]);
        drop(part);
        assert_eq!(memory.used(), 0);
        assert!(memory.keep(Bytes::from(vec![7; LIMIT + 1])).is_none());
        assert_eq!(memory.used(), 0);
    }

    #[test]
    fn an_answer_is_counted_until_it_was_sent() {
        let memory = Memory::new(LIMIT);
        let held = connection(&memory);
        let connection = Arc::clone(&held.connection);
        let data = held.answer(Bytes::from(vec![7; LIMIT]));
        drop(held);
        assert_eq!(memory.used(), LIMIT);
        assert_eq!(connection.answered.load(Ordering::Relaxed), LIMIT as u64);
        assert_eq!(connection.fetched.load(Ordering::Relaxed), 0);
        drop(data);
        assert_eq!(memory.used(), 0);
        assert_eq!(connection.fetched.load(Ordering::Relaxed), LIMIT as u64);
    }
}
