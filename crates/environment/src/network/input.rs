//! Notices that a client has closed its side while its request waits.
//!
//! An HTTP/1 server reads nothing between a request and its response, but hyper flushes the socket
//! each time that it has polled the request. While someone waits for the end of the input, that
//! flush reads one byte ahead. So other requests cost no further system call.

use std::pin::Pin;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::task::{Context, Poll};

use tokio::io::{AsyncRead as _, ReadBuf};
use tokio::sync::Notify;

use super::Stream;

/// What a socket and its requests know of the client's side.
#[derive(Default)]
pub(crate) struct Input {
    watchers: AtomicUsize,
    has_ended: AtomicBool,
    changed: Notify,
}

struct Watcher<'a>(&'a Input);

impl Drop for Watcher<'_> {
    fn drop(&mut self) {
        self.0.watchers.fetch_sub(1, Relaxed);
    }
}

impl Input {
    /// Call it in the connection's task, after the whole request was read.
    pub(crate) async fn ended(&self) {
        self.watchers.fetch_add(1, Relaxed);
        let (_watcher, changed) = (Watcher(self), self.changed.notified());
        if !self.has_ended.load(Acquire) {
            changed.await;
        }
    }

    pub(crate) fn end(&self) {
        self.has_ended.store(true, Release);
        self.changed.notify_waiters();
    }

    /// Returns the first byte of the next request, if it finds that in place of the end.
    pub(super) fn read_ahead(
        &self,
        mut stream: &mut dyn Stream,
        cx: &mut Context<'_>,
    ) -> Option<u8> {
        if self.watchers.load(Relaxed) == 0 || self.has_ended.load(Relaxed) {
            return None;
        }
        let mut byte = [0];
        let mut buffer = ReadBuf::new(&mut byte);
        match Pin::new(&mut stream).poll_read(cx, &mut buffer) {
            Poll::Ready(Ok(())) if !buffer.filled().is_empty() => return Some(byte[0]),
            Poll::Ready(_) => self.end(),
            Poll::Pending => {}
        }
        None
    }
}
