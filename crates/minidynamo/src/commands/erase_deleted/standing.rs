//! Judges how far a data node has come with a request.

use api::v1::{ErasurePhase, NodeStatus};

use crate::output::erasure;

/// The progress is shown in steps of so many percent.
const PERCENT_STEP: u32 = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    /// It has not got the request, or has lost it.
    Unasked,
    /// It does not answer, and may be restarting.
    Silent,
    /// With the percentage of its round.
    Working(u32),
    Done,
    /// Something holds data, and may do so for long.
    Held,
    /// It has not answered for a while.
    Down,
    /// Its release does not erase.
    TooOld,
    /// Its clock has not reached the time.
    ClockBehind,
}

impl Standing {
    /// `wanted` is the time that the node has named for a request with `before_millis`.
    pub(super) fn of(node: &NodeStatus, wanted: Option<u64>, before_millis: u64) -> Self {
        if !node.reachable {
            return Self::Silent;
        }
        let Some(erasure) = &node.erasure else {
            return Self::TooOld;
        };
        match wanted {
            None => Self::Unasked,
            Some(wanted) if wanted < before_millis => Self::ClockBehind,
            Some(wanted) if erasure::erased_on(node) >= Some(wanted) => Self::Done,
            Some(wanted) if erasure.wanted_millis < wanted => Self::Unasked,
            Some(_) => match erasure.phase() {
                ErasurePhase::Held => Self::Held,
                ErasurePhase::Working => Self::Working(erasure.percent),
                ErasurePhase::Idle | ErasurePhase::Preparing => Self::Working(0),
            },
        }
    }

    /// Whether it is worth waiting for.
    pub(super) fn may_change(self) -> bool {
        matches!(self, Self::Unasked | Self::Silent | Self::Working(_))
    }

    /// Lines that say why the node is not done.
    fn obstacles(self, node: &NodeStatus) -> Vec<String> {
        let why = match self {
            Self::Done => return Vec::new(),
            Self::Unasked | Self::Working(_) | Self::Held => return erasure::holds(node),
            Self::Silent => "does not answer",
            Self::Down => "is down: start it, or replace it and wipe its disk",
            Self::TooOld => "runs a release that does not erase: upgrade it",
            Self::ClockBehind => "has a clock that is behind the router's: correct it",
        };
        vec![format!("data node {} {why}", node.address)]
    }
}

/// Why the nodes are not done. One that is down comes first, because it holds the others up.
pub(super) fn obstacles(nodes: &[(NodeStatus, Standing)]) -> Vec<String> {
    let mut nodes: Vec<_> = nodes.iter().collect();
    nodes.sort_by_key(|(_, it)| !matches!(it, Standing::Down | Standing::Silent));
    let lines = nodes.iter().flat_map(|(node, it)| it.obstacles(node));
    lines.collect()
}

/// One line. It changes only when something has happened.
pub(super) fn progress(nodes: &[(NodeStatus, Standing)]) -> String {
    let percent_of = |standing| match standing {
        Standing::Done => 100,
        Standing::Working(percent) => percent,
        _ => 0,
    };
    let sum: u32 = nodes.iter().map(|(_, it)| percent_of(*it)).sum();
    let percent = sum / nodes.len().max(1) as u32 / PERCENT_STEP * PERCENT_STEP;
    let done = nodes.iter().filter(|(_, it)| *it == Standing::Done).count();
    let line = format!("{percent} %, {done} of {} data nodes done", nodes.len());
    match obstacles(nodes).first() {
        Some(obstacle) => format!("{line}; {obstacle}"),
        None => line,
    }
}

#[cfg(test)]
mod tests {
    use api::v1::Erasure;

    use super::*;

    #[test]
    fn a_node_is_done_only_at_the_time_that_it_has_named_itself() {
        use ErasurePhase::{Held, Idle, Working};

        for (erased, pending, phase, wanted, expected) in [
            (150, 0, Idle, None, Standing::Unasked),
            (150, 151, Working, Some(151), Standing::Working(40)),
            (151, 0, Idle, Some(151), Standing::Done),
            (50, 151, Held, Some(151), Standing::Held),
            // A restart has lost the request, or a snapshot has set the time back.
            (50, 0, Idle, Some(151), Standing::Unasked),
            (0, 0, Idle, Some(100), Standing::Unasked),
            (90, 0, Idle, Some(90), Standing::ClockBehind),
        ] {
            let mut node = NodeStatus {
                reachable: true,
                erasure: Some(Erasure {
                    erased_before_millis: erased,
                    wanted_millis: pending,
                    phase: phase.into(),
                    percent: 40,
                    ..Erasure::default()
                }),
                ..NodeStatus::default()
            };
            assert_eq!(Standing::of(&node, wanted, 100), expected);
            node.erasure = None;
            assert_eq!(Standing::of(&node, wanted, 100), Standing::TooOld);
            node.reachable = false;
            assert_eq!(Standing::of(&node, wanted, 100), Standing::Silent);
        }
    }
}
