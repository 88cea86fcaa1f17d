//! Finds the busiest among any number of shards or partition keys, in bounded memory.
//!
//! The algorithm is Space-Saving, by Metwally, Agrawal and El Abbadi. When all counters are in use,
//! a newcomer takes the one with the lowest rank, and inherits that rank. So whatever has more than
//! one counter's share of the work keeps its counter. A counter's load is not inherited.
//!
//! A heap finds the lowest rank. Ranks only grow, so the heap may have older, lower ones: it corrects
//! an entry only when that is at its top. So counting for a known id does not touch the heap.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::hash::{BuildHasher as _, Hash};

use rustc_hash::FxBuildHasher;
use xxhash_rust::xxh3::xxh3_64;

use crate::Load;

/// So many requests of each slot are all sampled. Of the next ones it is a half, then a third, and
/// so on.
const FULLY_SAMPLED: u64 = 256;
/// Fewer samples may be chance: any key that is drawn would look busy.
const LEAST_SAMPLES: u64 = 4;

/// Chooses the requests for the sketches. Large requests are chosen more often.
#[derive(Default)]
pub struct Sampler {
    slot: u64,
    /// In this slot.
    requests: u64,
}

impl Sampler {
    /// For how many requests this one stands, if it is chosen.
    pub fn weight(&mut self, slot: u64, work: u64) -> Option<u64> {
        if slot > self.slot {
            *self = Self { slot, requests: 0 };
        }
        let weight = 1 + self.requests / (FULLY_SAMPLED * work);
        self.requests += 1;
        // A fixed stride could follow a client's rhythm.
        let random = xxh3_64(&((self.slot << 32) + self.requests).to_le_bytes());
        random.checked_mul(weight).map(|_| weight)
    }
}

/// Keeps the busiest of what `Id` identifies. See the [module](self).
#[derive(Clone)]
pub struct Sketch<Id, const COUNTERS: usize> {
    counters: Vec<Counter<Id>>,
    /// One byte of the hash of each counter's id. A search reads these, many at a time. A hash table
    /// would cost a small sketch more, because most of its requests replace an id.
    tags: Vec<u8>,
    /// One entry for each counter, the lowest first.
    lowest: BinaryHeap<Reverse<Ranked>>,
}

#[derive(Clone)]
struct Counter<Id> {
    id: Id,
    /// Its work, with that of the ids that had this counter before.
    rank: u64,
    name: Vec<u8>,
    load: Load,
    samples: u64,
}

/// A counter in the heap. The order of the fields is the order of the entries.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Ranked {
    /// At most the counter's rank.
    rank: u64,
    place: usize,
}

impl<Id, const COUNTERS: usize> Default for Sketch<Id, COUNTERS> {
    fn default() -> Self {
        Self {
            counters: Vec::new(),
            tags: Vec::new(),
            lowest: BinaryHeap::new(),
        }
    }
}

impl<Id: Copy + Eq + Hash, const COUNTERS: usize> Sketch<Id, COUNTERS> {
    /// Counts a request that stands for `weight` such requests.
    pub fn add(&mut self, id: Id, name: &[u8], load: Load, weight: u64) {
        let tag = FxBuildHasher.hash_one(id) as u8;
        let mut candidates = memchr::memchr_iter(tag, &self.tags);
        let known = candidates.find(|&place| self.counters[place].id == id);
        let place = known.unwrap_or_else(|| self.admit(id, tag, name));
        let counter = &mut self.counters[place];
        counter.rank += weight * load.work;
        counter.load.add_times(load, weight);
        counter.samples += 1;
    }

    /// The work of the busiest. It lacks what came before its counter was last taken.
    pub fn most_work(&self) -> u64 {
        let works = self.counters.iter().map(|it| it.load.work);
        works.max().unwrap_or_default()
    }

