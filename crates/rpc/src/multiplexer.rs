//! Carries many concurrent operations over one stream. Every operation gets exactly one outcome.
//!
//! A [`Multiplexer`] holds the operations that wait to be sent, and those that were sent and wait
//! for their answer. If an operation gets no answer, the outcome determines whether a write may be
//! sent again and what the caller is told.
//!
//! # Flow control
//!
//! If the other side is slow, operations pile up here and use memory. So [`Bounds`] limits their
//! number and their size: a *concurrency limit*. Beyond it, the multiplexer refuses an operation at
//! once with [`NotSent::Overloaded`].
//!
//! For example, a router allows 20,000 operations or 64 MiB for one data node. If the node stops
//! answering, 20,000 operations of 1 KiB fit, but only 163 of 400 KiB. Each answer makes room again.
//!
//! # The life of an operation
//!
//! An operation passes through three states, always forward, and completes exactly once:
//!
//! | state | if the connection ends now |
//! |---|---|
//! | queued: not sent yet | [`NotSent`] |
//! | in flight: a frame with it was handed to the transport | [`Outcome::Lost`] |
//! | answered | – |
//!
//! Dropping an operation's [`Waiting`] cancels it. If it is still queued, it is never sent. If it
//! is in flight, the next frame tells the other side, which then need not start it. If necessary, a
//! frame is sent for the cancellation alone. The operation stays in flight, and counts towards the
//! bounds, until the other side answers or the connection ends. The reason is that the bounds limit
//! the other side's work. The other side answers a cancelled operation like any other.
//!
//! There is no timer for batches. When the transport can send a frame, it asks for the next one. It
//! gets everything that was queued since the last one, up to a limit on bytes. Before each frame,
//! the task yields once to other tasks on its thread, so that their operations join the frame. So
//! an idle connection sends each operation at once, and a busy one sends large frames.
//!
//! Correlation ids increase over the life of the multiplexer. So an answer on a new connection
//! can't be mistaken for the answer to an operation that was sent on an old one. An operation gets
//! its id when it is accepted.
//!
//! When the other side asks for it, the multiplexer is [retired](Multiplexer::retire). It then
//! refuses new operations, still sends the queued ones, and ends the outgoing half.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures::Stream;
use locks::{Mutex, MutexGuard};
use model::limits::{MAX_ENTRY_BYTES, MAX_ENTRY_COMMANDS};
use rustc_hash::FxHashMap;
use tokio::sync::oneshot;
use tokio::time::Instant;

pub use self::protocol::{NotSent, Outcome, Protocol};
pub use self::waiting::Waiting;
use crate::Few;

mod protocol;
mod waiting;

/// Limits on the operations that are queued or in flight.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    pub operations: usize,
    /// The sum of their [sizes](Protocol::bytes).
    pub bytes: usize,
}

/// The operations of one stream. Shared by the callers and the task that runs the connection.
pub struct Multiplexer<P: Protocol> {
    state: Mutex<State<P>>,
    bounds: Bounds,
}

struct State<P: Protocol> {
    open: bool,
    /// New operations are refused, but queued ones are still sent.
    retired: bool,
    /// Counts connections, so that the stream of an old connection does not take operations meant
    /// for a new one.
    generation: u64,
    next_correlation: u64,
    queued: VecDeque<Queued<P>>,
    in_flight: FxHashMap<u64, InFlight<P>>,
    /// Operations in flight that were cancelled and whose cancellation was not sent yet.
    cancelled: BTreeSet<u64>,
    /// Size of all operations that are queued or in flight.
    bytes: usize,
    /// Since when the other side has owed answers without sending any.
    silent_since: Option<Instant>,
    waker: Option<Waker>,
}

struct Queued<P: Protocol> {
    operation: P::Operation,
    correlation: u64,
    deadline: Instant,
    bytes: usize,
    reply: Reply<P>,
}

struct InFlight<P: Protocol> {
    bytes: usize,
    reply: Reply<P>,
}

type Reply<P> = oneshot::Sender<Outcome<<P as Protocol>::Answer>>;

impl<P: Protocol> fmt::Debug for Multiplexer<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Multiplexer").finish_non_exhaustive()
    }
}

impl<P: Protocol> Multiplexer<P> {
    /// Creates a multiplexer that accepts operations even before there is a connection.
    pub fn new(bounds: Bounds) -> Self {
        Self {
            state: Mutex::new(State {
                open: true,
                retired: false,
                generation: 0,
                next_correlation: 0,
                queued: VecDeque::new(),
                in_flight: FxHashMap::default(),
                cancelled: BTreeSet::new(),
                bytes: 0,
                silent_since: None,
                waker: None,
            }),
            bounds,
        }
    }

    /// Accepts an operation, or refuses it at once.
    pub fn submit(
        self: &Arc<Self>,
        operation: P::Operation,
        deadline: Instant,
    ) -> Result<Waiting<P>, NotSent> {
        let mut state = self.state.lock();
        let waiting = self.queue(&mut state, operation, deadline);
        wake(state);
        waiting
    }

