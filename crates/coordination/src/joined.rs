//! A session that combines concurrent writes into one request.
//!
//! ZooKeeper's write throughput limits transactions, because each write needs its own proposal and
//! disk sync. [`Joined`] is a [`Coordination`] that combines independent concurrent writes: it puts
//! the operations of several callers into one `multi`, keeps each caller's operations together, and
//! returns to each caller its own outcomes. While the maximum number of requests is in flight, new
//! writes accumulate for the next one.
//!
//! Only deletes wait for a timer. They remove finished transactions, whose clients have their
//! answers. So they wait briefly for another write, instead of delaying it with their own request.
//!
//! A `multi` is applied completely or not at all, so one caller's version mismatch would fail all
//! of them. If that happens, the write that the store names is sent separately and the others are
//! combined again. After several such failures, each write is sent separately. So each caller gets
//! the answer that its operations would have got on their own. If an answer is lost, it is lost for
//! all callers, and each must find out the outcome itself.
//!
//! | in flight | new writes | sent |
//! |---|---|---|
//! | nothing | a | `multi(a)` |
//! | the maximum | b, c, d | – |
//! | a request has completed | | `multi(b, c, d)` |
//! | | | if an operation of c fails: `multi(b, d)` and `multi(c)` |

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use model::limits::MAX_ZNODE_BYTES;
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use crate::{
    Coordination, Error, MultiOp, MultiOpResult, Path, SessionState, SharedCoordination, Watch,
    Znode,
};

/// Maximum size of a combined `multi`, well below the store's limit.
const MAX_BYTES: usize = MAX_ZNODE_BYTES / 2;
/// Maximum number of operations in a combined `multi`.
const MAX_OPERATIONS: usize = 128;
/// Maximum number of requests in flight. A higher value makes each request smaller and adds
/// overhead: with 64 concurrent transactions, a value of 8 costs 1.2 times the CPU time per
/// transaction of a value of 1.
const MAX_IN_FLIGHT: usize = 1;
/// After this many writes were removed from a failed `multi`, the rest are sent one by one.
const MAX_TAKEN_OUT: usize = 3;
/// How long deletes wait for another write.
const DELETE_DELAY: Duration = Duration::from_millis(5);
/// Generous allowance for the store's chroot in front of each path.
const ROOT_BYTES: usize = 256;

type Reply = oneshot::Sender<Result<Vec<MultiOpResult>, Error>>;

/// One caller's write.
struct Asked {
    operations: Vec<MultiOp>,
    reply: Reply,
}

impl Asked {
    fn bytes(&self) -> usize {
        let operations = self.operations.iter();
        operations
            .map(|operation| operation.encoded_bytes() + ROOT_BYTES)
            .sum()
    }

    fn only_deletes(&self) -> bool {
        let mut operations = self.operations.iter();
        operations.all(|operation| matches!(operation, MultiOp::Delete { .. }))
    }

    fn answer(self, result: Result<Vec<MultiOpResult>, Error>) {
        // The caller may have given up.
        let _ = self.reply.send(result);
    }
}

#[derive(Default)]
struct Queue {
    waiting: VecDeque<Asked>,
    in_flight: usize,
    /// Dropping it ends the [delay](Self::delay).
    delayed: Option<oneshot::Sender<()>>,
}

impl Queue {
    fn push(&mut self, asked: Asked) {
        if !asked.only_deletes() {
            self.delayed = None;
        }
        self.waiting.push_back(asked);
    }

    /// If only deletes wait, and their request has room: returns a signal for the next other write.
    fn delay(&mut self) -> Option<oneshot::Receiver<()>> {
        let has_room = (1..MAX_OPERATIONS).contains(&self.waiting.len());
        (has_room && self.waiting.iter().all(Asked::only_deletes)).then(|| {
            let (sender, other_write) = oneshot::channel();
            self.delayed = Some(sender);
            other_write
        })
    }

    /// Takes the writes that fit into the next request. Empty if no write is waiting.
    fn take(&mut self) -> Vec<Asked> {
        let (mut bytes, mut operations) = (0, 0);
        let mut taken = Vec::new();
        while let Some(next) = self.waiting.front() {
            bytes += next.bytes();
            operations += next.operations.len();
            let fits = bytes <= MAX_BYTES && operations <= MAX_OPERATIONS;
            if !taken.is_empty() && !fits {
                break;
            }
            taken.extend(self.waiting.pop_front());
        }
        taken
    }
}

/// A session that combines its users' writes. Reads, watches and other calls are passed through.
#[derive(Clone)]
pub struct Joined {
    store: SharedCoordination,
    queue: Arc<Mutex<Queue>>,
}

