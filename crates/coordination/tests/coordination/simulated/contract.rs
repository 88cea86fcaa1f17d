//! Many sessions under all faults at once, checked against the committed order.
//!
//! Every write appends its own name to the list at a key and expects the version that it has read.
//! So the lists show the order of all writes, and each read must be a prefix of a list. After every
//! step the test records which write, by its zxid, created which version.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use coordination::simulated::{Ensemble, EnsembleOptions, Faults};
use coordination::{CreateMode, Error, MultiOp, MultiOpResult, SessionState, SharedCoordination};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::driver::Driven;

const KEYS: u32 = 4;
const HOSTS: u64 = 4;

/// The observations of one run.
#[derive(Default)]
struct Record {
    /// The zxid of every version of every key, recorded when the version appears.
    zxids: BTreeMap<String, Vec<i64>>,
    reads: Vec<Read>,
    /// The outcome of each write, by its name.
    confirmed: BTreeMap<String, (String, i32)>,
    refused: BTreeSet<String>,
    unknown: BTreeSet<String>,
    /// The latest write that was confirmed to any session.
    latest_confirmed: i64,
    names: u64,
    alive: BTreeSet<i64>,
    violations: Vec<String>,
    /// A log of all events, in order.
    trace: String,
}

/// A read, with the latest write that the session had seen before it.
struct Read {
    key: String,
    version: i32,
    list: String,
    seen_before: i64,
}

type Shared = Arc<Mutex<Record>>;

impl Record {
    fn note(&mut self, started: Instant, text: &str) {
        let at = started.elapsed().as_micros();
        writeln!(self.trace, "{at} {text}").unwrap();
    }

    /// Called after each step: records new versions and checks that the current tree is valid.
    fn look(&mut self, ensemble: &Ensemble) {
        let alive: BTreeSet<i64> = ensemble.sessions().into_iter().collect();
        for (path, znode) in ensemble.tree() {
            let owner = znode.stat.ephemeral_owner;
            if owner != 0 && !alive.contains(&owner) {
                self.violations.push(format!("{path} has outlived {owner}"));
            }
            if !path.starts_with("/key-") {
                continue;
            }
            let zxids = self.zxids.entry(path.clone()).or_default();
            if zxids.len() == znode.stat.version as usize + 1 {
                continue;
            }
            zxids.push(znode.stat.modified_zxid);
            if zxids.len() != znode.stat.version as usize + 1 {
                self.violations.push(format!("{path} skips versions"));
            }
            let data = std::str::from_utf8(&znode.data).unwrap();
            let Some((_, last)) = data.rsplit_once(',') else {
                continue;
            };
            let writer: i64 = last.split_once('@').unwrap().1.parse().unwrap();
            if !alive.contains(&writer) && !self.alive.contains(&writer) {
                self.violations
                    .push(format!("{last} was written by the dead"));
            }
        }
        self.alive = alive;
    }
}

/// A session shared by several tasks.
struct User {
    session: SharedCoordination,
    id: i64,
    record: Shared,
    /// The latest write that the session has certainly seen.
    seen: Mutex<i64>,
    random: Mutex<StdRng>,
    started: Instant,
}

impl User {
    fn saw(&self, zxid: i64) {
        let mut seen = self.seen.lock().unwrap();
        *seen = zxid.max(*seen);
    }

    fn draw(&self, below: u64) -> u64 {
        self.random.lock().unwrap().random_range(0..below)
    }

    fn note(&self, text: &str) {
        let text = format!("{:x} {text}", self.id);
        self.record.lock().unwrap().note(self.started, &text);
    }

