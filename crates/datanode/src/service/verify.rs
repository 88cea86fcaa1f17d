//! `Verify`: returns the content hash of a replica at a checkpoint.
//!
//! Each write updates the replica's hash. Before this call returns the hash, it reads and hashes
//! all stored data again and compares the result. So the hash also confirms the data on disk.

use api::internal::{VerifyRequest, VerifyResponse};
use api::{Error, Reason};
use bytes::Bytes;
use model::ShardId;
use storage::snapshot::verify_shard;
use tonic::Status;

use super::Service;

impl Service {
    pub(super) async fn verify_replica(
        &self,
        request: VerifyRequest,
    ) -> Result<VerifyResponse, Status> {
        let shard = ShardId::new(request.table, request.shard);
        let Some(checkpoint) = self.readers.checkpoint(shard, request.verify_id) else {
            return Ok(VerifyResponse::default());
        };
        let store = self.store.clone();
        let verify = move || verify_shard(store.view(), shard);
        let verified = self.offload.run(verify).await;
        let verified = match verified {
            Ok(Ok(verified)) => verified,
            Ok(Err(error)) => return Err(corrupt(error)),
            Err(error) => return Err(Status::aborted(error.to_string())),
        };
        if !verified.agrees() {
            return Err(corrupt(
                "the stored data differs from the data that was applied",
            ));
        }
        Ok(VerifyResponse {
            index: checkpoint.index,
            hash: Bytes::copy_from_slice(&checkpoint.hash.to_be_bytes()),
            items: verified.items,
        })
    }
}

fn corrupt(detail: impl std::fmt::Display) -> Status {
    Error::new(
        Reason::Corruption,
        format!("the replica's data is damaged: {detail}"),
    )
    .into()
}
