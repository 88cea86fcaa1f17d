//! Lets the requests of clients wait for their turn, and says what each one costs.
//!
//! Only operations on items wait. Administration, `status` and the later steps of a transaction
//! never do. Costs are rough microseconds of CPU time in the router and three replicas.

use std::pin::Pin;
use std::time::Duration;

use api::{Error, Reason};
use environment::{Cost, Flow, Lane, Scheduler, Turn};
use futures::FutureExt as _;
use model::{Key, Response, Scan, Search, Write};
use tokio::time::Instant;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::Database;
use super::call::Call;
use crate::core::access::limits::sent_bytes;
use crate::core::access::visit::{Operation, Visit};

/// A request or an answer of more bytes is not translated on the runtime's threads.
const LARGE_BYTES: usize = 32 << 10;

const GET: u64 = 70;
const GET_IN_BATCH: u64 = 20;
const PAGE: u64 = 100;
const WRITE: u64 = 150;
const WRITE_IN_BATCH: u64 = 60;
const READ_BYTES_PER_UNIT: u64 = 64;
const WRITTEN_BYTES_PER_UNIT: u64 = 32;
/// A transaction holds only the cost of its items, because it mostly waits. It is charged this
/// many times as much.
const TRANSACTION_FACTOR: u64 = 4;
/// The guess for the first pages of a scan.
const FIRST_SCAN: u64 = 4000;
/// The guess for the first searches.
const FIRST_SEARCH: u64 = 1000;
/// The numbers of a vector that the router parses, or that a shard prepares for its scan.
const PREPARED_NUMBERS_PER_UNIT: u64 = 16;
/// The dimensions of codes that a shard scans.
const SCANNED_NUMBERS_PER_UNIT: u64 = 150_000;
/// The entries that a shard reads to rank them.
const RANKED_BYTES_PER_UNIT: u64 = 512;

/// What all shards have done for one search.
#[derive(Clone, Copy, Default)]
pub(super) struct Effort {
    pub(super) answers: u64,
    /// A number of vectors.
    pub(super) scanned: u64,
    pub(super) read_bytes: u64,
    /// A shard has stopped because its hits were too large.
    pub(super) is_cut: bool,
}

/// What a client asks for.
#[derive(Clone, Copy)]
pub(super) enum Work<'a> {
    Get(&'a Key),
    Write(&'a Write),
    Page(&'a Scan),
    Search,
    Changes,
    TransactGet,
    Transaction { items: usize, bytes: usize },
}

impl Work<'_> {
    fn lane_and_cost(self, in_batch: bool) -> (Lane, Cost) {
        match self {
            Self::Get(_) if in_batch => (Lane::BatchGet, Cost::Usual(GET_IN_BATCH)),
            Self::Get(_) => (Lane::Get, Cost::Usual(GET)),
            Self::TransactGet => (Lane::BatchGet, Cost::Usual(PAGE)),
            Self::Write(write) => {
                let bytes = sent_bytes(write);
                let base = if in_batch { WRITE_IN_BATCH } else { WRITE };
                let is_bulk = in_batch || bytes > LARGE_BYTES;
                let lane = if is_bulk {
                    Lane::BulkWrite
                } else {
                    Lane::Write
                };
                (
                    lane,
                    Cost::Known(base + bytes as u64 / WRITTEN_BYTES_PER_UNIT),
                )
            }
            Self::Page(scan) if scan.partition.is_some() => (Lane::Query, Cost::Usual(PAGE)),
            Self::Page(_) => (Lane::Scan, Cost::Usual(FIRST_SCAN)),
            Self::Search => (Lane::Search, Cost::Usual(FIRST_SEARCH)),
            Self::Changes => (Lane::Stream, Cost::Usual(PAGE)),
            Self::Transaction { items, bytes } => {
                let cost = items as u64 * WRITE_IN_BATCH + bytes as u64 / WRITTEN_BYTES_PER_UNIT;
                (Lane::Transaction, Cost::Known(cost))
            }
        }
    }
}

/// A request that has its turn. The router's own requests need none.
pub(super) struct Admitted<'a>(Option<(&'a Visit, Lane, Turn)>);

