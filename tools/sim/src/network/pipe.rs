//! One direction of a connection.

use std::collections::VecDeque;
use std::task::Waker;

use bytes::{Buf as _, Bytes};

use super::{Event, HostId, RETRANSMISSION, Regions, State};

/// The maximum number of bytes in flight or waiting to be read. Beyond it, the writer waits.
pub(super) const WINDOW: usize = 1024 * 1024;

/// Between regions, a socket takes this much more than is on the wire.
const UNSENT: u64 = 128 * 1024;
/// Between regions, bytes arrive in parts of at most this size.
const PACKET: usize = 16 * 1024;

/// A host and the number of a process on it.
pub(super) type End = (HostId, u64);

#[allow(clippy::struct_excessive_bools)] // Each end has its own view of the connection.
pub(super) struct Pipe {
    pub(super) from: End,
    pub(super) to: End,
    /// The other direction.
    pub(super) back: u64,
    /// Packets in flight with their arrival times.
    under_way: VecDeque<(u64, Packet)>,
    arrived: VecDeque<Bytes>,
    /// The number of bytes in `under_way` and `arrived`.
    bytes: usize,
    /// The most that `bytes` may be.
    window: usize,
    /// Bytes per second, if that is limited.
    rate: Option<u64>,
    /// When the next packet can leave.
    pub(super) free_at: u64,
    /// The stream ends after the bytes in `arrived`.
    pub(super) ended: bool,
    /// The reader knows that the connection is broken. It gets an error after the bytes in
    /// `arrived`.
    pub(super) reader_broken: bool,
    /// The writer knows that the connection is broken.
    pub(super) writer_broken: bool,
    /// The writer's process has ended.
    pub(super) orphaned: bool,
    pub(super) reader: Option<Waker>,
    pub(super) writer: Option<Waker>,
}

enum Packet {
    Bytes(Bytes),
    End,
}

impl Pipe {
    pub(super) fn new(from: End, to: End, back: u64, regions: Option<Regions>) -> Self {
        let link = regions.and_then(|it| Some((it.delay(from.0, to.0)?, it.bytes_per_second)));
        let window = |(delay, rate): (u64, u64)| (UNSENT + delay * rate / 1_000_000) as usize;
        Self {
            window: link.map_or(WINDOW, window),
            rate: link.map(|(_, rate)| rate),
            free_at: 0,
            from,
            to,
            back,
            under_way: VecDeque::new(),
            arrived: VecDeque::new(),
            bytes: 0,
            ended: false,
            reader_broken: false,
            writer_broken: false,
            orphaned: false,
            reader: None,
            writer: None,
        }
    }

    pub(super) fn room(&self) -> usize {
        let room = self.window.saturating_sub(self.bytes);
        self.rate.map_or(room, |_| room.min(PACKET))
    }

    pub(super) fn has_arrived(&self) -> bool {
        !self.arrived.is_empty()
    }

    /// Takes up to `most` bytes that have arrived.
    pub(super) fn take(&mut self, most: usize, mut sink: impl FnMut(&[u8])) {
        let mut left = most;
        while left > 0 {
            let Some(first) = self.arrived.front_mut() else {
                return;
            };
            let taken = first.len().min(left);
            sink(&first[..taken]);
            first.advance(taken);
            left -= taken;
            self.bytes -= taken;
            if first.is_empty() {
                self.arrived.pop_front();
            }
        }
    }
}

impl State {
    pub(super) fn send(&mut self, number: u64, bytes: Bytes) {
        self.put(number, Packet::Bytes(bytes));
    }

    /// Sends the end of the stream, after all earlier data.
    pub(super) fn finish(&mut self, number: u64) {
        self.put(number, Packet::End);
    }

