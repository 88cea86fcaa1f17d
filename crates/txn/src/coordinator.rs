//! The coordinator of one `TransactPut`, as a pure state machine: [`Event`]s in, [`Effect`]s out.
//!
//! ```text
//!            Lost: a new id
//!            ┌───┐
//!            │   ▼        Confirmed             every vote is in                Written, or found
//!  Begin ──▶ Creating ─────────────▶ Preparing ─────────────────▶ Deciding(d) ────────────────▶ Applying(d)
//!               │                                                   │   ▲ │                         │ all have
//!    NotCreated │                                         EntryGone │   └─┘ WriteFailed             │ applied
//!               ▼                                                   ▼                               ▼
//!             Ended ◀────────────────────────────────────────────  ·  ◀──────────────────────── Removing
//!                       SessionLost, from everywhere                              Removed
//! ```
//!
//! | rule | enforced by |
//! |---|---|
//! | no prepare and no timestamp before the ledger entry is confirmed | `Creating` sends nothing to shards |
//! | no shard learns a decision before it is in the ledger | `Deciding` sends nothing to shards |
//! | committed only if every group has prepared | [`Effect::Write`] |
//! | success only when every group has applied the commit | the end of `Applying` |
//! | "cancelled" only once the ledger says so | from `Applying(Cancelled)` on |
//! | the entry is removed only when all groups have applied the decision | `Removing` |
//! | the coordinator attempts only one decision | `Deciding(d)` retries writing *d* until the outcome is known |
//!
//! After one group has refused, the others get a short time to report their reasons too
//! ([`Event::Hasten`]). Then the transaction is cancelled. Groups that have not voted by then are
//! told once they do. Otherwise a shard without a leader would keep the items of all other shards
//! locked.
//!
//! Participants are grouped by shard, and the state machine identifies a *group* by its number. A
//! group that was certainly never prepared needs no decision. So a shard without a majority does
//! not keep alive the entry of every transaction that failed because of it.
//!
//! # Caveats
//!
//! The state machine continues after its [`Effect::Answer`], until the last group has applied the
//! decision. If the session is lost, other routers take the transaction over.

use model::{CancellationReason, TransactionId};

use crate::Decision;

/// An input to the coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The transaction begins.
    Begin,
    /// The ledger entry was created.
    Confirmed,
    /// The response to the creation was lost, and the ledger does not contain the entry. The entry
    /// may still appear, so its id is abandoned and replaced by a new one.
    Lost {
        /// An id that was never used before.
        next: TransactionId,
    },
    /// The entry was certainly not created, or it will never have any effect.
    NotCreated,
    /// A group has placed its intents.
    Prepared {
        /// The number of the group.
        group: usize,
    },
    /// A group has refused.
    Rejected {
        /// The number of the group.
        group: usize,
        /// One element for each of its items.
        reasons: Vec<Option<CancellationReason>>,
    },
    /// A prepare has failed.
    PrepareFailed {
        /// The number of the group.
        group: usize,
        /// Whether the group certainly holds no intents and never will. Otherwise it may hold
        /// intents now or later.
        certain: bool,
    },
    /// The table of a group is certainly deleted.
    TableDeleted {
        /// The number of the group.
        group: usize,
    },
    /// The ledger now contains this coordinator's decision.
    Written,
    /// The ledger already contained a decision.
    FoundDecided(Decision),
    /// The ledger no longer contains the entry.
    EntryGone,
    /// Writing the decision failed, or its outcome is unknown.
    WriteFailed,
    /// A group has applied the decision.
    Applied {
        /// The number of the group.
        group: usize,
    },
    /// A group could not be reached.
    ApplyFailed {
        /// The number of the group.
        group: usize,
    },
    /// The entry was removed from the ledger.
    Removed,
    /// The removal of the entry failed, or its outcome is unknown.
    RemoveFailed,
    /// Some time has passed since a group refused. Don't wait for the other groups' reasons any
    /// longer.
    Hasten,
    /// The caller's deadline has passed.
    Deadline,
    /// The session with the coordination store has ended. Other routers take over its transactions.
    SessionLost,
}

/// An action for the caller of the state machine. The outcome of each effect, except
/// [`Effect::Stamp`] and [`Effect::Answer`], is passed back as an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Create the ledger entry. Done at most once for each id.
    Create(TransactionId),
    /// Draw the transaction's timestamp now.
    Stamp,
    /// Send a group its items to prepare.
    Prepare {
        /// The number of the group.
        group: usize,
    },
    /// Change the entry from pending to this decision, conditional on its version.
    Write(Decision),
    /// Send a group the decision. May be repeated until it succeeds.
    Apply {
        /// The number of the group.
        group: usize,
        /// The decision in the ledger.
        decision: Decision,
    },
    /// Remove the ledger entry.
    Remove,
    /// Answer the client. Happens at most once.
    Answer(Conclusion),
}

