//! The router's retry policy: decides what to do next for a request, as a pure state machine.
//!
//! A shard's leader can fail or change at any time, and a client should see only a delay. So the
//! router fails over to other replicas, and retries with exponential backoff until the deadline. If
//! a replica is silent, the router asks the next one but keeps the first attempt open: a *hedged
//! request*. Each write has an id, so the shard applies it at most once.
//!
//! For example, a write goes to the replicas A, B and C, with the default timeouts. All are near.
//! The former leader A is frozen, and B and C have not elected a new one yet:
//!
//! | time | what happens | the router then |
//! |---|---|---|
//! | 0 ms | the request begins | sends the write to A |
//! | 500 ms | A is still silent | also sends it to B |
//! | 501 ms | B answers `NO_LEADER` | sends it to C |
//! | 502 ms | C answers `NO_LEADER` | pauses for 10 ms, and begins again |
//!
//! Further pauses last 20, 40, 80, 160 and then always 200 ms. The first success from any replica
//! ends the request. If the deadline comes first, the client gets `OUTCOME_UNKNOWN`, because A may
//! have applied the write.
//!
//! # The rules
//!
//! [`Policy::step`] gets an [`Event`] and the time since the request began, and returns one
//! [`Step`]. It asks the replicas one after the other, in *rounds*. It follows the
//! [given order](super::choice), except that a leader which an answer names comes next.
//! After a round without success it evaluates all answers:
//!
//! | the replicas' answers | next step |
//! |---|---|
//! | any success | done |
//! | at least one `NO_LEADER` or lost answer | pause, then a new round: an election takes a second |
//! | `NO_QUORUM`, the others unreachable | return `NO_QUORUM` at once |
//! | all unreachable | retry until `unreachable_patience` has passed, then return `NO_QUORUM` |
//! | none, because some are silent | the same, but a consistent read retries [`SILENCE_FACTOR`] times as long |
//! | `SHARD_NOT_HOSTED`, the others unreachable | read the table's record again, it may be deleted. Then as for `NO_LEADER` |
//! | `TRANSACTION_CONFLICT` | pause, then ask the same replica again |
//! | behind (only for eventual reads) | ask the replica that has applied the most again. Now it answers in any case |
//! | the leader can't read the item | retry as for silent replicas, because it hands over to a sound one. Then return `CORRUPTION` |
//! | all damaged | return `CORRUPTION` |
//!
//! So an eventual read returns old data only if no replica that can answer has newer data.
//!
//! While a replica is [known to work](super::repeats) on an attempt, it gets no second one, and another
//! replica gets one only for a token. The request then lasts until its deadline, where a read fails
//! with `OVERLOADED`. An eventual read is never sent to a replica that owes its answer. Other
//! operations are, because a follower may have passed the first attempt to a former leader.
//!
//! A search may take seconds, while a replica builds its codes. So the router waits for it until the
//! deadline, and sends no second one to a replica that has not answered.
//!
//! An answer from the shard's log ends the request: a success, a failed condition, or the
//! cancellation reasons of a transaction. Shards remember such a refusal under the request id, so
//! it is final whatever happened to earlier attempts. `TRANSACTION_CONFLICT` is the exception: the
//! same write can succeed once the other transaction is decided. The router repeats it, with
//! growing pauses, until the deadline.
//!
//! `MOVED` ends the attempts at once, because the shard has split. The caller asks a child, and
//! passes on whether a write [may have been applied](is_in_doubt).
//!
//! If a write may have been applied, no other error ends it. The router continues until a
//! replica knows the outcome or the deadline passes.

use std::time::Duration;

use api::{Error, Reason};
use model::{Backoff, Consistency, NodeId, Operation, Refusal, Response};
use rpc::{Answer, NotSent, Outcome};

/// A consistent read waits this many times longer for silent replicas than for unreachable ones.
/// Followers forward it to their leader. So if the leader's disk hangs, all replicas are silent
/// until it has handed the shard over.
const SILENCE_FACTOR: u32 = 4;

/// The timeout of an attempt doubles at most this many times.
const MOST_TIMEOUT_DOUBLINGS: u32 = 6;

/// The detail of a `MOVED` that follows a write with an unknown outcome.
const IN_DOUBT: &str = "in_doubt";

