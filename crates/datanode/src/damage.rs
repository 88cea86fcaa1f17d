//! What the parts of a node share about damage in its state store.
//!
//! A replica is *damaged* while a hole overlaps its keys. The store needs a while to confirm a hole,
//! and a consistent read can't wait for that. So a replica whose read has failed is *suspect* at
//! once. Both avoid leading, but only a damaged one is reported and replaced.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use api::v1::FileChecks;
use model::ShardId;
use parking_lot::Mutex;
use storage::state::Finding;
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
}

impl Damage {
    /// Makes a replica suspect if this is the answer to a read that has failed in the store.
    pub(crate) fn note_read(&self, shard: ShardId, answer: &ShardResult) {
        if answer.as_ref().is_err_and(api::Error::is_unreadable) {
            self.failed_reads.lock().insert(shard);
            self.news.notify_one();
        }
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
