//! Sends and receives snapshots between nodes.
//!
//! The storage layer creates and installs them in chunks. They use a separate stream, so that no
//! heartbeat waits behind a gigabyte of data. If either side crashes, only an unused generation of
//! keys remains. The node removes it after its next start, and
//! the leader begins again.

mod pace;
mod receive;
mod send;
#[cfg(test)]
mod tests;

pub(crate) use pace::SnapshotPace;
pub use receive::Receiver;
pub use send::Sender;
