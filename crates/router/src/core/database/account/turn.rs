//! Lets the requests of clients wait for their turn, and says what each one costs.
//!
//! This is the router's *admission control*. The [`Scheduler`] shares the router by work, because
//! one request can cost a hundred times as much as another. So this module estimates a request's
//! cost before it runs, and reports the real cost afterwards. Costs are rough microseconds of CPU
//! time in the router and three replicas.
//!
//! For example, a put of 1 KiB costs 150, plus 1 for each 32 bytes: 182. It waits in the queue for
//! the writes of its table and access key. In a batch it costs 92, so 21 such puts to one shard
//! share a turn. If the scheduler gives no turn, the client gets `OVERLOADED`.
//!
//! Only operations on items wait. Administration, `status` and the later steps of a transaction
//! never do.

use std::pin::Pin;
use std::time::Duration;

use api::{Error, Reason};
use environment::{Cost, Flow, Lane, Scheduler, Turn};
use futures::FutureExt as _;
use model::Search;
use tokio::time::Instant;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::{Attempted, Subject};
use crate::core::access::limits::Use;
use crate::core::database::Database;
use crate::core::database::call::Call;
use crate::core::visit::{Operation, Visit};

/// A request or an answer of more bytes is not translated on the runtime's threads.
const LARGE_BYTES: usize = 32 << 10;

/// A client may have given up on an attempt that has taken this long.
const SLOW_ATTEMPT: Duration = Duration::from_millis(500);

/// The cost of a single get, without its bytes.
const GET: u64 = 70;
/// The same for a get that shares its request with others.
const GET_IN_BATCH: u64 = 20;
/// The cost of a page, without its bytes.
const PAGE: u64 = 100;
/// The cost of a single write, without its bytes.
const WRITE: u64 = 150;
/// The same for a write in a batch or a transaction.
const WRITE_IN_BATCH: u64 = 60;
/// Reading so many bytes adds 1 to the cost.
const READ_BYTES_PER_UNIT: u64 = 64;
/// Writing so many bytes adds 1 to the cost.
const WRITTEN_BYTES_PER_UNIT: u64 = 32;
/// A transaction holds only the cost of its items, because it mostly waits. It is charged this
/// many times as much.
const TRANSACTION_FACTOR: u64 = 4;
/// The most that a part of a batch may cost, so that a large batch makes room for others.
const PART: u64 = 2000;
/// A read's cost shows only afterwards, so even reads that were cheap so far have this limit.
const READS_IN_PART: u64 = 8;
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
pub(crate) struct Effort {
    /// The number of answers from shards.
    pub(crate) answers: u64,
    /// The number of vectors that the shards have scanned.
    pub(crate) scanned: u64,
    /// The size of the entries that the shards have read to rank them.
    pub(crate) read_bytes: u64,
    /// A shard has stopped because its hits were too large.
    pub(crate) is_cut: bool,
}

impl Effort {
    pub(crate) fn cost(self, search: &Search) -> u64 {
        let dimensions = (search.vector.len() / size_of::<f32>()) as u64;
        let asking = self.answers * GET_IN_BATCH;
        let preparing = (1 + self.answers) * dimensions / PREPARED_NUMBERS_PER_UNIT;
        let scanning = self.scanned * dimensions / SCANNED_NUMBERS_PER_UNIT;
        let ranking = self.read_bytes / RANKED_BYTES_PER_UNIT;
        asking + preparing + scanning + ranking
    }
}

fn lane(subject: Subject<'_>, in_batch: bool) -> Lane {
    match subject {
        Subject::Get(..) if !in_batch => Lane::Get,
        Subject::Get(..) | Subject::TransactGet(_) => Lane::BatchGet,
        Subject::Write(_, write) if in_batch || write.sent_bytes() > LARGE_BYTES => Lane::BulkWrite,
        Subject::Write(..) => Lane::Write,
        Subject::Page(_, _, scan, _) if scan.partition.is_some() => Lane::Query,
        Subject::Page(..) => Lane::Scan,
        Subject::Search(..) => Lane::Search,
        Subject::Changes(..) => Lane::Stream,
        Subject::TransactWrite(..) => Lane::Transaction,
    }
}

