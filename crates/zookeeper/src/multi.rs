//! Writes. Every write is sent as a `multi`, even a single operation.

use coordination::{CreateMode, Error, MultiOp, MultiOpResult, Stat};
use zookeeper_client as zk;

use crate::errors;

pub(super) async fn multi(
    client: &zk::Client,
    acl: &[zk::Acl],
    operations: &[MultiOp],
) -> Result<Vec<MultiOpResult>, Error> {
    let mut writer = client.new_multi_writer();
    for (index, operation) in operations.iter().enumerate() {
        add(&mut writer, acl, operation)
            .map_err(|error| errors::of_operation(&error, operation.path(), Some(index)))?;
    }
    match writer.commit().await {
        Ok(results) => Ok(results.into_iter().map(outcome).collect()),
        Err(zk::MultiWriteError::OperationFailed { index, source }) => {
            let path = operations.get(index).map_or("", MultiOp::path);
            Err(errors::of_operation(&source, path, Some(index)))
        }
        Err(zk::MultiWriteError::RequestFailed { source }) => {
            Err(errors::of_operation(&source, "", None))
        }
    }
}

fn add(
    writer: &mut zk::MultiWriter<'_>,
    acl: &[zk::Acl],
    operation: &MultiOp,
) -> Result<(), zk::Error> {
    match operation {
        MultiOp::Create { path, data, mode } => {
            let options = create_mode(*mode).with_acls(zk::Acls::new(acl));
            writer.add_create(path, data, &options)
        }
        // The client also treats −1 as "any version".
        MultiOp::Set {
            path,
            data,
            version,
        } => writer.add_set_data(path, data, Some(*version)),
        MultiOp::Delete { path, version } => writer.add_delete(path, Some(*version)),
        MultiOp::Check { path, version } => writer.add_check_version(path, *version),
    }
}

fn create_mode(mode: CreateMode) -> zk::CreateMode {
    match mode {
        CreateMode::Persistent => zk::CreateMode::Persistent,
        CreateMode::Ephemeral => zk::CreateMode::Ephemeral,
        CreateMode::PersistentSequential => zk::CreateMode::PersistentSequential,
        CreateMode::EphemeralSequential => zk::CreateMode::EphemeralSequential,
    }
}

fn outcome(result: zk::MultiWriteResult) -> MultiOpResult {
    match result {
        // The stat is ignored, because up to ZooKeeper 3.8.1 it is garbage (ZOOKEEPER-4026).
        zk::MultiWriteResult::Create { path, .. } => MultiOpResult::Created { path },
        zk::MultiWriteResult::SetData { stat: new } => MultiOpResult::Set(stat(&new)),
        zk::MultiWriteResult::Delete => MultiOpResult::Deleted,
        // The enum is non-exhaustive. Of the operations sent, only the check remains.
        _ => MultiOpResult::Checked,
    }
}

/// Converts the part of ZooKeeper's stat that every store has.
pub(super) fn stat(stat: &zk::Stat) -> Stat {
    Stat {
        version: stat.version,
        created_zxid: stat.czxid,
        modified_zxid: stat.mzxid,
        ephemeral_owner: stat.ephemeral_owner,
    }
}
