//! The comparison for DynamoDB's protocol. It starts only the systems that the chosen ratios need,
//! one scene after the other.

use std::path::Path;
use std::time::Duration;

use load::{Plan, process};
use tokio::time::{Instant, sleep};

use crate::Failure;
use crate::compare::{plan, show, unknown_name};
use crate::dynamodb::{Items, dead};
use crate::measurements::Run;
use crate::options::Options;
use crate::points::{ITEM_BYTES, Point, System, Work};
use crate::ratios::Ratio;
use crate::redis::Setter;
use crate::report::Comparison;
use crate::run_load::{fill, run_load};
use crate::scenes::{LARGE_ITEM_BYTES, Scene};
use crate::systems::ours::SHARDS;
use crate::systems::{Members, Security, Service, make_directory};

/// The items of the table that the grown one is compared with.
const FEW_ITEMS: u64 = 100_000;
/// Servers are at rest if they write less than `REST_BYTES` in `REST`.
const REST: Duration = Duration::from_millis(500);
const REST_BYTES: u64 = 1 << 20;
const REST_DEADLINE: Duration = Duration::from_secs(120);
/// Puts of large items run so many times as long, so that they cause flushes and compactions.
const LARGE_PUTS_FACTOR: u32 = 3;
/// Under its first transactions, ZooKeeper's compiler takes a fifth of the machine.
const ZOOKEEPER_WARMUP: Duration = Duration::from_secs(45);

/// The scenes that have any chosen ratios, with these.
pub(crate) fn chosen(options: &Options) -> Result<Vec<(Scene, Vec<Ratio>)>, Failure> {
    let quick = options.quick && options.only.is_empty();
    let mut scenes = Vec::from(Scene::ALL.map(|scene| (scene, scene.ratios(quick))));
    let all = scenes.iter().flat_map(|(_, ratios)| ratios);
    unknown_name(options, &all.map(Ratio::name).collect::<Vec<_>>())?;
    for (_, ratios) in &mut scenes {
        ratios.retain(|ratio| options.selects(&ratio.name()));
    }
    scenes.retain(|(_, ratios)| !ratios.is_empty());
    Ok(scenes)
}

/// The points that the ratios need, each with its systems.
fn points(ratios: &[Ratio]) -> Vec<(Point, Vec<System>)> {
    let mut points: Vec<(Point, Vec<System>)> = Vec::new();
    for (point, system) in ratios.iter().flat_map(|ratio| [ratio.over, ratio.under]) {
        match points.iter_mut().find(|(known, _)| *known == point) {
            Some((_, systems)) if systems.contains(&system) => {}
            Some((_, systems)) => systems.push(system),
            None => points.push((point, vec![system])),
        }
    }
    points
}

pub(crate) async fn run(options: &Options, comparison: &mut Comparison) -> Result<(), Failure> {
    for (scene, ratios) in chosen(options)? {
        let points = points(&ratios);
        let directory = options.data_directory()?;
        let mut started: Vec<Started> = Vec::new();
        for &system in points.iter().flat_map(|(_, systems)| systems) {
            if started.iter().all(|one| one.system != system) {
                started.push(Started::new(options, scene, system, directory.path()).await?);
            }
        }
        let transactions = points.iter().find(|(point, systems)| {
            point.work == Work::TransactWriteItems && systems.contains(&System::Servers)
        });
        let servers = started.iter().find(|one| one.system == System::Servers);
        if let Some(((point, _), servers)) = transactions.zip(servers) {
            eprintln!("warming ZooKeeper up");
            let duration = ZOOKEEPER_WARMUP / if options.quick { 3 } else { 1 };
            let options = Options {
                duration,
                ..options.clone()
            };
            servers
                .run(
                    &options,
                    Point {
                        clients: 64,
                        ..*point
                    },
                )
                .await?;
        }
        for round in 1..=options.rounds {
            for (point, systems) in &points {
                for one in started
                    .iter_mut()
                    .filter(|one| systems.contains(&one.system))
                {
                    let run = one.run(options, *point).await;
                    one.check()?;
                    let run = run?;
                    show(round, options.rounds, point, one.system, &run);
                    comparison.measurements.add(*point, one.system, run);
                }
            }
        }
        comparison.add(points, &ratios);
    }
    Ok(())
}

enum Processes {
    Service(Service),
    Etcd(Members),
}

/// A running system with the data of its scene.
struct Started {
    system: System,
    processes: Processes,
    keys: u64,
}

impl Started {
    async fn new(
        options: &Options,
        scene: Scene,
        system: System,
        parent: &Path,
    ) -> Result<Self, Failure> {
        let (keys, value_size) = match scene {
            Scene::Everyday | Scene::Security => (options.keys, ITEM_BYTES),
            Scene::Large => (if options.quick { 500 } else { 5000 }, LARGE_ITEM_BYTES),
            Scene::Queue | Scene::Counter => (1000, ITEM_BYTES),
            Scene::Growth if system == System::Grown => (options.many_items, ITEM_BYTES),
            Scene::Growth => (FEW_ITEMS, ITEM_BYTES),
        };
        eprintln!("{scene:?}: starting {} with {keys} items", system.name());
        let directory = make_directory(parent, &format!("{system:?}"))?;
        let mut processes = start(options, system, &directory).await?;
        let plan = Plan {
            keys,
            value_size,
            progress: keys > 1_000_000,
            ..Plan::default()
        };
        match &mut processes {
            Processes::Etcd(members) => fill(&plan, &members.leader().await?).await?,
            Processes::Service(_) if matches!(system, System::Nginx | System::Redis) => {}
            Processes::Service(service) => {
                // `local` keeps its default, as in its users' tests.
                let shards = (system != System::Local).then_some(SHARDS);
                service.create_items(shards).await?;
                let clients = Items::clients(&service.endpoints, Work::PutItem, keys, plan.clients);
                fill(&plan, &clients).await?;
                match scene {
                    Scene::Queue => dead::use_queue(&clients).await?,
                    Scene::Counter => dead::use_counter(&clients[0]).await?,
                    _ => drop(rest(&service.pids()).await?),
                }
            }
        }
        Ok(Self {
            system,
            processes,
            keys,
        })
    }

