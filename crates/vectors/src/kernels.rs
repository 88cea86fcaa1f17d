//! The inner loops. Each is compiled for AVX-512, AVX2 and SSE, or for NEON, and the processor's
//! form is chosen at run time. Sums have a fixed order, so all forms give the same result.

#![expect(
    clippy::inline_always,
    reason = "only inlined code gets the chosen instructions"
)]

use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, f32x8, f32x16, f64x8, u8x16, u8x64, u16x32, u32x16, u64x8};

/// The number of vectors that are scanned together.
pub(crate) const BLOCK: usize = 64;
/// The highest entry of a [`Table`]. Four fit into a byte, and those of 4,096 dimensions into two.
pub(crate) const TABLE_MAX: u8 = 63;

/// A byte of each vector of a block: the signs of eight dimensions.
pub(crate) type Row = [u8; BLOCK];
/// What each combination of four signs adds to a sum.
pub(crate) type Table = [u8; 16];

/// The place in a [`Row`] of a block's vector. The sums of even bytes come out first.
pub(crate) fn place_in_row(lane: usize) -> usize {
    lane % (BLOCK / 2) * 2 + lane / (BLOCK / 2)
}

/// For each vector of a block, the sum of the entries that its signs select. The number of rows is
/// even, and each has two tables.
#[inline(always)]
pub(crate) fn look_up<S: Simd>(simd: S, rows: &[Row], tables: &[Table]) -> [u16; BLOCK] {
    let [mut both, mut odd] = [u16x32::splat(simd, 0); 2];
    for (rows, tables) in rows
        .as_chunks::<2>()
        .0
        .iter()
        .zip(tables.as_chunks::<4>().0)
    {
        let mut sum = u8x64::splat(simd, 0);
        for (row, [first, second]) in rows.iter().zip(tables.as_chunks::<2>().0) {
            let low = u8x64::from_slice(simd, row);
            let high: u8x64<S> = (low.bitcast::<u16x32<S>>() >> 4).bitcast();
            let first = u8x64::block_splat(u8x16::from_slice(simd, first));
            let second = u8x64::block_splat(u8x16::from_slice(simd, second));
            sum += first.swizzle_dyn_within_blocks(low & 15);
            sum += second.swizzle_dyn_within_blocks(high & 15);
        }
        let pairs: u16x32<S> = sum.bitcast();
        both += pairs;
        odd += pairs >> 8;
    }
    let mut sums = [0; BLOCK];
    (both - (odd << 8)).store_slice(&mut sums[..BLOCK / 2]);
    odd.store_slice(&mut sums[BLOCK / 2..]);
    sums
}

/// The lowest of a block's numbers, none of which is NaN.
#[inline(always)]
pub(crate) fn lowest<S: Simd>(simd: S, numbers: &[f32; BLOCK]) -> f32 {
    let mut lanes = f32x16::splat(simd, f32::INFINITY);
    for part in numbers.as_chunks::<16>().0 {
        lanes = lanes.min(f32x16::from_slice(simd, part));
    }
    lanes.reduce_min()
}

/// The product of a vector with numbers of four bits. The low halves of the bytes belong to the
/// first half of the vector. Their count is a multiple of 16.
#[inline(always)]
pub(crate) fn dot_with_nibbles<S: Simd>(simd: S, vector: &[f32], nibbles: &[u8]) -> f32 {
    let (front, back) = vector.as_chunks::<16>().0.split_at(nibbles.len() / 16);
    let mut sums = f32x16::splat(simd, 0.0);
    for ((bytes, front), back) in nibbles.as_chunks::<16>().0.iter().zip(front).zip(back) {
        let bytes = u32x16::from_fn(simd, |lane| u32::from(bytes[lane]));
        let low: f32x16<S> = (bytes & 15).to_float();
        let high: f32x16<S> = (bytes >> 4).to_float();
        sums += low * f32x16::from_slice(simd, front) + high * f32x16::from_slice(simd, back);
    }
    sums.iter().sum()
}

