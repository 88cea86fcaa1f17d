use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures::{StreamExt as _, poll};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;

use super::connections::Connections;
use super::tcp::{Listener, first_of};
use super::*;

async fn listening() -> (Incoming, SocketAddr) {
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    let incoming = Tcp.listen(any).await.unwrap();
    let address = incoming.local_addr().unwrap();
    (incoming, address)
}

async fn connected() -> (Socket, TcpStream) {
    let (mut incoming, address) = listening().await;
    let peer = TcpStream::connect(address).await.unwrap();
    (incoming.next().await.unwrap().unwrap(), peer)
}

/// Sends an answer and closes the connection.
async fn answer(mut socket: Socket) {
    socket.write_all(b"answer").await.unwrap();
    socket.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_connection_that_ends_is_not_reset_by_what_nobody_has_read() {
    let (socket, mut peer) = connected().await;
    peer.write_all(b"too late").await.unwrap();
    let answering = tokio::spawn(answer(socket));
    let mut heard = String::new();
    peer.read_to_string(&mut heard).await.unwrap();
    assert_eq!(heard, "answer");
    peer.write_all(b"later yet").await.unwrap();
    assert!(!answering.is_finished(), "it waits for the peer's end");
    drop(peer);
    // Well before the time limit of the closing side.
    let limit = Duration::from_secs(1);
    tokio::time::timeout(limit, answering)
        .await
        .unwrap()
        .unwrap();
}

#[tokio::test]
async fn a_peer_that_does_not_end_a_connection_is_waited_for_a_while() {
    let (socket, peer) = connected().await;
    let begin = Instant::now();
    let limit = Duration::from_secs(20);
    tokio::time::timeout(limit, answer(socket)).await.unwrap();
    assert!(begin.elapsed() > Duration::from_secs(1));
    drop(peer);
}

/// Tries to connect when it is dropped, and records the result.
struct Knocks(SocketAddr, Arc<Mutex<Vec<io::Result<()>>>>);

impl Drop for Knocks {
    fn drop(&mut self) {
        let answer = std::net::TcpStream::connect(self.0);
        self.1.lock().unwrap().push(answer.map(drop));
    }
}

#[tokio::test]
async fn connections_that_stand_when_a_listener_stops_are_taken_first() {
    let (incoming, address) = listening().await;
    let (stop, stopped) = oneshot::channel::<()>();
    let answers = Arc::default();
    let knocks = Knocks(address, Arc::clone(&answers));
    let stopped = async move {
        let _ = stopped.await;
    };
    let mut incoming = incoming.until(stopped, knocks);
    assert!(poll!(incoming.next()).is_pending());
    let mut peers = Vec::new();
    for _ in 0..3 {
        // Connects without the runtime, which therefore has not seen these connections yet.
        peers.push(std::net::TcpStream::connect(address).unwrap());
    }
    drop(stop);
    let mut sockets = Vec::new();
    while let Some(socket) = incoming.next().await {
        sockets.push(socket.unwrap());
    }
    assert_eq!(sockets.len(), 3);
    assert!(poll!(incoming.next()).is_pending());
    drop(incoming);
    let [Err(refused)] = &answers.lock().unwrap()[..] else {
        panic!("somebody listens still");
    };
    assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
}

/// A listener whose process has no file descriptors left.
struct Exhausted;

impl Listen for Exhausted {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn poll_accept(&mut self, _: &mut Context<'_>) -> Poll<io::Result<Socket>> {
        Poll::Ready(Err(io::ErrorKind::OutOfMemory.into()))
    }
}

#[tokio::test]
async fn a_listener_that_only_fails_can_be_stopped() {
    let (stop, stopped) = oneshot::channel::<()>();
    let stopped = async move {
        let _ = stopped.await;
    };
    let mut incoming = Incoming::new(Exhausted).until(stopped, ());
    assert!(incoming.next().await.unwrap().is_err());
    drop(stop);
    let mut ends = false;
    for _ in 0..10 {
        ends |= incoming.next().await.is_none();
        tokio::task::yield_now().await;
    }
    assert!(ends);
}

/// The start of HTTP/2, and enough bytes for a request.
const REQUEST: [u8; 300] = [b'x'; 300];

/// Peers connected to a listener with a limit, and the listener's sockets.
struct Crowd {
    listener: Incoming,
    address: SocketAddr,
    sockets: Vec<Socket>,
    peers: Vec<TcpStream>,
}

impl Crowd {
    async fn new(most: usize) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let connections = Arc::new(Connections::new(Some(most)));
        let listener = Incoming::new(Listener::new(listener, connections));
        let address = listener.local_addr().unwrap();
        Self {
            listener,
            address,
            sockets: Vec::new(),
            peers: Vec::new(),
        }
    }

    async fn connect(&mut self) -> usize {
        self.peers
            .push(TcpStream::connect(self.address).await.unwrap());
        self.sockets
            .push(self.listener.next().await.unwrap().unwrap());
        self.peers.len() - 1
    }

    async fn request(&mut self, peer: usize) {
        self.peers[peer].write_all(&REQUEST).await.unwrap();
        let mut heard = REQUEST;
        self.sockets[peer].read_exact(&mut heard).await.unwrap();
    }

    /// Why a connection was closed, or `None` if it is open.
    fn end_of(&mut self, peer: usize) -> Option<String> {
        let read = self.sockets[peer].read_u8().now_or_never();
        read.map(|read| read.unwrap_err().to_string())
    }
}

