//! The tools of all work that outlasts a request: backups, exports, imports, indexes and splits.
//!
//! A router runs a task for each piece of its work, with [`environment::Duties`]. The task
//! repeats each step until it succeeds, and reports why it waits. Its state is in ZooKeeper, the
//! shards or a store, so it may be dropped at any moment.
//!
//! | part | does |
//! |---|---|
//! | [`backoff`] | gives the usual pauses between attempts, and jitter |
//! | [`roster`] | decides which router does a piece of work |
//! | [`share`] | says what this router offers, and which work it owns |
//! | [`store_writes`] | decides whether it can write to the backup store |
//! | [`key_record`] | decides which key encrypts the backups |
//! | [`encryption`] | says what follows from that for this router |
//! | [`reporter`] | repeats a step, and notes why it waits |
//! | [`report`] | brings these notes to all routers, for `status` |
//! | [`protection`] | tells which tables lack the backups that all should have |
//! | [`trigger_health`] | tells each trigger's lag and last error |
//! | [`shards`] | sends to the present shards of a table |

pub(crate) mod backoff;
pub(crate) mod encryption;
pub(crate) mod key_record;
pub(crate) mod protection;
pub(crate) mod report;
pub(crate) mod reporter;
pub(crate) mod roster;
pub(crate) mod shards;
pub(crate) mod share;
mod store_writes;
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