impl Joined {
    /// Combines the writes that are made through the returned value.
    pub fn new(store: SharedCoordination) -> Self {
        Self {
            store,
            queue: Arc::default(),
        }
    }

    /// Sends waiting writes until there are none left.
    async fn pump(self, mut slot: RequestSlot) {
        loop {
            let other_write = self.queue.lock().delay();
            if let Some(other_write) = other_write {
                let _ = timeout(DELETE_DELAY, other_write).await;
            }
            let taken = {
                let mut queue = self.queue.lock();
                let taken = queue.take();
                if taken.is_empty() {
                    slot.leave(&mut queue);
                    return;
                }
                taken
            };
            carry_out(&*self.store, taken).await;
        }
    }
}

/// The slot of one request in flight. It is released even if its task is cancelled.
struct RequestSlot {
    queue: Arc<Mutex<Queue>>,
    left: bool,
}

impl RequestSlot {
    /// Releases the slot while the queue is locked, so that the next caller sees it.
    fn leave(&mut self, queue: &mut Queue) {
        queue.in_flight -= 1;
        self.left = true;
    }
}

impl Drop for RequestSlot {
    fn drop(&mut self) {
        if !self.left {
            self.queue.lock().in_flight -= 1;
        }
    }
}

/// Sends the writes of several callers and answers them.
async fn carry_out(store: &dyn Coordination, mut together: Vec<Asked>) {
    let mut alone = Vec::new();
    while together.len() > 1 {
        let operations = together.iter().flat_map(|asked| asked.operations.clone());
        let error = match store.multi(operations.collect()).await {
            Ok(outcomes) => {
                distribute(together, outcomes);
                together = Vec::new();
                break;
            }
            Err(error) => error,
        };
        let hopeless = error.outcome_unknown()
            || matches!(
                error,
                Error::SessionExpired | Error::Unavailable { .. } | Error::Damaged { .. }
            );
        if hopeless {
            for asked in together.drain(..) {
                asked.answer(Err(error.clone()));
            }
            break;
        }
        match error.operation().and_then(|at| owner(&together, at)) {
            Some(owner) if alone.len() < MAX_TAKEN_OUT => alone.push(together.remove(owner)),
            _ => alone.append(&mut together),
        }
    }
    alone.append(&mut together);
    let singles = alone.into_iter().map(|mut asked| async {
        let operations = std::mem::take(&mut asked.operations);
        asked.answer(store.multi(operations).await);
    });
    join_all(singles).await;
}

/// The index of the caller whose operation is at this position.
fn owner(together: &[Asked], position: usize) -> Option<usize> {
    let mut end = 0;
    together.iter().position(|asked| {
        end += asked.operations.len();
        position < end
    })
}

fn distribute(together: Vec<Asked>, outcomes: Vec<MultiOpResult>) {
    let mut outcomes = outcomes.into_iter();
    for asked in together {
        let own = outcomes.by_ref().take(asked.operations.len()).collect();
        asked.answer(Ok(own));
    }
}

#[async_trait]
impl Coordination for Joined {
    async fn get(&self, path: &Path) -> Result<Option<Znode>, Error> {
        self.store.get(path).await
    }

    async fn get_all(&self, paths: &[String]) -> Result<Vec<Option<Znode>>, Error> {
        self.store.get_all(paths).await
    }

    async fn children(&self, path: &Path) -> Result<Option<Vec<String>>, Error> {
        self.store.children(path).await
    }

    async fn multi(&self, operations: Vec<MultiOp>) -> Result<Vec<MultiOpResult>, Error> {
        if operations.is_empty() {
            return self.store.multi(operations).await;
        }
        let (reply, result) = oneshot::channel();
        let slot = {
            let mut queue = self.queue.lock();
            queue.push(Asked { operations, reply });
            (queue.in_flight < MAX_IN_FLIGHT).then(|| {
                queue.in_flight += 1;
                RequestSlot {
                    queue: Arc::clone(&self.queue),
                    left: false,
                }
            })
        };
        if let Some(slot) = slot {
            tokio::spawn(self.clone().pump(slot));
        }
        // The answer is missing only if the task was cancelled with its runtime.
        result.await.unwrap_or(Err(Error::ConnectionLoss))
    }

    async fn sync(&self, path: &Path) -> Result<(), Error> {
        self.store.sync(path).await
    }

    fn session(&self) -> watch::Receiver<SessionState> {
        self.store.session()
    }

    fn round_trip(&self) -> Option<Duration> {
        self.store.round_trip()
    }

    async fn watch(&self, root: &Path) -> Result<Watch, Error> {
        self.store.watch(root).await
    }

    async fn close(&self) {
        self.store.close().await;
    }
}