    /// Gives a newcomer a counter, and returns its place.
    fn admit(&mut self, id: Id, tag: u8, name: &[u8]) -> usize {
        let mut place = self.counters.len();
        if place < COUNTERS {
            self.counters.push(Counter {
                id,
                rank: 0,
                name: name.to_vec(),
                load: Load::default(),
                samples: 0,
            });
            self.tags.push(tag);
            self.lowest.push(Reverse(Ranked { rank: 0, place }));
        } else {
            place = self.place_of_lowest();
            self.tags[place] = tag;
            let counter = &mut self.counters[place];
            counter.id = id;
            name.clone_into(&mut counter.name);
            counter.load = Load::default();
            counter.samples = 0;
        }
        place
    }

    /// The first of the counters with the lowest rank.
    fn place_of_lowest(&mut self) -> usize {
        while let Some(mut top) = self.lowest.peek_mut() {
            let Reverse(Ranked { rank, place }) = *top;
            if rank == self.counters[place].rank {
                return place;
            }
            top.0.rank = self.counters[place].rank;
        }
        0
    }
}

/// The names and loads in several sketches together, without those that chance may explain.
pub fn merge<'a, Id: Copy + Ord + 'a, const COUNTERS: usize>(
    sketches: impl Iterator<Item = &'a Sketch<Id, COUNTERS>>,
) -> impl Iterator<Item = (Id, &'a [u8], Load)> {
    let mut all = BTreeMap::<_, (Load, u64)>::new();
    for sketch in sketches {
        for counter in &sketch.counters {
            let (load, samples) = all.entry((counter.id, &counter.name[..])).or_default();
            *load += counter.load;
            *samples += counter.samples;
        }
    }
    all.into_iter().filter_map(|((id, name), (load, samples))| {
        (samples >= LEAST_SAMPLES.min(load.reads + load.writes)).then_some((id, name, load))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const COUNTERS: usize = 256;

    /// The reads of each key that is reported, and the number of samples.
    fn estimate(keys: impl Iterator<Item = u64>) -> (Vec<(u64, u64)>, usize) {
        let (mut sampler, mut chosen) = (Sampler::default(), 0);
        let mut sketch = Sketch::<u64, COUNTERS>::default();
        let load = Load::read(100);
        for key in keys {
            if let Some(weight) = sampler.weight(1, load.work) {
                sketch.add(key, &key.to_be_bytes(), load, weight);
                chosen += 1;
            }
        }
        assert!(sketch.counters.len() <= COUNTERS);
        let found = merge([&sketch].into_iter()).map(|(key, name, load)| {
            assert_eq!(name, key.to_be_bytes());
            (key, load.reads)
        });
        (found.collect(), chosen)
    }

    #[test]
    fn few_requests_are_counted_exactly() {
        assert_eq!(estimate([7, 8, 7].into_iter()).0, [(7, 2), (8, 1)]);
    }

    #[test]
    fn a_newcomer_takes_the_first_counter_with_the_lowest_rank() {
        let mut sketch = Sketch::<u64, 8>::default();
        for step in 0..2000_u64 {
            let random = xxh3_64(&step.to_le_bytes());
            // Half of the requests are for a few ids, and some of the others share a tag.
            let id = random % if step % 2 == 0 { 6 } else { 1000 };
            let counters = &sketch.counters;
            let lowest = (0..counters.len()).min_by_key(|&place| counters[place].rank);
            let expected = match counters.iter().position(|it| it.id == id) {
                Some(known) => known,
                None if counters.len() < 8 => counters.len(),
                None => lowest.unwrap(),
            };
            let inherited = counters.get(expected).map_or(0, |it| it.rank);
            let weight = 1 + (random >> 62);
            sketch.add(id, &[], Load::read(0), weight);
            let counter = &sketch.counters[expected];
            assert_eq!((counter.id, counter.rank), (id, inherited + weight));
        }
    }

    #[test]
    fn a_small_sample_finds_a_hot_key_that_comes_late_and_no_other() {
        let keys = (1..=100_000).map(|n| if n > 20_000 && n % 2 == 0 { 0 } else { n });
        let (found, chosen) = estimate(keys);
        assert!(matches!(found[..], [(0, 28_000..52_000)]), "{found:?}");
        assert!(chosen < 2000, "{chosen}");
    }
}
