//! A queue of records that are delivered in order: its batches, retries and pauses.
//!
//! Records leave the queue only at its front. A batch is just a number of records there.

use std::collections::VecDeque;

use dynamodb::stream::sequence_number;
use model::limits::STREAM_MILLIS;

use super::{Action, Call};
use crate::error::excerpt;
use crate::record::MAX_BATCH_BYTES;
use crate::{Condition, Dropped, Failure, Outcome, Record, Settings};

const FIRST_PAUSE_MILLIS: u64 = 100;
const MAX_PAUSE_MILLIS: u64 = 60_000;

/// What the lanes of a shard share.
#[derive(Debug)]
pub(super) struct Rules {
    shard: u32,
    pub(super) batch_size: usize,
    window_millis: u64,
    /// Records up to this position wait for no window.
    pub(super) flushed_to: u64,
    max_age_millis: u64,
    max_retries: u32,
    bisect: bool,
}

impl Rules {
    pub(super) fn new(settings: &Settings, shard: u32) -> Self {
        let millis = |seconds| u64::from(seconds) * 1000;
        Self {
            shard,
            batch_size: settings.batch_size.max(1) as usize,
            window_millis: millis(settings.window_seconds),
            flushed_to: 0,
            max_age_millis: settings.max_age_seconds.map_or(u64::MAX, millis),
            max_retries: settings.max_retries.unwrap_or(u32::MAX),
            bisect: settings.bisect,
        }
    }
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum State {
    #[default]
    Ready,
    PausedUntil(u64),
    Calling,
    /// The driver reports this many records as dropped.
    Reporting(usize),
}

#[derive(Debug, Default)]
pub(super) struct Lane {
    /// The records, each with the time when it was read.
    queue: VecDeque<(Record, u64)>,
    bytes: usize,
    state: State,
    /// The length of the current batch, or 0.
    batch: usize,
    /// The lengths of the second halves of bisected batches. The last one is next.
    halves: Vec<usize>,
    /// How many calls have failed for the current batch, and how the last one did.
    calls: u32,
    failure: Option<Failure>,
    /// The last pause since a record left the queue, or 0.
    pause_millis: u64,
}

impl Lane {
    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }

