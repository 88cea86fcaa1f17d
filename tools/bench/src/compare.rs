//! Runs a comparison, and has what those for HTTP and gRPC share.

use load::Plan;

use crate::machine::{Machine, Versions, now};
use crate::measurements::{Measurements, Run};
use crate::options::Options;
use crate::points::{ITEMS, Point, System};
use crate::report::{Comparison, Conditions, Setting};
use crate::systems::ours::{REPLICAS, SHARDS};
use crate::{Failure, by_grpc, by_http};

/// Does a comparison. All servers are stopped when it returns or is dropped.
pub async fn run(options: &Options) -> Result<Comparison, Failure> {
    let machine = Machine::read(&options.directory);
    if machine.is_in_memory() {
        eprintln!(
            "warning: {} is in memory, where a sync costs nothing; choose another --directory",
            options.directory.display()
        );
    }
    let mut comparison = Comparison {
        setting: Setting {
            date: now(),
            machine,
            versions: Versions::read(&options.places),
            conditions: conditions(options),
        },
        points: Vec::new(),
        measurements: Measurements::default(),
        ratios: Vec::new(),
        footprint: None,
    };
    if options.grpc {
        by_grpc::run(options, &mut comparison).await?;
    } else {
        by_http::run(options, &mut comparison).await?;
    }
    Ok(comparison)
}

/// Fails if a text of `--only` is in none of the names.
pub(crate) fn unknown_name(options: &Options, names: &[String]) -> Result<(), Failure> {
    let is_unknown = |text: &&String| !names.iter().any(|name| name.contains(*text));
    match options.only.iter().find(is_unknown) {
        Some(text) => Err(Failure::new(format!(
            "no name contains `{text}`; there are:\n{}",
            names.join("\n")
        ))),
        None => Ok(()),
    }
}

fn conditions(options: &Options) -> Conditions {
    Conditions {
        quick: options.quick,
        rounds: options.rounds,
        seconds: options.duration.as_secs_f64(),
        warmup_seconds: options.warmup.as_secs_f64(),
        connections: options.connections,
        keys: options.keys,
        many_items: options.many_items,
        transaction_items: ITEMS,
        shards: SHARDS,
        replicas: REPLICAS,
    }
}

pub(crate) fn plan(options: &Options, point: Point) -> Plan {
    Plan {
        workload: point.work.workload(),
        clients: point.clients,
        keys: options.keys,
        distribution: point.work.distribution(),
        value_size: point.value_size,
        transaction_items: ITEMS,
        placement: point.work.placement(SHARDS),
        warmup: options.warmup,
        duration: options.duration,
        rate: point.rate,
        servers: Vec::new(),
        progress: false,
    }
}

pub(crate) fn show(round: u32, rounds: u32, point: &Point, system: System, run: &Run) {
    eprintln!(
        "{round}/{rounds}  {:<46}{:<15}{:>8.0} /s{:>9.2} ms{:>8.0} µs{}",
        point.name(),
        system.name(),
        run.throughput,
        run.latency_micros.p50 as f64 / 1000.0,
        run.cpu_micros,
        match run.errors {
            0 => String::new(),
            errors => format!("  {errors} errors"),
        }
    );
}

#[cfg(test)]
pub(crate) mod tests {
    use std::path::PathBuf;
    use std::time::Duration;

    use super::*;
    use crate::options::Places;
    use crate::points::Work;

    pub(crate) fn options(only: &[&str]) -> Options {
        Options {
            quick: true,
            grpc: false,
            rounds: 1,
            warmup: Duration::ZERO,
            duration: Duration::from_secs(1),
            connections: 6,
            keys: 10,
            many_items: 100,
            only: only.iter().map(ToString::to_string).collect(),
            directory: PathBuf::new(),
            places: Places {
                minidynamo: PathBuf::new(),
                etcd: PathBuf::new(),
                emulator: PathBuf::new(),
                nginx: PathBuf::new(),
                redis: PathBuf::new(),
                own: PathBuf::new(),
            },
        }
    }

    #[test]
    fn a_plan_does_what_its_point_says() {
        let point = Point::new(Work::TransactPut, 7).of_size(99).at(5);
        let plan = plan(&options(&[]), point);
        assert_eq!((plan.clients, plan.value_size, plan.rate), (7, 99, Some(5)));
        assert_eq!(plan.workload, load::Workload::TransactPut);
        assert_eq!(plan.placement, load::Placement::Apart(SHARDS));
        assert_eq!(plan.keys, 10);
    }
}
