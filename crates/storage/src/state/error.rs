//! Errors of a state store, classified by how the caller must react.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use crate::Fault;

/// An error of a state store.
#[derive(Debug, Clone, thiserror::Error)]
pub enum StoreError {
    /// The operating system reported an error. Check the disk, its free space and its permissions.
    /// After a failed write or persist, the store is unusable until it is reopened.
    #[error("state store: {doing}: {error}")]
    Io {
        /// The failed operation, with its path if known.
        doing: String,
        /// The error of the operating system.
        error: Arc<io::Error>,
    },
    /// The data on disk is damaged or has an unknown version. Its replicas must be rebuilt from
    /// other nodes.
    #[error("state store: damaged: {0}")]
    Damaged(String),
    /// Another process has the directory open.
    #[error("state store: {} is in use by another process", .0.display())]
    Locked(PathBuf),
    /// The store is unusable since an earlier failure, which is final.
    #[error("state store: unavailable since an earlier failure: {0}")]
    Failed(String),
    /// A read that must not wait needs the disk, or much time.
    #[error("the read needs a thread that may wait")]
    WouldWait,
}

impl StoreError {
    pub(crate) fn io(doing: impl Into<String>, error: io::Error) -> Self {
        match Fault::of(&error) {
            Fault::Damage => Self::Damaged(format!("{}: {error}", doing.into())),
            Fault::Shortage | Fault::Refused => Self::Io {
                doing: doing.into(),
                error: Arc::new(error),
            },
        }
    }

    /// How the caller can react.
    pub fn fault(&self) -> Fault {
        match self {
            Self::Io { error, .. } => Fault::of(error),
            Self::Damaged(_) => Fault::Damage,
            Self::WouldWait => Fault::Shortage,
            Self::Locked(_) | Self::Failed(_) => Fault::Refused,
        }
    }
}
