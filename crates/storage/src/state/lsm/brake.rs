//! Paces a flush or a merge as its values pass, and stops it if necessary.
//!
//! It yields the core to waiting threads. It syncs the [new tables](super::new_tables) in small
//! parts, and waits for each. So the disk has at most one part to write before a sync of the log.
//!
//! A merge writes its new tables before it removes the old ones. Their size is not known in
//! advance, because deletions cancel values. So a merge just begins, and is stopped before it takes
//! the disk's last space. The tree calls the brake as a compaction filter, which changes no value.

use std::io;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock, Weak};

use lsm_tree::AbstractTree as _;
use lsm_tree::compaction::filter::{CompactionFilter, Context, Factory, ItemAccessor, Verdict};
use stint::Stint;

use super::Shared;

/// The brake acts whenever this many bytes have passed.
const CHECK_EVERY: usize = 256 << 10;

/// Why a flush or a merge was stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Stop {
    #[error("a compaction would take the disk's last space")]
    NoRoom,
    #[error("the store closes, has failed, or removes tables")]
    Interrupted,
}

impl Stop {
    pub(super) fn of(error: &io::Error) -> Option<Self> {
        error.get_ref()?.downcast_ref().copied()
    }
}

pub(super) struct Brake {
    shared: Weak<Shared>,
    is_merge: bool,
    /// The bytes that have passed since the last check.
    unchecked: usize,
    stint: Stint,
}

impl Brake {
    pub(super) fn of_flush(shared: &Arc<Shared>) -> Self {
        Self::new(Arc::downgrade(shared), false)
    }

    fn new(shared: Weak<Shared>, is_merge: bool) -> Self {
        Self {
            shared,
            is_merge,
            unchecked: CHECK_EVERY,
            stint: Stint::begin(),
        }
    }

    pub(super) fn pass(&mut self, bytes: usize) -> io::Result<()> {
        self.stint.give_way();
        self.unchecked += bytes;
        if self.unchecked < CHECK_EVERY {
            return Ok(());
        }
        self.check()
    }

    /// After a failure, the manifest on disk may be newer than the tree's, and must not be replaced.
    pub(super) fn check(&mut self) -> io::Result<()> {
        self.unchecked = 0;
        let shared = self.shared.upgrade();
        let Some(shared) = shared.filter(|it| !it.is_over()) else {
            return Err(io::Error::other(Stop::Interrupted));
        };
        if self.is_merge && shared.interruptions.load(Relaxed) > 0 {
            return Err(io::Error::other(Stop::Interrupted));
        }
        if self.is_merge && shared.room() == 0 {
            return Err(io::Error::other(Stop::NoRoom));
        }
        shared
            .new_tables
            .lock()
            .sync(shared.tree.next_table_id())
            .map(drop)
    }
}

impl CompactionFilter for Brake {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> lsm_tree::Result<Verdict> {
        self.pass(item.key().len() + item.value()?.len())?;
        Ok(Verdict::Keep)
    }
}

/// Gives each merge its brake. The tree needs this before the store exists.
#[derive(Default)]
pub(super) struct Brakes(pub(super) AssertUnwindSafe<OnceLock<Weak<Shared>>>);

impl Factory for Brakes {
    fn name(&self) -> &'static str {
        "brake"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(Brake::new(self.0.get().cloned().unwrap_or_default(), true))
    }
}
