//! Decides which of several processes with the same node id is the node. These rules use no I/O.
//!
//! A lock keeps a second process out of a data directory, but nothing prevents copying the
//! directory. Two processes with the same id vote twice and confirm entries that they don't have,
//! so one of them must stop. Sessions can't decide which one, because a node keeps serving after
//! its session has ended. So every process that starts as a node begins an **epoch**: a number
//! together with the process's incarnation. It writes the epoch in this order:
//!
//! 1. to its data directory, as begun,
//! 2. to `/members/<node>`, by a write that fails if the record has changed since it was checked,
//! 3. to its data directory, as the last epoch that it held.
//!
//! It begins another epoch every hour, in the same way.
//!
//! A process serves and sends Raft messages only after its first epoch is recorded. If a directory
//! does not hold the epoch that the record names, it was copied before that epoch, so its log is
//! old.
//!
//! When a process starts, it checks the record ([`begin`]):
//!
//! | the record | result |
//! |---|---|
//! | does not exist, or names no epoch | the node is new, was removed, or the store is empty: it may begin |
//! | names the directory's last epoch, or one that the directory has begun | the node was stopped, killed or moved: it may begin |
//! | names an older epoch | the store was restored from a backup: it may begin |
//! | names an older epoch, and the directory's epoch is void | a copy that was started beside the original: refused |
//! | names a newer epoch, or a different one with the same number | a copy from before that epoch: refused |
//!
//! Before that, it contacts the address in the record. If another process of this node answers
//! there, the original is running, even without a session: refused.
//!
//! While a process runs, it checks the record again ([`go_on`]):
//!
//! | the record | result |
//! |---|---|
//! | names its epoch | nothing to do |
//! | does not exist, or names no epoch or an older one | the record was removed, or the store was restored: it writes its own epoch |
//! | names an older epoch, and its own is void | the original is running: this process is on a copy, and stops |
//! | names a newer epoch, or a different one with the same number | a copy was started while this process was cut off: it writes its own epoch, and marks all epochs up to the newer one as void |
//!
//! So if two processes run, the older one stays and the copy is void permanently. Until one of them
//! sees the other's record, [other nodes](crate::senders) accept only the process whose stream they
//! got first.
//!
//! | event | result |
//! |---|---|
//! | the original restarts in its place, after a shutdown or a SIGKILL | continues at once |
//! | the directory was moved, and the original never starts again | continues once the old session has ended |
//! | after such a move, the original starts again | refused: its log is old |
//! | a copy starts while the original runs and is reachable | refused |
//! | the same, but the original is cut off from the coordination store and reachable by the copy | refused |
//! | the same, but the copy can't reach it either | the copy runs, and stops when the original reaches the store again |
//! | the original stops before it reaches the store again | the copy becomes the node; the original is refused |
//! | two copies start at the same time | one of them continues |
//! | a copy of a removed node starts, or an old copy starts and the store was restored from a backup that is older than the copy | may begin, because no record shows that it is a copy |

use coordination::records::{Epoch, MemberRecord};
use serde::{Deserialize, Serialize};

/// What a data directory has recorded about its node's epochs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Held {
    /// The last epoch in which a process on this directory was the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) last: Option<Epoch>,
    /// Epochs that were begun after the last one. The member record may or may not name one of
    /// them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) begun: Vec<Epoch>,
}

impl Held {
    fn holds(&self, epoch: Epoch) -> bool {
        self.last == Some(epoch) || self.begun.contains(&epoch)
    }

    fn newest(&self) -> u64 {
        let all = self.last.iter().chain(&self.begun);
        all.map(|epoch| epoch.number).max().unwrap_or_default()
    }
}

/// Why a process must not be the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refusal {
    /// The directory was copied before the node's latest epoch.
    #[error(
        "this directory is an outdated copy: the node has since run on another directory. Start \
         it with that directory, or start a new node with an empty one"
    )]
    OldCopy,
    /// The copy was started while the original was running.
    #[error(
        "this directory is a copy of one that is in use by the running node. Remove the copy, or \
         start a new node with an empty directory"
    )]
    StartedBeside,
}

/// Returns the number of the epoch that a process may begin.
pub(super) fn begin(held: &Held, record: Option<&MemberRecord>) -> Result<u64, Refusal> {
    let named = record.and_then(|record| record.epoch);
    let void_to = record.and_then(|record| record.void_to).unwrap_or_default();
    let newest = held.newest();
    if let Some(named) = named.filter(|named| !held.holds(*named)) {
        if newest <= named.number {
            return Err(Refusal::OldCopy);
        }
        if newest <= void_to {
            return Err(Refusal::StartedBeside);
        }
    }
    let highest = named.map_or(0, |named| named.number);
    Ok(highest.max(void_to).max(newest) + 1)
}

/// Returns the record that a running process must write, if any. `own` is the process's own record.
pub(super) fn go_on(
    own: &MemberRecord,
    found: Option<&MemberRecord>,
) -> Result<Option<MemberRecord>, Refusal> {
    let (Some(found), Some(epoch)) = (found, own.epoch) else {
        return Ok(Some(own.clone()));
    };
    let void_to = found.void_to.unwrap_or_default();
    // Only an operator's command changes this.
    let draining = found.draining;
    let mut next = MemberRecord {
        draining,
        ..own.clone()
    };
    match found.epoch {
        Some(named) if named == epoch => next.void_to = found.void_to,
        Some(named) if named.number <= epoch.number && epoch.number <= void_to => {
            return Err(Refusal::StartedBeside);
        }
        Some(named) if named.number >= epoch.number => {
            next.void_to = Some(named.number.max(void_to));
        }
        Some(_) | None => {}
    }
    Ok((next != *found).then_some(next))
}

