//! Proxies before routers, which lose responses by closing the connection in their place.

use std::sync::{Arc, Mutex};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::io::{self, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// One in so many reads from a router is lost.
const LOSE_EVERY: u32 = 60;

pub(super) struct Lossy {
    pub(super) addresses: Vec<String>,
    state: Arc<State>,
    _listeners: JoinSet<()>,
}

struct State {
    dice: Mutex<StdRng>,
    /// The reads from the routers so far.
    reads: watch::Sender<u64>,
}

impl Lossy {
    pub(super) async fn start(routers: &[String], seed: u64) -> Self {
        let state = Arc::new(State {
            dice: Mutex::new(StdRng::seed_from_u64(seed)),
            reads: watch::Sender::new(0),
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
}

async fn forward(mut client: TcpStream, router: String, state: Arc<State>) -> io::Result<()> {
    let mut router = TcpStream::connect(router).await?;
    client.set_nodelay(true)?;
    router.set_nodelay(true)?;
    let (mut from_client, mut to_client) = client.split();
    let (mut from_router, mut to_router) = router.split();
    let responses = async {
        let mut buffer = vec![0; 64 << 10];
        loop {
            let length = from_router.read(&mut buffer).await?;
            state.reads.send_modify(|it| *it += 1);
            if length == 0 || state.dice.lock().unwrap().random_ratio(1, LOSE_EVERY) {
                return Ok(());
            }
            to_client.write_all(&buffer[..length]).await?;
        }
    };
    tokio::select! {
        ended = responses => ended,
        ended = io::copy(&mut from_client, &mut to_router) => ended.map(drop),
    }
}
