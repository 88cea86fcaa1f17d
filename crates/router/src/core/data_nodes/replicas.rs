//! Has data nodes create and destroy replicas. An error says why a node has not done it.

use std::time::Duration;

use api::internal::{
    ChangeMembersRequest, DestroyRequest, EraseRequest, ExpectRequest, Member, StoredRequest,
    StoredResponse,
};
use model::{NodeId, ShardId, TableId};

use super::DataNodes;
use super::ask::{Purpose, Question};

/// How long a recovery waits for the check of its source's files.
const CHECK_TIME: Duration = Duration::from_secs(5);
/// How long a node may take to apply the rest of a replica's log in memory.
const DRY_RUN_TIME: Duration = Duration::from_secs(20);

/// A change of a group's members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    /// Create a replica on this node. It will replace this voter, or be one more.
    Add(NodeId, Option<Member>),
    /// Stop this damaged voter, and create its successor on the same node.
    Renew(Member),
    /// Withdraw the new replica. Without one, this only raises the version.
    Withdraw,
    /// Make this voter the preferred leader.
    Prefer(Member),
}

/// A change that only applies to one version of a group's configuration.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PlannedChange {
    pub(crate) shard: ShardId,
    pub(crate) leader: NodeId,
    pub(crate) version: u64,
    pub(crate) change: Change,
}

impl DataNodes {
    /// Has a leader change its group. The node of a new replica prepares for it first.
    pub(crate) async fn change_members(&self, planned: &PlannedChange) -> Result<(), String> {
        let (table, shard, version) =
            (planned.shard.table.0, planned.shard.number, planned.version);
        let timeout = self.timing.describe_timeout;
        let mut request = ChangeMembersRequest {
            table,
            shard,
            version,
            ..ChangeMembersRequest::default()
        };
        let new = match planned.change {
            Change::Withdraw => None,
            Change::Prefer(voter) => {
                request.preferred = voter.replica;
                None
            }
            Change::Add(node, replaces) => Some((node, replaces)),
            Change::Renew(voter) => Some((NodeId(voter.node), Some(voter))),
        };
        if let Some((node, replaces)) = new {
            let in_place = replaces.is_some_and(|voter| voter.node == node.0);
            let expect = ExpectRequest {
                table,
                shard,
                version,
                in_place,
                stops_damaged: matches!(planned.change, Change::Renew(_)),
            };
            let ask = async |mut client: rpc::Client| client.expect(expect).await;
            let expected = self.pool.call(node, timeout, ask).await;
            let replica = expected
                .map_err(|status| status.message().to_owned())?
                .replica;
            if replica == 0 {
                return Err(format!("data node {node} does not accept a new replica"));
            }
            request.learner = Some(Member {
                replica,
                node: node.0,
            });
            request.replaces = replaces.map_or(replica, |voter| voter.replica);
        }
        let ask = async |mut client: rpc::Client| client.change_members(request).await;
        match self.pool.call(planned.leader, timeout, ask).await {
            Ok(answer) if answer.refusal.is_empty() => Ok(()),
            Ok(answer) => Err(answer.refusal),
            Err(status) => Err(status.message().to_owned()),
        }
    }

    /// What a node has stored of a shard. It first checks the shard's files for a while.
    pub(crate) async fn stored(
        &self,
        node: NodeId,
        shard: ShardId,
        accepts_wrong: bool,
    ) -> Result<StoredResponse, String> {
        let request = StoredRequest {
            table: shard.table.0,
            shard: shard.number,
            check_millis: CHECK_TIME.as_millis() as u32,
            accepts_wrong,
            dry_run: false,
        };
        self.ask_stored(node, request, CHECK_TIME).await
    }

    /// Asks a node which state a recovery from its replica would have.
    pub(crate) async fn dry_run(
        &self,
        node: NodeId,
        shard: ShardId,
    ) -> Result<StoredResponse, String> {
        let request = StoredRequest {
            table: shard.table.0,
            shard: shard.number,
            dry_run: true,
            ..StoredRequest::default()
        };
        self.ask_stored(node, request, DRY_RUN_TIME).await
    }

    async fn ask_stored(
        &self,
        node: NodeId,
        request: StoredRequest,
        work: Duration,
    ) -> Result<StoredResponse, String> {
        let ask = async |mut client: rpc::Client| client.stored(request).await;
        let answer = self
            .pool
            .call(node, self.timing.describe_timeout + work, ask)
            .await;
        answer.map_err(|status| status.message().to_owned())
    }

    /// Has a node destroy its replicas of a table whose deletion is decided.
    pub(crate) async fn destroy(&self, node: NodeId, table: TableId) -> Result<(), String> {
        // Check the node's identity: another node at the same address would confirm that it holds
        // nothing.
        self.ask_one(Purpose::Decision, node, Question::totals(Some(table)))
            .await?;
        let ask =
            async |mut client: rpc::Client| client.destroy(DestroyRequest { table: table.0 }).await;
        match self.pool.call(node, self.timing.destroy_timeout, ask).await {
            Ok(answer) if answer.destroyed => Ok(()),
            Ok(_) => Err("it can't confirm that the table is deleted".to_owned()),
            Err(status) => Err(status.message().to_owned()),
        }
    }

    /// Has a node erase deleted data. Returns the time that it must reach for that, if it answers.
    pub(crate) async fn erase(
        &self,
        node: NodeId,
        before_millis: u64,
        is_present: bool,
    ) -> Option<u64> {
        let request = EraseRequest {
            node: node.0,
            before_millis,
            is_present,
        };
        let ask = async |mut client: rpc::Client| client.erase(request).await;
        let answer = self.pool.call(node, self.timing.describe_timeout, ask);
        Some(answer.await.ok()?.wanted_millis)
    }
}
