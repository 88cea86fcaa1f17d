//! A stream that is opened by its first use.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use environment::Stream;
use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};

/// More than the first message of a usual handshake.
const AHEAD_BYTES: usize = 4096;

/// A stream whose handshake runs in the task that serves the connection. So a handshake that stalls
/// does not delay the listener.
pub(crate) struct Lazy {
    state: State,
    /// Bytes that were taken from the stream, and are read again first.
    unread: Vec<u8>,
    /// Lets its owner count the open streams.
    counted: Option<Arc<()>>,
}

enum State {
    Opening(BoxFuture<'static, io::Result<Box<dyn Stream>>>),
    Open(Box<dyn Stream>),
    Failed,
}

impl Lazy {
    pub(crate) fn opening(open: BoxFuture<'static, io::Result<Box<dyn Stream>>>) -> Self {
        Self {
            state: State::Opening(open),
            unread: Vec::new(),
            counted: None,
        }
    }

    pub(crate) fn open(stream: Box<dyn Stream>, unread: Option<u8>) -> Self {
        Self {
            state: State::Open(stream),
            unread: unread.into_iter().collect(),
            counted: None,
        }
    }

    /// Keeps the counter's clone until the stream is dropped.
    pub(crate) fn holding(mut self, counter: Arc<()>) -> Self {
        self.counted = Some(counter);
        self
    }

    /// Resolves if the peer closes its side within [`AHEAD_BYTES`]. No byte is lost.
    pub(crate) async fn ended(&mut self) {
        while let State::Open(stream) = &mut self.state
            && self.unread.len() < AHEAD_BYTES
        {
            if !matches!(stream.read_buf(&mut self.unread).await, Ok(1..)) {
                return;
            }
        }
        std::future::pending::<()>().await;
    }

    fn poll_open(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Pin<&mut dyn Stream>>> {
        if let State::Opening(opening) = &mut self.state {
            let opened = ready!(opening.as_mut().poll(cx));
            self.state = State::Failed;
            self.state = State::Open(opened?);
        }
        Poll::Ready(match &mut self.state {
            State::Open(stream) => Ok(Pin::new(&mut **stream)),
            State::Opening(_) | State::Failed => Err(io::ErrorKind::NotConnected.into()),
        })
    }
}

impl AsyncRead for Lazy {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.unread.is_empty() {
            let count = self.unread.len().min(buffer.remaining());
            let rest = self.unread.split_off(count);
            buffer.put_slice(&std::mem::replace(&mut self.unread, rest));
            return Poll::Ready(Ok(()));
        }
        match ready!(ready!(self.poll_open(cx))?.poll_read(cx, buffer)) {
            // Many peers close without TLS's last message. HTTP itself notices a truncated request.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Poll::Ready(Ok(())),
            read => Poll::Ready(read),
        }
    }
}

impl AsyncWrite for Lazy {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_open(cx))?.poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_open(cx))?.poll_write_vectored(cx, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.state {
            State::Open(stream) => Pin::new(stream).poll_flush(cx),
            State::Opening(_) | State::Failed => Poll::Ready(Ok(())),
        }
    }

    /// Does not wait for a handshake.
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let State::Open(stream) = &mut self.state {
            return Pin::new(stream).poll_shutdown(cx);
        }
        self.state = State::Failed;
        Poll::Ready(Ok(()))
    }
}
