//! Closes idle connections at once when the server stops.
//!
//! A socket's shutdown waits for the client to close its side, so that the client loses no answer.
//! An idle client has all its answers, and may not look at its connection for a long time.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A socket whose shutdown does not wait if the connection is idle.
pub(super) struct Watched<'a, S> {
    socket: S,
    /// The server sets it when it stops. Each write clears it.
    is_idle: &'a AtomicBool,
    /// Whether the shutdown waits. Its first step decides that.
    waits: Option<bool>,
}

impl<'a, S> Watched<'a, S> {
    pub(super) fn new(socket: S, is_idle: &'a AtomicBool) -> Self {
        Self {
            socket,
            is_idle,
            waits: None,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Watched<'_, S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Watched<'_, S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.is_idle.store(false, Ordering::Relaxed);
        Pin::new(&mut self.socket).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.is_idle.store(false, Ordering::Relaxed);
        Pin::new(&mut self.socket).poll_write_vectored(cx, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let is_busy = !self.is_idle.load(Ordering::Relaxed);
        let waits = *self.waits.get_or_insert(is_busy);
        match Pin::new(&mut self.socket).poll_shutdown(cx) {
            Poll::Pending if !waits => Poll::Ready(Ok(())),
            other => other,
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    /// A client that never closes its side.
    struct Silent;

    impl AsyncWrite for Silent {
        fn poll_write(
            self: Pin<&mut Self>,
            _: &mut Context<'_>,
            bytes: &[u8],
        ) -> Poll<io::Result<usize>> {
            Poll::Ready(Ok(bytes.len()))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Pending
        }
    }

    #[test]
    fn only_a_connection_that_is_idle_at_the_stop_closes_at_once() {
        for (steps, waits) in [
            ("stop", false),
            ("answer stop", false),
            ("answer", true),
            ("stop answer", true),
            ("stop vectored", true),
            ("answer close stop", true),
        ] {
            let is_idle = AtomicBool::new(false);
            let mut socket = Watched::new(Silent, &is_idle);
            for step in steps.split(' ') {
                match step {
                    "stop" => is_idle.store(true, Ordering::Relaxed),
                    "answer" => assert!(socket.write(b"{}").now_or_never().is_some()),
                    "vectored" => {
                        let parts = [IoSlice::new(b"{}")];
                        assert!(socket.write_vectored(&parts).now_or_never().is_some());
                    }
                    _ => assert!(socket.shutdown().now_or_never().is_none()),
                }
            }
            let closed = socket.shutdown().now_or_never();
            assert_eq!(closed.is_none(), waits, "{steps}");
        }
    }
}
