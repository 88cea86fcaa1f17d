//! Copies the keys and values of a page into a few buffers of its own.
//!
//! The store returns slices of its blocks. A slice keeps its whole block in memory, and that may have
//! a large item which the page lacks. The buffers take at most three times the size of the copies.

use bytes::{Bytes, BytesMut};
use model::Key;

/// A new buffer has room for as much as was copied so far, up to this size.
const BUFFER_BYTES: usize = 32 << 10;
/// A longer slice gets a buffer of its own, because it could leave much of a shared one unused.
const MOST_SHARED_BYTES: usize = BUFFER_BYTES / 8;

#[derive(Default)]
pub(super) struct Copies {
    /// The unused rest of the last buffer.
    room: BytesMut,
    copied_bytes: usize,
}

impl Copies {
    /// Replaces a slice by its copy.
    pub(super) fn detach(&mut self, slice: &mut Bytes) {
        if slice.is_empty() || slice.len() > MOST_SHARED_BYTES {
            *slice = Bytes::copy_from_slice(slice);
            return;
        }
        if self.room.capacity() < slice.len() {
            let usual = self.copied_bytes.min(BUFFER_BYTES);
            self.room = BytesMut::with_capacity(usual.max(slice.len()));
        }
        self.room.extend_from_slice(slice);
        self.copied_bytes += slice.len();
        *slice = self.room.split().freeze();
    }

    pub(super) fn detach_key(&mut self, key: &mut Key) {
        self.detach(&mut key.partition);
        self.detach(&mut key.sort);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_are_equal_and_let_their_block_go() {
        let block: Bytes = (0..3 * BUFFER_BYTES).map(|it| it as u8).collect();
        let ranges = [0..0, 1..9, 5..2000, 7..8, 0..block.len(), 9..9, 3..90];
        let mut slices = ranges.clone().map(|it| block.slice(it));
        let mut copies = Copies::default();
        for slice in &mut slices {
            copies.detach(slice);
        }
        assert!(block.is_unique());
        assert!(slices == ranges.map(|it| block.slice(it)));
    }

    #[test]
    fn a_large_value_leaves_the_shared_buffer_to_the_next_key() {
        let mut copies = Copies::default();
        for _ in 0..3 {
            copies.detach(&mut Bytes::from_static(b"key"));
        }
        let room = copies.room.capacity();
        copies.detach(&mut Bytes::from(vec![0; BUFFER_BYTES]));
        assert!(room > 0 && copies.room.capacity() == room);
    }
}
