//! Escapes a text for JSON, a *block* of 32 bytes at a time.
//!
//! A byte is *special* if it needs an escape. A block without special bytes is copied. In any other
//! block, each special byte becomes its letter. Then each byte gets a backslash, and one shuffle
//! drops the backslashes that are too many. With ⏎ for a line feed:
//!
//! | step | bytes |
//! |---|---|
//! | the text | `a"b⏎` |
//! | the letters | `a"bn` |
//! | the pairs | `\a\"\b\n` |
//! | after the shuffle | `a\"b\n` |
//!
//! So JSON inside a string takes no branch for each of its quotes. Only a block with a control
//! character that has no letter is written one escape after the other.

#![expect(
    clippy::inline_always,
    reason = "only inlined code gets the chosen instructions"
)]

use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, u8x16, u8x32};

#[cfg(test)]
mod tests;

/// The bytes that [`plain_bytes`] tests.
pub(super) const CHUNK: usize = 16;
const BLOCK: usize = 32;
/// The bytes whose pairs fill one shuffle.
const GROUP: usize = 8;

/// What follows the backslash for the first control characters. All later ones have `u` too.
const LETTERS: [u8; 16] = *b"uuuuuuuubtnufruu";

/// The places in a group's pairs that stay. The index has a bit for each special byte.
static SHUFFLES: [[u8; 2 * GROUP]; 1 << GROUP] = {
    let mut shuffles = [[0; 2 * GROUP]; 1 << GROUP];
    let mut special = 0;
    while special < shuffles.len() {
        let mut kept = 0;
        let mut place = 0;
        while place < 2 * GROUP {
            let is_letter = place % 2 == 1;
            if is_letter || special >> (place / 2) & 1 == 1 {
                shuffles[special][kept] = place as u8;
                kept += 1;
            }
            place += 1;
        }
        special += 1;
    }
    shuffles
};

/// With how many bytes a chunk begins that are ASCII and not special.
///
/// It uses the instructions that every processor has. A choice would cost more than the test.
#[inline(always)]
pub(super) fn plain_bytes(chunk: &[u8; CHUNK]) -> usize {
    dispatch!(Level::baseline(), simd => {
        let bytes = u8x16::load_array_ref(simd, chunk);
        let others = special(bytes) | bytes.simd_ge(0x80);
        (others.to_bitmask() as u16).trailing_zeros() as usize
    })
}

/// Appends a text without quotes around it. `None`, and nothing is appended, unless it is UTF-8.
pub(super) fn write(level: Level, text: &[u8], out: &mut Vec<u8>) -> Option<()> {
    let start = out.len();
    let is_ascii = dispatch!(level, simd => write_blocks(simd, text, out));
    if is_ascii || simdutf8::basic::from_utf8(text).is_ok() {
        return Some(());
    }
    out.truncate(start);
    None
}

/// Returns whether the text is ASCII.
#[inline(always)]
fn write_blocks<S: Simd>(simd: S, text: &[u8], out: &mut Vec<u8>) -> bool {
    let (blocks, rest) = text.as_chunks::<BLOCK>();
    // Spaces fill the last block. They need no escape, so as many bytes are cut off at the end.
    let mut last = [b' '; BLOCK];
    last[..rest.len()].copy_from_slice(rest);

    let mut all_bits = u8x32::splat(simd, 0);
    for block in blocks {
        all_bits |= u8x32::load_array_ref(simd, block);
        write_block(simd, block, out);
    }
    all_bits |= u8x32::load_array_ref(simd, &last);
    write_block(simd, &last, out);
    out.truncate(out.len() - (BLOCK - rest.len()));
    all_bits.simd_ge(0x80).all_false()
}

#[inline(always)]
fn write_block<S: Simd>(simd: S, block: &[u8; BLOCK], out: &mut Vec<u8>) {
    let bytes = u8x32::load_array_ref(simd, block);
    let special = special(bytes);
    if special.all_false() {
        return out.extend_from_slice(&bytes.to_array());
    }

    let table = u8x32::block_splat(u8x16::load_array(simd, LETTERS));
    let of_controls = table.swizzle_dyn_within_blocks(bytes.min(LETTERS.len() as u8 - 1));
    let letters = bytes.simd_le(0x1F).select(of_controls, bytes);
    let special_bits = special.to_bitmask() as u32;
    if (special & letters.simd_eq(b'u')).any_true() {
        return write_singly(block, special_bits, out);
    }

    let backslashes = u8x16::splat(simd, b'\\');
    let (front, back) = letters.split();
    let groups = [
        backslashes.zip_low(front),
        backslashes.zip_high(front),
        backslashes.zip_low(back),
        backslashes.zip_high(back),
    ];
    // Each group overwrites the unused end of the one before it.
    let mut end = out.len();
    out.extend_from_slice(&[0; 2 * BLOCK]);
    let room = out.as_mut_slice();
    for (pairs, special) in groups.into_iter().zip(special_bits.to_le_bytes()) {
        let escaped = pairs.swizzle_dyn(SHUFFLES[usize::from(special)]);
        escaped.store_slice(&mut room[end..][..2 * GROUP]);
        end += GROUP + special.count_ones() as usize;
    }
    out.truncate(end);
}

/// Which bytes need an escape.
#[inline(always)]
fn special<S: Simd, V: SimdBase<S, Element = u8>>(bytes: V) -> V::Mask {
    bytes.simd_le(0x1F) | bytes.simd_eq(b'"') | bytes.simd_eq(b'\\')
}

/// Writes a block one escape after the other. `special` has a bit for each byte that needs one.
#[inline(never)]
fn write_singly(block: &[u8; BLOCK], mut special: u32, out: &mut Vec<u8>) {
    let hex = |digit: u8| b"0123456789abcdef"[usize::from(digit)];
    let mut written = 0;
    while special != 0 {
        let place = special.trailing_zeros() as usize;
        out.extend_from_slice(&block[written..place]);
        let byte = block[place];
        match (byte, LETTERS.get(usize::from(byte))) {
            (b'"' | b'\\', _) => out.extend_from_slice(&[b'\\', byte]),
            (_, None | Some(b'u')) => {
                out.extend_from_slice(br"\u00");
                out.extend_from_slice(&[hex(byte / 16), hex(byte % 16)]);
            }
            (_, Some(&letter)) => out.extend_from_slice(&[b'\\', letter]),
        }
        written = place + 1;
        special &= special - 1;
    }
    out.extend_from_slice(&block[written..]);
}