/// The answer to the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Conclusion {
    /// All writes are applied, and every consistent read returns them.
    Committed,
    /// No write was applied, and none will be. [`Coordinator::votes`] has the reasons.
    Cancelled,
    /// No write was applied, and none will be: the transaction was not started.
    NotBegun,
    /// The writes may have been applied, or may still be.
    Unknown {
        /// Whether the transaction is committed, so that the writes are certain to be applied.
        committed: bool,
    },
}

/// The result of a group's prepare, as far as it is known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Vote {
    /// No answer yet.
    Awaited,
    /// The group holds its intents.
    Prepared,
    /// The group has refused, for these reasons.
    Rejected(Vec<Option<CancellationReason>>),
    /// Its table is deleted.
    TableDeleted,
    /// The group was not reached and holds no intents.
    Untouched,
    /// The group may hold intents.
    Doubtful,
}

#[derive(Debug, Clone)]
struct Group {
    vote: Vote,
    applied: bool,
}

impl Group {
    /// Whether the client gets the reason as the final result. After other reasons, the router
    /// tries again.
    fn refuses_for_good(&self) -> bool {
        match &self.vote {
            Vote::Rejected(reasons) => !reasons.iter().flatten().all(CancellationReason::passes),
            Vote::TableDeleted => true,
            _ => false,
        }
    }

    /// Whether the group holds no intents and never will.
    fn holds_nothing(&self) -> bool {
        matches!(self.vote, Vote::Untouched | Vote::TableDeleted)
    }
}

/// The number of the group that voted, and its vote.
fn vote_of(event: Event) -> Option<(usize, Vote)> {
    Some(match event {
        Event::Prepared { group } => (group, Vote::Prepared),
        Event::Rejected { group, reasons } => (group, Vote::Rejected(reasons)),
        Event::TableDeleted { group } => (group, Vote::TableDeleted),
        Event::PrepareFailed {
            group,
            certain: true,
        } => (group, Vote::Untouched),
        Event::PrepareFailed { group, .. } => (group, Vote::Doubtful),
        _ => return None,
    })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Creating,
    Preparing,
    Deciding(Decision),
    Applying(Decision),
    Removing,
    Ended,
}

/// One transaction.
#[derive(Debug, Clone)]
pub struct Coordinator {
    id: TransactionId,
    groups: Vec<Group>,
    state: State,
    answered: bool,
    /// The deadline passed before any prepare was sent.
    abandoned: bool,
    owes_cancellation: bool,
}

impl Coordinator {
    /// Creates a coordinator for a transaction over this many groups.
    pub fn new(id: TransactionId, groups: usize) -> Self {
        let group = Group {
            vote: Vote::Awaited,
            applied: false,
        };
        Self {
            id,
            groups: vec![group; groups],
            state: State::Creating,
            answered: false,
            abandoned: false,
            owes_cancellation: false,
        }
    }

    /// The transaction's id. It changes with each [`Event::Lost`].
    pub fn id(&self) -> TransactionId {
        self.id
    }

    /// The vote of each group.
    pub fn votes(&self) -> impl Iterator<Item = &Vote> {
        self.groups.iter().map(|group| &group.vote)
    }

    /// Whether the ledger entry is not confirmed yet. A caller that gives up now can be sure that
    /// no write is applied.
    pub fn is_creating(&self) -> bool {
        self.state == State::Creating
    }

    /// Whether the items may still have to be sent to a group.
    pub fn needs_writes(&self) -> bool {
        matches!(self.state, State::Creating | State::Preparing)
    }

    /// Whether the transaction is finished.
    pub fn is_ended(&self) -> bool {
        self.state == State::Ended
    }

    /// Whether the session was lost while the entry may be pending, and no commit was attempted.
    /// The caller should then cancel the entry in its next session. After a long outage, only it
    /// may still know that no participant has committed.
    pub fn owes_cancellation(&self) -> bool {
        self.owes_cancellation
    }

