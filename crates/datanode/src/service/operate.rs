//! `Operate`: carries operations of many callers over one stream.
//!
//! `admit` decides what becomes of each operation, whether it comes in a frame or `direct`ly from this
//! process. Eventual gets and queries are answered in `reads`, and others go to their shard's worker.
//! The answers are queued for the stream. Whenever the transport can send, it takes all queued answers,
//! so batches form without a timer.
//!
//! If a caller does not fetch its answers, the node accepts no more of its operations until it
//! does. The reason is that a short request may have an answer of 400 KiB. Reads that were already
//! accepted only run while there is space for their answers. Otherwise they get `OVERLOADED`,
//! because the answers to the requests of one frame may take gigabytes.
//!
//! A caller may cancel an operation. The node then does not start it if it has not started yet: a
//! write before its proposal, a consistent read before its ReadIndex round or before the read
//! itself. A cancelled operation still gets an answer, an error, because the caller counts the
//! operations in flight on this node. If the operation was forwarded, the next node is told to
//! cancel it, too. A proposed write can't be cancelled and ends normally.

mod admit;
mod direct;
mod reads;
mod vouch;

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll};

use api::convert;
use api::internal::operation_result::Kind;
use api::internal::{self, OperationBatch, OperationResult, ResultBatch};
use environment::{Clock, Offload, Scheduler};
use futures::future::BoxFuture;
use futures::{Stream, StreamExt};
use model::{NodeId, limits};
use raft::Index;
use rpc::local::{Answers, LocalStream};
use rpc::{Answer, Envelope};
use tokio::sync::{Notify, mpsc};
use tonic::{Status, Streaming};
use watchdog::tasks::spawn_owned;

use self::admit::{Admitted, Arrival, Gathered};
use self::vouch::Run;
use super::Service;
use super::cancelled::Cancelled;
use super::lanes::Lanes;
use crate::admission::Admission;
use crate::operation::{ReplySink, ShardResult};
use crate::replica_readers::ReplicaReaders;
use crate::runtime::Workers;
use crate::senders::Senders;

/// Maximum size of a frame of answers, in bytes. A single larger answer gets a frame of its own.
const FRAME_BYTES: usize = limits::MAX_MESSAGE_BYTES / 4;
/// If this many bytes of answers wait to be fetched, the stream accepts no more operations.
const BACKLOG_BYTES: usize = 2 * limits::MAX_MESSAGE_BYTES;

/// After this many operations of a frame, the task yields to others. This also limits the reads
/// from disk that run together, and so the size of their answers.
const AT_ONCE: usize = 32;

impl Service {
    pub(super) fn start_operating(
        &self,
        batches: Streaming<OperationBatch>,
    ) -> <Self as internal::data_node_server::DataNode>::OperateStream {
        let (sender, results) = mpsc::unbounded_channel();
        let backlog = Arc::new(Backlog::default());
        let intake = self.intake(backlog.queue(sender), backlog.clone());
        let stopped = self.stopped();
        spawn_owned(async move {
            tokio::select! {
                biased;
                () = stopped => {}
                () = intake.run(batches) => {}
            }
        });
        // Ends by itself after the intake has ended and all operations were answered.
        Box::pin(Results {
            queue: results,
            kept: None,
            backlog,
        })
    }

    /// A stream for a caller in this process. Its answers need no queue, so it has no backlog.
    pub(super) fn operate_directly(&self, answers: Answers) -> Box<dyn LocalStream> {
        Box::new(self.intake(answers, Arc::default()))
    }

    fn intake(&self, answers: Answers, backlog: Arc<Backlog>) -> Intake {
        let scheduler = self.scheduler.clone();
        let answers = Box::new(move |correlation, answer| {
            let demand = scheduler.demand_for_routers();
            answers(correlation, Answer { demand, ..answer });
        });
        Intake {
            run: Run {
                node: self.node,
                incarnation: self.incarnation,
                stop: self.stop.clone(),
            },
            scheduler: self.scheduler.clone(),
            clock: self.clock.clone(),
            offload: self.offload,
            admission: self.admission.clone(),
            readers: self.readers.clone(),
            senders: self.senders.clone(),
            workers: self.workers.clone(),
            sink: Arc::new(Sink::new(answers, backlog.clone(), self.offload)),
            backlog,
        }
    }
}

