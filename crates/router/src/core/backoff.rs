//! What the router adds to [`Backoff`]: its usual pauses, and jitter.

use std::time::Duration;

use model::Backoff;

/// The pauses between the attempts of a step that needs no values of its own.
pub(crate) const DEFAULT_BACKOFF: Backoff =
    Backoff::new(Duration::from_millis(10), Duration::from_secs(2));

/// Shortens a pause by a random part of up to a half, so that rivals don't retry in step.
pub(crate) fn jittered(pause: Duration) -> Duration {
    pause.mul_f64(rand::random_range(0.5..=1.0))
}