    async fn read(&self, key: &str) -> Result<(i32, String), Error> {
        let seen_before = *self.seen.lock().unwrap();
        let znode = self.session.get(key).await?;
        let Some(znode) = znode else {
            let seen = seen_before > 0;
            let mut record = self.record.lock().unwrap();
            if seen {
                record.violations.push(format!("{key} was there before"));
            }
            return Ok((0, String::new()));
        };
        self.saw(znode.stat.modified_zxid);
        let list = String::from_utf8(znode.data.to_vec()).unwrap();
        let version = znode.stat.version;
        self.note(&format!("read {key} {version}"));
        self.record.lock().unwrap().reads.push(Read {
            key: key.to_owned(),
            version,
            list: list.clone(),
            seen_before,
        });
        Ok((version, list))
    }

    async fn append(&self, key: &str) -> Result<(), Error> {
        let (version, list) = self.read(key).await?;
        let name = {
            let mut record = self.record.lock().unwrap();
            record.names += 1;
            format!("{}@{}", record.names, self.id)
        };
        let operations = vec![
            MultiOp::check(key, version),
            MultiOp::set(key, format!("{list},{name}"), version),
        ];
        let result = self.session.multi(operations).await;
        self.note(&format!("append {name} {key} {result:?}"));
        let mut record = self.record.lock().unwrap();
        match result {
            Ok(outcomes) => {
                let [_, MultiOpResult::Set(stat)] = outcomes[..] else {
                    unreachable!("{outcomes:?}");
                };
                record
                    .confirmed
                    .insert(name, (key.to_owned(), stat.version));
                record.latest_confirmed = record.latest_confirmed.max(stat.modified_zxid);
                self.saw(stat.modified_zxid);
                Ok(())
            }
            Err(Error::ConnectionLoss) => {
                record.unknown.insert(name);
                Ok(())
            }
            Err(error) => {
                record.refused.insert(name);
                Err(error)
            }
        }
    }

    async fn sync(&self) -> Result<(), Error> {
        let confirmed_before = self.record.lock().unwrap().latest_confirmed;
        self.session.sync("/").await?;
        self.saw(confirmed_before);
        Ok(())
    }

    /// Makes requests until the session has ended.
    async fn work(&self) {
        let ephemeral = CreateMode::EphemeralSequential;
        let _ = self.session.create("/e-", Bytes::new(), ephemeral).await;
        loop {
            let key = format!("/key-{}", self.draw(u64::from(KEYS)));
            let since = Instant::now();
            let result = match self.draw(6) {
                0 => self.sync().await,
                1 | 2 => self.append(&key).await,
                _ => self.read(&key).await.map(drop),
            };
            // An append consists of two calls.
            assert!(since.elapsed() <= Duration::from_millis(8_200));
            if result == Err(Error::SessionExpired) {
                return;
            }
            sleep(Duration::from_micros(self.draw(200_000))).await;
        }
    }

    /// Follows a key like all processes do: reads after `watch()`, then after every change.
    async fn follow(&self, key: &str, last_read: &Mutex<i32>) {
        let Ok(mut watch) = self.session.watch(key).await else {
            return;
        };
        loop {
            match self.read(key).await {
                Ok((version, _)) => *last_read.lock().unwrap() = version,
                Err(error) if error.is_transient() => {
                    sleep(Duration::from_millis(100)).await;
                    continue;
                }
                Err(_) => return,
            }
            if watch.changed().await.is_err() {
                return;
            }
        }
    }
}

/// A process: consecutive sessions, each used by three tasks.
async fn process(
    driven: Arc<Driven>,
    (host, number): (u64, u64),
    record: Shared,
    last_read: Arc<Mutex<i32>>,
    started: Instant,
) {
    let mut seed = number << 32;
    loop {
        let connect = driven.ensemble.client(host, number);
        let Ok(session) = connect.connect().await else {
            continue;
        };
        let Some(id) = session.session().borrow().connected() else {
            continue;
        };
        seed += 1;
        let user = User {
            session,
            id,
            record: Arc::clone(&record),
            seen: Mutex::default(),
            random: Mutex::new(StdRng::seed_from_u64(seed)),
            started,
        };
        user.note("opened");
        let following = async {
            loop {
                user.follow("/key-0", &last_read).await;
                if *user.session.session().borrow() == SessionState::Expired {
                    return;
                }
                sleep(Duration::from_millis(100)).await;
            }
        };
        tokio::join!(user.work(), user.work(), following);
        user.note("ended");
    }
}

