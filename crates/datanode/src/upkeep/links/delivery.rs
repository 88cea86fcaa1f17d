//! Sends a command until its shard has applied it, but not again while a receiver works on it.
//!
//! Time can't tell a slow link from a leader that is cut off. So a *probe* follows a slow command for
//! an index: the same command without writes, which passes the same queues. If the probe gets an answer
//! and the command gets none, the command is stuck. A probe also finds the leader for a large repeat.
//!
//! A silent receiver looks like a busy one. So the shard's other replicas get probes too, which they
//! must not forward. A busy leader sees none of these, and a replica that applies one is the leader.
//!
//! Commands for the node's own shards need no probe, because their tasks end with the leadership.

use std::time::Duration;

use api::Reason;
use futures::future::select_all;
use model::{Backoff, Command, EncodedCommand, NodeId, Response, ShardId, Upkeep, limits};
use rpc::{Answer, Envelope};
use tokio::time::{Instant, sleep};

use super::{ATTEMPT, Links};

/// The longest time for which a node keeps a request. A dead connection ends it much earlier.
const LONGEST_ATTEMPT: Duration = Duration::from_millis(limits::MAX_DATA_DEADLINE_MILLIS);
/// The first and the longest pause before a command is sent again.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(500));
/// The time limits of consecutive probes.
const PROBE_TIMEOUTS: Backoff = Backoff::new(ATTEMPT, LONGEST_ATTEMPT);
/// The answers of two commands that are applied together arrive within this time.
const GRACE: Duration = Duration::from_millis(200);
/// The pause before each probe of another replica.
const SEARCH_PAUSE: Duration = Duration::from_secs(4);
/// A command of this size costs little more than a probe.
const SMALL_BYTES: usize = 1 << 10;

fn is_applied(answer: &Answer) -> bool {
    !matches!(answer.result, Ok(Response::Refused(_)) | Err(_))
}

/// Waits for an attempt, until a probe shows that it is stuck. A probe takes its own time limit.
async fn unless_stuck<F: Future<Output = Option<Answer>>>(
    attempt: impl Future<Output = Option<Answer>>,
    probe: impl Fn(Duration) -> F,
) -> Option<Answer> {
    let stuck = async {
        let mut timeouts = PROBE_TIMEOUTS;
        loop {
            sleep(ATTEMPT).await;
            let limit = timeouts.take();
            let begun = Instant::now();
            let answer = Box::pin(probe(limit)).await;
            let has_leader = answer.as_ref().is_some_and(|it| it.leader.is_some());
            let result = answer.map(|it| it.result.map_err(|error| error.reason));
            // A leader that hands its shard over refuses new commands, but commits those that it has.
            let hands_over = has_leader && matches!(result, Some(Err(Reason::NoLeader)));
            // A probe whose time ends in a queue is refused as if there were no leader.
            let is_busy = begun.elapsed() + GRACE >= limit
                || matches!(
                    result,
                    None | Some(Err(Reason::Overloaded | Reason::OutcomeUnknown))
                );
            if !is_busy && !hands_over {
                return sleep(GRACE).await;
            }
        }
    };
    tokio::select! {
        biased;
        answer = attempt => answer,
        () = stuck => None,
    }
}

/// Returns the first of the `others` that applies a probe.
async fn other_leader<F: Future<Output = Option<Answer>>>(
    others: &[NodeId],
    probe: impl Fn(NodeId, Duration) -> F,
) -> NodeId {
    if others.is_empty() {
        return std::future::pending().await;
    }
    sleep(SEARCH_PAUSE).await;
    let probe = &probe;
    let mut searches = Vec::new();
    for &node in others {
        searches.push(Box::pin(async move {
            let mut timeouts = PROBE_TIMEOUTS;
            while !probe(node, timeouts.take())
                .await
                .is_some_and(|it| is_applied(&it))
            {
                sleep(SEARCH_PAUSE).await;
            }
            node
        }));
    }
    let (leader, ..) = select_all(searches).await;
    // The receiver may have forwarded the command to that leader.
    sleep(GRACE).await;
    leader
}