/// The incoming half of a stream. The outgoing half ends after this has ended and all operations
/// were answered.
struct Intake {
    run: Run,
    scheduler: Scheduler,
    clock: Arc<dyn Clock>,
    offload: Offload,
    admission: Admission,
    readers: ReplicaReaders,
    senders: Senders,
    workers: Workers,
    sink: Arc<Sink>,
    backlog: Arc<Backlog>,
}

/// Where the answers of a stream go.
struct Sink {
    answers: Answers,
    backlog: Arc<Backlog>,
    cancelled: Cancelled,
    lanes: Lanes,
}

/// The answers of a stream that were not fetched yet.
#[derive(Default)]
struct Backlog {
    bytes: AtomicUsize,
    /// The caller has disconnected and will not fetch them.
    gone: AtomicBool,
    shrunk: Notify,
}

impl Backlog {
    /// Queues answers. The queue is unbounded, because the threads that answer must not wait. Its
    /// size is still limited: operations in flight are limited, and the stream accepts no more while
    /// there is a backlog.
    fn queue(self: &Arc<Self>, sender: mpsc::UnboundedSender<OperationResult>) -> Answers {
        let backlog = Arc::clone(self);
        Box::new(move |correlation, answer| {
            let result = answer.into_message(correlation);
            backlog
                .bytes
                .fetch_add(result_bytes(&result), Ordering::Relaxed);
            // Fails if the caller has disconnected. It learns the outcome from the end of the stream.
            let _ = sender.send(result);
        })
    }

    fn shrink(&self, bytes: usize) {
        let before = self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        if before >= BACKLOG_BYTES && before - bytes < BACKLOG_BYTES {
            self.shrunk.notify_one();
        }
    }

    fn is_full(&self) -> bool {
        self.bytes.load(Ordering::Relaxed) >= BACKLOG_BYTES
    }

    /// Waits until the backlog is no longer full. Returns false if the caller has disconnected.
    async fn room(&self) -> bool {
        while self.is_full() && !self.gone.load(Ordering::Relaxed) {
            self.shrunk.notified().await;
        }
        !self.gone.load(Ordering::Relaxed)
    }

    fn abandon(&self) {
        self.gone.store(true, Ordering::Relaxed);
        self.shrunk.notify_one();
    }
}

impl Sink {
    /// Must be called within a runtime.
    fn new(answers: Answers, backlog: Arc<Backlog>, offload: Offload) -> Self {
        Self {
            answers,
            backlog,
            cancelled: Cancelled::default(),
            lanes: Lanes::new(offload),
        }
    }
}

impl ReplySink for Sink {
    fn answer(&self, correlation: u64, leader: Option<NodeId>, answer: ShardResult) {
        self.answer_at(correlation, leader, answer, Index(0));
    }

    fn answer_at(&self, correlation: u64, leader: Option<NodeId>, answer: ShardResult, at: Index) {
        self.cancelled.remove(correlation);
        let answer = Answer {
            leader,
            index: at.0 - u64::from(mutant!(IndexOfEarlierEntry) && at.0 > 0),
            ..Answer::new(answer)
        };
        (self.answers)(correlation, answer);
    }

    fn run(&self, work: Box<dyn FnOnce() + Send>) {
        self.lanes.run(work);
    }

    fn is_full(&self) -> bool {
        self.backlog.is_full()
    }

    fn is_cancelled(&self, correlation: u64) -> bool {
        self.cancelled.contains(correlation)
    }

    fn cancelled(&self, correlation: u64) -> BoxFuture<'_, ()> {
        Box::pin(self.cancelled.wait_for(correlation))
    }
}

impl Intake {
    async fn run(self, batches: impl Stream<Item = Result<OperationBatch, Status>>) {
        let mut batches = pin!(batches);
        while let Some(Ok(batch)) = batches.next().await {
            if !self.take_frame(batch).await {
                return;
            }
        }
    }

    /// Accepts a batch, and pauses while the backlog is full. Returns false if the caller has
    /// disconnected.
    async fn take_frame(&self, batch: OperationBatch) -> bool {
        self.sink.cancelled.add(batch.cancelled);
        let arrived = self.clock.now().monotonic_millis;
        let mut now = arrived;
        let mut gathered = Gathered::default();
        for (number, message) in batch.operations.into_iter().enumerate() {
            if number % AT_ONCE == AT_ONCE - 1 {
                if !gathered.disk_reads.is_empty() {
                    self.hand_in(&mut gathered);
                }
                tokio::task::yield_now().await;
                now = self.clock.now().monotonic_millis;
            }
            if self.backlog.is_full() {
                self.hand_in(&mut gathered);
                if !self.backlog.room().await {
                    return false;
                }
                now = self.clock.now().monotonic_millis;
            }
            self.take_message(message, arrived, now, &mut gathered);
        }
        self.hand_in(&mut gathered);
        true
    }

