//! Pauses between attempts.

use std::time::Duration;

use tokio::time::sleep;

/// Each pause is twice as long as the last one, up to a limit.
pub(crate) struct Backoff {
    next: Duration,
    longest: Duration,
}

impl Backoff {
    pub(crate) fn new() -> Self {
        Self::between((Duration::from_millis(10), Duration::from_secs(2)))
    }

    /// Takes the first and the longest pause.
    pub(crate) fn between((next, longest): (Duration, Duration)) -> Self {
        Self { next, longest }
    }

    pub(crate) async fn pause(&mut self) {
        sleep(self.take()).await;
    }

    /// Pauses up to a half less, so that rivals don't meet again.
    pub(crate) async fn random_pause(&mut self) {
        sleep(self.take().mul_f64(rand::random_range(0.5..=1.0))).await;
    }

    /// The longest that the next pause can be.
    pub(crate) fn peek(&self) -> Duration {
        self.next
    }

    /// The next pause, for a caller that waits by itself.
    pub(crate) fn take(&mut self) -> Duration {
        let pause = self.next;
        self.next = (pause * 2).min(self.longest);
        pause
    }
}
