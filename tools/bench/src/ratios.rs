//! Ratios between runs, which are the results of a comparison.
//!
//! Each run is divided by the other run of the same round, so that longer disturbances affect both.
//! The median over the rounds counts.

use serde::Serialize;

use crate::measurements::{Measurements, Run, Spread, ratios};
use crate::points::{Point, System};

/// A system under the load of a point.
pub(crate) type Side = (Point, System);

/// The compared value of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Quantity {
    Rate,
    P50,
    P99,
    Cpu,
    /// The bytes that a server writes to disk for an operation. The divisor is the item's size.
    Disk,
}

impl Quantity {
    fn name(self) -> &'static str {
        match self {
            Self::Rate => "rate",
            Self::P50 => "p50",
            Self::P99 => "p99",
            Self::Cpu => "CPU",
            Self::Disk => "bytes to disk",
        }
    }

    fn reader(self) -> fn(&Run) -> f64 {
        match self {
            Self::Rate => |run| run.throughput,
            Self::P50 => |run| run.latency_micros.p50 as f64,
            Self::P99 => |run| run.latency_micros.p99 as f64,
            Self::Cpu => |run| run.cpu_micros,
            Self::Disk => |run| run.disk_bytes.unwrap_or_default(),
        }
    }
}

/// What to divide by what.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Ratio {
    pub(crate) quantity: Quantity,
    pub(crate) over: Side,
    pub(crate) under: Side,
    /// Whether the chart shows it.
    pub(crate) headline: bool,
}

/// A measured ratio.
#[derive(Debug, Clone, Serialize)]
pub struct Row {
    pub name: String,
    pub quantity: Quantity,
    /// The median and the spread over the rounds.
    pub measured: Spread,
    /// Whether the chart shows it.
    pub headline: bool,
}

impl Ratio {
    /// Two systems at one point.
    pub(crate) fn of(quantity: Quantity, point: Point, over: System, under: System) -> Self {
        Self {
            quantity,
            over: (point, over),
            under: (point, under),
            headline: false,
        }
    }

    /// One system at two points.
    pub(crate) fn within(quantity: Quantity, system: System, over: Point, under: Point) -> Self {
        Self {
            under: (under, system),
            ..Self::of(quantity, over, system, system)
        }
    }

    pub(crate) fn headline(self) -> Self {
        Self {
            headline: true,
            ..self
        }
    }

    pub(crate) fn name(&self) -> String {
        let ((point, system), (other_point, other)) = (self.over, self.under);
        let divisor = if self.quantity == Quantity::Disk {
            "bytes of items, on each replica".to_owned()
        } else if system != other {
            other.name().to_owned()
        } else if point.work == other_point.work {
            format!("{} clients", other_point.clients)
        } else {
            other_point.work.name().to_owned()
        };
        let (quantity, system) = (self.quantity.name(), system.name());
        format!("{}: {quantity} of {system} against {divisor}", point.name())
    }

    /// `None` if a side was not measured.
    pub(crate) fn row(&self, measurements: &Measurements) -> Option<Row> {
        let values = |(point, system)| measurements.values(point, system, self.quantity.reader());
        let (over, mut under) = (values(self.over), values(self.under));
        if self.quantity == Quantity::Disk {
            under.fill(self.under.0.value_size as f64);
        }
        Some(Row {
            name: self.name(),
            quantity: self.quantity,
            measured: Spread::of(ratios(&over, &under))?,
            headline: self.headline,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measurements::tests::run;
    use crate::points::System::{Etcd, Redis, Servers};
    use crate::points::Work;

    #[test]
    fn a_ratio_is_the_median_over_the_rounds() {
        let mut measurements = Measurements::default();
        let point = Point::new(Work::PutItem, 64);
        // In the second round, the machine is half as fast.
        for (ours, etcd) in [(45.0, 10.0), (20.0, 5.0), (30.0, 10.0)] {
            let disk_bytes = Some(640.0);
            let ours = run(ours, 1, 1.0);
            measurements.add(point, Servers, Run { disk_bytes, ..ours });
            measurements.add(point, Etcd, run(etcd, 1, 1.0));
        }
        let text = |quantity, other| {
            let row = Ratio::of(quantity, point, Servers, other).row(&measurements);
            row.map(|row| row.measured.text(1))
        };
        assert_eq!(text(Quantity::Rate, Etcd).unwrap(), "4.0 (3.0–4.5)");
        assert_eq!(text(Quantity::Disk, Servers).unwrap(), "5.0 (5.0–5.0)");
        assert_eq!(text(Quantity::Rate, Redis), None);
    }
}
