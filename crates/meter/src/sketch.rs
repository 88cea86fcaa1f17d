//! Finds the busiest among any number of shards or partition keys, in bounded memory.
//!
//! The algorithm is Space-Saving, by Metwally, Agrawal and El Abbadi. When all counters are in use,
//! a newcomer takes the one with the lowest rank, and inherits that rank. So whatever has more than
//! one counter's share of the work keeps its counter. A counter's load is not inherited.

use std::collections::BTreeMap;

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
    /// Apart from the counters, so that a search reads little memory.
    ranks: Vec<(Id, u64)>,
    counters: Vec<Counter>,
}

#[derive(Default, Clone)]
struct Counter {
    name: Vec<u8>,
    load: Load,
    samples: u64,
}

impl<Id, const COUNTERS: usize> Default for Sketch<Id, COUNTERS> {
    fn default() -> Self {
        Self {
            ranks: Vec::new(),
            counters: Vec::new(),
        }
    }
}

impl<Id: Copy + Eq, const COUNTERS: usize> Sketch<Id, COUNTERS> {
    /// Counts a request that stands for `weight` such requests.
    pub fn add(&mut self, id: Id, name: &[u8], load: Load, weight: u64) {
        let known = self.ranks.iter().position(|(other, _)| *other == id);
        let place = known.unwrap_or_else(|| self.admit(id, name));
        self.ranks[place].1 += weight * load.work;
        self.counters[place].load.add_times(load, weight);
        self.counters[place].samples += 1;
    }

    /// The work of the busiest. It lacks what came before its counter was last taken.
    pub fn most_work(&self) -> u64 {
        let works = self.counters.iter().map(|it| it.load.work);
        works.max().unwrap_or_default()
    }

    fn admit(&mut self, id: Id, name: &[u8]) -> usize {
        if self.ranks.len() < COUNTERS {
            self.ranks.push((id, 0));
            self.counters.push(Counter::default());
        }
        let lowest = self.ranks.iter().enumerate().min_by_key(|(_, it)| it.1);
        let place = lowest.map_or(0, |(place, _)| place);
        self.ranks[place].0 = id;
        let counter = &mut self.counters[place];
        name.clone_into(&mut counter.name);
        (counter.load, counter.samples) = (Load::default(), 0);
        place
    }
}

/// The names and loads in several sketches together, without those that chance may explain.
pub fn merge<'a, Id: Copy + Ord + 'a, const COUNTERS: usize>(
    sketches: impl Iterator<Item = &'a Sketch<Id, COUNTERS>>,
) -> impl Iterator<Item = (Id, &'a [u8], Load)> {
    let mut all = BTreeMap::<_, (Load, u64)>::new();
    for sketch in sketches {
        for ((id, _), counter) in sketch.ranks.iter().zip(&sketch.counters) {
            let (load, samples) = all.entry((*id, &counter.name[..])).or_default();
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
    fn a_small_sample_finds_a_hot_key_that_comes_late_and_no_other() {
        let keys = (1..=100_000).map(|n| if n > 20_000 && n % 2 == 0 { 0 } else { n });
        let (found, chosen) = estimate(keys);
        assert!(matches!(found[..], [(0, 28_000..52_000)]), "{found:?}");
        assert!(chosen < 2000, "{chosen}");
    }
}
