//! Executes the steps that the [policy](super::policy) chooses.

use std::future::Future;
use std::time::Duration;

use api::Error;
use api::internal;
use environment::Demand;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use model::{NodeId, Operation, Read, Response, ShardId};
use rand::seq::SliceRandom as _;
use tokio::time::{Instant, sleep_until};

use super::DataNodes;
use super::first::{Attempt, Begun, First, Order};
use super::policy::{AfterSplit, Event, Kind, Limits, Policy, Step};
use rpc::Outcome;

/// Pause between two rounds over a shard's replicas: initial and maximum.
const ROUND_BACKOFF: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(200));

#[derive(Debug)]
pub(crate) struct Request<'a> {
    pub(crate) shard: ShardId,
    pub(crate) replicas: &'a [NodeId],
    pub(crate) operation: Operation,
    pub(crate) deadline: Instant,
    pub(crate) split: AfterSplit,
}

impl Request<'_> {
    pub(crate) fn kind(&self) -> Kind {
        Kind::from(&self.operation)
    }
}

fn may_take_long(operation: &Operation) -> bool {
    matches!(operation, Operation::Read(Read::Search { .. }))
}

/// A search is not, because a further replica may have to build its codes for it.
fn is_quick_anywhere(operation: &Operation) -> bool {
    Kind::from(operation) == Kind::EventualRead && !may_take_long(operation)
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
            let first = self.try_first(shard, request.replicas, operations, request.deadline);
            match first.await.pop() {
                Some(First::Answered(response)) => return End::Answer(Ok(response)),
                Some(First::Open(open)) => begun = open,
                None => {}
            }
        }
        let start = begun.as_ref().map_or_else(Instant::now, |it| it.at);
        let limits = self.limits(&request, start);
        Box::pin(self.run_within(limits, begun, request, reread)).await
    }

    /// The same with other timeouts.
    pub(crate) async fn run_within<F>(
        &self,
        limits: Limits,
        begun: Option<Box<Begun>>,
        request: Request<'_>,
        reread: impl Fn() -> F,
    ) -> End
    where
        F: Future<Output = Reread>,
    {
        let (start, order, mut first) = if let Some(begun) = begun {
            (begun.at, begun.order, Some(begun.attempt))
        } else {
            let now = Instant::now();
            let order = self.in_order(request.shard, request.replicas, &request.operation, now);
            (now, order, None)
        };
        let replicas = order.iter().map(|it| (it.node, it.is_suspect));
        let mut policy = Policy::new(request.kind(), limits, replicas);
        policy.continue_after(request.split);
        let mut attempts = FuturesUnordered::new();
        let alarm = sleep_until(start);
        tokio::pin!(alarm);
        let mut event = Event::Begin;
        let mut asked = None;
        loop {
            // The policy's first step asks the first replica, which is the attempt that has begun.
            let is_first = matches!(event, Event::Begin);
            let now = if is_first {
                Duration::ZERO
            } else {
                start.elapsed()
            };
            let step = policy.step(now, event);
            let even_if_behind = matches!(step, Step::SendEvenIfBehind(..));
            match step {
                Step::Finish(answer) => return End::Answer(answer),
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
                            attempts.push(async move { (node, outcome.await) });
                            alarm.as_mut().reset(start + until);
                        }
                        Attempt::Ended(outcome) => {
                            self.learn(&request, node, &outcome);
                            event = Event::Ended(node, outcome);
                            continue;
                        }
                    }
                }
                Step::Wait(until) => alarm.as_mut().reset(start + until),
            }
            event = tokio::select! {
                biased;
                Some((node, outcome)) = attempts.next() => {
                    self.learn(&request, node, &outcome);
                    Event::Ended(node, outcome)
                }
                () = &mut alarm => {
                    if let Some(silent) = asked.take() {
                        self.leaders.forget(request.shard, silent);
                    }
                    Event::TimeUp
                }
            };
        }
    }

    pub(crate) fn limits(&self, request: &Request<'_>, begin: Instant) -> Limits {
        Limits {
            deadline: request.deadline.saturating_duration_since(begin),
            attempt_timeout: self.attempt_timeout(&request.operation),
            backoff: ROUND_BACKOFF,
            unreachable_patience: self.timing.unreachable_patience,
            may_take_long: may_take_long(&request.operation),
        }
    }

    pub(super) fn attempt_timeout(&self, operation: &Operation) -> Duration {
        if is_quick_anywhere(operation) {
            self.timing.eventual_attempt_timeout
        } else {
            self.timing.attempt_timeout
        }
    }

    /// The order in which to ask the replicas: the leader first if it is needed and known, then the
    /// others in random order. An eventual read begins with the replicas in this process, and among
    /// them with the leader, whose data is newest. Replicas that seem to be unreachable come last.
    pub(crate) fn in_order(
        &self,
        shard: ShardId,
        replicas: &[NodeId],
        operation: &Operation,
        now: Instant,
    ) -> Order {
        // If another replica can answer as well, a silent node moves to the end sooner.
        let patience = if is_quick_anywhere(operation) {
            self.timing.eventual_attempt_timeout / 2
        } else {
            self.timing.connections.patience
        };
        let mut order: Order = self.pool.standings(replicas, now, patience).collect();
        order.shuffle(&mut rand::rng());
        let leader = self.leaders.get(shard);
        let is_eventual = Kind::from(operation) == Kind::EventualRead;
        order.sort_by_key(|it| {
            let is_near = is_eventual && it.is_local;
            let leads = Some(it.node) == leader && (is_near || !is_eventual);
            (it.is_suspect, !is_near, !leads)
        });
        order
    }

    fn submit(&self, node: NodeId, request: &Request<'_>, even_if_behind: bool) -> Attempt {
        let mut operation = request.operation.clone();
        if even_if_behind && let Operation::Read(read) = &mut operation {
            read.accept_old_data();
        }
        let message = self.message(request.shard, &operation);
        self.pool.submit(node, message, request.deadline).into()
    }

    pub(super) fn message(&self, shard: ShardId, operation: &Operation) -> internal::Operation {
        internal::Operation {
            table: shard.table.0,
            shard: shard.number,
            demand: self.scheduler.demand_for_nodes().0,
            kind: Some(operation.into()),
            ..internal::Operation::default()
        }
    }

    /// Updates the remembered leader and the scheduler from an attempt's outcome.
    fn learn(&self, request: &Request<'_>, node: NodeId, outcome: &Outcome) {
        if let Outcome::Answer(answer) = outcome {
            if answer.result.is_ok() {
                let (shard, replicas) = (request.shard, request.replicas);
                return self.learn_from_response(shard, replicas, answer.leader, answer.demand);
            }
            // A replica that refuses may also be wrong about the leader, so its hint does not count.
            self.scheduler.hear_answer(answer.demand);
        }
        self.leaders.forget(request.shard, node);
    }

    pub(super) fn learn_from_response(
        &self,
        shard: ShardId,
        replicas: &[NodeId],
        leader: Option<NodeId>,
        demand: Demand,
    ) {
        self.scheduler.hear_answer(demand);
        if let Some(leader) = leader.filter(|leader| replicas.contains(leader)) {
            self.leaders.remember(shard, leader);
        }
    }
}
