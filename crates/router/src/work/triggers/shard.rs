//! Delivers the records of one shard. [`Delivery`] decides, and this task reads and calls for it.

use std::collections::BTreeSet;
use std::time::Duration;

use ::triggers::{Action, Delivery, LastResult, Outcome};
use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use model::Backoff;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};

use super::budget::Held;
use super::reader::{self, PAGE_RECORDS, Page};
use super::run::{Run, ShardHealth};
use super::sender;
use crate::core::backoff::DEFAULT_BACKOFF;

/// Reads fail during each election. They count as an error after this time.
const READ_GRACE: Duration = Duration::from_secs(5);

/// The end of a read, or of a call or report in a lane.
enum Event<'a> {
    Read(Result<Page<'a>, String>),
    Answered(usize, Outcome),
    Reported(usize, Result<(), String>),
}

struct Shard<'a> {
    run: &'a Run,
    number: u32,
    hint: &'a Notify,
    delivery: Delivery,
    /// Work that was given up for a stop returns `None`.
    work: FuturesUnordered<BoxFuture<'a, Option<Event<'a>>>>,
    /// Counts the records of `delivery`.
    held: Held<'a>,
    read_to: u64,
    page_records: u32,
    /// Since when records may follow `read_to`.
    unread_millis: Option<u64>,
    /// `None` while a read is under way, and after the last one.
    next_read: Option<Instant>,
    /// The last page took long. The first one may too, because the stream may have a backlog.
    is_slow: bool,
    read_failures: Option<(Instant, Backoff)>,
    failing_lanes: BTreeSet<usize>,
    successors: Option<Vec<u32>>,
}

/// Returns the shards that follow, or `None` if the trigger has stopped first. No call is under way
/// then.
pub(super) async fn deliver(
    run: &Run,
    number: u32,
    (after, since_millis): (u64, u64),
    hint: &Notify,
) -> Option<Vec<u32>> {
    let mut shard = Shard {
        run,
        number,
        hint,
        delivery: Delivery::new(&run.trigger.settings, number, after),
        work: FuturesUnordered::new(),
        held: run.memory.take(0),
        read_to: after,
        page_records: PAGE_RECORDS,
        unread_millis: Some(since_millis),
        next_read: Some(Instant::now()),
        is_slow: true,
        read_failures: None,
        failing_lanes: BTreeSet::new(),
        successors: None,
    };
    let mut is_full = run.is_full.subscribe();
    let mut hurry = run.shared.steering.hurry.subscribe();
    while !run.stop.is_cancelled() && !shard.delivery.is_finished() {
        let now = run.admin().now_millis();
        // No batch can grow, so its window would only hold up the other shards.
        let room = shard.room();
        if *is_full.borrow_and_update() || room == 0 || *hurry.borrow() > 0 {
            shard.delivery.flush();
        }
        shard.start_calls(now);
        shard.start_read(room);
        shard.publish();
        let wait = shard
            .delivery
            .wake_at()
            .map(|at| at.saturating_sub(now).max(1));
        tokio::select! {
            biased;
            Some(event) = shard.work.next() => shard.handle(event),
            () = run.stop.cancelled() => {}
            () = hint.notified(), if shard.unread_millis.is_none() => {
                shard.unread_millis = Some(run.admin().now_millis());
            }
            () = sleep(Duration::from_millis(wait.unwrap_or(0))), if wait.is_some() => {}
            Ok(()) = is_full.changed(), if wait.is_some() => {}
            Ok(()) = hurry.changed() => {
                if *hurry.borrow() > 0 {
                    shard.delivery.end_pauses();
                }
            }
        }
    }
    while let Some(event) = shard.work.next().await {
        shard.handle(event);
    }
    shard.successors.filter(|_| shard.delivery.is_finished())
}

