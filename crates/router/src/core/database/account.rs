//! The one step of accounting that each operation on items passes.
//!
//! An operation that skipped a limit would let its client overload the cluster. So this module
//! applies both kinds of *admission control* in one place: the rate limit of the access key, and
//! the scheduler's queues.
//!
//! For example, a client sends a small update of an item of 10 KiB. Its key pays one write unit,
//! and the update waits for its turn. If the shard's response tells the item's size, the key then
//! pays the other nine units.
//!
//! | when | what happens |
//! |---|---|
//! | first | refuses the operation while its key is in debt, unless it continues a [page](super::call::PageReads). Otherwise charges the key the least cost, so that a client does not escape by cancelling |
//! | for each attempt | counts it for the metrics, refuses a write to a [standby](super::standby), and waits for its [`turn`] |
//! | after a success | charges the key and the turn the whole cost |
//! | after a failure | charges the key what the error says was read |
//! | at the end, also if the client has left | [`measure`]s it for its table and its key |
//!
//! Only this module can do any of these. An attempt gets a [`Pass`], without which nothing can be
//! sent to a shard.
//!
//! A batch passes the step once. It is divided into *parts*, each with items of one shard. A part
//! shares a turn and an attempt. The queue combines the parts of many batches by shard, which fills
//! the entries of that shard's log.

mod measure;
mod subject;
mod turn;
mod wire;

use std::sync::Arc;

use ::dynamodb::units;
use api::{Error, Reason};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use model::{Consistency, Write};
use rpc::Few;
use tokio::time::{Instant, sleep};

pub(super) use self::subject::{Subject, Used};
pub(super) use self::turn::Effort;
use super::Database;
use super::call::{Call, PAUSE};
use crate::core::access::limits::{Use, write_units};
use crate::core::activity::ItemCounts;
use crate::core::data_nodes::choice::Needs;
use crate::core::data_nodes::run::bulk_deadline;
use crate::core::data_nodes::unexpected_response;
use crate::core::directory::TableEntry;
use crate::core::transaction::read::bytes_read;

/// Lets an operation be sent to its shard, until the deadline.
#[derive(Clone, Copy)]
pub(super) struct Pass {
    /// When the router stops waiting for the shard.
    deadline: Instant,
    /// Which writes a replica must have to answer a consistent read.
    needs: Needs,
    /// Whether it reads many bytes, and so is repeated only late.
    is_bulk: bool,
}

impl Pass {
    /// For small reads that cost the client nothing, and for the router's own work.
    pub(super) fn free(deadline: Instant) -> Self {
        Self {
            deadline,
            needs: Needs::AllWrites,
            is_bulk: false,
        }
    }

    /// For the router's own reads of many bytes, which an early repeat would only make slower.
    pub(super) fn bulk() -> Self {
        Self {
            is_bulk: true,
            ..Self::free(bulk_deadline())
        }
    }

    pub(super) fn is_bulk(self) -> bool {
        self.is_bulk
    }

    pub(super) fn needs(self) -> Needs {
        self.needs
    }

    pub(super) fn deadline(self) -> Instant {
        self.deadline
    }

    pub(super) fn until(self, deadline: Instant) -> Self {
        let deadline = deadline.min(self.deadline);
        Self { deadline, ..self }
    }

    /// For a consistent read in place of an eventual one. If the shard has no leader, there must be
    /// time left for the eventual answer.
    pub(super) fn shortened(self) -> Self {
        let left = self.deadline.saturating_duration_since(Instant::now());
        self.until(self.deadline - left / 5)
    }

    /// The same if any replica will do that has this router's writes to the shard.
    pub(super) fn for_own_writes(self) -> Self {
        Self {
            needs: Needs::OwnWrites,
            ..self.shortened()
        }
    }

    /// The same for a query of a busy key.
    pub(super) fn for_busy_key(self) -> Self {
        Self {
            needs: Needs::OwnWritesOfBusyKey,
            ..self.shortened()
        }
    }
}

