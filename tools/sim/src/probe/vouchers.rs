//! Follows the vouchers of one worker: those that it publishes, and those that routers bring.

use std::collections::BTreeMap;

use datanode::operation::Shortcut;
use datanode::worker::{Input, Outputs, Worker};
use model::{Level, ShardId};
use raft::{Replica, Role, Voucher};

use super::Leaders;

/// What a router's voucher has met at a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Vouched {
    /// It has spared a read its round. So it has in all further cases but [`Self::AtDeposedLeader`].
    Anywhere,
    /// The shard has had another leader before.
    AtNewLeader,
    /// The shard already has a leader of a later term.
    AtDeposedLeader,
    InJointConfiguration,
    /// The shard comes from a split.
    InChild,
    /// The leader's process is not upgraded yet.
    AtOldLevel,
    /// The leader's process has the level of this version.
    AtCurrentLevel,
}

impl Vouched {
    /// The name for reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Anywhere => "vouched reads",
            Self::AtNewLeader => "vouched reads at a new leader",
            Self::AtDeposedLeader => "vouchers that reached a deposed leader",
            Self::InJointConfiguration => "vouched reads in a joint configuration",
            Self::InChild => "vouched reads in a child",
            Self::AtOldLevel => "vouched reads at a leader of the old level",
            Self::AtCurrentLevel => "vouched reads at a leader of the current level",
        }
    }
}

#[derive(Default)]
pub(super) struct Vouchers {
    pub(super) published: BTreeMap<ShardId, Voucher>,
    /// The shards of the reads that routers have brought with a voucher in this turn.
    brought: Vec<ShardId>,
    /// The number of those that followers have forwarded with one.
    forwarded: u64,
}

impl Vouchers {
    pub(super) fn note_inputs(&mut self, inputs: &[Input]) {
        for input in inputs {
            let Input::Requests(requests) = input else {
                continue;
            };
            for request in requests {
                match request.shortcut {
                    Some(Shortcut::Vouched(_)) if request.forwarded => self.forwarded += 1,
                    Some(Shortcut::Vouched(_)) => self.brought.push(request.shard),
                    _ => {}
                }
            }
        }
    }

    pub(super) fn note_published(&mut self, outputs: &Outputs) {
        for &(shard, voucher) in &outputs.vouchers {
            match voucher {
                Some(voucher) => self.published.insert(shard, voucher),
                None => self.published.remove(&shard),
            };
        }
    }

    /// Ends a turn, and counts what its vouchers have met.
    pub(super) fn count(
        &mut self,
        worker: &Worker,
        outputs: &Outputs,
        level: Level,
        leaders: &Leaders,
    ) {
        let brought = std::mem::take(&mut self.brought);
        let arrived = brought.len() as u64 + std::mem::take(&mut self.forwarded);
        // The worker does not say which vouchers it has taken. So only whole turns count.
        let has_taken_all = outputs.vouched_reads >= arrived;
        for shard in brought {
            let mut replicas = worker.replicas();
            let leads = |replica: &Replica| replica.role() == Role::Leader;
            let Some((_, leader)) = replicas.find(|it| it.0 == shard && leads(it.1)) else {
                continue;
            };
            if leaders.of(shard).is_some_and(|it| it.0 > leader.term().0) {
                leaders.note_vouched(Vouched::AtDeposedLeader);
            }
            if has_taken_all {
                count_served(shard, leader, level, leaders);
            }
        }
    }
}

fn count_served(shard: ShardId, leader: &Replica, level: Level, leaders: &Leaders) {
    leaders.note_vouched(Vouched::Anywhere);
    if leaders.has_changed(shard) {
        leaders.note_vouched(Vouched::AtNewLeader);
    }
    if !leader.membership().outgoing.is_empty() {
        leaders.note_vouched(Vouched::InJointConfiguration);
    }
    if shard.parent().is_some() {
        leaders.note_vouched(Vouched::InChild);
    }
    if level == Level::FLOOR {
        leaders.note_vouched(Vouched::AtOldLevel);
    } else {
        leaders.note_vouched(Vouched::AtCurrentLevel);
    }
}
