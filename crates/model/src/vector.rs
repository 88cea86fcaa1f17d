//! Vector indexes.
//!
//! A vector index is a global [`Index`] with a [`Vector`]. Its entries have the vector as packed
//! `f32`. With a `HASH` attribute their keys are like those of other indexes. Otherwise they are the
//! keys of the items.

#[cfg(test)]
mod tests;

use items::{EncodedItem, KeyAttribute, UpdateError, ValueRef, VectorFault, View};
use serde::{Deserialize, Serialize};
use vectors::Distance;

use crate::{Features, Index};

/// What makes an index a vector index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vector {
    /// The attribute with the vector.
    pub attribute: String,
    /// The count of its numbers.
    pub dimensions: u16,
    /// How vectors are compared.
    pub distance: Distance,
    /// The attributes that a search may have conditions on, besides the partition key.
    pub filters: Vec<KeyAttribute>,
}

impl Index {
    /// Whether it is a vector index without a `HASH` attribute.
    pub fn has_item_keys(&self) -> bool {
        self.vector.is_some() && self.partition.is_empty()
    }

    /// The attributes of a vector index's search schema: the `HASH` attribute, then the filters.
    pub fn columns(&self) -> impl Iterator<Item = &KeyAttribute> + Clone {
        self.vector
            .iter()
            .flat_map(|it| self.partition.iter().chain(&it.filters))
    }

    /// The attributes of an item that don't fit a vector index. Missing ones are no problem.
    /// [`Index::invalid_parts`] finds an empty or long `HASH` value.
    pub fn vector_faults<'a>(
        &'a self,
        item: &EncodedItem,
    ) -> impl Iterator<Item = (&'a str, VectorFault)> {
        let vector = self.vector.iter().filter_map(|it| {
            Some((
                it.attribute.as_str(),
                item.get(&it.attribute)?.vector_fault(it.dimensions)?,
            ))
        });
        vector.chain(self.columns().zip(0..=u8::MAX).filter_map(|(column, at)| {
            let kind = item.get(&column.name)?.kind();
            (kind != column.kind).then_some((column.name.as_str(), VectorFault::Column(at, kind)))
        }))
    }

    /// How a shard reports a fault.
    pub fn vector_error(&self, fault: VectorFault) -> UpdateError {
        let index = xxhash_rust::xxh3::xxh3_64(self.name.as_bytes()) as u32;
        UpdateError::Vector { index, fault }
    }

    /// How many shards its index table starts with, if its table has this many. An index whose
    /// searches ask all shards gets few.
    pub fn initial_shards(&self, of_table: u32) -> u32 {
        if self.has_item_keys() {
            of_table.div_ceil(6)
        } else {
            of_table
        }
    }
}

impl Features {
    /// The index and the fault that a shard has reported. The inverse of [`Index::vector_error`].
    pub fn vector_fault(&self, error: UpdateError) -> Option<(&Index, VectorFault)> {
        let UpdateError::Vector { fault, .. } = error else {
            return None;
        };
        Some((
            self.indexes().find(|it| it.vector_error(fault) == error)?,
            fault,
        ))
    }
}

/// What a filter sees of a value.
pub fn label(value: ValueRef<'_>) -> u64 {
    match value.view() {
        View::N(number) => vectors::label::of_number(number.to_f64()),
        View::S(text) => vectors::label::of_bytes(text.as_bytes()),
        View::B(bytes) => vectors::label::of_bytes(bytes),
        _ => vectors::label::MISSING,
    }
}
