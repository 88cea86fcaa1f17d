//! Quiescence: an idle group causes no messages and needs no ticks (cf. "quiescence" in
//! CockroachDB, "hibernation" in TiKV).
//!
//! When all followers are up to date, the leader tells them so once and stops its heartbeats. A
//! follower that agrees stops its election timer. From then on the caller monitors the other nodes.
//! It notices for all groups at once that a member's *process* has failed, [reports
//! it](Replica::leader_unheard) and [wakes](Replica::wake) the affected replicas.
//!
//! ```text
//!            idle, all up to date: Quiesce ─▶
//!   leader   ─────────────────────────────────▶ quiesced   a command, a read, a vote request, Wake, or wake():
//!                                                  │       heartbeats resume
//!   follower ─────────────────────────────────▶ quiesced   any message except an answer, or wake():
//!            has all entries, committed and applied        the election timer resumes
//! ```
//!
//! A quiesced replica counts no ticks. This does not affect safety, which doesn't depend on ticks.
//! It does not affect liveness either, because of these rules:
//!
//! | replica that might stay quiesced | why it wakes |
//! |---|---|
//! | a follower that did not get the message, or lacks entries | it answers [`Body::Wake`]; if that is lost, its election timer expires and its PreVote request wakes the others |
//! | followers of a leader whose process has failed | the caller notices, and the leader no longer counts as alive |
//! | followers of a leader that has stopped, left or stepped down while its process is alive | a request to any of them wakes it |
//! | a leader that is partitioned from the majority | it can't confirm reads or commit anything, and a request that tries wakes it |
//! | a leader that has left out an absent member | the caller wakes it when that member's process is heard. If the member reaches only a follower, that follower sends [`Body::Wake`] |
//!
//! # Caveats
//!
//! * A follower must not quiesce before it knows that the last entry is committed, because no later
//!   message would tell it.
//! * A member that was [left out](Replica::quiesce_without) is not told to quiesce. It misses the
//!   heartbeats, and so knows that its data may be old.
//! * A leader that has woken quiesces again only after each present follower has answered.
//! * A group without a majority never quiesces. A group that is replacing a member doesn't either.

use super::{Replica, State};
use crate::log::Point;
use crate::{Body, Index, ReplicaId, Term};

impl Replica {
    /// Whether it is quiesced. It then needs no [ticks](Replica::tick).
    pub fn is_quiesced(&self) -> bool {
        self.quiesced
    }

    /// For how many ticks this leader has received no request. `None` if it does not lead or is
    /// quiesced.
    pub fn idle_ticks(&self) -> Option<u64> {
        match &self.state {
            State::Leader(leader) if !self.quiesced => Some(self.time.now - leader.asked_at),
            _ => None,
        }
    }

    /// Quiesces the group, if nothing is in progress and every follower is up to date.
    pub fn quiesce(&mut self) {
        self.quiesce_without(&[]);
    }

    /// The same without followers whose processes are silent, if the others are a majority. The
    /// caller must [wake](Replica::wake) this leader when it hears one of these processes again.
    pub fn quiesce_without(&mut self, absent: &[ReplicaId]) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        let Point { index, term } = self.log.last();
        let (now, election_ticks) = (self.time.now, self.limits.election_ticks);
        let level = leader.followers.iter().all(|(id, follower)| {
            let is_active = follower.is_active(now, election_ticks);
            if absent.contains(id) {
                // The clock is about to stop, so the follower would count as active for ever.
                !is_active
            } else {
                is_active && !follower.owes_answer && follower.is_level(index)
            }
        });
        let members = self.configurations.latest();
        let level = level && members.is_quorum(|id| !absent.contains(&id));
        let changing = !members.is_stable();
        let busy =
            changing || leader.transfer.is_some() || leader.reads.are_waiting() || self.unsent;
        if self.stopped.is_some() || busy || !level || !self.has_all_applied() {
            return;
        }
        let present = leader.followers.keys().filter(|id| !absent.contains(id));
        for to in present.copied().collect::<Vec<_>>() {
            self.send(
                to,
                Body::Quiesce {
                    last_index: index,
                    last_term: term,
                    first_needed: self.first_needed,
                },
            );
        }
        self.trim();
        self.quiesced = true;
    }

    /// The caller reports that the leader's process has been silent for this many ticks, while this
    /// follower is quiesced. Once the follower wakes, they count like missing heartbeats.
    pub fn leader_unheard(&mut self, ticks: u32) {
        if self.quiesced {
            self.time.election_elapsed = self.time.election_elapsed.max(ticks);
        }
    }

    /// Ends quiescence: a leader resumes its heartbeats, a follower waits for them again.
    pub fn wake(&mut self) {
        if std::mem::take(&mut self.quiesced) {
            if let State::Leader(leader) = &mut self.state {
                for follower in leader.followers.values_mut() {
                    follower.owes_answer = !mutant!(QuiesceWithSilentNode);
                }
            }
            self.send_heartbeats();
        }
    }

    /// Records that the leader has received a request, and wakes it.
    pub(super) fn rouse(&mut self) {
        if let State::Leader(leader) = &mut self.state {
            leader.asked_at = self.time.now;
        }
        self.wake();
    }

    /// The leader is idle and asks this follower to quiesce.
    pub(super) fn on_rest(&mut self, from: ReplicaId, last_index: Index, last_term: Term) {
        // A heartbeat with later commits may have overtaken this message.
        let same =
            self.log.last() == Point::from((last_index, last_term)) && self.latest <= last_index;
        if same && self.has_all_applied() || mutant!(QuiesceWithoutLastCommit) {
            self.quiesced = true;
        } else {
            self.send(from, Body::Wake);
        }
    }

    /// Wakes a quiesced replica, if the message is a reason for that.
    pub(super) fn wake_for(&mut self, from: ReplicaId, body: &Body) {
        if !self.quiesced || !Self::is_woken_by(body) {
            return;
        }
        self.wake();
        // The candidate may not reach the leader. Without heartbeats, this follower would soon vote
        // against a leader that works.
        if matches!(body, Body::RequestPreVote { .. })
            && let Some(leader) = self.leader.filter(|&it| it != self.id && it != from)
            && !mutant!(LeaderUnwarned)
        {
            self.send(leader, Body::Wake);
        }
    }

    /// Whether a message wakes its receiver. Answers to earlier messages don't.
    fn is_woken_by(body: &Body) -> bool {
        match body {
            Body::Appended { .. }
            | Body::HeartbeatAck { .. }
            | Body::PreVote { .. }
            | Body::Vote { .. }
            | Body::Removed { .. } => false,
            Body::Append { .. }
            | Body::Heartbeat { .. }
            | Body::RequestPreVote { .. }
            | Body::RequestVote { .. }
            | Body::TimeoutNow
            | Body::Quiesce { .. }
            | Body::Wake => true,
        }
    }

    /// Whether all entries of the log are durable here, committed and applied.
    fn has_all_applied(&self) -> bool {
        let last = self.log.last().index;
        self.log.committed() == last && self.log.applied == last && self.log.persisted == last
    }
}
