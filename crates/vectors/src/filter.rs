//! Conditions on the [labels](crate::label) of a vector.

use serde::{Deserialize, Serialize};

use crate::kernels::{self, BLOCK};
use crate::label::MISSING;

/// A condition on labels. A column that does not exist has missing labels.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Filter {
    /// The label is in this range, which includes both ends.
    Between { column: u8, low: u64, high: u64 },
    /// The label is one of these, which are sorted.
    AnyOf { column: u8, labels: Vec<u64> },
    /// All of these hold.
    All(Vec<Filter>),
    /// At least one of these holds.
    Any(Vec<Filter>),
    /// This does not hold.
    Not(Box<Filter>),
}

impl Filter {
    /// Whether it holds for one vector's labels.
    pub fn matches(&self, own: &[u64]) -> bool {
        let label = |column: &u8| own.get(usize::from(*column)).unwrap_or(&MISSING);
        match self {
            Self::Between { column, low, high } => (low..=high).contains(&label(column)),
            Self::AnyOf { column, labels } => labels.binary_search(label(column)).is_ok(),
            Self::All(parts) => parts.iter().all(|part| part.matches(own)),
            Self::Any(parts) => parts.iter().any(|part| part.matches(own)),
            Self::Not(part) => !part.matches(own),
        }
    }

    /// The same for a block of vectors. `among` and the result have a bit for each.
    pub(crate) fn select<'a>(
        &self,
        columns: &impl Fn(usize) -> Option<&'a [u64; BLOCK]>,
        among: u64,
    ) -> u64 {
        let of = |column: &u8| columns(usize::from(*column)).unwrap_or(&[MISSING; BLOCK]);
        match self {
            _ if among == 0 => 0,
            Self::Between { column, low, high } => {
                among & kernels::between(of(column), *low, *high)
            }
            Self::AnyOf { column, labels } => {
                let equal = labels
                    .iter()
                    .map(|&it| kernels::between(of(column), it, it));
                among & equal.fold(0, |found, more| found | more)
            }
            Self::All(parts) => parts
                .iter()
                .fold(among, |left, part| part.select(columns, left)),
            Self::Any(parts) => parts.iter().fold(0, |found, part| {
                found | part.select(columns, among & !found)
            }),
            Self::Not(part) => among & !part.select(columns, among),
        }
    }
}
