//! A cache of the item metadata that writes need.
//!
//! Applying a put needs the version of the old item (for the condition), its timestamp, and its
//! contribution to the shard's counters. It does not need the value or the tree that stores it:
//! about 40 bytes are enough. The cache keeps these for recently written items. So a put to one of
//! 100,000 items does not search a tree.
//!
//! | item | cached |
//! |---|---|
//! | an item with a value and without an intent | when it is written; all changes go through one function |
//! | the same item | until it is replaced by anything else |
//! | items that were only looked up, absent keys, items with intents, new items of bulk work | never |
//! | items of a table whose writes read the old item anyway, as for an index | never |
//!
//! The state machines of one applier share the cache. An entry is visible only to the state machine
//! that wrote it, and no longer after its state was replaced by a snapshot. This works because each
//! **life** of a state machine has a number that is part of the cache key. So the invariant of the
//! [state machine](super) holds: the cache's content follows from the log since the life began, and
//! whether an entry is cached never affects the results.
//!
//! # Caveats
//!
//! * A key is represented by 128 bits of a hash with a secret of the process: the SipHash of the key,
//!   and that of the key with one more byte. So clients can't choose keys that collide. Among 2^17
//!   keys, a random collision has a probability of 2^-95.
//! * If a batch could not be written, the cache still contains its changes. That is harmless,
//!   because the state machine applies nothing more in that life.

use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::sync::Arc;

use locks::{Mutex, MutexGuard};
use model::{Item, Lsn, Timestamp, TransactionId};
use quick_cache::unsync::{Cache, DefaultLifecycle};
use quick_cache::{DefaultHashBuilder, OptionsBuilder, UnitWeighter};
use storage::keys;
use storage::meta::{ContentHash, ItemCount};

/// The capacity of a cache that the state machines of an applier share. An entry takes about 80
/// bytes, so the cache takes 10 MiB per worker of a node.
const ITEMS_OF_AN_APPLIER: usize = 1 << 17;
/// The capacity of a cache that is not shared. It is so small that tests also cover misses.
const ITEMS_OF_ONE: usize = 8;

/// The metadata of the content of a key, as needed by a write that replaces it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Old {
    /// The version that readers see. `None` for the placeholder of a prepared transaction.
    pub(super) version: Option<Lsn>,
    pub(super) timestamp: Timestamp,
    /// The transaction that is prepared on the item.
    pub(super) prepared: Option<TransactionId>,
    pub(super) count: ItemCount,
}

impl Old {
    /// The metadata of an encoded item under a stored key.
    pub(super) fn of(at: &[u8], item: &Item, encoded: &[u8]) -> Self {
        Self {
            version: item.value.as_ref().map(|_| item.lsn),
            timestamp: item.timestamp,
            prepared: item.intent.as_ref().map(|intent| intent.transaction),
            count: ItemCount::of(keys::item_part(at), encoded),
        }
    }
}

impl AsRef<Self> for Old {
    fn as_ref(&self) -> &Self {
        self
    }
}

/// An [`Old`] with a version and without a prepared transaction, packed into 40 bytes.
#[derive(Clone, Copy)]
#[repr(Rust, packed(8))]
struct Summary {
    lsn: Lsn,
    timestamp: Timestamp,
    bytes: u64,
    content: ContentHash,
}

impl Summary {
    fn of(old: Old) -> Option<Self> {
        let lsn = old.version.filter(|_| old.prepared.is_none())?;
        Some(Self {
            lsn,
            timestamp: old.timestamp,
            bytes: old.count.bytes,
            content: old.count.content,
        })
    }

    fn old(self) -> Old {
        Old {
            version: Some(self.lsn),
            timestamp: self.timestamp,
            prepared: None,
            count: ItemCount {
                bytes: self.bytes,
                content: self.content,
            },
        }
    }
}

/// Identifies an item in one life of a state machine.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct SummaryId(u64, u64);

type Kept = Cache<SummaryId, Summary>;

/// The cache of the state machines of one applier. See the [module](self).
#[derive(Clone)]
pub struct Summaries(Arc<Mutex<Shared>>);

struct Shared {
    kept: Kept,
    secret: RandomState,
    lives: u64,
}

impl Default for Summaries {
    fn default() -> Self {
        Self::with_capacity(ITEMS_OF_AN_APPLIER)
    }
}

impl Summaries {
    /// Creates a cache for a single state machine.
    pub(super) fn of_one() -> Self {
        Self::with_capacity(ITEMS_OF_ONE)
    }

    fn with_capacity(items: usize) -> Self {
        Self(Arc::new(Mutex::new(Shared {
            kept: cache(items),
            secret: RandomState::new(),
            lives: 0,
        })))
    }

