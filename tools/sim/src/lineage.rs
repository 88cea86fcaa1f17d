//! The relatives of a shard.

use model::{HashRange, Shard, ShardId, split};

pub(crate) fn parent(shard: ShardId) -> Option<ShardId> {
    split::parent(shard.number).map(|number| ShardId { number, ..shard })
}

/// The lower child, then the upper one.
pub(crate) fn children(shard: ShardId) -> impl Iterator<Item = ShardId> {
    let numbers = split::children(shard.number).into_iter().flatten();
    numbers.map(move |number| ShardId { number, ..shard })
}

/// The recovered shard that has this number, or is its first ancestor.
pub(crate) fn recovered_root(number: u32) -> Option<u32> {
    let root = split::ancestors(number).last().unwrap_or(number);
    let row = Shard::new(root, HashRange { first: 0, last: 0 }, Vec::new());
    row.is_recovered().then_some(root)
}
