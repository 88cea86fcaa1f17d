//! The part of a round that rewrites files: first those of the log, and then those of the store.

use std::sync::Arc;
use std::time::Duration;

use storage::log::{Log, Reclaim};
use storage::state::{Sweep, SweepOutcome, SweepStep};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{Eraser, between};
use crate::erasure::{Hold, Reason, Round, patience};

/// The pause before a step is tried again is this fraction of the wait so far.
const RETRY_PART: u32 = 4;
const SHORTEST_RETRY: Duration = Duration::from_millis(10);
/// A restart repeats about so much of a sweep.
const SAVE_EVERY: Duration = Duration::from_secs(5);

/// A round at work.
struct Work<'a> {
    eraser: &'a Eraser,
    /// Identifies the round.
    begun: u64,
    /// Since when no step has made progress.
    stalled_since: Option<Instant>,
}

impl Eraser {
    /// Returns when the round has ended, or the schedule has dropped it.
    pub(super) async fn run_round(&self, round: Round, next_sweep: Sweep) {
        let mut work = Work {
            eraser: self,
            begun: round.begun,
            stalled_since: None,
        };
        let sweep = match round.sweep {
            Some(sweep) => Some(sweep),
            None => work.erase_log().await.map(|()| next_sweep),
        };
        if let Some(sweep) = sweep {
            work.sweep_store(sweep).await;
        }
        work.note_progress();
    }
}

impl Work<'_> {
    /// `None` once the round was dropped.
    fn go_on(&self) -> Option<()> {
        self.eraser.correct();
        let state = self.eraser.erasure().state.borrow();
        let round = state.schedule.round.as_ref();
        round.filter(|it| it.begun == self.begun).map(drop)
    }

    async fn erase_log(&mut self) -> Option<()> {
        let runtime = &self.eraser.runtime;
        or_wait_for_restart(runtime.step_log(Log::begin_erasure).await).await;
        loop {
            self.go_on()?;
            // A step may begin a segment. The log would fail without an inode for it.
            let has_inodes = self.eraser.space.room.lock().by_inodes.entries;
            if !has_inodes {
                self.stall(Some(Reason::NoRoom)).await;
                continue;
            }
            match or_wait_for_restart(runtime.step_log(Log::erase).await).await {
                Reclaim::Progress => self.note_progress(),
                Reclaim::NoRoom { .. } => self.stall(Some(Reason::NoRoom)).await,
                Reclaim::Done => return Some(()),
            }
        }
    }

    async fn sweep_store(&mut self, mut sweep: Sweep) -> Option<()> {
        let mut saved_at = Instant::now();
        let mut share = 0.0;
        loop {
            self.go_on()?;
            sweep.is_late = self.is_late();
            let step = or_wait_for_restart(self.step(sweep).await).await;
            sweep = step.sweep;
            let saves = saved_at.elapsed() >= SAVE_EVERY;
            if saves {
                saved_at = Instant::now();
            }
            self.eraser.erasure().state.send_if_modified(|state| {
                state.share = step.share;
                if let Some(round) = state.schedule.round.as_mut().filter(|_| saves) {
                    round.sweep = Some(sweep.without_user_data());
                }
                saves
            });
            match step.outcome {
                SweepOutcome::Progress => {
                    self.note_progress();
                    self.rest(step.bytes, [share, step.share]).await;
                }
                SweepOutcome::Waits => self.stall(None).await,
                SweepOutcome::NoRoom => self.stall(Some(Reason::NoRoom)).await,
                SweepOutcome::Unreadable => self.stall(Some(Reason::DamagedFile)).await,
                SweepOutcome::FilesInUse => self.stall(Some(Reason::Reader)).await,
                SweepOutcome::EndedWithHole => return self.finish(sweep, false),
                SweepOutcome::Ended => return self.finish(sweep, true),
            }
            share = step.share;
        }
    }

    fn is_late(&self) -> bool {
        let (limit, now) = (self.eraser.limit(), self.eraser.now());
        let state = self.eraser.erasure().state.borrow();
        state.schedule.time_left(limit, now).is_zero()
    }

    /// `None` if the store has failed.
    async fn step(&self, sweep: Sweep) -> Option<SweepStep> {
        let (answer, result) = oneshot::channel();
        let store = Arc::clone(&self.eraser.store);
        let order = move || store.sweep(sweep, Box::new(|step| drop(answer.send(step))));
        self.eraser.links.offload.run(order).await.ok()?;
        result.await.ok()
    }

    /// Spreads the work over time. A request or a jump of the clock ends the rest.
    async fn rest(&self, bytes: u64, shares: [f64; 2]) {
        let eraser = self.eraser;
        let begun = eraser.now();
        while self.go_on().is_some() {
            let now = eraser.now();
            let schedule = eraser.erasure().state.borrow().schedule.clone();
            let rest = schedule.rest(eraser.limit(), begun, bytes, shares);
            let left = rest.saturating_sub(between(now, begun));
            if left.is_zero() {
                return;
            }
            eraser.pause(left).await;
        }
    }

    fn note_progress(&mut self) {
        if self.stalled_since.take().is_some() {
            self.eraser.show(Vec::new(), false);
        }
    }

    /// Shows why a step has made no progress, and waits before the next one.
    async fn stall(&mut self, reason: Option<Reason>) {
        let waited = self
            .stalled_since
            .get_or_insert_with(Instant::now)
            .elapsed();
        if let Some(reason) = reason {
            let holds = self.eraser.describe(&[Hold::of_node(reason)], self.begun);
            self.eraser.show(holds, waited >= patience(reason));
        }
        let pause = (waited / RETRY_PART).max(SHORTEST_RETRY);
        self.eraser.pause(pause).await;
    }

    fn finish(&self, next_sweep: Sweep, is_complete: bool) -> Option<()> {
        self.go_on()?;
        let limit = self.eraser.limit();
        self.eraser.erasure().state.send_modify(|state| {
            let schedule = &mut state.schedule;
            if let Some(round) = schedule.round.as_mut().filter(|_| !is_complete) {
                round.reach = None;
            }
            schedule.next_sweep = next_sweep;
            schedule.finish(limit, rand::random());
        });
        Some(())
    }
}

/// Without an answer, the log or the store has failed. The node then ends this task, and restarts.
async fn or_wait_for_restart<T>(answer: Option<T>) -> T {
    match answer {
        Some(answer) => answer,
        None => std::future::pending().await,
    }
}