/// The cost of a write, or the first guess for a read.
fn estimate(subject: Subject<'_>, in_batch: bool) -> u64 {
    let written =
        |base, write: &model::Write| base + write.sent_bytes() as u64 / WRITTEN_BYTES_PER_UNIT;
    match subject {
        Subject::Get(..) if in_batch => GET_IN_BATCH,
        Subject::Get(..) => GET,
        Subject::Write(_, write) => written(if in_batch { WRITE_IN_BATCH } else { WRITE }, write),
        Subject::Page(_, _, scan, _) if scan.partition.is_none() => FIRST_SCAN,
        Subject::Page(..) | Subject::Changes(..) | Subject::TransactGet(_) => PAGE,
        Subject::Search(..) => FIRST_SEARCH,
        Subject::TransactWrite(writes, _) => writes
            .iter()
            .map(|(_, write)| written(WRITE_IN_BATCH, write))
            .sum(),
    }
}

/// The queue of an operation: there is one for each table, access key and lane.
fn flow(visit: &Visit, subject: Subject<'_>) -> Flow {
    let key = visit.key_id().map_or(0, |id| xxh3_64(id.as_bytes()));
    Flow {
        tenant: xxh3_64_with_seed(subject.table().as_bytes(), key),
        lane: lane(subject, visit.operation.is_batch()),
    }
}

/// Operations that may run.
pub(super) struct Admitted<'a> {
    /// `None` if they run without a turn, as the router's own operations do.
    granted: Option<Granted<'a>>,
    /// How long they have waited in a queue.
    pub(super) queued: Duration,
}

/// A turn that a client's request has got.
struct Granted<'a> {
    /// The request.
    visit: &'a Visit,
    /// The kind of its operations.
    lane: Lane,
    /// Dropping it lets the next requests in.
    turn: Turn,
}

