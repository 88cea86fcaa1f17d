//! The scheduler with clients and jobs that only sleep, in paused time.

use tokio::task::JoinSet;
use tokio::time::sleep;

use super::queues::Queues;
use super::*;

mod overload;

const MILLI: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
const WAVE: u64 = 1500;

/// Runs its tasks until it is dropped.
struct Rig {
    scheduler: Scheduler,
    tasks: JoinSet<()>,
}

/// The number of finished requests or steps.
type Done = Arc<AtomicU64>;

fn flow(tenant: u64) -> Flow {
    let lane = Lane::Write;
    Flow { tenant, lane }
}

async fn turn(scheduler: &Scheduler, tenant: u64, cost: u64, place: u64) -> Option<Turn> {
    let (flow, cost) = (flow(tenant), Cost::Known(cost));
    match scheduler.try_turn(flow, cost) {
        None => {
            scheduler
                .turn(
                    &Applicant::default(),
                    flow,
                    cost,
                    place,
                    Instant::now() + 60 * SECOND,
                )
                .await
        }
        turn => turn,
    }
}

impl Rig {
    fn new() -> Self {
        Self {
            scheduler: Scheduler::new(Limits::for_cores(2)),
            tasks: JoinSet::new(),
        }
    }

    /// A machine that is always full.
    fn full() -> Self {
        let mut rig = Self::new();
        rig.repeat(1, |scheduler| async move {
            scheduler.note_delay();
            sleep(2 * MILLI).await;
        });
        rig
    }

    fn repeat<F: Future<Output = ()> + Send>(
        &mut self,
        tasks: usize,
        step: impl Fn(Scheduler) -> F + Clone + Send + 'static,
    ) -> Done {
        let done = Done::default();
        for _ in 0..tasks {
            let (scheduler, done, step) = (self.scheduler.clone(), done.clone(), step.clone());
            self.tasks.spawn(async move {
                loop {
                    step(scheduler.clone()).await;
                    done.fetch_add(1, Relaxed);
                }
            });
        }
        done
    }

    /// Each request takes 10 ms.
    fn clients(&mut self, count: usize, tenant: u64, (held, charged): (u64, u64)) -> Done {
        self.repeat(count, move |scheduler| async move {
            let mut turn = turn(&scheduler, tenant, held, 0).await.unwrap();
            sleep(10 * MILLI).await;
            turn.charge(charged);
        })
    }

    /// Each step takes 10 ms.
    fn jobs(&mut self, count: usize, priority: Priority) -> Done {
        self.repeat(count, move |scheduler| async move {
            let _slice = scheduler.background(priority).await;
            sleep(10 * MILLI).await;
        })
    }
}

/// What each does in a second, once things have settled.
async fn rates<const N: usize>(done: [&Done; N]) -> [u64; N] {
    sleep(SECOND + MILLI).await;
    for done in done {
        done.store(0, Relaxed);
    }
    sleep(SECOND).await;
    done.map(|done| done.load(Relaxed))
}

#[tokio::test(start_paused = true)]
async fn a_flood_is_held_back_only_beside_others_on_a_full_machine() {
    let mut rig = Rig::full();
    let flood = rig.clients(100, 10, (500, 500));
    assert_eq!(rates([&flood]).await, [10_000]);
    let light = rig.clients(1, 20, (100, 100));
    let [flood, light] = rates([&flood, &light]).await;
    assert_eq!(light, 100, "the light client never waits");
    assert!((300..=400).contains(&flood), "{flood}");

    let mut rig = Rig::new();
    let light = rig.clients(1, 20, (100, 100));
    sleep(SECOND).await;
    let flood = rig.clients(100, 10, (500, 500));
    assert_eq!(rates([&flood, &light]).await, [10_000, 100]);
}