#[cfg(test)]
mod tests {
    use model::NodeId;

    use super::*;

    fn epoch(number: u64, incarnation: u64) -> Epoch {
        Epoch {
            number,
            incarnation,
        }
    }

    fn record(epoch: Option<Epoch>, void_to: Option<u64>) -> MemberRecord {
        MemberRecord {
            id: NodeId(1),
            address: "h:1".into(),
            zone: None,
            epoch,
            void_to,
            draining: false,
            level: model::Level::CURRENT,
        }
    }

    fn named(number: u64, incarnation: u64) -> MemberRecord {
        record(Some(epoch(number, incarnation)), None)
    }

    fn held(last: Epoch) -> Held {
        Held {
            last: Some(last),
            begun: Vec::new(),
        }
    }

    #[test]
    fn a_node_begins_anew_where_it_was_the_last_or_where_nothing_is_known() {
        let last = held(epoch(3, 30));
        assert_eq!(begin(&last, Some(&named(3, 30))), Ok(4));
        assert_eq!(begin(&last, None), Ok(4), "forgotten, or an empty store");
        assert_eq!(begin(&last, Some(&record(None, None))), Ok(4));
        assert_eq!(begin(&last, Some(&named(1, 10))), Ok(4), "an older backup");
        assert_eq!(begin(&Held::default(), None), Ok(1));
        assert_eq!(begin(&Held::default(), Some(&record(None, None))), Ok(1));
    }

    #[test]
    fn a_epoch_that_was_begun_and_may_have_been_recorded_is_the_node_s_own() {
        let crashed = Held {
            begun: vec![epoch(4, 40), epoch(5, 50)],
            ..held(epoch(3, 30))
        };
        for recorded in [named(3, 30), named(4, 40), named(5, 50)] {
            assert_eq!(begin(&crashed, Some(&recorded)), Ok(6));
        }
        let first = Held {
            begun: vec![epoch(1, 10)],
            ..Held::default()
        };
        assert_eq!(begin(&first, Some(&named(1, 10))), Ok(2));
    }

    #[test]
    fn a_copy_of_before_the_recorded_epoch_is_refused() {
        for old in [held(epoch(3, 30)), Held::default()] {
            assert_eq!(begin(&old, Some(&named(4, 40))), Err(Refusal::OldCopy));
        }
        let another = begin(&held(epoch(4, 41)), Some(&named(4, 40)));
        assert_eq!(another, Err(Refusal::OldCopy));
    }

    #[test]
    fn of_two_that_run_the_older_one_stays_and_the_copy_is_void_for_good() {
        let (original, copy) = (named(3, 30), named(4, 40));
        let back = go_on(&original, Some(&copy)).unwrap().unwrap();
        assert_eq!((back.epoch, back.void_to), (original.epoch, Some(4)));
        assert_eq!(go_on(&original, Some(&back)), Ok(None), "it is settled");
        assert_eq!(go_on(&copy, Some(&back)), Err(Refusal::StartedBeside));
        let again = begin(&held(epoch(4, 40)), Some(&back));
        assert_eq!(again, Err(Refusal::StartedBeside));
        // The original's next epoch gets a number that the copy never had. That makes the copy an
        // old one.
        assert_eq!(begin(&held(epoch(3, 30)), Some(&back)), Ok(5));
        let later = begin(&held(epoch(4, 40)), Some(&named(5, 50)));
        assert_eq!(later, Err(Refusal::OldCopy));
    }

    #[test]
    fn a_copy_of_a_copy_is_void_as_well() {
        let back = go_on(&named(3, 30), Some(&named(5, 50))).unwrap().unwrap();
        for copy in [named(4, 40), named(5, 50)] {
            assert_eq!(go_on(&copy, Some(&back)), Err(Refusal::StartedBeside));
        }
    }

    #[test]
    fn a_store_that_was_restored_from_an_older_backup_ends_nobody() {
        let own = named(7, 70);
        for older in [
            named(5, 50),
            record(None, None),
            record(Some(epoch(3, 30)), Some(4)),
        ] {
            let written = go_on(&own, Some(&older)).unwrap();
            assert_eq!(written, Some(own.clone()));
        }
        assert_eq!(go_on(&own, None), Ok(Some(own.clone())));
    }

    #[test]
    fn a_tie_after_a_restored_backup_is_ended_by_the_one_that_sees_it() {
        let back = go_on(&named(7, 70), Some(&named(7, 71))).unwrap().unwrap();
        let other = go_on(&named(7, 71), Some(&back));
        assert_eq!(other, Err(Refusal::StartedBeside));
        assert_eq!(go_on(&named(7, 70), Some(&back)), Ok(None));
    }

    #[test]
    fn another_address_is_written_and_what_is_void_stays_void() {
        let found = record(Some(epoch(3, 30)), Some(4));
        let moved = MemberRecord {
            address: "h:2".into(),
            ..named(3, 30)
        };
        let written = go_on(&moved, Some(&found)).unwrap().unwrap();
        assert_eq!((&*written.address, written.void_to), ("h:2", Some(4)));
    }
}
