//! Formats the result as JSON and as text.

use std::fmt::Write;

use serde::Serialize;

use crate::footprint::Footprint;
use crate::machine::{Machine, Versions};
use crate::measurements::{Measurements, Run, Spread};
use crate::points::{Point, System};
use crate::ratios::{Ratio, Row};

/// The parameters of the comparison.
#[derive(Debug, Clone, Serialize)]
pub struct Conditions {
    /// Whether it was the short form.
    pub quick: bool,
    /// The number of runs of each system at each point.
    pub rounds: u32,
    /// The duration of each measurement, in seconds.
    pub seconds: f64,
    /// The duration of the load before each measurement, in seconds.
    pub warmup_seconds: f64,
    /// The number of connections to each system.
    pub connections: usize,
    /// The number of different keys.
    pub keys: u64,
    /// The number of items of the system "many items".
    pub many_items: u64,
    /// The number of items in a transaction.
    pub transaction_items: usize,
    /// The number of shards of Mini-DynamoDB's table.
    pub shards: u32,
    /// The number of replicas of each shard.
    pub replicas: u32,
}

/// The circumstances of a comparison, necessary to interpret its numbers.
#[derive(Debug, Clone, Serialize)]
pub struct Setting {
    /// The time at which it began.
    pub date: String,
    pub machine: Machine,
    pub versions: Versions,
    pub conditions: Conditions,
}

/// The complete result of a comparison. The JSON file has the format of this struct.
#[derive(Debug, Clone, Serialize)]
pub struct Document {
    #[serde(flatten)]
    pub setting: Setting,
    /// The largest share of the machine's CPU time that went to other processes during a run.
    pub foreign_max: f64,
    pub ratios: Vec<Row>,
    /// The measurements without load, if they were made.
    pub footprint: Option<Footprint>,
    /// The points, in the order of the runs.
    pub points: Vec<PointResult>,
}

/// The results of all systems at one point.
#[derive(Debug, Clone, Serialize)]
pub struct PointResult {
    /// The name in reports.
    pub name: String,
    /// The parameters of the point.
    #[serde(flatten)]
    pub point: Point,
    pub systems: Vec<SystemResult>,
}

/// The results of one system at one point.
#[derive(Debug, Clone, Serialize)]
pub struct SystemResult {
    pub system: System,
    pub throughput: Spread,
    /// The median latency, in milliseconds.
    pub p50_millis: Spread,
    /// The 99th percentile of the latency, in milliseconds.
    pub p99_millis: Spread,
    /// The CPU time per operation, summed over the system's processes, in microseconds.
    pub cpu_micros: Spread,
    /// The same for ZooKeeper, which is not included in that sum.
    pub coordination_cpu_micros: Spread,
    /// The number of failed operations in all runs.
    pub errors: u64,
    /// The runs, in order.
    pub runs: Vec<Run>,
}

impl SystemResult {
    fn of(measurements: &Measurements, point: Point, system: System) -> Option<Self> {
        let runs = measurements.runs(point, system);
        let spread = |what| measurements.spread(point, system, what);
        Some(Self {
            system,
            throughput: spread(|run| run.throughput)?,
            p50_millis: spread(|run| run.latency_micros.p50 as f64 / 1000.0)?,
            p99_millis: spread(|run| run.latency_micros.p99 as f64 / 1000.0)?,
            cpu_micros: spread(|run| run.cpu_micros)?,
            coordination_cpu_micros: spread(|run| run.coordination_cpu_micros)?,
            errors: runs.iter().map(|run| run.errors).sum(),
            runs: runs.to_vec(),
        })
    }
}

/// The measurements of a comparison.
#[derive(Debug, Clone)]
pub struct Comparison {
    pub setting: Setting,
    /// The points, in order.
    pub points: Vec<(Point, Vec<System>)>,
    pub measurements: Measurements,
    pub ratios: Vec<Row>,
    /// The measurements without load, if they were made.
    pub footprint: Option<Footprint>,
}

impl Comparison {
    /// Adds measured points, and the ratios between them.
    pub(crate) fn add(&mut self, points: Vec<(Point, Vec<System>)>, ratios: &[Ratio]) {
        self.points.extend(points);
        let rows = ratios
            .iter()
            .filter_map(|ratio| ratio.row(&self.measurements));
        self.ratios.extend(rows);
    }

    /// Creates the document for the result files.
    pub fn document(&self) -> Document {
        let points = self.points.iter().map(|(point, systems)| PointResult {
            name: point.name(),
            point: *point,
            systems: systems
                .iter()
                .filter_map(|&system| SystemResult::of(&self.measurements, *point, system))
                .collect(),
        });
        Document {
            setting: self.setting.clone(),
            foreign_max: self
                .measurements
                .all()
                .map(|run| run.foreign)
                .fold(0.0, f64::max),
            ratios: self.ratios.clone(),
            footprint: self.footprint.clone(),
            points: points.collect(),
        }
    }
}