#[tokio::test(start_paused = true)]
async fn a_light_client_stops_queueing_soon_after_a_burst_beside_large_puts() {
    /// Returns how long it has waited for its turn.
    async fn put(scheduler: Scheduler, tenant: u64, cost: u64, place: u64) -> Duration {
        let sent = Instant::now();
        let _turn = turn(&scheduler, tenant, cost, place).await.unwrap();
        let waited = sent.elapsed();
        sleep(60 * MILLI).await;
        waited
    }
    let mut rig = Rig::full();
    let flood = rig.repeat(8, |scheduler| async move {
        put(scheduler, 10, 3 * WAVE, 0).await;
    });
    let burst = 100..115;
    let mut light = Vec::new();
    for number in 0..400 {
        let scheduler = rig.scheduler.clone();
        light.push(tokio::spawn(put(scheduler, 20, WAVE / 10, number % 12)));
        if !burst.contains(&number) {
            sleep(10 * MILLI).await;
        }
    }
    let mut last_to_wait = 0;
    for (number, put) in light.into_iter().enumerate() {
        if !put.await.unwrap().is_zero() {
            last_to_wait = number;
        }
    }
    assert!((110..150).contains(&last_to_wait), "{last_to_wait}");
    assert!(flood.load(Relaxed) > 50, "the flood goes on");
}

#[test]
fn neither_a_large_request_nor_a_beginning_flood_leaves_its_queue_for_the_reserve() {
    struct Patient;
    impl Waiter for Patient {
        fn has_left(&self) -> bool {
            false
        }
    }
    let small = WAVE / 10;
    for (count, cost, expected) in [(12, small, 3), (1, 4 * WAVE, 0), (100, small, 0)] {
        let mut queues = Queues::new(WAVE, WAVE, WAVE);
        let first = queues.pass(flow(20), Cost::Known(small)).unwrap();
        queues.end_period(Demand::NONE);
        let _fills_the_window = queues.pass(flow(10), Cost::Known(3 * WAVE)).unwrap();
        let mut running = vec![first];
        for _ in 0..count {
            match queues.pass(flow(20), Cost::Known(cost)) {
                Some(ticket) => running.push(ticket),
                None => _ = queues.join(flow(20), Cost::Known(cost), 0, Patient),
            }
        }
        for ticket in &running {
            queues.finish(ticket);
        }
        let released = queues.release_into_reserve(flow(20));
        assert_eq!(released.len(), expected, "{count} that cost {cost}");
    }
}

