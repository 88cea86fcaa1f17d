//! Executes the steps that the [policy](super::policy) chooses.

use std::future::Future;
use std::time::Duration;

use api::Error;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use model::limits::MAX_DATA_DEADLINE_MILLIS;
use model::{NodeId, Operation, Response, ShardId};
use tokio::time::{Instant, sleep_until};

use super::DataNodes;
use super::choice::Needs;
use super::first::{Begun, First, command_bytes};
use super::policy::{AfterSplit, Event, Kind, Limits, Owed, Policy, Step};
use rpc::{Answer, Attempt, Envelope, Outcome, Standing};

/// An attempt of bulk work gets so many times the usual timeout.
const BULK_FACTOR: u32 = 10;
/// Between regions, a write of this size counts as under way while its connection lasts.
const LARGE_WRITE_BYTES: usize = 4 << 10;
/// The budget can hardly pay for a write of this size, so that counts as under way only for this long.
const HUGE_WRITE: (usize, Duration) = (64 << 10, Duration::from_secs(3));
/// How long a page counts as on its way at most. Its node's disk may hang.
const PAGE_PATIENCE: Duration = Duration::from_secs(30);

/// Bulk work waits for an open attempt as long as data nodes allow.
pub(crate) fn bulk_deadline() -> Instant {
    Instant::now() + Duration::from_millis(MAX_DATA_DEADLINE_MILLIS)
}

#[derive(Debug)]
pub(crate) struct Request<'a> {
    pub(crate) shard: ShardId,
    pub(crate) replicas: &'a [NodeId],
    pub(crate) operation: Operation,
    pub(crate) needs: Needs,
    pub(crate) deadline: Instant,
    pub(crate) split: AfterSplit,
}

impl Request<'_> {
    pub(crate) fn kind(&self) -> Kind {
        Kind::from(&self.operation)
    }
}

/// The result of reading the table's record again.
#[derive(Debug)]
pub(crate) enum Reread {
    /// The table is unchanged.
    Same,
    /// The name now belongs to another table.
    Replaced,
    /// The table or the shard can't be used. Callers get this error.
    Gone(Error),
}

#[derive(Debug)]
pub(crate) enum End {
    Answer(Result<Response, Error>),
    /// The name now belongs to another table, and the request has certainly not changed the old
    /// one.
    Restart,
}