    fn check(&mut self) -> Result<(), Failure> {
        match &mut self.processes {
            Processes::Service(service) => service.check(),
            Processes::Etcd(members) => members.check(),
        }
    }

    async fn run(&self, options: &Options, at: Point) -> Result<Run, Failure> {
        let mut plan = plan(options, at);
        plan.keys = self.keys;
        let service = match &self.processes {
            Processes::Service(service) => service,
            Processes::Etcd(members) => {
                let (pids, leader) = (members.pids(), members.leader().await?);
                return run_load(plan, pids.clone(), pids.len(), &leader).await;
            }
        };
        let (pids, endpoints) = (service.pids(), &service.endpoints);
        let charged = endpoints.len();
        if self.system == System::Redis {
            let setters: Vec<_> = (0..at.clients)
                .map(|_| Setter::new(&endpoints[0]))
                .collect();
            return run_load(plan, pids, charged, &setters).await;
        }
        let clients = Items::clients(endpoints, at.work, self.keys, at.clients);
        for client in &clients {
            client.connect().await.map_err(Failure::to("connect"))?;
        }
        let are_large_puts = at.work == Work::PutItem && at.value_size == LARGE_ITEM_BYTES;
        if !(are_large_puts && self.system == System::Servers) {
            let run = run_load(plan, pids.clone(), charged, &clients).await?;
            if self.system == System::Grown && at.work == Work::PutItem {
                // Its compactions would slow down the run that it is compared with.
                rest(&pids).await?;
            }
            return Ok(run);
        }
        // Every put must be counted, and also the compactions that follow the last one.
        plan.warmup = Duration::ZERO;
        plan.duration *= LARGE_PUTS_FACTOR;
        let before = rest(&pids[..charged]).await?;
        let mut run = run_load(plan, pids.clone(), charged, &clients).await?;
        let written = rest(&pids[..charged]).await?.saturating_sub(before);
        run.disk_bytes = Some(written as f64 / charged as f64 / run.latency_micros.count as f64);
        Ok(run)
    }
}

async fn start(options: &Options, system: System, directory: &Path) -> Result<Processes, Failure> {
    let places = &options.places;
    let cluster = |security| Service::cluster(&places.minidynamo, directory, security);
    let service = match system {
        System::Servers | System::Plain => cluster(Security::None).await,
        System::Keys => cluster(Security::Keys).await,
        System::Certs => cluster(Security::Certs).await,
        System::Dev => Service::dev(&places.minidynamo, directory, 3).await,
        System::Single | System::Grown => Service::dev(&places.minidynamo, directory, 1).await,
        System::Local => Service::local(&places.minidynamo, directory).await,
        System::Emulator => Service::dynoxide(&places.emulator, directory).await,
        System::Nginx => Service::nginx(&places.nginx, directory).await,
        System::Redis => Service::redis(&places.redis, directory).await,
        System::Etcd => {
            let members = Members::start(&places.etcd, directory, options.connections).await;
            return members.map(Processes::Etcd);
        }
        System::Ours | System::Calls | System::Ceiling => {
            Err(Failure::new(format!("{} needs --grpc", system.name())))
        }
    };
    service.map(Processes::Service)
}

/// Waits until the processes have stopped writing. Returns the bytes that they have written to disk
/// since their start.
async fn rest(pids: &[u32]) -> Result<u64, Failure> {
    let written = || process::written(pids).map_err(Failure::to("see what the servers write"));
    let deadline = Instant::now() + REST_DEADLINE;
    loop {
        let before = written()?;
        sleep(REST).await;
        let after = written()?;
        if after < before + REST_BYTES {
            return Ok(after);
        }
        if Instant::now() >= deadline {
            eprintln!("warning: the servers still write after {REST_DEADLINE:?} without load");
            return Ok(after);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::tests::options;
    use crate::scenes::point;

    fn ratios(only: &[&str]) -> Vec<Ratio> {
        let scenes = chosen(&options(only)).unwrap();
        scenes.into_iter().flat_map(|(_, ratios)| ratios).collect()
    }

    #[test]
    fn a_single_ratio_needs_only_its_two_systems() {
        let expected = (
            point(Work::GetItem, 64),
            vec![System::Servers, System::Nginx],
        );
        assert_eq!(points(&ratios(&["nginx"])), [expected]);
        let error = chosen(&options(&["nginx", "Scan"]))
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("`Scan`") && error.contains("against etcd"),
            "{error}"
        );
    }

    #[test]
    fn a_quick_comparison_has_every_headline_and_no_name_repeats() {
        let (quick, all) = (ratios(&[]), ratios(&[""]));
        assert!(
            all.iter()
                .all(|ratio| quick.contains(ratio) || !ratio.headline)
        );
        let names: std::collections::BTreeSet<_> = all.iter().map(Ratio::name).collect();
        assert_eq!(names.len(), all.len());
    }

    /// Runs are stored by point and system.
    #[test]
    fn no_two_scenes_share_a_run() {
        let mut seen = std::collections::BTreeSet::new();
        for (point, systems) in Scene::ALL
            .iter()
            .flat_map(|scene| points(&scene.ratios(false)))
        {
            assert!(
                systems
                    .into_iter()
                    .all(|system| seen.insert((point, system)))
            );
        }
    }
}
