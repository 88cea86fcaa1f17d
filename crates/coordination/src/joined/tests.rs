//! Writes to a store that only sleeps, in paused time.

use tokio::time::sleep;

use super::*;

const MILLI: Duration = Duration::from_millis(1);

struct Distant {
    round_trip: Duration,
    /// The time and the bytes of each request.
    sent: Mutex<Vec<(Instant, usize)>>,
}

#[async_trait]
impl Coordination for Distant {
    async fn multi(&self, operations: Vec<MultiOp>) -> Result<Vec<MultiOpResult>, Error> {
        crate::store::validate_multi(&operations, 0)?;
        let bytes = operations.iter().map(MultiOp::encoded_bytes).sum();
        self.sent.lock().push((Instant::now(), bytes));
        sleep(self.round_trip).await;
        Ok(vec![MultiOpResult::Checked; operations.len()])
    }

    async fn get(&self, _: &Path) -> Result<Option<Znode>, Error> {
        Ok(None)
    }

    async fn children(&self, _: &Path) -> Result<Option<Vec<String>>, Error> {
        Ok(None)
    }

    async fn sync(&self, _: &Path) -> Result<(), Error> {
        Ok(())
    }

    fn session(&self) -> watch::Receiver<SessionState> {
        watch::channel(SessionState::Connected { session: 1 }).1
    }

    async fn watch(&self, _: &Path) -> Result<Watch, Error> {
        Ok(Watch::channel().1)
    }

    async fn close(&self) {}
}

/// The most that was seen at any time.
struct Most {
    wait: Duration,
    requests: usize,
    bytes: usize,
}

/// Begins a write of this size in each of 300 milliseconds.
async fn write_steadily(round_trip: Duration, bytes: usize) -> Most {
    let sent = Mutex::default();
    let store = Arc::new(Distant { round_trip, sent });
    let (joined, data) = (
        Joined::new(store.clone()),
        bytes::Bytes::from(vec![0; bytes]),
    );
    let write = |path| joined.set(path, data.clone(), 0);
    write("/first").await.unwrap();
    write("refused at once").await.unwrap_err();
    let waits = join_all((0..300).map(|number| async move {
        sleep(number * MILLI).await;
        let begun = Instant::now();
        write("/a").await.unwrap();
        begun.elapsed().saturating_sub(round_trip)
    }));
    let wait = waits.await.into_iter().max().unwrap();
    let sent = store.sent.lock();
    let in_flight = sent.iter().map(|(now, _)| {
        let open = sent
            .iter()
            .filter(|it| (it.0..it.0 + round_trip).contains(now));
        open.map(|it| it.1).collect::<Vec<_>>()
    });
    Most {
        wait,
        requests: in_flight.clone().map(|it| it.len()).max().unwrap(),
        bytes: in_flight.map(|it| it.iter().sum()).max().unwrap(),
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_does_not_wait_for_the_round_trip_of_a_distant_one() {
    for (round_trip, requests, wait) in [(4, 1, 4), (60, 12, 5), (256, 32, 8)] {
        let most = write_steadily(round_trip * MILLI, 10).await;
        assert!(most.wait <= wait * MILLI, "it waits {:?}", most.wait);
        assert_eq!(most.requests, requests);
    }
}

#[tokio::test(start_paused = true)]
async fn the_requests_in_flight_share_the_limit_of_bytes() {
    let most = write_steadily(60 * MILLI, MAX_BYTES / 10).await;
    assert!(most.requests > 1 && most.bytes <= MAX_BYTES);
    assert_eq!(write_steadily(60 * MILLI, MAX_BYTES).await.requests, 1);
}

#[cfg(feature = "mutants")]
#[test]
fn one_multi_in_flight_is_noticed() {
    let test = a_write_does_not_wait_for_the_round_trip_of_a_distant_one;
    mutants::assert_noticed(mutants::Mutant("OneMultiInFlight"), test, "it waits");
}
