//! Creates, deletes, lists and describes tables.
//!
//! These operations write and read the records in the coordination store. The
//! [controller](crate::controller) does the rest.

pub(crate) mod create;
pub(crate) mod delete;
pub(crate) mod describe;
pub(crate) mod list;
pub(crate) mod progress;
pub(crate) mod quarantined;
pub(crate) mod settings;
pub(crate) mod shards;
pub(crate) mod verify;
