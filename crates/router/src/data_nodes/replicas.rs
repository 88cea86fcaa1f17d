//! Has data nodes create and destroy replicas. An error says why a node has not done it.

use api::internal::DestroyRequest;
use model::{NodeId, TableId};

use super::DataNodes;

impl DataNodes {
    /// Has a node destroy its replicas of a table whose deletion is decided.
    pub(crate) async fn destroy(&self, node: NodeId, table: TableId) -> Result<(), String> {
        // Check the node's identity: another node at the same address would confirm that it holds
        // nothing.
        self.describe(node, Some(table), true).await?;
        let ask =
            async |mut client: rpc::Client| client.destroy(DestroyRequest { table: table.0 }).await;
        match self.pool.call(node, self.timing.destroy_timeout, ask).await {
            Ok(answer) if answer.destroyed => Ok(()),
            Ok(_) => Err("it can't confirm that the table is deleted".to_owned()),
            Err(status) => Err(status.message().to_owned()),
        }
    }
}
