//! Lists vectors by the lowest rank that they can have.
//!
//! A scan of the signs gives each vector a rough bound. A heap then holds each block under its
//! lowest one. When a block comes first, its best vector gets a closer bound from the fine code,
//! and enters the heap by itself. When a vector comes first, it is the next candidate.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::hint::black_box;

use fearless_simd::{Level, dispatch};

use super::Codes;
use super::segment::{FINE_ZERO, SEGMENT};
use super::signs::{self, RoughBlock, SIGNS_DEVIATION, SignEstimator, weighted};
use super::space::Ranking;
use crate::kernels::{self, BLOCK};
use crate::{Filter, Query};

/// The margin of [`Candidate::narrow_bound`], in standard deviations.
const NARROW_MARGIN: f32 = 2.0;
/// So many fine codes are fetched at once.
const TOGETHER: usize = 16;

/// How far bounds lie below the estimated costs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Margin {
    /// About one bound in 400 is too high. Vectors with nearly one direction share their error, so
    /// their bounds fail together.
    Usual,
    /// The bounds hold in practice, and leave more candidates.
    Safe,
}

impl Margin {
    fn deviations(self) -> f32 {
        match self {
            Self::Usual => 3.0,
            Self::Safe => 8.0,
        }
    }
}

/// A vector that a search may have to read.
#[derive(Debug, Clone, Copy)]
pub struct Candidate<'a> {
    /// The key under which it was put.
    pub key: &'a [u8],
    /// The lowest cost that it can have.
    pub bound: f64,
    /// A higher bound. If errors are independent, at most one cost in 20 is below it.
    pub narrow_bound: f64,
}

pub(super) struct Candidates<'a> {
    codes: &'a Codes,
    /// Without it, all bounds are negative infinity.
    ranking: Option<Ranking>,
    direction_sum: f32,
    margin: f32,
    /// The blocks of each part of the scan. Vectors that have left their block have infinity.
    rough: Vec<Vec<RoughBlock>>,
    heap: BinaryHeap<Waiting>,
}

struct Waiting {
    bound: f32,
    what: What,
}

enum What {
    /// A position in [`Candidates::rough`].
    Block(u8, u32),
    /// With its rough bound.
    Slot(u32, f32),
}

impl<'a> Candidates<'a> {
    pub(super) fn new(
        codes: &'a Codes,
        query: &Query,
        filter: Option<&Filter>,
        margin: Margin,
    ) -> Self {
        let ranking = codes.space.ranking(&query.vector);
        let ranking = ranking.filter(|_| query.distance == codes.space.distance);
        let margin = margin.deviations();
        let estimator = ranking.as_ref().map(|it| SignEstimator::new(it, margin));
        let (mut rough, mut waiting, mut lone) = (Vec::new(), Vec::new(), Vec::new());
        for (scanned, part) in signs::scan(codes, estimator.as_ref(), filter)
            .into_iter()
            .zip(0..)
        {
            let blocks = scanned.lowest.into_iter().zip(0..);
            waiting.extend(blocks.map(|(bound, at)| Waiting {
                bound,
                what: What::Block(part, at),
            }));
            lone.extend(scanned.lone);
            rough.push(scanned.blocks);
        }
        let mut candidates = Self {
            codes,
            direction_sum: ranking.iter().flat_map(|it| &it.direction).sum(),
            ranking,
            margin,
            rough,
            heap: waiting.into(),
        };
        lone.chunks(TOGETHER)
            .for_each(|slots| candidates.refine(slots));
        candidates
    }

    /// Puts slots with rough bounds into the heap, under their fine bounds.
    fn refine(&mut self, slots: &[(usize, f32)]) {
        // Their memory is rarely cached. In a loop this short, the waits for it overlap.
        let bytes = self.codes.space.width / 2;
        for (slot, _) in slots {
            let (segment, at) = (&self.codes.segments[slot / SEGMENT], slot % SEGMENT);
            black_box((
                segment.slots[at].scale,
                segment.blocks[at / BLOCK].bases[at % BLOCK],
            ));
            for line in segment.fine[at * bytes..][..bytes].chunks(64) {
                black_box(line[0]);
            }
        }
        for &(slot, rough) in slots {
            let bound = self.fine_bound(slot, self.margin).max(rough);
            let what = What::Slot(slot as u32, rough);
            self.heap.push(Waiting { bound, what });
        }
    }

