//! Executes the steps that the [policy](super::policy) chooses.

use std::future::Future;
use std::time::Duration;

use api::Error;
use api::internal;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use model::{NodeId, Operation, Read, Response, ShardId};
use rand::seq::SliceRandom as _;
use tokio::time::{Instant, sleep_until};

use super::DataNodes;
use super::policy::{AfterSplit, Event, Kind, Limits, Policy, Step};
use rpc::{Answer, NotSent, Outcome, Waiting};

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

    fn may_take_long(&self) -> bool {
        matches!(self.operation, Operation::Read(Read::Search { .. }))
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
        let limits = self.limits(&request, Instant::now());
        self.run_within(limits, request, reread).await
    }

    /// The same with other timeouts.
    pub(crate) async fn run_within<F>(
        &self,
        limits: Limits,
        request: Request<'_>,
        reread: impl Fn() -> F,
    ) -> End
    where
        F: Future<Output = Reread>,
    {
        let begin = Instant::now();
        let mut policy = Policy::new(request.kind(), limits, self.in_order(&request));
        policy.continue_after(request.split);
        let mut attempts = FuturesUnordered::new();
        let alarm = sleep_until(begin);
        tokio::pin!(alarm);
        let mut event = Event::Begin;
        let mut asked = None;
        loop {
            let step = policy.step(begin.elapsed(), event);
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
                    match self.submit(node, &request, even_if_behind) {
                        Ok(mut outcome) => {
                            // A node in this process may have answered already. That needs no timer.
                            if self.pool.is_local(node)
                                && let Some(outcome) = (&mut outcome).now_or_never()
                            {
                                self.learn(&request, node, &outcome);
                                event = Event::Ended(node, outcome);
                                continue;
                            }
                            asked = Some(node);
                            attempts.push(async move { (node, outcome.await) });
                            alarm.as_mut().reset(begin + until);
                        }
                        Err(reason) => {
                            self.learn(&request, node, &Outcome::NotSent(reason));
                            event = Event::Ended(node, Outcome::NotSent(reason));
                            continue;
                        }
                    }
                }
                Step::Wait(until) => alarm.as_mut().reset(begin + until),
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
            attempt_timeout: match request.kind() {
                // A further replica may have to build its codes for a search.
                Kind::EventualRead if !request.may_take_long() => {
                    self.timing.eventual_attempt_timeout
                }
                _ => self.timing.attempt_timeout,
            },
            backoff: ROUND_BACKOFF,
            unreachable_patience: self.timing.unreachable_patience,
            may_take_long: request.may_take_long(),
        }
    }

    /// The order in which to ask the replicas: the leader first if it is needed and known, then the
    /// others in random order. An eventual read begins with the replicas in this process, and among
    /// them with the leader, whose data is newest. Replicas that seem to be unreachable come last.
    pub(crate) fn in_order(&self, request: &Request<'_>) -> Vec<(NodeId, bool)> {
        let patience = match request.kind() {
            // Another replica can answer as well, so a silent node moves to the end sooner.
            Kind::EventualRead if !request.may_take_long() => {
                self.timing.eventual_attempt_timeout / 2
            }
            _ => self.timing.connections.patience,
        };
        let suspected = |&node: &NodeId| (node, self.pool.is_suspect(node, patience));
        let mut replicas: Vec<_> = request.replicas.iter().map(suspected).collect();
        replicas.shuffle(&mut rand::rng());
        let leader = self.leaders.get(request.shard);
        let is_eventual = request.kind() == Kind::EventualRead;
        replicas.sort_by_key(|&(node, suspect)| {
            let is_near = is_eventual && self.pool.is_local(node);
            let leads = Some(node) == leader && (is_near || !is_eventual);
            (suspect, !is_near, !leads)
        });
        replicas
    }

    fn submit(
        &self,
        node: NodeId,
        request: &Request<'_>,
        even_if_behind: bool,
    ) -> Result<Waiting, NotSent> {
        let mut operation = request.operation.clone();
        if even_if_behind && let Operation::Read(read) = &mut operation {
            read.accept_old_data();
        }
        let operation = internal::Operation {
            table: request.shard.table.0,
            shard: request.shard.number,
            demand: self.scheduler.demand_for_nodes().0,
            kind: Some(operation.into()),
            ..internal::Operation::default()
        };
        self.pool.submit(node, operation, request.deadline)
    }

    /// Updates the remembered leader and the scheduler from an attempt's outcome.
    fn learn(&self, request: &Request<'_>, node: NodeId, outcome: &Outcome) {
        if let Outcome::Answer(answer) = outcome {
            self.scheduler.hear_answer(answer.demand);
        }
        let leader = match outcome {
            Outcome::Answer(Answer { leader, result, .. }) => leader
                .filter(|leader| request.replicas.contains(leader))
                // A replica that refuses may also be wrong about the leader, so its hint does not
                // count.
                .filter(|_| result.is_ok()),
            Outcome::NotSent(_) | Outcome::Lost => None,
        };
        match (leader, outcome) {
            (Some(leader), _) => self.leaders.remember(request.shard, leader),
            (None, Outcome::Answer(Answer { result: Ok(_), .. })) => {}
            (None, _) => self.leaders.forget(request.shard, node),
        }
    }
}
