//! The retry policy: decides from the results of a request's attempts whether to retry and which
//! error to report.
//!
//! Most failures are brief, so a retry usually succeeds. But retries have two dangers. They add load
//! to a cluster that is in trouble, so the client uses exponential backoff with jitter. And they
//! could apply a write twice. So after a lost answer, the client retries only idempotent requests:
//! reads, and writes with an id.
//!
//! For example, a client with two routers sends a put:
//!
//! | attempt | result | the client then |
//! |---|---|---|
//! | 1 | `NO_LEADER` | pauses for 10 to 20 ms, and asks the same router |
//! | 2 | the connection breaks | pauses for 20 to 40 ms, and sends the same id to the other router |
//! | 3 | `OVERLOADED`, retry after 100 ms | pauses for 100 ms, because its own 40 to 80 ms are shorter |
//! | 4 | success | returns it. The shard has applied the put once |
//!
//! The pauses double up to between 250 and 500 ms. Attempt 2 may have been applied. So if the
//! deadline had passed after attempt 3, the caller would get `OUTCOME_UNKNOWN`, not `OVERLOADED`.
//!
//! This module does no I/O. The table in the [crate's documentation](crate) summarises it.

use std::time::Duration;

use api::Reason;
use model::Backoff;
use tonic::{Code, Status};

use crate::Error;
use crate::connection::{OpenError, SendError};

/// How a request may be retried after its answer was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Changes nothing, so it can be repeated at any time.
    Read,
    /// Has an id, or the same effect twice. So it can be repeated, but it may have been applied.
    Write,
    /// A change without an id. It is never repeated.
    Once,
}

/// Why an attempt did not get the expected answer.
#[derive(Debug, Clone)]
pub(crate) enum Failure {
    /// The connection could not be opened.
    NotConnected(OpenError),
    /// The router certainly has not processed the request.
    NotBegun(String),
    /// There was no answer. The request may have been applied.
    Lost(String),
    /// The cluster returned an error.
    Service(api::Error),
    /// The answer does not come from a router of this version.
    Foreign {
        router: String,
        code: Code,
        message: String,
    },
}

impl Failure {
    /// Classifies a gRPC status other than OK.
    pub(crate) fn of(status: &Status, router: &str) -> Self {
        if let Ok(error) = api::Error::try_from(status) {
            return Self::Service(error);
        }
        let source = std::error::Error::source(status);
        if let Some(error) = source.and_then(|source| source.downcast_ref::<SendError>()) {
            let message = format!("{router}: {error}");
            return if error.maybe_begun {
                Self::Lost(message)
            } else {
                Self::NotBegun(message)
            };
        }
        let ended = matches!(
            status.code(),
            Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled
        );
        // A status with a source was created by the client, because the answer was interrupted.
        if ended || source.is_some() {
            return Self::Lost(format!("{router}: {}", status.message()));
        }
        Self::Foreign {
            router: router.to_owned(),
            code: status.code(),
            message: status.message().to_owned(),
        }
    }

    /// Whether the router rejected the request because too little of the deadline was left.
    fn is_lack_of_time(&self) -> bool {
        matches!(self, Self::Service(error) if error.is_too_short_deadline())
    }

    fn certainly_not_applied(&self) -> bool {
        match self {
            Self::NotConnected(_) | Self::NotBegun(_) => true,
            Self::Lost(_) => false,
            Self::Service(error) => error.reason.certainly_not_applied(),
            Self::Foreign { code, .. } => *code == Code::Unimplemented,
        }
    }
}

/// What to do after an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Next {
    /// Stop and report the result.
    End,
    /// Retry after a pause, within the deadline.
    Again {
        wait: Duration,
        /// Whether to use another router, if there is one.
        elsewhere: bool,
    },
}

/// A read fails after this many consecutive lost answers, times the number of routers: a server
/// that accepts connections and never answers is not a router.
const LOST_READS: usize = 3;
/// The pauses between attempts, before jitter.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_millis(500));

/// The attempts of one request so far.
#[derive(Debug)]
pub(crate) struct History {
    /// How the request may be retried.
    kind: Kind,
    /// The number of routers that the client knows.
    routers: usize,
    /// `false` if the caller itself waits after `OVERLOADED`.
    pub(crate) retries_overload: bool,
    /// Some attempt may have been applied. Never changes back to `false`.
    maybe_applied: bool,
    /// Some attempt was sent and got no answer.
    unanswered: bool,
    /// The latest failure, from which the reported error is made.
    last: Option<Failure>,
    /// The number of consecutive attempts that could not open a connection.
    unconnected_in_a_row: usize,
    /// The number of consecutive attempts that were lost or not begun.
    lost_in_a_row: usize,
    /// The number of answers that only another router could improve.
    unavailable: usize,
    /// The pauses before further attempts.
    backoff: Backoff,
}