#[tokio::test]
async fn a_new_connection_takes_the_place_of_the_least_useful_one() {
    let mut crowd = Crowd::new(3).await;
    let router = crowd.connect().await;
    crowd.request(router).await;
    let node = crowd.connect().await;
    crowd.request(node).await;
    let stranger = crowd.connect().await;
    assert_eq!(crowd.end_of(stranger), None);
    let next = crowd.connect().await;
    let end = crowd.end_of(stranger).unwrap();
    assert!(end.contains("too many"), "{end}");
    // Now all have sent a request, and the router has been silent for longest.
    crowd.request(next).await;
    crowd.request(node).await;
    crowd.connect().await;
    assert!(crowd.end_of(router).is_some());
    assert_eq!(crowd.end_of(node), None);
    assert_eq!(crowd.end_of(next), None);
}

#[tokio::test]
async fn new_connections_do_not_end_each_other_but_a_silent_crowd_displaces_only_a_few() {
    let (mut crowd, mut all) = (Crowd::new(32).await, Vec::new());
    for number in 0..40 {
        all.push(crowd.connect().await);
        if number < 32 {
            crowd.request(all[number]).await;
        }
    }
    let open = (0..40).filter(|it| crowd.end_of(all[*it]).is_none());
    assert!(open.eq((3..32).chain(37..40)));
}

#[tokio::test]
async fn a_connection_that_ends_makes_room() {
    let mut crowd = Crowd::new(2).await;
    let first = crowd.connect().await;
    crowd.request(first).await;
    for _ in 0..10 {
        crowd.connect().await;
        crowd.sockets.pop();
        crowd.peers.pop();
    }
    assert_eq!(crowd.end_of(first), None);
}

/// Waits until the connection is closed, in simulated time.
async fn end_within(socket: &mut Socket, limit: Duration) -> Option<String> {
    let read = tokio::time::timeout(limit, socket.read_u8()).await;
    read.ok().map(|read| read.unwrap_err().to_string())
}

#[tokio::test(start_paused = true)]
async fn a_connection_that_says_nothing_is_closed() {
    let hour = Duration::from_secs(3600);
    let (mut socket, mut peer) = connected().await;
    peer.write_all(b"PRI * HTT").await.unwrap();
    socket.read_exact(&mut [0; 9]).await.unwrap();
    let end = end_within(&mut socket, hour).await.unwrap();
    assert!(end.contains("no request"), "{end}");
    let (mut socket, mut peer) = connected().await;
    peer.write_all(&REQUEST).await.unwrap();
    socket.read_exact(&mut REQUEST.clone()).await.unwrap();
    assert_eq!(end_within(&mut socket, hour).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_connection_that_does_not_fetch_its_answers_is_closed() {
    let hour = Duration::from_secs(3600);
    let (mut socket, mut peer) = connected().await;
    peer.write_all(&REQUEST).await.unwrap();
    socket.read_exact(&mut REQUEST.clone()).await.unwrap();
    let connection = socket.connect_info();
    connection.answered.store(5000, Ordering::Relaxed);
    connection.fetched.store(5000, Ordering::Relaxed);
    assert_eq!(end_within(&mut socket, hour).await, None);
    connection.answered.store(5001, Ordering::Relaxed);
    let end = end_within(&mut socket, hour).await.unwrap();
    assert!(end.contains("fetch"), "{end}");
}

fn addresses(addresses: &[&str]) -> Vec<SocketAddr> {
    let addresses = addresses.iter();
    addresses.map(|address| address.parse().unwrap()).collect()
}

#[tokio::test(start_paused = true)]
async fn the_next_address_of_a_name_is_tried_while_one_is_silent() {
    let names = addresses(&["[::1]:1", "[::2]:1", "10.0.0.1:1", "10.0.0.2:1"]);
    let tried = Mutex::new(Vec::new());
    let begin = tokio::time::Instant::now();
    let connect = |address: SocketAddr| {
        tried.lock().unwrap().push(address.to_string());
        async move {
            match address.to_string().as_str() {
                "10.0.0.1:1" => Err(io::ErrorKind::ConnectionRefused.into()),
                "10.0.0.2:1" => Ok(address),
                _ => std::future::pending().await,
            }
        }
    };
    let connected = first_of(names, connect).await.unwrap();
    assert_eq!(connected.to_string(), "10.0.0.2:1");
    // If a whole kind of address fails, that costs one delay. A refused connection costs none.
    let order = ["[::1]:1", "10.0.0.1:1", "[::2]:1", "10.0.0.2:1"];
    assert_eq!(*tried.lock().unwrap(), order);
    assert_eq!(begin.elapsed(), Duration::from_millis(500));
}

#[tokio::test(start_paused = true)]
async fn a_name_whose_addresses_all_fail_is_an_error_at_once() {
    let begin = tokio::time::Instant::now();
    let refuse = |_| std::future::ready(Err::<(), _>(io::ErrorKind::ConnectionRefused.into()));
    let names = addresses(&["10.0.0.1:1", "10.0.0.2:1"]);
    let error = first_of(names, refuse).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
    let error = first_of(Vec::new(), refuse).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::NotFound);
    assert!(begin.elapsed().is_zero());
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_burst_of_connections_can_wait_to_be_accepted() {
    let allowed = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap_or_default();
    let incoming = Tcp.listen(([127, 0, 0, 1], 0).into()).await.unwrap();
    let address = incoming.local_addr().unwrap();
    // A connection that its client has closed keeps its place.
    for _ in 0..allowed.trim().parse().unwrap_or(128).min(500) {
        std::net::TcpStream::connect_timeout(&address, Duration::from_secs(20)).unwrap();
    }
}
