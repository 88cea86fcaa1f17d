//! Scans the signs of all matching vectors, which gives each a rough bound of its rank.

use std::ops::Range;
use std::panic::resume_unwind;
use std::sync::LazyLock;
use std::thread;

use fearless_simd::{Level, dispatch};

use super::Codes;
use super::segment::SEGMENT;
use super::space::Ranking;
use crate::Filter;
use crate::kernels::{self, BLOCK, TABLE_MAX, Table};

/// The standard deviation of the error in the product of signs and a direction: √(1 − 2/π), and a
/// little for the rounding of the tables.
pub(super) const SIGNS_DEVIATION: f32 = 0.61;
/// With so few matches in a block, their fine codes are quicker to read than its signs.
const FEW: u32 = 2;
/// Covers the rounding of a base.
const ROUNDING: f32 = 1e-6;
/// One core can't use all of the memory's bandwidth. So each part of this many segments gets a
/// thread, whose start costs little beside its work.
const PART_SEGMENTS: usize = 128;
static MOST_PARTS: LazyLock<usize> =
    LazyLock::new(|| thread::available_parallelism().map_or(1, |cores| cores.get().min(4)));

/// A block's first slot, and its bounds. Vectors that don't match have infinity.
pub(super) type RoughBlock = (usize, [f32; BLOCK]);

/// The result for some segments.
pub(super) struct Scanned {
    pub(super) blocks: Vec<RoughBlock>,
    /// The lowest bound of each.
    pub(super) lowest: Vec<f32>,
    /// The slots and bounds of the matches in other blocks.
    pub(super) lone: Vec<(usize, f32)>,
}

/// Without an estimator, all bounds are negative infinity.
pub(super) fn scan(
    codes: &Codes,
    estimator: Option<&SignEstimator>,
    filter: Option<&Filter>,
) -> Vec<Scanned> {
    let count = codes.segments.len();
    let parts = (count / PART_SEGMENTS).clamp(1, *MOST_PARTS);
    let run = move |part: usize| {
        scan_part(
            codes,
            count * part / parts..count * (part + 1) / parts,
            estimator,
            filter,
        )
    };
    thread::scope(|scope| {
        let start = |part| {
            (
                part,
                thread::Builder::new().spawn_scoped(scope, move || run(part)),
            )
        };
        let others: Vec<_> = (1..parts).map(start).collect();
        let mut all = vec![run(0)];
        all.extend(others.into_iter().map(|(part, thread)| match thread {
            Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
            Err(_) => run(part),
        }));
        all
    })
}

fn scan_part(
    codes: &Codes,
    segments: Range<usize>,
    estimator: Option<&SignEstimator>,
    filter: Option<&Filter>,
) -> Scanned {
    let (level, rows) = (Level::new(), codes.space.width / 8);
    let mut blocks = Vec::with_capacity(segments.len() * SEGMENT / BLOCK);
    let (mut lowest, mut lone) = (Vec::with_capacity(blocks.capacity()), Vec::new());
    for number in segments {
        let segment = &codes.segments[number];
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
                if let Some(&SignEstimator { ref tables, step, start, weight }) = estimator {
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
            lowest.push(bound);
            blocks.push((first, bounds));
        }
    }
    Scanned {
        blocks,
        lowest,
        lone,
    }
}

/// The base's part of a bound.
#[inline]
pub(super) fn weighted(base: f32, weight: f32) -> f32 {
    let product = base * weight;
    if base > f32::NEG_INFINITY {
        product - ROUNDING * product.abs()
    } else {
        base
    }
}

/// A sum of the tables' entries, times `step` and plus `start`, is the highest product of the query
/// and a vector of scale 1.
pub(super) struct SignEstimator {
    tables: Vec<Table>,
    step: f32,
    start: f32,
    weight: f32,
}

impl SignEstimator {
    pub(super) fn new(ranking: &Ranking, margin: f32) -> Self {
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
