//! The parts of a router that administration needs. The [gate](crate::database::gate) hands them
//! to callers that have the right. These pass them to [`tables`](crate::tables),
//! [`cluster`](crate::cluster) and [`backups`](crate::backups).

pub(crate) mod shards;

use std::sync::Arc;

use api::Error;
use model::{Level, Table};
use tokio::time::{Instant, timeout_at};

use crate::data_nodes::DataNodes;
use crate::directory::{Directory, unavailable};
use crate::options::Options;
use crate::session::Sessions;
use crate::tables::describe::{self, TableReport};
use crate::tables::{settings, verify};

#[derive(Clone)]
pub(crate) struct Admin {
    pub(crate) options: Options,
    pub(crate) directory: Arc<Directory>,
    pub(crate) data_nodes: Arc<DataNodes>,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) backups: Arc<crate::backups::Shared>,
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

    /// The state of the table's replicas. With `compare`, also compares their content.
    pub(crate) async fn describe_table(
        &self,
        table: &Table,
        compare: bool,
        deadline: Instant,
    ) -> TableReport {
        let mut report = describe::describe(self, table).await;
        if compare {
            verify::verify(self, table, &mut report, deadline).await;
        }
        report
    }

    /// Fails unless all live processes know this level.
    pub(crate) async fn check_level(&self, needed: Level, deadline: Instant) -> Result<(), Error> {
        let checked = timeout_at(deadline, settings::check_level(self, needed));
        let late = |_| Err(unavailable("it did not answer in time"));
        checked.await.unwrap_or_else(late)
    }
}
