//! Admission control: limits the operations and bytes in flight on a node.
//!
//! Each operation takes memory until the node has answered it. If operations arrive faster than
//! they end, a queue without a limit would use up the memory. So the node *sheds load*: beyond a
//! *concurrency limit*, it refuses an operation at once with `OVERLOADED`. Nothing waits here.
//!
//! By default the limits are 20,000 operations and 128 MiB. For example, puts of 1 KiB reach the
//! first limit with about 20 MiB in flight. Puts of 400 KiB reach the second: the node admits 328
//! and refuses the next, until one of them has ended.
//!
//! The node compares only what is already in flight with the limits. So the last operation may
//! exceed the limit for bytes, and a large operation has the same chance as a small one.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use api::{Error, Reason};

/// Counts operations and bytes in flight.
#[derive(Debug, Clone)]
pub struct Admission {
    /// Shared by all clones and their permits.
    counters: Arc<Counters>,
    /// With this many operations in flight, the node refuses further ones.
    max_operations: usize,
    /// With this many bytes in flight, it refuses them too.
    max_bytes: usize,
}

/// What is in flight.
#[derive(Debug, Default)]
struct Counters {
    /// The number of permits.
    operations: AtomicUsize,
    /// The sum of their bytes.
    bytes: AtomicUsize,
}

/// Permission for one operation. Dropping it frees its share of the limits.
#[derive(Debug)]
pub struct Permit {
    /// The counters that include this operation.
    counters: Arc<Counters>,
    /// The size of the operation.
    bytes: usize,
}

impl Admission {
    pub fn new(max_operations: usize, max_bytes: usize) -> Self {
        Self {
            counters: Arc::default(),
            max_operations,
            max_bytes,
        }
    }

    /// The number of operations in flight.
    pub fn in_flight(&self) -> usize {
        self.counters.operations.load(Ordering::Relaxed)
    }

    /// Admits an operation of this size, or fails with `OVERLOADED`.
    pub fn admit(&self, bytes: usize) -> Result<Permit, Error> {
        let operations_before = self.counters.operations.fetch_add(1, Ordering::Relaxed);
        let bytes_before = self.counters.bytes.fetch_add(bytes, Ordering::Relaxed);
        // After a refusal, dropping the permit takes both additions back.
        let permit = Permit {
            counters: self.counters.clone(),
            bytes,
        };
        if operations_before < self.max_operations && bytes_before < self.max_bytes {
            return Ok(permit);
        }
        // Hung reads keep their permits. That is no overload, and another replica can serve.
        if watchdog::is_stuck() {
            return Err(Error::new(
                Reason::NoLeader,
                "this data node is stuck; retry",
            ));
        }
        Err(overloaded("too many requests are in flight on this node"))
    }
}

/// The error for a limit that is reached. The operation had no effect, so the caller may retry it.
pub fn overloaded(what: &str) -> Error {
    Error::new(Reason::Overloaded, format!("{what}; retry later"))
        .retry_after(Duration::from_millis(50))
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.counters.operations.fetch_sub(1, Ordering::Relaxed);
        self.counters.bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_exceeds_a_bound_is_refused_and_what_ends_makes_room() {
        let admission = Admission::new(2, 100);
        let first = admission.admit(60).unwrap();
        let _second = admission.admit(60).unwrap();
        let refused = admission.admit(0).unwrap_err();
        assert_eq!(refused.reason, Reason::Overloaded);
        assert!(refused.retry_after.is_some());
        drop(first);
        assert!(admission.admit(0).is_ok());
    }
}
