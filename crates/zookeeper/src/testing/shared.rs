//! One server for all tests that don't disturb it.

use super::ZooKeeperServer;

/// The server that `scripts/test` runs for all tests. Without one, the test starts its own.
pub struct SharedServer {
    hosts: String,
    _own: Option<ZooKeeperServer>,
}

impl SharedServer {
    pub async fn join() -> Self {
        if let Ok(hosts) = std::env::var("TEST_ZOOKEEPER") {
            return Self { hosts, _own: None };
        }
        let own = ZooKeeperServer::start().await;
        Self {
            hosts: own.hosts(),
            _own: Some(own),
        }
    }

    /// The server's address. A test must stay below an [`unused_chroot`].
    pub fn hosts(&self) -> String {
        self.hosts.clone()
    }

    /// A connect string for a new, empty tree.
    pub fn empty_tree(&self) -> String {
        format!("{}/{}", self.hosts, unused_chroot())
    }
}

/// A name below the root that no other test uses.
pub fn unused_chroot() -> String {
    format!("test-{:016x}", rand::random::<u64>())
}
