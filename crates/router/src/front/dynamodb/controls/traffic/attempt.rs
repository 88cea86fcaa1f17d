//! One request under the controls. The executor calls these hooks.

use std::time::Duration;

use ::dynamodb::access::Right;
use ::dynamodb::cost::Cost;
use ::dynamodb::json::Json;
use ::dynamodb::throttling::Resource;
use ::dynamodb::units::{self, TRANSACTION, WriteEnd};
use ::dynamodb::{Error, Exception, OperationName, Region, index};
use api::Reason;
use items::EncodedItem;
use locks::Mutex;
use model::{Action, Consistency, Image, RequestId, Response, Returns, Table, Write, Written};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::super::Effect;
use super::Traffic;
use super::buckets::{Account, account};
use super::calls::{self, Request};
use super::plan::{Access, Part, Plan, Subject, internal_error};
use super::report::{Cause, Event, Line};
use crate::core::access::limits::Use;
use crate::core::database::Database;
use crate::core::database::call::{Call, Caller};
use crate::core::database::gate::OpenTable;
use crate::front::dynamodb::controls::Controls;
use crate::front::dynamodb::error::Failure;
use crate::front::dynamodb::stream::some_at_a_time;
use crate::front::dynamodb::table_names;

mod reads;
mod tables;

pub(crate) struct Attempt<'a> {
    traffic: &'a Traffic,
    holds_indexes: bool,
    database: &'a Database,
    operation: OperationName,
    request: &'a Json<'a>,
    body: &'a [u8],
    region: Region<'a>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    is_admitted: bool,
    /// The reads of single items are parts of a page, which counts them.
    is_page: bool,
    plan: Plan,
    call: calls::Call,
    /// What it owes the buckets of `--throttle`. `None` without that flag.
    debts: Option<Vec<(Account, f64)>>,
}

impl State {
    fn spend(&mut self, resource: Resource<'_>, units: f64) {
        let total = if resource.is_write {
            &mut self.call.write_units
        } else {
            &mut self.call.read_units
        };
        *total.get_or_insert(0.0) += units;
        if let Some(debts) = &mut self.debts {
            debts.push((account(resource), units));
        }
    }

    /// `factor` is 2 in a transaction.
    fn spend_on_write(
        &mut self,
        table: &Table,
        write: &Write,
        old: Option<&EncodedItem>,
        (end, factor): (WriteEnd, f64),
    ) {
        let mut cost = Cost::default();
        cost.set_item(table, write, old);
        let of_table = (None, factor * units::of_write(&cost, end));
        let of_indexes = cost.index_units().filter(|_| end == WriteEnd::Applied);
        for (index, units) in [of_table].into_iter().chain(of_indexes) {
            let is_write = end != WriteEnd::Repeated;
            self.spend(
                Resource {
                    table,
                    index,
                    is_write,
                },
                units,
            );
        }
    }
}

/// What happens to an answer that is complete.
#[derive(Default)]
pub(crate) struct Ending {
    delay: Option<(Duration, CancellationToken)>,
    pub(crate) closes_connection: bool,
    /// The database does not see it, so the caller counts it.
    pub(crate) provoked_error: Option<Reason>,
}

impl Ending {
    /// A reset need not wait for this, and ends it.
    pub(crate) async fn wait(&self) {
        if let Some((delay, cleared)) = &self.delay {
            Box::pin(cleared.run_until_cancelled(sleep(*delay))).await;
        }
    }
}

impl Controls {
    pub(crate) fn attempt<'a>(
        &'a self,
        database: &'a Database,
        operation: OperationName,
        (request, body): (&'a Json<'a>, &'a [u8]),
        region: Region<'a>,
    ) -> Box<Attempt<'a>> {
        Box::new(Attempt {
            traffic: &self.traffic,
            holds_indexes: self.state.holds_indexes(),
            database,
            operation,
            request,
            body,
            region,
            state: Mutex::default(),
        })
    }
}

