//! Decides whether a stuck process exits. The less it still does, the less it has to prove:
//!
//! | what is stuck | it must be able to start again | the other members of its shards |
//! |---|---|---|
//! | the whole runtime, or all workers | no | |
//! | one of several workers | yes | |
//! | writing, so that it accepts no entries | yes | are not stuck too |
//! | anything else | yes | have a sound majority |
//!
//! What is not known counts against an exit.

use pulse::Work;

use crate::standstill::Part;

/// A part is reported for at least so many rounds before an exit. So peers with the same fault
/// learn of each other.
const LEAST_REPORTED: u32 = 5;
/// A worker has waited for so many seconds when it reports a hung disk.
const HUNG_DISK_WAITED: u32 = 30;
/// A wait for the surroundings prevents an exit after so many rounds, before it is reported.
const OUTSIDE_DOUBT: u32 = 3;

/// The other members of this node's shards, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Peers {
    /// Each shard keeps a majority without this node.
    Sound,
    /// A shard does not, because members are silent or behind.
    Missing,
    /// A shard does not, and one of its other members is stuck.
    Stuck,
}

/// Whether a new process would start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Restart {
    Possible,
    /// With the reason.
    Blocked(String),
}

/// When a process exits, in rounds of standstill.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limit {
    pub(crate) rounds: u32,
    /// A random addition, so that processes with the same fault don't exit together.
    pub(crate) jitter: u32,
}

impl Limit {
    fn is_passed_by(self, part: &Part) -> bool {
        if part.work == Work::HungDisk {
            return part.rounds + HUNG_DISK_WAITED >= self.rounds;
        }
        let rounds = self.rounds.max(part.limit() + LEAST_REPORTED);
        !part.is_outside() && part.rounds >= rounds.saturating_add(self.jitter)
    }
}

/// All that the verdict depends on.
#[derive(Debug)]
pub(crate) struct Facts {
    /// `None` if the process never exits.
    pub(crate) limit: Option<Limit>,
    /// All busy parts, also those that move.
    pub(crate) parts: Vec<Part>,
    pub(crate) runtime_threads: usize,
    /// `None` without a recent answer.
    pub(crate) peers: Option<Peers>,
    /// `None` without a recent answer.
    pub(crate) restart: Option<Restart>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// No exit is due.
    #[default]
    Run,
    /// An exit is due, but the shards may need this node. With the reason.
    StayForPeers(String),
    /// They don't, but the process may not start again. With the reason.
    StayForRestart(String),
    Exit,
}

impl Facts {
    pub(crate) fn verdict(&self) -> Verdict {
        let is_overdue = |part: &&Part| self.limit.is_some_and(|it| it.is_passed_by(part));
        let overdue: Vec<_> = self.parts.iter().filter(is_overdue).collect();
        if overdue.is_empty() {
            return Verdict::Run;
        }
        let dead = |work| overdue.iter().filter(|it| it.work == work).count();
        let workers = self.parts.iter().filter(|it| it.work == Work::Worker);
        let has_dead_worker = dead(Work::Worker) > 0;
        let are_workers_dead = has_dead_worker && dead(Work::Worker) == workers.count();
        if are_workers_dead || dead(Work::Runtime) == self.runtime_threads {
            return Verdict::Exit;
        }
        if let Some(why) = self.peers_obstacle(dead(Work::HungDisk) > 0)
            && !has_dead_worker
            && !mutant!(ExitWithoutMajority)
        {
            return Verdict::StayForPeers(why.to_owned());
        }
        match self.start_obstacle() {
            Some(why) if !mutant!(ExitWithoutRestart) => Verdict::StayForRestart(why),
            _ => Verdict::Exit,
        }
    }

    fn peers_obstacle(&self, has_hung_disk: bool) -> Option<&'static str> {
        match self.peers {
            Some(Peers::Sound) => None,
            Some(Peers::Missing) if has_hung_disk => None,
            Some(Peers::Missing) => Some("a shard would lose its majority"),
            Some(Peers::Stuck) => Some("other data nodes are stuck too"),
            None => Some("it does not know yet whether the cluster can do without it"),
        }
    }

    fn start_obstacle(&self) -> Option<String> {
        let hangs = |it: &&Part| it.is_outside() && it.rounds >= OUTSIDE_DOUBT;
        if let Some(part) = self.parts.iter().find(hangs) {
            return Some(format!("it could not start again: {} hangs", part.name()));
        }
        match &self.restart {
            Some(Restart::Possible) => None,
            Some(Restart::Blocked(why)) => Some(format!("it could not start again: {why}")),
            None => Some("it does not know yet whether it could start again".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests;