/// Whether the parent may have applied the write before it answered with this `MOVED`.
pub(crate) fn is_in_doubt(moved: &Error) -> bool {
    moved.metadata.contains_key(IN_DOUBT)
}

/// What a request to a child knows about the split. The default is for all other requests.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct AfterSplit {
    /// The record does not list the child, so its nodes may still be starting it.
    pub(crate) is_unlisted: bool,
    /// An ancestor may have applied the write.
    pub(crate) is_in_doubt: bool,
}

/// Determines which replicas can execute an operation, and whether its outcome can be unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Kind {
    /// Changes data, and has a request id.
    Write,
    /// Only the leader can answer.
    ConsistentRead,
    /// Any replica can answer.
    EventualRead,
}

impl From<&Operation> for Kind {
    fn from(operation: &Operation) -> Self {
        match operation {
            Operation::Read(read) if read.consistency() != Consistency::Strong => {
                Self::EventualRead
            }
            operation if operation.is_write() => Self::Write,
            _ => Self::ConsistentRead,
        }
    }
}

/// The timeouts of a request.
#[derive(Debug, Clone)]
pub(crate) struct Limits {
    /// Relative to the beginning of the request.
    pub(crate) deadline: Duration,
    /// How long to wait for the first attempt before the router also asks another replica. Doubles.
    pub(crate) attempt_timeout: Duration,
    /// A write that is expected to be slow gets this long instead, or half of the time left.
    pub(crate) write_wait: Duration,
    /// The pauses between rounds.
    pub(crate) backoff: Backoff,
    /// How long to retry while no replica can be reached.
    pub(crate) unreachable_patience: Duration,
    /// A healthy replica may work on the request for seconds.
    pub(crate) may_take_long: bool,
    /// Background work with many bytes. Each repeat doubles the timeout. After the first timeout,
    /// the request lasts only while an attempt is open.
    pub(crate) is_bulk: bool,
}

/// An attempt that has not ended.
#[derive(Debug, Clone, Copy)]
pub(super) struct Owed {
    pub(super) node: NodeId,
    pub(super) waited: Duration,
    pub(super) timeout: Duration,
}

impl Limits {
    /// When to ask another replica as well, after an attempt that begins `now`.
    pub(super) fn next_attempt(&self, now: Duration, patience: Duration) -> Duration {
        let extended = self.write_wait.min(self.deadline.saturating_sub(now) / 2);
        self.deadline.min(now + patience.max(extended))
    }
}

/// The latest attempt on a replica, while it has no answer.
#[derive(Debug, Clone, Copy)]
struct OpenAttempt {
    /// When the router sent it, relative to the beginning of the request.
    asked_at: Duration,
    /// How long the router waits for it before it also asks another replica.
    timeout: Duration,
}

#[derive(Debug, Clone, Copy)]
struct Candidate {
    node: NodeId,
    /// The connection has ended, or the node has not answered anything lately.
    suspect: bool,
    distance: Duration,
    /// When it was last asked and with which timeout, unless it has answered since.
    owes_answer: Option<OpenAttempt>,
    /// It is known to work on that attempt.
    is_working: bool,
    verdict: Option<Verdict>,
}

/// Whether the request may be repeated while a replica works on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Token {
    Unasked,
    /// It lasts until an attempt times out or the round ends, because a refused one has caused little work.
    Held,
    Denied,
}

/// The state of a replica in the current round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    /// Asked, without an answer yet.
    Asked,
    /// Unreachable, or silent for too long.
    OutOfReach,
    NoLeader,
    NoQuorum,
    NotHosted,
    /// Its data is damaged, or that of its leader.
    Damaged,
    /// It is overloaded, or its disk is full.
    Overloaded,
    /// Too many operations wait for this node already: it may be overloaded or hang.
    NoRoom,
    /// It may have executed the operation.
    Unknown,
    /// The item has an intent of a transaction.
    Conflict,
    /// Its data is old. It has applied the shard's log up to this index.
    Behind(u64),
}

#[derive(Debug)]
pub(crate) enum Event {
    Begin,
    /// An attempt on this node has ended.
    Ended(NodeId, Outcome),
    /// The time of the last step's timer has come.
    TimeUp,
    /// Whether the budget has given a token.
    Token(bool),
    /// The table's record was read again and is unchanged.
    SameTable,
    /// The table's record was read again. Callers now get this error.
    TableGone(Error),
    /// The table's record was read again. The name now belongs to another table.
    TableReplaced,
}

