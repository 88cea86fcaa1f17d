//! Invariants that are checked after every step of every run. Five of them come from the paper
//! (Figure 3). Each has its own file.

mod configurations_meet;
mod durable_promises;
mod election_safety;
mod leader_append_only;
mod leader_completeness;
mod linearizable_reads;
mod log_matching;
mod pointers;
mod state_machine_safety;

use std::collections::BTreeMap;

use raft::{Effects, Index, Membership, ReadToken, ReplicaId, Role, Term};

use crate::common::Node;
pub use linearizable_reads::LinearizableReads;

/// One step of a node, after its effects were taken.
pub struct Step<'a> {
    pub nodes: &'a BTreeMap<ReplicaId, Node>,
    pub id: ReplicaId,
    pub before: Before,
    pub effects: &'a Effects,
    /// The term of every entry that any replica has known to be committed.
    pub committed: &'a BTreeMap<u64, Term>,
}

/// The state of the node before the step.
#[derive(Clone, Copy)]
pub struct Before {
    pub role: Role,
    pub term: Term,
    pub last: Index,
    pub committed: Index,
}

impl Before {
    pub fn of(node: &Node) -> Self {
        let replica = &node.replica;
        Self {
            role: replica.role(),
            term: replica.term(),
            last: replica.last_index(),
            committed: replica.committed(),
        }
    }
}

impl Step<'_> {
    pub fn node(&self) -> &Node {
        &self.nodes[&self.id]
    }
}

pub trait Invariant {
    fn check(&mut self, step: &Step<'_>) -> Result<(), String>;
}

/// All invariants, and the committed entries.
pub struct Invariants {
    all: Vec<Box<dyn Invariant>>,
    reads: LinearizableReads,
    /// The term of every committed entry.
    committed: BTreeMap<u64, Term>,
    /// The latest committed configuration.
    membership: Membership,
}

impl Invariants {
    pub fn new() -> Self {
        Self {
            all: vec![
                Box::new(election_safety::ElectionSafety::default()),
                Box::new(leader_append_only::LeaderAppendOnly),
                Box::new(log_matching::LogMatching::default()),
                Box::new(leader_completeness::LeaderCompleteness),
                Box::new(state_machine_safety::StateMachineSafety::default()),
                Box::new(durable_promises::DurablePromises::default()),
                Box::new(pointers::Pointers),
                Box::new(configurations_meet::ConfigurationsMeet),
            ],
            reads: LinearizableReads::default(),
            committed: BTreeMap::new(),
            membership: Membership::default(),
        }
    }

    /// A replica destroys itself. No member of the latest committed configuration may do that.
    pub fn leaves(&self, id: ReplicaId) -> Result<(), String> {
        if self.membership.version == 0 || self.membership.contains(id) {
            return Err(format!("Members stay: {id} left {:?}", self.membership));
        }
        Ok(())
    }

    fn last_committed(&self) -> Index {
        Index(
            self.committed
                .last_key_value()
                .map_or(0, |(&index, _)| index),
        )
    }

    pub fn read_asked(&mut self, read: ReadToken) {
        self.reads.asked(read, self.last_committed());
    }

    /// Lets all replicas pass reads on to this one. Call it before the effects are taken, because a
    /// worker also serves such reads between a commit and the effects that hand it out.
    pub fn vouch(
        &mut self,
        nodes: &mut BTreeMap<ReplicaId, Node>,
        id: ReplicaId,
    ) -> Result<(), String> {
        let committed = self.last_committed();
        for node in nodes.values().filter(|node| node.up) {
            self.reads.passed_on(node.replica.vouch(), committed);
        }
        self.reads
            .present_vouchers(&mut nodes.get_mut(&id).unwrap().replica)
    }

    pub fn reads_vouched(&self) -> usize {
        self.reads.vouched
    }

    pub fn reads_served(&self) -> usize {
        self.reads.served
    }

    pub fn check(
        &mut self,
        nodes: &BTreeMap<ReplicaId, Node>,
        id: ReplicaId,
        before: Before,
        effects: &Effects,
    ) -> Result<(), String> {
        let node = &nodes[&id];
        if let Some(broken) = node.replica.stopped() {
            return Err(format!("replica {id} has stopped: {broken}"));
        }
        for index in before.committed.0 + 1..=node.replica.committed().0 {
            // Entries that arrived in a snapshot were recorded when another replica committed them.
            let Some(entry) = node.log.get(&index) else {
                continue;
            };
            if let Some(membership) = Membership::in_entry(entry).map_err(|e| e.to_string())?
                && membership.version > self.membership.version
            {
                self.membership = membership;
            }
            let term = *self.committed.entry(index).or_insert(entry.term);
            if term != entry.term {
                return Err(format!(
                    "{index} was committed in terms {term} and {}",
                    entry.term
                ));
            }
        }
        let step = Step {
            nodes,
            id,
            before,
            effects,
            committed: &self.committed,
        };
        self.reads.check(&step)?;
        self.all
            .iter_mut()
            .try_for_each(|invariant| invariant.check(&step))
    }
}
