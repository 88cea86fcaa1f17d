//! The queues of messages to one peer.
//!
//! A slow or absent peer must neither block a worker nor use up the node's memory. So each queue is
//! bounded, and drops a new message that does not fit (*tail drop*). That is safe, because Raft
//! sends again what a follower has not acknowledged.
//!
//! A queue holds 16,384 messages or 32 MiB. For example, if the link stalls, the queue takes 31
//! appends that each have an entry of 1 MiB. It drops the next one, which its overhead makes too
//! large. Once the link recovers, each frame carries four of them.
//!
//! There is no timer. When the transport can send a frame, it asks for the next one. It gets the
//! messages that were queued since the last one, from all groups and all turns of the worker. So an
//! idle connection sends each message at once, and a busy one sends large frames.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use api::internal::{GroupMessage, PeerFrame, group_message::Body};
use environment::{Arrived, Scheduler};
use futures::Stream;
use locks::Mutex;
use model::limits;
use prost::Message as _;
use tokio::runtime::Handle;
use tokio::time::Instant;

use super::overtaking::{FEW_BYTES, Overtaking};

/// Maximum number of queued messages. Further ones are dropped, because the peer does not keep up
/// and Raft sends again.
const QUEUED_MESSAGES: usize = 16_384;
/// Maximum size of the queued entries, in bytes.
const QUEUED_BYTES: usize = 32 << 20;
/// A frame ends with the message that takes it to this many bytes.
const FRAME_BYTES: usize = limits::MAX_MESSAGE_BYTES / 4;
/// The size of a message without its entries, in bytes.
const MESSAGE_BYTES: usize = 64;
/// The size of an entry without its payload, in bytes.
const ENTRY_BYTES: usize = 32;

/// One of the two connections to a peer. [`Overtaking`] chooses between them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lane {
    /// Carries all entries, and usually the other messages too.
    Main,
    /// Carries the other messages while they would wait behind entries.
    Express,
}

/// Shared by the senders and the streams.
pub(super) struct Outbox {
    /// An empty frame with the sender and the receiver.
    envelope: PeerFrame,
    /// Knows the clients' demand, which each frame reports to the peer.
    scheduler: Scheduler,
    /// Provides the clock.
    runtime: Handle,
    /// The queues, and what this node knows of both directions of the link.
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The queue of [`Lane::Main`].
    main: Queue,
    /// The queue of [`Lane::Express`].
    express: Queue,
    /// Decides when messages take the express lane.
    overtaking: Overtaking,
    /// The name of the peer's main stream to this node. As in a frame, 0 stands for none.
    incoming_stream: u32,
    /// Counts the bytes that have arrived on that stream.
    incoming_arrived: Arrived,
}

#[derive(Default)]
struct Queue {
    /// Counts streams, so that an old one takes no messages from a new one.
    generation: u64,
    /// The messages that wait for a frame, the oldest first.
    queued: VecDeque<Queued>,
    /// The sum of their sizes.
    bytes: usize,
    /// Whether an empty frame must be sent.
    sign: bool,
    /// The transport has asked this stream for a frame, so it has a connection.
    is_open: bool,
    /// Wakes the transport, if it waits for a frame.
    waker: Option<Waker>,
}

/// A message in a queue.
struct Queued {
    /// What the peer gets.
    message: GroupMessage,
    /// Its estimated size in a frame.
    bytes: usize,
}

impl Outbox {
    /// Must be called within a runtime.
    pub(super) fn new(scheduler: Scheduler, envelope: PeerFrame) -> Self {
        Self {
            envelope,
            scheduler,
            runtime: Handle::current(),
            state: Mutex::default(),
        }
    }

    /// Queues messages, and drops those that don't fit.
    pub(super) fn push(&self, messages: impl Iterator<Item = GroupMessage>) {
        let mut state = self.state.lock();
        let mut lane = Lane::Main;
        for message in messages {
            match message.body {
                Some(Body::Append(_)) => state.main.push(message),
                Some(Body::Quiesce(_)) if mutant!(QuiesceBehindEntries) => state.main.push(message),
                _ => {
                    if lane == Lane::Main {
                        lane = self.quickest(&mut state);
                    }
                    state.queue(lane).push(message);
                }
            }
        }
        wake(state);
    }

    /// Queues an empty frame, which shows that this node is alive.
    pub(super) fn push_sign(&self) {
        let mut state = self.state.lock();
        let lane = self.quickest(&mut state);
        state.queue(lane).sign = true;
        state.express.sign |= mutant!(SignsOvertakeStuckEntries) && state.main.bytes > 0;
        wake(state);
    }

    /// The lane for a message without entries.
    fn quickest(&self, state: &mut State) -> Lane {
        // Workers have their own threads, and the runtime's time can differ from the machine's.
        let now = || {
            let _context = self.runtime.enter();
            Instant::now()
        };
        if state.express.is_open && state.overtaking.is_due(state.main.bytes, now) {
            Lane::Express
        } else {
            Lane::Main
        }
    }

