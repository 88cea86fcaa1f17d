//! Divides the hash space into shards.
//!
//! The 2^64 key hashes are split into one range for each shard of a table. The ranges have equal
//! size, as far as possible:
//!
//! | shards | ranges |
//! |---|---|
//! | 1 | `0000000000000000..=ffffffffffffffff` |
//! | 2 | `0000000000000000..=7fffffffffffffff`, `8000000000000000..=ffffffffffffffff` |

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::KeyHash;

/// The range of key hashes of one shard, inclusive at both ends.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HashRange {
    /// The lowest hash.
    #[serde(with = "hexadecimal")]
    pub first: u64,
    /// The highest hash.
    #[serde(with = "hexadecimal")]
    pub last: u64,
}

impl HashRange {
    /// The whole hash space.
    pub const ALL: Self = Self {
        first: 0,
        last: u64::MAX,
    };

    /// Whether the range contains a hash.
    pub fn contains(&self, hash: KeyHash) -> bool {
        (self.first..=self.last).contains(&hash.0)
    }

    /// Its part of all hashes, from 0 to 1.
    pub fn share(&self) -> f64 {
        ((self.last - self.first) as f64 + 1.0) / 2_f64.powi(64)
    }

    /// The first hash of its upper half.
    pub fn middle(&self) -> u64 {
        self.first + (self.last - self.first).div_ceil(2)
    }

    /// Splits the whole hash space into `count` ranges whose sizes differ by at most one. Returns
    /// no ranges for 0.
    pub fn divide(count: u32) -> Vec<Self> {
        (0..count).filter_map(|i| Self::part(i, count)).collect()
    }

    /// One of the ranges that [`HashRange::divide`] returns. `None` if there is no such range.
    pub fn part(index: u32, count: u32) -> Option<Self> {
        let start = |i: u32| ((u128::from(i) << 64) / u128::from(count)) as u64;
        (index < count).then(|| Self {
            first: start(index),
            last: if index + 1 == count {
                u64::MAX
            } else {
                start(index + 1) - 1
            },
        })
    }
}

impl fmt::Display for HashRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}..={:016x}", self.first, self.last)
    }
}

impl fmt::Debug for HashRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HashRange({self})")
    }
}

/// Hashes are hexadecimal strings in JSON, because many parsers read numbers above 2^53 inexactly.
mod hexadecimal {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    // serde requires a reference.
    #[allow(clippy::trivially_copy_pass_by_ref)]
    pub(super) fn serialize<S: Serializer>(value: &u64, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{value:016x}"))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
        let text = std::borrow::Cow::<'de, str>::deserialize(deserializer)?;
        u64::from_str_radix(&text, 16).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_middle_halves_a_range() {
        assert_eq!(HashRange::ALL.middle(), 1 << 63);
        let halves = HashRange::ALL.cut(1 << 63).unwrap();
        assert_eq!(halves.map(|it| it.share().to_string()), ["0.5", "0.5"]);
    }
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn ranges_cover_everything_once_and_are_even(count in 1u32..5000) {
            let ranges = HashRange::divide(count);
            prop_assert_eq!(ranges.len(), count as usize);
            prop_assert_eq!(ranges[0].first, 0);
            prop_assert_eq!(ranges[ranges.len() - 1].last, u64::MAX);
            for pair in ranges.windows(2) {
                prop_assert_eq!(pair[0].last + 1, pair[1].first);
            }
            let sizes = ranges.iter().map(|r| r.last - r.first);
            prop_assert!(sizes.clone().max().unwrap() - sizes.min().unwrap() <= 1);
        }
    }

    #[test]
    fn ranges_read_well_in_json() {
        let json = serde_json::to_string(&HashRange::divide(2)[0]).unwrap();
        assert_eq!(
            json,
            r#"{"first":"0000000000000000","last":"7fffffffffffffff"}"#
        );
        assert_eq!(
            serde_json::from_str::<HashRange>(&json).unwrap(),
            HashRange::divide(2)[0]
        );
    }
}
