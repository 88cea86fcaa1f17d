//! The metrics of tables. Each label costs memory in Prometheus, so only some tables get their own.

use std::time::Duration;

use meter::load::{Load, SLOT_SECONDS};

use crate::core::metrics::{BUCKETS, bucket_of, cumulative};
use crate::core::responses::Cause;

const MOST_TABLES: usize = 100;
/// The label of all other tables. It is not a valid name of a table.
const OTHERS: &str = "(other)";
/// While all labels are in use, a table without requests for this long loses its label.
const IDLE_SLOTS: u64 = 600 / SLOT_SECONDS;

/// The requests for one table, or for all that have no label of their own.
#[derive(Debug, Clone)]
pub struct TableMetrics {
    /// The table's name, or `(other)`.
    pub table: String,
    pub reads: u64,
    pub writes: u64,
    /// Reads and writes that ended with an error, or were cancelled.
    pub failures: u64,
    /// The number of responses with an error, for each cause.
    pub errors: Vec<(&'static str, u64)>,
    /// Consumed capacity units.
    pub read_units: f64,
    pub write_units: f64,
    /// The number of requests that took at most this time. The last limit is [`Duration::MAX`].
    pub durations: Vec<(Duration, u64)>,
    /// The time of all requests together.
    pub total: Duration,
}

#[derive(Default)]
pub(super) struct Series {
    load: Load,
    errors: [u64; Cause::NAMES.len()],
    read_units: f64,
    write_units: f64,
    durations: [u64; BUCKETS],
    last_slot: u64,
}

impl Series {
    pub(super) fn count(&mut self, request: Load, units: f64) {
        self.load += request;
        self.durations[bucket_of(request.micros)] += 1;
        if request.writes > 0 {
            self.write_units += units;
        } else {
            self.read_units += units;
        }
    }

    pub(super) fn count_error(&mut self, cause: Cause) {
        self.errors[cause as usize] += 1;
    }

    pub(super) fn show(&self, table: &str) -> TableMetrics {
        TableMetrics {
            table: table.to_owned(),
            reads: self.load.reads,
            writes: self.load.writes,
            failures: self.load.failures,
            errors: Cause::NAMES.into_iter().zip(self.errors).collect(),
            read_units: self.read_units,
            write_units: self.write_units,
            durations: cumulative(self.durations),
            total: Duration::from_micros(self.load.micros),
        }
    }
}

/// Hands out the series. The caller keeps each one with its table, which saves a look-up.
#[derive(Default)]
pub(super) struct AllSeries {
    in_use: usize,
    others: Series,
}

impl AllSeries {
    /// The series that counts a table's request in this slot.
    pub(super) fn of<'a>(
        &'a mut self,
        own: &'a mut Option<Box<Series>>,
        slot: u64,
    ) -> &'a mut Series {
        if own.is_none() && self.in_use < MOST_TABLES {
            self.in_use += 1;
            *own = Some(Box::default());
        }
        let series = own.as_deref_mut().unwrap_or(&mut self.others);
        series.last_slot = slot;
        series
    }

    /// Takes the series of a deleted table back, or of an idle one if others have needed it since.
    pub(super) fn reclaim(&mut self, own: &mut Option<Box<Series>>, exists: bool, slot: u64) {
        let is_idle = |series: &Series| series.last_slot + IDLE_SLOTS <= slot;
        let is_needed = !is_idle(&self.others);
        let taken = own.take_if(|series| !exists || is_needed && is_idle(series));
        self.in_use -= usize::from(taken.is_some());
    }

    pub(super) fn show_others(&self) -> TableMetrics {
        self.others.show(OTHERS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_bounded_and_pass_from_idle_tables_to_busy_ones() {
        let request = Load::read(1);
        let mut all = AllSeries::default();
        let mut tables: Vec<_> = (0..MOST_TABLES + 2).map(|_| None).collect();
        for table in &mut tables {
            all.of(table, 0).count(request, 1.0);
        }
        assert_eq!(tables.iter().flatten().count(), MOST_TABLES);
        assert_eq!(all.show_others().reads, 2);

        let [idle, deleted, .., second, third] = &mut tables[..] else {
            unreachable!()
        };
        all.reclaim(idle, true, IDLE_SLOTS);
        all.reclaim(deleted, false, IDLE_SLOTS);
        all.of(second, IDLE_SLOTS).count(request, 1.0);
        all.of(third, IDLE_SLOTS).count(request, 1.0);
        assert!(idle.is_some() && second.is_some() && third.is_none());
        all.reclaim(idle, true, IDLE_SLOTS);
        all.reclaim(second, true, IDLE_SLOTS);
        all.of(third, IDLE_SLOTS).count(request, 1.0);
        assert!(idle.is_none() && second.is_some() && third.is_some());
    }
}
