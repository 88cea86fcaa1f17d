//! Support for tests that need a real ZooKeeper, here and in other crates (feature `testing`).
//!
//! ```no_run
//! # async fn example() {
//! use zookeeper::testing::{Ensemble, ZooKeeperServer};
//! use zookeeper::{ConnectOptions, ZooKeeper};
//!
//! let mut server = ZooKeeperServer::start().await;
//! let session = ZooKeeper::connect(ConnectOptions::new(server.hosts())).await;
//! server.kill();
//! server.start_again().await; // the same port, the same data
//!
//! let mut ensemble = Ensemble::start(3).await;
//! let leader = ensemble.kill_leader().await;
//! # }
//! ```
//!
//! The servers are `java` processes on free ports of the loopback interface, each with its own
//! directory. The class files are those of Debian's package `zookeeper`. The processes are killed
//! when their values are dropped. Only tests use this module, so its functions panic with a message
//! that says what is missing. A test that plain `cargo test` runs first asks [`is_missing`].

// If a test can't start its server, it fails.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod authority;
mod ensemble;
mod ports;
mod process;
mod proxy;
mod server;
mod shared;

use std::future::Future;
use std::path::Path;
use std::time::Duration;

pub use authority::Authority;
pub use ensemble::Ensemble;
pub use ports::free_port;
pub use process::Served;
pub use proxy::Proxy;
pub use server::ZooKeeperServer;
pub use shared::{SharedServer, unused_chroot};

/// Whether this machine can't start a server. If so, says that the running test is skipped.
#[must_use]
pub fn is_missing() -> bool {
    if let Some(jar) = process::JARS.iter().find(|it| !Path::new(it).exists()) {
        skip::because(&format!("it needs {jar}, which scripts/test installs"));
        return true;
    }
    skip::without(&["java", "openssl"])
}

/// Polls a condition every few milliseconds until it holds. After the deadline, panics with `what`.
pub async fn eventually<F>(what: &str, deadline: Duration, mut condition: impl FnMut() -> F)
where
    F: Future<Output = bool>,
{
    let holds = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    assert!(
        tokio::time::timeout(deadline, holds).await.is_ok(),
        "not within {deadline:?}: {what}"
    );
}