    /// Starts a new life.
    pub(super) fn begin_life(&self) -> Life {
        let mut shared = self.0.lock();
        shared.lives += 1;
        Life {
            summaries: self.clone(),
            number: shared.lives,
        }
    }
}

fn cache(items: usize) -> Kept {
    let options = OptionsBuilder::new()
        .estimated_items_capacity(items)
        .weight_capacity(items as u64)
        // Evicted entries are not tracked, because that would take half as much memory again.
        .ghost_allocation(0.0)
        .build();
    match options {
        Ok(options) => Cache::with_options(
            options,
            UnitWeighter,
            DefaultHashBuilder::default(),
            DefaultLifecycle::default(),
        ),
        // This can't happen, because both capacities are set.
        Err(_) => Cache::new(items),
    }
}

/// The part of the cache that belongs to one state machine.
pub(super) struct Life {
    summaries: Summaries,
    number: u64,
}

impl Life {
    /// Starts another life, in which nothing is cached.
    pub(super) fn begin_anew(&mut self) {
        *self = self.summaries.begin_life();
    }

    /// Changes how many items the cache holds, and returns the previous number.
    #[cfg(test)]
    pub(super) fn resize(&self, items: u64) -> u64 {
        let kept = &mut self.summaries.0.lock().kept;
        let before = kept.capacity();
        kept.set_capacity(items);
        before
    }

    /// Locks the cache while a group of entries is applied.
    pub(super) fn lock(&self) -> Known<'_> {
        Known {
            shared: self.summaries.0.lock(),
            life: self.number,
        }
    }
}

/// The locked cache, as seen by one state machine.
pub(super) struct Known<'a> {
    shared: MutexGuard<'a, Shared>,
    life: u64,
}

impl Known<'_> {
    /// The id of a stored key. Both halves share one pass over the key.
    pub(super) fn id(&self, at: &[u8]) -> SummaryId {
        let mut hasher = self.shared.secret.build_hasher();
        hasher.write_u64(self.life);
        hasher.write(at);
        let first = hasher.finish();
        hasher.write_u8(0);
        SummaryId(first, hasher.finish())
    }

    /// The metadata of a key's content, if it is cached.
    pub(super) fn get(&self, id: SummaryId) -> Option<Old> {
        self.shared.kept.get(&id).copied().map(Summary::old)
    }

    /// Records the new content of a key, or `None` if it was deleted.
    pub(super) fn replace(&mut self, id: SummaryId, new: Option<Old>) {
        match new.and_then(Summary::of) {
            Some(summary) => self.shared.kept.insert(id, summary),
            None => {
                self.shared.kept.remove(&id);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn old(number: u64) -> Old {
        Old {
            version: Some(Lsn(number)),
            timestamp: Timestamp(number + 1),
            prepared: None,
            count: ItemCount {
                bytes: number + 2,
                content: ContentHash(u128::from(number) << 70),
            },
        }
    }

    #[test]
    fn what_was_written_is_known_until_something_else_is_there() {
        let life = Summaries::of_one().begin_life();
        let mut known = life.lock();
        let id = known.id(b"key");
        assert_eq!(known.get(id), None);
        known.replace(id, Some(old(1)));
        known.replace(id, Some(old(2)));
        assert_eq!(known.get(id), Some(old(2)));
        let others = [
            None,
            Some(Old {
                version: None,
                ..old(3)
            }),
            Some(Old {
                prepared: Some(TransactionId(7)),
                ..old(3)
            }),
        ];
        for other in others {
            known.replace(id, Some(old(2)));
            known.replace(id, other);
            assert_eq!(known.get(id), None, "{other:?}");
        }
    }

    #[test]
    fn a_life_knows_nothing_of_another() {
        let summaries = Summaries::default();
        let (mut one, other) = (summaries.begin_life(), summaries.begin_life());
        let get = |life: &Life| {
            let known = life.lock();
            known.get(known.id(b"key"))
        };
        let id = one.lock().id(b"key");
        assert_ne!(id.0, id.1);
        one.lock().replace(id, Some(old(1)));
        assert_eq!(get(&other), None);
        assert_eq!(get(&one), Some(old(1)));
        one.begin_anew();
        assert_eq!(get(&one), None);
    }

    #[test]
    fn no_more_is_kept_than_was_allowed() {
        let summaries = Summaries::with_capacity(100);
        let life = summaries.begin_life();
        let mut known = life.lock();
        let ids: Vec<_> = (0..10_000u64)
            .map(|it| known.id(&it.to_be_bytes()))
            .collect();
        for (number, id) in (0..).zip(&ids) {
            known.replace(*id, Some(old(number)));
        }
        let kept = ids.iter().filter(|id| known.get(**id).is_some());
        assert!((50..=100).contains(&kept.count()));
        assert!(size_of::<(SummaryId, Summary)>() <= 56);
    }
}
