//! A bounded memory of recent things.

use std::collections::HashMap;
use std::hash::Hash;

/// Remembers at least the last `capacity` entries, and at most twice as many.
///
/// All entries of a generation are forgotten together, so none needs a place in a queue.
#[derive(Debug)]
pub(crate) struct Recent<K, V> {
    capacity: usize,
    new: HashMap<K, V>,
    old: HashMap<K, V>,
}

impl<K: Eq + Hash, V: Copy> Recent<K, V> {
    pub(crate) fn new(capacity: usize) -> Self {
        Self {
            capacity,
            new: HashMap::new(),
            old: HashMap::new(),
        }
    }

    pub(crate) fn get(&self, key: &K) -> Option<V> {
        self.new.get(key).or_else(|| self.old.get(key)).copied()
    }

    pub(crate) fn insert(&mut self, key: K, value: V) {
        if self.new.len() >= self.capacity {
            self.old = std::mem::take(&mut self.new);
        }
        self.new.insert(key, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_entries_are_remembered_and_memory_is_bounded() {
        let mut recent = Recent::new(10);
        for number in 0..100 {
            recent.insert(number, number);
            let first = u32::max(number, 9) - 9;
            assert!((first..=number).all(|key| recent.get(&key) == Some(key)));
            assert!(recent.new.len() + recent.old.len() <= 20);
        }
        assert_eq!(recent.get(&0), None);
        recent.insert(99, 7);
        assert_eq!(recent.get(&99), Some(7));
    }
}
