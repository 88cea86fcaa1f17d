//! A search for the nearest entries in one shard of a [vector index](crate::vector).

use std::fmt;

use bytes::Bytes;
use items::{EncodedItem, KeyAttribute, Projection};
use serde::{Deserialize, Serialize};
use vectors::{Distance, Filter};

use crate::{InvalidOperation, Key, codec, limits, vector};

/// See [`Read::Search`](crate::Read::Search). It describes the index too, because the shards of an
/// index table don't know it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Search {
    /// The attribute with an entry's packed vector.
    pub attribute: String,
    /// How vectors are compared.
    pub distance: Distance,
    /// The attributes that the filter names by position: [`Index::columns`](crate::Index::columns).
    pub columns: Vec<KeyAttribute>,
    /// The packed vector whose neighbours are wanted.
    #[serde(with = "codec::shared")]
    pub vector: Bytes,
    /// The partition key of all entries that match, if the index has a HASH element.
    pub partition: Option<Bytes>,
    /// The condition on an entry's [labels](Self::labels). It includes that on the HASH element.
    pub filter: Option<Filter>,
    /// The maximum number of hits.
    pub limit: u32,
    /// What to return of each entry. `None`: all but the vector.
    pub projection: Option<Projection>,
    /// The size at which the response is full, in bytes.
    pub max_bytes: u32,
}

/// An entry that a search has found.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Hit {
    /// Lower is nearer, see [`Distance`].
    pub cost: f64,
    /// The requested parts of the entry: an [`EncodedItem`].
    #[serde(with = "codec::shared")]
    pub item: Bytes,
}

/// A cost is never NaN.
impl Eq for Hit {}

impl Search {
    /// An entry's label for each column.
    pub fn labels(&self, entry: &EncodedItem) -> Vec<u64> {
        let values = self.columns.iter().map(|column| entry.get(&column.name));
        values
            .map(|value| value.map_or(vectors::label::MISSING, vector::label))
            .collect()
    }

    /// The size of a usual response, in bytes. The largest one is too rare to reserve room for.
    pub(crate) fn usual_bytes(&self) -> usize {
        self.limit.saturating_mul(4096).min(self.max_bytes).max(1) as usize
    }

    pub(crate) fn check(&self) -> Result<(), InvalidOperation> {
        self.partition.clone().map(Key::new).transpose()?;
        let (numbers, rest) = self.vector.as_chunks::<4>();
        let is_valid = rest.is_empty()
            && (1..=usize::from(limits::MAX_DIMENSIONS)).contains(&numbers.len())
            && vectors::unpack(&self.vector).all(f32::is_finite)
            && (1..=limits::MAX_SEARCH_HITS).contains(&self.limit)
            && self.columns.len() <= 1 + limits::MAX_VECTOR_FILTERS;
        let problem = "the search has an invalid vector, limit or number of columns";
        is_valid
            .then_some(())
            .ok_or_else(|| InvalidOperation::Program(problem.to_owned()))
    }
}

/// Shows no values: they are users' data and must not appear in logs.
impl fmt::Debug for Search {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Search({} nearest to {} B)",
            self.limit,
            self.vector.len()
        )
    }
}

/// Shows only the length of the item.
impl fmt::Debug for Hit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} B at cost {}", self.item.len(), self.cost)
    }
}