/// Formats the document as text: the results of each point, then the ratios.
pub fn text(document: &Document) -> String {
    let mut text = String::new();
    // Writing to a string can't fail.
    let _ = writeln!(
        text,
        "{:<46}{:<15}{:>26}{:>9}{:>9}{:>9}{:>8}",
        "MEDIAN (MIN–MAX)", "", "per second", "p50 ms", "p99 ms", "CPU µs", "errors"
    );
    for point in &document.points {
        for (index, result) in point.systems.iter().enumerate() {
            let name = if index == 0 { &*point.name } else { "" };
            let _ = writeln!(
                text,
                "{name:<46}{:<15}{:>26}{:>9.2}{:>9.2}{:>9}{:>8}",
                result.system.name(),
                result.throughput.text(0),
                result.p50_millis.median,
                result.p99_millis.median,
                cpu(result),
                result.errors,
            );
        }
    }
    let _ = writeln!(
        text,
        "\nCPU: microseconds per operation, all server processes together; + ZooKeeper's."
    );
    let _ = writeln!(
        text,
        "Up to {:.0} % of the machine was used by others during a run.\n",
        100.0 * document.foreign_max
    );
    let ratio = |row: &Row| (row.name.clone(), format!("{} ×", row.measured.text(2)));
    let mut rows: Vec<_> = document.ratios.iter().map(ratio).collect();
    rows.extend(document.footprint.iter().flat_map(Footprint::rows));
    text + &table(&rows)
}

/// ZooKeeper's CPU time is shown if it exceeds this share of the system's own. Even an idle
/// ZooKeeper uses some.
const MENTIONED: f64 = 0.05;

fn cpu(result: &SystemResult) -> String {
    let own = result.cpu_micros.median;
    match result.coordination_cpu_micros.median {
        coordination if coordination >= MENTIONED * own => format!("{own:.0}+{coordination:.0}"),
        _ => format!("{own:.0}"),
    }
}

/// A line for each name and value, in two columns.
fn table(rows: &[(String, String)]) -> String {
    let width = rows.iter().map(|(name, _)| name.chars().count()).max();
    let width = width.unwrap_or_default() + 2;
    rows.iter().fold(String::new(), |mut text, (name, value)| {
        let _ = writeln!(text, "{name:<width$}{value}");
        text
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::measurements::tests::run;
    use crate::points::Work;
    use crate::ratios::Quantity;

    /// Two systems and the ceiling at one point, with two rounds.
    pub(crate) fn comparison() -> Comparison {
        let point = Point::new(Work::EventualGet, 256);
        let systems = vec![System::Ours, System::Etcd, System::Ceiling];
        let mut measurements = Measurements::default();
        for factor in [1.0, 2.0] {
            measurements.add(point, System::Ours, run(20_000.0 * factor, 4, 30.0));
            measurements.add(point, System::Etcd, run(5_000.0 * factor, 9, 100.0));
            measurements.add(point, System::Ceiling, run(25_000.0 * factor, 3, 20.0));
        }
        let mut comparison = Comparison {
            setting: Setting {
                date: "2026-11-22T15:06:42Z".to_owned(),
                machine: Machine {
                    cores: 2,
                    processor: "P".to_owned(),
                    memory_mib: 1024,
                    kernel: "6".to_owned(),
                    filesystem: "ext4".to_owned(),
                    load_before: 0.5,
                },
                versions: Versions {
                    minidynamo: "minidynamo 0.1.0".to_owned(),
                    commit: "abc".to_owned(),
                    etcd: "etcd Version: 3.4".to_owned(),
                    emulator: "unknown".to_owned(),
                    nginx: "unknown".to_owned(),
                    redis: "unknown".to_owned(),
                    zookeeper: "zookeeper-3.8".to_owned(),
                },
                conditions: Conditions {
                    quick: true,
                    rounds: 2,
                    seconds: 1.0,
                    warmup_seconds: 0.5,
                    connections: 6,
                    keys: 100,
                    many_items: 1000,
                    transaction_items: 3,
                    shards: 12,
                    replicas: 3,
                },
            },
            points: Vec::new(),
            measurements,
            ratios: Vec::new(),
            footprint: None,
        };
        let ratio = |other| Ratio::of(Quantity::Rate, point, System::Ours, other);
        let ratios = [ratio(System::Etcd).headline(), ratio(System::Ceiling)];
        comparison.add(vec![(point, systems)], &ratios);
        comparison
    }

    #[test]
    fn the_text_ends_with_the_ratios() {
        let text = text(&comparison().document());
        let lines: Vec<_> = text.lines().collect();
        assert!(
            lines[1].starts_with("eventual Get, 256 clients, 128 B"),
            "{text}"
        );
        assert!(lines[1].contains("30000 (20000–40000)"), "{text}");
        assert!(
            lines[2].contains("etcd") && lines[2].contains("9.01"),
            "{text}"
        );
        let last = lines[lines.len() - 1];
        assert!(
            last.ends_with("against ceiling  0.80 (0.80–0.80) ×"),
            "{text}"
        );
    }

    #[test]
    fn the_json_has_ratios_points_and_runs() {
        let json = serde_json::to_value(comparison().document()).unwrap();
        assert_eq!(json["conditions"]["rounds"], 2);
        assert_eq!(json["ratios"][0]["measured"]["median"], 4.0);
        let point = &json["points"][0];
        assert_eq!(point["work"], "eventual_get");
        assert_eq!(point["clients"], 256);
        let ours = &point["systems"][0];
        assert_eq!(ours["system"], "ours");
        assert_eq!(ours["throughput"]["median"], 30_000.0);
        assert_eq!(ours["runs"].as_array().unwrap().len(), 2);
    }
}