/// What to do next. After each step the policy expects the next event.
#[derive(Debug, PartialEq)]
pub(crate) enum Step {
    /// Send to this node. If no attempt ends before this time, report [`Event::TimeUp`].
    Send(NodeId, Duration),
    /// The same, but the node must answer even if its data is old.
    SendEvenIfBehind(NodeId, Duration),
    /// Report [`Event::TimeUp`] at this time. Running attempts may end earlier.
    Wait(Duration),
    /// Ask the budget for a token, and report [`Event::Token`].
    TakeToken,
    /// Read the table's record again.
    ReadTable,
    /// Answer the caller.
    Finish(Result<Response, Error>),
    /// Start again with the table that now has the name.
    Restart,
}

/// The state of one request.
#[derive(Debug)]
pub(crate) struct Policy {
    kind: Kind,
    limits: Limits,
    candidates: Vec<Candidate>,
    /// The replica to ask next, unless it was already asked in this round.
    hint: Option<NodeId>,
    /// The node whose answer the timer is for.
    current: Option<NodeId>,
    /// A follower that is asked only because it is near. Its overload says nothing of the leader.
    detour: Option<NodeId>,
    /// Attempts that have not ended.
    outstanding: usize,
    /// An attempt has ended, and it may have been applied.
    maybe_applied: bool,
    /// Until this time, a node that lacks the shard may be starting it.
    starts_until: Duration,
    /// Whether the table's record was already read again.
    table_read: bool,
    /// Whether a replica was asked in this round to answer even if it is behind.
    takes_old: bool,
    /// Number of attempts that timed out. Each full round of them doubles the timeout.
    silent: u32,
    /// Number of rounds that have ended without success. Each doubles the pause.
    rounds: u32,
    token: Token,
    /// When the last step's timer ends.
    wake_at: Duration,
    /// The last refusal, to be returned at the deadline.
    last: Option<Error>,
    /// The error of a running replica that has met damage.
    unreadable: Option<Box<Error>>,
}

impl Policy {
    /// A request to these replicas, most preferred first. The flag means that the replica seems to
    /// be unreachable.
    pub(crate) fn new(
        kind: Kind,
        limits: Limits,
        replicas: impl IntoIterator<Item = (NodeId, bool)>,
    ) -> Self {
        let candidate = |(node, suspect)| Candidate {
            node,
            suspect,
            distance: Duration::ZERO,
            owes_answer: None,
            is_working: false,
            verdict: None,
        };
        Self {
            kind,
            limits,
            candidates: replicas.into_iter().map(candidate).collect(),
            hint: None,
            current: None,
            detour: None,
            outstanding: 0,
            maybe_applied: false,
            starts_until: Duration::ZERO,
            table_read: false,
            takes_old: false,
            silent: 0,
            rounds: 0,
            token: Token::Unasked,
            wake_at: Duration::ZERO,
            last: None,
            unreadable: None,
        }
    }

    /// Must be called before the first step.
    pub(crate) fn continue_after(&mut self, split: AfterSplit) {
        if split.is_unlisted {
            self.starts_until = self.limits.unreachable_patience;
        }
        self.maybe_applied = split.is_in_doubt && !mutant!(MovedForgetsAttempt);
    }

    /// Must be called before the first step.
    pub(super) fn set_detour(&mut self, follower: Option<NodeId>) {
        self.detour = follower;
    }

    /// In the order of the replicas. Must be called before the first step.
    pub(super) fn set_distances(&mut self, distances: impl IntoIterator<Item = Duration>) {
        for (candidate, distance) in self.candidates.iter_mut().zip(distances) {
            candidate.distance = distance;
        }
    }

    /// Learns which replicas work on their attempts. Call it before each [`Event::TimeUp`].
    pub(super) fn observe(&mut self, now: Duration, mut is_working: impl FnMut(Owed) -> bool) {
        for it in &mut self.candidates {
            it.is_working = it.owes_answer.is_some_and(|attempt| {
                is_working(Owed {
                    node: it.node,
                    waited: now.saturating_sub(attempt.asked_at),
                    timeout: attempt.timeout,
                })
            });
        }
    }

    pub(super) fn is_bulk_read(&self) -> bool {
        self.limits.is_bulk && self.kind != Kind::Write
    }

