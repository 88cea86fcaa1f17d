//! Gets a follower's voucher for consistent reads, so that the leader needs no round of ReadIndex.
//!
//! A voucher says that a follower has voted in no later term than its leader's. Two of three replicas
//! are a majority, so no other leader existed at that moment. That covers only reads that had arrived
//! by then. So the router asks anew for each request, and keeps no voucher.
//!
//! | this process has | the router asks | that takes |
//! |---|---|---|
//! | a follower | that follower | no message |
//! | only the leader | a near follower | one round trip, in frames that other requests share |
//! | no replica | nobody: the leader's round is as quick | |
//!
//! All of this only saves time. The leader judges each voucher, and starts a round for a read without
//! a valid one. So a follower that is slow, or refuses, only sends the reads to that round.

use std::time::Duration;

use locks::Mutex;
use model::{NodeId, Operation, Read, Response, ShardId, Voucher};
use rpc::{Answer, Outcome, Standing};
use tokio::time::Instant;

use super::DataNodes;
use crate::core::recent::Recent;

/// Up to so many replicas, the leader and a follower that vouches for a read are a majority.
pub(super) const MOST_FOR_VOUCHER: usize = 3;
/// After another process has given no voucher, the router does not ask it for this long.
const AVOID_FOR: Duration = Duration::from_secs(5);
/// A read spends at most this share of its time on the question.
const SHARE_OF_TIME: u32 = 4;

/// What the router remembers of its questions.
#[derive(Debug)]
pub(super) struct Vouchers {
    avoided_until: Mutex<Recent<NodeId, Instant>>,
    /// Only a mutant keeps vouchers.
    kept: Mutex<Recent<ShardId, Voucher>>,
}

impl Default for Vouchers {
    fn default() -> Self {
        Self {
            avoided_until: Mutex::new(Recent::new(4096)),
            kept: Mutex::new(Recent::new(4096)),
        }
    }
}

impl Vouchers {
    fn is_avoided(&self, node: NodeId, now: Instant) -> bool {
        self.avoided_until.lock().get(&node) > Some(now)
    }

    fn avoid(&self, node: NodeId, now: Instant) {
        self.avoided_until.lock().insert(node, now + AVOID_FOR);
    }
}

impl DataNodes {
    /// A voucher for reads that have arrived, and are about to go to the first of these replicas.
    pub(super) async fn voucher(
        &self,
        shard: ShardId,
        order: &[Standing],
        now: Instant,
        deadline: Instant,
    ) -> Option<Voucher> {
        if mutant!(VoucherReused)
            && let Some(kept) = self.vouchers.kept.lock().get(&shard)
        {
            return Some(kept);
        }
        // As for an eventual read, a node that needs no disk for its answer is soon taken for silent.
        let patience = self.timing.eventual_attempt_timeout / 2;
        let is_prompt =
            |node| !self.vouchers.is_avoided(node, now) && !self.pool.is_suspect(node, patience);
        let follower = choose(order, self.leaders.get(shard)?, is_prompt)?;
        let question = Operation::Read(Read::Voucher);
        let attempt = self
            .pool
            .submit(follower.node, self.envelope(shard), &question, deadline);
        let until = now + patience.min((deadline - now) / SHARE_OF_TIME);
        let Outcome::Answer(Answer {
            result: Ok(Response::Voucher(voucher)),
            ..
        }) = attempt.outcome_by(until).await
        else {
            self.vouchers.avoid(follower.node, now);
            return None;
        };
        if mutant!(VoucherReused) {
            self.vouchers.kept.lock().insert(shard, voucher);
        }
        Some(voucher)
    }
}