#[tokio::test(start_paused = true)]
async fn floods_share_by_their_real_cost_and_not_by_their_clients() {
    let mut rig = Rig::full();
    let many = rig.clients(300, 10, (500, 500));
    let large = rig.clients(20, 20, (5000, 5000));
    let underrated = rig.clients(50, 30, (500, 2000));
    let [many, large, underrated] = rates([&many, &large, &underrated]).await;
    for work in [large * 5000, underrated * 2000] {
        assert!(
            work.abs_diff(many * 500) < work / 10,
            "{many} {large} {underrated}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_light_client_of_another_router_narrows_the_window_until_it_leaves() {
    let (mut here, mut there, node) = (Rig::full(), Rig::new(), Rig::new().scheduler);
    for rig in [&mut here, &mut there] {
        let node = node.clone();
        rig.repeat(1, move |router| {
            node.hear_router(router.demand_for_nodes());
            node.hear_node(node.demand_for_nodes());
            router.hear_answer(node.demand_for_routers());
            sleep(10 * MILLI)
        });
    }
    here.clients(50, 10, (500, 500));
    there.clients(1, 20, (100, 100));
    sleep(SECOND).await;
    assert_eq!(here.scheduler.counts().window, WAVE);
    drop(there);
    sleep(4 * SECOND).await;
    assert!(here.scheduler.counts().window >= 50 * 500);
    let router = here.scheduler.clone();
    drop(here);
    sleep(5 * SECOND).await;
    assert!(!router.0.is_ticking.load(Relaxed) && !node.0.is_ticking.load(Relaxed));
}

#[tokio::test(start_paused = true)]
async fn a_part_of_a_flood_at_another_router_is_no_light_client() {
    for (tenant, cost, is_light) in [(10, 500, false), (20, 500, true), (10, 100, true)] {
        let mut rig = Rig::new();
        rig.repeat(1, |scheduler| async move {
            scheduler.hear_node(Demand::CLIENTS | Demand::flood(10));
            sleep(10 * MILLI).await;
        });
        rig.clients(1, tenant, (cost, cost));
        sleep(3 * SECOND).await;
        assert_eq!(
            rig.scheduler.demand_for_nodes().has_light_clients(),
            is_light,
            "{tenant} {cost}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_flood_makes_room_at_the_first_request_of_another_client() {
    let mut rig = Rig::full();
    rig.clients(50, 10, (500, 500));
    sleep(SECOND).await;
    assert!(rig.scheduler.counts().window > 8 * WAVE);
    let _turn = turn(&rig.scheduler, 20, 100, 0).await;
    sleep(7 * MILLI).await;
    assert_eq!(rig.scheduler.counts().window, WAVE);
}

#[tokio::test(start_paused = true)]
async fn a_lone_flood_on_a_full_machine_queues_behind_the_router_for_a_fixed_time() {
    // The machine needs a millisecond for each of these waves.
    for waves in [1, 4] {
        let (mut rig, machine) = (Rig::full(), Arc::new(Semaphore::new(waves)));
        let done = rig.repeat(500, move |scheduler| {
            let machine = machine.clone();
            async move {
                let _turn = turn(&scheduler, 1, WAVE, 0).await;
                let _core = machine.acquire().await;
                sleep(MILLI).await;
            }
        });
        sleep(SECOND).await;
        assert_eq!(rates([&done]).await, [1000 * waves as u64]);
        let millis = rig.scheduler.counts().window / WAVE / waves as u64;
        assert!((22..=28).contains(&millis), "{millis}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lone_flood_over_a_slow_network_gets_its_room_if_the_machine_is_rarely_full() {
    let mut rig = Rig::new();
    rig.repeat(1, |scheduler| async move {
        scheduler.note_delay();
        sleep(SECOND * 3 / 4).await;
    });
    let done = rig.repeat(50, |scheduler| async move {
        let _turn = turn(&scheduler, 1, WAVE, 0).await;
        sleep(50 * MILLI).await;
    });
    let [done] = rates([&done]).await;
    assert!(done >= 600, "{done} of 1000");
}

#[tokio::test(start_paused = true)]
async fn a_distant_flood_keeps_a_full_machine_busy_and_its_queue_short() {
    // The machine ends one request in a millisecond, so its queue is in milliseconds too.
    for (distance, light_clients, most_queued) in [(60, 0, 50), (60, 1, 25), (120, 0, 100)] {
        let (mut rig, machine) = (Rig::full(), Arc::new(Semaphore::new(1)));
        let light = rig.clients(light_clients, 20, (100, 100));
        let queued = Done::default();
        let longest = queued.clone();
        let flood = rig.repeat(500, move |scheduler| {
            let (machine, longest) = (machine.clone(), longest.clone());
            async move {
                let mut turn = turn(&scheduler, 1, 150, 0).await.unwrap();
                sleep(distance * MILLI).await;
                let arrived = Instant::now();
                let _core = machine.acquire().await;
                longest.fetch_max(arrived.elapsed().as_millis() as u64, Relaxed);
                sleep(MILLI).await;
                turn.was_on_wire(distance * MILLI);
            }
        });
        sleep(5 * SECOND).await;
        let [flood, light, queued] = rates([&flood, &light, &queued]).await;
        assert!(
            flood >= 950 && queued <= most_queued,
            "{distance} ms: {flood} {queued}"
        );
        assert_eq!(light, 100 * light_clients as u64);
    }
}

#[tokio::test(start_paused = true)]
async fn requests_that_end_at_once_are_held_back_too() {
    let mut rig = Rig::full();
    rig.clients(1, 20, (100, 100));
    let flood = rig.repeat(50, |scheduler| async move {
        drop(turn(&scheduler, 10, 100, 0).await.unwrap());
        sleep(MILLI).await;
    });
    let [flood] = rates([&flood]).await;
    assert!((2000..=4000).contains(&flood), "{flood}");
}

fn narrow() -> Scheduler {
    Scheduler::new(Limits {
        window: WAVE,
        ..Limits::for_cores(2)
    })
}

#[tokio::test(start_paused = true)]
async fn stuck_requests_stop_counting_and_only_a_wait_of_seconds_is_refused() {
    let (scheduler, begun) = (narrow(), Instant::now());
    let turns = (0..100).map(|_| async {
        let turn = turn(&scheduler, 1, 2 * WAVE, 0).await;
        assert!(turn.is_some() || begun.elapsed() == 5 * SECOND);
        turn
    });
    let turns = futures::future::join_all(turns).await;
    let granted = turns.into_iter().flatten().count() as u64;
    assert!((25..=27).contains(&granted), "{granted}");
    let counts = scheduler.counts();
    assert_eq!((counts.refused, counts.waiting), (100 - granted, 0));
}

#[tokio::test(start_paused = true)]
async fn a_wave_goes_to_one_place_and_the_places_take_turns() {
    let (scheduler, served) = (&narrow(), &Mutex::new(Vec::new()));
    let request = |cost, place| async move {
        let _turn = turn(scheduler, 1, cost, place).await;
        served.lock().push(place);
        sleep(MILLI).await;
    };
    let requests = [1, 1, 1, 2, 3, 1, 2, 3].map(|place| request(WAVE / 2, place));
    // The first request makes the flow a flood.
    futures::future::join(request(8 * WAVE, 0), futures::future::join_all(requests)).await;
    assert_eq!(*served.lock(), [0, 1, 1, 2, 2, 3, 3, 1, 1]);
}

#[tokio::test(start_paused = true)]
async fn background_work_takes_what_is_left_and_repair_comes_first() {
    let mut rig = Rig::full();
    let jobs = rig.jobs(20, Priority::Normal);
    assert_eq!(rates([&jobs]).await, [800], "also without clients");
    assert_eq!(rig.scheduler.slice_bytes(1 << 20), 256 << 10);
    rig.clients(1, 20, (100, 100));
    let [alone] = rates([&jobs]).await;
    assert!((11..=14).contains(&alone), "{alone}");
    assert!(rig.scheduler.slice_bytes(1 << 20) <= 64 << 10);
    let repairs = rig.jobs(2, Priority::Repair);
    let [jobs, repairs] = rates([&jobs, &repairs]).await;
    assert!(jobs >= 10 && repairs >= 85, "{jobs} {repairs}");
}

#[tokio::test(start_paused = true)]
async fn a_step_that_hangs_does_not_stop_the_others() {
    let mut rig = Rig::new();
    rig.clients(1, 20, (100, 100));
    sleep(SECOND).await;
    let _hanging = rig.scheduler.background(Priority::Repair).await;
    assert_eq!(rates([&rig.jobs(1, Priority::Normal)]).await, [100]);
}

#[tokio::test(start_paused = true)]
async fn steps_that_hang_do_not_stop_the_others_without_clients() {
    let scheduler = Rig::new().scheduler;
    let steps = (0..20).map(|_| scheduler.background(Priority::Repair));
    assert!(
        timeout(5 * SECOND, futures::future::join_all(steps))
            .await
            .is_ok()
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn other_tasks_run_during_a_computation() {
    let computing = tokio::spawn(async {
        let (sender, receiver) = std::sync::mpsc::channel();
        let work = move || {
            tokio::spawn(async move { sender.send(7) });
            receiver.recv_timeout(60 * SECOND)
        };
        Scheduler::default().compute(work).await
    });
    assert_eq!(computing.await.unwrap(), Ok(7));
}

#[tokio::test(start_paused = true)]
async fn requests_that_share_a_turn_divide_its_cost() {
    let scheduler = Rig::new().scheduler;
    let mut shared = turn(&scheduler, 1, 10, 0).await.unwrap();
    shared.share_among(4);
    shared.charge(800);
    assert_eq!(scheduler.usual_cost(flow(1)), None);
    drop(shared);
    assert_eq!(scheduler.usual_cost(flow(1)), Some(200));
}

#[tokio::test(start_paused = true)]
async fn on_a_large_machine_writes_are_a_flood_earlier_than_reads() {
    for (lane, floods) in [(Lane::Get, 0), (Lane::Write, 1), (Lane::BulkWrite, 1)] {
        let scheduler = Scheduler::new(Limits::for_cores(64));
        for _ in 0..100 {
            drop(scheduler.try_turn(Flow { tenant: 1, lane }, Cost::Known(10_000)));
            sleep(10 * MILLI).await;
        }
        assert_eq!(scheduler.demand_for_routers().floods(), floods, "{lane:?}");
    }
}
