//! `Verify`: returns the content hash of a replica at a checkpoint.
//!
//! Each write updates the replica's hash. Before this call returns the hash, it
//! [checks the content](crate::content). So the hash also confirms the data on disk.
//! Caches could hide a bad block from that read, so the store first checks the replica's files.

use api::internal::{VerifyRequest, VerifyResponse};
use api::{Error, Reason};
use bytes::Bytes;
use environment::Priority;
use model::ShardId;
use storage::Fault;
use storage::keys;
use storage::snapshot::SnapshotError;
use storage::state::StoreError;
use tonic::Status;

use super::Service;
use crate::content::ContentChecks;
use crate::damage;

impl Service {
    pub(crate) fn content_checks(&self) -> ContentChecks {
        ContentChecks {
            links: self.links.clone(),
            store: self.store.clone(),
            workers: self.workers.clone(),
        }
    }

    pub(super) async fn verify_replica(
        &self,
        request: VerifyRequest,
    ) -> Result<VerifyResponse, Status> {
        let shard = ShardId::new(request.table, request.shard);
        let content = self.content_checks();
        if request.verify_id == 0 {
            return Ok(VerifyResponse {
                index: content.check_for_peer(shard).await.unwrap_or(0),
                ..VerifyResponse::default()
            });
        }
        let Some(checkpoint) = self.readers.checkpoint(shard, request.verify_id) else {
            return Ok(VerifyResponse::default());
        };
        self.check_files(shard).await?;
        let verified = match content.check(shard, Priority::Repair).await {
            Ok(verified) => verified,
            Err(SnapshotError::Store(error)) => return Err(unreadable(&error)),
            Err(error) => return Err(corrupt(error)),
        };
        if let Some(difference) = verified.difference() {
            return Err(corrupt(difference));
        }
        Ok(VerifyResponse {
            index: checkpoint.index,
            hash: Bytes::copy_from_slice(&checkpoint.hash.to_be_bytes()),
            items: verified.items,
        })
    }

    /// Fails if a file of the replica is damaged, unless only other replicas have holes in it.
    pub(super) async fn check_files(&self, shard: ShardId) -> Result<(), Status> {
        let store = self.store.clone();
        let checked = self
            .offload
            .run(move || store.check_files(&keys::shard(shard)))
            .await;
        let checked = checked.map_err(|error| Status::aborted(error.to_string()))?;
        let mut findings = checked.map_err(|error| unreadable(&error))?;
        findings.retain(|it| it.holes.is_empty() || it.has_hole_in(&keys::shard(shard)));
        if findings.is_empty() {
            return Ok(());
        }
        self.readers.board().damage.news.notify_one();
        let files: Vec<_> = findings.iter().map(damage::describe).collect();
        Err(Error::new(Reason::Corruption, files.join("; ")).into())
    }
}

fn unreadable(error: &StoreError) -> Status {
    match error.fault() {
        Fault::Damage => corrupt(error),
        Fault::Shortage | Fault::Refused => Status::aborted(error.to_string()),
    }
}

fn corrupt(detail: impl std::fmt::Display) -> Status {
    Error::new(
        Reason::Corruption,
        format!("the replica's data is damaged: {detail}"),
    )
    .into()
}