    /// Like [`submit`](Self::submit), for operations that should share a frame.
    pub fn submit_all(
        self: &Arc<Self>,
        operations: Few<P::Operation>,
        deadline: Instant,
    ) -> Few<Result<Waiting<P>, NotSent>> {
        let mut state = self.state.lock();
        let queue = |operation| self.queue(&mut state, operation, deadline);
        let submitted = operations.into_iter().map(queue).collect();
        wake(state);
        submitted
    }

    fn queue(
        self: &Arc<Self>,
        state: &mut State<P>,
        operation: P::Operation,
        deadline: Instant,
    ) -> Result<Waiting<P>, NotSent> {
        let bytes = P::bytes(&operation);
        let correlation = state.accept(bytes, self.bounds)?;
        let (reply, outcome) = oneshot::channel();
        state.queued.push_back(Queued {
            operation,
            correlation,
            deadline,
            bytes,
            reply,
        });
        Ok(Waiting::new(outcome, correlation, Arc::clone(self)))
    }

    /// Counts an operation of this size as in flight, or refuses it. The caller delivers it itself.
    pub(crate) fn begin(
        self: &Arc<Self>,
        bytes: usize,
        now: Instant,
    ) -> Result<Waiting<P>, NotSent> {
        let mut state = self.state.lock();
        let correlation = state.accept(bytes, self.bounds)?;
        let (reply, outcome) = oneshot::channel();
        let entry = InFlight { bytes, reply };
        state.in_flight.insert(correlation, entry);
        state.silent_since.get_or_insert(now);
        Ok(Waiting::new(outcome, correlation, Arc::clone(self)))
    }

    /// Called when the operation's receiver is closed. If the operation is in flight, the next
    /// frame notifies the other side.
    pub(crate) fn cancel(&self, correlation: u64) {
        let mut state = self.state.lock();
        if state.in_flight.contains_key(&correlation) {
            state.cancelled.insert(correlation);
            wake(state);
        }
    }

    /// Whether the other side is known to be unreachable, or owes answers and has sent none for
    /// `patience`.
    pub fn is_suspect(&self, now: Instant, patience: Duration) -> bool {
        let state = self.state.lock();
        !state.open
            || state
                .silent_since
                .is_some_and(|since| now.saturating_duration_since(since) >= patience)
    }

    /// Notes that the other side is not silent, although no operation has ended here. For example, a
    /// part of a frame has arrived. On a full link, a whole one can take seconds.
    pub(crate) fn note_sign_of_life(&self) {
        if let Some(since) = &mut self.state.lock().silent_since {
            *since = Instant::now();
        }
    }

    /// The number of operations that are queued or in flight.
    pub fn operations(&self) -> usize {
        let state = self.state.lock();
        state.queued.len() + state.in_flight.len()
    }

    /// Opens the multiplexer for a new connection and returns its outgoing half.
    pub fn outgoing(self: &Arc<Self>) -> Outgoing<P> {
        let mut state = self.state.lock();
        state.open = true;
        state.retired = false;
        state.generation += 1;
        Outgoing {
            multiplexer: Arc::clone(self),
            generation: state.generation,
            let_through: false,
        }
    }

    /// Completes the operations that a frame answers.
    pub fn complete(&self, results: impl IntoIterator<Item = P::Result>) {
        let results = results.into_iter();
        let mut done = Few::with_capacity(results.size_hint().0);
        let mut state = self.state.lock();
        for result in results {
            if let Some(reply) = state.end(P::correlation(&result)) {
                done.push((reply, result));
            }
        }
        state.note_answer();
        drop(state);
        for (reply, result) in done {
            // Sending fails if the caller has dropped its `Waiting`.
            let _ = reply.send(Outcome::Answer(P::answer(result)));
        }
    }

    /// Completes one operation whose outcome has come in no frame.
    pub(crate) fn end(&self, correlation: u64, outcome: Outcome<P::Answer>) {
        let mut state = self.state.lock();
        let reply = state.end(correlation);
        state.note_answer();
        drop(state);
        if let Some(reply) = reply {
            let _ = reply.send(outcome);
        }
    }

    /// Refuses new operations until the multiplexer is opened again. The outgoing half ends once
    /// all queued operations were sent.
    pub fn retire(&self) {
        let mut state = self.state.lock();
        state.retired = true;
        wake(state);
    }

    /// Ends the connection and completes all operations that are queued or in flight. Further
    /// operations are refused until the multiplexer is opened again.
    pub fn close(&self) {
        let mut state = self.state.lock();
        state.open = false;
        state.generation += 1;
        state.bytes = 0;
        state.silent_since = None;
        let queued = std::mem::take(&mut state.queued);
        let in_flight = std::mem::take(&mut state.in_flight);
        state.cancelled.clear();
        wake(state);
        for entry in queued {
            let _ = entry.reply.send(Outcome::NotSent(NotSent::Unreachable));
        }
        // Complete them in the order in which they were sent, so that the order does not depend on
        // the map.
        let mut in_flight: Vec<_> = in_flight.into_iter().collect();
        in_flight.sort_unstable_by_key(|(correlation, _)| *correlation);
        for (_, entry) in in_flight {
            let _ = entry.reply.send(Outcome::Lost);
        }
    }
}

