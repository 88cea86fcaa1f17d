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
use super::space::Ranking;
use crate::kernels::{self, BLOCK, TABLE_MAX, Table};
use crate::{Filter, Query};

/// Bounds lie this many standard deviations below the estimates. One in 740 is then too high, which
/// matters only for a vector that is barely among the best.
const MARGIN: f32 = 3.0;
/// Up to [`SEGMENT`] vectors can afford bounds that always hold.
const SAFE_MARGIN: f32 = 8.0;
/// The standard deviation of the error in the product of signs and a direction: √(1 − 2/π), and a
/// little for the rounding of the tables.
const SIGNS_DEVIATION: f32 = 0.61;
/// With so few matches in a block, their fine codes are quicker to read than its signs.
const FEW: u32 = 2;
/// So many fine codes are fetched at once.
const TOGETHER: usize = 16;
/// Covers the rounding of a base.
const ROUNDING: f32 = 1e-6;

pub(super) struct Candidates<'a> {
    codes: &'a Codes,
    /// Without it, all bounds are negative infinity.
    ranking: Option<Ranking>,
    direction_sum: f32,
    margin: f32,
    /// The first slot and the rough bounds of each scanned block. Vectors that don't match or
    /// have left the block have infinity.
    rough: Vec<(usize, [f32; BLOCK])>,
    heap: BinaryHeap<Waiting>,
}

struct Waiting {
    bound: f32,
    what: What,
}

enum What {
    /// A position in [`Candidates::rough`].
    Block(u32),
    Slot(u32),
}

impl<'a> Candidates<'a> {
    pub(super) fn new(codes: &'a Codes, query: &Query, filter: Option<&Filter>) -> Self {
        let ranking = codes.space.ranking(&query.vector);
        let ranking = ranking.filter(|_| query.distance == codes.space.distance);
        let mut candidates = Self {
            codes,
            direction_sum: ranking.iter().flat_map(|it| &it.direction).sum(),
            ranking,
            margin: if codes.len() > SEGMENT {
                MARGIN
            } else {
                SAFE_MARGIN
            },
            rough: Vec::with_capacity(codes.slots.div_ceil(BLOCK)),
            heap: BinaryHeap::new(),
        };
        candidates.scan_signs(filter);
        candidates
    }

    fn scan_signs(&mut self, filter: Option<&Filter>) {
        let rows = self.codes.space.width / 8;
        let estimator = self
            .ranking
            .as_ref()
            .map(|it| SignEstimator::new(it, self.margin));
        let mut waiting = Vec::with_capacity(self.rough.capacity());
        let (level, mut lone) = (Level::new(), Vec::new());
        for (number, segment) in self.codes.segments.iter().enumerate() {
            for (at, block) in segment.blocks.iter().enumerate() {
                let labels = &|column: usize| Some(&segment.labels.get(column)?[at]);
                let mut matching = filter.map_or(block.used, |it| it.select(labels, block.used));
                let first = number * SEGMENT + at * BLOCK;
                if matching.count_ones() <= FEW {
                    while matching != 0 {
                        lone.push((
                            first + matching.trailing_zeros() as usize,
                            f32::NEG_INFINITY,
                        ));
                        matching &= matching - 1;
                    }
                    continue;
                }
                let (bounds, bound) = dispatch!(level, simd => {
                    let mut bounds = [f32::NEG_INFINITY; BLOCK];
                    if let Some(&SignEstimator { ref tables, step, start, weight }) = estimator.as_ref() {
                        let sums = kernels::look_up(simd, &segment.signs[at * rows..][..rows], tables);
                        for lane in 0..BLOCK {
                            let product = f32::from(sums[lane]) * step + start;
                            let base = weighted(block.bases[lane], weight);
                            bounds[lane] = base - block.scales[lane] * product;
                        }
                    }
                    if matching != u64::MAX {
                        for (lane, bound) in bounds.iter_mut().enumerate() {
                            *bound = if matching >> lane & 1 == 1 { *bound } else { f32::INFINITY };
                        }
                    }
                    (bounds, kernels::lowest(simd, &bounds))
                });
                let what = What::Block(self.rough.len() as u32);
                waiting.push(Waiting { bound, what });
                self.rough.push((first, bounds));
            }
        }
        self.heap = waiting.into();
        lone.chunks(TOGETHER).for_each(|slots| self.refine(slots));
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
            let (bound, what) = (self.fine_bound(slot).max(rough), What::Slot(slot as u32));
            self.heap.push(Waiting { bound, what });
        }
    }

    /// Takes the vector with this bound out of its block.
    fn take_from_block(&mut self, position: u32, lowest: f32) -> Option<usize> {
        let (first, bounds) = &mut self.rough[position as usize];
        let lane = bounds.iter().position(|it| *it <= lowest)?;
        bounds[lane] = f32::INFINITY;
        let bound = dispatch!(Level::new(), simd => kernels::lowest(simd, bounds));
        if bound < f32::INFINITY {
            let what = What::Block(position);
            self.heap.push(Waiting { bound, what });
        }
        Some(*first + lane)
    }

    fn fine_bound(&self, slot: usize) -> f32 {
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
        let widest = self.margin * own.deviation;
        let parallel = (cosine.abs() - widest).clamp(0.0, 0.999);
        let most = cosine + widest * (1.0 - parallel * parallel).sqrt();
        let base = segment.blocks[at / BLOCK].bases[at % BLOCK];
        weighted(base, ranking.weight as f32) - most * own.length * ranking.length as f32
    }
}

