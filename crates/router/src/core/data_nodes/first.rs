//! The first attempt of operations on one shard.
//!
//! Nearly all operations succeed at the first replica that is asked. So they go there together, and
//! wait under one timer. This module decides nothing else: an operation without a success
//! [resumes](DataNodes::resume) under its own [policy](super::policy), which takes this attempt for
//! its first one.

use std::time::Duration;

use api::internal::operation::Shortcut;
use model::{Consistency, NodeId, Operation, Response, ShardId};
use rpc::{Answer, Attempt, Envelope, Few, Outcome, Standing};
use tokio::time::Instant;

use super::DataNodes;
use super::choice::{Needs, Order};

/// What the first attempt has achieved for an operation.
pub(crate) enum First {
    Answered(Response),
    /// `None` if no attempt was made.
    Open(Option<Box<Begun>>),
}

/// A first attempt that has not succeeded, or not yet. Dropping it cancels the attempt.
pub(crate) struct Begun {
    pub(super) at: Instant,
    /// The attempt has gone to the first of these.
    pub(super) order: Order,
    /// The size of all commands that were sent together.
    pub(super) bytes: usize,
    pub(super) attempt: Attempt,
}

fn is_success(response: &Response) -> bool {
    !matches!(response, Response::Refused(_))
}

fn is_consistent_read(operation: &Operation) -> bool {
    matches!(operation, Operation::Read(read) if read.consistency() == Consistency::Strong)
}

pub(super) fn command_bytes(operation: &Operation) -> usize {
    match operation {
        Operation::Command(command) => command.bytes().len(),
        Operation::Read(_) => 0,
    }
}

impl DataNodes {
    /// Sends operations of the same [kind](super::policy::Kind) to the most preferred replica. Waits
    /// until all have succeeded, one has not, or a policy would ask the next replica.
    pub(crate) async fn try_first(
        &self,
        place @ (shard, _): (ShardId, &[NodeId]),
        operations: &[Operation],
        needs: Needs,
        deadline: Instant,
    ) -> Few<First> {
        let (at, Some(sample)) = (Instant::now(), operations.first()) else {
            return Few::new();
        };
        let mut order = self.in_order(place, sample, needs, at);
        let mut shortcut = self.shortcut(shard, &mut order, needs, at);
        let hopeful = order.first().filter(|it| !it.is_suspect && at < deadline);
        let Some(&Standing { node, .. }) = hopeful else {
            return operations.iter().map(|_| First::Open(None)).collect();
        };
        if shortcut.is_none() && is_consistent_read(sample) {
            let voucher = self.voucher(shard, &order, at, deadline).await;
            shortcut = voucher.map(Shortcut::from);
        }
        let envelope = Envelope {
            shortcut,
            ..self.envelope(shard)
        };
        let attempts = self.pool.submit_all(node, envelope, operations, deadline);
        let bytes = operations.iter().map(command_bytes).sum();
        let limits = self.limits(&order, (sample, bytes), deadline - at);
        let mut until = Some(at + limits.next_attempt(Duration::ZERO, limits.attempt_timeout));
        let mut firsts = Few::with_capacity(operations.len());
        for mut attempt in attempts {
            if let Some(until) = until {
                attempt.wait_until(until).await;
            }
            if let Attempt::Ended(Outcome::Answer(answer)) = &attempt
                && answer.result.as_ref().is_ok_and(is_success)
            {
                self.learn_from_response(place, sample, (node, at), answer);
            }
            firsts.push(match attempt {
                Attempt::Ended(Outcome::Answer(Answer {
                    result: Ok(response),
                    ..
                })) if is_success(&response) => First::Answered(response),
                _ if mutant!(FirstAttemptForgotten) => First::Open(None),
                attempt => {
                    until = None;
                    if let Some(Shortcut::IfApplied(_)) = shortcut {
                        self.ask_leader_directly(shard);
                    }
                    let order = order.clone();
                    First::Open(Some(Box::new(Begun {
                        at,
                        order,
                        bytes,
                        attempt,
                    })))
                }
            });
        }
        firsts
    }