    fn take_message(
        &self,
        message: internal::Operation,
        arrived_millis: u64,
        now_millis: u64,
        gathered: &mut Gathered,
    ) {
        let envelope = Envelope::of(&message);
        let correlation = message.correlation;
        let deadline_millis = admit::deadline(arrived_millis, message.timeout_millis);
        let admitted = convert::operation(message.kind).and_then(|operation| {
            let arrival = Arrival {
                envelope,
                operation,
                deadline_millis,
            };
            self.admit(arrival, now_millis, gathered, || Some(correlation))
        });
        if let Some(answer) = Admitted::answer(admitted) {
            self.sink.answer(correlation, None, answer);
        }
    }
}

/// The outgoing half of a stream.
struct Results {
    queue: mpsc::UnboundedReceiver<OperationResult>,
    /// An answer that was taken from the queue but did not fit into the last frame.
    kept: Option<OperationResult>,
    backlog: Arc<Backlog>,
}

impl Drop for Results {
    fn drop(&mut self) {
        self.backlog.abandon();
    }
}

impl Stream for Results {
    type Item = Result<ResultBatch, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let mut results = Vec::new();
        let mut bytes = 0;
        if let Some(kept) = self.kept.take() {
            bytes += result_bytes(&kept);
            results.push(kept);
        }
        loop {
            match self.queue.poll_recv(context) {
                Poll::Ready(Some(result)) => {
                    self.backlog.shrink(result_bytes(&result));
                    bytes += result_bytes(&result);
                    if bytes > FRAME_BYTES && !results.is_empty() {
                        self.kept = Some(result);
                        return Poll::Ready(Some(Ok(ResultBatch { results })));
                    }
                    results.push(result);
                }
                Poll::Ready(None) if results.is_empty() => return Poll::Ready(None),
                Poll::Pending if results.is_empty() => return Poll::Pending,
                Poll::Ready(None) | Poll::Pending => {
                    return Poll::Ready(Some(Ok(ResultBatch { results })));
                }
            }
        }
    }
}