impl History {
    pub(crate) fn new(kind: Kind, routers: usize) -> Self {
        Self {
            kind,
            routers,
            retries_overload: true,
            maybe_applied: false,
            unanswered: false,
            last: None,
            unconnected_in_a_row: 0,
            lost_in_a_row: 0,
            unavailable: 0,
            backoff: BACKOFF,
        }
    }

    /// Whether some attempt may have been applied.
    pub(crate) fn maybe_applied(&self) -> bool {
        self.maybe_applied
    }

    /// Records that an attempt outside of this history may have been applied.
    pub(crate) fn doubt(&mut self) {
        self.maybe_applied = self.kind != Kind::Read;
    }

    /// Records a failed attempt.
    pub(crate) fn failed(&mut self, failure: Failure) -> Next {
        if self.kind != Kind::Read && !failure.certainly_not_applied() {
            self.maybe_applied = !mutant!(ClientDenies);
        }
        self.count(&failure);
        let next = self.after(&failure);
        // A lack of time for one more attempt is not the real cause of the failure.
        if self.last.is_none() || !failure.is_lack_of_time() {
            self.last = Some(failure);
        }
        next
    }

    fn count(&mut self, failure: &Failure) {
        self.unanswered |= matches!(failure, Failure::Lost(_));
        match failure {
            Failure::NotConnected(_) => self.unconnected_in_a_row += 1,
            _ => self.unconnected_in_a_row = 0,
        }
        match failure {
            Failure::Lost(_) | Failure::NotBegun(_) => self.lost_in_a_row += 1,
            _ => self.lost_in_a_row = 0,
        }
    }

    fn after(&mut self, failure: &Failure) -> Next {
        // A write that may have been applied is repeated until the deadline, to get a definite
        // answer.
        let unresolved = self.maybe_applied && self.kind == Kind::Write;
        // A change without an id could be applied twice.
        if self.maybe_applied && !unresolved {
            return Next::End;
        }
        match failure {
            Failure::NotConnected(_) if self.unconnected_in_a_row < self.routers => Next::Again {
                wait: Duration::ZERO,
                elsewhere: true,
            },
            Failure::NotConnected(_) if unresolved => self.again(None, true),
            Failure::NotConnected(_) | Failure::Foreign { .. } => Next::End,
            Failure::Lost(_) | Failure::NotBegun(_) => {
                if unresolved || self.lost_in_a_row < LOST_READS * self.routers {
                    self.again(None, self.routers > 1)
                } else {
                    Next::End
                }
            }
            Failure::Service(error) => self.after_answer(error, unresolved),
        }
    }

    fn after_answer(&mut self, error: &api::Error, unresolved: bool) -> Next {
        match error.reason {
            Reason::Overloaded if !self.retries_overload && !unresolved => Next::End,
            Reason::NoLeader | Reason::ShardNotHosted | Reason::Overloaded => {
                self.again(error.retry_after, false)
            }
            Reason::NoQuorum | Reason::CoordinationUnavailable => {
                self.unavailable += 1;
                if unresolved || self.unavailable < self.routers {
                    self.again(error.retry_after, true)
                } else {
                    Next::End
                }
            }
            Reason::OutcomeUnknown => self.again(None, false),
            _ => Next::End,
        }
    }

    /// Exponential backoff with jitter, so that clients that failed together don't all retry at
    /// once.
    fn again(&mut self, at_least: Option<Duration>, elsewhere: bool) -> Next {
        let jitter: f64 = rand::random_range(0.5..1.0);
        let wait = self.backoff.take().mul_f64(jitter);
        // The router may have asked for a longer pause.
        let wait = wait.max(at_least.unwrap_or_default());
        Next::Again { wait, elsewhere }
    }

