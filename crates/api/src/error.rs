//! The only error type that crosses a process boundary.
//!
//! A [`Reason`] tells the caller what to do. `docs/reference/errors.md` lists all reasons; its table is
//! generated from the definitions here. The names are stable, and code, docs and metrics use no
//! others.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::time::Duration;

use model::ErrorCause;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

use crate::{internal, v1};

/// The domain of every `google.rpc.ErrorInfo` that this system sends.
pub const DOMAIN: &str = "minidynamo";

/// The trailer with the reason's name, for languages whose gRPC library does not decode
/// `ErrorInfo`.
const REASON_TRAILER: &str = "minidynamo-reason";

macro_rules! reasons {
    ($($(#[doc = $meaning:literal])+ $variant:ident = $name:literal, $code:ident, $exit:literal, $advice:literal;)*) => {
        /// Why a request failed.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Reason {
            $($(#[doc = $meaning])+ $variant,)*
        }

        impl Reason {
            /// All reasons.
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// The stable name, in upper snake case.
            pub fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// The gRPC code of a status with this reason.
            pub fn code(self) -> Code {
                match self { $(Self::$variant => Code::$code,)* }
            }

            /// The exit code of the command line.
            pub fn exit_code(self) -> u8 {
                match self { $(Self::$variant => $exit,)* }
            }

            /// What happened, as text for people.
            pub fn meaning(self) -> &'static str {
                match self { $(Self::$variant => concat!($($meaning),+).trim_ascii(),)* }
            }

            /// What the caller can do about it, as text for people.
            pub fn advice(self) -> &'static str {
                match self { $(Self::$variant => $advice,)* }
            }
        }
    };
}

reasons! {
    /// The request breaks a rule. The message names the parameter.
    InvalidRequest = "INVALID_REQUEST", InvalidArgument, 2,
        "Correct the request.";
    /// The token was used before, for a transaction with other items.
    IdempotencyMismatch = "IDEMPOTENCY_MISMATCH", InvalidArgument, 2,
        "Use a new token for each transaction.";
    /// There is no such table, or it is being deleted.
    TableNotFound = "TABLE_NOT_FOUND", NotFound, 7,
        "Create the table, or correct its name.";
    /// There is a table with this name.
    TableAlreadyExists = "TABLE_ALREADY_EXISTS", AlreadyExists, 4,
        "Use that table, or choose another name.";
    /// The table is being created or deleted.
    TableNotReady = "TABLE_NOT_READY", FailedPrecondition, 1,
        "Retry in a moment.";
    /// The table has more replicas than there are data nodes, or no majority of them is live.
    TooFewNodes = "TOO_FEW_NODES", FailedPrecondition, 1,
        "Start more data nodes.";
    /// The condition of a write is not true, or something is in the way of a command.
    ConditionFailed = "CONDITION_FAILED", FailedPrecondition, 4,
        "Read the current state, then decide again.";
    /// A majority of the shard's replicas can't be reached or trusted.
    NoQuorum = "NO_QUORUM", Unavailable, 5,
        "Retry. If it lasts, start the data nodes that `minidynamo status` calls down.";
    /// The shard has no leader at the moment. A new one is elected within seconds.
    NoLeader = "NO_LEADER", Unavailable, 5,
        "Retry.";
    /// ZooKeeper can't be reached, or refuses the request. Changes to tables, backups, restores,
    /// exports, imports, commands for nodes and some transactions need it.
    CoordinationUnavailable = "COORDINATION_UNAVAILABLE", Unavailable, 5,
        "Retry when ZooKeeper is back. If it refuses, remove the cause that the message names.";
    /// The data node does not hold the shard. Routers ask another one.
    ShardNotHosted = "SHARD_NOT_HOSTED", Unavailable, 5,
        "Retry.";
    /// More requests are in progress than there is room for, or the access key is over its limit.
    Overloaded = "OVERLOADED", ResourceExhausted, 5,
        "Retry later, with fewer requests at a time.";
    /// The disk of the shard's leader is almost full. Reads and deletes go on.
    StorageFull = "STORAGE_FULL", ResourceExhausted, 5,
        "Delete data or give the data nodes more space, then retry.";
    /// The write may have been applied, or may still be.
    OutcomeUnknown = "OUTCOME_UNKNOWN", DeadlineExceeded, 6,
        "Retry with the same `request_id` or token. Without one, read first.";
    /// The transaction was not applied. `reasons` in the error's details has one for each item.
    TransactionCancelled = "TRANSACTION_CANCELLED", Aborted, 4,
        "If all reasons are conflicts, retry after a short random pause. Otherwise decide again.";
    /// A transaction is writing the item.
    TransactionConflict = "TRANSACTION_CONFLICT", Aborted, 5,
        "Retry after a short random pause.";
    /// The request has no valid access key, or does not use TLS.
    Unauthenticated = "UNAUTHENTICATED", Unauthenticated, 1,
        "Use `https://`, and a key that the router has.";
    /// The access key lacks the permission for this operation or table, or the table is a standby.
    PermissionDenied = "PERMISSION_DENIED", PermissionDenied, 1,
        "Use a key that has it. Write to the primary, or promote the standby.";
    /// Stored data is damaged. No replica with a sound copy of it responds.
    Corruption = "CORRUPTION", DataLoss, 1,
        "Look at `minidynamo status` and the log of the data node that it names.";
}

impl Reason {
    /// The reason with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL
            .iter()
            .copied()
            .find(|reason| reason.as_str() == name)
    }

    /// Whether the same request may succeed a moment later and is safe to send again.
    pub fn is_retryable(self) -> bool {
        matches!(
            self,
            Self::NoQuorum
                | Self::NoLeader
                | Self::CoordinationUnavailable
                | Self::ShardNotHosted
                | Self::Overloaded
                | Self::StorageFull
        )
    }

    /// Whether the client has caused the error. Such a request counts as *refused*. With any other
    /// error, it counts as *failed*.
    pub fn is_refusal(self) -> bool {
        matches!(
            self,
            Self::ConditionFailed
                | Self::IdempotencyMismatch
                | Self::InvalidRequest
                | Self::PermissionDenied
                | Self::TableAlreadyExists
                | Self::TableNotFound
                | Self::TableNotReady
                | Self::TooFewNodes
                | Self::TransactionCancelled
                | Self::TransactionConflict
                | Self::Unauthenticated
        )
    }

    /// Whether the attempt that returned this error certainly had no effect. Earlier attempts of
    /// the same request may have had one.
    pub fn certainly_not_applied(self) -> bool {
        self != Self::OutcomeUnknown
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// An error that keeps its reason and details on the way from a data node to the user's terminal.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}: {message}")]
pub struct Error {
    /// Determines what the caller has to do.
    pub reason: Reason,
    /// One line: what happened and what to do.
    pub message: String,
    /// Details for programs (`field`, `table`, `shard`, …).
    pub metadata: BTreeMap<String, String>,
    /// How long to wait before a retry, if known.
    pub retry_after: Option<Duration>,
}

/// What errors call the deadline of a request.
const DEADLINE: &str = "deadline";
/// The detail with the hash at which a shard was split.
const MOVED_AT: &str = "moved_at";
/// The detail with the name of the exception that an SDK would get.
pub const EXCEPTION: &str = "exception";
/// The detail with the name of an [`ErrorCause`].
pub const CAUSE: &str = "cause";

impl Error {
    /// Creates an error without details.
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self {
            reason,
            message: message.into(),
            metadata: BTreeMap::new(),
            retry_after: None,
        }
    }

    /// Creates an error for a request that breaks a rule in one of its fields.
    pub fn invalid(field: &str, message: impl fmt::Display) -> Self {
        Self::new(Reason::InvalidRequest, format!("{field}: {message}")).with("field", field)
    }

    /// Creates the error for a request whose deadline leaves too little time for it.
    pub fn too_short_deadline(message: impl fmt::Display) -> Self {
        Self::invalid(DEADLINE, message)
    }

    /// Whether this is a [`too_short_deadline`](Self::too_short_deadline).
    pub fn is_too_short_deadline(&self) -> bool {
        self.reason == Reason::InvalidRequest
            && self
                .metadata
                .get("field")
                .is_some_and(|field| field == DEADLINE)
    }

    /// Creates the error for a write that may or may not have been applied.
    pub fn outcome_unknown(message: impl fmt::Display) -> Self {
        Self::new(
            Reason::OutcomeUnknown,
            format!(
                "{message}; the write may have been applied or may yet be: read before you retry"
            ),
        )
    }

    /// Creates the answer of a shard that was split. `at` is the first hash of its upper child. This
    /// attempt had no effect.
    pub fn moved(at: u64) -> Self {
        Self::new(Reason::ShardNotHosted, "the shard was split; retry").with(MOVED_AT, at)
    }

    /// The hash of a [`moved`](Self::moved).
    pub fn moved_at(&self) -> Option<u64> {
        let at = self.metadata.get(MOVED_AT)?.parse().ok();
        at.filter(|_| self.reason == Reason::ShardNotHosted)
    }

    /// Marks the error of a replica that runs, but can't read what the request needs. Another
    /// replica may.
    #[must_use]
    pub fn unreadable(self) -> Self {
        self.with("unreadable", true)
    }

    /// See [`Error::unreadable`].
    pub fn is_unreadable(&self) -> bool {
        self.metadata.contains_key("unreadable")
    }

    /// Adds the name of DynamoDB's or Lambda's exception, such as `ValidationException`.
    #[must_use]
    pub fn with_exception(self, name: &str) -> Self {
        self.with(EXCEPTION, name)
    }

    /// See [`Error::with_exception`].
    pub fn exception(&self) -> Option<&str> {
        self.metadata.get(EXCEPTION).map(String::as_str)
    }

    /// Adds a code that says more than the reason, if there is one.
    #[must_use]
    pub fn with_cause(self, cause: impl Into<Option<ErrorCause>>) -> Self {
        match cause.into() {
            Some(cause) => self.with(CAUSE, cause.as_str()),
            None => self,
        }
    }

    /// `None` also for a cause that this version does not know.
    pub fn cause(&self) -> Option<ErrorCause> {
        ErrorCause::from_name(self.metadata.get(CAUSE)?)
    }

    /// Adds a detail.
    #[must_use]
    pub fn with(mut self, key: &str, value: impl fmt::Display) -> Self {
        self.metadata.insert(key.to_owned(), value.to_string());
        self
    }

    /// Sets how long the caller should wait before a retry.
    #[must_use]
    pub fn retry_after(mut self, wait: Duration) -> Self {
        self.retry_after = Some(wait);
        self
    }
}

/// The message for a user who has not written the request's body. It lacks the beginning
/// `body: ValidationException: `, which repeats the details.
pub fn without_codes<'a>(message: &'a str, details: &BTreeMap<String, String>) -> &'a str {
    let after = |text: &'a str, code: Option<&String>| {
        let rest = code.and_then(|code| text.strip_prefix(code)?.strip_prefix(": "));
        rest.filter(|rest| !rest.is_empty()).unwrap_or(text)
    };
    let body = details.get("field").filter(|field| *field == "body");
    after(after(message, body), details.get(EXCEPTION))
}

