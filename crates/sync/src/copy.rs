//! The scans: one copies the source, and in a repair another one prunes the target.
//!
//! No round runs meanwhile. So each item that a scan has seen too early is corrected afterwards.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use crate::Error;
use crate::keys::Key;
use crate::shared::{Job, joined};
use crate::state::{Stage, Store, Writes};

/// A page fills many batches, so a few segments keep the writer busy. A kill repeats a page of each.
const SEGMENTS: u32 = 8;

/// How far a parallel scan has come.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Scan {
    segments: u32,
    /// The unfinished segments, each with the key after which it continues.
    open: BTreeMap<u32, Option<Key>>,
    pub(crate) items: u64,
}

impl Default for Scan {
    fn default() -> Self {
        Self {
            segments: SEGMENTS,
            open: (0..SEGMENTS).map(|segment| (segment, None)).collect(),
            items: 0,
        }
    }
}

/// Finishes the scans that the table still needs.
pub(crate) async fn run(job: &Arc<Job>, store: &mut Store) -> Result<(), Error> {
    while store.state.stage < Stage::Completing {
        job.pair.lease.set_whole(false).await?;
        store.begin_writes(Writes::Scan)?;
        scan(job, store).await?;
        store.end_writes(&job.writer)?;
        let state = &mut store.state;
        if state.stage == Stage::Copying && state.must_prune && !mutant!(SyncSkipsPruning) {
            state.stage = Stage::Pruning;
            state.scan = Scan::default();
        } else {
            state.stage = Stage::Completing;
        }
        store.save()?;
        job.publish(&store.state);
    }
    Ok(())
}

async fn scan(job: &Arc<Job>, store: &mut Store) -> Result<(), Error> {
    let (stage, segments) = (store.state.stage, store.state.scan.segments);
    let page = |segment: u32, after: Option<Key>| {
        let job = Arc::clone(job);
        async move {
            let done = match stage {
                Stage::Pruning => prune_page(&job, segment, segments, after.as_ref()).await,
                _ => copy_page(&job, segment, segments, after.as_ref()).await,
            };
            done.map(|(items, next)| (segment, items, next))
        }
    };
    let mut pages = JoinSet::new();
    for (&segment, after) in &store.state.scan.open {
        pages.spawn(page(segment, after.clone()));
    }
    while let Some(first) = pages.join_next().await {
        // One save serves all finished pages, so a slow disk does not slow the copy.
        let mut results = vec![first];
        results.extend(std::iter::from_fn(|| pages.try_join_next()));
        store.note_outcomes(&job.writer)?;
        for result in results {
            let (segment, items, next) = joined(result)?;
            let scan = &mut store.state.scan;
            scan.items += items as u64;
            if next.is_some() {
                pages.spawn(page(segment, next.clone()));
                scan.open.insert(segment, next);
            } else {
                scan.open.remove(&segment);
            }
        }
        store.save()?;
        job.publish(&store.state);
    }
    Ok(())
}

/// Returns the number of the page's items, and where the segment continues.
async fn copy_page(
    job: &Job,
    segment: u32,
    segments: u32,
    after: Option<&Key>,
) -> Result<(usize, Option<Key>), Error> {
    let mut page = job.source_items.scan(segment, segments, after).await?;
    let items = page.items.len();
    let mut writes = Vec::with_capacity(items);
    for item in mem::take(&mut page.items) {
        writes.push((job.pair.schema.key(&item)?, Some(item)));
    }
    job.writer.write(writes).await?;
    Ok((items, page.next.take()))
}

/// Deletes the items of a page of the target that the source lacks.
async fn prune_page(
    job: &Job,
    segment: u32,
    segments: u32,
    after: Option<&Key>,
) -> Result<(usize, Option<Key>), Error> {
    let mut page = job.target_items.scan_keys(segment, segments, after).await?;
    let items = page.items.len();
    let mut keys = Vec::with_capacity(items);
    for item in mem::take(&mut page.items) {
        keys.push(job.pair.schema.key(&item)?);
    }
    let mut deletes = Vec::new();
    while !keys.is_empty() {
        let mut found = job.source_items.get(&mut keys).await?;
        deletes.extend(found.items.extract_if(.., |(_, item)| item.is_none()));
    }
    job.writer.write(deletes).await?;
    Ok((items, page.next.take()))
}
