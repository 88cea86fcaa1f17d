//! Counts the memory of a gRPC server's messages: while they arrive, while their requests are
//! processed, and until their answers were sent.
//!
//! The transport collects a message in memory until it is complete, however long that takes. So
//! this layer reserves memory before the message is read; a prefix of five bytes contains its
//! length. If the budget has no room, the layer stops reading, and HTTP/2's flow control stops the
//! sender. This is *backpressure*.
//!
//! For example, a call first reserves 8 KiB, and is rejected at once if that fails. Its prefix then
//! announces 1 MiB. The layer tries to reserve that every 20 ms, and rejects the call after 3 s.
//!
//! A slow sender would hold its reservation for long. So the layer also rejects an incomplete
//! message of which less than 640 KiB arrive in 10 s.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http_body::{Frame, SizeHint};
use tokio::time::{Instant, Sleep};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{Request, Response};
use tower::Layer;

use super::{Held, Memory};
use crate::Connection;

/// The approximate memory of a call without its message. It includes messages smaller than this.
pub const CALL_BYTES: usize = 8 * 1024;
/// The prefix of each message: a flag for compression, and the length.
const PREFIX_BYTES: usize = 5;
/// The time over which the arrival rate of a message is measured.
pub const WINDOW: Duration = Duration::from_secs(10);
/// The minimum number of bytes per [`WINDOW`]: 64 KiB per second.
pub const SLOWEST: usize = 64 * 1024 * WINDOW.as_secs() as usize;
/// How long a message waits for free memory. Meanwhile the transport's flow control limits what its
/// connection can send.
const ROOM_PATIENCE: Duration = Duration::from_secs(3);
/// The interval between two attempts to reserve memory.
const ROOM_LOOK: Duration = Duration::from_millis(20);
/// If the application has not polled a body for this long, the arrival rate is unknown.
const UNASKED: Duration = Duration::from_secs(1);

/// Why a message was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// The memory limit is reached.
    NoRoom,
    /// It arrives more slowly than 64 KiB per second.
    TooSlow,
}

/// How a server limits its messages.
#[derive(Debug, Clone, Copy)]
pub struct MessageLimits {
    /// The maximum length. The transport itself rejects longer messages.
    pub longest: usize,
    /// Paths of calls that carry many messages. Such a call holds memory for a message only until
    /// the application has taken it, and the application counts it from then on. Other calls hold
    /// it until they are answered.
    pub streams: &'static [&'static str],
    /// Creates the error for the caller.
    pub refuse: fn(Refusal) -> Status,
}

/// Counts the bytes of a stream, also those of an incomplete message. A request for one of the
/// [streams](MessageLimits::streams) has it in its extensions.
#[derive(Debug, Clone, Default)]
pub struct Arrived(Arc<AtomicU64>);

impl Arrived {
    pub fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// What a message of this length adds to the count.
    pub fn bytes_of(message_bytes: usize) -> u64 {
        (PREFIX_BYTES + message_bytes) as u64
    }
}

/// A layer that counts messages. Each request has its [`Held`] in its extensions, as an `Arc`.
#[derive(Debug, Clone)]
pub struct Messages {
    /// Shared by all connections of the server.
    pub memory: Arc<Memory>,
    /// The limits for messages.
    pub limits: MessageLimits,
}

impl<S> Layer<S> for Messages {
    type Service = Counting<S>;

    fn layer(&self, inner: S) -> Counting<S> {
        Counting {
            messages: self.clone(),
            inner,
        }
    }
}

/// The service created by [`Messages`].
#[derive(Debug, Clone)]
pub struct Counting<S> {
    /// The budget and the limits.
    messages: Messages,
    /// The service that executes the calls.
    inner: S,
}