impl DataNodes {
    /// Executes a request. If the caller drops the future, the outcome of a write is unknown.
    /// Attempts that are still running are cancelled when the future is dropped or another node has
    /// answered.
    pub(crate) async fn run<F>(&self, request: Request<'_>, reread: impl Fn() -> F) -> End
    where
        F: Future<Output = Reread>,
    {
        self.resume(None, request, reread).await
    }

    /// The same for a request whose [first attempt](super::first) may have begun.
    pub(crate) async fn resume<F>(
        &self,
        mut begun: Option<Box<Begun>>,
        request: Request<'_>,
        reread: impl Fn() -> F,
    ) -> End
    where
        F: Future<Output = Reread>,
    {
        if begun.is_none() {
            let (shard, operations) = (request.shard, std::slice::from_ref(&request.operation));
            let first = self.try_first(
                (shard, request.replicas),
                operations,
                request.needs,
                request.deadline,
            );
            match first.await.pop() {
                Some(First::Answered(response)) => return End::Answer(Ok(response)),
                Some(First::Open(open)) => begun = open,
                None => {}
            }
        }
        Box::pin(self.run_within(self.timing.unreachable_patience, begun, request, reread)).await
    }

    /// The same with another [`Limits::unreachable_patience`].
    pub(crate) async fn run_within<F>(
        &self,
        unreachable_patience: Duration,
        begun: Option<Box<Begun>>,
        request: Request<'_>,
        reread: impl Fn() -> F,
    ) -> End
    where
        F: Future<Output = Reread>,
    {
        let adjust = |limits| Limits {
            unreachable_patience,
            ..limits
        };
        self.drive(adjust, begun, request, reread).await
    }

    /// Like [`Self::run`], for [bulk work](Limits::is_bulk).
    pub(crate) async fn run_bulk<F>(&self, request: Request<'_>, reread: impl Fn() -> F) -> End
    where
        F: Future<Output = Reread>,
    {
        let adjust = |limits: Limits| Limits {
            attempt_timeout: BULK_FACTOR * limits.attempt_timeout,
            is_bulk: true,
            ..limits
        };
        Box::pin(self.drive(adjust, None, request, reread)).await
    }

    /// Returns when the request has begun, its policy, and its first attempt if there is one.
    fn prepare(
        &self,
        adjust: impl FnOnce(Limits) -> Limits,
        begun: Option<Box<Begun>>,
        request: &Request<'_>,
    ) -> (Instant, Policy, Option<Attempt>) {
        let (start, order, bytes, first) = if let Some(begun) = begun {
            (begun.at, begun.order, begun.bytes, Some(begun.attempt))
        } else {
            let now = Instant::now();
            let order = self.in_order(
                (request.shard, request.replicas),
                &request.operation,
                request.needs,
                now,
            );
            (now, order, command_bytes(&request.operation), None)
        };
        let time = request.deadline.saturating_duration_since(start);
        let limits = adjust(self.limits(&order, (&request.operation, bytes), time));
        let replicas = order.iter().map(|it| (it.node, it.is_suspect));
        let mut policy = Policy::new(request.kind(), limits, replicas);
        policy.continue_after(request.split);
        policy.set_distances(order.iter().map(Standing::distance));
        if first.is_some() && request.kind() == Kind::ConsistentRead {
            policy.set_detour(self.end_detour(request.shard, &order));
        }
        (start, policy, first)
    }

    async fn drive<F>(
        &self,
        adjust: impl FnOnce(Limits) -> Limits,
        begun: Option<Box<Begun>>,
        request: Request<'_>,
        reread: impl Fn() -> F,
    ) -> End
    where
        F: Future<Output = Reread>,
    {
        let (start, mut policy, mut first) = self.prepare(adjust, begun, &request);
        let mut attempts = FuturesUnordered::new();
        let alarm = sleep_until(start);
        tokio::pin!(alarm);
        let mut event = Event::Begin;
        let (mut asked, mut is_arriving) = (None, false);
        loop {
            // The policy's first step asks the first replica, which is the attempt that has begun.
            let is_first = matches!(event, Event::Begin);
            let now = if is_first {
                Duration::ZERO
            } else {
                start.elapsed()
            };
            let is_paid = matches!(event, Event::Ended(node, _) if policy.has_paid_for(node));
            let step = policy.step(now, event);
            let even_if_behind = matches!(step, Step::SendEvenIfBehind(..));
            match step {
                Step::Finish(answer) => {
                    if is_paid && answer.is_ok() {
                        self.repeats.give_back(command_bytes(&request.operation));
                    }
                    return End::Answer(answer);
                }
                Step::TakeToken => {
                    event = Event::Token(!is_arriving && self.take_token(&request));
                    continue;
                }
                Step::Restart => return End::Restart,
                Step::ReadTable => {
                    event = match reread().await {
                        Reread::Same => Event::SameTable,
                        Reread::Replaced => Event::TableReplaced,
                        Reread::Gone(error) => Event::TableGone(error),
                    };
                    continue;
                }
                Step::Send(node, until) | Step::SendEvenIfBehind(node, until) => {
                    let submit = || self.submit(node, &request, even_if_behind);
                    match first.take().unwrap_or_else(submit) {
                        Attempt::Running(outcome) => {
                            asked = Some(node);
                            attempts.push(async move { (node, start + now, outcome.await) });
                            alarm.as_mut().reset(start + until);
                        }
                        Attempt::Ended(outcome) => {
                            self.learn(&request, (node, start + now), &outcome);
                            event = Event::Ended(node, outcome);
                            continue;
                        }
                    }
                }
                Step::Wait(until) => alarm.as_mut().reset(start + until),
            }
            event = tokio::select! {
                biased;
                Some((node, sent, outcome)) = attempts.next() => {
                    self.learn(&request, (node, sent), &outcome);
                    Event::Ended(node, outcome)
                }
                () = &mut alarm => {
                    is_arriving = self.observe(&mut policy, &request, start.elapsed());
                    if let Some(silent) = asked.take_if(|_| !policy.is_worked_on()) {
                        self.leaders.forget(request.shard, silent);
                    }
                    Event::TimeUp
                }
            };
        }
    }

    /// Tells the policy which replicas work. Returns whether a page of bulk work may be on its way
    /// between regions. It is too large for the budget, so it is not asked for again.
    fn observe(&self, policy: &mut Policy, request: &Request<'_>, now: Duration) -> bool {
        let is_far_page = policy.is_bulk_read() && self.spans_regions(request);
        let mut is_arriving = false;
        policy.observe(now, |it| {
            let sends = is_far_page && self.may_be_sending(request, it);
            is_arriving |= sends;
            sends || self.is_working(request.kind(), it) || self.is_under_way(request, it)
        });
        is_arriving
    }

    /// A node that has the page itself shows that by its bytes. A follower stays silent until it has
    /// got the whole page from its leader, so it counts while its connection lasts.
    fn may_be_sending(&self, request: &Request<'_>, owed: Owed) -> bool {
        let may_relay = request.kind() == Kind::ConsistentRead
            && self.leaders.get(request.shard) != Some(owed.node);
        let silence = if may_relay {
            Duration::MAX
        } else {
            owed.timeout / 2
        };
        owed.waited < PAGE_PATIENCE && !self.pool.is_suspect(owed.node, silence)
    }

    fn spans_regions(&self, request: &Request<'_>) -> bool {
        let mut replicas = self
            .pool
            .standings(request.replicas, Instant::now(), Duration::MAX);
        replicas.any(|it| it.is_distant())
    }

    fn is_working(&self, kind: Kind, owed: Owed) -> bool {
        let silence = self.repeats.longest_silence(kind, owed);
        !self.pool.is_suspect(owed.node, silence) && self.repeats.is_queued(kind, owed)
    }

    /// No success shows the queue of a link when a burst begins, or once it outlasts all deadlines.
    fn is_under_way(&self, request: &Request<'_>, owed: Owed) -> bool {
        let bytes = command_bytes(&request.operation);
        bytes >= LARGE_WRITE_BYTES
            && (bytes < HUGE_WRITE.0 || owed.waited < HUGE_WRITE.1)
            && !self.pool.is_suspect(owed.node, Duration::MAX)
            && self.spans_regions(request)
            && !mutant!(SlowWritesRepeated)
    }

    /// If reads have used up the budget, further requests should wait in the router.
    fn take_token(&self, request: &Request<'_>) -> bool {
        let is_taken = self.repeats.take(command_bytes(&request.operation));
        if !is_taken && request.kind() != Kind::Write {
            self.scheduler.note_delay();
        }
        is_taken
    }

    fn submit(&self, node: NodeId, request: &Request<'_>, even_if_behind: bool) -> Attempt {
        let mut operation = request.operation.clone();
        if even_if_behind && let Operation::Read(read) = &mut operation {
            read.accept_old_data();
        }
        let envelope = self.envelope(request.shard);
        self.pool
            .submit(node, envelope, &operation, request.deadline)
    }

    pub(super) fn envelope(&self, shard: ShardId) -> Envelope {
        Envelope {
            demand: self.scheduler.demand_for_nodes(),
            ..Envelope::to(shard)
        }
    }

    /// Updates what the router knows from the outcome of an attempt that was sent at this time.
    fn learn(&self, request: &Request<'_>, (node, sent): (NodeId, Instant), outcome: &Outcome) {
        if let Outcome::Answer(answer) = outcome {
            if answer.result.is_ok() {
                let place = (request.shard, request.replicas);
                return self.learn_from_response(place, &request.operation, (node, sent), answer);
            }
            // A replica that refuses may also be wrong about the leader, so its hint does not count.
            self.scheduler.hear_answer(answer.demand);
        }
        self.leaders.forget(request.shard, node);
    }

    pub(super) fn learn_from_response(
        &self,
        (shard, replicas): (ShardId, &[NodeId]),
        operation: &Operation,
        (node, sent): (NodeId, Instant),
        answer: &Answer,
    ) {
        self.scheduler.hear_answer(answer.demand);
        self.repeats.note_success(node, operation.into(), sent);
        if let Some(leader) = answer.leader.filter(|leader| replicas.contains(leader)) {
            self.leaders.remember(shard, leader);
        }
        if let Operation::Command(_) = operation {
            let now = Instant::now();
            self.written.add(shard, answer.index, now);
            self.pool.note_write(node, now - sent);
        }
    }
}

#[cfg(test)]
#[path = "run_tests.rs"]
mod tests;