    /// The error to report if no definite answer was received.
    pub(crate) fn into_error(self, routers: &str, waited: Duration) -> Error {
        let routers = routers.to_owned();
        if self.maybe_applied {
            return Error::Service(match self.last {
                Some(Failure::Service(error)) if error.reason == Reason::OutcomeUnknown => error,
                last => api::Error::outcome_unknown(no_confirmation(last)),
            });
        }
        match self.last {
            // A read has no outcome that could be unknown.
            Some(Failure::Service(error)) if error.reason == Reason::OutcomeUnknown => {
                Error::Unanswered {
                    routers,
                    waited,
                    cause: error.message,
                }
            }
            Some(Failure::Service(error)) => Error::Service(error),
            Some(Failure::NotConnected(error)) if !self.unanswered => Error::Unreachable {
                routers,
                cause: error.message,
                is_untrusted: error.is_untrusted,
            },
            Some(Failure::NotBegun(cause)) if !self.unanswered => Error::Unreachable {
                routers,
                cause,
                is_untrusted: false,
            },
            Some(Failure::Foreign {
                router,
                code,
                message,
            }) => Error::Foreign {
                router,
                code,
                message,
            },
            Some(
                Failure::Lost(cause)
                | Failure::NotConnected(OpenError { message: cause, .. })
                | Failure::NotBegun(cause),
            ) => Error::Unanswered {
                routers,
                waited,
                cause,
            },
            None => Error::Unreachable {
                routers,
                cause: "the deadline passed first".to_owned(),
                is_untrusted: false,
            },
        }
    }
}

