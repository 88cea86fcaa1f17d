//! Short and long forms of the same test.

use std::time::Duration;

/// The scale of a test: short for every change, long for `scripts/soak`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Scale {
    long: bool,
}

impl Scale {
    /// The long form if `MINIDYNAMO_SOAK` is set to a value other than 0.
    pub(crate) fn from_environment() -> Self {
        let long = std::env::var("MINIDYNAMO_SOAK").is_ok_and(|value| !matches!(&*value, "" | "0"));
        Self { long }
    }

    pub(crate) fn count(self, short: usize, long: usize) -> usize {
        if self.long { long } else { short }
    }

    /// A promised time. Only the long form checks it closely, because its tests run one at a time.
    pub(crate) fn limit(self, promised: Duration) -> Duration {
        if self.long { promised } else { 4 * promised }
    }

    pub(crate) fn seconds(self, short: u64, long: u64) -> Duration {
        Duration::from_secs(if self.long { long } else { short })
    }
}