    /// Takes the vector with this bound out of its block.
    fn take_from_block(&mut self, part: u8, position: u32, lowest: f32) -> Option<usize> {
        let (first, bounds) = &mut self.rough[usize::from(part)][position as usize];
        let lane = bounds.iter().position(|it| *it <= lowest)?;
        bounds[lane] = f32::INFINITY;
        let bound = dispatch!(Level::new(), simd => kernels::lowest(simd, bounds));
        if bound < f32::INFINITY {
            let what = What::Block(part, position);
            self.heap.push(Waiting { bound, what });
        }
        Some(*first + lane)
    }

    fn candidate(&self, slot: u32, bound: f32, rough: f32) -> Candidate<'a> {
        let (key, slot) = (super::key_of(&self.codes.segments, slot), slot as usize);
        let costs = self.ranking.as_ref().map(|ranking| {
            let block = &self.codes.segments[slot / SEGMENT].blocks[slot % SEGMENT / BLOCK];
            let deviation = block.scales[slot % BLOCK] * ranking.length as f32 * SIGNS_DEVIATION;
            let rough = rough + (self.margin - NARROW_MARGIN) * deviation;
            [bound, self.fine_bound(slot, NARROW_MARGIN).max(rough)].map(|it| ranking.cost(it))
        });
        let [bound, narrow_bound] = costs.unwrap_or([f64::NEG_INFINITY; 2]);
        Candidate {
            key,
            bound,
            narrow_bound,
        }
    }

    fn fine_bound(&self, slot: usize, margin: f32) -> f32 {
        let Some(ranking) = &self.ranking else {
            return f32::NEG_INFINITY;
        };
        let (segment, at) = (&self.codes.segments[slot / SEGMENT], slot % SEGMENT);
        let (own, bytes) = (&segment.slots[at], ranking.direction.len() / 2);
        let code = &segment.fine[at * bytes..][..bytes];
        let product = dispatch!(Level::new(), simd => {
            kernels::dot_with_nibbles(simd, &ranking.direction, code)
        });
        let cosine = (product - FINE_ZERO * self.direction_sum) * own.scale;
        // Only the part of the query that is perpendicular to the vector causes an error.
        let widest = margin * own.deviation;
        let parallel = (cosine.abs() - widest).clamp(0.0, 0.999);
        let most = cosine + widest * (1.0 - parallel * parallel).sqrt();
        let base = segment.blocks[at / BLOCK].bases[at % BLOCK];
        weighted(base, ranking.weight as f32) - most * own.length * ranking.length as f32
    }
}

impl<'a> Iterator for Candidates<'a> {
    type Item = Candidate<'a>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let (mut slots, mut count) = ([(0, 0.0); TOGETHER], 0);
            while count < TOGETHER
                && let Some(&Waiting {
                    bound,
                    what: What::Block(part, position),
                }) = self.heap.peek()
            {
                self.heap.pop();
                slots[count] = (self.take_from_block(part, position, bound)?, bound);
                count += 1;
            }
            self.refine(&slots[..count]);
            if let &Waiting {
                bound,
                what: What::Slot(slot, rough),
            } = self.heap.peek()?
            {
                self.heap.pop();
                return Some(self.candidate(slot, bound, rough));
            }
        }
    }
}

impl Ord for Waiting {
    /// The lowest bound is the greatest. Among equal ones a slot is, so that ties end a search early.
    fn cmp(&self, other: &Self) -> Ordering {
        let is_slot = |it: &Self| matches!(it.what, What::Slot(..));
        other
            .bound
            .total_cmp(&self.bound)
            .then_with(|| is_slot(self).cmp(&is_slot(other)))
    }
}

impl PartialOrd for Waiting {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Waiting {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Waiting {}
