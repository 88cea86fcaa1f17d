//! The metrics of tables and access keys. Each label costs memory in Prometheus, so only some get
//! their own.

use std::time::Duration;

use meter::load::{Load, SLOT_SECONDS};

use super::ItemCounts;
use crate::core::metrics::{BUCKETS, bucket_of, cumulative};
use crate::core::responses::Cause;

/// So many tables have their own label, and as many access keys.
const MOST_LABELS: usize = 100;
/// The label of all others. No table and no access key can have this name.
const OTHERS: &str = "(other)";
/// While all labels are in use, a table or key without requests for this long loses its label.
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
    /// The items that gets, pages and searches have read, before any filter.
    pub scanned_items: u64,
    /// Those of them that were in the result.
    pub returned_items: u64,
    /// The number of requests that took at most this time. The last limit is [`Duration::MAX`].
    pub durations: Vec<(Duration, u64)>,
    /// The time of all requests together.
    pub total: Duration,
}

/// The capacity units that one access key has consumed, or all that have no label of their own.
#[derive(Debug, Clone)]
pub struct AccessKeyMetrics {
    /// The key's id, `role/NAME` for all temporary keys of a role, or `(other)`.
    pub access_key: String,
    pub read_units: f64,
    pub write_units: f64,
}

/// Consumed capacity units.
#[derive(Default)]
pub(super) struct Units {
    read: f64,
    write: f64,
}

impl Units {
    pub(super) fn count(&mut self, request: Load, units: f64) {
        if request.writes > 0 {
            self.write += units;
        } else {
            self.read += units;
        }
    }

    pub(super) fn show(&self, access_key: &str) -> AccessKeyMetrics {
        AccessKeyMetrics {
            access_key: access_key.to_owned(),
            read_units: self.read,
            write_units: self.write,
        }
    }
}

#[derive(Default)]
pub(super) struct TableSeries {
    load: Load,
    errors: [u64; Cause::NAMES.len()],
    units: Units,
    items: ItemCounts,
    durations: [u64; BUCKETS],
}

impl TableSeries {
    pub(super) fn count(&mut self, request: Load, units: f64, items: ItemCounts) {
        self.load += request;
        self.durations[bucket_of(request.micros)] += 1;
        self.units.count(request, units);
        self.items += items;
    }

    pub(super) fn count_error(&mut self, cause: Cause) {
        self.errors[cause as usize] += 1;
    }

    pub(super) fn show(&self, table: &str) -> TableMetrics {
        TableMetrics {
            table: table.to_owned(),
            reads: self.load.reads,
            writes: self.load.writes,
            failures: self.load.errors,
            errors: Cause::NAMES.into_iter().zip(self.errors).collect(),
            read_units: self.units.read,
            write_units: self.units.write,
            scanned_items: self.items.scanned,
            returned_items: self.items.returned,
            durations: cumulative(self.durations),
            total: Duration::from_micros(self.load.micros),
        }
    }
}

/// The counters under one label.
#[derive(Default)]
pub(super) struct Labelled<S> {
    series: S,
    /// When it last counted a request.
    last_slot: u64,
}

/// The label of a table or an access key. `None` while it counts with the others.
pub(super) type OwnLabel<S> = Option<Box<Labelled<S>>>;

/// Hands out the labels. The caller keeps each one with its table or key, which saves a look-up.
#[derive(Default)]
pub(super) struct Labels<S> {
    in_use: usize,
    others: Labelled<S>,
}

impl<S: Default> Labels<S> {
    /// The series that counts a request in this slot.
    pub(super) fn of<'a>(&'a mut self, own: &'a mut OwnLabel<S>, slot: u64) -> &'a mut S {
        if own.is_none() && self.in_use < MOST_LABELS {
            self.in_use += 1;
            *own = Some(Box::default());
        }
        let labelled = own.as_deref_mut().unwrap_or(&mut self.others);
        labelled.last_slot = slot;
        &mut labelled.series
    }

    /// Takes a label back if its owner is deleted, or is idle while others need a label.
    pub(super) fn reclaim(&mut self, own: &mut OwnLabel<S>, exists: bool, slot: u64) {
        let is_idle = |labelled: &Labelled<S>| labelled.last_slot + IDLE_SLOTS <= slot;
        let is_needed = !is_idle(&self.others);
        let taken = own.take_if(|labelled| !exists || is_needed && is_idle(labelled));
        self.in_use -= usize::from(taken.is_some());
    }

    /// The series of those owners that have a label, and that of the others, sorted by label.
    pub(super) fn list<'a>(
        &'a self,
        owners: impl Iterator<Item = (&'a str, &'a OwnLabel<S>)>,
    ) -> Vec<(&'a str, &'a S)> {
        let mut all = vec![(OTHERS, &self.others.series)];
        for (name, own) in owners {
            if let Some(labelled) = own {
                all.push((name, &labelled.series));
            }
        }
        all.sort_unstable_by_key(|it| it.0);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_bounded_and_pass_from_idle_tables_to_busy_ones() {
        let request = Load::read(1);
        let mut all = Labels::<Units>::default();
        let mut tables: Vec<_> = (0..MOST_LABELS + 2).map(|_| None).collect();
        for table in &mut tables {
            all.of(table, 0).count(request, 1.0);
        }
        assert_eq!(tables.iter().flatten().count(), MOST_LABELS);
        let listed = all.list(tables.iter().map(|own| ("table", own)));
        assert_eq!(listed.len(), MOST_LABELS + 1);
        let (label, others) = listed[0];
        assert_eq!((label, others.read as u64), (OTHERS, 2));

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
