//! The parts of a router that administration needs. The [`Database`](crate::database::Database)
//! passes them to the modules below it, so that these don't depend on it.

use std::sync::Arc;

use tokio::time::Instant;

use crate::data_nodes::DataNodes;
use crate::directory::Directory;
use crate::options::Options;
use crate::session::Sessions;

pub(crate) struct Admin {
    pub(crate) options: Options,
    pub(crate) directory: Arc<Directory>,
    pub(crate) data_nodes: Arc<DataNodes>,
    pub(crate) sessions: Arc<Sessions>,
}

impl Admin {
    /// The wall-clock time in milliseconds since the Unix epoch.
    pub(crate) fn now_millis(&self) -> u64 {
        self.options.environment.clock.now().wall_millis
    }

    /// How long to wait for ZooKeeper if the router could also answer from its directory.
    pub(crate) fn store_deadline(&self, deadline: Instant) -> Instant {
        if self.directory.snapshot().complete {
            deadline.min(Instant::now() + self.options.timing.describe_timeout)
        } else {
            deadline
        }
    }
}
