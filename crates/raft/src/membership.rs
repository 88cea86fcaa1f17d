//! Members of a group, its quorums, and the configurations in a replica's log.
//!
//! A group replaces one voter at a time. Here X replaces D:
//!
//! | configuration | voters | outgoing | learner | a decision needs |
//! |---|---|---|---|---|
//! | stable | D B C | – | – | 2 of D B C |
//! | with a learner | D B C | – | X for D | 2 of D B C |
//! | *joint* (§6) | X B C | D B C | – | 2 of X B C, and 2 of D B C |
//! | stable | X B C | – | – | 2 of X B C |
//!
//! All counting in this crate uses two functions: [`Membership::reached`] ("which value has a
//! quorum reached?") and [`Membership::is_quorum`] ("are these a quorum?").
//!
//! | voters | outgoing | values | reached |
//! |---|---|---|---|
//! | 1 2 3 | – | 5 7 9 | 7 |
//! | 1 2 3 4 | – | 5 7 9 9 | 7 |
//! | 1 2 3 | 3 4 5 | 9 9 2 4 1 | 2 |

use std::collections::VecDeque;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{Broken, Entry, EntryKind, Index, ReplicaId};

/// A replica of the group and the data node that holds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The id of the replica. It is never used again.
    pub id: ReplicaId,
    /// The id of the data node. The core only passes it on.
    pub node: u64,
}

/// A replica that receives the log but doesn't count towards quorums. Once it has caught up, it
/// takes the place of a voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Learner {
    /// The new replica.
    pub member: Member,
    /// The voter that it will replace. Its own id if the group grows instead.
    pub replaces: ReplicaId,
}

impl Learner {
    /// Whether it will become one more voter, and replace none.
    #[must_use]
    pub fn is_additional(&self) -> bool {
        self.replaces == self.member.id
    }
}

/// The configuration of a group. An entry of the kind [`EntryKind::Configuration`] carries the
/// whole of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// Rises by one with each change.
    pub version: u64,
    /// The replicas that vote and count towards quorums.
    pub voters: Vec<Member>,
    /// While a voter is being replaced: the previous voters, which still need a majority of their
    /// own. Otherwise empty.
    pub outgoing: Vec<Member>,
    /// The replica that will become a voter.
    pub learner: Option<Learner>,
}

impl Membership {
    /// The first configuration of a group. Its replicas have the ids of their nodes.
    #[must_use]
    pub fn new(voters: impl IntoIterator<Item = ReplicaId>) -> Self {
        let member = |id: ReplicaId| Member { id, node: id.0 };
        Self {
            voters: voters.into_iter().map(member).collect(),
            ..Self::default()
        }
    }

    /// Whether no change of the members is in progress.
    #[must_use]
    pub fn is_stable(&self) -> bool {
        self.outgoing.is_empty() && self.learner.is_none()
    }

    /// Whether this replica counts towards quorums.
    #[must_use]
    pub fn is_voter(&self, id: ReplicaId) -> bool {
        has(&self.voters, id) || has(&self.outgoing, id)
    }

    /// Whether this replica is a voter, and not only an outgoing one.
    pub(crate) fn is_current_voter(&self, id: ReplicaId) -> bool {
        has(&self.voters, id)
    }

    /// Whether this replica is a voter or the learner.
    #[must_use]
    pub fn contains(&self, id: ReplicaId) -> bool {
        self.members().any(|member| member.id == id)
    }