struct Process {
    number: u64,
    task: JoinHandle<()>,
    last_read: Arc<Mutex<i32>>,
}

fn all_faults() -> Faults {
    Faults {
        lose_request: 0.02,
        lose_answer: 0.02,
        late_write: 0.05,
        expire_session: 0.002,
        server_change: 0.01,
        server_lag: Duration::from_millis(300),
    }
}

/// Injects cuts, kills, pauses and outages, each for some time.
async fn trouble(driven: &Driven, random: &mut StdRng, restart: &mut impl FnMut(u64)) {
    sleep(Duration::from_millis(random.random_range(200..4_000))).await;
    let host = random.random_range(0..HOSTS);
    let duration = Duration::from_millis(random.random_range(50..12_000));
    match random.random_range(0..4) {
        0 => {
            driven.ensemble.cut(host, true);
            sleep(duration).await;
            driven.ensemble.cut(host, false);
        }
        1 => restart(host),
        2 => {
            // A host's processes have the numbers host, host + HOSTS, and so on.
            let process = host + HOSTS * random.random_range(0..3);
            driven.ensemble.pause(process, true);
            sleep(duration).await;
            driven.ensemble.pause(process, false);
        }
        _ => {
            driven.ensemble.outage(true);
            sleep(duration / 4).await;
            driven.ensemble.outage(false);
        }
    }
}

/// Runs everything for 30 simulated seconds, then stops the faults and waits until the system is
/// quiescent. Returns the record and how often each fault has happened.
async fn run(seed: u64) -> (Record, BTreeMap<&'static str, u64>) {
    let record = Shared::default();
    let started = Instant::now();
    let look = {
        let record = Arc::clone(&record);
        move |ensemble: &Ensemble| record.lock().unwrap().look(ensemble)
    };
    // Each step is as short as the fastest message, so that no version is missed.
    let options = EnsembleOptions {
        latency_micros: 500..=3_000,
        ..EnsembleOptions::default()
    };
    let driven = Driven::looking_on(seed, options, Duration::from_micros(500), look);
    let driven = Arc::new(driven);
    let first = driven.session(99).await;
    for key in 0..KEYS {
        let key = format!("/key-{key}");
        let create = first.create(&key, "".into(), CreateMode::Persistent);
        create.await.unwrap();
    }
    first.close().await;
    driven.ensemble.set_faults(all_faults());

    let start = |host, number| {
        let last_read = Arc::default();
        let task = process(
            Arc::clone(&driven),
            (host, number),
            Arc::clone(&record),
            Arc::clone(&last_read),
            started,
        );
        Process {
            number,
            task: tokio::spawn(task),
            last_read,
        }
    };
    let mut processes: Vec<_> = (0..HOSTS).map(|host| start(host, host)).collect();
    let mut restart = |host: u64| {
        let process = &mut processes[host as usize];
        driven.ensemble.kill(process.number);
        process.task.abort();
        *process = start(host, process.number + HOSTS);
    };
    let mut random = StdRng::seed_from_u64(seed);
    while started.elapsed() < Duration::from_secs(30) {
        trouble(&driven, &mut random, &mut restart).await;
    }
    driven.ensemble.set_faults(Faults::default());
    sleep(Duration::from_secs(20)).await;
    for process in &processes {
        assert!(!process.task.is_finished(), "a process has panicked");
    }
    // A reader that follows a key eventually sees all changes.
    let versions = record.lock().unwrap().zxids["/key-0"].len();
    let caught_up = async {
        let behind = |p: &Process| (*p.last_read.lock().unwrap() as usize) + 1 < versions;
        while processes.iter().any(behind) {
            sleep(Duration::from_millis(1)).await;
        }
    };
    let caught_up = timeout(Duration::from_secs(5), caught_up).await;
    assert!(caught_up.is_ok(), "a watch has missed a change");
    for process in processes {
        driven.ensemble.kill(process.number);
        process.task.abort();
    }
    sleep(Duration::from_secs(10)).await;
    assert!(driven.ensemble.sessions().is_empty());
    let lists = (0..KEYS).map(|key| format!("/key-{key}"));
    let lists: Vec<_> = lists.map(|key| (driven.data(&key).unwrap(), key)).collect();
    let tree = driven.ensemble.tree();
    assert_eq!(tree.len(), 1 + KEYS as usize, "no ephemeral znode is left");
    let record = std::mem::take(&mut *record.lock().unwrap());
    check(&record, &lists);
    (record, driven.ensemble.counts())
}