/// The result of an attempt.
pub(super) type Attempted<T> = Result<(T, Used), Error>;

/// The operations of one request. Dropping it measures them.
struct Bill<'a, T> {
    /// Has the metrics that the operations count for.
    database: &'a Database,
    /// The caller and its deadline.
    call: Call<'a>,
    /// When the accounting of the request began.
    begun: Instant,
    /// One for each operation. A batch sorts them by shard while it runs.
    lines: Few<Line<'a, T>>,
}

/// One operation of a request.
struct Line<'a, T> {
    /// Its position in the request.
    position: usize,
    /// What it reads or writes.
    subject: Subject<'a>,
    /// The number of its shard, in a batch.
    shard: u32,
    /// `None` while it needs another attempt.
    result: Option<Result<T, Error>>,
    /// The reason of its error. It stays when the caller has taken the result.
    reason: Option<Reason>,
    /// When it got its result.
    ended: Option<Instant>,
    /// The bytes that the shards have read for it. `None` unless it has succeeded.
    bytes: Option<usize>,
    /// The items that it has read for the client. `None` unless it is a get, a page or a search.
    items: Option<ItemCounts>,
    /// The capacity units that it has consumed.
    units: f64,
}

/// What the lines of a part have in common. The order of the fields is the order of the parts.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Group<'a> {
    /// The name of their table.
    table: &'a str,
    /// The number of their shard.
    shard: u32,
    /// Whether they need the shard's leader.
    needs_leader: bool,
}

impl Database {
    /// Executes one operation. See the [module](self).
    pub(super) async fn account<T, F: Future<Output = Attempted<T>>>(
        &self,
        call: Call<'_>,
        subject: Subject<'_>,
        attempt: impl Fn(Pass) -> F,
    ) -> Result<T, Error> {
        let attempt = &attempt;
        let attempt = |pass, _| async move { Few::from([attempt(pass).await]) };
        only(self.account_all(call, Few::from([subject]), attempt).await)
    }