    /// All members, each once.
    pub fn members(&self) -> impl Iterator<Item = Member> + '_ {
        let leaving = self.outgoing.iter();
        let leaving = leaving.filter(|member| !has(&self.voters, member.id));
        let learner = self.learner.iter().map(|learner| &learner.member);
        self.voters.iter().chain(leaving).chain(learner).copied()
    }

    /// The greatest value that a quorum has reached. `value` returns the value of each voter.
    pub fn reached(&self, value: impl Fn(ReplicaId) -> u64) -> u64 {
        let incoming = majority_has(&self.voters, &value);
        if mutant!(NewVotersAlone) {
            return incoming;
        }
        incoming.min(majority_has(&self.outgoing, &value))
    }

    /// Whether the members for which `has` returns true are a quorum.
    pub fn is_quorum(&self, has: impl Fn(ReplicaId) -> bool) -> bool {
        self.reached(|id| u64::from(has(id))) > 0
    }

    pub(crate) fn with_learner(&self, learner: Option<Learner>) -> Self {
        Self {
            version: self.version + 1,
            learner,
            ..self.clone()
        }
    }

    /// The learner takes the place of the voter that it replaces, and the previous voters still
    /// count. `None` without a learner.
    pub(crate) fn joint(&self) -> Option<Self> {
        let learner @ Learner { member, replaces } = self.learner?;
        let mut voters = self.voters.clone();
        if learner.is_additional() {
            voters.push(member);
        } else {
            *voters.iter_mut().find(|voter| voter.id == replaces)? = member;
        }
        Some(Self {
            version: self.version + 1,
            voters,
            outgoing: self.voters.clone(),
            learner: None,
        })
    }

    /// The previous voters no longer count.
    pub(crate) fn without_outgoing(&self) -> Self {
        Self {
            version: self.version + 1,
            outgoing: Vec::new(),
            ..self.clone()
        }
    }

    /// The data node that holds a member.
    #[must_use]
    pub fn node_of(&self, id: ReplicaId) -> Option<u64> {
        let mut members = self.members();
        members
            .find(|member| member.id == id)
            .map(|member| member.node)
    }

    /// The payload of an entry with this configuration.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        // Encoding only fails for sequences of unknown length.
        postcard::to_vec(self).unwrap_or_default().into()
    }

    /// The inverse of [`Membership::encode`]. `None` if the bytes are damaged.
    #[must_use]
    pub fn decode(payload: &[u8]) -> Option<Self> {
        let read: Option<Self> = postcard::from_bytes(payload).ok();
        // Without voters, everything would count as committed.
        read.filter(|read| !read.voters.is_empty())
    }

    /// The configuration in an entry. `None` if the entry is of another kind.
    ///
    /// # Errors
    /// [`Broken::UnreadableConfiguration`] if the entry is damaged.
    pub fn in_entry(entry: &Entry) -> Result<Option<Self>, Broken> {
        if entry.kind != EntryKind::Configuration {
            return Ok(None);
        }
        let unreadable = Broken::UnreadableConfiguration { index: entry.index };
        Self::decode(&entry.payload).map(Some).ok_or(unreadable)
    }
}

fn has(members: &[Member], id: ReplicaId) -> bool {
    members.iter().any(|member| member.id == id)
}

/// Groups up to this size are counted without allocating.
const FEW: usize = 8;

/// The greatest value that a majority of the set has reached. An empty set imposes no limit.
fn majority_has(set: &[Member], value: impl Fn(ReplicaId) -> u64) -> u64 {
    let mut few = [0; FEW];
    let mut many = Vec::new();
    let values = if set.len() <= FEW {
        &mut few[..set.len()]
    } else {
        many.resize(set.len(), 0);
        &mut many[..]
    };
    for (place, member) in values.iter_mut().zip(set) {
        *place = value(member.id);
    }
    values.sort_unstable();
    // Of n values in ascending order, a majority has reached the one at (n - 1) / 2.
    match values.len() {
        0 => u64::MAX,
        n => values[(n - 1) / 2],
    }
}

/// The configurations that a replica knows. The latest one is in force as soon as it is in the log,
/// committed or not (§6). If its entry is removed from the log, the one before it is in force
/// again.
#[derive(Debug)]
pub(crate) struct Configurations {
    /// The configuration of the applied state.
    applied: Membership,
    /// The index up to which `applied` includes all changes.
    applied_at: Index,
    /// The later configurations in the log, with ascending indexes.
    pending: VecDeque<(Index, Membership)>,
}

impl Configurations {
    /// The state at `index` has this configuration.
    pub(crate) fn new(applied: Membership, index: Index) -> Self {
        Self {
            applied,
            applied_at: index,
            pending: VecDeque::new(),
        }
    }

    /// The configuration in force.
    pub(crate) fn latest(&self) -> &Membership {
        match self.pending.back() {
            Some((_, latest)) if !mutant!(ConfigurationWhenApplied) => latest,
            _ => &self.applied,
        }
    }

    /// The latest configuration up to the commit index.
    pub(crate) fn committed(&self, committed: Index) -> &Membership {
        let known = self.pending.iter().rev();
        let mut known = known.filter(|(index, _)| *index <= committed);
        known.next().map_or(&self.applied, |(_, latest)| latest)
    }

    /// Whether the log has a configuration that is not applied yet.
    pub(crate) fn are_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Adds the configuration at this index of the log, unless it is known.
    pub(crate) fn add(&mut self, index: Index, membership: Membership) {
        let last = self.pending.back().map_or(self.applied_at, |(at, _)| *at);
        if index > last {
            self.pending.push_back((index, membership));
        }
    }

    /// The log was truncated before `index`.
    pub(crate) fn cut_from(&mut self, index: Index) {
        if !mutant!(CutKeepsConfiguration) {
            self.pending.retain(|(at, _)| *at < index);
        }
    }

    /// The state has applied all entries up to `index`.
    pub(crate) fn applied(&mut self, index: Index) {
        while let Some((at, membership)) = self.pending.pop_front_if(|(at, _)| *at <= index) {
            (self.applied, self.applied_at) = (membership, at);
        }
    }

    /// The state was replaced by one at `index` with this configuration. The log may have later
    /// ones.
    pub(crate) fn installed(&mut self, membership: Membership, index: Index) {
        self.pending.retain(|(at, _)| *at > index);
        (self.applied, self.applied_at) = (membership, index);
    }
}
