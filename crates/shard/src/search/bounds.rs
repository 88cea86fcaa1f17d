//! Notices that the bounds of a search can't be trusted.
//!
//! The usual margin assumes independent errors. But vectors with nearly one direction share their
//! error, so the bounds of a whole group can fail, and hide it. One failed bound says little: any
//! data have some, and a hidden group shows none. So a search looks for three signs:
//!
//! | sign | what it suggests |
//! |---|---|
//! | many costs lie near or below their bounds | a shared error, which may hide a part of the group |
//! | a large share of the bounds fails | the same, if the search reads only a few vectors |
//! | a *probe*, a candidate after the search's end, is among the best | a group that is hidden whole |

use vectors::{Candidate, Margin};

/// Fewer costs below their narrow bounds can be chance.
const LEAST_NEAR: usize = 6;
/// A search in a tight group reads all of it, and so gets probes. A usual one gets none.
const READS_PER_PROBE: usize = 64;

/// What the costs have shown of the bounds, in one list of candidates.
pub(super) struct BoundCheck {
    margin: Margin,
    read: usize,
    near: usize,
    failed: usize,
    probes: usize,
    has_missed: bool,
}

impl BoundCheck {
    pub(super) fn new(margin: Margin) -> Self {
        Self {
            margin,
            read: 0,
            near: 0,
            failed: 0,
            probes: 0,
            has_missed: false,
        }
    }

    /// Whether to read a candidate although its bound rules it out.
    pub(super) fn take_probe(&mut self) -> bool {
        self.probes += 1;
        self.margin == Margin::Usual && self.probes <= self.read / READS_PER_PROBE
    }

    /// `is_kept`: the candidate is among the best so far.
    pub(super) fn note(&mut self, candidate: &Candidate<'_>, cost: f64, is_kept: bool) {
        if self.probes > 0 {
            self.has_missed |= is_kept;
            return;
        }
        self.read += 1;
        self.near += usize::from(cost < candidate.narrow_bound);
        self.failed += usize::from(cost < candidate.bound);
    }

    pub(super) fn needs_safe_margin(&self) -> bool {
        let shares_error = self.near >= LEAST_NEAR.max(self.read / 4);
        let fails_often = 4 * self.failed > self.read;
        self.margin == Margin::Usual && (shares_error || fails_often || self.has_missed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CANDIDATE: Candidate<'_> = Candidate {
        key: &[],
        bound: 1.0,
        narrow_bound: 2.0,
    };

    /// After so many costs that are well above, near and below their bounds.
    fn after(margin: Margin, counts: [usize; 3]) -> BoundCheck {
        let mut check = BoundCheck::new(margin);
        for (count, cost) in counts.into_iter().zip([2.5, 1.5, 0.5]) {
            (0..count).for_each(|_| check.note(&CANDIDATE, cost, true));
        }
        check
    }

    #[test]
    fn a_shared_error_needs_the_safe_margin_and_chance_does_not() {
        for (counts, is_needed) in [
            ([0, 0, 0], false),
            ([16, 3, 1], false),
            ([950, 45, 5], false),
            ([0, 1, 0], false),
            ([0, 10, 0], true),
            ([700, 300, 0], true),
            ([0, 0, 1], true),
        ] {
            assert_eq!(
                after(Margin::Usual, counts).needs_safe_margin(),
                is_needed,
                "{counts:?}"
            );
            assert!(!after(Margin::Safe, counts).needs_safe_margin());
        }
    }

    #[test]
    fn a_long_search_probes_for_a_hidden_group() {
        assert!(!after(Margin::Usual, [63, 0, 0]).take_probe());
        assert!(!after(Margin::Safe, [128, 0, 0]).take_probe());
        let mut check = after(Margin::Usual, [128, 0, 0]);
        for is_kept in [false, true] {
            assert!(check.take_probe());
            check.note(&CANDIDATE, 0.5, is_kept);
            assert_eq!(check.needs_safe_margin(), is_kept);
        }
        assert!(!check.take_probe());
    }
}
