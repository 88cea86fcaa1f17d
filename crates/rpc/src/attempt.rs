use tokio::time::{Instant, timeout_at};

use crate::{NotSent, Outcome, Waiting};

/// An operation that was submitted to a data node. Dropping it cancels the operation.
#[derive(Debug)]
#[must_use = "dropping this cancels the operation"]
pub enum Attempt {
    Running(Waiting),
    /// An attempt can end at once: the pool has refused it, or a node in this process has answered.
    Ended(Outcome),
}

impl Attempt {
    pub(crate) fn not_sent(reason: NotSent) -> Self {
        Self::Ended(Outcome::NotSent(reason))
    }

    /// Waits until the attempt has ended, but at most until this time.
    pub async fn wait_until(&mut self, until: Instant) {
        let Self::Running(waiting) = self else {
            // A task whose reads are all answered at once must still let others run.
            return tokio::task::coop::consume_budget().await;
        };
        if let Ok(outcome) = timeout_at(until, waiting).await {
            *self = Self::Ended(outcome);
        }
    }

    /// The outcome. An attempt that has none by this time is cancelled, and counts as lost.
    pub async fn outcome_by(mut self, until: Instant) -> Outcome {
        self.wait_until(until).await;
        match self {
            Self::Running(_) => Outcome::Lost,
            Self::Ended(outcome) => outcome,
        }
    }
}

impl From<Result<Waiting, NotSent>> for Attempt {
    fn from(submitted: Result<Waiting, NotSent>) -> Self {
        submitted.map_or_else(Self::not_sent, Self::Running)
    }
}
