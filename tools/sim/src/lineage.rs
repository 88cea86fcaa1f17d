//! The descent of recovered shards.

use model::{HashRange, Shard, split};

/// The recovered shard that has this number, or is its first ancestor.
pub(crate) fn recovered_root(number: u32) -> Option<u32> {
    let root = split::ancestors(number).last().unwrap_or(number);
    let row = Shard::new(root, HashRange { first: 0, last: 0 }, Vec::new());
    row.is_recovered().then_some(root)
}
