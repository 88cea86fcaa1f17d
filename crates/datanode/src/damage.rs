//! What the parts of a node share about damage in its state store.
//!
//! A replica is *damaged* while a hole overlaps its keys. The store needs a while to confirm a hole,
//! and a consistent read can't wait for that. So a replica whose read has failed is *suspect* at
//! once. Both avoid leading, but only a damaged one is reported and replaced.
//! A replica that a [check of its content](crate::content) has withdrawn counts as damaged too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use api::v1::FileChecks;
use locks::{Mutex, watch};
use model::ShardId;
use storage::meta::Mismatch;
use storage::state::{Finding, Soundness};
use tokio::sync::Notify;

use crate::operation::ShardResult;

/// See the [module](self). `node::holes` keeps it up to date.
#[derive(Default)]
pub(crate) struct Damage {
    /// What operators and the controller see.
    pub(crate) report: Mutex<FileChecks>,
    /// The replicas whose reads have failed since the last look.
    pub(crate) failed_reads: Mutex<BTreeSet<ShardId>>,
    /// Brings the next look forward.
    pub(crate) news: Notify,
    /// The replicas that are damaged or suspect.
    unsound: Mutex<BTreeSet<ShardId>>,
    /// Whether there are any, so that most writes need no lock.
    has_unsound: AtomicBool,
    /// What the store has last said.
    pub(crate) soundness: watch::Sender<Soundness>,
    /// Those of the started replicas. Only [`Self::set_mismatch`] changes them.
    pub(crate) mismatches: watch::Sender<BTreeMap<ShardId, Mismatch>>,
    /// Whether there are any, so that most reads need no lock.
    has_mismatches: AtomicBool,
    /// The checks of content with a verdict, and the mismatches that they have found.
    pub(crate) content_checks: AtomicU64,
    pub(crate) mismatches_found: AtomicU64,
}

impl Damage {
    /// Makes a replica suspect if this is the answer to a read that has failed in the store.
    pub(crate) fn note_read(&self, shard: ShardId, answer: &ShardResult) {
        if answer.as_ref().is_err_and(api::Error::is_unreadable) {
            self.failed_reads.lock().insert(shard);
            self.news.notify_one();
        }
    }

    pub(crate) fn mismatch(&self, shard: ShardId) -> Option<Mismatch> {
        self.has_mismatches.load(Ordering::Acquire).then_some(())?;
        self.mismatches.borrow().get(&shard).cloned()
    }

    pub(crate) fn is_withdrawn(&self, shard: ShardId) -> bool {
        self.mismatch(shard).is_some_and(|it| it.is_withdrawn)
    }

    pub(crate) fn set_mismatch(&self, shard: ShardId, mismatch: Option<Mismatch>) {
        if self.mismatch(shard) == mismatch {
            return;
        }
        self.mismatches.send_modify(|all| {
            all.remove(&shard);
            all.extend(mismatch.map(|it| (shard, it)));
            self.has_mismatches
                .store(!all.is_empty(), Ordering::Release);
        });
        self.news.notify_one();
    }

    pub(crate) fn is_unsound(&self, shard: ShardId) -> bool {
        self.has_unsound.load(Ordering::Relaxed) && self.unsound.lock().contains(&shard)
    }

    /// Returns whether that is a change.
    pub(crate) fn set_unsound(&self, shards: &BTreeSet<ShardId>) -> bool {
        self.has_unsound
            .store(!shards.is_empty(), Ordering::Relaxed);
        std::mem::replace(&mut *self.unsound.lock(), shards.clone()) != *shards
    }
}

/// The path of a finding's file below the data directory.
pub(crate) fn path(finding: &Finding) -> String {
    format!("store/{}", finding.file)
}

/// A finding in one line.
pub(crate) fn describe(finding: &Finding) -> String {
    format!("the file {} is damaged: {}", path(finding), finding.detail)
}
