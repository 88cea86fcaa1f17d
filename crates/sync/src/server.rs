//! How this crate reaches a source or a target.

use std::fmt;

use async_trait::async_trait;
use bytes::Bytes;

/// A server of DynamoDB's protocol, with its streams. It displays as its address, without secrets.
#[async_trait]
pub trait Server: fmt::Display + Send + Sync {
    /// Gets what a call may have to wait for, such as new keys. A write calls this before it checks
    /// its lease.
    async fn prepare(&self) -> Result<(), Fault> {
        Ok(())
    }

    /// Sends a request at most once, and returns the JSON of its answer. The caller sets the
    /// deadline, by dropping the call.
    async fn call(&self, operation: &'static str, request: Bytes) -> Result<Bytes, Fault>;
}

/// Why a call has no result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The request had no effect, and may succeed later: there was no connection, or keys expired.
    #[error("{0}")]
    Unsent(String),
    /// The request had no effect, because the server limits its load.
    #[error("{0}")]
    Throttled(String),
    /// The request may have had an effect, or may still have one.
    #[error("{0}")]
    Unknown(String),
    /// The request was not sent, for lack of keys or of a trusted certificate. That is a mistake
    /// until the side has answered once, and then an outage. The text says what to do.
    #[error("{0}")]
    Unsecured(String),
    /// The keys or their rights are wrong. The text says what to do.
    #[error("{0}")]
    Denied(String),
    /// The server refused the request.
    #[error("{exception}: {message}")]
    Refused {
        /// The name without its prefix, such as `ValidationException`.
        exception: String,
        /// The server's text.
        message: String,
    },
}

impl Fault {
    /// Whether the server may be out of reach.
    pub fn is_outage(&self) -> bool {
        matches!(
            self,
            Self::Unsent(_) | Self::Unknown(_) | Self::Unsecured(_)
        )
    }
}
