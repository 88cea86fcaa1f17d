//! Counts the rounds for which each busy pulse has stood still.
//!
//! It counts rounds and never time, so a paused process or a sleeping laptop is not stuck.

use std::collections::BTreeMap;
use std::time::Duration;

use pulse::{Reading, Work};

pub(crate) const ROUND: Duration = Duration::from_secs(1);
/// A longer round shows that the process was paused, or gets hardly any CPU time.
const LATE_ROUND: Duration = Duration::from_millis(1500);

/// A busy part of the process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Part {
    pub(crate) work: Work,
    pub(crate) thread: String,
    /// The rounds since its last step.
    pub(crate) rounds: u32,
}

impl Part {
    /// After so many rounds it is stuck.
    pub(crate) fn limit(&self) -> u32 {
        match self.work {
            // The worker has counted already.
            Work::HungDisk => 0,
            Work::Worker | Work::Stage | Work::Job | Work::Read => 5,
            // A loaded thread of tokio shows its progress only once in 61 tasks.
            Work::Runtime => 10,
            // One call to a busy disk, a file server or a name server can take seconds.
            Work::Files | Work::HeldBack | Work::KeyFiles | Work::AuditLog | Work::NameLookUp => 20,
        }
    }

    pub(crate) fn is_stuck(&self) -> bool {
        self.rounds >= self.limit()
    }

    /// Whether it waits for something that servers often share, and that a start needs too.
    pub(crate) fn is_outside(&self) -> bool {
        matches!(
            self.work,
            Work::KeyFiles | Work::AuditLog | Work::NameLookUp
        )
    }

    pub(crate) fn name(&self) -> String {
        let name = match self.work {
            Work::Worker | Work::Stage => return format!("the thread {}", self.thread),
            Work::Runtime => "a thread for requests and background tasks",
            Work::Job => "a job on stored data",
            Work::Read => "a read from the disk",
            Work::Files => "work on the files of the data directory",
            Work::HeldBack | Work::HungDisk => "writing to the disk",
            Work::KeyFiles => "reading the keys and certificates",
            Work::AuditLog => "writing the audit log",
            Work::NameLookUp => "the look-up of a host name",
        };
        name.to_owned()
    }
}

/// The last readings, each with the rounds for which it has been the same.
#[derive(Default)]
pub(crate) struct Standstill(BTreeMap<Reading, u32>);

impl Standstill {
    /// Takes the readings at the end of a round of this length.
    pub(crate) fn count(&mut self, mut readings: Vec<Reading>, length: Duration) -> Vec<Part> {
        // The worker can't tell that wait from a hang. A flush or a merge that hangs shows by itself.
        if readings.iter().any(|it| it.work == Work::HeldBack) {
            readings.retain(|it| it.work != Work::HungDisk);
        }
        let counts = length < LATE_ROUND || mutant!(LateRoundCounts);
        let earlier = std::mem::take(&mut self.0);
        let mut parts = Vec::new();
        for reading in readings {
            let rounds = earlier.get(&reading).map_or(0, |it| it + u32::from(counts));
            parts.push(Part {
                work: reading.work,
                thread: reading.thread.clone(),
                rounds,
            });
            self.0.insert(reading, rounds);
        }
        parts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(id: u64, steps: u64) -> Reading {
        Reading {
            work: Work::Job,
            id,
            steps,
            thread: String::new(),
        }
    }

    #[test]
    fn a_job_without_steps_is_stuck_after_five_rounds_and_a_slow_one_never() {
        let mut standstill = Standstill::default();
        for round in 0..100 {
            let parts = standstill.count(vec![job(1, 0), job(2, round / 5)], ROUND);
            assert_eq!(parts[0].is_stuck(), round >= 5);
            assert!(!parts[1].is_stuck());
        }
        assert!(!standstill.count(vec![job(1, 1)], ROUND)[0].is_stuck());
    }

    #[test]
    fn a_write_that_waits_for_merges_or_space_is_no_hung_disk() {
        let is_stuck = |all: &[Work]| {
            let readings = all.iter().map(|&work| Reading { work, ..job(1, 0) });
            let parts = Standstill::default().count(readings.collect(), ROUND);
            parts.iter().any(Part::is_stuck)
        };
        assert!(is_stuck(&[Work::HungDisk]));
        assert!(!is_stuck(&[Work::HungDisk, Work::HeldBack]));
    }

    #[test]
    fn pauses_and_late_rounds_do_not_count() {
        let mut standstill = Standstill::default();
        for seconds in [1, 2, 3600, 2, 70] {
            let parts = standstill.count(vec![job(1, 0)], Duration::from_secs(seconds));
            assert_eq!(parts[0].rounds, 0);
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        let mutant = mutants::Mutant("LateRoundCounts");
        assert!(mutants::is_noticed(
            mutant,
            pauses_and_late_rounds_do_not_count
        ));
    }
}
