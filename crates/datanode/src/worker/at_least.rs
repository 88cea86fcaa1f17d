//! Reads for which the log up to an index is enough: those of a router's own writes.
//!
//! Any replica that is not behind may answer them. A follower learns of a commit at about the same
//! time as a router in its region, so it waits a moment for the index. After that, the read goes to
//! the leader like any consistent read.
//!
//! The queries of a busy key come to all replicas, and never wait: a follower that lacks the index
//! passes them on at once. That is rare, because they make the leader announce its commits promptly.
//!
//! The applier runs a group's jobs in order. So a read sees each entry that was handed out before
//! it, and each snapshot whose installation was reported.

use model::ShardId;
use raft::Index;

use super::group::{EarlyRead, Group, Running};
use super::requests::read_now;
use super::state::{Turn, Worker};
use crate::operation::{Request, Shortcut};

/// A busy leader announces its commits a tick late.
const LONGEST_WAIT_MILLIS: u64 = 80;

impl EarlyRead {
    pub(super) fn new(request: Request, index: Index, turn: &Turn) -> Self {
        Self {
            index,
            until_millis: turn.now.monotonic_millis + LONGEST_WAIT_MILLIS,
            request: Request {
                shortcut: None,
                ..request
            },
        }
    }
}

impl Running {
    /// The index from which on this replica may answer the request by itself.
    pub(super) fn sufficient_index(&self, request: &Request) -> Option<Index> {
        let index = match request.shortcut? {
            Shortcut::AtLeast(index) => index,
            Shortcut::IfApplied(_) if mutant!(BusyKeyUnchecked) => Index(0),
            Shortcut::IfApplied(index) if index <= self.handed => index,
            Shortcut::IfApplied(_) | Shortcut::Vouched(_) => return None,
        };
        let is_behind = self.freshness.is_behind(self.is_quiesced);
        (!is_behind || mutant!(OldReplicaHasOwnWrites)).then_some(index)
    }
}

impl Worker {
    /// Sends the reads to the applier whose entries it has got.
    pub(super) fn serve_early_reads(&mut self, shard: ShardId, turn: &mut Turn) {
        if let Some(reads) = self.early_reads.get_mut(&shard)
            && let Some(Group::Running(group)) = self.groups.get(&shard)
        {
            let reached = if mutant!(LoggedCountsAsApplied) {
                group.replica.last_index()
            } else {
                group.handed
            };
            for read in reads.extract_if(.., |it| it.index <= reached) {
                read_now(group, read.request, turn);
            }
        }
    }

    /// Called once per tick. It also ends the waits in groups that are quiesced, stopped or gone.
    pub(super) fn end_waits_of_early_reads(&mut self, turn: &mut Turn) {
        let (now, mut late) = (turn.now.monotonic_millis, Vec::new());
        self.early_reads.retain(|_, reads| {
            late.extend(reads.extract_if(.., |it| it.until_millis <= now));
            !reads.is_empty()
        });
        for read in late {
            self.request(read.request, turn);
        }
    }
}
