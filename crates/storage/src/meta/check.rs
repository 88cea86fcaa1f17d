//! What a node remembers of the checks of a replica's content.

use serde::{Deserialize, Serialize};

/// It belongs to one generation of one replica, and ends with it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckRecord {
    /// [`Soundness::checked_at`](crate::state::Soundness::checked_at) when the last check began.
    pub files_checked_at: Option<u64>,
    /// [`Soundness::digest_in`](crate::state::Soundness::digest_in) the replica's keys at that time.
    pub findings: u64,
    /// [`Soundness::found`](crate::state::Soundness::found) at that time.
    pub found: u64,
    /// Set from a failed check until the next one that passes.
    pub mismatch: Option<Mismatch>,
}

/// A replica's stored content is not what it has applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mismatch {
    /// What differs.
    pub detail: String,
    /// When it was first found, in milliseconds since the Unix epoch.
    pub found_millis: u64,
    /// The applied index at that time.
    pub index: u64,
    /// Another replica has passed the check since, so this one serves nothing.
    pub is_withdrawn: bool,
}