impl Attempt<'_> {
    /// Makes the plan for a valid request, unless it has one. Fails if the plan refuses it.
    pub(crate) fn admit(&self, parts: &[Part<'_>]) -> Result<(), Error> {
        let state = &mut *self.state.lock();
        if std::mem::replace(&mut state.is_admitted, true) {
            return Ok(());
        }
        let (request, plan, call) = (self.request, &mut state.plan, &mut state.call);
        for name in parts.iter().map(|it| it.table.name.as_str()) {
            call.add_table(name);
        }
        match parts.first() {
            Some(first) => call.index = first.index.map(str::to_owned),
            None => call.tables = table_names::named(self.operation, request),
        }
        let mut starts = ["ExclusiveStartKey", "NextToken"].into_iter();
        let subject = Subject {
            operation: self.operation,
            region: self.region,
            body: self.body,
            tables: &call.tables,
            parts,
            limit: self.limit(),
            is_later_page: starts.any(|it| request.get(it).is_some()),
        };
        let memory = &mut *self.traffic.memory.lock();
        memory.rules.decide(subject, plan);
        plan.refuse_if_needed(subject);
        if let Some(rough) = &mut memory.rough {
            rough.decide(subject, plan);
        }
        if let Some(buckets) = &mut memory.buckets {
            let paid = buckets.decide(subject, plan, Instant::now()).into_iter();
            state.debts = Some(paid.map(|(account, units)| (account, -units)).collect());
            plan.refuse_if_needed(subject);
        }
        plan.refusal.clone().map_or(Ok(()), Err)?;
        if let Some(read) = parts.first().filter(|it| it.resource().index.is_some()) {
            if self.holds_indexes {
                plan.tell(Cause::Hold, Event::Held);
            } else if let Some(rough) = &memory.rough
                && let Some(cause) = rough.cause(Effect::IndexLag)
                && memory.images.may_lag(read.table.id, Instant::now())
            {
                plan.tell(cause, Event::IndexLag);
            }
        }
        Ok(())
    }

    fn limit(&self) -> Option<i64> {
        self.request.get("Limit")?.as_integer("").ok()
    }

    /// Admits a change of tables or backups. It can't wait for its result, as other operations
    /// without items do.
    pub(crate) fn admit_change(&self, call: Call<'_>) -> Result<(), Error> {
        let is_valid = self.operation.right() >= Right::Admin
            && !self.traffic.memory.lock().rules.is_empty()
            && tables::is_valid_change(self.database, call, self.operation, self.request);
        if is_valid { self.admit(&[]) } else { Ok(()) }
    }

    /// Fails if the part of a batch at this position stays unprocessed.
    pub(crate) fn check_part(&self, position: usize) -> Result<(), Error> {
        let state = self.state.lock();
        state.plan.withholds(position).cloned().map_or(Ok(()), Err)
    }

    /// Admits a write of one item. Returns the identity with which it goes to its shard.
    pub(crate) fn admit_write(
        &self,
        table: &Table,
        write: &Write,
        identity: Option<RequestId>,
    ) -> Result<Option<RequestId>, Error> {
        // The database refuses the others.
        if index::check(write, &table.features).is_ok() {
            self.admit(&[Part::item(table, &write.key, Access::Write)])?;
        }
        // DynamoDB does not recognise the repeat of a write whose answer was lost.
        Ok(identity.filter(|_| self.state.lock().plan.loss.is_none()))
    }

    /// What to send in place of a write. The shard returns the old item, from which all else follows.
    pub(crate) fn with_old(write: &Write) -> Write {
        Write {
            returns: Some(Returns {
                image: Image::Old,
                failed: true,
            }),
            ..write.clone()
        }
    }

    /// Turns the result of [`Self::with_old`] into that of the write itself.
    pub(crate) fn has_written(
        &self,
        table: &Table,
        write: &Write,
        result: Result<Response, api::Error>,
    ) -> Result<Response, api::Error> {
        let mut state = self.state.lock();
        let (version, bytes, old) = match &result {
            Ok(Response::Written(it)) => (it.version, it.bytes, it.image.clone()),
            // The repeat of a write that found no item.
            Ok(Response::Applied { version }) => (*version, 0, None),
            Err(error) if error.reason != Reason::ConditionFailed => return result,
            Ok(Response::FailedFor(stored)) => {
                let stored = EncodedItem::from_bytes(stored.clone());
                self.report_expired(&mut state, table, Some(&stored));
                state.spend_on_write(table, write, Some(&stored), (WriteEnd::Refused, 1.0));
                if write.returns.is_some_and(|it| it.failed) {
                    return result;
                }
                return Err(api::Error::new(
                    Reason::ConditionFailed,
                    "the condition has failed",
                ));
            }
            _ => {
                state.spend_on_write(table, write, None, (WriteEnd::Refused, 1.0));
                return result;
            }
        };
        let old = old.map(EncodedItem::from_bytes);
        self.report_expired(&mut state, table, old.as_ref());
        state.spend_on_write(table, write, old.as_ref(), (WriteEnd::Applied, 1.0));
        let images = &mut self.traffic.memory.lock().images;
        images.add(
            (table.id, &write.key),
            old.as_ref(),
            version,
            Instant::now(),
        );
        if write.returns.is_none() {
            return Ok(Response::Applied { version });
        }
        let image = ::dynamodb::write::image_from(write, old.as_ref());
        Ok(Response::Written(Written {
            version,
            bytes,
            image: image.map(EncodedItem::into_bytes),
        }))
    }

    /// Admits a transaction of writes, and returns its items. Shards return none for transactions.
    pub(crate) async fn admit_transaction(
        &self,
        call: Call<'_>,
        writes: &[(&OpenTable, &Write)],
    ) -> Result<Vec<Option<EncodedItem>>, Failure> {
        let parts = writes.iter();
        let parts = parts.map(|(table, write)| Part::item(&table.value, &write.key, Access::Write));
        self.admit(&parts.collect::<Vec<_>>())?;
        let database = self.database;
        database.check_rate(call, Use::Write)?;
        let caller = Caller::Trusted;
        let call = Call { caller, ..call };
        let reads = writes.iter().map(|&(table, write)| async move {
            let old = database.get(call, table.reference(), &write.key, Consistency::Eventual);
            Some(EncodedItem::from_bytes(old.await.ok()??.value))
        });
        Ok(some_at_a_time(reads).await)
    }

    /// Counts a transaction, and remembers the items to which it has given these versions.
    pub(crate) fn has_transacted(
        &self,
        writes: &[(&OpenTable, &Write)],
        olds: &[Option<EncodedItem>],
        (end, versions): (WriteEnd, &[u64]),
    ) {
        for ((table, write), old) in writes.iter().zip(olds) {
            let mut state = self.state.lock();
            self.report_expired(&mut state, &table.value, old.as_ref());
            state.spend_on_write(&table.value, write, old.as_ref(), (end, TRANSACTION));
        }
        let (images, now) = (&mut self.traffic.memory.lock().images, Instant::now());
        for (((table, write), old), version) in writes.iter().zip(olds).zip(versions) {
            if write.action != Action::Keep {
                images.add((table.value.id, &write.key), old.as_ref(), *version, now);
            }
        }
    }

    fn provoked_error(&self, plan: &Plan) -> Option<Reason> {
        if plan.loss.is_some() {
            return Some(Reason::OutcomeUnknown);
        }
        let has_statements = self.operation == OperationName::BatchExecuteStatement;
        let of_statement = plan.withheld.first().filter(|_| has_statements);
        let error = plan.refusal.as_ref().or(of_statement.map(|it| &it.1))?;
        Some(match error.exception {
            Exception::InternalServer => Reason::OutcomeUnknown,
            Exception::TransactionConflict => Reason::TransactionConflict,
            Exception::TransactionCanceled(_) => Reason::TransactionCancelled,
            _ => Reason::Overloaded,
        })
    }

    /// Records the call, and returns what the client gets.
    pub(crate) fn end(&self, result: Result<Vec<u8>, Error>) -> (Result<Vec<u8>, Error>, Ending) {
        // Only its success shows that a read of tables or streams was valid.
        let mut result = result.and_then(|body| self.admit(&[]).map(|()| body));
        let State {
            is_admitted,
            plan,
            mut call,
            debts,
            ..
        } = std::mem::take(&mut *self.state.lock());
        if !is_admitted {
            for name in table_names::named(self.operation, self.request) {
                call.add_table(&name);
            }
            call.index = tables::named_index(self.request);
        }
        if plan.loss.is_some() {
            result = Err(internal_error());
        }
        let closes_connection = plan.loss == Some(true);
        if !closes_connection {
            call.status = Some(result.as_ref().map_or_else(Error::status, |_| 200));
            if let Err(error) = &result {
                call.set_error(error);
            }
        }
        (call.operation, call.fault) = (self.operation.name(), plan.fault);
        call.request = Request::new(self.body);
        let memory = &mut *self.traffic.memory.lock();
        memory.report.note_repeats(&plan.repeats);
        for (cause, event) in &plan.events {
            let line = Line::new(*cause, &call.subject(), event);
            let is_awaited = matches!(cause, Cause::Rough(_)) && event.needs_repeat();
            memory
                .report
                .add(line.clone(), plan.awaited.filter(|_| is_awaited));
            call.effects.push(line);
        }
        let provoked_error = self.provoked_error(&plan);
        if provoked_error.is_some() {
            memory.provoked_errors += 1;
        } else if let Some(line) = Line::of_error(&call) {
            memory.errors.add(line, None);
        }
        memory.calls.add(call);
        if let Some(buckets) = &mut memory.buckets {
            for (account, units) in debts.iter().flatten() {
                buckets.charge(account, *units, Instant::now());
            }
        }
        let ending = Ending {
            delay: plan.delay.map(|it| (it, memory.cleared.clone())),
            closes_connection,
            provoked_error,
        };
        (result, ending)
    }
}