    pub(super) fn is_worked_on(&self) -> bool {
        self.candidates.iter().any(|it| it.is_working)
    }

    /// Whether this node has a repeat that has cost a token, and whose timeout has not passed.
    pub(super) fn has_paid_for(&self, node: NodeId) -> bool {
        self.token == Token::Held && self.current == Some(node)
    }

    pub(crate) fn step(&mut self, now: Duration, event: Event) -> Step {
        match event {
            Event::Begin | Event::SameTable => {}
            Event::Ended(node, outcome) => {
                let was_current = self.current == Some(node);
                if let Some(finish) = self.ended(node, outcome) {
                    return finish;
                }
                if !was_current && self.token != Token::Denied && now < self.limits.deadline {
                    // Another attempt than the current one has failed, or one failed during a
                    // pause: continue waiting.
                    return Step::Wait(self.wake_at);
                }
            }
            Event::TimeUp => self.time_up(),
            Event::Token(true) => self.token = Token::Held,
            Event::Token(false) => {
                self.token = Token::Denied;
                return self.wait(now + self.limits.attempt_timeout / 2);
            }
            Event::TableGone(error) => return self.refuse(error),
            Event::TableReplaced if self.may_be_applied() => {
                return self.refuse(Error::new(
                    Reason::TableNotFound,
                    "the table was deleted meanwhile",
                ));
            }
            Event::TableReplaced => return Step::Restart,
        }
        if now >= self.limits.deadline {
            return self.deadline_passed();
        }
        self.next(now)
    }

    fn ended(&mut self, node: NodeId, outcome: Outcome) -> Option<Step> {
        if self.current == Some(node) {
            self.current = None;
        }
        self.outstanding = self.outstanding.saturating_sub(1);
        self.set_owes_answer(node, None);
        let verdict = match outcome {
            Outcome::NotSent(NotSent::Unreachable | NotSent::TooLate) => Verdict::OutOfReach,
            Outcome::NotSent(NotSent::Overloaded) => {
                self.last = Some(overloaded());
                Verdict::NoRoom
            }
            Outcome::Lost => {
                self.maybe_applied |= self.kind == Kind::Write;
                Verdict::Unknown
            }
            Outcome::Answer(Answer { leader, result, .. }) => {
                let (error, verdict) = match result {
                    Ok(Response::Refused(refusal)) => match self.verdict_on_refusal(refusal) {
                        Ok(verdict) => (refusal.into(), verdict),
                        Err(step) => return Some(step),
                    },
                    Ok(response) => return Some(Step::Finish(Ok(response))),
                    Err(error) => match self.verdict_on_error(&error) {
                        Some(verdict) => (error, verdict),
                        // Every other replica would give the same answer.
                        None => return Some(self.refuse(error)),
                    },
                };
                if leader.is_some() {
                    self.hint = leader;
                } else if verdict == Verdict::Conflict {
                    self.hint = Some(node);
                }
                self.last = Some(error);
                verdict
            }
        };
        self.set_verdict(node, verdict);
        let is_overloaded = matches!(verdict, Verdict::Overloaded | Verdict::NoRoom);
        if is_overloaded && self.gives_way(node) {
            let error = self.last.take().unwrap_or_else(overloaded);
            return Some(Step::Finish(Err(error)));
        }
        None
    }

    /// Whether to return `OVERLOADED` to the caller at once: no other replica can help, and there
    /// is no unknown outcome to find out.
    fn gives_way(&self, node: NodeId) -> bool {
        self.kind != Kind::EventualRead && self.detour != Some(node) && !self.may_be_applied()
    }

    /// What a shard's refusal says about the replica, or the step that ends the request.
    fn verdict_on_refusal(&mut self, refusal: Refusal) -> Result<Verdict, Step> {
        match refusal {
            Refusal::Behind { applied } if self.kind == Kind::EventualRead && !self.takes_old => {
                Ok(Verdict::Behind(applied))
            }
            Refusal::Behind { .. } => Ok(Verdict::NoLeader),
            Refusal::TransactionConflict(_) => Ok(Verdict::Conflict),
            Refusal::Ahead | Refusal::EntryFull => Ok(Verdict::Overloaded),
            Refusal::Sealed => Ok(Verdict::NotHosted),
            // The shard has refused the write, in this attempt or in an earlier one.
            Refusal::ConditionFailed(_) => Err(Step::Finish(Ok(Response::Refused(refusal)))),
            // No earlier attempt can have been applied, so the caller knows that the write did not
            // happen.
            Refusal::Expired if !self.may_be_applied() => {
                Err(Step::Finish(Ok(Response::Refused(refusal))))
            }
            // The write is older than the shard's request window. Repeating it can't help.
            Refusal::Expired => Err(self.refuse(refusal.into())),
        }
    }

