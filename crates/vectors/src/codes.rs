//! The codes of a set of vectors, by key.

mod candidates;
mod segment;
mod signs;
mod space;
#[cfg(test)]
mod tests;

use hashbrown::HashTable;
use xxhash_rust::xxh3::xxh3_64;

use self::candidates::Candidates;
pub use self::candidates::{Candidate, Margin};
use self::segment::{SEGMENT, Segment};
use self::space::Space;
use crate::kernels::{BLOCK, dot};
use crate::{Distance, Filter, Query, label};

/// What a key takes besides its bytes, in the hash table and the allocator.
const KEY_OVERHEAD: usize = 16;

/// Short codes of vectors of up to 4,096 dimensions, with their keys and labels.
pub struct Codes {
    space: Space,
    columns: usize,
    segments: Vec<Segment>,
    /// The number of slots that were ever used.
    slots: usize,
    free: Vec<u32>,
    by_key: HashTable<u32>,
    key_bytes: usize,
    drift: Drift,
}

/// Sums over all centred vectors that were put. They show whether the centre still fits.
struct Drift {
    count: usize,
    directions: Vec<f64>,
    /// The count at the first search, when the caller had put the vectors of that time.
    at_first_search: std::sync::OnceLock<usize>,
}

impl Codes {
    /// A larger sample gains nothing.
    pub const SAMPLE: usize = 256;

    /// Has no vectors yet. Searches are quickest if they resemble the packed vectors of `sample`.
    pub fn new(
        distance: Distance,
        dimensions: usize,
        columns: usize,
        sample: &[impl AsRef<[u8]>],
    ) -> Self {
        let sample: Vec<_> = sample.iter().map(AsRef::as_ref).collect();
        Self {
            space: Space::new(distance, dimensions, &sample),
            columns,
            segments: Vec::new(),
            slots: 0,
            free: Vec::new(),
            by_key: HashTable::new(),
            key_bytes: 0,
            drift: Drift {
                count: 0,
                directions: vec![0.0; dimensions],
                at_first_search: std::sync::OnceLock::new(),
            },
        }
    }

    /// Adds or replaces the vector of a key.
    pub fn put(&mut self, key: &[u8], packed: &[u8], labels: &[u64]) {
        self.remove(key);
        let slot = self.free.pop().unwrap_or_else(|| self.add_slot());
        let (segment, at) = (
            &mut self.segments[slot as usize / SEGMENT],
            slot as usize % SEGMENT,
        );
        let (block, lane) = (at / BLOCK, at % BLOCK);
        let mut base = f32::NEG_INFINITY;
        if let Some((centred, length)) = self.space.centred(packed) {
            segment.encode(at, &self.space.direction(&centred, length), length as f32);
            base = self.space.base(&centred) as f32;
            self.drift.count += 1;
            let scale = length.max(f64::MIN_POSITIVE).recip();
            space::add(&mut self.drift.directions, scale, &centred);
        }
        segment.blocks[block].bases[lane] = base;
        segment.blocks[block].used |= 1 << lane;
        for (column, stored) in segment.labels.iter_mut().enumerate() {
            let label = labels.get(column).unwrap_or(&label::MISSING);
            stored[block][lane] = *label;
        }
        segment.slots[at].key = key.into();
        self.key_bytes += key.len();
        let hash = |slot: &u32| xxh3_64(key_of(&self.segments, *slot));
        self.by_key.insert_unique(xxh3_64(key), slot, hash);
    }

    /// Removes the vector of a key, if it has one.
    pub fn remove(&mut self, key: &[u8]) {
        let has_key = |slot: &u32| key_of(&self.segments, *slot) == key;
        let Ok(entry) = self.by_key.find_entry(xxh3_64(key), has_key) else {
            return;
        };
        let (slot, _) = entry.remove();
        let (segment, at) = (
            &mut self.segments[slot as usize / SEGMENT],
            slot as usize % SEGMENT,
        );
        segment.blocks[at / BLOCK].used &= !(1 << (at % BLOCK));
        segment.slots[at].key = Box::default();
        self.key_bytes -= key.len();
        self.free.push(slot);
    }

    /// All keys whose labels match, each with a lower bound of its cost, lowest first. This call
    /// scans the codes, and each step then takes microseconds.
    pub fn candidates<'a>(
        &'a self,
        query: &Query,
        filter: Option<&Filter>,
        margin: Margin,
    ) -> impl Iterator<Item = Candidate<'a>> + use<'a> {
        self.drift.at_first_search.get_or_init(|| self.drift.count);
        Candidates::new(self, query, filter, margin)
    }

    /// The margin with which a search begins. Few vectors can afford the safe one.
    pub fn margin(&self) -> Margin {
        if self.len() > SEGMENT {
            Margin::Usual
        } else {
            Margin::Safe
        }
    }

    /// The number of vectors.
    pub fn len(&self) -> usize {
        self.by_key.len()
    }

    /// Whether it has no vectors.
    pub fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    /// The memory that it takes.
    pub fn bytes(&self) -> usize {
        let codes = Self::bytes_for(self.slots, self.space.centre.len(), self.columns);
        codes + self.key_bytes + self.space.bytes()
    }

    /// The memory for this many vectors, without the bytes of their keys.
    pub fn bytes_for(count: usize, dimensions: usize, columns: usize) -> usize {
        let block = Segment::block_bytes(space::width(dimensions), columns);
        count
            .div_ceil(BLOCK)
            .saturating_mul(block + BLOCK * KEY_OVERHEAD)
    }

    /// Whether new codes would be much smaller or quicker: most vectors are gone, or they have
    /// moved away from the centre. That takes about as many writes as there are vectors.
    pub fn is_worn(&self) -> bool {
        let Drift {
            count,
            directions,
            at_first_search,
        } = &self.drift;
        let has_doubled = at_first_search
            .get()
            .is_some_and(|first| *count > SEGMENT.max(2 * first));
        self.free.len() > SEGMENT.max(self.len())
            || has_doubled && dot(directions, directions).sqrt() > 0.3 * *count as f64
    }

    fn add_slot(&mut self) -> u32 {
        let slot = self.slots;
        if slot.is_multiple_of(SEGMENT) {
            self.segments.push(Segment::default());
        }
        if slot.is_multiple_of(BLOCK) {
            self.segments[slot / SEGMENT].add_block(self.space.width, self.columns);
        }
        self.slots += 1;
        slot as u32
    }
}

fn key_of(segments: &[Segment], slot: u32) -> &[u8] {
    &segments[slot as usize / SEGMENT].slots[slot as usize % SEGMENT].key
}
