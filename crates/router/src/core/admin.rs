//! The parts of a router that administration needs. The [gate](crate::core::database::gate) hands them
//! to callers that have the right. These pass them to [`tables`](crate::core::tables),
//! [`cluster`](crate::core::cluster) and [`backups`](crate::work::backups).

pub(crate) mod shards;

use std::sync::Arc;

use tokio::time::Instant;

use crate::core::backup_keys::KnownKey;
use crate::core::data_nodes::DataNodes;
use crate::core::directory::Directory;
use crate::core::division::Share;
use crate::core::functions::Function;
use crate::core::options::Options;
use crate::core::reporter::Reports;
use crate::core::session::Sessions;

#[derive(Clone)]
pub(crate) struct Admin {
    pub(crate) options: Options,
    pub(crate) directory: Arc<Directory>,
    pub(crate) data_nodes: Arc<DataNodes>,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) reports: Arc<Reports>,
    pub(crate) share: Arc<Share>,
    pub(crate) backup_key: Arc<KnownKey>,
}

impl Admin {
    /// The wall-clock time in milliseconds since the Unix epoch.
    pub(crate) fn now_millis(&self) -> u64 {
        self.options.environment.clock.now().wall_millis
    }

    /// `None` if this router has no address for the name.
    pub(crate) fn function(&self, name: &str) -> Option<Function> {
        self.options.functions.as_ref()?.find(name)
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
