//! Ports that are already in use.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use environment::is_taken;

/// How long to wait for a process that was just killed. It keeps its ports and locks until all of
/// its threads have ended, which takes a moment on a busy machine.
pub(super) const ENDING: Duration = Duration::from_secs(5);
/// Interval between checks whether it has ended.
pub(super) const POLL: Duration = Duration::from_millis(20);
/// How long to wait for an answer from a process on this machine.
const ANSWER: Duration = Duration::from_secs(1);

/// An address that can't be listened on.
pub(super) struct Taken {
    pub(super) address: SocketAddr,
    /// Whether a running `minidynamo` answers at the admin port.
    pub(super) is_minidynamo: bool,
}

/// Returns the first address that is in use. If its user may be a process that is ending, waits for
/// the end first.
pub(super) fn taken(addresses: &[SocketAddr], admin_listen: SocketAddr) -> Option<Taken> {
    let begun = Instant::now();
    loop {
        let address = *addresses.iter().find(|address| is_taken(**address))?;
        let is_minidynamo = is_running(admin_listen);
        if is_minidynamo || answer(address).is_some() || begun.elapsed() > ENDING {
            return Some(Taken {
                address,
                is_minidynamo,
            });
        }
        std::thread::sleep(POLL);
    }
}

/// A port from this one on that is free at the moment, for advice.
pub(super) fn free_from(mut address: SocketAddr) -> u16 {
    let first = address.port();
    let is_free = |port: &u16| {
        address.set_port(*port);
        !is_taken(address)
    };
    (first..=u16::MAX).find(is_free).unwrap_or(0)
}

/// Whether a `minidynamo` process answers at this admin port.
fn is_running(admin: SocketAddr) -> bool {
    answer(admin).is_some_and(|answer| answer.contains(r#"{"live":true}"#))
}

/// The beginning of what a server on this machine answers to a health check.
fn answer(address: SocketAddr) -> Option<String> {
    let mut stream = TcpStream::connect_timeout(&address, ANSWER).ok()?;
    stream.set_read_timeout(Some(ANSWER)).ok()?;
    let request = b"GET /health/live HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    stream.write_all(request).ok()?;
    let mut answer = Vec::new();
    // What has arrived before an error counts.
    let _ = stream.take(4096).read_to_end(&mut answer);
    (!answer.is_empty()).then(|| String::from_utf8_lossy(&answer).into_owned())
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn the_end_of_a_process_is_waited_for() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        // Ends when it is asked whether it is a running `minidynamo`.
        let ending = std::thread::spawn(move || drop(listener.accept()));
        assert!(taken(&[address], address).is_none());
        ending.join().unwrap();
    }
}