    /// What lets a follower answer a read of this router's own writes. For a busy key, it also
    /// chooses the replica.
    fn shortcut(
        &self,
        shard: ShardId,
        order: &mut Order,
        needs: Needs,
        now: Instant,
    ) -> Option<Shortcut> {
        let has_distant = || order.iter().any(Standing::is_distant);
        match needs {
            Needs::AllWrites => None,
            Needs::OwnWrites if !has_distant() => None,
            Needs::OwnWrites => self.written.index(shard, now).map(Shortcut::AtLeast),
            Needs::OwnWritesOfBusyKey => {
                let index = self.written.index(shard, now)?;
                if self.spread(shard, order, now) {
                    return Some(Shortcut::IfApplied(index));
                }
                self.shortcut(shard, order, Needs::OwnWrites, now)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::sync::Arc;

    use api::internal::PeerFrame;
    use api::{Error, Reason};
    use locks::Mutex;
    use model::Command;
    use rpc::local::{Answers, Caller, LocalNode, LocalStream};

    use super::*;
    use crate::core::data_nodes::mocked;
    use crate::core::data_nodes::policy::AfterSplit;
    use crate::core::data_nodes::run::{End, Request, Reread};

    const NODE: NodeId = NodeId(1);

    /// The answers to give, with `None` for silence, and the number of operations in each frame.
    type Script = (VecDeque<Option<Result<Response, Error>>>, Vec<usize>);

    struct Node(Arc<Mutex<Script>>);

    impl LocalNode for Node {
        fn operate(&self, _: Answers) -> Box<dyn LocalStream> {
            Box::new(Self(Arc::clone(&self.0)))
        }

        fn raft(&self, _: PeerFrame) {}
    }

    impl LocalStream for Node {
        fn take(&self, _: Envelope, operations: &[Operation], _: u32, caller: &mut dyn Caller) {
            let (results, frames) = &mut *self.0.lock();
            frames.push(operations.len());
            for operation in operations {
                match results.pop_front().unwrap() {
                    Some(result) => caller.answer(Answer::new(result)),
                    None => assert!(caller.wait(operation).is_some()),
                }
            }
        }

        fn cancel(&self, _: Vec<u64>) {}
    }

    /// Sends three writes together, and lets the open ones resume. Returns their results, and the
    /// sizes of the frames.
    #[tokio::main(flavor = "current_thread", start_paused = true)]
    async fn write_three(
        answers: Vec<Option<Result<Response, Error>>>,
    ) -> (Vec<Result<Response, Reason>>, Vec<usize>) {
        let script = Arc::new(Mutex::new((answers.into(), Vec::new())));
        let (nodes, _offers) = mocked::connect(&[NODE], |_| Node(Arc::clone(&script))).await;
        let (shard, deadline) = (ShardId::new(1, 0), Instant::now() + Duration::from_secs(5));
        let write = |key: &'static str| {
            let key = model::Key::new(key.into()).unwrap();
            let write = model::Write::new(key, model::Action::Delete, model::Condition::Always);
            let request = model::RequestId {
                issued_millis: 1,
                client: 1,
                sequence: 1,
            };
            Operation::from(Command::Write { request, write })
        };
        let (writes, mut results) = (["a", "b", "c"].map(write), Vec::new());
        let firsts = nodes
            .try_first((shard, &[NODE]), &writes, Needs::AllWrites, deadline)
            .await;
        for (first, operation) in firsts.into_iter().zip(writes) {
            let request = Request {
                shard,
                replicas: &[NODE],
                operation,
                deadline,
                needs: Needs::AllWrites,
                split: AfterSplit::default(),
            };
            let end = match first {
                First::Answered(response) => End::Answer(Ok(response)),
                First::Open(begun) => nodes.resume(begun, request, async || Reread::Same).await,
            };
            let End::Answer(result) = end else {
                panic!("{end:?}")
            };
            results.push(result.map_err(|error| error.reason));
        }
        let frames = script.lock().1.clone();
        (results, frames)
    }

    fn applied(version: u64) -> Response {
        Response::Applied { version }
    }

    #[test]
    fn writes_share_a_frame_and_only_those_without_a_success_are_sent_again() {
        let no_leader = Error::new(Reason::NoLeader, "why");
        for second in [None, Some(Err(no_leader))] {
            let done = |version| Some(Ok(applied(version)));
            let (results, frames) = write_three(vec![done(1), second, done(3), done(2)]);
            assert_eq!(results, [1, 2, 3].map(|it| Ok(applied(it))));
            assert_eq!(frames, [3, 1]);
        }
    }

    #[test]
    fn a_write_that_continues_alone_remembers_that_it_may_have_been_applied() {
        let done = |version| Some(Ok(applied(version)));
        for first in [None, Some(Err(Error::outcome_unknown("why")))] {
            let refusal = Some(Err(Error::invalid("key", "why")));
            let (results, _) = write_three(vec![done(1), done(2), first, refusal]);
            assert_eq!(results[2], Err(Reason::OutcomeUnknown));
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn a_forgotten_attempt_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("FirstAttemptForgotten"),
            a_write_that_continues_alone_remembers_that_it_may_have_been_applied
        ));
    }
}
