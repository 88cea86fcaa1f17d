//! Exponential backoff: pauses between attempts that double up to a limit.
//!
//! A caller that retries at a fixed rate must choose between two costs. Short pauses load a server
//! that is already in trouble, and long pauses make a brief fault last. So the first pause is short,
//! and each further one is twice as long. The limit bounds how late the caller notices a recovery.
//!
//! With a first pause of 10 ms and a limit of 50 ms, the pauses are 10, 20, 40, 50, 50, … ms:
//!
//! ```text
//! const BACKOFF: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(50));
//!
//! let mut backoff = BACKOFF;
//! while attempt().await.is_err() {
//!     sleep(backoff.take()).await;
//! }
//! ```
//!
//! A caller that already counts its attempts needs no further state: `BACKOFF.after(2)` is 40 ms.
//!
//! [`Backoff`] only computes. The caller sleeps, and adds jitter if rivals could retry in step.

use std::time::Duration;

/// A series of doubling pauses, and a position in it. See the [module](self).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backoff {
    /// The pause with which the series begins.
    first: Duration,
    /// The limit of all later pauses.
    longest: Duration,
    /// The pause that [`take`](Self::take) returns next.
    next: Duration,
}

impl Backoff {
    /// Begins a series. Its first pause is `first`, even if that exceeds `longest`.
    pub const fn new(first: Duration, longest: Duration) -> Self {
        Self {
            first,
            longest,
            next: first,
        }
    }

    /// The pause with which the series begins.
    pub const fn first(&self) -> Duration {
        self.first
    }

    /// The pause at which the doubling ends.
    pub const fn longest(&self) -> Duration {
        self.longest
    }

    /// Returns the next pause, and leaves it unchanged.
    pub const fn peek(&self) -> Duration {
        self.next
    }

    /// Returns the next pause, and doubles it for the call after this one.
    pub fn take(&mut self) -> Duration {
        let pause = self.next;
        self.double();
        pause
    }

    /// Doubles the next pause, up to the longest one.
    pub fn double(&mut self) {
        self.next = self.next.saturating_mul(2).min(self.longest);
    }

    /// Returns to the first pause, usually after a success.
    pub fn reset(&mut self) {
        self.next = self.first;
    }

    /// The pause after so many doublings of the first one. It ignores the position in the series.
    pub fn after(&self, doublings: u32) -> Duration {
        if doublings == 0 {
            return self.first;
        }
        let factor = 2_u32.saturating_pow(doublings);
        self.first.saturating_mul(factor).min(self.longest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn between(first_millis: u64, longest_millis: u64) -> Backoff {
        Backoff::new(
            Duration::from_millis(first_millis),
            Duration::from_millis(longest_millis),
        )
    }

    #[test]
    fn taken_and_counted_pauses_double_up_to_the_longest() {
        for (first, longest, pauses) in [
            (10, 50, [10, 20, 40, 50, 50]),
            (10, 10, [10, 10, 10, 10, 10]),
            (80, 50, [80, 50, 50, 50, 50]),
            (0, 50, [0, 0, 0, 0, 0]),
        ] {
            let mut backoff = between(first, longest);
            for (doublings, millis) in (0..).zip(pauses) {
                let expected = Duration::from_millis(millis);
                assert_eq!(backoff.after(doublings), expected, "{backoff:?}");
                assert_eq!(backoff.peek(), expected, "{backoff:?}");
                assert_eq!(backoff.take(), expected, "{backoff:?}");
            }
            backoff.reset();
            assert_eq!(backoff, between(first, longest));
        }
    }

    #[test]
    fn no_pause_overflows() {
        assert_eq!(between(10, 50).after(u32::MAX), Duration::from_millis(50));

        let mut backoff = Backoff::new(Duration::MAX, Duration::MAX);
        backoff.double();
        assert_eq!(backoff.peek(), Duration::MAX);
        assert_eq!(backoff.after(1), Duration::MAX);
    }
}
