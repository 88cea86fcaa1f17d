//! Scripts that check progress under load.
//!
//! A cluster whose clients have stopped catches up however wasteful it is. So the clients of a
//! drill go on, at a fixed rate, and the drill counts the bytes between the regions. Links, disks
//! and budgets are scaled down, so that a few megabytes reach their limits.
//!
//! | property | meaning |
//! |---|---|
//! | `bears-load` | without faults, writes succeed and all backlogs stay short |
//! | `backlogs-shrink` | after the faults, that holds again at the same rate |
//! | `bytes-in-proportion` | the bytes between regions are a small multiple of the written ones |
//! | `gets-what-it-missed` | a node that has missed a part of a shard gets no snapshot, and little more than that part |
//! | `one-snapshot` | a node that has missed more needs one snapshot |
//! | `work-ends` | tables, indexes and restores become complete, and a trigger gets all records |
//! | `links-fall-quiet` | afterwards nothing is sent again |
//! | `reads-are-recent` | with one link cut, reads show own writes, and all that are 5 s old |
//! | `yes-is-safe` | all shards serve after each node has stopped that got a yes from `ok-to-stop`, and a sound node gets none beside a sick disk |
//! | `yes-comes` | in a healthy cluster, a node gets a yes |
//! | `needed-node-stays` | a node that is asked to stop runs on while a shard needs it |
//! | `stops-end` | it stops once the shards can spare it, if it is cut off, or if all nodes are asked |
//! | `sick-node-steps-aside` | soon after a disk became sick, its node leads nothing, and consistent reads succeed |
//! | `sick-leaders-stay` | while all disks are slow or hang, each shard keeps its leader |
//! | `reads-pass-sick-followers` | beside a sick follower, each consistent read succeeds within 1 s, and few wait for it |
//! | `vouchers-are-used` | before and after that, nearly all of them have a voucher |
//! | `busy-tables-widen` | after nodes have joined, none leads more than 1.3 times its share of a busy table |
//! | `width-is-bounded` | load gives no table more than eight shards for each node |
//! | `calm-tables-stay` | idle, pinned and scanned tables keep their shards, and so does one with a hot key |
//! | `balancing-ends` | some time after the last split, no replica and no leader moves |
//! | `requests-succeed` | no request fails while tables widen |
//! | `own-writes-are-read` | the eventual queries of a busy key show the last write, at any replica |
//! | `scans-are-whole` | a scan returns each item once, while shards split during its pages |

mod absence;
mod backlog;
mod busy;
mod cut_link;
mod departures;
mod full_link;
mod function;
mod load;
mod sick_disks;
mod sick_followers;
mod sick_stops;
mod stopping;
mod tables;
mod widening;

use std::time::Duration;

use client::Client;
use environment::Environment;
use locks::Mutex;
use tokio::sync::{mpsc, oneshot};

pub(crate) use self::function::Collector;
use self::load::Writes;
pub(crate) use self::widening::split_by_load;
use crate::addresses::grpc_address;
use crate::archives::Violation;
use crate::cluster::Cluster;
use crate::network::{HostId, SimulatedNetwork};
use crate::scenario::Drill;
use crate::trace::Trace;
use crate::true_time::TrueTime;

type Checked<T = ()> = Result<T, Violation>;

const SECOND: Duration = Duration::from_secs(1);

/// What a script asks of its run. The run does it between two steps.
pub(crate) enum Order {
    Call(Box<dyn FnOnce(&mut Cluster) + Send>),
    BeginFaults,
    EndFaults,
    Finish(Checked),
}

/// Runs on the host of the clients.
struct Script {
    seed: u64,
    /// A client for the router of each region.
    clients: Vec<Client>,
    orders: mpsc::UnboundedSender<Order>,
    network: SimulatedNetwork,
    time: TrueTime,
    trace: Trace,
    writes: Mutex<Writes>,
}

pub(crate) fn start(drill: Drill, cluster: &mut Cluster) -> mpsc::UnboundedReceiver<Order> {
    let (orders, receiver) = mpsc::unbounded_channel();
    let routers = cluster.routers();
    let mut script = Script {
        seed: cluster.seed(),
        clients: Vec::new(),
        orders,
        network: cluster.network.clone(),
        time: cluster.time(),
        trace: cluster.trace.clone(),
        writes: Mutex::default(),
    };
    cluster.start_clients(move |environment| async move {
        script.clients = connect(&routers, environment);
        script.order(Order::Finish(Box::pin(script.follow(drill)).await));
    });
    receiver
}

fn connect(routers: &[HostId], environment: Environment) -> Vec<Client> {
    let options = client::Options {
        data_timeout: 10 * SECOND,
        environment,
        ..client::Options::default()
    };
    let client = |it: &HostId| Client::with_options(vec![grpc_address(*it)], &options).ok();
    routers.iter().filter_map(client).collect()
}

impl Script {
    async fn follow(&self, drill: Drill) -> Checked {
        match drill {
            Drill::Backlogs => self.recover_under_load().await,
            Drill::Expiry => self.expire_under_load().await,
            Drill::ShortAbsence => self.miss_a_part().await,
            Drill::LongAbsence => self.miss_everything().await,
            Drill::Index => self.fill_links_by_index().await,
            Drill::Backfill => self.fill_links_by_backfill().await,
            Drill::Restore => self.fill_links_by_restore().await,
            Drill::Trigger => self.fill_links_by_trigger().await,
            Drill::Stopping => self.stop_after_each_yes().await,
            Drill::SickDisks => self.sicken_disks_in_turn().await,
            Drill::SickStops => self.stop_beside_sick_disks().await,
            Drill::SickFollowers => self.sicken_followers_in_turn().await,
            Drill::CutLink => self.cut_links_in_turn().await,
            Drill::Widening => self.widen_under_load().await,
        }
    }

    fn order(&self, order: Order) {
        // A run that has failed no longer listens.
        let _ = self.orders.send(order);
    }

    async fn with_cluster<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut Cluster) -> T + Send + 'static,
    ) -> T {
        let (sender, result) = oneshot::channel();
        self.order(Order::Call(Box::new(|it| drop(sender.send(call(it))))));
        match result.await {
            Ok(result) => result,
            Err(_) => std::future::pending().await,
        }
    }

    /// The data node that the seed chooses.
    fn any_node(&self) -> HostId {
        HostId(1 + (self.seed % 3) as u8)
    }

    /// The trace shows what was `seen` even if the property holds.
    fn require(&self, property: &'static str, holds: bool, seen: String) -> Checked {
        let line = || format!("check of {property}: {seen}");
        self.trace.say(self.time.micros(), line);
        if holds { Ok(()) } else { Err((property, seen)) }
    }
}
