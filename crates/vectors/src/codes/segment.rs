//! The layout of codes in memory.
//!
//! A vector has two codes of its direction: the *signs*, and a *fine* one with four bits for each
//! dimension. Each code `c` of a direction `d` estimates `d·q` as `c·q / c·d`, without bias (RaBitQ;
//! Gao and Long, SIGMOD 2024).

use crate::kernels::{BLOCK, Row, dot_f32, place_in_row, sum_of_magnitudes};

/// The vectors of a full segment. Its parts grow by doubling, so they end without spare room.
pub(super) const SEGMENT: usize = 16 * BLOCK;
/// The value of a fine code that stands for zero.
pub(super) const FINE_ZERO: f32 = 7.5;
/// The distance between 16 levels that fits a normal distribution best, in standard deviations.
const FINE_STEP: f32 = 0.335;

/// Some blocks of vectors. What a scan reads is contiguous.
#[derive(Default)]
pub(super) struct Segment {
    pub(super) blocks: Vec<Block>,
    /// For each block, a row for every eight dimensions.
    pub(super) signs: Vec<Row>,
    /// For each column, its blocks.
    pub(super) labels: Vec<Vec<[u64; BLOCK]>>,
    pub(super) fine: Vec<u8>,
    pub(super) slots: Vec<Slot>,
}

pub(super) struct Block {
    /// A bit for each slot that has a vector.
    pub(super) used: u64,
    /// Negative infinity for a vector without a code, which every search reads.
    pub(super) bases: [f32; BLOCK],
    /// A vector's length, divided by the product of its direction and its signs.
    pub(super) scales: [f32; BLOCK],
}

#[derive(Default, Clone)]
pub(super) struct Slot {
    pub(super) key: Box<[u8]>,
    pub(super) length: f32,
    /// The inverse of the product of the direction and its fine code.
    pub(super) scale: f32,
    /// The standard deviation of the fine estimate, for a perpendicular query.
    pub(super) deviation: f32,
}

impl Segment {
    pub(super) fn block_bytes(width: usize, columns: usize) -> usize {
        size_of::<Block>() + BLOCK * (width / 8 + width / 2 + 8 * columns + size_of::<Slot>())
    }

    pub(super) fn add_block(&mut self, width: usize, columns: usize) {
        self.blocks.push(Block {
            used: 0,
            bases: [0.0; BLOCK],
            scales: [0.0; BLOCK],
        });
        let count = self.blocks.len();
        self.signs.resize(count * width / 8, [0; BLOCK]);
        self.labels.resize(columns, Vec::new());
        for column in &mut self.labels {
            column.push([0; BLOCK]);
        }
        self.fine.resize(count * BLOCK * width / 2, 0);
        self.slots.resize(count * BLOCK, Slot::default());
    }

    pub(super) fn encode(&mut self, at: usize, direction: &[f32], length: f32) {
        let (width, block, lane) = (direction.len(), at / BLOCK, at % BLOCK);
        let rows = &mut self.signs[block * width / 8..];
        for (row, eight) in rows.iter_mut().zip(direction.as_chunks::<8>().0) {
            let bits = (0..8).map(|bit| u8::from(eight[bit] > 0.0) << bit);
            row[place_in_row(lane)] = bits.fold(0, |byte, bit| byte | bit);
        }
        // Both products are at least 1, unless the vector is the centre.
        let with_signs = sum_of_magnitudes(direction).max(1.0);
        self.blocks[block].scales[lane] = length / with_signs;

        let steps = (width as f32).sqrt() / FINE_STEP;
        let level = |it: &f32| (it * steps + 8.0).clamp(0.0, 15.0) as u8;
        let levels: Vec<_> = direction.iter().map(level).collect();
        let pairs = levels.iter().zip(&levels[width / 2..]);
        for (byte, (low, high)) in self.fine[at * width / 2..].iter_mut().zip(pairs) {
            *byte = low | high << 4;
        }
        let code: Vec<_> = levels.iter().map(|it| f32::from(*it) - FINE_ZERO).collect();
        let slot = &mut self.slots[at];
        slot.length = length;
        slot.scale = dot_f32(&code, direction).max(1.0).recip();
        let squared_error = dot_f32(&code, &code) * slot.scale * slot.scale - 1.0;
        slot.deviation = (squared_error.max(0.0) / (width - 1) as f32).sqrt();
    }
}