impl<'a> Iterator for Candidates<'a> {
    type Item = (f64, &'a [u8]);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let (mut slots, mut count) = ([(0, 0.0); TOGETHER], 0);
            while count < TOGETHER
                && let Some(&Waiting {
                    bound,
                    what: What::Block(position),
                }) = self.heap.peek()
            {
                self.heap.pop();
                slots[count] = (self.take_from_block(position, bound)?, bound);
                count += 1;
            }
            self.refine(&slots[..count]);
            if let &Waiting {
                bound,
                what: What::Slot(slot),
            } = self.heap.peek()?
            {
                self.heap.pop();
                let ranking = self.ranking.as_ref();
                let cost = ranking.map_or(f64::NEG_INFINITY, |it| it.cost(bound));
                return Some((cost, super::key_of(&self.codes.segments, slot)));
            }
        }
    }
}

/// The base's part of a bound.
#[inline]
fn weighted(base: f32, weight: f32) -> f32 {
    let product = base * weight;
    if base > f32::NEG_INFINITY {
        product - ROUNDING * product.abs()
    } else {
        base
    }
}

/// A sum of the tables' entries, times `step` and plus `start`, is the highest product of the query
/// and a vector of scale 1.
struct SignEstimator {
    tables: Vec<Table>,
    step: f32,
    start: f32,
    weight: f32,
}

impl SignEstimator {
    fn new(ranking: &Ranking, margin: f32) -> Self {
        let fours = ranking.direction.as_chunks::<4>().0;
        let reach = |four: &[f32; 4]| four.iter().map(|it| it.abs()).sum::<f32>();
        let widest = fours.iter().map(reach).fold(f32::EPSILON, f32::max);
        // Opposite signs are rounded in opposite directions, so the errors have no bias.
        let middle = f32::from(TABLE_MAX / 2);
        let steps = middle / widest;
        let table = |four: &[f32; 4]| {
            std::array::from_fn(|signs| {
                let signed = |bit: usize| {
                    if signs >> bit & 1 == 1 {
                        four[bit]
                    } else {
                        -four[bit]
                    }
                };
                ((0..4).map(signed).sum::<f32>() * steps + middle + 0.5) as u8
            })
        };
        let length = ranking.length as f32;
        Self {
            tables: fours.iter().map(table).collect(),
            step: length / steps,
            start: length * (margin * SIGNS_DEVIATION - widest * fours.len() as f32),
            weight: ranking.weight as f32,
        }
    }
}

impl Ord for Waiting {
    /// The lowest bound is the greatest. Among equal ones a slot is, so that ties end a search early.
    fn cmp(&self, other: &Self) -> Ordering {
        let is_slot = |it: &Self| matches!(it.what, What::Slot(_));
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