    /// Processes an event and returns the effects to carry out, in this order. Events that do not
    /// fit the current state are ignored, because answers may arrive late.
    pub fn step(&mut self, event: Event) -> Vec<Effect> {
        let mut effects = Vec::new();
        match event {
            Event::SessionLost => self.session_lost(&mut effects),
            Event::Deadline => self.deadline(&mut effects),
            event => self.advance(event, &mut effects),
        }
        effects
    }

    fn advance(&mut self, event: Event, effects: &mut Vec<Effect>) {
        match (self.state, event) {
            (State::Creating, Event::Begin) => {
                effects.push(Effect::Create(self.id));
                if mutant!(PrepareBeforeLedger) {
                    self.prepare(effects);
                }
            }
            (State::Creating, Event::Lost { next }) if !self.abandoned => {
                self.id = next;
                effects.push(Effect::Create(next));
            }
            (State::Creating, Event::Lost { .. } | Event::NotCreated) => {
                self.state = State::Ended;
                self.answer(Conclusion::NotBegun, effects);
            }
            (State::Creating, Event::Confirmed) if self.abandoned => {
                for group in &mut self.groups {
                    group.vote = Vote::Untouched;
                }
                self.decide(effects);
            }
            (State::Creating, Event::Confirmed) => {
                self.state = State::Preparing;
                if mutant!(PrepareBeforeLedger) {
                    self.decide_when_complete(effects);
                } else {
                    self.prepare(effects);
                }
            }
            (State::Preparing, Event::Hasten) => self.decide_if_refused(effects),
            (State::Creating | State::Preparing, event) => self.vote(event, effects),
            (State::Deciding(decision), Event::Written) => self.decided(decision, effects),
            (State::Deciding(_), Event::FoundDecided(found)) => self.decided(found, effects),
            (State::Deciding(decision), Event::WriteFailed) => {
                effects.push(Effect::Write(decision));
            }
            (State::Deciding(_), Event::EntryGone) => {
                // Another router has decided, applied and removed it. Its decision is not known
                // here.
                self.state = State::Ended;
                self.answer(Conclusion::Unknown { committed: false }, effects);
            }
            (
                State::Applying(_) | State::Deciding(_),
                Event::Applied { group } | Event::TableDeleted { group },
            ) => self.applied(group, effects),
            (State::Applying(decision), Event::ApplyFailed { group }) => {
                effects.push(Effect::Apply { group, decision });
            }
            (State::Deciding(_) | State::Applying(_), event) => self.late_vote(event, effects),
            (State::Removing, Event::Removed) => self.state = State::Ended,
            (State::Removing, Event::RemoveFailed) => effects.push(Effect::Remove),
            // A late event, or one for a step that is finished.
            (_, _) => {}
        }
    }

    /// Starts the first phase.
    fn prepare(&mut self, effects: &mut Vec<Effect>) {
        effects.push(Effect::Stamp);
        effects.extend((0..self.groups.len()).map(|group| Effect::Prepare { group }));
    }

    fn vote(&mut self, event: Event, effects: &mut Vec<Effect>) {
        let Some((group, vote)) = vote_of(event) else {
            return;
        };
        if let Some(group) = self.groups.get_mut(group) {
            group.vote = vote;
        }
        if self.state == State::Preparing {
            self.decide_when_complete(effects);
        }
    }

    /// Records a vote that arrives after the decision. If the group may hold intents, it is sent
    /// the decision now.
    fn late_vote(&mut self, event: Event, effects: &mut Vec<Effect>) {
        let Some((index, vote)) = vote_of(event) else {
            return;
        };
        let awaited = |group: &&mut Group| group.vote == Vote::Awaited;
        let Some(group) = self.groups.get_mut(index).filter(awaited) else {
            return;
        };
        group.vote = vote;
        let State::Applying(decision) = self.state else {
            return;
        };
        if group.holds_nothing() {
            self.applied(index, effects);
        } else {
            let group = index;
            effects.push(Effect::Apply { group, decision });
        }
    }

    /// Cancels the transaction if a group has refused, so that the other groups need not hold their
    /// intents until the last one has answered.
    fn decide_if_refused(&mut self, effects: &mut Vec<Effect>) {
        let open = |vote: &Vote| matches!(vote, Vote::Awaited | Vote::Prepared);
        if !self.votes().all(open) {
            self.decide(effects);
        }
    }

    fn decide_when_complete(&mut self, effects: &mut Vec<Effect>) {
        if !self.votes().any(|vote| *vote == Vote::Awaited) {
            self.decide(effects);
        }
    }

