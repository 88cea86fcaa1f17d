//! Records the events of a run as a digest. Two runs were identical if their digests are equal.
//!
//! The digest covers every packet that arrives, every operation and every fault. After
//! [`Trace::print`], the messages (faults, operations and others) are also printed to standard
//! error.

use std::collections::VecDeque;
use std::sync::Arc;

use locks::Mutex;

/// Clones share the same trace.
#[derive(Debug, Clone, Default)]
pub struct Trace {
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    digest: u64,
    events: u64,
    print: bool,
    /// The latest messages.
    last: VecDeque<(u64, String)>,
}

/// The number of latest messages to keep.
const LAST: usize = 12;

impl State {
    fn mix(&mut self, number: u64) {
        let mixed = (self.digest ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.digest = mixed ^ (mixed >> 29);
    }

    fn mix_bytes(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.mix(u64::from_le_bytes(word));
        }
        self.mix(bytes.len() as u64);
    }
}

impl Trace {
    /// Prints all further messages.
    pub fn print(&self) {
        self.state.lock().print = true;
    }

    /// Records bytes that have arrived at a host.
    pub fn bytes(&self, micros: u64, pipe: u64, bytes: &[u8]) {
        let mut state = self.state.lock();
        state.events += 1;
        state.mix(micros);
        state.mix(pipe);
        state.mix_bytes(bytes);
    }

    /// Records a message.
    pub fn say(&self, micros: u64, what: impl FnOnce() -> String) {
        let what = what();
        let mut state = self.state.lock();
        state.events += 1;
        state.mix(micros);
        state.mix_bytes(what.as_bytes());
        if state.print {
            #[allow(clippy::print_stderr)] // Requested on the command line.
            {
                eprintln!("{:>12.6} {what}", micros as f64 / 1e6);
            }
        }
        if state.last.len() == LAST {
            state.last.pop_front();
        }
        state.last.push_back((micros, what));
    }

    /// The latest messages, one per line.
    pub fn last(&self) -> String {
        let state = self.state.lock();
        let lines = state.last.iter().map(|(micros, what)| {
            let line: String = what.chars().take(100).collect();
            format!("{:>12.6} {line}", *micros as f64 / 1e6)
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    /// The digest, and the number of events in it.
    pub fn digest(&self) -> (u64, u64) {
        let state = self.state.lock();
        (state.digest, state.events)
    }
}
