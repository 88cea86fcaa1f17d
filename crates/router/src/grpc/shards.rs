//! `Cluster.MoveReplica` and `Cluster.RecoverShard`.

use api::v1::{MoveReplicaRequest, MoveReplicaResponse, RecoverShardRequest, RecoverShardResponse};
use api::{Error, convert};
use tokio::time::Instant;

use super::ids;
use crate::database::Database;

pub(crate) async fn move_replica(
    database: &Database,
    request: MoveReplicaRequest,
    deadline: Instant,
) -> Result<MoveReplicaResponse, Error> {
    let table = convert::table_name("table", &request.table)?;
    let from = ids::node("from_node", &request.from_node)?;
    let to = ids::node("to_node", &request.to_node)?;
    database
        .move_replica(&table, request.shard, (from, to), deadline)
        .await?;
    Ok(MoveReplicaResponse {})
}

pub(crate) async fn recover_shard(
    database: &Database,
    request: RecoverShardRequest,
    deadline: Instant,
) -> Result<RecoverShardResponse, Error> {
    let table = convert::table_name("table", &request.table)?;
    let seed = ids::node("from_node", &request.from_node)?;
    let (shard, items) = database
        .recover_shard(&table, request.shard, seed, deadline)
        .await?;
    Ok(RecoverShardResponse { shard, items })
}
