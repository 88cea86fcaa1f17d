//! Creates, deletes, lists and describes tables.
//!
//! These operations write and read the records in the coordination store. The
//! [controller](crate::controller) does the rest. This module uses the
//! [`Database`](crate::database::Database), which does not depend on it.

pub(crate) mod create;
pub(crate) mod delete;
pub(crate) mod describe;
pub(crate) mod list;
pub(crate) mod progress;
pub(crate) mod quarantined;
pub(crate) mod settings;
pub(crate) mod shards;
pub(crate) mod verify;

use std::time::Duration;

/// How long DynamoDB's operations on tables wait for their end. Clients ask right after the
/// response whether it is reached, and some ask again only after 20 s.
const A_MOMENT: Duration = Duration::from_secs(2);