    /// Whether it has paused since a record last left it.
    pub(super) fn is_failing(&self) -> bool {
        self.pause_millis > 0
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn records(&self) -> impl Iterator<Item = &Record> {
        self.queue.iter().map(|it| &it.0)
    }

    pub(super) fn push(&mut self, record: Record, now: u64) {
        self.bytes += record.bytes();
        self.queue.push_back((record, now));
    }

    /// When it can start its next action.
    pub(super) fn due(&self, rules: &Rules, can_grow: bool) -> Option<u64> {
        let (first, read_at) = self.queue.front()?;
        let is_full = self.len() >= rules.batch_size || self.bytes >= MAX_BATCH_BYTES;
        let has_window = rules.window_millis > 0 && first.position > rules.flushed_to;
        let waits = has_window && self.batch == 0 && can_grow && !is_full;
        match self.state {
            State::Calling | State::Reporting(_) => None,
            State::PausedUntil(at) => Some(at),
            State::Ready if waits => {
                // A long window must not make a record too old before its first call.
                let latest = first.millis.saturating_add(rules.max_age_millis / 2);
                Some(latest.min(read_at + rules.window_millis))
            }
            State::Ready => Some(0),
        }
    }

    /// Starts the action that is due. `lane` is its own number.
    pub(super) fn start(&mut self, lane: usize, rules: &Rules, now: u64) -> Action {
        if self.batch == 0 {
            let mut bytes = 0;
            let fitting = self.records().take(rules.batch_size).take_while(|it| {
                bytes += it.bytes();
                bytes <= MAX_BATCH_BYTES
            });
            self.batch = fitting.count().max(1);
        }
        let mut records: Vec<_> = self.records().take(self.batch).cloned().collect();
        // A record that the function rejects must not hold the lane up after the stream has lost it.
        let max_age = match self.calls {
            0 => rules.max_age_millis,
            _ => rules.max_age_millis.min(STREAM_MILLIS),
        };
        let is_old = |it: &&Record| now.saturating_sub(it.millis) > max_age;
        let old = records.iter().take_while(is_old).count();
        let condition = if self.calls > rules.max_retries {
            Condition::RetryAttemptsExhausted
        } else if old > 0 {
            records.truncate(old);
            Condition::RecordAgeExceeded
        } else {
            if mutant!(TriggerReordersRecords) && self.failure.is_some() {
                records.reverse();
            }
            self.state = State::Calling;
            return Action::Call(Call { lane, records });
        };
        self.state = State::Reporting(records.len());
        Action::Drop(Dropped {
            lane,
            shard: rules.shard,
            records,
            condition,
            calls: self.calls,
            failure: self.failure.clone(),
        })
    }

    pub(super) fn answered(&mut self, outcome: Outcome, rules: &Rules, now: u64) -> Option<String> {
        if self.state != State::Calling {
            return None;
        }
        self.state = State::Ready;
        let (mut accepted, failure) = match outcome {
            Outcome::Success => {
                self.release(self.batch);
                return None;
            }
            Outcome::NotReached(problem) => {
                self.pause(now);
                return Some(problem);
            }
            Outcome::Failed(failure) => (0, failure),
            Outcome::Partial(numbers) => self.judge_partial(&numbers, rules.shard),
        };
        if mutant!(TriggerSkipsRecord) && accepted + 1 < self.batch {
            accepted += 1;
        }
        let problem = failure.message.clone();
        self.failure = Some(failure);
        let bisects = rules.bisect && self.batch > 1;
        if accepted > 0 {
            // With bisecting, this is the cut.
            self.release(accepted);
        } else if bisects {
            self.halves.push(self.batch / 2);
            self.batch = self.batch.div_ceil(2);
        }
        if !bisects {
            // The rest is a new batch, with all its retries.
            self.calls = match accepted {
                0 => self.calls.saturating_add(1),
                _ => 0,
            };
            if self.calls <= rules.max_retries {
                self.pause(now);
            }
        }
        Some(problem)
    }

    pub(super) fn reported(&mut self) {
        if let State::Reporting(count) = self.state {
            self.state = State::Ready;
            self.release(count);
        }
    }

    pub(super) fn report_failed(&mut self, now: u64) {
        if let State::Reporting(_) = self.state {
            self.pause(now);
        }
    }

    pub(super) fn end_pause(&mut self) {
        if let State::PausedUntil(at) = &mut self.state {
            *at = 0;
        }
    }

    /// How many records precede the first failed one. An unknown number fails the whole batch.
    fn judge_partial(&self, failed: &[String], shard: u32) -> (usize, Failure) {
        let batch = self.records().take(self.batch);
        let sent: Vec<_> = batch
            .map(|it| sequence_number(shard, it.position))
            .collect();
        let unknown = failed.iter().find(|it| sent.binary_search(it).is_err());
        let (accepted, message) = if let Some(unknown) = unknown {
            let unknown = excerpt(unknown);
            (
                0,
                format!("the itemIdentifier \"{unknown}\" is no SequenceNumber of the batch"),
            )
        } else {
            let lowest = failed.iter().min().map_or("", String::as_str);
            let accepted = sent.partition_point(|it| it.as_str() < lowest);
            (
                accepted,
                format!("the function reported that record {lowest} failed"),
            )
        };
        let failure = Failure {
            status: Some(200),
            function_error: None,
            message,
        };
        (accepted, failure)
    }

    /// Removes the first records of the current batch.
    fn release(&mut self, count: usize) {
        let released = self.queue.drain(..count);
        self.bytes -= released.map(|it| it.0.bytes()).sum::<usize>();
        // An idle shard must not keep the room of its last burst.
        if self.queue.len() <= self.queue.capacity() / 4 {
            self.queue.shrink_to_fit();
        }
        self.pause_millis = 0;
        self.batch -= count;
        if self.batch == 0 {
            self.batch = self.halves.pop().unwrap_or(0);
            (self.calls, self.failure) = (0, None);
        }
    }

    fn pause(&mut self, now: u64) {
        self.pause_millis = (2 * self.pause_millis).clamp(FIRST_PAUSE_MILLIS, MAX_PAUSE_MILLIS);
        self.state = State::PausedUntil(now + self.pause_millis);
    }
}
