//! The retention clock. Times are in minutes, and the oldest archive is from minute 100.

use std::ops::Range;
use std::sync::atomic::AtomicBool;

use super::*;

const MINUTE: u64 = 60_000;
const FILE: &str = "0000000000000003/retention-clock.json";
const SAMPLE: &str = include_str!("../../samples/retention-clock.json");

#[derive(Debug)]
struct Disk {
    files: MemoryStore,
    is_bucket: AtomicBool,
    is_unreadable: AtomicBool,
}

#[async_trait]
impl Store for Disk {
    async fn put(&self, path: &str, content: Bytes) -> Result<(), StoreError> {
        self.files.put(path, content).await
    }

    async fn get(&self, path: &str, range: Range<u64>) -> Result<Option<Bytes>, StoreError> {
        if self.is_unreadable.load(Ordering::Relaxed) {
            return Err(StoreError("permission denied".to_owned()));
        }
        self.files.get(path, range).await
    }

    async fn list(&self, folder: &str, after: &str) -> Result<Vec<Entry>, StoreError> {
        self.files.list(folder, after).await
    }

    fn is_directory(&self) -> bool {
        !self.is_bucket.load(Ordering::Relaxed)
    }

    async fn folders(&self, folder: &str) -> Result<Vec<String>, StoreError> {
        self.files.folders(folder).await
    }

    async fn delete(&self, paths: &[String]) -> Result<(), StoreError> {
        self.files.delete(paths).await
    }
}

/// Two routers and their store.
struct Site {
    disk: Arc<Disk>,
    store_millis: Arc<AtomicU64>,
    router_millis: u64,
    routers: [ClockMemory; 2],
    cluster: ClusterId,
}

impl Site {
    /// Release 0.5.0 has used the store until now, which is minute 1000.
    async fn new() -> Self {
        let store_millis = Arc::new(AtomicU64::new(1000 * MINUTE));
        let read = Arc::clone(&store_millis);
        let site = Self {
            disk: Arc::new(Disk {
                files: MemoryStore::new(move || read.load(Ordering::Relaxed)),
                is_bucket: false.into(),
                is_unreadable: false.into(),
            }),
            store_millis,
            router_millis: 1000 * MINUTE,
            routers: Default::default(),
            cluster: ID.cluster,
        };
        for number in [100 * MINUTE, 900 * MINUTE] {
            let path = format!("{}/archive.json", ArchiveId { number, ..ID });
            site.disk.put(&path, Bytes::new()).await.unwrap();
        }
        site.clock(0).repository.probe(ID.cluster).await.unwrap();
        site
    }

    fn clock(&self, router: usize) -> RetentionClock<'_> {
        RetentionClock {
            repository: Repository::new(self.disk.clone(), Offload::Inline, Duration::from_secs(1)),
            cluster: self.cluster,
            memory: &self.routers[router],
        }
    }

    /// Takes one step, and returns the time that it has read, if any.
    async fn step(&mut self, word: &str, millis: u64) -> Option<u64> {
        let (clock, now) = (self.clock(usize::from(word == "b")), self.router_millis);
        match word {
            "a" | "b" => return Some(clock.tick(now).await.unwrap().millis),
            "backup" => return Some(clock.latest_millis(now).await.unwrap()),
            "0.5.0" => return Some(clock.repository.probe(ID.cluster).await.unwrap()),
            "advance" => assert!(clock.advance(now, millis).await.is_ok()),
            "fails" => {
                let error = clock.tick(now).await.unwrap_err();
                assert!(error.to_string().contains(FILE), "{error}");
            }
            "unused" => assert_eq!(clock.peek().await, Ok(None)),
            "no-file" => assert_eq!(self.disk.get(FILE, 0..1).await, Ok(None)),
            "run" => {
                tokio::time::advance(Duration::from_millis(millis)).await;
                self.router_millis += millis;
                self.store_millis.fetch_add(millis, Ordering::Relaxed);
            }
            "date" => {
                self.router_millis = millis;
                self.store_millis.store(millis, Ordering::Relaxed);
            }
            "router-date" => self.router_millis = millis,
            "restart" => self.routers = Default::default(),
            "sample" => self.disk.put(FILE, SAMPLE.into()).await.unwrap(),
            "damage" => self.disk.put(FILE, "{".into()).await.unwrap(),
            "remove" => self.disk.delete(&[FILE.to_owned()]).await.unwrap(),
            "remove-probe" => {
                let probe = format!("{}/clock/now", ID.cluster);
                self.disk.delete(&[probe]).await.unwrap();
            }
            "unreadable" => self.disk.is_unreadable.store(true, Ordering::Relaxed),
            "readable" => self.disk.is_unreadable.store(false, Ordering::Relaxed),
            "bucket" => self.disk.is_bucket.store(true, Ordering::Relaxed),
            "new-id" => self.cluster = ClusterId(4),
            "old-id" => self.cluster = ID.cluster,
            _ => panic!("unknown step {word}"),
        }
        None
    }
}

