//! Who asks the [`Database`](super::Database), and how long that caller waits.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ::dynamodb::access::{Principal, Right};
use api::{Error, Reason};
use tokio::time::{Instant, sleep};

use crate::core::access::clearance::Judged;
use crate::core::visit::Visit;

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
}

/// What all steps of one request share.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    pub(crate) caller: Caller<'a>,
    pub(crate) deadline: Instant,
    /// Whether the database repeats an operation while its shard elects a leader.
    pub(crate) waits_for_leader: bool,
    /// The limits of the caller's key don't apply, because it pays for this with a write.
    pub(crate) is_free: bool,
    /// An earlier read of the same [page](PageReads) has passed the rate limit. The key still pays.
    pub(crate) is_admitted: bool,
}

/// Hands out the calls for the reads that fill one page, such as one for each key of a `SELECT`.
///
/// Only the first read checks the rate limit. Otherwise a page that costs more than a bucket holds
/// would cause the debt that refuses it, in every attempt. A page's size bounds that debt.
pub(crate) struct PageReads<'a> {
    call: Call<'a>,
    /// Whether the first call was handed out.
    has_begun: AtomicBool,
}

impl<'a> PageReads<'a> {
    pub(crate) fn new(call: Call<'a>) -> Self {
        Self {
            call,
            has_begun: AtomicBool::new(false),
        }
    }

    /// The call for the next read. The page must end if a read fails.
    pub(crate) fn next_call(&self) -> Call<'a> {
        Call {
            is_admitted: self.has_begun.swap(true, Ordering::Relaxed),
            ..self.call
        }
    }
}

impl Call<'_> {
    /// A call that may do everything, and whose caller repeats failed operations itself.
    pub(crate) fn trusted(deadline: Instant) -> Self {
        Self {
            caller: Caller::Trusted,
            deadline,
            waits_for_leader: false,
            is_free: false,
            is_admitted: false,
        }
    }

    /// Executes an operation. If the call waits for a leader, repeats it while no replica can serve
    /// it. Such an attempt was certainly not applied.
    pub(super) async fn retry_until_leader<T, F: Future<Output = Result<T, Error>>>(
        self,
        operation: impl Fn() -> F,
    ) -> Result<T, Error> {
        let begun = Instant::now();
        loop {
            let result = operation().await;
            if !result.as_ref().is_err_and(|it| self.repeats(it, begun)) {
                return result;
            }
            sleep(PAUSE).await;
        }
    }

    /// Whether an operation that has begun at this time gets another attempt after this error.
    pub(super) fn repeats(self, error: &Error, begun: Instant) -> bool {
        use Reason::{CoordinationUnavailable, NoLeader, NoQuorum, ShardNotHosted};
        let passes = matches!(
            error.reason,
            CoordinationUnavailable | NoLeader | NoQuorum | ShardNotHosted
        );
        passes
            && self.waits_for_leader
            && Instant::now() + PAUSE <= self.deadline.min(begun + LEADER_TIMEOUT)
    }
}
