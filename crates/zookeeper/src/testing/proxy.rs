//! A TCP proxy between client and server that loses and delays data.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use locks::watch;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

/// Forwards TCP connections to a server and injects network faults. Stops on drop.
pub struct Proxy {
    port: u16,
    faults: Arc<watch::Sender<Faults>>,
    connections: Arc<AtomicUsize>,
    accepting: JoinHandle<()>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Faults {
    /// New connections are closed at once.
    refuses: bool,
    /// Data from the client is held back.
    holds_requests: bool,
    /// Data from the server is held back.
    holds_answers: bool,
    /// Data from the server waits this long, on new connections.
    delay: Duration,
    /// The number of cuts. Connections from before the last cut are closed.
    cuts: u64,
}

impl Proxy {
    /// Starts a proxy for a port of the loopback interface.
    pub async fn to(server: u16) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let faults = Arc::new(watch::Sender::new(Faults::default()));
        let connections = Arc::new(AtomicUsize::new(0));
        let accepting = accept(listener, server, faults.clone(), connections.clone());
        Self {
            port,
            faults,
            connections,
            accepting: tokio::spawn(accepting),
        }
    }

    /// The proxy's address, `127.0.0.1:port`, to use instead of the server's.
    pub fn hosts(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// How many connections clients have opened so far.
    pub fn connections(&self) -> usize {
        self.connections.load(Ordering::SeqCst)
    }

    /// Breaks all connections. Data held back is lost. Clients can reconnect at once.
    pub fn cut(&self) {
        self.faults.send_modify(|faults| faults.cuts += 1);
    }

    /// Breaks all connections and rejects new ones until [`Self::restore`].
    pub fn cut_off(&self) {
        self.faults.send_modify(|faults| {
            faults.refuses = true;
            faults.cuts += 1;
        });
    }

    /// Holds back data from clients until [`Self::restore`] or a cut.
    pub fn hold_requests(&self) {
        self.faults
            .send_modify(|faults| faults.holds_requests = true);
    }

    /// Holds back data from the server until [`Self::restore`] or a cut.
    pub fn hold_answers(&self) {
        self.faults
            .send_modify(|faults| faults.holds_answers = true);
    }

    /// Delays data from the server on all later connections.
    pub fn delay_answers(&self, delay: Duration) {
        self.faults.send_modify(|faults| faults.delay = delay);
    }

    /// Removes all faults. Data held back is delivered.
    pub fn restore(&self) {
        self.faults.send_modify(|faults| {
            *faults = Faults {
                cuts: faults.cuts,
                ..Faults::default()
            };
        });
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.accepting.abort();
        self.cut();
    }
}

async fn accept(
    listener: TcpListener,
    server: u16,
    faults: Arc<watch::Sender<Faults>>,
    connections: Arc<AtomicUsize>,
) {
    loop {
        let (client, _) = listener.accept().await.unwrap();
        connections.fetch_add(1, Ordering::SeqCst);
        let now = *faults.borrow();
        if now.refuses {
            continue;
        }
        let Ok(server) = TcpStream::connect(("127.0.0.1", server)).await else {
            continue;
        };
        let (from_client, to_client) = client.into_split();
        let (from_server, to_server) = server.into_split();
        let requests = pass(
            from_client,
            to_server,
            faults.subscribe(),
            now.cuts,
            Duration::ZERO,
            |f| f.holds_requests,
        );
        let answers = pass(
            from_server,
            to_client,
            faults.subscribe(),
            now.cuts,
            now.delay,
            |f| f.holds_answers,
        );
        // When one direction ends, the other one is closed too.
        tokio::spawn(async move {
            tokio::select! {
                () = requests => {}
                () = answers => {}
            }
        });
    }
}

async fn pass(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut faults: watch::Receiver<Faults>,
    born: u64,
    delay: Duration,
    held: fn(&Faults) -> bool,
) {
    let mut buffer = vec![0; 64 * 1024];
    let mut faults_of_cut = faults.clone();
    let cut = faults_of_cut.wait_for(|faults| faults.cuts != born);
    let passing = async {
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            if !delay.is_zero() {
                tokio::time::sleep(delay).await;
            }
            if faults.wait_for(|faults| !held(faults)).await.is_err() {
                return;
            }
            if to.write_all(&buffer[..length]).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        _ = cut => {}
        () = passing => {}
    }
}