    /// What a node's error says about the replica. `None`: the error is final.
    fn verdict_on_error(&mut self, error: &Error) -> Option<Verdict> {
        Some(match error.reason {
            Reason::NoLeader => Verdict::NoLeader,
            Reason::NoQuorum => Verdict::NoQuorum,
            Reason::ShardNotHosted if error.moved_at().is_some() => return None,
            Reason::ShardNotHosted | Reason::TableNotFound | Reason::TableNotReady => {
                Verdict::NotHosted
            }
            Reason::Overloaded | Reason::StorageFull => Verdict::Overloaded,
            Reason::Corruption => {
                if error.is_unreadable() {
                    self.unreadable = Some(Box::new(error.clone()));
                }
                Verdict::Damaged
            }
            Reason::OutcomeUnknown => {
                self.maybe_applied |= self.kind == Kind::Write;
                Verdict::Unknown
            }
            Reason::CoordinationUnavailable => Verdict::OutOfReach,
            Reason::TransactionConflict => Verdict::Conflict,
            Reason::InvalidRequest
            | Reason::IdempotencyMismatch
            | Reason::TableAlreadyExists
            | Reason::TooFewNodes
            | Reason::ConditionFailed
            | Reason::TransactionCancelled
            | Reason::Unauthenticated
            | Reason::PermissionDenied => return None,
        })
    }

    /// The timeout of the current attempt or the pause between rounds has ended.
    fn time_up(&mut self) {
        if let Some(node) = self.current.take() {
            // The attempt is still outstanding: a late answer counts.
            self.set_verdict(node, Verdict::OutOfReach);
            self.silent += 1;
            self.token = Token::Unasked;
        }
    }

    fn wait(&mut self, until: Duration) -> Step {
        self.wake_at = until.min(self.limits.deadline);
        Step::Wait(self.wake_at)
    }

    fn next(&mut self, now: Duration) -> Step {
        if self.token == Token::Denied {
            self.token = Token::Unasked;
        }
        if self.round_is_over() {
            if let Some(step) = self.judge(now) {
                return step;
            }
            self.rounds += 1;
            self.takes_old = false;
            self.token = Token::Unasked;
            let asks_once = self.limits.may_take_long || self.kind == Kind::EventualRead;
            for it in &mut self.candidates {
                let is_awaited = it.is_working || (asks_once && it.owes_answer.is_some());
                it.verdict = is_awaited.then_some(Verdict::Asked);
            }
            return self.wait(now + self.backoff());
        }
        if self.is_worked_on() && self.token != Token::Held {
            return Step::TakeToken;
        }
        let untried = |c: &&mut Candidate| c.verdict.is_none();
        let hinted = self.hint.take();
        let mut candidates = self.candidates.iter_mut().filter(untried);
        let first = candidates.next();
        let chosen = match (hinted, first) {
            (Some(hint), Some(first)) if first.node != hint => {
                Some(candidates.find(|c| c.node == hint).unwrap_or(first))
            }
            (_, first) => first,
        };
        let Some(candidate) = chosen else {
            return self.deadline_passed();
        };
        let node = candidate.node;
        let suspect = candidate.suspect;
        self.ask(now, node, suspect);
        Step::Send(node, self.wake_at)
    }

    /// Makes this node the current one and sets the timer for its answer.
    fn ask(&mut self, now: Duration, node: NodeId, suspect: bool) {
        self.set_verdict(node, Verdict::Asked);
        self.current = Some(node);
        self.outstanding += 1;
        let mut patience = self.patience();
        if suspect && self.kind == Kind::EventualRead {
            // It is only asked because the others could not answer. If it is reachable, it answers
            // quickly.
            patience /= 4;
        }
        if self.kind == Kind::EventualRead {
            // The limits include the distance of the first replica.
            let distance = |it: Option<&Candidate>| it.map_or(Duration::ZERO, |it| it.distance);
            let asked = self.candidates.iter().find(|it| it.node == node);
            patience += distance(asked).saturating_sub(distance(self.candidates.first()));
        }
        self.wake_at = self.limits.next_attempt(now, patience);
        let attempt = OpenAttempt {
            asked_at: now,
            timeout: self.wake_at.saturating_sub(now),
        };
        self.set_owes_answer(node, Some(attempt));
    }

