//! Why a run ends.

/// Each text is one line that says what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A side has never answered in this run.
    #[error("{0}")]
    Unreachable(String),
    /// A side does not accept the keys, or its certificate is not trusted.
    #[error("{0}")]
    Denied(String),
    /// A table does not exist.
    #[error("{0}")]
    NoTable(String),
    /// The tables or the directory don't fit the command.
    #[error("{0}")]
    Unfit(String),
    /// Records of the stream are gone, so only another copy helps.
    #[error("{0}")]
    Missed(String),
    /// The target was promoted, or belongs to another `sync`.
    #[error("{0}")]
    Replaced(String),
    /// A side refused a request.
    #[error("{message}")]
    Refused {
        /// The name without its prefix, such as `ValidationException`.
        exception: String,
        /// It names the side, the operation and the reason.
        message: String,
    },
    /// The directory is full, damaged or in use, or an answer can't be read.
    #[error("{0}")]
    Failed(String),
}

impl Error {
    /// Whether a side answered with this exception.
    pub(crate) fn is(&self, name: &str) -> bool {
        matches!(self, Self::Refused { exception, .. } if exception == name)
    }
}
