//! The measured values of each run, and statistics over several runs.

use std::collections::BTreeMap;
use std::time::Duration;

use load::{Latency, Measured};
use serde::Serialize;

use crate::points::{Point, System};

#[derive(Debug, Clone, Serialize)]
pub struct Run {
    pub throughput: f64,
    /// The latency of all operations, in microseconds.
    pub latency_micros: Latency,
    /// The CPU time per operation, summed over the system's processes, in microseconds.
    pub cpu_micros: f64,
    /// The same for ZooKeeper, which is not included in that sum.
    pub coordination_cpu_micros: f64,
    /// The bytes that each server has written to disk per operation, if they were measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_bytes: Option<f64>,
    /// The number of failed operations.
    pub errors: u64,
    /// The share of the machine's CPU time that went to other processes than the system's servers
    /// and the generator.
    pub foreign: f64,
}

impl Run {
    /// Converts a measurement. The first `charged` processes belong to the system, the others to
    /// ZooKeeper.
    pub(crate) fn of<E>(measured: &Measured<E>, charged: usize) -> Self {
        let operations = measured.operations().max(1) as f64;
        let micros = |cpu: &[Duration]| {
            let cpu: Duration = cpu.iter().sum();
            cpu.as_secs_f64() * 1e6 / operations
        };
        let (own, coordination) = measured.cpu.split_at(charged.min(measured.cpu.len()));
        Self {
            throughput: measured.throughput(),
            latency_micros: measured.latency(),
            cpu_micros: micros(own),
            coordination_cpu_micros: micros(coordination),
            disk_bytes: None,
            errors: measured.errors.values().sum(),
            foreign: 0.0,
        }
    }
}

/// The median and the spread of several values.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Spread {
    /// The median. For an even number of values, the mean of the two in the middle.
    pub median: f64,
    pub min: f64,
    pub max: f64,
}

impl Spread {
    /// Returns `None` if there are no values.
    pub fn of(values: impl IntoIterator<Item = f64>) -> Option<Self> {
        let mut sorted: Vec<_> = values.into_iter().collect();
        sorted.sort_by(f64::total_cmp);
        let (&min, &max) = (sorted.first()?, sorted.last()?);
        let (below, above) = (sorted[(sorted.len() - 1) / 2], sorted[sorted.len() / 2]);
        Some(Self {
            median: f64::midpoint(below, above),
            min,
            max,
        })
    }

    /// The text `median (min–max)` with this number of decimal places.
    pub fn text(&self, digits: usize) -> String {
        format!(
            "{:.digits$} ({:.digits$}–{:.digits$})",
            self.median, self.min, self.max
        )
    }
}

#[derive(Debug, Clone, Default)]
pub struct Measurements {
    runs: BTreeMap<(Point, System), Vec<Run>>,
}

impl Measurements {
    /// Adds a run of a system at a point.
    pub fn add(&mut self, point: Point, system: System, run: Run) {
        self.runs.entry((point, system)).or_default().push(run);
    }

    /// The runs of a system at a point, in order.
    pub fn runs(&self, point: Point, system: System) -> &[Run] {
        self.runs.get(&(point, system)).map_or(&[], Vec::as_slice)
    }

    /// One value of each run.
    pub fn values(&self, point: Point, system: System, what: fn(&Run) -> f64) -> Vec<f64> {
        self.runs(point, system).iter().map(what).collect()
    }

    /// The median and the spread of one value.
    pub fn spread(&self, point: Point, system: System, what: fn(&Run) -> f64) -> Option<Spread> {
        Spread::of(self.values(point, system, what))
    }

    pub fn all(&self) -> impl Iterator<Item = &Run> {
        self.runs.values().flatten()
    }
}

/// The ratios of values with the same index. Values without a counterpart are ignored.
pub fn ratios(numerators: &[f64], denominators: &[f64]) -> Vec<f64> {
    let pairs = numerators.iter().zip(denominators);
    let pairs = pairs.filter(|(_, denominator)| **denominator > 0.0);
    pairs.map(|(above, below)| above / below).collect()
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::points::Work;
    use load::RequestKind;

    /// A run in which all operations had the same latency.
    pub(crate) fn run(throughput: f64, millis: u64, cpu_micros: f64) -> Run {
        let mut measured = Measured::<()>::default();
        measured.succeeded(RequestKind::Get, Duration::from_millis(millis));
        Run {
            throughput,
            cpu_micros,
            ..Run::of(&measured, 0)
        }
    }

    #[test]
    fn the_median_is_in_the_middle_however_many_there_are() {
        assert_eq!(Spread::of([]), None);
        let spread = Spread::of([3.0, 1.0, 2.0]).unwrap();
        assert_eq!((spread.median, spread.min, spread.max), (2.0, 1.0, 3.0));
        let even = Spread::of([4.0, 1.0, 2.0, 3.0]).unwrap();
        assert!((even.median - 2.5).abs() < 1e-9);
        assert_eq!(Spread::of([7.0]).unwrap().text(1), "7.0 (7.0–7.0)");
    }

    #[test]
    fn ratios_are_those_of_neighbours() {
        assert_eq!(ratios(&[10.0, 30.0], &[5.0, 10.0]), [2.0, 3.0]);
        assert!(ratios(&[10.0, 30.0], &[0.0]).is_empty());
    }

    #[test]
    fn an_operation_is_charged_with_the_servers_and_the_coordination_apart() {
        let mut measured = Measured::<()>::default();
        measured.elapsed = Duration::from_secs(1);
        measured.cpu = [10, 20, 5].map(Duration::from_micros).to_vec();
        for _ in 0..10 {
            measured.succeeded(RequestKind::Put, Duration::from_micros(8));
        }
        let run = Run::of(&measured, 2);
        assert!((run.throughput - 10.0).abs() < 1e-9);
        assert!((run.cpu_micros - 3.0).abs() < 1e-9);
        assert!((run.coordination_cpu_micros - 0.5).abs() < 1e-9);
        assert_eq!(run.latency_micros.p50, 8);
    }

    #[test]
    fn runs_are_kept_apart_and_in_order() {
        let mut measurements = Measurements::default();
        let point = Point::new(Work::Put, 1);
        measurements.add(point, System::Ours, run(1.0, 1, 1.0));
        measurements.add(point, System::Etcd, run(9.0, 1, 1.0));
        measurements.add(point, System::Ours, run(2.0, 1, 1.0));
        let values = measurements.values(point, System::Ours, |run| run.throughput);
        assert_eq!(values, [1.0, 2.0]);
        let other = Point::new(Work::Put, 2);
        assert_eq!(
            measurements.spread(other, System::Ours, |run| run.throughput),
            None
        );
        assert_eq!(measurements.all().count(), 3);
    }
}
