//! Closes idle connections: after a timeout, and at once when the server stops.
//!
//! hyper can enforce the timeout too, but allocates, starts and cancels a timer for each request.
//! Here a connection has one timer, which is moved only when it fires.
//!
//! A socket's shutdown waits for the client to close its side, so that the client loses no answer.
//! An idle client has all its answers, and may not look at its connection for a long time.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep_until};

/// How long a connection may be idle, including the time for a request's headers. SDKs keep theirs
/// for up to a minute. If the server closed them first, requests would fail.
const IDLE_TIMEOUT: Duration = Duration::from_secs(75);

/// What the server tells a [`Watched`] socket.
#[derive(Default)]
pub(super) struct Activity {
    has_request: AtomicBool,
    /// Set when the connection is to end. Each write clears it.
    is_idle: AtomicBool,
}

impl Activity {
    /// A request lasts from the arrival of its headers until its response is ready.
    pub(super) fn set_has_request(&self, has_request: bool) {
        self.has_request.store(has_request, Ordering::Relaxed);
    }

    /// Lets the shutdown end at once, unless a response is written first.
    pub(super) fn stop(&self) {
        self.is_idle.store(true, Ordering::Relaxed);
    }
}

/// A socket that fails if no request arrives in time. Its shutdown does not wait if the connection
/// is idle.
pub(super) struct Watched<'a, S> {
    socket: S,
    activity: &'a Activity,
    /// When the headers of the next request must have arrived. Each write clears it.
    deadline: Option<Instant>,
    /// Fires at the deadline, or at an earlier one.
    timer: Option<Pin<Box<Sleep>>>,
    /// Whether the shutdown waits. Its first step decides that.
    waits: Option<bool>,
}

impl<'a, S> Watched<'a, S> {
    pub(super) fn new(socket: S, activity: &'a Activity) -> Self {
        Self {
            socket,
            activity,
            deadline: None,
            timer: None,
            waits: None,
        }
    }

    fn note_write(&mut self) {
        self.activity.is_idle.store(false, Ordering::Relaxed);
        self.deadline = None;
    }

    /// Ready when the connection has waited too long for a request.
    fn poll_timeout(&mut self, cx: &mut Context<'_>) -> Poll<io::Error> {
        let deadline = &mut self.deadline;
        let deadline = *deadline.get_or_insert_with(|| Instant::now() + IDLE_TIMEOUT);
        let timer = &mut self.timer;
        let timer = timer.get_or_insert_with(|| Box::pin(sleep_until(deadline)));
        loop {
            ready!(timer.as_mut().poll(cx));
            if timer.deadline() >= deadline {
                self.activity.stop();
                return Poll::Ready(io::ErrorKind::TimedOut.into());
            }
            timer.as_mut().reset(deadline);
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Watched<'_, S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.socket).poll_read(cx, buffer);
        if read.is_pending() && !self.activity.has_request.load(Ordering::Relaxed) {
            return self.poll_timeout(cx).map(Err);
        }
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Watched<'_, S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.note_write();
        Pin::new(&mut self.socket).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.note_write();
        Pin::new(&mut self.socket).poll_write_vectored(cx, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let is_busy = !self.activity.is_idle.load(Ordering::Relaxed);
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
    use http::{Request, Response};
    use http_body_util::BodyExt as _;
    use hyper::body::Incoming;
    use hyper::server::conn::http1;
    use hyper::service::service_fn;
    use hyper_util::rt::TokioIo;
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

    /// The client sends each text after its pause. Returns when the connection ends. All times are
    /// in seconds.
    async fn lifetime(script: &[(u64, &str)]) -> u64 {
        let (mut client, socket) = tokio::io::duplex(4096);
        let activity = &Activity::default();
        let respond = service_fn(move |request: Request<Incoming>| {
            activity.set_has_request(true);
            async move {
                let body = request.into_body().collect().await;
                activity.set_has_request(false);
                body.map(|_| Response::new(String::new()))
            }
        });
        let connection = http1::Builder::new()
            .header_read_timeout(None)
            .half_close(true)
            .serve_connection(TokioIo::new(Watched::new(socket, activity)), respond);
        let send = async {
            for &(pause, text) in script {
                tokio::time::sleep(Duration::from_secs(pause)).await;
                client.write_all(text.as_bytes()).await.unwrap();
            }
            tokio::time::sleep(10 * IDLE_TIMEOUT).await;
        };
        let start = Instant::now();
        tokio::select! {
            _ = connection => start.elapsed().as_secs(),
            () = send => panic!("the connection stays open"),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_headers_of_a_request_must_arrive_in_time_after_the_last_response() {
        let get = "GET / HTTP/1.1\r\n\r\n";
        let post = "POST / HTTP/1.1\r\nContent-Length: 2\r\n\r\n";
        assert_eq!(lifetime(&[]).await, 75);
        assert_eq!(lifetime(&[(70, get), (70, get)]).await, 215);
        assert_eq!(lifetime(&[(10, get), (30, "GET"), (30, " /")]).await, 85);
        assert_eq!(lifetime(&[(70, post), (100, "{}")]).await, 245);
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
            let activity = Activity::default();
            let mut socket = Watched::new(Silent, &activity);
            for step in steps.split(' ') {
                match step {
                    "stop" => activity.stop(),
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
