//! Opening sessions. A process whose session has expired continues with a new one.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use model::ClusterId;

use crate::embedded::Embedded;
use crate::{Coordination, Error};

/// Opens sessions with one coordination store.
#[async_trait]
pub trait Connect: Send + Sync + 'static {
    /// Opens a new session with each call. Fails with [`Error::Unavailable`] if the store is
    /// unreachable; the caller then retries.
    async fn connect(&self) -> Result<Arc<dyn Coordination>, Error>;

    /// The store's servers as they were last seen. Empty if nothing watches them.
    fn servers(&self) -> Vec<Server> {
        Vec::new()
    }

    /// Asks each of the store's servers now, also if there is only one.
    async fn check_servers(&self) -> Vec<Server> {
        Vec::new()
    }

    /// When the first of the servers' certificates expires, in seconds since the Unix epoch, and the
    /// address of that server.
    fn certificate_expiry(&self) -> Option<(u64, String)> {
        None
    }

    /// Where the tree is, if the store can hold several.
    fn chroot(&self) -> Option<&str> {
        None
    }

    /// The cluster in another tree of the same store.
    async fn cluster_at(&self, _chroot: &str) -> Result<Option<ClusterId>, Error> {
        Ok(None)
    }

    /// Whether the store is a part of this process, so that no other process has a session.
    fn is_embedded(&self) -> bool {
        false
    }
}

/// One server of a ZooKeeper ensemble.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    /// As the connect string names it.
    pub address: String,
    /// Why it does not serve. `None` if it does.
    pub trouble: Option<String>,
    /// Whether it led the ensemble at the last check.
    pub leads: bool,
    /// The shortest time that a connection to it took to open, since the last one failed.
    pub round_trip: Option<Duration>,
}

#[async_trait]
impl Connect for Embedded {
    async fn connect(&self) -> Result<Arc<dyn Coordination>, Error> {
        Ok(self.session())
    }

    fn is_embedded(&self) -> bool {
        true
    }
}