/// Runs each story on a new site. `a=5` means that router a ticks, and must read minute 5.
async fn check(stories: &[&str]) {
    for story in stories {
        let mut site = Site::new().await;
        for step in story.split(' ') {
            let (word, minutes) = step.split_once('=').unwrap_or((step, "0"));
            let millis = minutes.parse::<u64>().unwrap() * MINUTE;
            if let Some(read) = site.step(word, millis).await {
                assert_eq!(read, millis, "{step} in {story}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_clock_gains_at_most_twice_the_running_time() {
    check(&[
        "a=1000 run=500 a=1500 date=9000 a=1500 run=3 a=1506",
        "a=1000 date=9000 restart a=1000 run=1 a=1002 restart a=1002 restart a=1002",
        "a=1000 date=1010 restart a=1000 run=5 a=1010 run=5 a=1020 run=5 a=1025",
        "a=1000 date=9000 run=3 a=1006 date=1003 a=1003 run=1 a=1004",
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn two_routers_are_not_faster_than_one() {
    check(&[
        "a=1000 b=1000 date=9000 run=5 a=1010 b=1010 run=1 b=1012 a=1012",
        "a=1000 date=9000 run=5 a=1010 b=1010 run=1 b=1012",
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn files_of_a_date_in_the_past_do_not_age_when_it_is_corrected() {
    check(&[
        "a=1000 date=10 a=10 restart date=1000 a=10 run=1 a=12",
        "a=1000 restart date=10 backup=1000 date=1000 a=1000",
        // The store dates the files, so one router's clock sets nothing back.
        "a=1000 router-date=10 b=10 router-date=1000 restart a=1000",
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_operator_advances_the_clock_for_all_routers_but_not_past_a_wall_clock() {
    check(&[
        "b=1000 date=9000 advance=5000 b=5000 advance=10 restart a=5000",
        "date=2000 router-date=9000 advance=9999 date=9000 a=2000",
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_clock_of_an_old_store_begins_where_its_release_stopped() {
    check(&[
        "date=9000 a=1000",
        "date=9000 sample a=700",
        "date=9000 backup=9000 restart a=1000",
        "date=9000 remove-probe backup=9000 restart a=100",
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_lost_record_lets_nothing_expire_and_stops_no_backup() {
    check(&[
        "date=9000 a=1000 damage restart a=100 advance=9000 restart a=9000",
        "date=9000 a=1000 damage a=1000 remove a=1000 restart a=1000",
        "date=9000 unreadable fails backup=9000 readable a=1000",
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn each_id_of_a_cluster_has_its_own_clock() {
    check(&["a=1000 date=9000 new-id unused unused a=9000 old-id a=1000"]).await;
}

#[tokio::test(start_paused = true)]
async fn the_way_back_stays_open() {
    check(&["a=1000 run=50 0.5.0=1050 restart a=1000"]).await;
}

#[tokio::test(start_paused = true)]
async fn a_bucket_that_agrees_moves_the_clock_at_once() {
    check(&["bucket router-date=9000 a=1000 date=9000 a=9000 router-date=10 a=10 no-file"]).await;
}

#[cfg(feature = "mutants")]
#[test]
fn each_broken_rule_is_noticed() {
    use mutants::{Mutant, is_noticed};

    assert!(is_noticed(
        Mutant("RetentionJumps"),
        the_clock_gains_at_most_twice_the_running_time
    ));
    assert!(is_noticed(
        Mutant("RetentionAddsRouters"),
        two_routers_are_not_faster_than_one
    ));
    assert!(is_noticed(
        Mutant("RetentionNeverGoesBack"),
        files_of_a_date_in_the_past_do_not_age_when_it_is_corrected
    ));
    assert!(is_noticed(
        Mutant("ProbeBeforeRetention"),
        the_clock_of_an_old_store_begins_where_its_release_stopped
    ));
    assert!(is_noticed(
        Mutant("DamagedRetentionTrustsProbe"),
        a_lost_record_lets_nothing_expire_and_stops_no_backup
    ));
}