    /// Writes the decision that follows from the votes.
    fn decide(&mut self, effects: &mut Vec<Effect>) {
        let decision = if self.votes().all(|vote| *vote == Vote::Prepared) {
            Decision::Committed
        } else {
            Decision::Cancelled
        };
        self.state = State::Deciding(decision);
        effects.push(Effect::Write(decision));
        if mutant!(DecisionBeforeLedger) {
            self.apply(decision, effects);
        }
    }

    /// The ledger contains a decision. It is final, even if this coordinator attempted another one.
    fn decided(&mut self, decision: Decision, effects: &mut Vec<Effect>) {
        self.state = State::Applying(decision);
        for group in &mut self.groups {
            // Groups that hold no intents and never will need no decision.
            group.applied |= group.holds_nothing();
        }
        if mutant!(SuccessBeforeApplied) {
            self.answer_decided(decision, effects);
        }
        if mutant!(EntryRemovedEarly) {
            effects.push(Effect::Remove);
        }
        if !mutant!(DecisionBeforeLedger) {
            self.apply(decision, effects);
        }
        self.remove_when_applied(effects);
    }

    fn apply(&mut self, decision: Decision, effects: &mut Vec<Effect>) {
        let groups = self.groups.iter().enumerate();
        // Groups that have not voted yet are sent the decision once they do.
        let told = |group: &Group| !group.applied && group.vote != Vote::Awaited;
        let open = groups.filter(|(_, group)| told(group));
        effects.extend(open.map(|(group, _)| Effect::Apply { group, decision }));
    }

    fn applied(&mut self, group: usize, effects: &mut Vec<Effect>) {
        if let Some(group) = self.groups.get_mut(group) {
            group.applied = true;
        }
        self.remove_when_applied(effects);
    }

    fn remove_when_applied(&mut self, effects: &mut Vec<Effect>) {
        let State::Applying(decision) = self.state else {
            return;
        };
        // A group that has refused holds no visible intents. It still gets the decision, because a
        // duplicate of the prepare may arrive late, but the client need not wait for that.
        //
        // The client need not wait for groups that have not voted either, unless the router will
        // retry at once. A retry must not find the intents of this attempt.
        let is_final = self.groups.iter().any(Group::refuses_for_good);
        let refused = |group: &Group| match group.vote {
            Vote::Rejected(_) => true,
            Vote::Awaited => is_final,
            _ => false,
        };
        let settled =
            |group: &Group| group.applied || (decision == Decision::Cancelled && refused(group));
        if self.groups.iter().all(settled) {
            self.answer_decided(decision, effects);
        }
        if self.groups.iter().all(|group| group.applied) {
            self.state = State::Removing;
            effects.push(Effect::Remove);
        }
    }

    fn answer_decided(&mut self, decision: Decision, effects: &mut Vec<Effect>) {
        let answer = match decision {
            Decision::Committed => Conclusion::Committed,
            Decision::Cancelled => Conclusion::Cancelled,
        };
        self.answer(answer, effects);
    }

    fn answer(&mut self, answer: Conclusion, effects: &mut Vec<Effect>) {
        if !std::mem::replace(&mut self.answered, true) {
            effects.push(Effect::Answer(answer));
        }
    }

    /// Answers a client that will not wait any longer, with what is known now.
    fn answer_now(&mut self, effects: &mut Vec<Effect>) {
        let answer = match self.state {
            State::Creating => Conclusion::NotBegun,
            State::Applying(Decision::Cancelled) => Conclusion::Cancelled,
            State::Applying(Decision::Committed) => Conclusion::Unknown { committed: true },
            State::Preparing | State::Deciding(_) => Conclusion::Unknown { committed: false },
            // The client already has its answer.
            State::Removing | State::Ended => return,
        };
        self.answer(answer, effects);
    }

    fn deadline(&mut self, effects: &mut Vec<Effect>) {
        self.answer_now(effects);
        match self.state {
            State::Creating => self.abandoned = true,
            State::Preparing => {
                for group in &mut self.groups {
                    if group.vote == Vote::Awaited {
                        group.vote = Vote::Doubtful;
                    }
                }
                self.decide(effects);
            }
            State::Deciding(_) | State::Applying(_) | State::Removing | State::Ended => {}
        }
    }

    fn session_lost(&mut self, effects: &mut Vec<Effect>) {
        self.answer_now(effects);
        self.owes_cancellation |= matches!(
            self.state,
            State::Preparing | State::Deciding(Decision::Cancelled)
        );
        self.state = State::Ended;
    }
}

#[cfg(test)]
#[path = "coordinator_tests.rs"]
mod tests;
