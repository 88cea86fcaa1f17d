//! The functions that the operator has named. The simulation replaces them.

use std::time::Duration;

use ::triggers::Outcome;
use async_trait::async_trait;
use bytes::Bytes;

/// How a function may be called.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Function {
    /// Functions with the same target share `max_calls`. It is never shown.
    pub target: String,
    /// The router drops a call after this time, and counts it as failed.
    pub timeout: Duration,
    /// The most calls that one router has under way at the target.
    pub max_calls: usize,
    /// The tables whose admins may use the function. Operators may use it for any table.
    pub tables: Vec<String>,
}

/// The functions that a router can call. They don't change while it runs.
#[async_trait]
pub trait Functions: Send + Sync + 'static {
    /// The names that have an address of their own.
    fn names(&self) -> Vec<String>;

    /// Whether all other names have an address too.
    fn has_all_names(&self) -> bool {
        false
    }

    /// `None` if the name has no address. It may be the whole id of a shortened name.
    fn find(&self, name: &str) -> Option<Function>;

    /// Calls a function once. The caller enforces the time-out and the limit of calls.
    /// `partial_failures` is for [`Outcome::of_answer`].
    async fn invoke(&self, name: &str, event: Bytes, partial_failures: bool) -> Outcome;
}
