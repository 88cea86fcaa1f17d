//! `ReplaceItem`, `PatchItem` and `BatchReplaceItem`. A single call is a batch of one entry.
//!
//! The entries pass three rounds together, and each takes part in those that it needs:
//!
//! | round | for |
//! |---|---|
//! | read | an entry whose write depends on the present item, and a dry run |
//! | write | an entry that has a write by then |
//! | read | an entry that has written without a read, and whose condition has failed |

use ::dynamodb::replace::batch::{BatchReplaceItem, EntryResult, Refusal};
use ::dynamodb::replace::{Issuing, NEVER, Outcome, ReplaceItem, Verdict};
use ::dynamodb::{Error, Exception, index};
use model::{Action, Condition, Consistency, Features, Table, VersionedValue, Write, Written};
use tokio::time::Instant;

use super::batch::{Fate, is_unknown};
use super::{Access, Executor, Failure, OpenTable, Part, reason_of, unexpected_response};
use crate::core::database::call::Call;
use crate::core::database::{ItemRead, STANDBY};
use crate::front::dynamodb::steps::Tables;

/// An entry that fits its table.
struct Task<'r> {
    /// In its batch.
    position: usize,
    request: &'r ReplaceItem,
    /// The request's write, until a read has decided on another one.
    write: Write,
    /// The item from which that write was built. It holds its share of the requests' memory, which
    /// so covers the write.
    source: Option<VersionedValue>,
    step: Step,
}

/// What a task does next.
enum Step {
    Read,
    /// Sends the request's write, which has the whole condition.
    WriteFirst,
    /// Reads the item, to find out why that condition has failed.
    Explain,
    /// Writes on condition that the item is still as it was read.
    WriteAfterRead,
    /// The read has this outcome, but an earlier attempt may have caused it. A write that can't
    /// succeed gets the result of that attempt, or else keeps it from being applied later.
    Ask(Outcome),
    End(Fate<Outcome>),
}

