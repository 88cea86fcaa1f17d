//! Searches in a shard of a vector index.
//!
//! A replica keeps a short *code* of each vector in memory. A search scans the codes, and ranks the
//! best candidates by their entries from the store. The codes are a cache: without them, a search
//! reads all entries.
//!
//! The state machine never touches the codes, so it never waits for a search. It only notes which
//! keys it has changed. A search has three stages:
//!
//! | stage | what happens | module |
//! |---|---|---|
//! | [`StateMachine::search_ticket`] | names the writes that the search must show | `changes` |
//! | [`Searcher::prepare`] | builds the codes, or reads the changed entries again | `prepare` |
//! | [`Searching::step`] | finds the nearest entries | `rank`, `bounds` |
//!
//! The last two read from disk. They work in short steps, so that the caller can share its threads.

mod bounds;
mod changes;
mod memory;
mod prepare;
mod rank;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use items::{EncodedItem, KeyAttribute, View};
use locks::{Mutex, RwLock};
use model::{Distance, Item, Search, ShardId};
use storage::keys::{self, KeyRange};
use storage::snapshot::current_generation;
use storage::state::{Scan, StateStore};
use vectors::Codes;

use self::changes::Changes;
pub use self::changes::Ticket;
pub(crate) use self::changes::Watch;
pub use self::memory::CodeMemory;
use self::memory::Reservation;
use self::prepare::Preparation;
pub use self::rank::Searching;
use crate::StateMachine;
use crate::error::{ReadError, damaged};

/// A step ends after this many entries or bytes, which take a few milliseconds.
const STEP_ENTRIES: usize = 512;
const STEP_BYTES: usize = 1 << 20;

/// Searches one generation of a replica, and owns its codes.
pub struct Searcher {
    store: Arc<dyn StateStore>,
    shard: ShardId,
    generation: u32,
    entries: KeyRange,
    changes: Arc<Changes>,
    memory: Arc<CodeMemory>,
    /// Lock it before `coded`.
    preparation: Mutex<Preparation>,
    coded: RwLock<Option<Coded>>,
    /// The codes show the writes of all tickets with a lower number.
    prepared: AtomicU64,
    lacks_room: AtomicBool,
}

/// Codes, with the definition of their index. Their keys are [`keys::item_part`]s.
struct Coded {
    codes: Codes,
    reservation: Reservation,
    attribute: String,
    distance: Distance,
    vector_bytes: usize,
    columns: Vec<KeyAttribute>,
}

impl StateMachine {
    /// A searcher without codes. Cheap. Create the next one only after it [has
    /// ended](Searcher::has_ended), because each changed key is handed out once.
    pub fn searcher(&self, memory: Arc<CodeMemory>) -> Searcher {
        Searcher {
            store: Arc::clone(&self.store),
            shard: self.shard,
            generation: self.generation,
            entries: keys::items(self.shard, self.generation),
            changes: Arc::clone(self.watch.get_or_init(Watch::default).changes()),
            memory,
            preparation: Mutex::default(),
            coded: RwLock::default(),
            prepared: AtomicU64::new(0),
            lacks_room: AtomicBool::new(false),
        }
    }

    /// A search with this ticket shows all writes that are applied now.
    pub fn search_ticket(&self) -> Ticket {
        let watch = self.watch.get_or_init(Watch::default);
        watch.ticket(self.meta.items as usize)
    }
}

impl Searcher {
    /// Whether the replica was reloaded, retired or closed. All searches then fail. Cheap.
    pub fn has_ended(&self) -> bool {
        self.changes.has_ended()
    }

    /// Whether a search can skip [`Self::prepare`]. Cheap.
    pub fn is_prepared(&self, ticket: Ticket) -> bool {
        ticket.number < self.prepared.load(Ordering::Acquire)
    }

    /// Whether the last preparation has found no memory for the codes. Cheap.
    pub fn lacks_room(&self) -> bool {
        self.lacks_room.load(Ordering::Relaxed)
    }

    /// Proves that all reads so far were from a complete generation; see [`crate::read`].
    fn check_generation(&self) -> Result<(), ReadError> {
        let current = current_generation(&*self.store.view(), self.shard)?;
        if self.has_ended() || current != Some(self.generation) {
            return Err(ReadError::Replaced);
        }
        Ok(())
    }

    fn decode(&self, stored: Option<&Bytes>) -> Result<EncodedItem, ReadError> {
        let item = stored.map(Item::decode).transpose();
        let item = item.map_err(|error| damaged(self.shard, &error))?;
        let value = item.and_then(|it| it.value).unwrap_or_default();
        // A hit must not keep its whole block in memory.
        Ok(EncodedItem::from_bytes(Bytes::copy_from_slice(&value)))
    }

    /// Visits the entries of one step. Returns false at the end of the scan.
    fn read_step(
        &self,
        scan: &mut Scan,
        mut visit: impl FnMut(&[u8], EncodedItem),
    ) -> Result<bool, ReadError> {
        in_step(scan, |found| {
            let (key, stored) = found?;
            visit(&key, self.decode(Some(&stored))?);
            Ok(stored.len())
        })
    }
}

impl Coded {
    /// Whether the search describes the index as the one did for which the codes were built.
    fn fits(&self, search: &Search) -> bool {
        self.attribute == search.attribute
            && self.distance == search.distance
            && self.vector_bytes == search.vector.len()
            && self.columns == search.columns
    }
}

/// Calls `read`, which returns a number of bytes, until a step is full. Returns false if `rest`
/// has ended.
fn in_step<T>(
    rest: &mut impl Iterator<Item = T>,
    mut read: impl FnMut(T) -> Result<usize, ReadError>,
) -> Result<bool, ReadError> {
    let (mut count, mut bytes) = (0, 0);
    while count < STEP_ENTRIES && bytes < STEP_BYTES {
        let Some(next) = rest.next() else {
            return Ok(false);
        };
        stint::give_way();
        count += 1;
        bytes += read(next)?;
    }
    Ok(true)
}

/// The packed vector of an entry. An absent entry is empty, and has none.
fn vector_of<'a>(search: &Search, entry: &'a EncodedItem) -> Option<&'a [u8]> {
    match entry.get(&search.attribute)?.view() {
        View::B(packed) if packed.len() == search.vector.len() => Some(packed),
        _ => None,
    }
}
