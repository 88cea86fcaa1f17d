//! Recovery of another router's transaction, as a pure state machine: [`Event`]s in, [`Effect`]s
//! out.
//!
//! Routers run it for the transactions of a failed router, for entries that stay pending for too
//! long, and for intents that shards have held for too long. Several recoveries and the coordinator
//! may run at the same time. The version of the ledger entry ensures that only one of them decides,
//! and all later steps can be repeated.
//!
//! ```text
//!         pending                     Written, or found decided
//!  Reading ──▶ Inquiring ──▶ Deciding(d) ──────────────────────┐
//!   │ │ ▲                     │ EntryGone: read again          ▼
//!   │ │ └─────────────────────┘            decided      Applying(d) ──all applied──▶ Removing ──▶ Ended
//!   │ └──────────────────────────────────────────────────▶ ▲   ▲       (if there is an entry)
//!   │ missing                                              │   │
//!   ▼             one has committed (there is no entry)    │   │
//!  Inquiring ──────────────────────────────────────────────┘   │ Written (version 1, never 0), or found decided
//!   │   │         some prepared, none committed or forgotten   │
//!   │   └───────────────────────────────────────────────▶ Deciding(cancelled)
//!   └──▶ Ended: no participant holds an intent, or an operator must decide
//! ```
//!
//! A missing entry proves nothing by itself. The coordination store may have been restored from a
//! backup. Or the transaction may be finished, and a late prepare placed the intent. So the
//! recovery asks all participants. It writes the cancellation only if all have answered and none
//! has committed. If a step fails, the recovery gives up and is repeated later, which costs only
//! time.
//!
//! A pending entry may come from a backup too, so the recovery asks the participants before it
//! decides. The first row that fits their answers counts:
//!
//! | answers | decision |
//! |---|---|
//! | one has committed | committed |
//! | one has cancelled, or has never prepared | cancelled |
//! | one can't be asked | none yet |
//! | one is prepared, and another needs the timestamp to answer | none yet |
//! | one is prepared, another has forgotten, and not all keep such commits | an operator's |
//! | all others | cancelled |
//!
//! Shards keep a commit for as long as any participant is prepared. So one that has forgotten the
//! transaction has not committed it, unless it is older than a participant's upgrade or recovery.

use model::TransactionState;

use crate::{Decision, Standing};

/// An input to the recovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    /// The recovery starts.
    Begin,
    /// The ledger was read after a sync. `None` means that there is no such entry.
    Read(Option<Standing>),
    /// Reading the ledger failed.
    ReadFailed,
    /// A group has reported the transaction's state.
    Answered {
        /// The number of the group.
        group: usize,
        /// The state of the transaction in that group.
        state: TransactionState,
    },
    /// A group holds no intents. It can't say more, because the question had no timestamp.
    NotPrepared {
        /// The number of the group.
        group: usize,
    },
    /// A group could not be asked.
    InquiryFailed {
        /// The number of the group.
        group: usize,
    },
    /// The table of a group is certainly deleted.
    TableDeleted {
        /// The number of the group.
        group: usize,
    },
    /// Whether all groups keep the commits of the transaction's time. `None` if one could not be
    /// asked.
    AllKeep(Option<bool>),
    /// The ledger was written.
    Written,
    /// The ledger already contained a decision.
    FoundDecided(Decision),
    /// The ledger no longer contains the entry.
    EntryGone,
    /// The write failed, or its outcome is unknown.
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
}

/// An action for the caller of the state machine. The outcome of each effect, except the last one,
/// is passed back as an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// Read the ledger after a sync.
    Read,
    /// Ask a group for the transaction's state.
    Inquire {
        /// The number of the group.
        group: usize,
    },
    /// Change the entry from pending to this decision, conditional on its version.
    Write(Decision),
    /// Ask all groups whether they keep the commits of the transaction's time.
    AskKeeping,
    /// Create the entry and set it to this decision in one step.
    Create(Decision),
    /// Send a group the decision.
    Apply {
        /// The number of the group.
        group: usize,
        /// The decision in the ledger, or the one that a participant has applied.
        decision: Decision,
    },
    /// Remove the ledger entry.
    Remove,
    /// The recovery has ended.
    End(End),
}