    /// Executes several gets, or several writes. An attempt gets the positions of a part's
    /// operations, and returns a result for each.
    pub(super) async fn account_all<'a, T, F: Future<Output = Few<Attempted<T>>>>(
        &'a self,
        call: Call<'a>,
        subjects: Few<Subject<'a>>,
        attempt: impl Fn(Pass, Few<usize>) -> F,
    ) -> Few<Result<T, Error>> {
        let mut bill = Bill::open(self, call, subjects);
        let begun = bill.begun;
        if bill.lines.len() == 1 {
            self.run_part(call, begun, &mut bill.lines, &attempt).await;
        } else {
            self.refuse_whole_batch(call, &mut bill.lines).await;
            let mut parts = FuturesUnordered::new();
            for part in self.divide(call, &mut bill.lines) {
                parts.push(self.run_part(call, begun, part, &attempt));
            }
            while parts.next().await.is_some() {}
        }
        bill.close()
    }

    /// How many of these writes the caller's key may begin together, unless it is in debt.
    pub(crate) fn affordable<'w>(call: Call<'_>, writes: impl Iterator<Item = &'w Write>) -> usize {
        let rate = call.caller.visit().and_then(|it| it.rate(Use::Write));
        let mut left = rate.map_or(f64::INFINITY, |it| it.left().max(0.0));
        let begins = |write: &&Write| {
            let before = left;
            left -= write_units(write);
            before >= 0.0
        };
        writes.take_while(begins).count()
    }

    /// Charges the rest of a write whose shard has not told the item's size. `units` are all of it.
    pub(crate) fn charge_rest(call: Call<'_>, write: &Write, units: f64, factor: f64) {
        let visit = call.caller.visit().filter(|_| !mutant!(StoredSizeIsFree));
        if let Some(rate) = visit.and_then(|it| it.rate(Use::Write)) {
            rate.charge(factor * (units - write_units(write)).max(0.0));
        }
    }

    /// Ends all lines if one would change a standby, so that the other tables don't get a part of
    /// the batch. A missing table fails only its own lines, in their attempt.
    async fn refuse_whole_batch<T>(&self, call: Call<'_>, lines: &mut [Line<'_, T>]) {
        let mut writes = Few::new();
        for line in lines.iter().filter(|it| it.is_open()) {
            if let Subject::Write(..) = line.subject {
                writes.push(line.subject);
            }
        }
        let Err(error) = self.protect_standbys(call, &writes).await else {
            return;
        };
        let concerns_all = matches!(
            error.reason,
            Reason::PermissionDenied | Reason::CoordinationUnavailable
        );
        if !concerns_all || mutant!(StandbyBatchHalfApplied) {
            return;
        }
        let now = Instant::now();
        for line in lines.iter_mut().filter(|it| it.is_open()) {
            let counted = self.requests.begin_at(line.subject.kind(), now);
            counted.end_at(Some(error.reason), now);
            line.end(call, Err(error.clone()), now);
        }
    }

    /// Sorts the lines into parts. Writes of one item keep their order.
    fn divide<'l, 'a, T>(
        &self,
        call: Call<'_>,
        mut lines: &'l mut [Line<'a, T>],
    ) -> Vec<&'l mut [Line<'a, T>]> {
        let mut table: Option<Arc<TableEntry>> = None;
        for line in &mut *lines {
            let name = line.subject.table();
            if table
                .as_ref()
                .is_none_or(|it| it.value.name.as_str() != name)
            {
                table = self.directory.available(name);
            }
            let shard = table
                .as_ref()
                .and_then(|it| line.subject.shard_in(&it.value));
            line.shard = shard.unwrap_or_default();
        }
        lines.sort_by_key(Line::group);
        let mut parts = Vec::new();
        while let Some(group) = lines.first().map(Line::group) {
            let same = lines.iter().take_while(|it| it.group() == group);
            let length = self.part_length(call, same.map(|it| it.subject));
            let (part, rest) = lines.split_at_mut(length);
            parts.push(part);
            lines = rest;
        }
        parts
    }

    /// Makes attempts until each line has its result.
    async fn run_part<T, F: Future<Output = Few<Attempted<T>>>>(
        &self,
        call: Call<'_>,
        begun: Instant,
        lines: &mut [Line<'_, T>],
        attempt: &impl Fn(Pass, Few<usize>) -> F,
    ) {
        let mut now = begun;
        let pass = Pass::free(call.deadline);
        while lines.iter().any(Line::is_open) {
            let mut subjects = Few::new();
            let mut positions = Few::new();
            let mut counted = Few::new();
            for line in lines.iter().filter(|it| it.is_open()) {
                subjects.push(line.subject);
                positions.push(line.position);
                counted.push(self.requests.begin_at(line.subject.kind(), now));
            }
            let turn = match self.protect_standbys(call, &subjects).await {
                Ok(()) => self.turn(call, &subjects).await,
                Err(error) => Err(error),
            };
            let results = match turn {
                Ok(mut turn) => {
                    let results = attempt(pass, positions).await;
                    let sent = now + turn.queued;
                    now = Instant::now();
                    if let Some(&first) = subjects.first()
                        && results.first().is_some_and(Result::is_ok)
                    {
                        turn.note_wire(|| self.time_on_wire(first, now - sent));
                    }
                    turn.check_client(now - sent).await;
                    turn.end(&subjects, &results);
                    results
                }
                Err(error) => {
                    now = Instant::now();
                    subjects.iter().map(|_| Err(error.clone())).collect()
                }
            };
            let mut results = results.into_iter();
            for (line, counted) in lines.iter_mut().filter(|it| it.is_open()).zip(counted) {
                let result = results.next().unwrap_or_else(missing);
                let failure = match &result {
                    Ok((_, used)) => used.failure,
                    Err(error) => Some(error.reason),
                };
                counted.end_at(failure, now);
                if !result.as_ref().is_err_and(|it| call.repeats(it, begun)) {
                    line.end(call, result, now);
                }
            }
            if lines.iter().any(Line::is_open) {
                Box::pin(sleep(PAUSE)).await;
                now = Instant::now();
            }
        }
    }
}

