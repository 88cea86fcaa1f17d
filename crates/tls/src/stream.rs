//! A stream that is opened by its first use.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use environment::Stream;
use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A stream whose handshake runs in the task that serves the connection. So a handshake that stalls
/// does not delay the listener.
pub(crate) struct Lazy {
    state: State,
    /// A byte that was taken from the stream, and is read again first.
    unread: Option<u8>,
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
            unread: None,
            counted: None,
        }
    }

    pub(crate) fn open(stream: Box<dyn Stream>, unread: Option<u8>) -> Self {
        Self {
            state: State::Open(stream),
            unread,
            counted: None,
        }
    }

    /// Keeps the counter's clone until the stream is dropped.
    pub(crate) fn holding(mut self, counter: Arc<()>) -> Self {
        self.counted = Some(counter);
        self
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
        if let Some(byte) = self.unread.take_if(|_| buffer.remaining() > 0) {
            buffer.put_slice(&[byte]);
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
