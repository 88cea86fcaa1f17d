use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::sync::oneshot;

use super::{Multiplexer, Outcome, Protocol};

/// A future of a submitted operation's outcome.
///
/// Dropping it before the outcome has arrived cancels the operation. If the operation was not sent
/// yet, it is never sent. Otherwise the other side is notified.
#[must_use = "dropping this cancels the operation"]
pub struct Waiting<P: Protocol> {
    outcome: oneshot::Receiver<Outcome<P::Answer>>,
    correlation: u64,
    /// `None` once the outcome has arrived.
    multiplexer: Option<Arc<Multiplexer<P>>>,
}

impl<P: Protocol> Waiting<P> {
    pub(crate) fn new(
        outcome: oneshot::Receiver<Outcome<P::Answer>>,
        correlation: u64,
        multiplexer: Arc<Multiplexer<P>>,
    ) -> Self {
        Self {
            outcome,
            correlation,
            multiplexer: Some(multiplexer),
        }
    }

    pub(crate) fn correlation(&self) -> u64 {
        self.correlation
    }
}

impl<P: Protocol> fmt::Debug for Waiting<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Waiting")
            .field("correlation", &self.correlation)
            .finish_non_exhaustive()
    }
}

impl<P: Protocol> Future for Waiting<P> {
    type Output = Outcome<P::Answer>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let outcome = ready!(Pin::new(&mut self.outcome).poll(context));
        self.multiplexer = None;
        Poll::Ready(outcome.unwrap_or(Outcome::Lost))
    }
}

impl<P: Protocol> Drop for Waiting<P> {
    fn drop(&mut self) {
        let Some(multiplexer) = self.multiplexer.take() else {
            return;
        };
        // Close the receiver first. Then the next frame either skips the operation because its
        // receiver is closed, or the operation is already in flight when `cancel` is called.
        self.outcome.close();
        if self.outcome.try_recv().is_err() {
            multiplexer.cancel(self.correlation);
        }
    }
}