    fn put(&mut self, number: u64, packet: Packet) {
        let Some((from, to)) = self.pipes.get(&number).map(|pipe| (pipe.from.0, pipe.to.0)) else {
            return;
        };
        let arrival = self.arrival_between(from, to);
        let Some(pipe) = self.pipes.get_mut(&number) else {
            return;
        };
        pipe.free_at = pipe.free_at.max(self.now);
        if let Packet::Bytes(bytes) = &packet {
            pipe.bytes += bytes.len();
            if let Some(rate) = pipe.rate {
                pipe.free_at += bytes.len() as u64 * 1_000_000 / rate;
                *self.crossed.entry(to).or_default() += bytes.len() as u64;
            }
        }
        let behind = pipe.under_way.back().map_or(0, |(due, _)| *due);
        let due = (arrival + pipe.free_at - self.now).max(behind);
        pipe.under_way.push_back((due, packet));
        self.schedule(due, Event::Deliver(number));
    }

    /// A machine answers data for an unknown connection with a reset.
    pub(super) fn answer_with_reset(&mut self, peer: HostId, reads: u64) {
        if self.hosts.get(&peer).is_some_and(|host| host.powered) {
            let due = self.arrival();
            self.schedule(due, Event::Break(reads));
        }
    }

    /// Delivers what is due.
    pub(super) fn deliver(&mut self, number: u64, wakers: &mut Vec<Waker>) {
        let Some(pipe) = self.pipes.get(&number) else {
            return;
        };
        let (from, to) = (pipe.from, pipe.to);
        if !self.is_running(to.0, to.1) {
            self.pipes.remove(&number);
            return;
        }
        if self.is_cut(from.0, to.0) {
            self.count("packet stopped by a cut");
            let again = self.now + RETRANSMISSION + self.rng.around(RETRANSMISSION);
            return self.schedule(again, Event::Deliver(number));
        }
        let now = self.now;
        let Some(pipe) = self.pipes.get_mut(&number) else {
            return;
        };
        if pipe.reader_broken {
            // The reader's machine answers late data with a reset.
            pipe.under_way.clear();
            let back = pipe.back;
            return self.answer_with_reset(to.0, back);
        }
        while pipe.under_way.front().is_some_and(|(due, _)| *due <= now) {
            match pipe.under_way.pop_front() {
                Some((_, Packet::Bytes(bytes))) => {
                    self.trace.bytes(now, number, &bytes);
                    pipe.arrived.push_back(bytes);
                }
                Some((_, Packet::End)) => pipe.ended = true,
                None => {}
            }
        }
        wakers.extend(pipe.reader.take());
    }

    /// Tells the reader of a pipe that the connection is broken. Reads fail after the data that has
    /// arrived, and all writes fail. The peer learns of the reset separately.
    pub(super) fn broken(&mut self, number: u64, wakers: &mut Vec<Waker>) {
        let Some(pipe) = self.pipes.get_mut(&number) else {
            return;
        };
        if pipe.orphaned && !pipe.under_way.is_empty() {
            // The end must arrive after all data that was sent before it, even if that is delayed.
            let again = self.now + RETRANSMISSION;
            return self.schedule(again, Event::Break(number));
        }
        let back = pipe.back;
        let (from, to) = (pipe.from.0, pipe.to.0);
        if self.is_cut(from, to) {
            let again = self.now + RETRANSMISSION;
            return self.schedule(again, Event::Break(number));
        }
        let Some(pipe) = self.pipes.get_mut(&number) else {
            return;
        };
        pipe.reader_broken = true;
        // The data in flight will reach a machine that no longer knows the connection.
        for (_, packet) in std::mem::take(&mut pipe.under_way) {
            if let Packet::Bytes(bytes) = packet {
                pipe.bytes -= bytes.len();
            }
        }
        wakers.extend(pipe.reader.take());
        // The reader of this pipe is the writer of the opposite one.
        if let Some(pipe) = self.pipes.get_mut(&back) {
            pipe.writer_broken = true;
            wakers.extend(pipe.writer.take());
        }
    }
}