/// The follower to ask. One in this process answers at once, so it is always worth the question.
fn choose(
    order: &[Standing],
    leader: NodeId,
    is_prompt: impl Fn(NodeId) -> bool,
) -> Option<&Standing> {
    let (first, followers) = order.split_first()?;
    if first.node != leader || order.len() > MOST_FOR_VOUCHER {
        return None;
    }
    let local = followers.iter().find(|it| it.is_local);
    if local.is_some() || !first.is_local {
        return local;
    }
    followers
        .iter()
        .find(|it| !it.is_distant() && is_prompt(it.node))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use api::internal::PeerFrame;
    use api::internal::operation::Shortcut;
    use rpc::Envelope;
    use rpc::local::{Answers, Caller, LocalNode, LocalStream};

    use super::*;
    use crate::core::data_nodes::choice::Needs;
    use crate::core::data_nodes::first::First;
    use crate::core::data_nodes::mocked;

    /// Each voucher has a later term. Any other read gets the term of its voucher as its answer.
    #[derive(Clone, Default)]
    struct Node {
        term: Arc<AtomicU64>,
    }

    impl LocalNode for Node {
        fn operate(&self, _: Answers) -> Box<dyn LocalStream> {
            Box::new(self.clone())
        }

        fn raft(&self, _: PeerFrame) {}
    }

    impl LocalStream for Node {
        fn take(&self, envelope: Envelope, reads: &[Operation], _: u32, caller: &mut dyn Caller) {
            for read in reads {
                let response = match (read, envelope.shortcut) {
                    (Operation::Read(Read::Voucher), _) => Response::Voucher(Voucher {
                        replica: 2,
                        term: self.term.fetch_add(1, Ordering::SeqCst),
                        node: NodeId(2),
                        incarnation: 1,
                    }),
                    (_, Some(Shortcut::Voucher(voucher))) => Response::Collection(voucher.term),
                    _ => Response::Item(None),
                };
                caller.answer(Answer::new(Ok(response)));
            }
        }

        fn cancel(&self, _: Vec<u64>) {}
    }

    #[tokio::test(start_paused = true)]
    async fn the_reads_of_a_batch_share_a_voucher_and_later_ones_get_another() {
        let (shard, ids) = (ShardId::new(1, 0), [NodeId(1), NodeId(2)]);
        let (nodes, _offers) = mocked::connect(&ids, |_| Node::default()).await;
        nodes.leaders.remember(shard, ids[0]);
        let reads = vec![Operation::Read(Read::Prepared); 2];
        let deadline = Instant::now() + Duration::from_secs(1);
        for term in 0..2 {
            let firsts = nodes.try_first((shard, &ids), &reads, Needs::AllWrites, deadline);
            for first in firsts.await {
                assert!(matches!(first, First::Answered(Response::Collection(it)) if it == term));
            }
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("VoucherReused"),
            the_reads_of_a_batch_share_a_voucher_and_later_ones_get_another
        ));
    }

    #[test]
    fn a_follower_in_this_process_is_asked_or_else_a_prompt_one_for_a_leader_in_it() {
        // A node's id is its round trip in milliseconds. 0 and 1 are local, and 4 is not prompt.
        let standing = |id| Standing {
            node: NodeId(id),
            is_suspect: false,
            is_local: id <= 1,
            round_trip: Some(Duration::from_millis(id)),
            write_time: Duration::ZERO,
        };
        for (ids, leader, expected) in [
            (&[2, 3, 0][..], 2, Some(0)),
            (&[90, 3, 0], 90, Some(0)),
            (&[0, 2, 1], 0, Some(1)),
            (&[0, 4, 2], 0, Some(2)),
            (&[0, 4, 90], 0, None),
            (&[2, 3, 4], 2, None),
            (&[2, 3, 0], 3, None),
            (&[2, 0, 3, 4, 90], 2, None),
            (&[0], 0, None),
        ] {
            let order: Vec<_> = ids.iter().copied().map(standing).collect();
            let chosen = choose(&order, NodeId(leader), |it| it.0 != 4);
            assert_eq!(chosen.map(|it| it.node.0), expected, "{ids:?}");
        }
    }
}
