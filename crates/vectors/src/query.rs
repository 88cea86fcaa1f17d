//! Exact distances.

use serde::{Deserialize, Serialize};

use crate::kernels;

/// How vectors are compared. Each gives a *cost*: a finite number, and lower is nearer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Distance {
    /// One minus the cosine of the angle, and 1 for a zero vector.
    Cosine,
    /// The length of the difference.
    Euclidean,
    /// The cost is the negated product.
    DotProduct,
}

impl Distance {
    /// The score that users see. It saturates at the limits of `f32`.
    pub fn score(self, cost: f64) -> f32 {
        let score = if self == Self::DotProduct {
            -cost
        } else {
            cost
        };
        // The addition turns a negative zero into zero.
        (score as f32).clamp(f32::MIN, f32::MAX) + 0.0
    }
}

/// Packs a vector.
pub fn pack(vector: &[f32]) -> Vec<u8> {
    vector.iter().flat_map(|it| it.to_le_bytes()).collect()
}

/// The numbers of a packed vector.
pub fn unpack(packed: &[u8]) -> impl ExactSizeIterator<Item = f32> + Clone {
    packed
        .as_chunks()
        .0
        .iter()
        .map(|it| f32::from_le_bytes(*it))
}

/// The same as `f64`, in which no sum of their products overflows.
pub(crate) fn widen(packed: &[u8]) -> Vec<f64> {
    unpack(packed).map(f64::from).collect()
}

/// The vector whose neighbours are sought.
#[derive(Debug, Clone)]
pub struct Query {
    pub(crate) distance: Distance,
    pub(crate) vector: Vec<f64>,
    squared_length: f64,
}

impl Query {
    /// `None` unless this is a packed vector of one or more finite numbers.
    pub fn new(distance: Distance, packed: &[u8]) -> Option<Self> {
        let vector = widen(packed);
        let squared_length = kernels::dot(&vector, &vector);
        let is_whole = !packed.is_empty() && packed.len().is_multiple_of(4);
        (is_whole && squared_length.is_finite()).then_some(Self {
            distance,
            vector,
            squared_length,
        })
    }

    /// The cost of a packed vector. It is the same on all processors. `None` if the vector has
    /// another size, or a number that is not finite.
    pub fn cost(&self, packed: &[u8]) -> Option<f64> {
        if packed.len() != 4 * self.vector.len() {
            return None;
        }
        let (own, other) = (&self.vector, &widen(packed));
        let cost = match self.distance {
            Distance::Euclidean => kernels::squared_distance(own, other).sqrt(),
            Distance::DotProduct => 0.0 - kernels::dot(own, other),
            Distance::Cosine => {
                let lengths = (self.squared_length * kernels::dot(other, other)).sqrt();
                let cosine = kernels::dot(own, other) / lengths.max(f64::MIN_POSITIVE);
                (1.0 - cosine).clamp(0.0, 2.0)
            }
        };
        cost.is_finite().then_some(cost)
    }
}

#[cfg(test)]
mod tests {
    use super::Distance::{Cosine, DotProduct, Euclidean};
    use super::*;

    fn score(distance: Distance, query: &[f32], other: &[f32]) -> Option<f32> {
        let cost = Query::new(distance, &pack(query))?.cost(&pack(other))?;
        Some(distance.score(cost))
    }

    #[test]
    fn scores_are_exact_and_saturate() {
        let (most, least) = ([f32::MAX; 2], [f32::MIN; 2]);
        for (distance, query, other, expected) in [
            (Cosine, [3.0, 4.0], [6.0, 8.0], 0.0),
            (Cosine, [3.0, 4.0], [1e-45, 0.0], 0.4),
            (Cosine, [3.0, 4.0], [0.0, 0.0], 1.0),
            (Cosine, [0.0, 0.0], [0.0, 0.0], 1.0),
            (Cosine, most, least, 2.0),
            (Euclidean, [1.0, 1.0], [4.0, 5.0], 5.0),
            (Euclidean, most, least, f32::MAX),
            (DotProduct, [1.0, 2.0], [3.0, -4.0], -5.0),
            (DotProduct, most, least, f32::MIN),
            (DotProduct, most, [f32::MAX, f32::MIN], 0.0),
        ] {
            assert_eq!(score(distance, &query, &other), Some(expected));
        }
    }

    #[test]
    fn what_is_no_vector_has_no_score() {
        for distance in [Cosine, Euclidean, DotProduct] {
            for bad in [&[][..], &[1.0, 2.0], &[f32::NAN], &[f32::INFINITY]] {
                assert_eq!(score(distance, &[1.0], bad), None);
                assert_eq!(score(distance, bad, &[1.0]), None);
            }
        }
    }
}