    /// Whether an open attempt may still bring current data. A distant replica is silent for some
    /// round trips after one lost packet. Half of the request's time remains for old data.
    fn expects_answer(&self, now: Duration) -> bool {
        let is_recent = |it: OpenAttempt| now < it.asked_at + self.limits.unreachable_patience;
        let is_expected = |it: &Candidate| {
            let seems_alive = it.is_working || !(it.suspect || it.distance.is_zero());
            seems_alive && it.owes_answer.is_some_and(is_recent)
        };
        now < self.limits.deadline / 2
            && self.candidates.iter().any(is_expected)
            && !mutant!(OldDataTakenEarly)
    }

    /// The replica with the newest data among those that are behind.
    fn least_outdated(&self) -> Option<NodeId> {
        let behind = self.candidates.iter().filter_map(|c| match c.verdict {
            Some(Verdict::Behind(applied)) => Some((applied, c.node)),
            _ => None,
        });
        // Of equal replicas, the one that was asked first.
        behind
            .rev()
            .max_by_key(|&(applied, _)| applied)
            .map(|(_, node)| node)
    }

    /// Whether all replicas were asked, or one has answered for the shard. If a reachable replica
    /// has no quorum, the round does not wait for replicas that seem to be unreachable.
    fn round_is_over(&self) -> bool {
        let some = |verdict| self.candidates.iter().any(|c| c.verdict == Some(verdict));
        let no_quorum = some(Verdict::NoQuorum);
        let mut candidates = self.candidates.iter();
        some(Verdict::Conflict)
            || candidates.all(|c| c.verdict.is_some() || (no_quorum && c.suspect))
    }

    /// Evaluates the answers of a round. `None`: begin a new round.
    fn judge(&mut self, now: Duration) -> Option<Step> {
        let some = |verdict| self.candidates.iter().any(|c| c.verdict == Some(verdict));
        let all = |verdict| self.candidates.iter().all(|c| c.verdict == Some(verdict));
        if some(Verdict::Conflict) {
            return None;
        }
        // Nodes start a child within moments. ZooKeeper knows nothing of that, and may be slow.
        let is_starting = some(Verdict::NotHosted) && now < self.starts_until;
        if some(Verdict::NotHosted) && !self.table_read && !is_starting {
            self.table_read = true;
            return Some(Step::ReadTable);
        }
        // An overloaded replica may have newer data than those that are behind.
        if !some(Verdict::Overloaded)
            && let Some(node) = self.least_outdated()
        {
            if self.expects_answer(now) {
                return Some(self.wait(now + self.limits.attempt_timeout / 4));
            }
            self.takes_old = true;
            self.ask(now, node, false);
            return Some(Step::SendEvenIfBehind(node, self.wake_at));
        }
        if self.limits.is_bulk && self.outstanding == 0 && now >= self.limits.attempt_timeout {
            return Some(self.deadline_passed());
        }
        let is_working = self.is_worked_on() || (self.limits.may_take_long && self.outstanding > 0);
        if is_working || self.may_be_applied() || some(Verdict::NoLeader) || some(Verdict::Unknown)
        {
            return None;
        }
        if some(Verdict::NoQuorum) && !is_starting {
            return Some(self.give_up(Reason::NoQuorum));
        }
        if some(Verdict::NotHosted) {
            return None;
        }
        if some(Verdict::Overloaded) || some(Verdict::NoRoom) {
            return Some(self.give_up(Reason::Overloaded));
        }
        if let Some(error) = self.unreadable.as_ref().filter(|_| some(Verdict::Damaged)) {
            let may_hand_over = self.kind != Kind::EventualRead && self.candidates.len() > 1;
            let waits = (may_hand_over || !all(Verdict::Damaged))
                && now < self.limits.unreachable_patience * SILENCE_FACTOR;
            return (!waits).then(|| no_sound_copy(error));
        }
        if all(Verdict::Damaged) {
            return Some(self.give_up(Reason::Corruption));
        }
        let is_unanswered =
            self.kind == Kind::ConsistentRead && self.outstanding > 0 && !mutant!(SilenceIsAbsence);
        let factor = if is_unanswered { SILENCE_FACTOR } else { 1 };
        if now >= self.limits.unreachable_patience * factor {
            return Some(self.give_up(Reason::NoQuorum));
        }
        None
    }