impl Links {
    /// Asks `leader` first, and updates it. `None` if the shard was split, or is one of an index and
    /// not listed.
    pub(in crate::upkeep) async fn send(
        &self,
        shard: ShardId,
        upkeep: Upkeep,
        leader: &mut Option<NodeId>,
    ) -> Option<Response> {
        let encode = |it| EncodedCommand::from(Command::from(it));
        let probe = match upkeep {
            Upkeep::Index { source, .. } => Some(Upkeep::Index {
                source,
                writes: Vec::new(),
                last: 0,
            }),
            _ => None,
        };
        let command = encode(upkeep);
        let mut backoff = BACKOFF;
        let mut attempts = 0;
        loop {
            let own = || probe.is_none().then(|| vec![self.node]);
            let mut nodes = self.place(shard).or_else(own)?;
            let turn = attempts % nodes.len().max(1);
            let known = leader.take().or(probe.is_none().then_some(self.node));
            nodes.rotate_left(turn);
            nodes.sort_by_key(|&node| (Some(node) != known, self.pool.is_suspect(node, ATTEMPT)));
            let (&node, others) = nodes.split_first()?;
            let answer = match &probe {
                Some(probe) => {
                    let probe_other = |other, limit| {
                        let envelope = Envelope {
                            forwarded: true,
                            ..Envelope::to(shard)
                        };
                        self.submit(other, envelope, encode(probe.clone()), limit)
                    };
                    let probe = |limit| self.attempt(node, shard, encode(probe.clone()), limit);
                    let feed = Box::pin(self.feed(node, shard, &command, attempts > 0, probe));
                    tokio::select! {
                        biased;
                        answer = feed => answer,
                        found = other_leader(others, probe_other) => {
                            *leader = Some(found);
                            None
                        }
                    }
                }
                None => {
                    self.attempt(node, shard, command.clone(), LONGEST_ATTEMPT)
                        .await
                }
            };
            match answer {
                Some(answer) if is_applied(&answer) => {
                    *leader = answer.leader;
                    return answer.result.ok();
                }
                Some(Answer {
                    result: Err(error), ..
                }) if error.moved_at().is_some() => return None,
                _ => {}
            }
            sleep(backoff.take()).await;
            attempts += 1;
        }
    }

    /// One attempt of a command for an index, within the node's [limits](super::limits).
    async fn feed<F: Future<Output = Option<Answer>>>(
        &self,
        node: NodeId,
        shard: ShardId,
        command: &EncodedCommand,
        is_repeat: bool,
        probe: impl Fn(Duration) -> F,
    ) -> Option<Answer> {
        let bytes = command.bytes().len();
        let is_costly = is_repeat && bytes > SMALL_BYTES;
        if is_costly {
            let answer = unless_stuck(probe(LONGEST_ATTEMPT), &probe).await?;
            if !is_applied(&answer) {
                return Some(answer);
            }
            self.limits.take_repeat(shard.table, bytes).then_some(())?;
        }
        let attempt = self.attempt(node, shard, command.clone(), LONGEST_ATTEMPT);
        let answer = self
            .limits
            .in_window((node, shard.table), bytes, unless_stuck(attempt, &probe))
            .await?;
        if is_costly && is_applied(&answer) {
            self.limits.repeat_applied(shard.table, bytes);
        }
        Some(answer)
    }
}

#[cfg(test)]
mod tests {
    use api::Error;

    use super::*;

    fn answer(reason: Option<Reason>) -> Answer {
        let result = reason.map_or(Ok(Response::Applied { version: 0 }), |it| {
            Err(Error::new(it, ""))
        });
        Answer {
            leader: None,
            result,
            demand: environment::Demand::default(),
            index: 0,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn another_replica_is_taken_for_the_leader_only_once_it_applies_a_probe() {
        for (elected_after, found_after) in [(1, 4), (30, 32)] {
            let begun = Instant::now();
            let probe = |node, limit| async move {
                if node == NodeId(1) {
                    sleep(limit).await;
                    return None;
                }
                let follows = begun.elapsed().as_secs() < elected_after;
                Some(answer(follows.then_some(Reason::NoLeader)))
            };
            assert_eq!(
                other_leader(&[NodeId(1), NodeId(2)], probe).await,
                NodeId(2)
            );
            assert_eq!(begun.elapsed().as_secs(), found_after);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_command_is_given_up_only_if_a_probe_overtakes_it_or_finds_no_leader() {
        for (probed, seconds) in [
            (None, 30),
            (Some(answer(Some(Reason::Overloaded))), 30),
            (Some(answer(Some(Reason::OutcomeUnknown))), 30),
            (Some(answer(Some(Reason::NoQuorum))), 2),
            (Some(answer(None)), 2),
        ] {
            let begun = Instant::now();
            let slow = async {
                sleep(Duration::from_secs(30)).await;
                Some(answer(None))
            };
            let answered = unless_stuck(slow, |_| std::future::ready(probed.clone())).await;
            assert_eq!(
                (begun.elapsed().as_secs(), answered.is_some()),
                (seconds, seconds == 30)
            );
        }
    }
}