impl<'a> Shard<'a> {
    fn start_calls(&mut self, now: u64) {
        let (run, settings) = (self.run, &self.run.trigger.settings);
        while let Some(action) = self.delivery.next_action(now) {
            self.work.push(Box::pin(async move {
                Some(match action {
                    Action::Call(call) => {
                        let invoke = || {
                            let (name, event) = (settings.function_id(), || call.event());
                            sender::invoke(run, name, event, settings.partial_failures)
                        };
                        let mut outcome = invoke().await?;
                        if outcome.problem().is_none()
                            && run.shared.steering.repeats(&settings.function)
                        {
                            outcome = invoke().await.unwrap_or(outcome);
                        }
                        Event::Answered(call.lane, outcome)
                    }
                    Action::Drop(batch) => {
                        Event::Reported(batch.lane, sender::report(run, &batch).await?)
                    }
                })
            }));
        }
    }

    /// The most bytes of the next page. A shard without records must read, or nothing would wake it.
    fn room(&self) -> usize {
        let held = self.held.bytes();
        let room = self.run.memory.room_of_shard(held);
        room.max(usize::from(held == 0))
    }

    fn start_read(&mut self, room: usize) {
        if self.unread_millis.is_some()
            && room > 0
            && self.delivery.wants_records()
            && let Some(at) = self.next_read.take()
        {
            let (run, number, hint) = (self.run, self.number, self.hint);
            let range = (self.read_to, self.page_records, room);
            let is_slow = self.is_slow || self.read_failures.is_some();
            self.work
                .push(Box::pin(run.stop.run_until_cancelled(async move {
                    if at > Instant::now() {
                        sleep_until(at).await;
                    }
                    Event::Read(reader::read(run, number, range, hint, is_slow).await)
                })));
        }
    }

    fn handle(&mut self, event: Option<Event<'a>>) {
        let now = self.run.admin().now_millis();
        match event {
            None => {}
            Some(Event::Read(Ok(page))) => self.take(page, now),
            Some(Event::Read(Err(problem))) => {
                let (_, backoff) = self
                    .read_failures
                    .get_or_insert_with(|| (Instant::now(), DEFAULT_BACKOFF));
                self.next_read = Some(Instant::now() + backoff.take());
                if self.is_unreadable() {
                    self.run.note_error(&problem);
                }
            }
            Some(Event::Answered(lane, outcome)) => {
                let problem = self.delivery.answered(lane, outcome, now);
                let result = problem
                    .as_ref()
                    .map_or(LastResult::Ok, |_| LastResult::Failed);
                self.note_lane(lane, problem.as_deref());
                self.run.change(|it| it.state.last_result = result);
            }
            Some(Event::Reported(lane, result)) => {
                match result {
                    Ok(()) => self.delivery.reported(lane),
                    Err(_) => self.delivery.report_failed(lane, now),
                }
                self.note_lane(lane, result.err().as_deref());
            }
        }
        self.publish();
    }

    fn take(&mut self, page: Page<'_>, now: u64) {
        if let Some(gap) = &page.gap {
            self.run.note_gap(gap);
        }
        self.delivery.push(page.records, page.read_to, now);
        self.held.set(self.delivery.bytes());
        (self.page_records, self.is_slow) = (page.next_records.max(1), page.is_slow);
        (self.read_to, self.unread_millis) = (page.read_to, page.unread_millis);
        (self.successors, self.read_failures) = (page.successors, None);
        if self.successors.is_some() {
            self.delivery.close();
        } else {
            self.next_read = Some(Instant::now() + page.pause);
        }
    }

    fn note_lane(&mut self, lane: usize, problem: Option<&str>) {
        if let Some(problem) = problem {
            self.failing_lanes.insert(lane);
            self.run.note_error(problem);
            self.run.shared.steering.note_failure(self.run);
        } else {
            self.failing_lanes.remove(&lane);
        }
    }

    fn is_unreadable(&self) -> bool {
        self.read_failures
            .as_ref()
            .is_some_and(|(since, _)| since.elapsed() >= READ_GRACE)
    }

    fn publish(&mut self) {
        self.held.set(self.delivery.bytes());
        let health = ShardHealth {
            behind_millis: self.delivery.oldest_millis().or(self.unread_millis),
            is_failing: !self.failing_lanes.is_empty() || self.is_unreadable(),
        };
        let position = if mutant!(TriggerSavesAhead) {
            self.read_to
        } else {
            self.delivery.safe_position()
        };
        self.run.note_shard(self.number, position, health);
    }
}