/// A bit for each label that is in a range, which includes both ends.
pub(crate) fn between(labels: &[u64; BLOCK], low: u64, high: u64) -> u64 {
    let Some(width) = high.checked_sub(low) else {
        return 0;
    };
    dispatch!(Level::new(), simd => {
        let mut beyond = 0;
        for (part, labels) in labels.as_chunks::<8>().0.iter().enumerate() {
            // A label below the range wraps around.
            let distances = u64x8::from_slice(simd, labels) - low;
            beyond |= distances.simd_gt(width).to_bitmask() << (8 * part);
        }
        !beyond
    })
}

pub(crate) fn dot(one: &[f64], other: &[f64]) -> f64 {
    dispatch!(Level::new(), simd => sum::<_, f64x8<_>>(simd, one, other, Term::Product))
}

pub(crate) fn squared_distance(one: &[f64], other: &[f64]) -> f64 {
    dispatch!(Level::new(), simd => sum::<_, f64x8<_>>(simd, one, other, Term::SquaredDifference))
}

pub(crate) fn dot_f32(one: &[f32], other: &[f32]) -> f32 {
    dispatch!(Level::new(), simd => sum::<_, f32x8<_>>(simd, one, other, Term::Product))
}

pub(crate) fn sum_of_magnitudes(vector: &[f32]) -> f32 {
    dispatch!(Level::new(), simd => sum::<_, f32x8<_>>(simd, vector, vector, Term::Magnitude))
}

/// What a dimension of two vectors adds to a sum. A closure might not be inlined.
#[derive(Clone, Copy)]
enum Term {
    Product,
    SquaredDifference,
    /// Of the first vector.
    Magnitude,
}

impl Term {
    #[inline(always)]
    fn of<S: Simd, V: SimdFloat<S>>(self, one: V, other: V) -> V {
        match self {
            Self::Product => one * other,
            Self::SquaredDifference => (one - other) * (one - other),
            Self::Magnitude => one.abs(),
        }
    }
}

/// Adds a term for each dimension, in 16 separate sums. `V` holds eight of them. These sums are
/// then added in their order, and last the terms that are left over.
#[inline(always)]
fn sum<S, V>(simd: S, one: &[V::Element], other: &[V::Element], term: Term) -> V::Element
where
    S: Simd,
    V: SimdFloat<S>,
{
    let (one, one_rest) = one.as_chunks::<16>();
    let (other, other_rest) = other.as_chunks::<16>();
    let mut sums = [V::splat(simd, V::Element::default()); 2];
    for (one, other) in one.iter().zip(other) {
        for (half, sum) in sums.iter_mut().enumerate() {
            let one = V::from_slice(simd, &one[8 * half..][..8]);
            let other = V::from_slice(simd, &other[8 * half..][..8]);
            *sum += term.of(one, other);
        }
    }
    let mut total = V::Element::default();
    for half in sums {
        for sum in half.to_array() {
            total += sum;
        }
    }
    for (one, other) in one_rest.iter().zip(other_rest) {
        total += term.of(V::splat(simd, *one), V::splat(simd, *other))[0];
    }
    total
}

/// Turns each pair of dimensions that are half a vector apart by 45°, and makes them neighbours.
/// The factors are ±√½.
pub(crate) fn butterfly(from: &[f32], factors: &[f32], to: &mut [f32]) {
    let (front, back) = from.split_at(from.len() / 2);
    let (of_front, of_back) = factors.split_at(front.len());
    let pairs = front.iter().zip(of_front).zip(back.iter().zip(of_back));
    dispatch!(Level::new(), _simd => {
        for (to, (front, back)) in to.as_chunks_mut().0.iter_mut().zip(pairs) {
            let (front, back) = (front.0 * front.1, back.0 * back.1);
            *to = [front + back, front - back];
        }
    });
}

#[cfg(test)]
mod tests {
    use std::array::from_fn;

