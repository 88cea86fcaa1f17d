//! Decides whether a key differs, or whether the target only lags.

use super::digest::Digest;
use crate::Difference;

/// How long a key that changes on neither side may differ, if no other key shows a lag.
const QUIET_MILLIS: u64 = 5000;
/// The same for a key that has changed.
const CHANGING_MILLIS: u64 = 30_000;
/// The most that the lag of other keys adds.
const MAX_EXTENSION_MILLIS: u64 = 60_000;
/// The most that the time between two looks counts. An outage of a side also holds up `sync`.
const MAX_STEP_MILLIS: u64 = 2000;
/// A key that has changed in the source before so many looks in a row may never be seen equal. A
/// slower one must be: between its records, a stream that lags seems to be at its end.
const BUSY_CHANGES: usize = 3;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Finding {
    /// The target has reached a state of the source, after at least so many milliseconds.
    Equal {
        lag: u64,
    },
    /// It keeps changing on both sides. Each write of `sync` replaces the whole item, so no old
    /// difference is left.
    Busy,
    Differs(Difference),
}

/// A key whose items have differed.
pub(super) struct Suspect {
    /// Its states in the source, in order.
    sources: Vec<Option<Digest>>,
    changes_in_a_row: usize,
    first_target: Option<Digest>,
    has_target_changed: bool,
    seen_at: u64,
    age: u64,
}

impl Suspect {
    pub(super) fn new(source: Option<Digest>, target: Option<Digest>, now: u64) -> Self {
        Self {
            sources: vec![source],
            changes_in_a_row: 0,
            first_target: target,
            has_target_changed: false,
            seen_at: now,
            age: 0,
        }
    }

    /// Takes another look. `lag` is the longest of other keys. `None`: look again.
    pub(super) fn observe(
        &mut self,
        source: Option<Digest>,
        target: Option<Digest>,
        now: u64,
        lag: u64,
    ) -> Option<Finding> {
        let differs = Finding::Differs(match (source, target) {
            (_, None) => Difference::Missing,
            (None, _) => Difference::Extra,
            _ => Difference::Changed,
        });
        if mutant!(SyncVerifySkipsRecheck) {
            return Some(differs);
        }
        if self.sources.last() == Some(&source) {
            self.changes_in_a_row = 0;
        } else {
            self.changes_in_a_row += 1;
            self.sources.push(source);
        }
        if self.sources.contains(&target) {
            return Some(Finding::Equal { lag: self.age });
        }
        self.has_target_changed |= target != self.first_target;
        if self.has_target_changed && self.changes_in_a_row >= BUSY_CHANGES {
            return Some(Finding::Busy);
        }
        self.age += now.saturating_sub(self.seen_at).min(MAX_STEP_MILLIS);
        self.seen_at = now;
        let is_quiet = self.sources.len() == 1 && !self.has_target_changed;
        let limit = if is_quiet {
            QUIET_MILLIS
        } else {
            CHANGING_MILLIS
        };
        (self.age >= limit + (2 * lag).min(MAX_EXTENSION_MILLIS)).then_some(differs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Difference::{Changed, Extra, Missing};
    use Finding::{Busy, Differs, Equal};

    /// Looks once a second. `states` gives the source's and the target's, with 0 for no item.
    fn watch(lag: u64, states: fn(u64) -> [u64; 2]) -> (u64, Finding) {
        let at = |second| states(second).map(|it| (it > 0).then_some(Digest(it)));
        let mut suspect = Suspect::new(at(0)[0], at(0)[1], 0);
        let look = |it| Some((it, suspect.observe(at(it)[0], at(it)[1], it * 1000, lag)?));
        (1..100).find_map(look).unwrap()
    }

    #[test]
    fn a_lasting_difference_is_reported() {
        assert_eq!(watch(0, |_| [1, 0]), (5, Differs(Missing)));
        assert_eq!(watch(0, |_| [0, 1]), (5, Differs(Extra)));
        assert_eq!(watch(1000, |_| [1, 2]), (7, Differs(Changed)));
        assert_eq!(watch(0, |it| [it + 2, 1]), (30, Differs(Changed)));
        assert_eq!(watch(0, |it| [1, it + 2]), (30, Differs(Changed)));
    }

    #[test]
    fn lag_hot_keys_and_outages_give_no_alarm() {
        assert_eq!(watch(0, |it| [1, it / 4]), (4, Equal { lag: 3000 }));
        assert_eq!(watch(3000, |it| [1, it / 10]), (10, Equal { lag: 9000 }));
        assert_eq!(watch(0, |it| [it + 2, it]), (2, Equal { lag: 1000 }));
        assert_eq!(watch(0, |it| [it * 100 + 50, it * 100]), (3, Busy));
        let item = Some(Digest(1));
        assert_eq!(
            Suspect::new(item, None, 0).observe(item, None, 600_000, 0),
            None
        );
    }
}