impl Executor<'_> {
    /// Returns the response. Fails like a conditional write if the item changes between the read and
    /// the write.
    pub(in crate::front::dynamodb) async fn replace(
        self,
        table: &OpenTable,
        request: &ReplaceItem,
    ) -> Result<Vec<u8>, Failure> {
        let mut tasks = [Task::new(0, request, &table.value)?];
        self.run_tasks(table, &mut tasks).await?;
        let [task] = tasks;
        match task.into_fate() {
            Fate::Done(outcome) => Ok(request.response(outcome, self.issuing())),
            Fate::Failed(failure) => Err(failure),
            Fate::Left => Err(unexpected_response("replacement").into()),
        }
    }

    /// Returns the response.
    pub(in crate::front::dynamodb) async fn replace_all(
        self,
        tables: &Tables,
        batch: &BatchReplaceItem,
    ) -> Result<Vec<u8>, Failure> {
        let mut fates = Vec::new();
        fates.resize_with(batch.entries.len() + batch.unread, || Fate::Left);
        let mut tasks: Vec<Task<'_>> = Vec::with_capacity(batch.entries.len());
        for (position, entry) in batch.entries.iter().enumerate() {
            let task = match entry {
                Ok(request) => Task::new(position, request, &tables.get(&batch.table)?.value),
                Err(error) => Err(error.clone()),
            };
            match task {
                // It stays unprocessed, so that it can't overtake the earlier entry for its item.
                Ok(task) if tasks.iter().any(|it| it.write.key == task.write.key) => {}
                Ok(task) => tasks.push(task),
                Err(error) => {
                    self.count_invalid([&error].into_iter());
                    fates[position] = Fate::Failed(error.into());
                }
            }
        }
        if !tasks.is_empty() {
            let table = tables.get(&batch.table)?;
            self.run_tasks(table, &mut tasks).await?;
        }
        for task in tasks {
            let position = task.position;
            fates[position] = task.into_fate();
        }
        Ok(BatchReplaceItem::response(results(&fates)?))
    }

    fn issuing(self) -> Issuing {
        let tenant = self.context.call.caller.tenant();
        Issuing {
            now_millis: self.database().now_millis(),
            scope: tenant.map_or(0, |it| it.own(&[]) as u32),
        }
    }

    /// Ends all tasks. It fails only before the first write.
    async fn run_tasks(self, table: &OpenTable, tasks: &mut [Task<'_>]) -> Result<(), Failure> {
        let call = self.context.call;
        let mut early = call;
        if tasks.len() > 1 {
            // A shard that does not answer must leave time for the writes to the others.
            early.deadline -= call.deadline.saturating_duration_since(Instant::now()) / 2;
        }
        self.read_round(early, table, tasks).await;
        if self.context.attempt.is_some() {
            self.admit_tasks(&table.value, tasks)?;
        }
        self.write_round(table, tasks).await;
        self.read_round(call, table, tasks).await;
        Ok(())
    }

    /// Shows the controls each task that has not failed.
    fn admit_tasks(self, table: &Table, tasks: &mut [Task<'_>]) -> Result<(), Error> {
        let has_failed = |task: &Task<'_>| matches!(task.step, Step::End(Fate::Failed(_)));
        let mut shown: Vec<_> = tasks.iter_mut().filter(|it| !has_failed(it)).collect();
        if shown.is_empty() {
            return Ok(());
        }
        self.admit(shown.iter().map(|task| {
            let access = if task.writes() {
                Access::Write
            } else {
                Access::Get(Consistency::Strong)
            };
            Part::item(table, &task.write.key, access)
        }))?;
        for (part, task) in shown.iter_mut().enumerate() {
            if self.check_part(part).is_err() {
                task.step = Step::End(Fate::Left);
            }
        }
        Ok(())
    }

    async fn read_round(self, call: Call<'_>, table: &OpenTable, tasks: &mut [Task<'_>]) {
        let reading: Vec<_> = tasks.iter_mut().filter(|it| it.reads()).collect();
        if reading.is_empty() {
            return;
        }
        let reads = reading.iter().map(|task| ItemRead {
            table: table.reference(),
            key: &task.write.key,
            consistency: Consistency::Strong,
        });
        let reads: Vec<_> = reads.collect();
        let results = self.database().get_all(call, &reads).await;
        // Large items take long to compare.
        let compare = || {
            for (task, found) in reading.into_iter().zip(results) {
                let found = found.map_err(Failure::from);
                let next = found.and_then(|it| task.after_read(it, &table.value.features));
                task.step = next.unwrap_or_else(Step::failed);
            }
        };
        self.encode(compare).await;
    }

    async fn write_round(self, table: &OpenTable, tasks: &mut [Task<'_>]) {
        let writing: Vec<_> = tasks.iter_mut().filter(|it| it.writes()).collect();
        if writing.is_empty() {
            return;
        }
        let writes: Vec<_> = writing.iter().map(|task| (table, &task.write)).collect();
        let positions = (0..writes.len()).collect();
        let identity = |position: usize| {
            let id = writing[position].request.id;
            id.filter(|_| !mutant!(ReplaceWithoutIdentity))
        };
        let fates = self.write_parts(&writes, positions, identity, false).await;
        for (task, fate) in writing.into_iter().zip(fates) {
            task.step = task.after_write(fate);
        }
    }
}

impl<'r> Task<'r> {
    fn new(position: usize, request: &'r ReplaceItem, table: &Table) -> Result<Self, Error> {
        let write = request.write(table)?;
        let step = if request.writes_first(&write, &table.features) {
            Step::WriteFirst
        } else {
            Step::Read
        };
        Ok(Self {
            position,
            request,
            write,
            source: None,
            step,
        })
    }

    fn reads(&self) -> bool {
        matches!(self.step, Step::Read | Step::Explain)
    }

    fn writes(&self) -> bool {
        matches!(
            self.step,
            Step::WriteFirst | Step::WriteAfterRead | Step::Ask(_)
        )
    }

    fn after_read(
        &mut self,
        found: Option<VersionedValue>,
        features: &Features,
    ) -> Result<Step, Failure> {
        let request = self.request;
        let has_written = matches!(self.step, Step::Explain);
        let may_be_applied = request.is_repeated && !request.is_dry_run && !has_written;
        Ok(match self.judge(found.as_ref(), features)? {
            Verdict::Leave(outcome) if may_be_applied => {
                self.write.action = Action::Delete;
                self.write.condition = NEVER;
                Step::Ask(outcome)
            }
            Verdict::Leave(outcome) => Step::done(outcome),
            Verdict::Replace(_) if request.is_dry_run => Step::done(Outcome::Replaced),
            // The item has changed again since the write.
            Verdict::Replace(_) if has_written => {
                Step::failed(Error::condition_failed(None).into())
            }
            Verdict::Replace(write) => {
                self.write = write;
                self.source = found;
                if mutant!(ReplaceWithoutCondition) {
                    self.write.condition = Condition::Always;
                }
                Step::WriteAfterRead
            }
        })
    }

    fn judge(&self, found: Option<&VersionedValue>, features: &Features) -> Result<Verdict, Error> {
        let verdict = self.request.judge(&self.write, found)?;
        let Verdict::Replace(put) = &verdict else {
            return Ok(verdict);
        };
        let Err(refusal) = index::check(put, features) else {
            return Ok(verdict);
        };
        // The item may already have the value that does not fit.
        let update = found.and_then(|it| self.request.as_update(put, it));
        let update = update.filter(|it| index::check(it, features).is_ok());
        Ok(Verdict::Replace(update.ok_or(refusal)?))
    }

    fn after_write(&self, fate: Fate<Option<Written>>) -> Step {
        let failure = match fate {
            Fate::Done(_) => return Step::done(Outcome::Replaced),
            Fate::Left => return Step::End(Fate::Left),
            Fate::Failed(failure) => failure,
        };
        match (&failure.error.exception, &self.step) {
            (Exception::ConditionalCheckFailed { .. }, Step::WriteFirst) => Step::Explain,
            (Exception::ConditionalCheckFailed { .. }, Step::Ask(outcome)) => Step::done(*outcome),
            _ => Step::failed(failure),
        }
    }

    fn into_fate(self) -> Fate<Outcome> {
        match self.step {
            Step::End(fate) => fate,
            _ => Fate::Left,
        }
    }
}

impl Step {
    fn done(outcome: Outcome) -> Self {
        Self::End(Fate::Done(outcome))
    }

    fn failed(failure: Failure) -> Self {
        Self::End(Fate::Failed(failure))
    }
}

/// The result of each entry. As in other [batches](super::batch), the request fails if the cluster has
/// served no entry, so that the caller learns the cause.
fn results(fates: &[Fate<Outcome>]) -> Result<Vec<EntryResult>, Failure> {
    let mut results = Vec::with_capacity(fates.len());
    let mut cause = None;
    for fate in fates {
        results.push(match fate {
            Fate::Done(outcome) => EntryResult::from(*outcome),
            Fate::Left => EntryResult::Unprocessed,
            Fate::Failed(failure) if is_unknown(failure) && !mutant!(UnknownEntryIsUnprocessed) => {
                // Any other cause would promise that nothing was written.
                cause = Some(failure);
                EntryResult::Unknown
            }
            Fate::Failed(failure) if is_beyond_entry(failure) => {
                cause = cause.or(Some(failure));
                EntryResult::Unprocessed
            }
            Fate::Failed(failure) if has_lost_race(failure) => EntryResult::Unprocessed,
            Fate::Failed(Failure { error, .. }) => EntryResult::Refused(Refusal {
                code: error.exception.name().to_owned(),
                reason: reason_of(&error.exception).as_str().to_owned(),
                message: error.message.clone(),
            }),
        });
    }
    let is_open = |it: &EntryResult| matches!(it, EntryResult::Unprocessed | EntryResult::Unknown);
    match cause {
        Some(cause) if results.iter().all(is_open) => Err(cause.clone()),
        _ => Ok(results),
    }
}

/// Whether the cause lies with the cluster, the key's limit, or a table that takes no writes.
fn is_beyond_entry(failure: &Failure) -> bool {
    let is_standby = (failure.cause.as_ref()).is_some_and(|it| it.metadata.contains_key(STANDBY));
    is_standby
        || matches!(
            failure.error.exception,
            Exception::InternalServer | Exception::Throttling
        )
}

/// Whether another write to the item was in the way.
fn has_lost_race(failure: &Failure) -> bool {
    matches!(
        failure.error.exception,
        Exception::ConditionalCheckFailed { .. } | Exception::TransactionConflict
    )
}

#[cfg(test)]
mod tests {
    use api::Reason;

    use super::*;

    fn failed(reason: Reason) -> Fate<Outcome> {
        Fate::Failed(api::Error::new(reason, "why").into())
    }

    #[test]
    fn a_batch_fails_only_if_no_entry_is_served_and_never_hides_a_doubt() {
        use EntryResult::{Replaced, Unknown, Unprocessed};
        use Reason::{ConditionFailed, NoQuorum, OutcomeUnknown, Overloaded, TransactionConflict};
        let written = || Fate::Done(Outcome::Replaced);
        for (fates, expected) in [
            (
                vec![failed(OutcomeUnknown), written(), failed(Overloaded)],
                Ok(vec![Unknown, Replaced, Unprocessed]),
            ),
            (
                vec![failed(TransactionConflict), failed(ConditionFailed)],
                Ok(vec![Unprocessed, Unprocessed]),
            ),
            (vec![Fate::Left, failed(Overloaded)], Err(Overloaded)),
            (
                vec![failed(NoQuorum), failed(OutcomeUnknown), failed(Overloaded)],
                Err(OutcomeUnknown),
            ),
        ] {
            let results = results(&fates).map_err(|it| it.cause.unwrap().reason);
            assert_eq!(results, expected);
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        assert!(mutants::is_noticed(
            mutants::Mutant("UnknownEntryIsUnprocessed"),
            a_batch_fails_only_if_no_entry_is_served_and_never_hides_a_doubt
        ));
    }
}