    use super::*;

    fn levels() -> Vec<Level> {
        let best = Level::new();
        #[cfg(target_arch = "x86_64")]
        let lower = [
            best.as_avx2().map(Level::Avx2),
            best.as_sse4_2().map(Level::Sse4_2),
        ];
        #[cfg(not(target_arch = "x86_64"))]
        let lower = [None];
        lower
            .into_iter()
            .flatten()
            .chain([best, Level::baseline()])
            .collect()
    }

    fn byte(seed: usize) -> u8 {
        xxhash_rust::xxh3::xxh3_64(&seed.to_le_bytes()) as u8
    }

    #[test]
    fn each_form_of_the_look_up_equals_the_portable_one() {
        for (count, least) in [(2, 0), (100, 0), (512, TABLE_MAX)] {
            let rows: Vec<Row> = (0..count)
                .map(|row| from_fn(|at| byte(row * BLOCK + at)))
                .collect();
            let table =
                |table: usize| from_fn(|at| (byte(!(table * 16 + at)) & TABLE_MAX).max(least));
            let tables: Vec<Table> = (0..2 * count).map(table).collect();
            let expected: [u16; BLOCK] = from_fn(|lane| {
                let bytes = rows.iter().map(|row| usize::from(row[place_in_row(lane)]));
                let nibbles = bytes.flat_map(|byte| [byte & 15, byte >> 4]);
                nibbles
                    .zip(&tables)
                    .map(|(at, table)| u16::from(table[at]))
                    .sum()
            });
            for level in levels() {
                let found = dispatch!(level, simd => look_up(simd, &rows, &tables));
                assert_eq!(found, expected, "{level:?}");
            }
        }
    }

    /// Sevenths are rounded, so another order gives other bits.
    #[test]
    fn each_form_of_a_sum_adds_in_the_same_order() {
        let number = |seed: usize| (f64::from(byte(seed)) - 100.0) / 7.0;
        for length in 0..100 {
            let one: Vec<_> = (0..length).map(number).collect();
            let other: Vec<_> = (length..2 * length).map(number).collect();
            let assert_sum = |term: Term, plain: fn(f64, f64) -> f64| {
                let terms: Vec<_> = one.iter().zip(&other).map(|(a, b)| plain(*a, *b)).collect();
                let (chunks, rest) = terms.as_chunks::<16>();
                let sums = (0..16).map(|lane| chunks.iter().fold(0.0, |sum, it| sum + it[lane]));
                let expected: f64 = sums.chain(rest.iter().copied()).sum();
                for level in levels() {
                    let found =
                        dispatch!(level, simd => sum::<_, f64x8<_>>(simd, &one, &other, term));
                    assert_eq!(found.to_bits(), expected.to_bits(), "{level:?}, {length}");
                }
            };
            assert_sum(Term::Product, |a, b| a * b);
            assert_sum(Term::SquaredDifference, |a, b| (a - b) * (a - b));
            assert_sum(Term::Magnitude, |a, _| a.abs());
        }
    }

    #[test]
    fn each_form_of_the_other_kernels_equals_the_portable_one() {
        for seed in (0..10_000).step_by(100) {
            let vector: [f32; BLOCK] = from_fn(|at| f32::from(byte(seed + at)) - 100.0);
            let bytes: [u8; BLOCK / 2] = from_fn(|at| byte(seed + BLOCK + at));
            let nibbles = [bytes.map(|it| it & 15), bytes.map(|it| it >> 4)].concat();
            let product: f32 = nibbles
                .iter()
                .zip(vector)
                .map(|(a, b)| f32::from(*a) * b)
                .sum();
            let least = vector.into_iter().fold(f32::MAX, f32::min);
            for level in levels() {
                let found = dispatch!(level, simd => {
                    (dot_with_nibbles(simd, &vector, &bytes), lowest(simd, &vector))
                });
                assert_eq!(found, (product, least), "{level:?}");
            }
        }
    }
}