impl<S> Service<Request<Body>> for Counting<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Future: Send + 'static,
    S::Error: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Response<Body>, S::Error>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let Messages { memory, limits } = &self.messages;
        let connection = request.extensions().get::<Arc<Connection>>().cloned();
        let held = Held::new(Arc::clone(memory), connection.unwrap_or_default());
        if !held.grow(CALL_BYTES) {
            let refused = (limits.refuse)(Refusal::NoRoom).into_http();
            return std::future::ready(Ok(refused)).boxed();
        }
        let held = Arc::new(held);
        let is_stream = limits.streams.contains(&request.uri().path());
        request.extensions_mut().insert(Arc::clone(&held));
        let arrived = is_stream.then(|| {
            request
                .extensions_mut()
                .get_or_insert_default::<Arrived>()
                .clone()
        });
        let arriving = |body| Arriving {
            body,
            arrived,
            held: Arc::clone(&held),
            limits: *limits,
            is_stream,
            position: Position::default(),
            message_bytes: 0,
            taken_bytes: 0,
            window: None,
            delayed: None,
        };
        let answering = self
            .inner
            .call(request.map(|body| Body::new(arriving(body))));
        Box::pin(async move {
            let answer = answering.await?;
            Ok(answer.map(|body| Body::new(Leaving { body, held })))
        })
    }
}

/// The position in a body, between or within messages.
#[derive(Debug, Default)]
struct Position {
    /// The prefix of the next message, as far as it has arrived.
    prefix: [u8; PREFIX_BYTES],
    /// The number of prefix bytes received.
    known: usize,
    /// The number of message bytes still to come.
    left: usize,
}

/// What a part of a body contained.
#[derive(Debug, Default, PartialEq, Eq)]
struct Brought {
    /// The end of a message that an earlier part had started.
    end: bool,
    /// The start of an incomplete message of this length.
    begin: Option<usize>,
}

impl Position {
    /// Moves past the next part of the body.
    fn advance(&mut self, mut data: &[u8]) -> Brought {
        let mut brought = Brought::default();
        while !data.is_empty() {
            if self.left == 0 {
                let count = data.len().min(PREFIX_BYTES - self.known);
                self.prefix[self.known..][..count].copy_from_slice(&data[..count]);
                data = &data[count..];
                self.known += count;
                if self.known == PREFIX_BYTES {
                    let [_, length @ ..] = self.prefix;
                    self.known = 0;
                    self.left = u32::from_be_bytes(length) as usize;
                    let is_incomplete = self.left > data.len();
                    brought.begin = is_incomplete.then_some(self.left);
                }
            }
            let count = data.len().min(self.left);
            if count > 0 {
                self.left -= count;
                data = &data[count..];
                brought.end |= self.left == 0;
            }
        }
        brought
    }

    /// Whether a message is incomplete.
    fn is_within(&self) -> bool {
        self.left > 0 || self.known > 0
    }
}

/// The body of a request.
struct Arriving {
    /// The body as the transport delivers it.
    body: Body,
    /// The reservation of the whole call.
    held: Arc<Held>,
    /// The limits of the server.
    limits: MessageLimits,
    /// Whether the call carries many messages.
    is_stream: bool,
    /// Counts a stream's bytes for the application. `None` for other calls.
    arrived: Option<Arrived>,
    /// How far the current message has arrived.
    position: Position,
    /// Memory reserved for the message that is arriving.
    message_bytes: usize,
    /// Memory reserved for complete messages, until the application requests the next one.
    taken_bytes: usize,
    /// Measures the arrival rate while data is awaited.
    window: Option<RateWindow>,
    /// The start of a message that waits for memory.
    delayed: Option<Delayed>,
}

/// One [`WINDOW`] in which the arrival rate is measured.
struct RateWindow {
    /// Fires at the end of the window.
    end: Pin<Box<Sleep>>,
    /// The number of bytes received in the window.
    bytes: usize,
}

/// A message that waits for memory.
struct Delayed {
    /// The frame in which the message starts.
    frame: Frame<Bytes>,
    /// The memory that the message needs.
    bytes: usize,
    /// When the message is rejected.
    give_up: Instant,
    /// Fires at the next attempt to reserve the memory.
    look: Pin<Box<Sleep>>,
}

