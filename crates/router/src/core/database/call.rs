//! Who asks the [`Database`](super::Database), and how long that caller waits.

use std::time::Duration;

use ::dynamodb::access::{Principal, Right};
use api::{Error, Reason};
use model::Consistency;
use tokio::time::{Instant, sleep};

use crate::core::access::clearance::Judged;
use crate::core::access::limits::{Use, read_units};
use crate::core::access::visit::Visit;

/// How long an operation is repeated while its shard can't serve it. An election takes about a
/// second.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause between two attempts.
pub(crate) const PAUSE: Duration = Duration::from_millis(50);

/// Who has sent a request. A front end finds that out, and the [gate](super::gate) decides.
#[derive(Clone, Copy)]
pub(crate) enum Caller<'a> {
    /// The router itself, which may do everything at any rate.
    Trusted,
    Client(&'a Visit),
}

impl<'a> Caller<'a> {
    pub(crate) fn visit(self) -> Option<&'a Visit> {
        match self {
            Self::Trusted => None,
            Self::Client(visit) => Some(visit),
        }
    }

    pub(crate) fn allows(self, right: Right, table: Option<&str>) -> bool {
        self.visit().is_none_or(|visit| visit.allows(right, table))
    }

    pub(crate) fn has_policies(self) -> bool {
        self.visit().is_some_and(Visit::has_policies)
    }

    pub(crate) fn judged(self, table: &str) -> Judged {
        self.visit().map_or(Judged::ByName, |it| it.judged(table))
    }

    /// Whose own the identities of writes and transactions must be. Otherwise a tenant could get
    /// another one's result, or keep its write from being applied.
    pub(crate) fn tenant(self) -> Option<&'a Principal> {
        let visit = self.visit().filter(|_| !mutant!(RetriesSharedByCallers))?;
        visit
            .principal()
            .filter(|it| it.is_session || visit.has_policies())
    }

    /// Charges the key for an operation, if it has a limit.
    pub(super) fn charge(self, of: Use, units: impl FnOnce() -> f64) {
        if let Some(bucket) = self.visit().and_then(|visit| visit.bucket(of)) {
            bucket.charge(units());
        }
    }
}

/// What all steps of one request share.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    pub(crate) caller: Caller<'a>,
    pub(crate) deadline: Instant,
    /// Whether the database repeats an operation while its shard elects a leader.
    pub(crate) waits_for_leader: bool,
}

impl Call<'_> {
    /// A call that may do everything, and whose caller repeats failed operations itself.
    pub(crate) fn trusted(deadline: Instant) -> Self {
        Self {
            caller: Caller::Trusted,
            deadline,
            waits_for_leader: false,
        }
    }

    /// Executes a read. The key pays the least cost first, so that it does not escape by cancelling
    /// its reads or by sending many at once. `units` tells the whole cost.
    pub(super) async fn paid_read<T, F: Future<Output = Result<T, Error>>>(
        self,
        read: impl Fn() -> F,
        units: impl FnOnce(&T) -> f64,
    ) -> Result<T, Error> {
        let least = read_units(0, Consistency::Eventual);
        self.caller.charge(Use::Read, || least);
        let result = self.retry_until_leader(read).await?;
        self.caller.charge(Use::Read, || units(&result) - least);
        Ok(result)
    }

    /// Executes an operation. If the call waits for a leader, repeats it while no replica can serve
    /// it. Such an attempt was certainly not applied.
    pub(super) async fn retry_until_leader<T, F: Future<Output = Result<T, Error>>>(
        self,
        operation: impl Fn() -> F,
    ) -> Result<T, Error> {
        use Reason::{CoordinationUnavailable, NoLeader, NoQuorum, ShardNotHosted};
        let passes = |error: &Error| {
            matches!(
                error.reason,
                CoordinationUnavailable | NoLeader | NoQuorum | ShardNotHosted
            )
        };
        let give_up_at = self
            .waits_for_leader
            .then(|| self.deadline.min(Instant::now() + LEADER_TIMEOUT));
        loop {
            let result = operation().await;
            if !result.as_ref().is_err_and(passes)
                || give_up_at.is_none_or(|at| Instant::now() + PAUSE > at)
            {
                return result;
            }
            sleep(PAUSE).await;
        }
    }
}