fn no_confirmation(last: Option<Failure>) -> String {
    match last {
        None => "no confirmation arrived".to_owned(),
        Some(
            Failure::NotConnected(OpenError { message: cause, .. })
            | Failure::NotBegun(cause)
            | Failure::Lost(cause),
        ) => {
            format!("no confirmation arrived ({cause})")
        }
        Some(Failure::Service(error)) => format!("no confirmation arrived (last answer: {error})"),
        Some(Failure::Foreign {
            router,
            code,
            message,
        }) => format!("no confirmation arrived ({router} answered {code:?}: {message})"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAITED: Duration = Duration::from_secs(5);

    fn lost() -> Failure {
        Failure::Lost("cut".to_owned())
    }

    fn refused() -> Failure {
        Failure::NotConnected(OpenError::new("refused"))
    }

    fn answer(reason: Reason) -> Failure {
        Failure::Service(api::Error::new(reason, "said the router"))
    }

    fn is_again(next: Next) -> bool {
        matches!(next, Next::Again { .. })
    }

    #[test]
    fn a_last_attempt_without_time_does_not_hide_what_the_others_failed_of() {
        let short = || Failure::Service(api::Error::too_short_deadline("too short"));
        let mut history = History::new(Kind::Once, 1);
        assert!(is_again(history.failed(answer(Reason::NoLeader))));
        assert_eq!(history.failed(short()), Next::End);
        let error = history.into_error("r", WAITED);
        assert_eq!(error.reason(), Some(Reason::NoLeader), "{error}");
        // If this is the only known cause, the caller must fix it.
        let mut history = History::new(Kind::Once, 1);
        assert_eq!(history.failed(short()), Next::End);
        let error = history.into_error("r", WAITED);
        assert_eq!(error.reason(), Some(Reason::InvalidRequest), "{error}");
    }

    #[test]
    fn refused_connections_end_once_every_router_has_refused() {
        for kind in [Kind::Read, Kind::Write, Kind::Once] {
            let mut history = History::new(kind, 2);
            assert!(matches!(
                history.failed(refused()),
                Next::Again {
                    elsewhere: true,
                    ..
                }
            ));
            assert_eq!(history.failed(refused()), Next::End);
            let error = history.into_error("r", WAITED);
            assert!(matches!(error, Error::Unreachable { .. }), "{error}");
            assert!(error.certainly_not_applied());
            assert_eq!(error.exit_code(), 5);
        }
    }

    #[test]
    fn after_a_lost_answer_a_write_never_ends_as_certainly_not_applied() {
        for later in [
            refused(),
            answer(Reason::NoQuorum),
            answer(Reason::TableNotFound),
            answer(Reason::InvalidRequest),
        ] {
            let mut history = History::new(Kind::Write, 1);
            assert!(is_again(history.failed(lost())));
            history.failed(later);
            let error = history.into_error("r", WAITED);
            assert_eq!(error.reason(), Some(Reason::OutcomeUnknown), "{error}");
            assert_eq!(error.exit_code(), 6);
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        let test = after_a_lost_answer_a_write_never_ends_as_certainly_not_applied;
        assert!(mutants::is_noticed(mutants::Mutant("ClientDenies"), test));
    }

    #[test]
    fn an_unresolved_write_goes_on_where_others_would_end() {
        let mut history = History::new(Kind::Write, 1);
        assert!(is_again(history.failed(lost())));
        for _ in 0..20 {
            assert!(is_again(history.failed(refused())));
            assert!(is_again(history.failed(answer(Reason::NoQuorum))));
            assert!(is_again(history.failed(answer(Reason::OutcomeUnknown))));
        }
    }

    #[test]
    fn what_carries_no_identity_ends_with_the_first_lost_answer() {
        for failure in [lost(), answer(Reason::OutcomeUnknown)] {
            let mut history = History::new(Kind::Once, 3);
            assert_eq!(history.failed(failure), Next::End);
            let error = history.into_error("r", WAITED);
            assert_eq!(error.reason(), Some(Reason::OutcomeUnknown));
        }
    }

    #[test]
    fn what_carries_no_identity_is_sent_again_while_it_is_certainly_not_applied() {
        let mut history = History::new(Kind::Once, 1);
        assert!(is_again(history.failed(answer(Reason::Overloaded))));
        assert!(is_again(history.failed(answer(Reason::NoLeader))));
        let error = history.into_error("r", WAITED);
        assert_eq!(error.reason(), Some(Reason::NoLeader));
    }

    #[test]
    fn a_read_has_no_unknown_outcome() {
        let mut history = History::new(Kind::Read, 1);
        assert!(is_again(history.failed(lost())));
        assert!(is_again(history.failed(lost())));
        assert_eq!(history.failed(lost()), Next::End);
        let error = history.into_error("r", WAITED);
        assert!(matches!(error, Error::Unanswered { .. }), "{error}");
        assert_eq!(error.exit_code(), 5);

        let mut history = History::new(Kind::Read, 1);
        assert!(is_again(history.failed(answer(Reason::OutcomeUnknown))));
        assert_eq!(history.into_error("r", WAITED).exit_code(), 5);
    }

    #[test]
    fn not_sent_is_said_only_if_no_attempt_was_sent() {
        let mut history = History::new(Kind::Read, 1);
        assert!(is_again(history.failed(lost())));
        assert_eq!(history.failed(refused()), Next::End);
        let error = history.into_error("r", WAITED);
        assert!(matches!(error, Error::Unanswered { .. }), "{error}");
    }

    #[test]
    fn a_missing_quorum_is_reported_once_every_router_has_said_so() {
        let mut history = History::new(Kind::Write, 2);
        assert!(is_again(history.failed(answer(Reason::NoQuorum))));
        assert_eq!(history.failed(answer(Reason::NoQuorum)), Next::End);
        let error = history.into_error("r", WAITED);
        assert_eq!(error.reason(), Some(Reason::NoQuorum));
    }

    #[test]
    fn an_overloaded_router_is_given_the_time_that_it_asks_for() {
        let mut history = History::new(Kind::Read, 1);
        let wait = Duration::from_millis(1234);
        let error = api::Error::new(Reason::Overloaded, "busy").retry_after(wait);
        assert_eq!(
            history.failed(Failure::Service(error)),
            Next::Again {
                wait,
                elsewhere: false
            }
        );
    }

    #[test]
    fn a_caller_that_waits_itself_gets_an_overload_at_once_unless_its_write_is_in_doubt() {
        let history = || History {
            retries_overload: false,
            ..History::new(Kind::Write, 1)
        };
        let mut certain = history();
        assert!(is_again(certain.failed(answer(Reason::NoLeader))));
        assert_eq!(certain.failed(answer(Reason::Overloaded)), Next::End);
        let error = certain.into_error("r", WAITED);
        assert_eq!(error.reason(), Some(Reason::Overloaded));

        let mut in_doubt = history();
        assert!(is_again(in_doubt.failed(lost())));
        assert!(is_again(in_doubt.failed(answer(Reason::Overloaded))));
    }

    #[test]
    fn a_foreign_answer_to_a_write_promises_nothing_unless_the_call_is_not_known_there() {
        let foreign = |code| Failure::Foreign {
            router: "r".to_owned(),
            code,
            message: String::new(),
        };
        let mut history = History::new(Kind::Write, 1);
        history.failed(foreign(Code::Internal));
        assert_eq!(history.into_error("r", WAITED).exit_code(), 6);
        let mut history = History::new(Kind::Write, 1);
        assert_eq!(history.failed(foreign(Code::Unimplemented)), Next::End);
        assert_eq!(history.into_error("r", WAITED).exit_code(), 1);
    }
}
