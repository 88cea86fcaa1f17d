//! Proxies before routers, which lose responses by closing the connection in their place.
//!
//! They recognise batches by the operation's name, which gRPC sends as plain text.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::io::{self, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// One in so many reads from a router is lost.
const LOSE_EVERY: u32 = 60;
/// The same for the read after a batch with several entries.
const LOSE_EVERY_AFTER_BATCH: u32 = 3;
const BATCH: &[u8] = b"BatchReplaceItem";
/// Each entry has it once.
const ENTRY: &[u8] = b"\"TableId\"";

pub(super) struct Lossy {
    pub(super) addresses: Vec<String>,
    state: Arc<State>,
    _listeners: JoinSet<()>,
}

struct State {
    dice: Mutex<StdRng>,
    /// The reads from the routers so far.
    reads: watch::Sender<u64>,
    /// The batches with several entries so far.
    batches: watch::Sender<u64>,
    /// A connection gets no response after such a batch.
    withholds: AtomicBool,
    /// The routers don't know batches.
    are_routers_old: AtomicBool,
}

impl Lossy {
    pub(super) async fn start(routers: &[String], seed: u64) -> Self {
        let state = Arc::new(State {
            dice: Mutex::new(StdRng::seed_from_u64(seed)),
            reads: watch::Sender::new(0),
            batches: watch::Sender::new(0),
            withholds: AtomicBool::new(false),
            are_routers_old: AtomicBool::new(false),
        });
        let mut addresses = Vec::new();
        let mut listeners = JoinSet::new();
        for router in routers {
            let router = router.trim_start_matches("http://").to_owned();
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            addresses.push(format!("http://{}", listener.local_addr().unwrap()));
            let state = Arc::clone(&state);
            listeners.spawn(async move {
                while let Ok((client, _)) = listener.accept().await {
                    tokio::spawn(forward(client, router.clone(), Arc::clone(&state)));
                }
            });
        }
        Self {
            addresses,
            state,
            _listeners: listeners,
        }
    }

    /// Waits for this many more reads from the routers.
    pub(super) async fn after(&self, reads: u64) {
        let mut seen = self.state.reads.subscribe();
        let goal = *seen.borrow() + reads;
        seen.wait_for(|it| *it >= goal).await.unwrap();
    }

    /// The batches with several entries so far.
    pub(super) fn batches(&self) -> u64 {
        *self.state.batches.borrow()
    }

    /// Waits until there are more of them than this.
    pub(super) async fn until_more_batches(&self, than: u64) {
        let mut seen = self.state.batches.subscribe();
        seen.wait_for(|it| *it > than).await.unwrap();
    }

    /// While this is on, a command waits in vain for the response to its batch.
    pub(super) fn withhold_after_batch(&self, withholds: bool) {
        self.state.withholds.store(withholds, Ordering::Relaxed);
    }

    /// For 0.7.0: makes the routers answer a batch as those of that release do.
    pub(super) fn make_routers_old(&self) {
        self.state.are_routers_old.store(true, Ordering::Relaxed);
    }
}

fn positions(bytes: &[u8], text: &[u8]) -> Vec<usize> {
    let windows = bytes.windows(text.len()).enumerate();
    let found = windows.filter(|(_, window)| *window == text);
    found.map(|(position, _)| position).collect()
}

async fn forward(mut client: TcpStream, router: String, state: Arc<State>) -> io::Result<()> {
    let mut router = TcpStream::connect(router).await?;
    client.set_nodelay(true)?;
    router.set_nodelay(true)?;
    let (mut from_client, mut to_client) = client.split();
    let (mut from_router, mut to_router) = router.split();
    let is_after_batch = AtomicBool::new(false);
    let requests = async {
        let mut buffer = vec![0; 64 << 10];
        loop {
            let length = from_client.read(&mut buffer).await?;
            if length == 0 {
                return Ok(());
            }
            let bytes = &mut buffer[..length];
            let names = positions(bytes, BATCH);
            let has_several = !names.is_empty() && positions(bytes, ENTRY).len() > names.len();
            if state.are_routers_old.load(Ordering::Relaxed) {
                for position in names {
                    bytes[position] = b'X';
                }
            }
            is_after_batch.fetch_or(has_several, Ordering::Relaxed);
            to_router.write_all(bytes).await?;
            state
                .batches
                .send_modify(|it| *it += u64::from(has_several));
        }
    };
    let responses = async {
        let mut buffer = vec![0; 64 << 10];
        loop {
            let length = from_router.read(&mut buffer).await?;
            let mut lose_every = LOSE_EVERY;
            if is_after_batch.swap(false, Ordering::Relaxed) {
                if state.withholds.load(Ordering::Relaxed) {
                    std::future::pending::<()>().await;
                }
                lose_every = LOSE_EVERY_AFTER_BATCH;
            }
            state.reads.send_modify(|it| *it += 1);
            if length == 0 || state.dice.lock().unwrap().random_ratio(1, lose_every) {
                return Ok(());
            }
            to_client.write_all(&buffer[..length]).await?;
        }
    };
    tokio::select! {
        ended = responses => ended,
        ended = requests => ended,
    }
}