    /// The error when nothing was applied: the last refusal if it has this reason, else a general
    /// one.
    fn give_up(&mut self, reason: Reason) -> Step {
        let error = match self.last.take() {
            Some(error) if error.reason == reason => error,
            _ => match reason {
                Reason::NoQuorum => {
                    Error::new(reason, "not enough replicas of the shard can be reached")
                }
                Reason::Corruption => Error::new(
                    reason,
                    "every replica of the shard has stopped because its data is damaged",
                ),
                _ => overloaded(),
            },
        };
        Step::Finish(Err(error))
    }

    /// Returns a final refusal, or `OUTCOME_UNKNOWN` if an earlier attempt may have been applied.
    fn refuse(&self, error: Error) -> Step {
        if self.may_be_applied() {
            // A child knows all that its parent has applied. The hash 0 stands for a recovered
            // shard, which may not.
            if error.moved_at().is_some_and(|at| at > 0) {
                return Step::Finish(Err(error.with(IN_DOUBT, true)));
            }
            return Step::Finish(Err(Error::outcome_unknown(format_args!(
                "an attempt was not answered, and a later one was refused ({error})"
            ))));
        }
        Step::Finish(Err(error))
    }

    fn deadline_passed(&mut self) -> Step {
        if self.may_be_applied() {
            return Step::Finish(Err(Error::outcome_unknown(
                "the deadline passed before a replica confirmed the write",
            )));
        }
        let error = match self.last.take() {
            _ if self.is_worked_on() => overloaded(),
            Some(error)
                if matches!(
                    error.reason,
                    Reason::NoLeader
                        | Reason::NoQuorum
                        | Reason::Overloaded
                        | Reason::StorageFull
                        | Reason::TransactionConflict
                ) =>
            {
                error
            }
            Some(error) if error.is_unreadable() => return no_sound_copy(&error),
            Some(_) => Error::new(
                Reason::NoQuorum,
                "no replica of the shard could answer before the deadline",
            ),
            None => Error::new(
                Reason::NoQuorum,
                "no replica of the shard was reached before the deadline",
            ),
        };
        Step::Finish(Err(error))
    }

    /// Whether an attempt may have been applied, or may still be.
    fn may_be_applied(&self) -> bool {
        let open = self.maybe_applied || self.outstanding > 0;
        self.kind == Kind::Write && open && !mutant!(RouterDenies)
    }

    fn set_verdict(&mut self, node: NodeId, verdict: Verdict) {
        if let Some(candidate) = self.candidates.iter_mut().find(|c| c.node == node) {
            candidate.verdict = Some(verdict);
        }
    }

    fn set_owes_answer(&mut self, node: NodeId, owes: Option<OpenAttempt>) {
        if let Some(candidate) = self.candidates.iter_mut().find(|c| c.node == node) {
            candidate.owes_answer = owes;
            candidate.is_working = false;
        }
    }

    fn patience(&self) -> Duration {
        // The timeout stays the same for a whole round: all replicas but the last may be paused.
        let replicas = (self.candidates.len() as u32).max(1);
        let doublings = if self.limits.is_bulk {
            self.silent
        } else {
            self.silent / replicas
        };
        let factor = 2u32.saturating_pow(doublings.min(MOST_TIMEOUT_DOUBLINGS));
        self.limits.attempt_timeout * factor
    }

    fn backoff(&self) -> Duration {
        self.limits.backoff.after(self.rounds.saturating_sub(1))
    }
}

fn no_sound_copy(error: &Error) -> Step {
    let message = format!(
        "{}; no sound replica answers: see `minidynamo status`",
        error.message
    );
    Step::Finish(Err(Error::new(Reason::Corruption, message)))
}

fn overloaded() -> Error {
    Error::new(
        Reason::Overloaded,
        "too many requests are in flight to the shard's data nodes: try again later",
    )
    .retry_after(Duration::from_millis(100))
}

#[cfg(test)]
#[path = "policy_tests.rs"]
mod tests;
