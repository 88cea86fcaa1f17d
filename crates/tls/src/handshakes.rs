//! Keeps a storm of handshakes from starving the other tasks of a process.
//!
//! Each client that times out connects again, and a signature can take milliseconds. Heartbeats,
//! health checks and open connections must not wait behind hundreds of them. So handshakes run in
//! *rounds* with a budget of computing time, and all other ready tasks run in between. This is
//! admission control for new connections.
//!
//! For example, 500 clients connect at once to a process with two threads, and each handshake
//! computes for 1 ms. Without rounds, a heartbeat could wait for 250 ms. A round has 4 ms for each
//! thread, so the heartbeat waits behind about eight handshakes.
//!
//! No handshake is refused: after 2 s, it begins outside the rounds. A client that leaves while it
//! waits costs no signature.

use std::future::poll_fn;
use std::io;
use std::time::Duration;

use futures::FutureExt as _;
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout};

use crate::stream::Lazy;

/// The computing time of a round, for each thread.
const ROUND: Duration = Duration::from_millis(4);
/// A handshake that has waited this long begins at once.
pub(crate) const LONGEST_WAIT: Duration = Duration::from_secs(2);

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Handshakes {
    /// Each handshake passes it in the order of arrival. It stays locked between two rounds.
    entrance: tokio::sync::Mutex<()>,
    /// The computing time of this round so far.
    spent: locks::Mutex<Duration>,
}

impl Handshakes {
    /// Waits until a handshake may begin. Fails if its client leaves meanwhile.
    pub(crate) async fn admit(&self, stream: &mut Lazy) -> io::Result<()> {
        let enter = async {
            let _entrance = self.entrance.lock().await;
            let threads = Handle::current().metrics().num_workers() as u32;
            if *self.spent.lock() >= ROUND * threads {
                // The round is over. The runtime polls the other ready tasks before this one.
                tokio::task::yield_now().await;
                *self.spent.lock() = Duration::ZERO;
            }
        };
        tokio::select! {
            biased;
            _ = timeout(LONGEST_WAIT, enter) => Ok(()),
            () = stream.ended() => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }

    /// Runs a handshake, and counts the time in which it computes.
    pub(crate) fn timed<T>(
        &self,
        mut handshake: impl Future<Output = T> + Unpin,
    ) -> impl Future<Output = T> {
        poll_fn(move |context| {
            let begun = Instant::now();
            let polled = handshake.poll_unpin(context);
            *self.spent.lock() += begun.elapsed();
            polled
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

    use super::*;

    async fn connect() -> (DuplexStream, Lazy) {
        let (mut client, server) = tokio::io::duplex(100);
        client.write_all(b"ello").await.unwrap();
        (client, Lazy::open(Box::new(server), Some(b'h')))
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_behind_many_handshakes_waits_for_one_round() {
        let (handshakes, mut tasks) = (Arc::<Handshakes>::default(), tokio::task::JoinSet::new());
        for _ in 0..20 {
            let handshakes = Arc::clone(&handshakes);
            tasks.spawn(async move {
                let (_client, mut stream) = connect().await;
                handshakes.admit(&mut stream).await.unwrap();
                // Its first poll moves the clock.
                let compute =
                    futures::future::lazy(|_| tokio::time::advance(ROUND / 2).now_or_never());
                handshakes.timed(compute).await;
            });
        }
        let begun = Instant::now();
        let waited = tokio::spawn(async move { begun.elapsed() }).await.unwrap();
        tasks.join_all().await;
        assert_eq!((waited, begun.elapsed()), (ROUND, 10 * ROUND));
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_leaves_is_dropped_and_a_patient_one_loses_nothing() {
        let handshakes = Handshakes::default();
        let _closed = handshakes.entrance.lock().await;
        let ((gone, mut first), (_patient, mut second)) = (connect().await, connect().await);
        drop(gone);
        handshakes.admit(&mut first).await.unwrap_err();
        handshakes.admit(&mut second).await.unwrap();
        let mut read = [0; 5];
        for part in read.chunks_mut(2) {
            second.read_exact(part).await.unwrap();
        }
        assert_eq!(&read, b"hello");
    }
}
