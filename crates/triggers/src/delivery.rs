//! Delivers the records of one shard to one function: at least once, and in order for each key.
//!
//! The hash of its key puts a record into one of `ParallelizationFactor` *lanes*. A lane works on
//! one batch at a time. It keeps a record until the function has accepted it, or until the driver
//! has reported it as dropped. The *safe position* lies before the oldest record of all lanes. A
//! driver that starts again from there may repeat records, but skips none.

mod lane;

use bytes::Bytes;

use crate::{Dropped, Outcome, Record, Settings, record};
use lane::{Lane, Rules};

/// A delivery that holds this much wants no more records. It is more than a full batch.
const MAX_HELD_BYTES: usize = 8 << 20;
/// A delivery reads two batches ahead for each lane, but at least this many records.
const MIN_READ_AHEAD: usize = 1000;

/// What the driver must do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Call the function, and then [`Delivery::answered`].
    Call(Call),
    /// Report the batch, and then call [`Delivery::reported`] or [`Delivery::report_failed`].
    Drop(Dropped),
}

/// A batch for the function.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call {
    /// The lane that waits for the outcome.
    pub lane: usize,
    /// At least one record.
    pub records: Vec<Record>,
}

impl Call {
    /// The body of the request.
    pub fn event(&self) -> Bytes {
        record::event(&self.records)
    }
}

/// The state of one shard of one trigger.
///
/// After each input, and at [`Self::wake_at`], the driver takes all actions from
/// [`Self::next_action`]. If it obeys [`Self::wants_records`], this holds at most 8 MiB and a page.
#[derive(Debug)]
pub struct Delivery {
    rules: Rules,
    lanes: Vec<Lane>,
    read_to: u64,
    is_closed: bool,
}

impl Delivery {
    /// Begins after this position of the shard.
    pub fn new(settings: &Settings, shard: u32, after: u64) -> Self {
        let lanes = 0..settings.parallelization.max(1);
        Self {
            rules: Rules::new(settings, shard),
            lanes: lanes.map(|_| Lane::default()).collect(),
            read_to: after,
            is_closed: false,
        }
    }

    /// Whether there is room for another page. A shard that is held up leaves its trigger's memory
    /// to the others.
    pub fn wants_records(&self) -> bool {
        let read_ahead = MIN_READ_AHEAD.max(2 * self.rules.batch_size * self.lanes.len());
        self.can_grow()
            && !self.lanes.iter().all(Lane::is_failing)
            && self.lanes.iter().map(Lane::len).sum::<usize>() < read_ahead
    }

    /// Takes the next page. It ends at `read_to`, which also covers records that filters removed.
    pub fn push(&mut self, records: Vec<Record>, read_to: u64, now: u64) {
        for record in records {
            self.read_to = self.read_to.max(record.position);
            let lane = record.key_hash % self.lanes.len() as u64;
            self.lanes[lane as usize].push(record, now);
        }
        self.read_to = self.read_to.max(read_to);
    }

    /// Ends the windows of the records that it holds.
    pub fn flush(&mut self) {
        self.rules.flushed_to = self.read_to;
    }

    /// Makes the batches that wait for a retry due at once.
    pub fn end_pauses(&mut self) {
        self.lanes.iter_mut().for_each(Lane::end_pause);
    }

    /// The shard has no further records.
    pub fn close(&mut self) {
        self.is_closed = true;
    }

    /// The next action that is due.
    pub fn next_action(&mut self, now: u64) -> Option<Action> {
        let can_grow = self.can_grow();
        let is_due = |it: &Lane| it.due(&self.rules, can_grow).is_some_and(|at| at <= now);
        let lane = self.lanes.iter().position(is_due)?;
        Some(self.lanes[lane].start(lane, &self.rules, now))
    }

    /// Takes the outcome of a lane's call. Returns what went wrong, if anything did.
    pub fn answered(&mut self, lane: usize, outcome: Outcome, now: u64) -> Option<String> {
        self.lanes
            .get_mut(lane)?
            .answered(outcome, &self.rules, now)
    }

    /// The lane's dropped batch was reported, so the safe position may pass it.
    pub fn reported(&mut self, lane: usize) {
        if let Some(lane) = self.lanes.get_mut(lane) {
            lane.reported();
        }
    }

    /// The destination did not take the report. The lane offers it again after a pause.
    pub fn report_failed(&mut self, lane: usize, now: u64) {
        if let Some(lane) = self.lanes.get_mut(lane) {
            lane.report_failed(now);
        }
    }

    /// When the next action is due without further input.
    pub fn wake_at(&self) -> Option<u64> {
        let (lanes, can_grow) = (self.lanes.iter(), self.can_grow());
        lanes.filter_map(|it| it.due(&self.rules, can_grow)).min()
    }

    /// All records up to this position were delivered, removed by filters, or reported as dropped.
    pub fn safe_position(&self) -> u64 {
        let before = self.oldest().map(|it| it.position.saturating_sub(1));
        before.min().unwrap_or(self.read_to)
    }

    /// The time of the oldest record that it holds.
    pub fn oldest_millis(&self) -> Option<u64> {
        self.oldest().map(|it| it.millis).min()
    }

    /// Whether it holds no record.
    pub fn is_idle(&self) -> bool {
        self.oldest().next().is_none()
    }

    /// Whether the whole shard is done, so that its children may begin.
    pub fn is_finished(&self) -> bool {
        self.is_closed && self.is_idle()
    }

    /// The size of the records that it holds.
    pub fn bytes(&self) -> usize {
        self.lanes.iter().map(Lane::bytes).sum()
    }

    /// Whether batches can still fill. Otherwise, waiting for their windows is useless.
    fn can_grow(&self) -> bool {
        !self.is_closed && self.bytes() < MAX_HELD_BYTES
    }

    fn oldest(&self) -> impl Iterator<Item = &Record> {
        self.lanes.iter().filter_map(|lane| lane.records().next())
    }
}

#[cfg(test)]
mod tests;