/// Makes the transport ask for the next frame. Without a waker, either the transport is busy and
/// will ask by itself, or there is no connection.
fn wake<P: Protocol>(mut state: MutexGuard<'_, State<P>>) {
    let waker = state.waker.take();
    drop(state);
    if let Some(waker) = waker {
        waker.wake();
    }
}

/// The stream of frames for one connection. Each frame is built when the transport asks for it.
#[derive(Debug)]
pub struct Outgoing<P: Protocol> {
    multiplexer: Arc<Multiplexer<P>>,
    generation: u64,
    /// Whether the task has yielded to other tasks since the last frame.
    let_through: bool,
}

impl<P: Protocol> Stream for Outgoing<P> {
    type Item = P::Frame;

    fn poll_next(
        mut self: std::pin::Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<P::Frame>> {
        let this = &mut *self;
        let mut late = Vec::new();
        let mut state = this.multiplexer.state.lock();
        if state.generation != this.generation {
            return Poll::Ready(None);
        }
        if !state.queued.is_empty() && !std::mem::replace(&mut this.let_through, true) {
            drop(state);
            // The async runtime queues a task that wakes itself behind the tasks that are ready.
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        this.let_through = false;
        let now = Instant::now();
        let (operations, cancelled) = state.next_frame(now, &mut late);
        let idle = operations.is_empty() && cancelled.is_empty();
        let ended = idle && state.retired;
        if idle && !ended {
            state.waker = Some(context.waker().clone());
        }
        drop(state);
        for reply in late {
            let _ = reply.send(Outcome::NotSent(NotSent::TooLate));
        }
        if ended {
            return Poll::Ready(None);
        }
        if idle {
            return Poll::Pending;
        }
        Poll::Ready(Some(P::frame(operations, cancelled)))
    }
}

/// `None` if less than a millisecond is left.
pub(crate) fn millis_left(deadline: Instant, now: Instant) -> Option<u32> {
    let left = deadline.saturating_duration_since(now).as_millis();
    (left > 0).then(|| u32::try_from(left).unwrap_or(u32::MAX))
}

impl<P: Protocol> State<P> {
    /// Counts a new operation of this size, and returns its correlation id.
    fn accept(&mut self, bytes: usize, bounds: Bounds) -> Result<u64, NotSent> {
        if !self.open || self.retired {
            return Err(NotSent::Unreachable);
        }
        let operations = self.queued.len() + self.in_flight.len();
        if operations >= bounds.operations || self.bytes + bytes > bounds.bytes {
            return Err(NotSent::Overloaded);
        }
        self.next_correlation += 1;
        self.bytes += bytes;
        Ok(self.next_correlation)
    }

    /// Removes an operation in flight. `None` for a duplicate: the first answer counted.
    fn end(&mut self, mut correlation: u64) -> Option<Reply<P>> {
        if mutant!(AnswersByOrder) {
            correlation = self.in_flight.keys().min().copied().unwrap_or_default();
        }
        let entry = self.in_flight.remove(&correlation)?;
        self.bytes -= entry.bytes;
        self.cancelled.remove(&correlation);
        Some(entry.reply)
    }

    /// The silence begins again, if the other side still owes answers.
    fn note_answer(&mut self) {
        self.silent_since = (!self.in_flight.is_empty()).then(Instant::now);
    }

    /// Moves operations from the queue to the operations in flight until the frame is full. Adds
    /// all cancellations, which are never more than the operations in flight.
    fn next_frame(
        &mut self,
        now: Instant,
        late: &mut Vec<Reply<P>>,
    ) -> (Vec<P::Operation>, Vec<u64>) {
        let cancelled = std::mem::take(&mut self.cancelled).into_iter().collect();
        let mut operations = Vec::new();
        let mut frame_bytes = 0;
        while let Some(next) = self.queued.front() {
            let full = frame_bytes + next.bytes > MAX_ENTRY_BYTES
                || operations.len() >= MAX_ENTRY_COMMANDS;
            if full && !operations.is_empty() {
                break;
            }
            let Some(mut next) = self.queued.pop_front() else {
                break;
            };
            if next.reply.is_closed() {
                self.bytes -= next.bytes;
                continue;
            }
            let Some(timeout_millis) = millis_left(next.deadline, now) else {
                self.bytes -= next.bytes;
                late.push(next.reply);
                continue;
            };
            P::stamp(&mut next.operation, next.correlation, timeout_millis);
            frame_bytes += next.bytes;
            let entry = InFlight {
                bytes: next.bytes,
                reply: next.reply,
            };
            self.in_flight.insert(next.correlation, entry);
            self.silent_since.get_or_insert(now);
            operations.push(next.operation);
        }
        (operations, cancelled)
    }
}

#[cfg(test)]
mod tests;