impl From<Error> for Status {
    fn from(error: Error) -> Self {
        let metadata: HashMap<_, _> = error.metadata.into_iter().collect();
        let mut details = ErrorDetails::with_error_info(error.reason.as_str(), DOMAIN, metadata);
        if let Some(wait) = error.retry_after {
            details.set_retry_info(Some(wait));
        }
        let mut status = Self::with_error_details(error.reason.code(), error.message, details);
        let reason = MetadataValue::from_static(error.reason.as_str());
        status.metadata_mut().insert(REASON_TRAILER, reason);
        status
    }
}

/// A status without a [`Reason`]: from the transport or from a server that is not part of this
/// system.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{code:?}: {message}")]
pub struct ForeignStatus {
    /// The gRPC code.
    pub code: Code,
    /// The message.
    pub message: String,
}

impl TryFrom<&Status> for Error {
    type Error = ForeignStatus;

    fn try_from(status: &Status) -> Result<Self, ForeignStatus> {
        let foreign = || ForeignStatus {
            code: status.code(),
            message: status.message().to_owned(),
        };
        let details = status.get_error_details();
        let info = details.error_info().filter(|info| info.domain == DOMAIN);
        let info = info.ok_or_else(foreign)?;
        Ok(Self {
            reason: Reason::from_name(&info.reason).ok_or_else(foreign)?,
            message: status.message().to_owned(),
            metadata: info.metadata.clone().into_iter().collect(),
            retry_after: details.retry_info().and_then(|info| info.retry_delay),
        })
    }
}