fn result_bytes(result: &OperationResult) -> usize {
    match &result.kind {
        Some(Kind::Response(response)) => response.len() + 64,
        _ => 128,
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use model::{Consistency, Operation, Read, Response, ShardId, VersionedValue};
    use rpc::local::Caller;
    use shard::testing::ColdStore;
    use storage::state::StateStore;

    use super::*;
    use crate::testing::{ManualClock, SlowStore};

    /// A run of a node, and what stops it.
    fn run() -> (Run, locks::watch::Sender<bool>) {
        let (stopper, stop) = locks::watch::channel(false);
        let run = Run {
            node: NodeId(1),
            incarnation: 2,
            stop,
        };
        (run, stopper)
    }

    fn seal(correlation: u64) -> internal::Operation {
        internal::Operation {
            correlation,
            timeout_millis: 1000,
            kind: Some(Operation::from(model::Command::Seal).into()),
            ..internal::Operation::default()
        }
    }

    #[tokio::test]
    async fn a_stream_cancels_what_is_in_flight_on_it_by_any_later_frame() {
        let (sender, mut results) = mpsc::unbounded_channel();
        let backlog = Arc::new(Backlog::default());
        let workers = Workers::new(&crate::tuning::Tuning::default());
        let sink = Arc::new(Sink::new(
            backlog.queue(sender),
            backlog.clone(),
            Offload::Threads,
        ));
        let intake = Intake {
            run: run().0,
            scheduler: Scheduler::default(),
            clock: Arc::new(environment::SystemClock::default()),
            offload: Offload::Threads,
            admission: Admission::new(10, 1000),
            readers: ReplicaReaders::default(),
            senders: Senders::default(),
            workers,
            sink,
            backlog,
        };
        let frame = |operations, cancelled| OperationBatch {
            operations,
            cancelled,
        };
        intake
            .take_frame(frame(vec![seal(1), seal(2)], Vec::new()))
            .await;
        intake.take_frame(frame(vec![seal(3)], vec![2, 9])).await;
        let cancelled =
            |intake: &Intake| [1, 2, 3].map(|correlation| intake.sink.is_cancelled(correlation));
        assert_eq!(cancelled(&intake), [false, true, false]);
        intake.take_frame(frame(Vec::new(), vec![1])).await;
        assert_eq!(cancelled(&intake), [true, true, false]);
        assert!(results.try_recv().is_err(), "none is answered by that");
        assert_eq!(intake.admission.in_flight(), 3);
        // The worker holds their replies, so dropping it answers them.
        let Intake { workers, sink, .. } = intake;
        drop(workers);
        assert_eq!(
            [1, 2].map(|correlation| sink.is_cancelled(correlation)),
            [false; 2]
        );
        let answered = [(); 3].map(|()| results.try_recv().unwrap().correlation);
        assert_eq!(answered, [1, 2, 3]);
    }

    #[tokio::test]
    async fn a_caller_that_does_not_fetch_is_listened_to_again_once_it_does() {
        let (sender, results) = mpsc::unbounded_channel();
        let backlog = Arc::new(Backlog::default());
        let sink = Sink::new(backlog.queue(sender), backlog.clone(), Offload::Threads);
        let mut fetched = Results {
            queue: results,
            kept: None,
            backlog: backlog.clone(),
        };
        let answer = Ok(Response::Item(Some(VersionedValue {
            value: vec![0; limits::MAX_VALUE_BYTES].into(),
            version: 1,
        })));
        let mut given = 0;
        while backlog.room().now_or_never().is_some() {
            sink.answer(given, None, answer.clone());
            given += 1;
        }
        let unfetched = given as usize * limits::MAX_VALUE_BYTES;
        assert!(unfetched.abs_diff(BACKLOG_BYTES) <= 2 * limits::MAX_VALUE_BYTES);
        {
            let mut room = pin!(backlog.room());
            assert_eq!(room.as_mut().now_or_never(), None);
            let frame = fetched.next().await.unwrap().unwrap();
            assert!(!frame.results.is_empty());
            assert!(room.await, "fetching wakes whoever waits");
        }
        while backlog.room().now_or_never().is_some() {
            sink.answer(given, None, answer.clone());
            given += 1;
        }
        let room = backlog.room();
        drop(fetched);
        assert!(!room.await, "the caller is gone");
    }

    /// A stream of a node with one empty shard in this store, and its answers.
    fn reading(store: Arc<dyn StateStore>) -> (Intake, mpsc::UnboundedReceiver<OperationResult>) {
        let (clock, shard) = (Arc::new(ManualClock::default()), ShardId::new(1, 0));
        let machine = shard::StateMachine::create(store, shard, vec![NodeId(1)]).unwrap();
        let (sender, results) = mpsc::unbounded_channel();
        let backlog = Arc::new(Backlog::default());
        let intake = Intake {
            run: run().0,
            scheduler: Scheduler::default(),
            clock,
            offload: Offload::Threads,
            admission: Admission::new(10, 1000),
            readers: ReplicaReaders::default(),
            senders: Senders::default(),
            workers: Workers::new(&crate::tuning::Tuning::default()),
            sink: Arc::new(Sink::new(
                backlog.queue(sender),
                backlog.clone(),
                Offload::Threads,
            )),
            backlog,
        };
        intake.readers.serve(machine.reader());
        (intake, results)
    }

    /// A frame with this many eventual gets of that shard.
    fn gets(count: u64) -> OperationBatch {
        let read = Read::Get {
            key: model::Key::new("key".into()).unwrap(),
            consistency: Consistency::Any,
        };
        reads(&read, count)
    }

    fn query(consistency: Consistency) -> Read {
        let scan = Box::new(shard::testing::query("key"));
        Read::Scan { scan, consistency }
    }

    /// A caller in the node's process, with the answer that it has got at once.
    struct Near {
        answer: Option<ShardResult>,
        has_room: bool,
    }

    impl Caller for Near {
        fn answer(&mut self, answer: Answer) {
            self.answer = Some(answer.result);
        }

        fn wait(&mut self, _: &Operation) -> Option<u64> {
            self.has_room.then_some(1)
        }
    }

    /// The answer, unless the read must wait.
    fn call_directly(intake: &Intake, read: Read, has_room: bool) -> Option<ShardResult> {
        let mut caller = Near {
            answer: None,
            has_room,
        };
        let envelope = Envelope::to(ShardId::new(1, 0));
        intake.take(envelope, &[Operation::Read(read)], 1000, &mut caller);
        caller.answer
    }

    #[tokio::test]
    async fn a_node_vouches_with_the_published_term_until_its_run_ends() {
        for is_dropped in [false, true] {
            let (mut intake, _results) = reading(Arc::new(storage::state::MemoryStore::new()));
            let (run, stopper) = run();
            intake.run = run;
            let vouch = || call_directly(&intake, Read::Voucher, true).unwrap().ok();
            assert_eq!(vouch(), None);
            let published = raft::Voucher {
                replica: raft::ReplicaId(3),
                term: raft::Term(4),
            };
            let changes = vec![(ShardId::new(1, 0), Some(published))];
            intake.readers.board().vouchers.publish(changes);
            let voucher = model::Voucher {
                replica: 3,
                term: 4,
                node: NodeId(1),
                incarnation: 2,
            };
            assert_eq!(vouch(), Some(Response::Voucher(voucher)));
            if is_dropped {
                drop(stopper);
            } else {
                stopper.send(true).unwrap();
            }
            assert_eq!(vouch(), None);
        }
    }

    #[tokio::test]
    async fn a_direct_read_is_checked_and_starts_only_if_its_caller_can_wait() {
        let (intake, results) = reading(Arc::new(storage::state::MemoryStore::new()));
        let without_keys = Read::TransactGet { keys: Vec::new() };
        let refusal = call_directly(&intake, without_keys, true).unwrap();
        assert_eq!(refusal.unwrap_err().reason, api::Reason::InvalidRequest);
        for has_room in [false, true] {
            assert_eq!(call_directly(&intake, Read::Prepared, has_room), None);
            assert_eq!(intake.admission.in_flight(), usize::from(has_room));
        }
        assert!(results.is_empty());
    }

    #[tokio::test]
    async fn a_consistent_get_warms_its_item_before_it_waits_for_the_worker() {
        let store = Arc::new(SlowStore::default());
        let (intake, _results) = reading(store.clone());
        let get = Read::Get {
            key: model::Key::new("key".into()).unwrap(),
            consistency: Consistency::Strong,
        };
        assert_eq!(call_directly(&intake, get, true), None);
        assert_eq!(store.warmed_keys.load(Ordering::Relaxed), 1);
    }

    fn reads(read: &Read, count: u64) -> OperationBatch {
        let get = |correlation| internal::Operation {
            correlation,
            table: 1,
            timeout_millis: 1000,
            kind: Some(Operation::Read(read.clone()).into()),
            ..internal::Operation::default()
        };
        OperationBatch {
            operations: (0..count).map(get).collect(),
            cancelled: Vec::new(),
        }
    }

    #[tokio::test]
    async fn a_query_skips_the_worker_only_if_the_replica_is_recent_enough() {
        use crate::worker::DataAge::{Behind, Current};
        let behind = Behind { applied: Index(0) };
        for (consistency, age, holds_until, is_answered) in [
            (Consistency::Eventual, Current, u64::MAX, true),
            (Consistency::Eventual, Current, 0, false),
            (Consistency::Eventual, behind, u64::MAX, false),
            (Consistency::Any, behind, u64::MAX, false),
            (Consistency::Strong, Current, u64::MAX, false),
        ] {
            let (intake, _results) = reading(Arc::new(storage::state::MemoryStore::new()));
            intake.readers.set_age(ShardId::new(1, 0), age);
            intake.readers.ages_hold_until(holds_until);
            let answer = call_directly(&intake, query(consistency), true).map(Result::unwrap);
            assert_eq!(
                answer,
                is_answered.then(|| Response::Page(model::Page::default()))
            );
        }
    }

    #[tokio::test]
    async fn other_tasks_answer_the_further_pages_of_a_frame_while_there_is_room() {
        for is_crowded in [false, true] {
            let (intake, mut results) = reading(Arc::new(storage::state::MemoryStore::new()));
            intake
                .readers
                .set_age(ShardId::new(1, 0), crate::worker::DataAge::Current);
            intake.readers.ages_hold_until(u64::MAX);
            let (scan, consistency) = (
                Box::new(shard::testing::query("key")),
                Consistency::Eventual,
            );
            assert!(
                intake
                    .take_frame(reads(&Read::Scan { scan, consistency }, 20))
                    .await
            );
            // The last two find no permit, and stay with the stream.
            assert_eq!(
                (results.len(), intake.admission.in_flight()),
                (reads::GROUP + 2, 10)
            );
            intake.backlog.bytes.store(
                if is_crowded { BACKLOG_BYTES } else { 0 },
                Ordering::Relaxed,
            );
            let mut pages = 0;
            for _ in 0..20 {
                pages += usize::from(convert::answer(results.recv().await.unwrap().kind).is_ok());
            }
            assert_eq!(pages, if is_crowded { 10 } else { 20 });
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn many_reads_from_files_run_on_several_threads() {
        let store = Arc::new(SlowStore::default());
        let (intake, mut results) = reading(store.clone());
        let (release, disk) = std::sync::mpsc::channel();
        store.during_next_get(move || {
            disk.recv_timeout(std::time::Duration::from_secs(20))
                .unwrap();
        });
        tokio::spawn(async move { intake.take_frame(gets(2 * reads::GROUP as u64)).await });
        for number in 0..2 * reads::GROUP {
            if number == reads::GROUP {
                release.send(()).unwrap();
            }
            assert!(convert::answer(results.recv().await.unwrap().kind).is_ok());
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutants_are_noticed() {
        use mutants::{Mutant, is_noticed};
        let test = a_query_skips_the_worker_only_if_the_replica_is_recent_enough;
        assert!(is_noticed(Mutant("ConsistentQuerySkipsWorker"), test));
        assert!(is_noticed(Mutant("OldReplicaAnswersQuery"), test));
        let test = a_node_vouches_with_the_published_term_until_its_run_ends;
        assert!(is_noticed(Mutant("EndedNodeVouches"), test));
    }

    #[test]
    fn a_cold_query_waits_for_another_thread_and_counts_against_the_nodes_limit() {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.max_blocking_threads(1).build().unwrap();
        let (release, held) = std::sync::mpsc::channel::<()>();
        runtime.spawn_blocking(move || held.recv());
        let (intake, mut results) =
            runtime.block_on(async { reading(Arc::new(SlowStore::default())) });
        intake
            .readers
            .set_age(ShardId::new(1, 0), crate::worker::DataAge::Current);
        intake.readers.ages_hold_until(u64::MAX);
        assert_eq!(
            call_directly(&intake, query(Consistency::Eventual), true),
            None
        );
        assert!(results.is_empty() && intake.admission.in_flight() == 1);
        drop(release);
        let answer = convert::answer(results.blocking_recv().unwrap().kind);
        assert!(matches!(answer, Ok(Response::Page(_))));
    }

    #[tokio::test]
    async fn on_a_slow_disk_a_read_holds_up_neither_the_stream_nor_other_reads() {
        let store = Arc::new(SlowStore::default());
        let (intake, mut results) = reading(ColdStore::new(store.clone()));
        let (release, disk) = std::sync::mpsc::channel();
        store.during_next_get(move || {
            let released = disk.recv_timeout(std::time::Duration::from_secs(20));
            released.unwrap();
        });
        assert!(intake.take_frame(gets(3)).await);
        for waits in [false, false, true] {
            if waits {
                release.send(()).unwrap();
            }
            let answer = results.recv().await.unwrap();
            assert!(matches!(answer.kind, Some(Kind::Response(_))));
        }
    }

    #[tokio::test]
    async fn reads_that_wait_for_a_slow_disk_count_against_the_nodes_limit() {
        let (intake, mut results) = reading(ColdStore::new(Arc::new(SlowStore::default())));
        let _in_flight: Vec<_> = (0..10)
            .map(|_| intake.admission.admit(0).unwrap())
            .collect();
        assert!(intake.take_frame(gets(1)).await);
        let answer = results.recv().await.unwrap();
        assert!(matches!(answer.kind, Some(Kind::Failure(_))));
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_run_while_an_eventual_read_waits_for_the_disk() {
        let store = Arc::new(SlowStore::default());
        let ((intake, mut results), frame) = (reading(store.clone()), gets(1));
        let (report, mut reported) = tokio::sync::oneshot::channel();
        store.during_next_get(move || {
            let (heartbeat, heard) = std::sync::mpsc::channel();
            tokio::spawn(async move { heartbeat.send(()) });
            let heard = heard.recv_timeout(std::time::Duration::from_secs(20));
            report.send(heard).unwrap();
        });
        // As a task, it runs on the runtime's only thread.
        let reading = tokio::spawn(async move { intake.take_frame(frame).await });
        reading.await.unwrap();
        assert_eq!(reported.try_recv(), Ok(Ok(())));
        assert!(results.try_recv().is_ok(), "the read is answered");
    }
}
