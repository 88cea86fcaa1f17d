//! The transaction ledger and combined writes, on both stores.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use coordination::embedded::Embedded;
use coordination::records::{EntryRecord, EntryState};
use coordination::registry::{
    Beginning, Decided, begin_transaction, create_decided, decide_transaction, finish_transaction,
    initialise, list_transactions, read_transaction, read_transactions,
};
use coordination::{
    Coordination, CreateMode, Error, Joined, MultiOp, MultiOpResult, SessionState,
    SharedCoordination, Watch, Znode,
};
use futures::future::join_all;
use locks::watch;
use model::{Decision, Key, Participant, RouterId, TableId, Timestamp, TransactionId};
use tokio::sync::Semaphore;
use tokio::time::sleep;

use crate::support::on_both;

fn entry() -> EntryRecord {
    EntryRecord {
        state: EntryState::Pending,
        router: RouterId(5),
        started_millis: 1000,
        timestamp: None,
        participants: vec![Participant {
            table: TableId(7),
            key: Key::new(Bytes::from_static(b"k")).unwrap(),
        }],
    }
}

async fn begin(store: &dyn Coordination, id: u128) -> Beginning {
    let entry = entry();
    let begun = begin_transaction(store, TransactionId(id), &entry);
    begun.await.unwrap()
}

async fn decide(store: &dyn Coordination, id: u128, to: Decision) -> Decided {
    let entry = entry();
    let decided = decide_transaction(store, TransactionId(id), &entry, to, Some(Timestamp(9)));
    decided.await.unwrap()
}

async fn finish(store: &dyn Coordination, id: u128) {
    finish_transaction(store, TransactionId(id)).await.unwrap();
}

#[tokio::test]
async fn a_transaction_is_decided_once() {
    on_both(|store| async move {
        let store = &*store;
        assert_eq!(begin(store, 1).await, Beginning::Begun);
        let committed = decide(store, 1, Decision::Committed).await;
        assert_eq!(committed, Decided::Written);
        let late = decide(store, 1, Decision::Cancelled).await;
        assert_eq!(late, Decided::Otherwise(Decision::Committed));
        let id = TransactionId(1);
        let read = read_transaction(store, id).await.unwrap().unwrap();
        assert_eq!(
            (read.version, read.value.timestamp),
            (1, Some(Timestamp(9)))
        );
        assert_eq!(list_transactions(store).await.unwrap(), [id].into());
        finish(store, 1).await;
        finish(store, 1).await;
        assert_eq!(read_transaction(store, id).await, Ok(None));
        let gone = decide(store, 1, Decision::Committed).await;
        assert_eq!(gone, Decided::Gone);
    })
    .await;
}

#[tokio::test]
async fn a_missing_entry_is_made_cancelled_so_that_no_late_decision_finds_it_pending() {
    on_both(|store| async move {
        let store = &*store;
        let made = create_decided(store, TransactionId(1), &entry(), Decision::Cancelled).await;
        assert_eq!(made, Ok(Decided::Written));
        let late = decide(store, 1, Decision::Committed).await;
        assert_eq!(late, Decided::Otherwise(Decision::Cancelled));
        let read = read_transaction(store, TransactionId(1)).await.unwrap();
        assert_eq!(read.unwrap().version, 1);
        finish(store, 1).await;
        // An existing entry is decided, or was decided before.
        begin(store, 2).await;
        let made = create_decided(store, TransactionId(2), &entry(), Decision::Cancelled).await;
        assert_eq!(made, Ok(Decided::Written));
        begin(store, 3).await;
        decide(store, 3, Decision::Committed).await;
        let made = create_decided(store, TransactionId(3), &entry(), Decision::Cancelled).await;
        assert_eq!(made, Ok(Decided::Otherwise(Decision::Committed)));
        let both = [2, 3].map(TransactionId);
        let entries = read_transactions(store, both.into()).await.unwrap();
        let states: Vec<_> = entries.iter().map(|(_, entry)| entry.value.state).collect();
        assert_eq!(states, [EntryState::Cancelled, EntryState::Committed]);
    })
    .await;
}

/// Counts the writes that reach a store, and holds them back while it is closed.
struct Gate {
    store: SharedCoordination,
    open: Semaphore,
    writes: AtomicU64,
}

impl Gate {
    fn closed(store: &SharedCoordination) -> Arc<Self> {
        Arc::new(Self {
            store: Arc::clone(store),
            open: Semaphore::new(0),
            writes: AtomicU64::new(0),
        })
    }

    fn open(&self) {
        self.open.add_permits(1000);
    }

    fn writes(&self) -> u64 {
        self.writes.load(Ordering::SeqCst)
    }
}

#[async_trait]
impl Coordination for Gate {
    async fn get(&self, path: &str) -> Result<Option<Znode>, Error> {
        self.store.get(path).await
    }

    async fn children(&self, path: &str) -> Result<Option<Vec<String>>, Error> {
        self.store.children(path).await
    }

    async fn multi(&self, operations: Vec<MultiOp>) -> Result<Vec<MultiOpResult>, Error> {
        let open = self.open.acquire().await;
        drop(open.unwrap());
        self.writes.fetch_add(1, Ordering::SeqCst);
        self.store.multi(operations).await
    }