/// Implements the conversions for messages that carry an error outside of a status. All of them
/// have the same fields.
macro_rules! carried_by {
    ($($message:ty),*) => {$(
        impl From<Error> for $message {
            fn from(error: Error) -> Self {
                let wait = error.retry_after.map_or(0, |wait| wait.as_millis());
                Self {
                    reason: error.reason.as_str().to_owned(),
                    message: error.message,
                    metadata: error.metadata.into_iter().collect(),
                    retry_after_millis: u32::try_from(wait).unwrap_or(u32::MAX),
                }
            }
        }

        impl From<$message> for Error {
            /// Treats a reason that this version does not know as an unknown outcome, because that
            /// promises nothing.
            fn from(message: $message) -> Self {
                let wait = message.retry_after_millis;
                Self {
                    reason: Reason::from_name(&message.reason).unwrap_or(Reason::OutcomeUnknown),
                    message: message.message,
                    metadata: message.metadata.into_iter().collect(),
                    retry_after: (wait > 0).then(|| Duration::from_millis(wait.into())),
                }
            }
        }
    )*};
}

carried_by!(internal::Failure, v1::ItemError);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_reason_survives_the_way_through_a_status_a_failure_and_an_item() {
        for &reason in Reason::ALL {
            let error = Error::new(reason, "what happened")
                .with("field", "key")
                .retry_after(Duration::from_millis(50));
            let status = Status::from(error.clone());
            assert_eq!(status.code(), reason.code());
            assert_eq!(
                status.metadata().get(REASON_TRAILER).unwrap(),
                reason.as_str()
            );
            assert_eq!(Error::try_from(&status).unwrap(), error);
            assert_eq!(Error::from(internal::Failure::from(error.clone())), error);
            assert_eq!(Error::from(v1::ItemError::from(error.clone())), error);
            assert_eq!(Reason::from_name(reason.as_str()), Some(reason));
        }
    }

    #[test]
    fn people_get_a_message_without_the_codes_of_its_details() {
        let of_body = |text| Error::invalid("body", text).with_exception("AException");
        let of_lambda = Error::new(Reason::InvalidRequest, "AException: why");
        for (error, expected) in [
            (of_body("AException: too: early"), "too: early"),
            (of_body("AException: "), "AException: "),
            (of_body("BException: why"), "BException: why"),
            (of_lambda.with_exception("AException"), "why"),
            (Error::invalid("key", "too long"), "key: too long"),
        ] {
            assert_eq!(without_codes(&error.message, &error.metadata), expected);
        }
    }

    #[test]
    fn a_status_of_somebody_else_is_not_taken_for_ours() {
        assert!(Error::try_from(&Status::unavailable("connection refused")).is_err());
    }

    #[test]
    fn a_failure_of_an_unknown_reason_promises_nothing() {
        let failure = internal::Failure {
            reason: "NEWS".to_owned(),
            ..Default::default()
        };
        assert_eq!(Error::from(failure).reason, Reason::OutcomeUnknown);
    }
}