    /// Takes note of a frame from the peer. `arrived` counts the bytes of that frame's stream.
    pub(super) fn received(&self, frame: &PeerFrame, arrived: &Arrived) {
        let mut state = self.state.lock();
        if frame.stream != 0 && frame.stream != state.incoming_stream {
            state.incoming_stream = frame.stream;
            state.incoming_arrived = arrived.clone();
        }
        if frame.received_stream == self.stream_name(state.main.generation) {
            state.overtaking.set_arrived(frame.received_bytes);
        }
    }

    /// The name of a main stream. It differs from those of the last process, and is never 0.
    fn stream_name(&self, generation: u64) -> u32 {
        self.envelope.incarnation.wrapping_add(2 * generation) as u32 | 1
    }

    /// Starts a new stream of frames. Drops the queued messages, because they are outdated.
    pub(super) fn frames(self: &Arc<Self>, lane: Lane) -> Frames {
        let mut state = self.state.lock();
        if lane == Lane::Main {
            state.overtaking.restart();
        }
        let old = std::mem::take(state.queue(lane));
        let generation = old.generation + 1;
        state.queue(lane).generation = generation;
        drop(state);
        if let Some(waker) = old.waker {
            waker.wake();
        }
        Frames {
            outbox: self.clone(),
            lane,
            generation,
        }
    }
}

fn wake(mut state: locks::MutexGuard<'_, State>) {
    // Without a waker, either the transport is busy and will ask by itself, or there is no stream.
    let wakers = [Lane::Express, Lane::Main].map(|lane| {
        let queue = state.queue(lane);
        queue.waker.take_if(|_| queue.sign || queue.bytes > 0)
    });
    drop(state);
    wakers.into_iter().flatten().for_each(Waker::wake);
}

impl State {
    fn queue(&mut self, lane: Lane) -> &mut Queue {
        match lane {
            Lane::Main => &mut self.main,
            Lane::Express => &mut self.express,
        }
    }
}

impl Queue {
    /// Queues a message, or drops it if the queue is full.
    fn push(&mut self, message: GroupMessage) {
        let bytes = message_bytes(&message);
        if self.queued.len() < QUEUED_MESSAGES && self.bytes + bytes <= QUEUED_BYTES {
            self.bytes += bytes;
            self.queued.push_back(Queued { message, bytes });
        }
    }

    /// Takes the messages for the next frame, if one is due.
    fn next(&mut self) -> Option<Vec<GroupMessage>> {
        if std::mem::take(&mut self.sign) {
            return Some(Vec::new());
        }
        let mut messages = Vec::with_capacity(self.queued.len());
        let mut frame_bytes = 0;
        while frame_bytes < FRAME_BYTES
            && let Some(Queued { message, bytes }) = self.queued.pop_front()
        {
            self.bytes -= bytes;
            frame_bytes += bytes;
            messages.push(message);
        }
        (!messages.is_empty()).then_some(messages)
    }
}

/// The frames of one stream. Each is created when the transport asks for it.
pub(super) struct Frames {
    /// The source of the messages.
    outbox: Arc<Outbox>,
    /// The queue that this stream empties.
    lane: Lane,
    /// The stream ends when its queue has another generation.
    generation: u64,
}

impl Stream for Frames {
    type Item = PeerFrame;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<PeerFrame>> {
        let mut state = self.outbox.state.lock();
        let is_first = self.lane == Lane::Main && !state.overtaking.has_sent();
        let queue = state.queue(self.lane);
        if queue.generation != self.generation {
            return Poll::Ready(None);
        }
        queue.is_open = true;
        // The peer reports a stream's bytes only after its first frame, so that must be small.
        queue.sign |= is_first && queue.bytes as u64 > FEW_BYTES;
        let Some(messages) = queue.next() else {
            queue.waker = Some(context.waker().clone());
            return Poll::Pending;
        };
        let mut frame = PeerFrame {
            messages,
            demand: self.outbox.scheduler.demand_for_nodes().0,
            received_stream: state.incoming_stream,
            received_bytes: state.incoming_arrived.bytes(),
            ..self.outbox.envelope
        };
        if self.lane == Lane::Main {
            frame.stream = self.outbox.stream_name(self.generation);
            state
                .overtaking
                .add_sent(Arrived::bytes_of(frame.encoded_len()));
        }
        Poll::Ready(Some(frame))
    }
}

fn message_bytes(message: &GroupMessage) -> usize {
    let entries = match &message.body {
        Some(Body::Append(append)) => append.entries.as_slice(),
        _ => &[],
    };
    let entries = entries
        .iter()
        .map(|entry| entry.payload.len() + ENTRY_BYTES);
    MESSAGE_BYTES + entries.sum::<usize>()
}

#[cfg(test)]
mod tests;
