//! The gRPC services. They translate between protobuf messages and the [`Database`]: one file per
//! call, or per group of small calls. [`call`] contains what all calls share.

pub(crate) mod batch_get;
pub(crate) mod batch_put;
pub(crate) mod call;
pub(crate) mod create_table;
pub(crate) mod delete;
pub(crate) mod delete_table;
pub(crate) mod describe_table;
mod dynamodb;
pub(crate) mod get;
mod ids;
pub(crate) mod list_tables;
mod nodes;
mod operate;
mod plain;
pub(crate) mod put;
mod quarantined;
pub(crate) mod scan;
pub(crate) mod server;
pub(crate) mod shards;
pub(crate) mod status;
pub(crate) mod transact_get;
pub(crate) mod transact_put;

use std::sync::Arc;

use api::v1;
use environment::Held;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use crate::database::Database;
use crate::dynamodb::Service;

#[derive(Clone)]
pub(crate) struct Services {
    pub(crate) database: Arc<Database>,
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
            request.into_inner(),
        );
        Ok(Response::new(results))
    }

    async fn get(
        &self,
        request: Request<v1::GetRequest>,
    ) -> Result<Response<v1::GetResponse>, Status> {
        call::data(request, |message, call| {
            get::get(&self.database, message, call)
        })
        .await
    }

    async fn put(
        &self,
        request: Request<v1::PutRequest>,
    ) -> Result<Response<v1::PutResponse>, Status> {
        call::data(request, |message, call| {
            put::put(&self.database, message, call)
        })
        .await
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteRequest>,
    ) -> Result<Response<v1::DeleteResponse>, Status> {
        call::data(request, |message, call| {
            delete::delete(&self.database, message, call)
        })
        .await
    }

    async fn batch_get(
        &self,
        request: Request<v1::BatchGetRequest>,
    ) -> Result<Response<v1::BatchGetResponse>, Status> {
        call::data(request, |message, call| {
            batch_get::batch_get(&self.database, message, call)
        })
        .await
    }

    async fn batch_put(
        &self,
        request: Request<v1::BatchPutRequest>,
    ) -> Result<Response<v1::BatchPutResponse>, Status> {
        call::data(request, |message, call| {
            batch_put::batch_put(&self.database, message, call)
        })
        .await
    }

    async fn scan(
        &self,
        request: Request<v1::ScanRequest>,
    ) -> Result<Response<v1::ScanResponse>, Status> {
        call::data(request, |message, call| {
            scan::scan(&self.database, message, call)
        })
        .await
    }

    async fn dynamodb(
        &self,
        request: Request<v1::DynamodbRequest>,
    ) -> Result<Response<v1::DynamodbResponse>, Status> {
        call::data(request, |message, call| {
            dynamodb::dynamodb(&self.dynamodb, message, call)
        })
        .await
    }

    async fn transact_put(
        &self,
        request: Request<v1::TransactPutRequest>,
    ) -> Result<Response<v1::TransactPutResponse>, Status> {
        call::data(request, |message, call| {
            transact_put::transact_put(&self.database, message, call)
        })
        .await
    }

    async fn transact_get(
        &self,
        request: Request<v1::TransactGetRequest>,
    ) -> Result<Response<v1::TransactGetResponse>, Status> {
        call::data(request, |message, call| {
            transact_get::transact_get(&self.database, message, call)
        })
        .await
    }
}

#[tonic::async_trait]
impl v1::tables_server::Tables for Services {
    async fn create_table(
        &self,
        request: Request<v1::CreateTableRequest>,
    ) -> Result<Response<v1::TableDescription>, Status> {
        call::admin(request, |message, call| {
            create_table::create_table(&self.database, message, call)
        })
        .await
    }

    async fn delete_table(
        &self,
        request: Request<v1::DeleteTableRequest>,
    ) -> Result<Response<v1::DeleteTableResponse>, Status> {
        call::admin(request, |message, call| {
            delete_table::delete_table(&self.database, message, call)
        })
        .await
    }

    async fn describe_table(
        &self,
        request: Request<v1::DescribeTableRequest>,
    ) -> Result<Response<v1::TableDescription>, Status> {
        call::admin(request, |message, call| {
            describe_table::describe_table(&self.database, message, call)
        })
        .await
    }

    async fn list_tables(
        &self,
        request: Request<v1::ListTablesRequest>,
    ) -> Result<Response<v1::ListTablesResponse>, Status> {
        call::admin(request, |message, call| {
            list_tables::list_tables(&self.database, message, call)
        })
        .await
    }
}

#[tonic::async_trait]
impl v1::cluster_server::Cluster for Services {
    async fn status(
        &self,
        request: Request<v1::StatusRequest>,
    ) -> Result<Response<v1::StatusResponse>, Status> {
        call::admin(request, |message, call| {
            status::status(&self.database, message, call)
        })
        .await
    }

    async fn list_nodes(
        &self,
        request: Request<v1::ListNodesRequest>,
    ) -> Result<Response<v1::ListNodesResponse>, Status> {
        call::admin(request, |message, call| {
            nodes::list_nodes(&self.database, message, call)
        })
        .await
    }

    async fn forget_node(
        &self,
        request: Request<v1::ForgetNodeRequest>,
    ) -> Result<Response<v1::ForgetNodeResponse>, Status> {
        call::admin(request, |message, call| {
            nodes::forget_node(&self.database, message, call)
        })
        .await
    }

    async fn drain_node(
        &self,
        request: Request<v1::DrainNodeRequest>,
    ) -> Result<Response<v1::DrainNodeResponse>, Status> {
        call::admin(request, |message, call| {
            nodes::drain_node(&self.database, message, call)
        })
        .await
    }

    async fn move_replica(
        &self,
        request: Request<v1::MoveReplicaRequest>,
    ) -> Result<Response<v1::MoveReplicaResponse>, Status> {
        call::admin(request, |message, call| {
            shards::move_replica(&self.database, message, call)
        })
        .await
    }

    async fn recover_shard(
        &self,
        request: Request<v1::RecoverShardRequest>,
    ) -> Result<Response<v1::RecoverShardResponse>, Status> {
        call::admin(request, |message, call| {
            shards::recover_shard(&self.database, message, call)
        })
        .await
    }

    async fn list_quarantined(
        &self,
        request: Request<v1::ListQuarantinedRequest>,
    ) -> Result<Response<v1::ListQuarantinedResponse>, Status> {
        call::admin(request, |message, call| {
            quarantined::list_quarantined(&self.database, message, call)
        })
        .await
    }

    async fn drop_quarantined(
        &self,
        request: Request<v1::DropQuarantinedRequest>,
    ) -> Result<Response<v1::DropQuarantinedResponse>, Status> {
        call::admin(request, |message, call| {
            quarantined::drop_quarantined(&self.database, message, call)
        })
        .await
    }

    async fn keep_quarantined(
        &self,
        request: Request<v1::KeepQuarantinedRequest>,
    ) -> Result<Response<v1::TableDescription>, Status> {
        call::admin(request, |message, call| {
            quarantined::keep_quarantined(&self.database, message, call)
        })
        .await
    }
}
