//! `Cluster.MoveReplica`, `Cluster.SplitShard` and `Cluster.RecoverShard`.

use ::dynamodb::access::Right;
use api::v1::{
    MoveReplicaRequest, MoveReplicaResponse, RecoverShardRequest, RecoverShardResponse,
    SplitShardRequest, SplitShardResponse,
};
use api::{Error, convert};

use super::ids;
use crate::core::database::Database;
use crate::core::database::call::Call;
use crate::core::tables::{shards, split};

pub(crate) async fn move_replica(
    database: &Database,
    request: MoveReplicaRequest,
    call: Call<'_>,
) -> Result<MoveReplicaResponse, Error> {
    let table = convert::table_name("table", &request.table)?;
    let from = ids::node("from_node", &request.from_node)?;
    let to = ids::node("to_node", &request.to_node)?;
    let admin = database.admin(call, Some(&table), Right::Operator)?;
    shards::move_replica(admin, &table, request.shard, (from, to), call.deadline).await?;
    Ok(MoveReplicaResponse {})
}

pub(crate) async fn split_shard(
    database: &Database,
    request: SplitShardRequest,
    call: Call<'_>,
) -> Result<SplitShardResponse, Error> {
    let table = convert::table_name("table", &request.table)?;
    let admin = database.admin(call, Some(&table), Right::Operator)?;
    let ([lower, upper], at) =
        split::by_hand(admin, &table, request.shard, request.at, call.deadline).await?;
    Ok(SplitShardResponse { lower, upper, at })
}

pub(crate) async fn recover_shard(
    database: &Database,
    request: RecoverShardRequest,
    call: Call<'_>,
) -> Result<RecoverShardResponse, Error> {
    let table = convert::table_name("table", &request.table)?;
    let seed = ids::node("from_node", &request.from_node)?;
    let admin = database.admin(call, Some(&table), Right::Operator)?;
    let (shard, items) = shards::recover(
        admin,
        &table,
        request.shard,
        seed,
        request.accept_wrong_content,
        call.deadline,
    )
    .await?;
    Ok(RecoverShardResponse { shard, items })
}