impl Admitted<'_> {
    fn without_turn(queued: Duration) -> Self {
        Self {
            granted: None,
            queued,
        }
    }

    /// Tells the scheduler how long the operations were on the network.
    pub(super) fn note_wire(&mut self, time: impl FnOnce() -> Option<Duration>) {
        if let Some(Granted { turn, .. }) = &mut self.granted
            && let Some(time) = time()
        {
            turn.was_on_wire(time);
        }
    }

    /// Tells the scheduler if the client has left during a slow attempt.
    pub(super) async fn check_client(&self, took: Duration) {
        if took >= SLOW_ATTEMPT
            && let Some(Granted { visit, turn, .. }) = &self.granted
        {
            Box::pin(turn.check_client(&visit.applicant)).await;
        }
    }

    /// Charges what the operations have really cost. A large read keeps its turn while its answer is
    /// encoded.
    pub(super) fn end<T>(self, subjects: &[Subject<'_>], results: &[Attempted<T>]) {
        let Some(Granted {
            visit,
            lane,
            mut turn,
        }) = self.granted
        else {
            return;
        };
        turn.end(results.iter().any(Result::is_ok));
        let in_batch = visit.operation.is_batch();
        let read = match lane {
            Lane::Get if !matches!(visit.operation, Operation::Streamed(_)) => GET,
            Lane::Get | Lane::BatchGet => GET_IN_BATCH,
            _ => PAGE,
        };
        let mut cost = 0;
        let mut read_bytes = 0;
        let mut is_known = false;
        for (&subject, result) in subjects.iter().zip(results) {
            if let Ok((_, used)) = result
                && used.failure.is_none()
                && let Some(bytes) = used.item_bytes
            {
                is_known = true;
                if matches!(subject, Subject::Write(..)) {
                    cost += WRITE + bytes as u64 / WRITTEN_BYTES_PER_UNIT;
                } else {
                    read_bytes += bytes;
                    cost += read + used.more_work + bytes as u64 / READ_BYTES_PER_UNIT;
                }
            } else {
                // It has failed, or its response does not tell the size of the updated item.
                cost += estimate(subject, in_batch);
            }
        }
        if is_known {
            turn.charge(cost);
        }
        if read_bytes > 0 {
            let mut reads = visit.reads.lock();
            reads.bytes += read_bytes;
            // The other reads of a batch would wait for it.
            if read_bytes > LARGE_BYTES && lane != Lane::BatchGet {
                reads.turn = Some(turn);
            }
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

    /// How many of a batch's operations on one shard share the next turn. At least one does.
    pub(super) fn part_length<'a>(
        &self,
        call: Call<'_>,
        subjects: impl Iterator<Item = Subject<'a>>,
    ) -> usize {
        let mut cost = 0;
        // All reads of a part have the same cost, so the scheduler is asked once.
        let mut read = None;
        let fitting = subjects.take_while(|&subject| {
            cost += match subject.uses() {
                Use::Read => *read.get_or_insert_with(|| {
                    let visit = call.caller.visit();
                    let usual = visit.and_then(|it| self.scheduler().usual_cost(flow(it, subject)));
                    usual.unwrap_or(0).max(PART / READS_IN_PART)
                }),
                Use::Write => estimate(subject, true),
            };
            cost <= PART
        });
        fitting.count().max(1)
    }

    /// Waits until the operations of a part may run. Fails with `OVERLOADED` after seconds, or if
    /// the client leaves before the request's first turn.
    pub(super) async fn turn<'a>(
        &self,
        call: Call<'a>,
        subjects: &[Subject<'_>],
    ) -> Result<Admitted<'a>, Error> {
        let Some(visit) = call.caller.visit() else {
            return Ok(Admitted::without_turn(Duration::ZERO));
        };
        let Some(&first) = subjects.first() else {
            return Ok(Admitted::without_turn(Duration::ZERO));
        };
        // The request must not wait behind the turn that its last large read has kept.
        visit.reads.lock().turn = None;
        let table = first.table();
        let in_batch = visit.operation.is_batch();
        let sum = subjects.iter().map(|&it| estimate(it, in_batch)).sum();
        let scheduler = self.scheduler();
        let flow = flow(visit, first);
        let lane = flow.lane;
        let count = subjects.len() as u64;
        let cost = match first.uses() {
            Use::Read if count == 1 => Cost::Usual(sum),
            Use::Read => Cost::Known(scheduler.usual_cost(flow).map_or(sum, |it| it * count)),
            Use::Write => Cost::Known(sum),
        };
        let mut turn = scheduler.try_turn(flow, cost);
        let mut queued = Duration::ZERO;
        if turn.is_none() {
            let deadline = if lane == Lane::Transaction {
                // The wait must leave the time that a transaction needs.
                let least = self.options.timing.transactions.least;
                call.deadline.checked_sub(least).unwrap_or(call.deadline)
            } else {
                call.deadline
            };
            let begun = Instant::now();
            let place = self.place(first).unwrap_or(0);
            turn = Box::pin(scheduler.turn(&visit.applicant, flow, cost, place, deadline)).await;
            queued = begun.elapsed();
            visit.queued(queued * subjects.len() as u32);
        }
        let Some(mut turn) = turn else {
            return match first {
                // A refusal would deny a transaction that an earlier attempt has committed.
                Subject::TransactWrite(_, (client, token))
                    if self.transactions.knows_token(client, token) =>
                {
                    Ok(Admitted::without_turn(queued))
                }
                _ => Err(too_many(table)),
            };
        };
        visit.applicant.begin();
        turn.start();
        if lane == Lane::Transaction {
            turn.charge(TRANSACTION_FACTOR * sum);
        } else if lane == Lane::BatchGet {
            turn.share_among(count);
        }
        Ok(Admitted {
            granted: Some(Granted { visit, lane, turn }),
            queued,
        })
    }

    /// A number for the shard of an item. The shards of one leader have neighbouring numbers.
    fn place(&self, subject: Subject<'_>) -> Option<u64> {
        let snapshot = self.directory.snapshot();
        let table = &snapshot.by_name(subject.table())?.value;
        let number = subject.shard_in(table)?;
        let leader = self.data_nodes.leaders.get(model::ShardId {
            table: table.id,
            number,
        });
        let leader_bits = leader.map_or(0, |node| node.0 << 32);
        Some(leader_bits | u64::from(number))
    }
}

fn too_many(table: &str) -> Error {
    let message = "too many requests of this kind wait for this table: send fewer at a time";
    let error = Error::new(Reason::Overloaded, message).with("table", table);
    error.retry_after(Duration::from_millis(100))
}
