//! The comparison for gRPC: starts and fills all systems, then measures every point in each round.
//! A full run ends with the measurements of memory.

use client::Consistency;

use crate::Failure;
use crate::compare::{plan, show, unknown_name};
use crate::footprint;
use crate::options::Options;
use crate::points::System::{Calls, Ceiling, Etcd, Ours};
use crate::points::{self, CLIENTS, OVERLOAD, Point, System, TOGETHER, Work};
use crate::ratios::Quantity::{Cpu, P50, P99, Rate};
use crate::ratios::Ratio;
use crate::report::Comparison;
use crate::run_load::{fill, run_load};
use crate::systems::{self, Bare, Flags, Members};

fn chosen(options: &Options) -> Result<Vec<(Point, Vec<System>)>, Failure> {
    let mut points = points::all(options.quick);
    let names: Vec<_> = points.iter().map(|(point, _)| point.name()).collect();
    unknown_name(options, &names)?;
    points.retain(|(point, _)| options.selects(&point.name()));
    Ok(points)
}

pub(crate) async fn run(options: &Options, comparison: &mut Comparison) -> Result<(), Failure> {
    let points = chosen(options)?;
    let data = options.data_directory()?;
    let (places, directory, connections) = (&options.places, data.path(), options.connections);
    eprintln!("starting the servers");
    let flags = Flags::default();
    let mut ours = systems::Ours::start(&places.minidynamo, directory, connections, flags).await?;
    let mut etcd = Members::start(&places.etcd, directory, connections).await?;
    let mut ceiling = Bare::start(&places.own, directory, connections).await?;
    eprintln!("writing {} keys", options.keys);
    let filling = plan(options, Point::new(Work::Put, 64));
    fill(&filling, &ours.tables(Consistency::Eventual)).await?;
    fill(&filling, &etcd.leader().await?).await?;
    let runs = points.iter();
    let runs = runs.flat_map(|(point, systems)| systems.iter().map(|system| (*point, *system)));
    for round in 1..=options.rounds {
        for (point, system) in runs.clone() {
            let (plan, is_eventual) = (plan(options, point), point.work == Work::EventualGet);
            let run = match system {
                Etcd => {
                    let members = if is_eventual {
                        etcd.spread()
                    } else {
                        etcd.leader().await?
                    };
                    run_load(plan, etcd.pids(), etcd.pids().len(), &members).await
                }
                Ceiling => {
                    let echoes = ceiling.echoes(point.value_size);
                    run_load(plan, ceiling.pids(), ceiling.pids().len(), &echoes).await
                }
                _ => {
                    let consistency = if is_eventual {
                        Consistency::Eventual
                    } else {
                        Consistency::Strong
                    };
                    let tables = match system {
                        Calls => ours.tables_by_calls(consistency),
                        _ => ours.tables(consistency),
                    };
                    // All processes except ZooKeeper.
                    run_load(plan, ours.pids(), ours.pids().len() - 1, &tables).await
                }
            };
            ours.check().and(etcd.check()).and(ceiling.check())?;
            let run = run?;
            show(round, options.rounds, &point, system, &run);
            comparison.measurements.add(point, system, run);
        }
    }
    if !options.quick && options.only.is_empty() {
        comparison.footprint = Some(footprint::measure(&mut ours, filling).await?);
    }
    let ratios = ratios(&points);
    comparison.add(points, &ratios);
    ours.check()
}

/// The report shows those of these ratios whose sides were both measured.
fn ratios(points: &[(Point, Vec<System>)]) -> Vec<Ratio> {
    let mut ratios = Vec::new();
    for &(point, _) in points {
        let quantity = match point.clients {
            1 => P50,
            _ if point.rate.is_some() => P99,
            _ => Rate,
        };
        let pairs = [
            (Ours, Etcd),
            (Calls, Etcd),
            (Ours, Ceiling),
            (Calls, Ceiling),
        ];
        ratios.extend(pairs.map(|(over, under)| Ratio::of(quantity, point, over, under)));
    }
    for work in [Work::ConsistentGet, Work::Put] {
        let [over, peak] = [OVERLOAD, CLIENTS].map(|clients| Point::new(work, clients));
        ratios.push(Ratio::within(Rate, Ours, over, peak));
    }
    let put = Point::new(Work::Put, 64);
    for (work, single) in [
        (Work::TransactGet, Point::new(Work::ConsistentGet, 64)),
        (Work::TransactPut, put),
        (Work::TransactPutOneShard, put.of_size(TOGETHER)),
    ] {
        ratios.push(Ratio::within(Cpu, Ours, Point::new(work, 64), single));
    }
    ratios
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::tests::options;

    #[test]
    fn points_are_chosen_by_a_part_of_their_names() {
        assert_eq!(chosen(&options(&[])).unwrap(), points::all(true));
        assert_eq!(chosen(&options(&["Put, 256"])).unwrap().len(), 2);
        let error = chosen(&options(&["Delete"])).unwrap_err().to_string();
        assert!(error.contains("consistent Get, 1 client"), "{error}");
    }
}
