//! A *label* stands for the value of an attribute in a [`Filter`](crate::Filter).
//!
//! Routers and data nodes of different versions must compute the same labels.

/// The label of an absent attribute. All others are higher.
pub const MISSING: u64 = 0;

/// The label of a number. Labels sort like their numbers.
pub fn of_number(number: f64) -> u64 {
    // The addition turns a negative zero into zero.
    let bits = (number + 0.0).to_bits();
    if number < 0.0 { !bits } else { bits | 1 << 63 }
}

/// The label of a string or a binary value: a hash of 64 bits.
pub fn of_bytes(bytes: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64(bytes).max(MISSING + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_sort_like_numbers_and_are_pinned() {
        let labels = [-1e126, -1.0, -1e-130, 0.0, 1e-130, 1.0, 1e126].map(of_number);
        assert!(labels[0] > MISSING && labels.is_sorted_by(|a, b| a < b));
        assert_eq!([0.0, -0.0].map(of_number), [1 << 63; 2]);
        assert_eq!(of_bytes(b""), 0x2d06_8005_38d3_94c2);
    }
}
