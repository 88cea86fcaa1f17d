//! Decides whether this router can write to the backup store.
//!
//! A write that fails or is slow only raises a *doubt*, because the cause may be its size or its
//! folder. Any write that succeeds ends the doubt. Until then the router makes small *trial writes*,
//! and only their failure is a fault. So a sound store gets no extra requests.
//!
//! Times are parts of a `round`, the pause of an idle archive.

use std::time::Duration;

use tokio::time::Instant;

/// A failed trial is a fault once the doubt has lasted for this part of a round.
const DOUBT_PART: u32 = 4;
/// A fault ends once trials have succeeded for this part, so that work does not move back and forth.
const RECOVERY_PART: u32 = 2;

/// See the [module](self).
#[derive(Default)]
pub(crate) struct StoreWrites {
    doubted_since: Option<Instant>,
    fault: Option<Fault>,
}

struct Fault {
    reason: String,
    /// The first success since the last failed trial.
    works_since: Option<Instant>,
}

impl StoreWrites {
    pub(crate) fn doubt(&mut self, now: Instant) {
        self.doubted_since.get_or_insert(now);
    }

    pub(crate) fn note_success(&mut self, now: Instant) {
        self.doubted_since = None;
        if let Some(fault) = &mut self.fault {
            fault.works_since.get_or_insert(now);
        }
    }

    pub(crate) fn note_trial(&mut self, result: Result<(), String>, now: Instant, round: Duration) {
        if let Err(reason) = result {
            let doubted_for = now - *self.doubted_since.get_or_insert(now);
            if self.fault.is_some() || doubted_for >= round / DOUBT_PART {
                self.fault = Some(Fault {
                    reason,
                    works_since: None,
                });
            }
            return;
        }
        self.note_success(now);
        let works_since = self.fault.as_ref().and_then(|it| it.works_since);
        if works_since.is_some_and(|since| now - since >= round / RECOVERY_PART) {
            self.fault = None;
        }
    }

    pub(crate) fn needs_trial(&self) -> bool {
        self.doubted_since.is_some() || self.fault.is_some()
    }

    /// Why the router should get no work for the store.
    pub(crate) fn fault(&self) -> Option<&str> {
        Some(&self.fault.as_ref()?.reason)
    }

    /// Whether there is a fault, and no sign of its end.
    pub(in crate::core) fn is_failing(&self) -> bool {
        self.fault
            .as_ref()
            .is_some_and(|it| it.works_since.is_none())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    enum Event {
        Doubt,
        Written,
        TrialFails,
        TrialPasses,
    }

    #[test]
    fn only_lasting_failures_are_a_fault_and_only_lasting_successes_end_it() {
        use Event::{Doubt, TrialFails, TrialPasses, Written};
        let mut writes = StoreWrites::default();
        let start = Instant::now();
        let round = Duration::from_mins(1);
        for (second, event, expected) in [
            // A slow store.
            (0, Doubt, "doubted"),
            (50, TrialPasses, "sound"),
            // A trial times out behind large files that arrive.
            (60, Doubt, "doubted"),
            (70, Written, "sound"),
            (75, TrialFails, "doubted"),
            // A store that fails, and then works now and again.
            (89, TrialFails, "doubted"),
            (90, TrialFails, "failing"),
            (95, TrialPasses, "recovering"),
            (100, TrialFails, "failing"),
            (105, TrialPasses, "recovering"),
            (134, TrialPasses, "recovering"),
            (135, TrialPasses, "sound"),
        ] {
            let now = start + Duration::from_secs(second);
            match event {
                Doubt => writes.doubt(now),
                Written => writes.note_success(now),
                TrialFails => writes.note_trial(Err("full".to_owned()), now, round),
                TrialPasses => writes.note_trial(Ok(()), now, round),
            }
            let found = match writes.fault() {
                Some(_) if writes.is_failing() => "failing",
                Some(_) => "recovering",
                None if writes.needs_trial() => "doubted",
                None => "sound",
            };
            assert_eq!(found, expected, "{second}");
        }
    }
}
