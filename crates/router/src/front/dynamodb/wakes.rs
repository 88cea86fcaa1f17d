//! Keeps a connection's task from waking itself for each request.
//!
//! hyper passes a request's body through a channel. Taking a part from it wakes the sender, even
//! after the last part. Both ends are in one task, and tokio treats a task that wakes itself as one
//! that yields: it queues the task again, and wakes a sleeping thread for it.
//!
//! So the connection has a [waker of its own](filtered), which [`poll_frame`] mutes while it takes
//! a part. That function passes the wake-up on, unless the body is complete. Wake-ups from other
//! threads are never muted.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use bytes::Bytes;
use hyper::body::{Body as _, Frame, Incoming};

tokio::task_local! {
    // Exists only within `poll_frame`.
    static WAS_WOKEN: Cell<bool>;
}

/// Wraps the waker of a task.
struct Filter(Waker);

impl Wake for Filter {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if WAS_WOKEN.try_with(|woken| woken.set(true)).is_err() {
            self.0.wake_by_ref();
        }
    }
}

/// Runs a connection with a waker that [`poll_frame`] can mute.
pub(super) fn filtered<F: Future + Unpin>(mut connection: F) -> impl Future<Output = F::Output> {
    let mut wakers: Option<(Waker, Waker)> = None;
    poll_fn(move |cx| {
        let task = cx.waker();
        wakers.take_if(|(known, _)| !known.will_wake(task));
        let (_, filter) = wakers
            .get_or_insert_with(|| (task.clone(), Waker::from(Arc::new(Filter(task.clone())))));
        Pin::new(&mut connection).poll(&mut Context::from_waker(filter))
    })
}

/// Takes the next part of a body, and asks the connection for more only if there is more.
pub(super) fn poll_frame(
    body: &mut Incoming,
    cx: &mut Context<'_>,
) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
    let (frame, was_woken) = WAS_WOKEN.sync_scope(Cell::new(false), || {
        let frame = Pin::new(&mut *body).poll_frame(cx);
        (frame, WAS_WOKEN.with(Cell::get))
    });
    if was_woken && !body.is_end_stream() {
        cx.waker().wake_by_ref();
    }
    frame
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use futures::FutureExt as _;
    use http::{Request, Response};
    use http_body_util::Full;
    use hyper::server::conn::http1;
    use hyper::service::service_fn;
    use hyper_util::rt::TokioIo;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    struct Task(AtomicBool);

    impl Wake for Task {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    async fn echo(request: Request<Incoming>) -> hyper::Result<Response<Full<Bytes>>> {
        let (mut body, mut all) = (request.into_body(), Vec::new());
        while let Some(frame) = poll_fn(|cx| poll_frame(&mut body, cx)).await {
            all.extend_from_slice(&frame?.into_data().unwrap());
        }
        Ok(Response::new(Full::new(Bytes::from(all))))
    }

    /// Sends a request, and polls the connection as long as it wakes its task. Returns the number
    /// of polls and the response.
    fn exchange(request: &str) -> (usize, String) {
        let (mut client, socket) = tokio::io::duplex(4096);
        let sent = client.write_all(request.as_bytes()).now_or_never();
        sent.unwrap().unwrap();
        let connection = http1::Builder::new()
            .header_read_timeout(None)
            .half_close(true)
            .serve_connection(TokioIo::new(socket), service_fn(echo));
        let mut connection = Box::pin(filtered(Box::pin(connection)));
        let task = Arc::new(Task(AtomicBool::new(true)));
        let (waker, mut polls) = (Waker::from(Arc::clone(&task)), 0);
        while task.0.swap(false, Ordering::Relaxed) {
            let polled = connection.as_mut().poll(&mut Context::from_waker(&waker));
            assert!(polled.is_pending());
            polls += 1;
        }
        let mut response = Vec::with_capacity(4096);
        let read = client.read_buf(&mut response).now_or_never();
        read.unwrap().unwrap();
        (polls, String::from_utf8(response).unwrap())
    }

    #[test]
    fn a_request_that_arrives_whole_takes_one_poll() {
        let (polls, response) = exchange("POST / HTTP/1.1\r\nContent-Length: 4\r\n\r\nabcd");
        assert!(response.ends_with("\r\n\r\nabcd"), "{response}");
        assert_eq!(polls, 1);
    }

    #[test]
    fn the_connection_is_woken_for_the_rest_of_a_body() {
        for rest in [
            "Transfer-Encoding: chunked\r\n\r\n2\r\nab\r\n2\r\ncd\r\n0\r\n\r\n",
            "Expect: 100-continue\r\nContent-Length: 4\r\n\r\nabcd",
        ] {
            let (_, response) = exchange(&format!("POST / HTTP/1.1\r\n{rest}"));
            assert!(response.ends_with("\r\n\r\nabcd"), "{response}");
        }
    }
}
