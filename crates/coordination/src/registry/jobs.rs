//! The records of exports and imports.
//!
//! Each new job also writes the parent `/jobs`. So its creator knows all other jobs, and can
//! enforce limits and recognise a repeated request.

use std::collections::BTreeMap;

use bytes::Bytes;
use model::job::{Job, JobId};
use tracing::warn;

use super::Error;
use super::attempts::Attempts;
use super::reading::Versioned;
use crate::records::{Record as _, decode_at};
use crate::tree::Node;
use crate::{ANY_VERSION, Coordination, CreateMode, MultiOp, path};

/// All jobs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Jobs {
    /// Oldest first, without the records that can't be read.
    pub entries: BTreeMap<JobId, Job>,
    /// The version of the parent, which the first job creates.
    version: Option<i32>,
}

/// Reads all jobs.
pub async fn read_jobs(store: &dyn Coordination) -> Result<Jobs, Error> {
    let parent = Node::Jobs.path();
    let Some(znode) = store.get(&parent).await? else {
        return Ok(Jobs::default());
    };
    let names = store.children(&parent).await?.unwrap_or_default();
    let ids = names.iter().filter_map(|name| name.parse().ok());
    let nodes: Vec<_> = ids.map(Node::Job).collect();
    let paths: Vec<_> = nodes.iter().map(Node::path).collect();
    let mut entries = BTreeMap::new();
    for (node, znode) in nodes.iter().zip(store.get_all(&paths).await?) {
        match znode.map(|it| decode_at::<Job>(node, &it.data)) {
            Some(Ok(job)) => drop(entries.insert(job.id, job)),
            Some(Err(error)) => warn!(%error, "an export or an import is left out"),
            None => {}
        }
    }
    let version = Some(znode.stat.version);
    Ok(Jobs { entries, version })
}

/// Reads one job.
pub async fn read_job(
    store: &dyn Coordination,
    id: JobId,
) -> Result<Option<Versioned<Job>>, Error> {
    let node = Node::Job(id);
    let Some(znode) = store.get(&node.path()).await? else {
        return Ok(None);
    };
    Ok(Some(Versioned {
        value: decode_at(&node, &znode.data)?,
        version: znode.stat.version,
    }))
}

/// Records a job. Returns false if another job was created since `known` was read.
pub async fn create_job(store: &dyn Coordination, known: &Jobs, job: &Job) -> Result<bool, Error> {
    let (parent, path) = (Node::Jobs.path(), Node::Job(job.id).path());
    let operations = vec![
        match known.version {
            Some(version) => MultiOp::set(&parent, Bytes::new(), version),
            None => MultiOp::create(&parent, Bytes::new(), CreateMode::Persistent),
        },
        MultiOp::create(&path, job.encode(), CreateMode::Persistent),
    ];
    let mut attempts = Attempts::new();
    loop {
        let Err(error) = store.multi(operations.clone()).await else {
            return Ok(true);
        };
        attempts.look(store, error).await?;
        // The parent comes first: once it has changed, no late attempt can create the job.
        let now = store.get(&parent).await.map_err(|it| attempts.honest(it))?;
        if now.map(|it| it.stat.version) != known.version {
            let created = store.get(&path).await.map_err(|it| attempts.honest(it))?;
            return Ok(created.is_some());
        }
    }
}

/// Applies `edit` to a job that is running, and returns the job as it then is. `edit` may get its
/// own result again.
pub async fn change_job(
    store: &dyn Coordination,
    id: JobId,
    edit: impl Fn(&mut Job),
) -> Result<Option<Job>, Error> {
    let (node, mut attempts) = (Node::Job(id).path(), Attempts::new());
    store.sync(path::ROOT).await?;
    loop {
        let read = read_job(store, id).await;
        let Some(before) = read.map_err(|error| attempts.honest_read(error))? else {
            return Ok(None);
        };
        let mut job = before.value.clone();
        if job.is_running() {
            edit(&mut job);
        }
        if job == before.value {
            return Ok(Some(job));
        }
        match store.set(&node, job.encode(), before.version).await {
            Ok(_) => return Ok(Some(job)),
            Err(error) => attempts.look(store, error).await?,
        }
    }
}

/// Removes a job that has ended. Its record no longer changes, and its id is not used again.
pub async fn remove_job(store: &dyn Coordination, id: JobId) -> Result<(), Error> {
    match store.delete(&Node::Job(id).path(), ANY_VERSION).await {
        Ok(()) | Err(crate::Error::NoNode { .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
