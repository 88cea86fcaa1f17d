//! Creates, changes, describes, verifies and deletes tables. Also moves replicas, and splits and
//! recovers shards.
//!
//! These operations write and read the records in the coordination store. The
//! [controller](crate::work::controller) does the rest. They need the [`Admin`](crate::core::admin::Admin),
//! which the [gate](crate::core::database::gate) hands out.

pub(crate) mod cover;
pub(crate) mod create;
pub(crate) mod delete;
pub(crate) mod describe;
pub(crate) mod estimates;
pub(crate) mod held_names;
pub(crate) mod list;
pub(crate) mod lost_settings;
pub(crate) mod progress;
pub(crate) mod quarantined;
pub(crate) mod settings;
pub(crate) mod shards;
pub(crate) mod split;
pub(crate) mod survivors;
pub(crate) mod verify;

use std::time::Duration;

/// How long DynamoDB's operations on tables wait for their end. Clients ask right after the
/// response whether it is reached, and some ask again only after 20 s.
pub(crate) const A_MOMENT: Duration = Duration::from_secs(2);

/// How long a creation or deletion waits for the controller, once it is recorded.
#[derive(Clone, Copy)]
pub(crate) enum Wait {
    No,
    /// For a few seconds. The operation succeeds even if the controller takes longer.
    AMoment,
    /// Until the table is available or removed. The operation fails at the deadline.
    UntilDone,
}