impl Admitted<'_> {
    /// Ends a read of so many bytes. A large one keeps its turn while its answer is encoded.
    pub(super) fn has_read(self, bytes: usize) {
        self.end_read(bytes, 0);
    }

    /// The same for a search, whose hits have so many bytes.
    pub(super) fn has_searched(self, search: &Search, effort: Effort, bytes: usize) {
        let dimensions = (search.vector.len() / size_of::<f32>()) as u64;
        let work = effort.answers * GET_IN_BATCH
            + (1 + effort.answers) * dimensions / PREPARED_NUMBERS_PER_UNIT
            + effort.scanned * dimensions / SCANNED_NUMBERS_PER_UNIT
            + effort.read_bytes / RANKED_BYTES_PER_UNIT;
        self.end_read(bytes, work);
    }

    fn end_read(self, bytes: usize, other_work: u64) {
        let Some((visit, lane, mut turn)) = self.0 else {
            return;
        };
        let base = match lane {
            Lane::Get if !matches!(visit.operation, Operation::Streamed(_)) => GET,
            Lane::Get | Lane::BatchGet => GET_IN_BATCH,
            _ => PAGE,
        };
        turn.charge(base + other_work + bytes as u64 / READ_BYTES_PER_UNIT);
        let mut reads = visit.reads.lock();
        reads.bytes += bytes;
        // The other reads of a batch would wait for it.
        if bytes > LARGE_BYTES && lane != Lane::BatchGet {
            reads.turn = Some(turn);
        }
    }

    /// Ends a write. Only some responses tell the size of an updated item.
    pub(super) fn has_written(self, response: &Response) {
        if let (Some((_, _, mut turn)), Response::Written(written)) = (self.0, response) {
            turn.charge(WRITE + u64::from(written.bytes) / WRITTEN_BYTES_PER_UNIT);
        }
    }
}

impl Database {
    pub(crate) fn scheduler(&self) -> &Scheduler {
        &self.options.environment.scheduler
    }

    /// Executes a request with a body of so many bytes, which it decodes before it first waits.
    pub(crate) async fn decoding<F: Future>(
        &self,
        bytes: usize,
        mut request: Pin<&mut F>,
    ) -> F::Output {
        if bytes > LARGE_BYTES {
            let begin = self.scheduler().compute(|| request.as_mut().now_or_never());
            if let Some(output) = Box::pin(begin).await {
                return output;
            }
        }
        request.await
    }

    /// Encodes an answer from what the call has read.
    pub(crate) async fn encode<T>(&self, call: Call<'_>, encode: impl FnOnce() -> T) -> T {
        let visit = call.caller.visit();
        if visit.is_none_or(|visit| visit.reads.lock().bytes <= LARGE_BYTES) {
            return encode();
        }
        Box::pin(self.scheduler().compute(encode)).await
    }

    /// Waits until the request may run. Fails with `OVERLOADED` if that takes seconds.
    pub(super) async fn turn<'a>(
        &self,
        call: Call<'a>,
        table: &str,
        work: Work<'_>,
    ) -> Result<Admitted<'a>, Error> {
        let Some(visit) = call.caller.visit() else {
            return Ok(Admitted(None));
        };
        visit.reads.lock().turn = None;
        let (lane, cost) = work.lane_and_cost(visit.operation.is_batch());
        let key = visit.key_id().map_or(0, |id| xxh3_64(id.as_bytes()));
        let tenant = xxh3_64_with_seed(table.as_bytes(), key);
        let (scheduler, flow) = (self.scheduler(), Flow { tenant, lane });
        let mut turn = if let Some(turn) = scheduler.try_turn(flow, cost) {
            turn
        } else {
            let (begun, place) = (Instant::now(), self.place(table, work).unwrap_or(0));
            let turn = Box::pin(scheduler.turn(flow, cost, place, call.deadline)).await;
            visit.queued(begun.elapsed());
            turn.ok_or_else(|| too_many(table))?
        };
        if let (Lane::Transaction, Cost::Known(cost)) = (lane, cost) {
            turn.charge(TRANSACTION_FACTOR * cost);
        }
        Ok(Admitted(Some((visit, lane, turn))))
    }

    /// A number for the shard of an item. The shards of one leader have neighbouring numbers.
    fn place(&self, table: &str, work: Work<'_>) -> Option<u64> {
        let (Work::Get(key) | Work::Write(Write { key, .. })) = work else {
            return None;
        };
        let snapshot = self.directory.snapshot();
        let table = &snapshot.by_name(table)?.value;
        let number = table.shard_of(key.hash())?.1.number;
        let leader = self.data_nodes.leaders.get(model::ShardId {
            table: table.id,
            number,
        });
        Some(leader.map_or(0, |node| node.0 << 32) | u64::from(number))
    }
}

fn too_many(table: &str) -> Error {
    let message = "too many requests of this kind wait for this table: send fewer at a time";
    let error = Error::new(Reason::Overloaded, message).with("table", table);
    error.retry_after(Duration::from_millis(100))
}
