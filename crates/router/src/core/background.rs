//! The tools of all work that outlasts a request: backups, exports, imports, indexes and splits.
//!
//! A router runs a task for each piece of its work, with [`environment::Duties`]. The task
//! repeats each step until it succeeds, and reports why it waits. Its state is in ZooKeeper, the
//! shards or a store, so it may be dropped at any moment.
//!
//! | part | does |
//! |---|---|
//! | [`share`] | says what this router offers, and which work it owns |
//! | [`encryption`] | says how this router encrypts backups |
//! | [`report`] | brings the notes of each [reporter](crate::core::reporter) to all routers, for `status` |
//! | [`trigger_health`] | tells each trigger's lag and last error |
//! | [`shards`] | sends to the present shards of a table |

pub(crate) mod encryption;
pub(crate) mod report;
pub(crate) mod shards;
pub(crate) mod share;
pub(crate) mod trigger_health;

/// Why a step has failed.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum Error {
    #[error("{}", .0.message)]
    Database(#[from] api::Error),
    /// Another attempt may succeed.
    #[error("{0}")]
    Delayed(String),
}
