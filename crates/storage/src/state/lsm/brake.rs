//! Stops a merge of tables before it takes the disk's last space.
//!
//! A merge writes its new tables before it removes the old ones. Their size is not known in
//! advance, because deletions cancel values. So a merge just begins, and a compaction filter checks
//! the free space as the values pass. The filter changes no value. It also lets waiting threads
//! have the core.

use std::io;
use std::panic::RefUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use fjall::compaction::filter::{
    CompactionFilter, CompactionFilterResult, Context, Factory, ItemAccessor, Verdict,
};
use stint::Stint;

/// A merge checks the free space whenever it has written this many bytes.
const CHECK_EVERY: usize = 256 << 10;

/// Measures the bytes that merges may still take.
pub(super) type Gauge = Arc<dyn Fn() -> u64 + Send + Sync + RefUnwindSafe>;

/// Clones stop the merges of the same store.
#[derive(Clone)]
pub(super) struct Brake {
    gauge: Gauge,
    is_closing: Arc<AtomicBool>,
}

impl Brake {
    pub(super) fn new(gauge: Gauge) -> Self {
        Self {
            gauge,
            is_closing: Arc::default(),
        }
    }

    /// The bytes that merges may still take.
    pub(super) fn room(&self) -> u64 {
        (self.gauge)()
    }

    /// Stops the running merge and all later ones.
    pub(super) fn close(&self) {
        self.is_closing.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_closing(&self) -> bool {
        self.is_closing.load(Ordering::Relaxed)
    }
}

impl Factory for Brake {
    fn name(&self) -> &'static str {
        "brake"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(Merge {
            brake: self.clone(),
            unchecked: CHECK_EVERY,
            stint: Stint::begin(),
        })
    }
}

struct Merge {
    brake: Brake,
    /// The bytes that have passed since the last check.
    unchecked: usize,
    stint: Stint,
}

impl CompactionFilter for Merge {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> CompactionFilterResult {
        self.stint.give_way();
        self.unchecked += item.key().len() + item.value()?.len();
        if self.unchecked >= CHECK_EVERY {
            self.unchecked = 0;
            if self.brake.is_closing() || self.brake.room() == 0 {
                let why = "a compaction would take the disk's last space";
                return Err(io::Error::new(io::ErrorKind::StorageFull, why).into());
            }
        }
        Ok(Verdict::Keep)
    }
}
