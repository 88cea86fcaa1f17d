//! Comparing the replicas of a shard by hashes of their content.
//!
//! At a checkpoint every replica hashes its content at the same log index and reports the hash to
//! the others. Equal logs give equal content, so different hashes mean that a replica is faulty:
//! because of a bug, a flipped bit or a disk error. A replica can't detect that by itself, but a
//! majority can.
//!
//! | reports of 3 voters at one index, our own first | verdict |
//! |---|---|
//! | `x` | undecided |
//! | `x` `x` | agree |
//! | `x` `y` | disputed: the third report will decide |
//! | `x` `x` `y` | the third replica differs |
//! | `x` `y` `y` | ours differs: this replica must stop |
//! | `x` `y` `z` | no majority |
//!
//! A replica that is known to have wrong content [abstains](ContentComparison::ABSTENTION). The
//! others then decide among themselves, so two replicas with the same loss can't outvote the third.
//!
//! A verdict remains valid until a later index gives another one. So a shard without a majority of
//! equal hashes accepts writes again when its replicas agree at a later checkpoint. Reports that
//! are still arriving don't reset an earlier verdict.
//!
//! # Caveats
//!
//! * If a voter is unavailable, a dispute can't be resolved and the correct replica is unknown.
//!   Code that needs the correct state must then treat it like "no majority".
//! * Reports for an index before the current verdict, or before the few indexes that are kept, are
//!   ignored. A lagging replica is compared when it has caught up.

use std::collections::BTreeMap;

use model::NodeId;
use storage::meta::ContentHash;

/// The number of indexes for which reports are kept, the highest ones.
const KEPT: usize = 4;

/// The result of comparing the replicas' content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// No majority is equal yet, and no reports differ.
    Undecided,
    /// A majority including this replica is equal, and no report differs.
    Agree,
    /// A majority including this replica is equal, and these replicas differ, so they stop. Sorted
    /// by id.
    OthersDiffer(Vec<NodeId>),
    /// A majority without this replica is equal, so this replica must stop.
    OwnDiffers,
    /// Reports differ and none has a majority yet. The missing reports will decide.
    Disputed,
    /// Reports differ and none can reach a majority any more. The shard must reject writes and
    /// consistent reads.
    NoMajority,
}

/// The reports of the last checkpoints, and the resulting verdict.
#[derive(Debug, Clone)]
pub struct ContentComparison {
    voters: Vec<NodeId>,
    own: NodeId,
    reports: BTreeMap<u64, BTreeMap<NodeId, ContentHash>>,
    /// The index of the current verdict, and the verdict.
    standing: (u64, Verdict),
}

impl ContentComparison {
    /// What a replica reports in place of its hash. It counts for the receiver's latest checkpoint.
    pub const ABSTENTION: ContentHash = ContentHash(u128::MAX);

    /// Creates a comparison of the replicas on these nodes. `own` is this replica's node.
    pub fn new(mut voters: Vec<NodeId>, own: NodeId) -> Self {
        voters.sort_unstable();
        voters.dedup();
        Self {
            voters,
            own,
            reports: BTreeMap::new(),
            standing: (0, Verdict::Undecided),
        }
    }

    /// Adds the hash of a replica (including this one) at an index, and returns the current
    /// verdict.
    ///
    /// A second report of a replica for the same index replaces the first. Reports from non-voters
    /// are ignored.
    pub fn report(&mut self, node: NodeId, mut index: u64, hash: ContentHash) -> Verdict {
        if hash == Self::ABSTENTION {
            let own = self.reports.iter().rfind(|it| it.1.contains_key(&self.own));
            index = own.map_or(index, |it| *it.0);
        }
        let (decided_at, _) = self.standing;
        if self.voters.contains(&node) && index >= decided_at {
            self.reports.entry(index).or_default().insert(node, hash);
            while self.reports.len() > KEPT {
                self.reports.pop_first();
            }
            self.decide(index);
        }
        self.verdict().clone()
    }

    /// The current verdict.
    pub fn verdict(&self) -> &Verdict {
        &self.standing.1
    }

    /// Whether the current verdict names this replica as different from the majority.
    pub fn differs(&self, node: NodeId) -> bool {
        matches!(self.verdict(), Verdict::OthersDiffer(nodes) if nodes.contains(&node))
            && !mutant!(LeadershipToCondemned)
    }

    fn decide(&mut self, index: u64) {
        let Some(reports) = self.reports.get(&index) else {
            return;
        };
        match self.judge(reports) {
            Verdict::Undecided => {}
            verdict => {
                self.standing = (index, verdict);
                self.reports = self.reports.split_off(&index);
            }
        }
    }

    fn judge(&self, reports: &BTreeMap<NodeId, ContentHash>) -> Verdict {
        let missing = self.voters.len() - reports.len();
        let mut votes = reports.clone();
        votes.retain(|_, hash| *hash != Self::ABSTENTION);
        let (reports, electorate) = (&votes, votes.len() + missing);
        let majority = electorate / 2 + 1;
        let count = |hash: &ContentHash| reports.values().filter(|other| *other == hash).count();
        let Some((hash, most)) = reports
            .values()
            .map(|hash| (*hash, count(hash)))
            .max_by_key(|(_, count)| *count)
        else {
            return Verdict::Undecided;
        };
        if most >= majority {
            return self.judge_by(hash, reports);
        }
        match most {
            _ if most + missing < majority => Verdict::NoMajority,
            _ if most < reports.len() => Verdict::Disputed,
            _ => Verdict::Undecided,
        }
    }

    /// The verdict if a majority has the hash `right`.
    fn judge_by(&self, right: ContentHash, reports: &BTreeMap<NodeId, ContentHash>) -> Verdict {
        match reports.get(&self.own) {
            None => return Verdict::Undecided,
            Some(own) if *own != right => return Verdict::OwnDiffers,
            Some(_) => {}
        }
        let differs = reports.iter().filter(|(_, hash)| **hash != right);
        let others: Vec<NodeId> = differs.map(|(node, _)| *node).collect();
        if others.is_empty() {
            Verdict::Agree
        } else {
            Verdict::OthersDiffer(others)
        }
    }
}

#[cfg(test)]
mod tests;