impl Arriving {
    /// Processes received data. Returns the length of a message that needs memory.
    fn take_note(&mut self, data: &Bytes) -> Option<usize> {
        let brought = self.position.advance(data);
        if let Some(Arrived(bytes)) = &self.arrived {
            bytes.fetch_add(data.len() as u64, Ordering::Relaxed);
        }
        if let Some(window) = &mut self.window {
            window.bytes += data.len();
        }
        if brought.end && self.is_stream {
            self.taken_bytes += std::mem::take(&mut self.message_bytes);
        }
        // The transport rejects a message that is too long when it has seen the prefix.
        let begun = brought.begin.filter(|&bytes| bytes <= self.limits.longest);
        begun.filter(|&bytes| bytes > CALL_BYTES)
    }

    /// Passes a frame on when there is memory for the message that starts in it.
    fn poll_room(
        &mut self,
        mut delayed: Delayed,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        while !self.held.grow(delayed.bytes) && !mutant!(MessageBeyondBudget) {
            if Instant::now() >= delayed.give_up {
                return Poll::Ready(Some(Err((self.limits.refuse)(Refusal::NoRoom))));
            }
            if delayed.look.as_mut().poll(cx).is_pending() {
                self.delayed = Some(delayed);
                return Poll::Pending;
            }
            delayed.look.as_mut().reset(Instant::now() + ROOM_LOOK);
        }
        self.message_bytes = delayed.bytes;
        Poll::Ready(Some(Ok(delayed.frame)))
    }

    /// Ready when the awaited data arrives too slowly.
    fn poll_patience(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        // A stream may be silent between messages. Other calls end after their only message.
        if self.is_stream && !self.position.is_within() {
            self.window = None;
            return Poll::Pending;
        }
        let begin = || RateWindow {
            end: Box::pin(tokio::time::sleep(WINDOW)),
            bytes: 0,
        };
        loop {
            let window = self.window.get_or_insert_with(begin);
            ready!(window.end.as_mut().poll(cx));
            let was_unasked = window.end.deadline().elapsed() > UNASKED;
            if window.bytes < SLOWEST && !was_unasked {
                return Poll::Ready(());
            }
            window.bytes = 0;
            window.end.as_mut().reset(Instant::now() + WINDOW);
        }
    }
}

impl http_body::Body for Arriving {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = &mut *self;
        if this.taken_bytes > 0 {
            this.held.shrink(std::mem::take(&mut this.taken_bytes));
        }
        if let Some(delayed) = this.delayed.take() {
            return this.poll_room(delayed, cx);
        }
        let Poll::Ready(frame) = Pin::new(&mut this.body).poll_frame(cx) else {
            ready!(this.poll_patience(cx));
            let refused = (this.limits.refuse)(Refusal::TooSlow);
            return Poll::Ready(Some(Err(refused)));
        };
        match frame {
            Some(Ok(frame)) => match frame.data_ref().and_then(|data| this.take_note(data)) {
                None => Poll::Ready(Some(Ok(frame))),
                Some(bytes) => {
                    let delayed = Delayed {
                        frame,
                        bytes,
                        give_up: Instant::now() + ROOM_PATIENCE,
                        look: Box::pin(tokio::time::sleep(ROOM_LOOK)),
                    };
                    this.poll_room(delayed, cx)
                }
            },
            other => Poll::Ready(other),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// The body of an answer.
struct Leaving {
    /// The body as the application produces it.
    body: Body,
    /// Also keeps the request's memory reserved until the answer is complete.
    held: Arc<Held>,
}

impl http_body::Body for Leaving {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        let counted = |frame: Frame<Bytes>| frame.map_data(|data| self.held.answer(data));
        Poll::Ready(frame.map(|frame| frame.map(counted)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests;
