//! DynamoDB's capacity units. `ConsumedCapacity`, the limits of keys and the controls for tests all
//! count with these rules.

use items::EncodedItem;
use model::Consistency;

/// The size of a read unit.
pub const READ_BYTES: usize = 4096;
/// The size of a write unit.
pub const WRITE_BYTES: usize = 1024;
/// A transaction needs so many times the units of its items, but not of their indexes.
pub const TRANSACTION: f64 = 2.0;

/// How a write has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteEnd {
    /// It pays for the larger of the old and the new item, and for its indexes.
    Applied,
    /// Its condition or its transaction has failed. It pays for the stored item.
    Refused,
    /// An earlier transaction with its token has written it. It pays for a read.
    Repeated,
}

/// The units for reading this many bytes. What does not exist costs as much as a small item.
pub fn read(bytes: usize, consistency: Consistency) -> f64 {
    let units = bytes.div_ceil(READ_BYTES).max(1) as f64;
    match consistency {
        Consistency::Strong => units,
        _ => units / 2.0,
    }
}

/// The units for writing an item with this size before or after the write, whichever is larger.
pub fn write(bytes: usize) -> f64 {
    bytes.div_ceil(WRITE_BYTES).max(1) as f64
}

/// The units for reading this item, or for finding none.
pub fn of_get(item: Option<&EncodedItem>, consistency: Consistency) -> f64 {
    read(item.map_or(0, EncodedItem::size), consistency)
}

/// The units of a write in its table.
pub fn of_write(cost: &crate::cost::Cost, end: WriteEnd) -> f64 {
    match end {
        WriteEnd::Applied => write(cost.packed_bytes.unwrap_or(cost.bytes)),
        WriteEnd::Refused => write(cost.stored_bytes),
        WriteEnd::Repeated => read(cost.bytes, Consistency::Strong),
    }
}
