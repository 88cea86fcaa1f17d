//! Controls which tests may run at the same time.

use tokio::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

static MACHINE: RwLock<()> = RwLock::const_new(());

/// A lock on the machine, held by each running test.
///
/// A few tests run in parallel. But a test that needs all processors must run alone.
pub(crate) enum Machine {
    /// Other tests may run at the same time.
    Shared {
        _guard: RwLockReadGuard<'static, ()>,
    },
    /// No other test runs at the same time.
    Alone {
        _guard: RwLockWriteGuard<'static, ()>,
    },
}

impl Machine {
    pub(crate) async fn shared() -> Self {
        Self::Shared {
            _guard: MACHINE.read().await,
        }
    }

    pub(crate) async fn alone() -> Self {
        Self::Alone {
            _guard: MACHINE.write().await,
        }
    }
}
