use std::pin::Pin;
use std::task::{Context, Poll};

use environment::Network as _;
use futures::{FutureExt as _, StreamExt as _};
use tokio::io::{AsyncRead as _, AsyncWrite as _, ReadBuf};

use super::*;
use std::io;

const WRITER: HostId = HostId(1);
const READER: HostId = HostId(2);

/// A connection between two hosts, and the current time.
struct Wire {
    network: SimulatedNetwork,
    now: u64,
    out: Socket,
    into: Socket,
}

fn wire() -> Wire {
    wire_between(None)
}

fn wire_between(regions: Option<Regions>) -> Wire {
    let network = SimulatedNetwork::new(1, Trace::default());
    network.set_regions(regions);
    let (writer, reader) = (network.start(WRITER), network.start(READER));
    let mut incoming = reader.listen(READER.at(1)).now_or_never().unwrap().unwrap();
    let mut connecting = writer.connect(&READER.at(1).to_string());
    network.advance(100_000);
    network.advance(200_000);
    let out = (&mut connecting).now_or_never().unwrap().unwrap();
    let into = incoming.next().now_or_never().unwrap().unwrap().unwrap();
    Wire {
        network,
        now: 200_000,
        out,
        into,
    }
}

impl Wire {
    fn write(&mut self, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let mut cx = Context::from_waker(Waker::noop());
        Pin::new(&mut self.out).poll_write(&mut cx, bytes)
    }

    /// Reads the data that is available now.
    fn read(&mut self) -> Poll<io::Result<Vec<u8>>> {
        let mut cx = Context::from_waker(Waker::noop());
        let mut space = [0; 100];
        let mut buffer = ReadBuf::new(&mut space);
        let read = Pin::new(&mut self.into).poll_read(&mut cx, &mut buffer);
        read.map_ok(|()| buffer.filled().to_vec())
    }

    fn pass(&mut self, micros: u64) {
        let until = self.now + micros;
        while self.now < until {
            self.now += 100_000;
            self.network.advance(self.now);
        }
    }
}

#[test]
fn what_a_killed_process_has_sent_arrives_before_the_break() {
    for held_up in [false, true] {
        let mut wire = wire();
        assert!(matches!(wire.write(b"early"), Poll::Ready(Ok(5))));
        wire.pass(1_000_000);
        assert!(matches!(wire.write(b" late"), Poll::Ready(Ok(5))));
        wire.network.cut(WRITER, READER, held_up);
        wire.network.kill(WRITER, true);
        wire.pass(2_000_000);
        wire.network.cut(WRITER, READER, false);
        wire.pass(2_000_000);
        assert!(matches!(wire.read(), Poll::Ready(Ok(bytes)) if bytes == b"early late"));
        assert!(matches!(wire.read(), Poll::Ready(Err(_))));
    }
}

#[test]
fn one_host_at_a_time_is_far_away() {
    let mut wire = wire();
    let quality = Quality {
        least_micros: 2_000_000,
        ..Quality::default()
    };
    assert!(wire.network.set_far(READER, quality));
    assert!(!wire.network.set_far(WRITER, quality));
    assert!(matches!(wire.write(b"far"), Poll::Ready(Ok(3))));
    wire.pass(1_000_000);
    assert!(wire.read().is_pending());
    wire.pass(5_000_000);
    assert!(matches!(wire.read(), Poll::Ready(Ok(bytes)) if bytes == b"far"));
    wire.network.bring_near();
    assert!(matches!(wire.write(b"near"), Poll::Ready(Ok(4))));
    wire.pass(500_000);
    assert!(matches!(wire.read(), Poll::Ready(Ok(bytes)) if bytes == b"near"));
}

#[test]
fn between_regions_bytes_wait_for_the_rate_the_distance_and_the_end_of_a_stall() {
    let mut wire = wire_between(Some(Regions {
        round_trips: [150, 1, 1],
        bytes_per_second: 20,
    }));
    for stall in [0, 3_000_000] {
        while wire.network.stall(WRITER, stall) == 0 {}
        assert!(matches!(wire.write(b"three"), Poll::Ready(Ok(5))));
        wire.pass(stall + 300_000);
        assert!(wire.read().is_pending());
        wire.pass(100_000);
        assert!(matches!(wire.read(), Poll::Ready(Ok(bytes)) if bytes == b"three"));
    }
    assert_eq!(wire.network.crossed_bytes(), 10);
}

#[test]
fn a_dead_machine_says_nothing() {
    let mut wire = wire();
    wire.network.kill(WRITER, false);
    wire.pass(60_000_000);
    assert!(wire.read().is_pending());
}

#[test]
fn both_ends_learn_of_a_reset_after_what_has_arrived() {
    let mut wire = wire();
    assert!(matches!(wire.write(b"arrived"), Poll::Ready(Ok(7))));
    wire.pass(1_000_000);
    wire.network.cut(WRITER, READER, true);
    assert!(matches!(wire.write(b"perhaps"), Poll::Ready(Ok(7))));
    assert_eq!(wire.network.reset(WRITER, READER, 1.0), 1);
    wire.pass(1_000_000);
    wire.network.cut(WRITER, READER, false);
    wire.pass(10_000_000);
    assert!(matches!(wire.write(b"more"), Poll::Ready(Err(_))));
    let read = wire.read();
    assert!(
        matches!(&read, Poll::Ready(Ok(bytes)) if bytes.starts_with(b"arrived")),
        "{read:?}"
    );
    assert!(matches!(wire.read(), Poll::Ready(Err(_))));
}
