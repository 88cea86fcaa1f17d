//! The ids in the header `x-amzn-requestid`. Clients write them to their logs.
//!
//! An id has 52 capital letters and digits, as in AWS. The first 12 hold a counter of 60 bits, which
//! each connection starts at random. The others are drawn once for each connection.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::core::activity::slow::HttpRequestId;

const ALPHABET: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
/// How many characters hold the counter.
const COUNTED: usize = 12;
/// It is odd, so the counter takes all values before it repeats one. It is large, so that the ids of
/// a connection don't look alike.
const STEP: u64 = 0x9e37_79b9_7f4a_7c15;

/// The ids of one connection.
pub(super) struct RequestIds {
    random: HttpRequestId,
    counter: AtomicU64,
}

impl RequestIds {
    pub(super) fn new() -> Self {
        let bytes: HttpRequestId = rand::random();
        Self {
            random: bytes.map(|byte| character(byte.into())),
            counter: AtomicU64::new(rand::random()),
        }
    }

    pub(super) fn next(&self) -> HttpRequestId {
        let mut counter = self.counter.fetch_add(STEP, Ordering::Relaxed);
        let mut id = self.random;
        for place in id[..COUNTED].iter_mut().rev() {
            *place = character(counter);
            counter /= ALPHABET.len() as u64;
        }
        id
    }
}

/// The character for the lowest five bits.
fn character(bits: u64) -> u8 {
    ALPHABET[bits as usize % ALPHABET.len()]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn ids_have_amazons_form_and_differ_within_and_between_connections() {
        let mut seen = BTreeSet::new();
        for ids in [RequestIds::new(), RequestIds::new()] {
            for _ in 0..2000 {
                let id = ids.next();
                let is_valid = |byte: &u8| byte.is_ascii_uppercase() || byte.is_ascii_digit();
                assert!(id.iter().all(is_valid));
                assert!(seen.insert(id));
            }
        }
    }
}
