//! When access keys were last used.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Half of what ZooKeeper allows in a znode.
const MOST_BYTES: usize = 512 * 1024;
/// The JSON of an entry, without its id.
const ENTRY_BYTES: usize = 17;

/// At `/keys-used`: when each access key was last used, at any router.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeysUsedRecord {
    /// Milliseconds since the Unix epoch, by the key's id.
    pub millis: BTreeMap<String, u64>,
}

impl KeysUsedRecord {
    /// Keeps the later time of each key. Forgets the earliest ones if the record grows too large.
    pub fn merge(&mut self, uses: impl IntoIterator<Item = (String, u64)>) {
        let known = std::mem::take(&mut self.millis);
        let mut all: Vec<_> = known.into_iter().chain(uses).collect();
        all.sort_by_key(|(_, millis)| Reverse(*millis));
        let mut bytes = 0;
        for (id, millis) in all {
            let with_it = bytes + id.len() + ENTRY_BYTES;
            if with_it <= MOST_BYTES && !self.millis.contains_key(&id) {
                self.millis.insert(id, millis);
                bytes = with_it;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::Record as _;

    #[test]
    fn the_latest_uses_are_kept_and_fit_a_znode() {
        let id = |number: u64| format!("{number:0100}");
        let mut record = KeysUsedRecord::default();
        record.merge((0..6000).map(|number| (id(number), number)));
        record.merge([(id(5999), 5000), (id(5998), 7000)]);
        let times = [0, 5998, 5999].map(|number| record.millis.get(&id(number)).copied());
        assert_eq!(times, [None, Some(7000), Some(5999)]);
        assert!(record.encode().len() < MOST_BYTES);
    }
}
