//! The gRPC services. They translate between protobuf messages and the [`Database`]: one file per
//! call, or per group of small calls. [`call`] contains what all calls share.

mod backup_ends;
mod backup_keys;
mod backup_store;
pub(crate) mod batch_get;
pub(crate) mod batch_put;
pub(crate) mod call;
mod counting;
pub(crate) mod create_table;
pub(crate) mod delete;
pub(crate) mod delete_table;
pub(crate) mod describe_table;
mod dynamodb;
mod free_name;
pub(crate) mod get;
mod ids;
pub(crate) mod in_process;
pub(crate) mod list_tables;
mod nodes;
mod operate;
mod plain;
pub(crate) mod put;
mod safety;
pub(crate) mod scan;
mod sender;
pub(crate) mod server;
pub(crate) mod shards;
pub(crate) mod status;
mod top;
pub(crate) mod transact_get;
pub(crate) mod transact_put;
mod transaction;

use std::sync::Arc;

use api::v1;
use environment::Held;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use crate::core::database::Database;
use crate::front::dynamodb::Service;
use crate::work::backups::Backups;

#[derive(Clone)]
pub(crate) struct Services {
    pub(crate) database: Arc<Database>,
    pub(crate) backups: Arc<Backups>,
    pub(crate) dynamodb: Arc<Service>,
    /// Cancelled on shutdown, after the listener has closed. Connected clients are notified and do
    /// not reconnect.
    pub(crate) closing: CancellationToken,
}

#[tonic::async_trait]
impl v1::key_value_server::KeyValue for Services {
    type OperateStream = operate::Results<Streaming<v1::OperateRequest>>;

    async fn operate(
        &self,
        request: Request<Streaming<v1::OperateRequest>>,
    ) -> Result<Response<Self::OperateStream>, Status> {
        let held = request.extensions().get::<Arc<Held>>().cloned();
        let held = held.ok_or_else(|| Status::internal("the request's memory is not counted"))?;
        let results = operate::Results::new(
            Arc::clone(&self.database),
            self.closing.clone(),
            held,
            sender::of(&request)?,
            request.into_inner(),
        );
        Ok(Response::new(results))
    }

    async fn get(
        &self,
        request: Request<v1::GetRequest>,
    ) -> Result<Response<v1::GetResponse>, Status> {
        let (message, accepted) = self.data(request)?;
        accepted.respond(get::get(&self.database, message, accepted.call()).await)
    }

    async fn put(
        &self,
        request: Request<v1::PutRequest>,
    ) -> Result<Response<v1::PutResponse>, Status> {
        let (message, accepted) = self.data(request)?;
        accepted.respond(put::put(&self.database, message, accepted.call()).await)
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteRequest>,
    ) -> Result<Response<v1::DeleteResponse>, Status> {
        let (message, accepted) = self.data(request)?;
        accepted.respond(delete::delete(&self.database, message, accepted.call()).await)
    }

    async fn batch_get(
        &self,
        request: Request<v1::BatchGetRequest>,
    ) -> Result<Response<v1::BatchGetResponse>, Status> {
        let (message, accepted) = self.data(request)?;
        accepted.respond(batch_get::batch_get(&self.database, message, accepted.call()).await)
    }

    async fn batch_put(
        &self,
        request: Request<v1::BatchPutRequest>,
    ) -> Result<Response<v1::BatchPutResponse>, Status> {
        let (message, accepted) = self.data(request)?;
        accepted.respond(batch_put::batch_put(&self.database, message, accepted.call()).await)
    }

    async fn scan(
        &self,
        request: Request<v1::ScanRequest>,
    ) -> Result<Response<v1::ScanResponse>, Status> {
        let (message, accepted) = self.data(request)?;
        accepted.respond(scan::scan(&self.database, message, accepted.call()).await)
    }

    async fn dynamodb(
        &self,
        request: Request<v1::DynamodbRequest>,
    ) -> Result<Response<v1::DynamodbResponse>, Status> {
        let (message, mut accepted) = self.data(request)?;
        let bytes = message.body.len();
        let response = {
            let request =
                std::pin::pin!(dynamodb::dynamodb(&self.dynamodb, message, &mut accepted));
            self.database.decoding(bytes, request).await
        };
        accepted.respond(response)
    }

    async fn transact_put(
        &self,
        request: Request<v1::TransactPutRequest>,
    ) -> Result<Response<v1::TransactPutResponse>, Status> {
        let (message, accepted) = self.data(request)?;
        accepted.respond(transact_put::transact_put(&self.database, message, accepted.call()).await)
    }

    async fn transact_get(
        &self,
        request: Request<v1::TransactGetRequest>,
    ) -> Result<Response<v1::TransactGetResponse>, Status> {
        let (message, accepted) = self.data(request)?;
        accepted.respond(transact_get::transact_get(&self.database, message, accepted.call()).await)
    }
}

#[tonic::async_trait]
impl v1::tables_server::Tables for Services {
    async fn create_table(
        &self,
        request: Request<v1::CreateTableRequest>,
    ) -> Result<Response<v1::TableDescription>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(create_table::create_table(&self.database, message, accepted.call()).await)
    }

    async fn delete_table(
        &self,
        request: Request<v1::DeleteTableRequest>,
    ) -> Result<Response<v1::DeleteTableResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(
            delete_table::delete_table(&self.database, &self.backups, message, accepted.call())
                .await,
        )
    }

    async fn describe_table(
        &self,
        request: Request<v1::DescribeTableRequest>,
    ) -> Result<Response<v1::TableDescription>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted
            .respond(describe_table::describe_table(&self.database, message, accepted.call()).await)
    }

    async fn list_tables(
        &self,
        request: Request<v1::ListTablesRequest>,
    ) -> Result<Response<v1::ListTablesResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(list_tables::list_tables(&self.database, message, accepted.call()).await)
    }
}

