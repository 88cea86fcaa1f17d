//! A *hold* is something that still needs deleted data, or keeps the node from erasing it.

use std::time::Duration;

use api::v1;
pub(crate) use api::v1::ErasureHoldReason as Reason;
use model::limits::RESPONSE_MILLIS;

/// Enough for an election, or for an index to get its last changes.
const USUAL_PATIENCE: Duration = Duration::from_secs(15);
/// Enough for responses to expire, and for the next round of a history.
const EXPIRY_PATIENCE: Duration = Duration::from_mins(3);
/// Enough for most snapshots and checks of a shard.
const READER_PATIENCE: Duration = Duration::from_mins(10);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Hold {
    pub(crate) reason: Reason,
    /// The name of its table. Empty if it concerns the whole node.
    pub(crate) table: String,
    /// It has nothing that was deleted before this time. `None`: that is unknown.
    pub(crate) since: Option<u64>,
}

impl Hold {
    pub(crate) fn of_node(reason: Reason) -> Self {
        Self {
            reason,
            table: String::new(),
            since: None,
        }
    }

    pub(crate) fn of_arrival(since: Option<u64>) -> Self {
        Self {
            since,
            ..Self::of_node(Reason::Arrival)
        }
    }

    /// Whether it may have data that was deleted before this time.
    pub(crate) fn prevents(&self, goal: u64) -> bool {
        self.since < Some(goal)
    }

    /// For the status. A stream keeps its records for `stream_millis`.
    pub(crate) fn describe(&self, goal: u64, stream_millis: u64) -> v1::ErasureHold {
        let until_millis = match self.reason {
            Reason::Stream => goal + stream_millis,
            Reason::Responses => goal + RESPONSE_MILLIS,
            _ => 0,
        };
        v1::ErasureHold {
            reason: self.reason.into(),
            table: self.table.clone(),
            until_millis,
        }
    }
}

/// The time that a round can publish, if it began at `begun` beside these holds.
pub(crate) fn reach_of(begun: u64, holds: &[Hold]) -> Option<u64> {
    let times = holds.iter().map(|it| it.since);
    times.fold(Some(begun), Option::min)
}

/// For how long a hold counts as passing.
pub(crate) fn patience(reason: Reason) -> Duration {
    match reason {
        Reason::Stream | Reason::Responses | Reason::History => EXPIRY_PATIENCE,
        Reason::Reader => READER_PATIENCE,
        _ => USUAL_PATIENCE,
    }
}

/// Whether all these holds may end soon, after the node has already waited so long for them.
pub(crate) fn is_worth_waiting(holds: &[v1::ErasureHold], waited: Duration, now: u64) -> bool {
    holds.iter().all(|hold| {
        let patience = patience(hold.reason());
        let left = Duration::from_millis(hold.until_millis.saturating_sub(now));
        waited < patience && left < patience
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hold(reason: Reason, since: Option<u64>) -> Hold {
        Hold {
            since,
            ..Hold::of_node(reason)
        }
    }

    #[test]
    fn a_round_reaches_to_its_oldest_hold_and_nowhere_beside_an_unknown_one() {
        let stream = hold(Reason::Stream, Some(40));
        assert_eq!(reach_of(100, &[]), Some(100));
        assert_eq!(reach_of(100, std::slice::from_ref(&stream)), Some(40));
        assert_eq!(reach_of(100, &[stream, hold(Reason::Split, None)]), None);
    }

    #[test]
    fn a_request_waits_for_responses_but_not_for_a_stream() {
        let [stream, responses, split] = [Reason::Stream, Reason::Responses, Reason::Split]
            .map(|it| hold(it, None).describe(1000, 24 * 3600 * 1000));
        for (holds, seconds, expected) in [
            (vec![responses.clone()], 100, true),
            (vec![responses.clone()], 200, false),
            (vec![responses.clone(), stream], 0, false),
            (vec![responses.clone(), split.clone()], 5, true),
            (vec![responses, split], 20, false),
        ] {
            let waited = Duration::from_secs(seconds);
            let found = is_worth_waiting(&holds, waited, 1000 + seconds * 1000);
            assert_eq!(found, expected, "{holds:?} after {seconds} s");
        }
    }
}
