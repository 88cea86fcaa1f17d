//! Centres and rotates vectors.
//!
//! After a random rotation, each dimension of any vector is nearly normal. So the errors of codes
//! have a known distribution, whatever the data are.
//!
//! All distances rise with one *rank*: `weight × base − v·q`, for the centred vector `v` and the
//! centred query `q`. The base belongs to the vector, and the weight to the query.

use std::f32::consts::FRAC_1_SQRT_2;

use crate::kernels::{self, dot};
use crate::query::{Distance, widen};

pub(super) struct Space {
    pub(super) distance: Distance,
    pub(super) centre: Vec<f64>,
    /// The dimensions after the rotation.
    pub(super) width: usize,
    /// For each round of the rotation, a factor for each dimension.
    factors: Vec<f32>,
}

/// A centred query, and the way from ranks to its costs.
pub(super) struct Ranking {
    distance: Distance,
    /// Rotated, and of length 1 or 0.
    pub(super) direction: Vec<f32>,
    pub(super) length: f64,
    pub(super) weight: f64,
    offset: f64,
}

pub(super) fn width(dimensions: usize) -> usize {
    dimensions.next_multiple_of(32).max(64)
}

/// Whether products of two such lengths are far from the limits of `f32`.
pub(super) fn is_moderate(length: f64) -> bool {
    length == 0.0 || (1e-15..1e15).contains(&length)
}

impl Space {
    pub(super) fn new(distance: Distance, dimensions: usize, sample: &[&[u8]]) -> Self {
        let width = width(dimensions);
        // In half of these rounds, each dimension reaches all others.
        let rounds = 2 * (width.ilog2() as usize + 2);
        let factor = |at: usize| {
            let random = xxhash_rust::xxh3::xxh3_64(&(at as u64).to_le_bytes());
            [FRAC_1_SQRT_2, -FRAC_1_SQRT_2][(random & 1) as usize]
        };
        let mut space = Self {
            distance,
            centre: vec![0.0; dimensions],
            width,
            factors: (0..rounds * width).map(factor).collect(),
        };
        let mut sample: Vec<_> = sample.iter().filter_map(|it| space.centred(it)).collect();
        // A single huge vector would draw the centre away from all others.
        sample.sort_by(|a, b| a.1.total_cmp(&b.1));
        sample.truncate(sample.len() - sample.len() / 32);
        for (vector, _) in &sample {
            add(&mut space.centre, 1.0 / sample.len() as f64, vector);
        }
        space
    }

    /// The centred vector and its length. `None` if it can't have a code.
    pub(super) fn centred(&self, packed: &[u8]) -> Option<(Vec<f64>, f64)> {
        let mut vector = self.normalised(widen(packed))?;
        add(&mut vector, -1.0, &self.centre);
        let length = dot(&vector, &vector).sqrt();
        is_moderate(length).then_some((vector, length))
    }

    pub(super) fn base(&self, centred: &[f64]) -> f64 {
        match self.distance {
            Distance::Euclidean => dot(centred, centred) / 2.0,
            Distance::Cosine | Distance::DotProduct => -dot(centred, &self.centre),
        }
    }

    /// `None` if codes say nothing about this query.
    pub(super) fn ranking(&self, query: &[f64]) -> Option<Ranking> {
        let mut vector = self.normalised(query.to_vec())?;
        let along = dot(&vector, &self.centre);
        let is_euclidean = self.distance == Distance::Euclidean;
        // For a product, any multiple of the centre may be subtracted. This one leaves the least.
        let nearest = along / dot(&self.centre, &self.centre).max(1e-30);
        let weight = if is_euclidean { 1.0 } else { nearest };
        let whole = dot(&vector, &vector).sqrt();
        add(&mut vector, -weight, &self.centre);
        let length = dot(&vector, &vector).sqrt();
        (is_moderate(whole) && is_moderate(length)).then(|| Ranking {
            distance: self.distance,
            direction: self.direction(&vector, length),
            length,
            weight,
            offset: if is_euclidean {
                length * length / 2.0
            } else {
                -along
            },
        })
    }

    /// Rotates a centred vector, and scales it to length 1.
    pub(super) fn direction(&self, centred: &[f64], length: f64) -> Vec<f32> {
        let scale = if length > 0.0 { length.recip() } else { 0.0 };
        let (mut from, mut to) = (vec![0.0; self.width], vec![0.0; self.width]);
        for (scaled, number) in from.iter_mut().zip(centred) {
            *scaled = (number * scale) as f32;
        }
        for factors in self.factors.chunks(self.width) {
            kernels::butterfly(&from, factors, &mut to);
            std::mem::swap(&mut from, &mut to);
        }
        from
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&self.centre[..]) + size_of_val(&self.factors[..])
    }

    fn normalised(&self, mut vector: Vec<f64>) -> Option<Vec<f64>> {
        if self.distance == Distance::Cosine {
            let scale = dot(&vector, &vector).sqrt().max(f64::MIN_POSITIVE).recip();
            for number in &mut vector {
                *number *= scale;
            }
        }
        (vector.len() == self.centre.len()).then_some(vector)
    }
}

impl Ranking {
    pub(super) fn cost(&self, rank: f32) -> f64 {
        let sum = f64::from(rank) + self.offset;
        match self.distance {
            Distance::Cosine => (1.0 + sum).max(0.0),
            Distance::Euclidean => (2.0 * sum).max(0.0).sqrt(),
            Distance::DotProduct => sum,
        }
    }
}

/// Adds a multiple of a vector.
pub(super) fn add(sums: &mut [f64], factor: f64, vector: &[f64]) {
    for (sum, number) in sums.iter_mut().zip(vector) {
        *sum += factor * number;
    }
}