impl<'a, T> Bill<'a, T> {
    fn open(database: &'a Database, call: Call<'a>, subjects: Few<Subject<'a>>) -> Self {
        let begun = Instant::now();
        let line = |(position, subject): (usize, Subject<'a>)| {
            let mut admitted = subject.check();
            if let (Err(error), Some(visit)) = (&admitted, call.caller.visit()) {
                database.count_refusal(visit, None, error.reason);
            }
            if admitted.is_ok() && !call.is_free && !call.is_admitted {
                admitted = database.check_rate(call, subject.uses());
            }
            if admitted.is_ok() {
                charge(call, subject, || subject.least_units());
            }
            Line {
                position,
                subject,
                shard: 0,
                ended: admitted.is_err().then_some(begun),
                reason: admitted.as_ref().err().map(|error| error.reason),
                result: admitted.err().map(Err),
                bytes: None,
                items: None,
                units: 0.0,
            }
        };
        Self {
            database,
            call,
            begun,
            lines: subjects.into_iter().enumerate().map(line).collect(),
        }
    }

    /// The results in the order of the request.
    fn close(&mut self) -> Few<Result<T, Error>> {
        self.lines.sort_unstable_by_key(|it| it.position);
        let results = self.lines.iter_mut().map(|it| it.result.take());
        results.map(|it| it.unwrap_or_else(missing)).collect()
    }
}

impl<'a, T> Line<'a, T> {
    fn is_open(&self) -> bool {
        self.result.is_none()
    }

    /// Lines of one group can share a part.
    fn group(&self) -> Group<'a> {
        Group {
            table: self.subject.table(),
            shard: self.shard,
            needs_leader: self.subject.needs_leader(),
        }
    }

    /// Stores the result, and charges the key what the operation has cost beyond the least.
    fn end(&mut self, call: Call<'_>, result: Attempted<T>, now: Instant) {
        let subject = self.subject;
        self.units = match &result {
            _ if call.is_free => 0.0,
            Ok((_, used)) if used.is_conflict => 0.0,
            Ok((_, used)) => subject.units(used),
            Err(error) if error.reason == Reason::ConditionFailed => subject.least_units(),
            Err(_) => 0.0,
        };
        if let Ok((_, used)) = &result {
            charge(call, subject, || {
                subject.units(used) - subject.least_units()
            });
            self.bytes = used.bytes;
            self.items = used.items.filter(|_| !call.is_free);
        }
        if let Some(bytes) = result
            .as_ref()
            .err()
            .and_then(bytes_read)
            .filter(|_| !mutant!(FailedReadIsFree))
        {
            charge(call, subject, || {
                units::TRANSACTION * units::read(bytes, Consistency::Strong)
            });
        }
        self.reason = result.as_ref().err().map(|error| error.reason);
        self.result = Some(result.map(|(value, _)| value));
        self.ended = Some(now);
    }
}

/// Charges the caller's key and its tenant, if they have limits.
fn charge(call: Call<'_>, subject: Subject<'_>, units: impl FnOnce() -> f64) {
    let visit = call.caller.visit().filter(|_| !call.is_free);
    if let Some(rate) = visit.and_then(|it| it.rate(subject.uses())) {
        rate.charge(units());
    }
}

/// The result of a single operation.
pub(super) fn only<T>(mut results: Few<Result<T, Error>>) -> Result<T, Error> {
    results.pop().unwrap_or_else(missing)
}

fn missing<T>() -> Result<T, Error> {
    Err(unexpected_response("request"))
}
