//! Decides what becomes of an operation: it is answered from memory at once, refused, or gathered
//! for a worker or for another thread.
//!
//! Only a gathered operation needs a correlation id. The node asks for that last, so a caller in this
//! process prepares nothing for a read that is answered at once.

use std::collections::BTreeMap;

use api::Error;
use api::internal::operation::Shortcut as Offered;
use model::{Consistency, Operation, Read, Response, ShardId, limits};
use raft::Index;
use rpc::Envelope;

use super::Intake;
use super::reads::{DiskRead, Pages};
use crate::admission::{Permit, overloaded};
use crate::operation::{Reply, ReplySink as _, Request, ShardResult, Shortcut};
use crate::replica_readers::EventualRead;
use crate::service::unsound::submit_if_readable;
use crate::worker::Input;

/// An operation that is within its limits.
pub(super) struct Arrival {
    pub(super) envelope: Envelope,
    pub(super) operation: Operation,
    /// On the node's monotonic clock.
    pub(super) deadline_millis: u64,
}

/// What has become of an operation that was not refused.
pub(super) enum Admitted {
    Answered(Response),
    /// The node has asked the caller to wait.
    Waits,
}

impl Admitted {
    /// What the caller must be told now.
    pub(super) fn answer(admitted: Result<Self, Error>) -> Option<ShardResult> {
        match admitted {
            Ok(Self::Answered(response)) => Some(Ok(response)),
            Ok(Self::Waits) => None,
            Err(error) => Some(Err(error)),
        }
    }
}

/// Operations that wait, and have not started yet.
#[derive(Default)]
pub(super) struct Gathered {
    /// By the number of their worker.
    requests: BTreeMap<usize, Vec<Request>>,
    pub(super) disk_reads: Vec<DiskRead>,
    pages: Pages,
}

/// When the node gives up an operation.
pub(super) fn deadline(arrived_millis: u64, timeout_millis: u32) -> u64 {
    arrived_millis + u64::from(timeout_millis).min(limits::MAX_DATA_DEADLINE_MILLIS)
}

impl Intake {
    /// See the [module](self). `wait` returns the correlation id, or `None` if the caller can't wait.
    pub(super) fn admit(
        &self,
        arrival: Arrival,
        now_millis: u64,
        gathered: &mut Gathered,
        wait: impl FnOnce() -> Option<u64>,
    ) -> Result<Admitted, Error> {
        let Arrival {
            envelope,
            mut operation,
            deadline_millis,
        } = arrival;
        self.scheduler.hear_router(envelope.demand);
        let shard = envelope.shard;
        if let Operation::Read(Read::Get {
            key,
            consistency: consistency @ (Consistency::Eventual | Consistency::Any),
        }) = operation
        {
            return match self.readers.read(shard, &key, now_millis, consistency) {
                EventualRead::Answered(answer) => answer.map(Admitted::Answered),
                EventualRead::NeedsDisk(reader) => {
                    let read = wait().map(|correlation| (correlation, reader, key));
                    gathered.disk_reads.extend(read);
                    Ok(Admitted::Waits)
                }
            };
        }
        if let Operation::Read(Read::Voucher) = operation {
            return self.vouch(shard).map(Admitted::Answered);
        }
        let mut shortcut = None;
        if let Operation::Read(read) = &mut operation {
            let needs_leader = self.readers.require_backfill(shard, read);
            if now_millis < deadline_millis
                && let Some(reader) = self.readers.for_query(shard, read, now_millis)
            {
                return self.query(reader, read, &mut gathered.pages, wait);
            }
            shortcut = envelope
                .shortcut
                .and_then(|it| self.accept(it, needs_leader));
        }
        if let Some(answer) = self.readers.answer_for_split(shard, &operation, now_millis) {
            return answer.map(Admitted::Answered);
        }
        let permit = self.permit(shard, &operation, now_millis)?;
        if let Some(correlation) = wait() {
            // The applier reads a recent item without changing threads.
            if let Operation::Read(Read::Get { key, .. }) = &operation
                && let Some(reader) = self.readers.get(shard)
            {
                reader.warm(key);
            }
            let reply = self.reply(correlation, operation.is_write(), permit);
            let request = Request {
                shard,
                operation,
                deadline_millis,
                forwarded: envelope.forwarded,
                shortcut,
                reply,
            };
            self.gather(request, gathered);
        }
        Ok(Admitted::Waits)
    }

    /// The shortcut of a read, unless it does not count.
    fn accept(&self, offered: Offered, needs_leader: bool) -> Option<Shortcut> {
        match offered {
            Offered::AtLeast(_) | Offered::IfApplied(_) if needs_leader => None,
            Offered::AtLeast(index) => Some(Shortcut::AtLeast(Index(index))),
            Offered::IfApplied(index) => Some(Shortcut::IfApplied(Index(index))),
            Offered::Voucher(voucher) => self.senders.check(voucher).map(Shortcut::Vouched),
        }
    }

    /// Fails if the node has no room for an operation that goes to a worker.
    fn permit(
        &self,
        shard: ShardId,
        operation: &Operation,
        now_millis: u64,
    ) -> Result<Permit, Error> {
        let board = self.readers.board();
        let is_behind = || {
            let behind = board.most_behind(self.clock.now().wall_millis);
            behind.is_some_and(|(_, millis)| millis > 30_000)
        };
        if let Operation::Command(command) = operation
            && command.is_client_write()
            && (board.is_throttled(shard, now_millis) || mutant!(OutageThrottles) && is_behind())
        {
            return Err(overloaded("a global index of the table can't keep up"));
        }
        let page_bytes = match operation {
            Operation::Read(read) => read.page_bytes(),
            Operation::Command(_) => 0,
        };
        self.admission.admit(operation.encoded_len() + page_bytes)
    }

    pub(super) fn reply(&self, correlation: u64, is_write: bool, permit: Permit) -> Reply {
        Reply::new(self.sink.clone(), correlation, is_write, Some(permit))
    }

    fn gather(&self, request: Request, gathered: &mut Gathered) {
        let damage = &self.readers.board().damage;
        if damage.is_unsound(request.shard) && request.operation.is_write() {
            let (readers, workers) = (self.readers.clone(), self.workers.clone());
            let submit = move || submit_if_readable(&readers, &workers, request);
            self.sink.run(Box::new(submit));
        } else {
            let requests = gathered.requests.entry(self.workers.slot_of(request.shard));
            requests.or_default().push(request);
        }
    }

    /// Sends the requests to the workers, and starts the reads.
    pub(super) fn hand_in(&self, gathered: &mut Gathered) {
        for (slot, requests) in std::mem::take(&mut gathered.requests) {
            self.workers.send_to(slot, Input::Requests(requests));
        }
        self.start_pages(&mut gathered.pages);
        self.read_from_disk(&mut gathered.disk_reads);
    }
}
