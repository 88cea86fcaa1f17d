//! Decides when one table gets a scheduled backup.

use std::time::Duration;

use tokio::time::Instant;

/// A failed attempt can leave a backup, so the pauses within a slot double, up to so many times.
const MOST_DOUBLINGS: u32 = 9;

/// A table's newest complete scheduled backup.
#[derive(Debug, Clone, Copy)]
pub(super) struct Last {
    pub(super) number: u64,
    pub(super) slot: u64,
    pub(super) millis: u64,
}

/// What the schedule knows of a table.
#[derive(Debug, Default)]
pub(super) struct Standing {
    last: Option<Last>,
    /// `last` holds for this version of the table's features, until this time.
    known: Option<(u64, Instant)>,
    slot: Option<u64>,
    /// The backup that was running when the slot began. If it gets complete, it also counts for this
    /// slot, so that the table's next one has the time of the others again.
    overrun: Option<u64>,
    attempts: u32,
    next_attempt: Option<Instant>,
    /// Why the last look or attempt has failed.
    pub(super) failure: Option<String>,
}

impl Standing {
    pub(super) fn is_outdated(&self, version: u64, now: Instant) -> bool {
        self.known
            .is_none_or(|(known, until)| known != version || until <= now)
    }

    /// Takes the result of a look into the store.
    pub(super) fn note(
        &mut self,
        found: Result<Option<Last>, String>,
        version: u64,
        until: Instant,
    ) {
        match found {
            Ok(last) => (self.last, self.known) = (last, Some((version, until))),
            Err(error) => (self.failure, self.known) = (Some(error), None),
        }
    }

    /// The time of its last backup, or 0. `None` if that is not known.
    pub(super) fn backed_up(&self) -> Option<u64> {
        self.known.map(|_| self.last.map_or(0, |it| it.millis))
    }

    /// Whether to begin a backup now. A later slot does not count, because it comes from a wrong clock.
    pub(super) fn begins(
        &mut self,
        slot: u64,
        running: Option<u64>,
        now: Instant,
        pause: Duration,
    ) -> bool {
        if self.slot.replace(slot) != Some(slot) {
            (self.overrun, self.attempts, self.next_attempt) = (running, 0, None);
        }
        if self.known.is_none() {
            return false;
        }
        if running.is_some()
            || self
                .last
                .is_some_and(|it| it.slot == slot || Some(it.number) == self.overrun)
        {
            self.failure = None;
            return false;
        }
        if self.next_attempt > Some(now) {
            return false;
        }
        self.next_attempt = Some(now + pause * (1 << self.attempts.min(MOST_DOUBLINGS)));
        self.attempts += 1;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_gets_one_complete_backup_in_each_slot() {
        let (mut standing, start, pause) =
            (Standing::default(), Instant::now(), Duration::from_secs(1));
        assert!(!standing.begins(0, None, start, pause));
        // Here a backup's number is its slot.
        for (second, slot, last, running, expected, why) in [
            (0, 0, None, None, true, "it has none"),
            (1, 0, None, Some(0), false, "it runs"),
            (2, 0, None, None, true, "it has failed"),
            (3, 0, None, None, false, "the pause has doubled"),
            (3, 1, None, None, true, "a new slot ends the pause"),
            (9, 1, Some(1), None, false, "it is complete"),
            (10, 2, Some(1), None, true, "the next slot"),
            (20, 3, Some(1), Some(2), false, "it still runs"),
            (25, 3, Some(2), None, false, "it waits for the others"),
            (30, 4, Some(99), None, true, "a clock was ahead"),
            (40, 5, Some(99), Some(4), false, "it still runs"),
            (45, 5, Some(99), None, true, "it has failed after all"),
        ] {
            standing.note(
                Ok(last.map(|slot| Last {
                    number: slot,
                    slot,
                    millis: 0,
                })),
                0,
                start,
            );
            assert_eq!(
                standing.begins(slot, running, start + pause * second, pause),
                expected,
                "{why}"
            );
        }
    }
}