/// The result of a recovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// All participants have applied this decision.
    Finished(Decision),
    /// There was nothing to do: no entry and no intents.
    Nothing,
    /// A group or the ledger could not be reached. Repeat the recovery later.
    GivenUp,
    /// The ledger has no decision, and a participant may have committed the transaction but no
    /// longer remembers. Either decision could be wrong.
    Undecidable,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Answered {
    No,
    With(TransactionState),
    NotPrepared,
    Gone,
    Failed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reached {
    No,
    Yes,
    Failed,
}

#[derive(Debug, Clone)]
enum State {
    Reading,
    Inquiring {
        /// Whether the entry is pending. Otherwise it is missing.
        pending: bool,
        answers: Vec<Answered>,
    },
    /// One participant is prepared, and another has forgotten the transaction.
    Doubting {
        pending: bool,
    },
    Deciding(Decision),
    Applying {
        decision: Decision,
        /// Whether there is a ledger entry to remove afterwards.
        entry: bool,
        groups: Vec<Reached>,
    },
    Removing(Decision),
    Ended,
}

/// The recovery of one transaction.
#[derive(Debug, Clone)]
pub struct Recovery {
    groups: usize,
    state: State,
    /// Whether the ledger was read again because the entry had disappeared. That happens only once.
    reread: bool,
    /// An operator's decision. It counts only if the shards' answers allow both.
    ordered: Option<Decision>,
}

impl Recovery {
    /// Creates a recovery of a transaction over this many groups.
    pub fn new(groups: usize) -> Self {
        Self {
            groups,
            state: State::Reading,
            reread: false,
            ordered: None,
        }
    }

    /// Takes this decision in place of ending as [`End::Undecidable`].
    #[must_use]
    pub fn or_decide(self, ordered: Option<Decision>) -> Self {
        Self { ordered, ..self }
    }

    /// Processes an event and returns the effects to carry out.
    pub fn step(&mut self, event: Event) -> Vec<Effect> {
        match (&mut self.state, event) {
            (State::Reading, Event::Begin) => vec![Effect::Read],
            (State::Reading, Event::Read(standing)) => self.read(standing),
            (State::Inquiring { answers, .. }, event) => {
                let (group, answer) = match event {
                    Event::Answered { group, state } => (group, Answered::With(state)),
                    Event::NotPrepared { group } => (group, Answered::NotPrepared),
                    Event::InquiryFailed { group } => (group, Answered::Failed),
                    // The table's data can't be read any more, so its state doesn't matter.
                    Event::TableDeleted { group } => (group, Answered::Gone),
                    _ => return Vec::new(),
                };
                if let Some(slot) = answers.get_mut(group) {
                    *slot = answer;
                }
                self.judge()
            }
            (State::Deciding(decision), Event::Written) => {
                let decision = *decision;
                self.apply(decision, true)
            }
            (&mut State::Doubting { pending }, Event::AllKeep(all)) => match (all, self.ordered) {
                (Some(true), _) => self.decide(Decision::Cancelled, pending),
                (Some(false), Some(ordered)) => self.decide(ordered, pending),
                (Some(false), None) => self.end(End::Undecidable),
                (None, _) => self.end(End::GivenUp),
            },
            (State::Deciding(_), Event::FoundDecided(decision)) => self.apply(decision, true),
            (State::Deciding(_), Event::EntryGone) if !self.reread => {
                self.reread = true;
                self.state = State::Reading;
                vec![Effect::Read]
            }
            (State::Reading, Event::ReadFailed)
            | (State::Removing(_), Event::RemoveFailed)
            | (State::Deciding(_), Event::WriteFailed | Event::EntryGone) => self.end(End::GivenUp),
            (State::Applying { groups, .. }, event) => {
                let (group, reached) = match event {
                    Event::Applied { group } | Event::TableDeleted { group } => {
                        (group, Reached::Yes)
                    }
                    Event::ApplyFailed { group } => (group, Reached::Failed),
                    _ => return Vec::new(),
                };
                if let Some(slot) = groups.get_mut(group) {
                    *slot = reached;
                }
                self.finish()
            }
            (State::Removing(decision), Event::Removed) => {
                let decision = *decision;
                self.end(End::Finished(decision))
            }
            // A late event, or one for a step that is finished.
            (_, _) => Vec::new(),
        }
    }

    fn read(&mut self, standing: Option<Standing>) -> Vec<Effect> {
        match standing {
            Some(Standing::Decided(decision)) => self.apply(decision, true),
            Some(Standing::Pending) if mutant!(RecoveryCommitsPending) => {
                self.decide(Decision::Committed, true)
            }
            None if mutant!(MissingTakenForCancelled) => self.apply(Decision::Cancelled, false),
            Some(Standing::Pending) if self.groups == 0 || mutant!(PendingCancelledUnasked) => {
                self.decide(Decision::Cancelled, true)
            }
            Some(Standing::Pending) | None => {
                self.state = State::Inquiring {
                    pending: standing.is_some(),
                    answers: vec![Answered::No; self.groups],
                };
                (0..self.groups)
                    .map(|group| Effect::Inquire { group })
                    .collect()
            }
        }
    }

    /// Decides from the participants' answers, as far as they have arrived.
    fn judge(&mut self) -> Vec<Effect> {
        let State::Inquiring { pending, answers } = &self.state else {
            return Vec::new();
        };
        let pending = *pending;
        let some = |state| answers.contains(&Answered::With(state));
        if some(TransactionState::Committed) {
            return if pending {
                self.decide(Decision::Committed, true)
            } else {
                self.apply(Decision::Committed, false)
            };
        }
        // A participant that has neither committed nor prepared the transaction proves that it was
        // not committed.
        let denied = some(TransactionState::Unknown) || some(TransactionState::Cancelled);
        if pending && denied {
            return self.decide(Decision::Cancelled, true);
        }
        if answers.contains(&Answered::No) {
            return Vec::new();
        }
        let needs_timestamp =
            some(TransactionState::Prepared) && answers.contains(&Answered::NotPrepared);
        if answers.contains(&Answered::Failed) || needs_timestamp {
            return self.end(End::GivenUp);
        }
        let is_prepared = some(TransactionState::Prepared);
        let may_be_committed = some(TransactionState::Forgotten) && !denied;
        if is_prepared && may_be_committed && !mutant!(ForgottenTakenForCancelled) {
            if mutant!(KeptCommitsUnused) {
                return self.end(End::Undecidable);
            }
            self.state = State::Doubting { pending };
            return vec![Effect::AskKeeping];
        }
        if !pending && !is_prepared {
            return self.end(End::Nothing);
        }
        self.decide(Decision::Cancelled, pending)
    }

    /// Writes the decision into the entry, which is pending or else missing.
    fn decide(&mut self, decision: Decision, pending: bool) -> Vec<Effect> {
        self.state = State::Deciding(decision);
        vec![if pending {
            Effect::Write(decision)
        } else {
            Effect::Create(decision)
        }]
    }

    fn apply(&mut self, decision: Decision, entry: bool) -> Vec<Effect> {
        self.state = State::Applying {
            decision,
            entry,
            groups: vec![Reached::No; self.groups],
        };
        (0..self.groups)
            .map(|group| Effect::Apply { group, decision })
            .collect()
    }

    fn finish(&mut self) -> Vec<Effect> {
        let State::Applying {
            decision,
            entry,
            groups,
        } = &self.state
        else {
            return Vec::new();
        };
        let (decision, entry) = (*decision, *entry);
        if groups.contains(&Reached::No) {
            return Vec::new();
        }
        if groups.contains(&Reached::Failed) {
            return self.end(End::GivenUp);
        }
        if !entry {
            return self.end(End::Finished(decision));
        }
        self.state = State::Removing(decision);
        vec![Effect::Remove]
    }

    fn end(&mut self, end: End) -> Vec<Effect> {
        self.state = State::Ended;
        vec![Effect::End(end)]
    }
}

#[cfg(test)]
#[path = "recovery_tests.rs"]
mod tests;