#[tonic::async_trait]
impl v1::cluster_server::Cluster for Services {
    async fn status(
        &self,
        request: Request<v1::StatusRequest>,
    ) -> Result<Response<v1::StatusResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted
            .respond(status::status(&self.database, &self.backups, message, accepted.call()).await)
    }

    async fn top(
        &self,
        request: Request<v1::TopRequest>,
    ) -> Result<Response<v1::TopResponse>, Status> {
        let key = request.metadata().get(top::KEY_HEADER).cloned();
        let (message, accepted) = self.admin(request)?;
        accepted.respond(top::top(&self.database, message, key, accepted.call()).await)
    }

    async fn adopt_backup_store(
        &self,
        request: Request<v1::AdoptBackupStoreRequest>,
    ) -> Result<Response<v1::AdoptBackupStoreResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(
            backup_store::adopt(&self.database, &self.backups, message, accepted.call()).await,
        )
    }

    async fn advance_retention_clock(
        &self,
        request: Request<v1::AdvanceRetentionClockRequest>,
    ) -> Result<Response<v1::AdvanceRetentionClockResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        let advanced =
            backup_store::advance_clock(&self.database, &self.backups, message, accepted.call())
                .await;
        accepted.respond(advanced)
    }

    async fn set_backup_encryption(
        &self,
        request: Request<v1::SetBackupEncryptionRequest>,
    ) -> Result<Response<v1::SetBackupEncryptionResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(backup_keys::set(&self.database, message, accepted.call()).await)
    }

    async fn list_backup_keys(
        &self,
        request: Request<v1::ListBackupKeysRequest>,
    ) -> Result<Response<v1::ListBackupKeysResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(
            backup_keys::list(&self.database, &self.backups, message, accepted.call()).await,
        )
    }

    async fn list_backup_ends(
        &self,
        request: Request<v1::ListBackupEndsRequest>,
    ) -> Result<Response<v1::ListBackupEndsResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(
            backup_ends::list(&self.database, &self.backups, message, accepted.call()).await,
        )
    }

    async fn delete_backup_files(
        &self,
        request: Request<v1::DeleteBackupFilesRequest>,
    ) -> Result<Response<v1::DeleteBackupFilesResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(
            backup_keys::delete(&self.database, &self.backups, message, accepted.call()).await,
        )
    }

    async fn free_name(
        &self,
        request: Request<v1::FreeNameRequest>,
    ) -> Result<Response<v1::FreeNameResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(free_name::free_name(&self.database, message, accepted.call()).await)
    }

    async fn list_nodes(
        &self,
        request: Request<v1::ListNodesRequest>,
    ) -> Result<Response<v1::ListNodesResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(nodes::list_nodes(&self.database, message, accepted.call()).await)
    }

    async fn forget_node(
        &self,
        request: Request<v1::ForgetNodeRequest>,
    ) -> Result<Response<v1::ForgetNodeResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(nodes::forget_node(&self.database, message, accepted.call()).await)
    }

    async fn drain_node(
        &self,
        request: Request<v1::DrainNodeRequest>,
    ) -> Result<Response<v1::DrainNodeResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(nodes::drain_node(&self.database, message, accepted.call()).await)
    }

    async fn erase_deleted(
        &self,
        request: Request<v1::EraseDeletedRequest>,
    ) -> Result<Response<v1::EraseDeletedResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(nodes::erase_deleted(&self.database, message, accepted.call()).await)
    }

    async fn ok_to_stop(
        &self,
        request: Request<v1::OkToStopRequest>,
    ) -> Result<Response<v1::OkToStopResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(safety::ok_to_stop(&self.database, message, accepted.call()).await)
    }

    async fn release_hold(
        &self,
        request: Request<v1::ReleaseHoldRequest>,
    ) -> Result<Response<v1::ReleaseHoldResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(safety::release_hold(&self.database, message, accepted.call()).await)
    }

    async fn revoke_key(
        &self,
        request: Request<v1::RevokeKeyRequest>,
    ) -> Result<Response<v1::RevokeKeyResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(safety::revoke_key(&self.database, message, accepted.call()).await)
    }

    async fn move_replica(
        &self,
        request: Request<v1::MoveReplicaRequest>,
    ) -> Result<Response<v1::MoveReplicaResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(shards::move_replica(&self.database, message, accepted.call()).await)
    }

    async fn split_shard(
        &self,
        request: Request<v1::SplitShardRequest>,
    ) -> Result<Response<v1::SplitShardResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(shards::split_shard(&self.database, message, accepted.call()).await)
    }

    async fn recover_shard(
        &self,
        request: Request<v1::RecoverShardRequest>,
    ) -> Result<Response<v1::RecoverShardResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(shards::recover_shard(&self.database, message, accepted.call()).await)
    }

    async fn compare_survivors(
        &self,
        request: Request<v1::CompareSurvivorsRequest>,
    ) -> Result<Response<v1::CompareSurvivorsResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        let call = accepted.call();
        accepted
            .respond(shards::compare_survivors(&self.database, &self.backups, message, call).await)
    }

    async fn transaction(
        &self,
        request: Request<v1::TransactionRequest>,
    ) -> Result<Response<v1::TransactionResponse>, Status> {
        let (message, accepted) = self.admin(request)?;
        accepted.respond(transaction::transaction(&self.database, message, accepted.call()).await)
    }
}