fn check(record: &Record, lists: &[(String, String)]) {
    assert_eq!(record.violations, Vec::<String>::new());
    let mut position = BTreeMap::new();
    for (list, key) in lists {
        for (version, name) in (1..).zip(list.split(',').skip(1)) {
            let twice = position.insert(name.to_owned(), (key.clone(), version));
            assert_eq!(twice, None, "{name} was carried out twice");
        }
    }
    for (name, place) in &record.confirmed {
        assert_eq!(position.get(name), Some(place), "{name} was confirmed");
    }
    for name in &record.refused {
        assert_eq!(position.get(name), None, "{name} was refused");
    }
    for read in &record.reads {
        let (list, _) = lists.iter().find(|(_, key)| *key == read.key).unwrap();
        assert!(list.starts_with(&read.list));
        let length = read.list.matches(',').count();
        assert_eq!(length, read.version as usize);
        // The next version was created later than everything the session had seen.
        let zxids = &record.zxids[&read.key];
        let next = zxids.get(length + 1).copied().unwrap_or(i64::MAX);
        assert!(
            next > read.seen_before,
            "{} version {length} was read after {}",
            read.key,
            read.seen_before
        );
    }
}

/// Runs on a new runtime.
fn run_alone(seed: u64) -> (Record, BTreeMap<&'static str, u64>) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap();
    runtime.block_on(run(seed))
}

#[test]
fn under_all_faults_at_once_the_contract_holds() {
    let mut total: BTreeMap<&str, u64> = BTreeMap::new();
    let (mut confirmed, mut unknown, mut happened) = (0, 0, 0);
    for seed in 0..4 {
        let (record, counts) = run_alone(seed);
        for (kind, count) in counts {
            *total.entry(kind).or_default() += count;
        }
        confirmed += record.confirmed.len();
        unknown += record.unknown.len();
        let carried_out: usize = record.zxids.values().map(|zxids| zxids.len() - 1).sum();
        happened += carried_out - record.confirmed.len();
    }
    println!("{confirmed} confirmed, {unknown} unknown, {happened} of them happened; {total:?}");
    assert!(confirmed > 1000 && happened > 20 && unknown > happened);
    for kind in [
        "lose_request",
        "lose_answer",
        "late_write",
        "late_write_landed",
        "expire_session",
        "server_change",
        "server_lag",
        "lost_in_cut",
        "session_timeout",
        "cut",
        "outage",
        "pause",
        "kill",
    ] {
        assert!(total.contains_key(kind), "{kind} never happened");
    }
}

#[test]
fn the_same_seed_gives_the_same_run_and_another_seed_another() {
    let (first, second) = (run_alone(7).0.trace, run_alone(7).0.trace);
    let differs = first.lines().zip(second.lines()).find(|(a, b)| a != b);
    assert_eq!(differs, None);
    assert_eq!(first.len(), second.len());
    assert_ne!(first, run_alone(8).0.trace);
}