    async fn sync(&self, path: &str) -> Result<(), Error> {
        self.store.sync(path).await
    }

    fn session(&self) -> watch::Receiver<SessionState> {
        self.store.session()
    }

    async fn watch(&self, root: &str) -> Result<Watch, Error> {
        self.store.watch(root).await
    }

    async fn close(&self) {
        self.store.close().await;
    }
}

#[tokio::test]
async fn concurrent_writes_are_joined_and_each_gets_its_own_outcome() {
    on_both(|store| async move {
        // One of the writes will be rejected because its entry exists.
        begin(&*store, 150).await;
        let gate = Gate::closed(&store);
        let joined = Joined::new(gate.clone());
        let beginnings = (0..200).map(|id| {
            let joined = &joined;
            async move { begin(joined, id).await }
        });
        let all = tokio::join!(join_all(beginnings), async {
            // By now all callers have made their request.
            tokio::task::yield_now().await;
            gate.open();
        });
        for (id, beginning) in all.0.into_iter().enumerate() {
            let expected = if id == 150 {
                Beginning::Lost
            } else {
                Beginning::Begun
            };
            assert_eq!(beginning, expected, "{id}");
        }
        assert_eq!(list_transactions(&*store).await.unwrap().len(), 200);
        assert!(gate.writes() < 30, "{} writes for 200", gate.writes());

        finish(&*store, 150).await;
        let decisions = (0..200).map(|id| {
            let joined = &joined;
            // Half of them are too late.
            async move { decide(joined, id, Decision::Committed).await }
        });
        for id in (0..200).step_by(2) {
            decide(&*store, id, Decision::Cancelled).await;
        }
        for (id, decided) in join_all(decisions).await.into_iter().enumerate() {
            let expected = match (id, id % 2) {
                (150, _) => Decided::Gone,
                (_, 0) => Decided::Otherwise(Decision::Cancelled),
                _ => Decided::Written,
            };
            assert_eq!(decided, expected, "{id}");
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_removal_waits_briefly_for_another_write_and_does_not_delay_it() {
    let directory = tempfile::tempdir().unwrap();
    let store: SharedCoordination = Embedded::open(directory.path()).unwrap().session();
    initialise(&*store).await.unwrap();
    begin(&*store, 1).await;
    let gate = Gate::closed(&store);
    gate.open();
    let joined = Joined::new(gate.clone());
    let moment = Duration::from_millis(1);
    tokio::join!(finish(&joined, 1), async {
        sleep(moment).await;
        assert_eq!(gate.writes(), 0);
        tokio::join!(begin(&joined, 2), async {
            sleep(moment).await;
            assert_eq!(gate.writes(), 1);
        });
    });
    assert_eq!(gate.writes(), 1);
    let left = list_transactions(&*store).await.unwrap();
    assert_eq!(left, [TransactionId(2)].into());
    // Without another write, it is sent alone.
    finish(&joined, 2).await;
    assert!(list_transactions(&*store).await.unwrap().is_empty());
}

#[tokio::test]
async fn what_is_joined_stays_below_what_the_store_takes() {
    on_both(|store| async move {
        let gate = Gate::closed(&store);
        let joined = Joined::new(gate.clone());
        let large = Bytes::from(vec![b'x'; 200 * 1024]);
        let writes = (0..12).map(|id| {
            let path = format!("/transactions/00/{id}");
            let create = MultiOp::create(path, large.clone(), CreateMode::Persistent);
            joined.multi(vec![create])
        });
        let all = tokio::join!(join_all(writes), async {
            tokio::task::yield_now().await;
            gate.open();
        });
        for outcome in all.0 {
            assert!(matches!(
                outcome.unwrap()[..],
                [MultiOpResult::Created { .. }]
            ));
        }
        assert!(gate.writes() < 12);
        // A write that is too large fails on its own; the one beside it succeeds.
        let huge = Bytes::from(vec![b'x'; 1024 * 1024]);
        let create = |name: &str, data| {
            let path = format!("/transactions/00/{name}");
            joined.multi(vec![MultiOp::create(path, data, CreateMode::Persistent)])
        };
        let (small, huge) = tokio::join!(create("small", Bytes::new()), create("huge", huge));
        assert!(small.is_ok());
        assert!(matches!(huge, Err(Error::TooLarge { .. })));
    })
    .await;
}

#[tokio::test]
async fn who_joined_and_is_refused_gets_the_error_of_its_own_operation() {
    on_both(|store| async move {
        let joined = Joined::new(store);
        let refused = joined.multi(vec![
            MultiOp::create("/transactions/00/a", "", CreateMode::Persistent),
            MultiOp::set("/transactions/00/absent", "", 3),
        ]);
        let others = (0..20).map(|id| {
            let path = format!("/transactions/01/{id}");
            joined.multi(vec![MultiOp::create(path, "", CreateMode::Persistent)])
        });
        let (refused, others) = tokio::join!(refused, join_all(others));
        let error = refused.unwrap_err();
        assert_eq!(error.operation(), Some(1), "{error}");
        assert!(others.iter().all(Result::is_ok));
    })
    .await;
}
