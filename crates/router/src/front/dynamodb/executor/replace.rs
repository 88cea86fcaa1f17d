//! `ReplaceItem` and `PatchItem`.

use ::dynamodb::cost::Wanted;
use ::dynamodb::replace::{Issuing, NEVER, Outcome, ReplaceItem, Verdict};
use ::dynamodb::{Error, Exception, index};
use model::{Action, Condition, Consistency, Write};

use super::{Executor, Failure, OpenTable, part_of};

impl Executor<'_> {
    /// Returns the response. Fails like a conditional write if the item changes between the read and
    /// the write.
    pub(in crate::front::dynamodb) async fn replace(
        self,
        table: &OpenTable,
        request: &ReplaceItem,
    ) -> Result<Vec<u8>, Failure> {
        let write = request.write(&table.value)?;
        let outcome = if request.is_dry_run {
            let verdict = self.read_and_judge(table, request, &write).await?;
            self.admit([part_of(&(table, &write.key, Consistency::Strong))])?;
            match verdict {
                Verdict::Leave(outcome) => outcome,
                Verdict::Replace(_) => Outcome::Replaced,
            }
        } else if request.needs_no_read() {
            self.write_first(table, request, &write).await?
        } else {
            self.read_first(table, request, &write).await?
        };
        let tenant = self.context.call.caller.tenant();
        let issuing = Issuing {
            now_millis: self.database().now_millis(),
            scope: tenant.map_or(0, |it| it.own(&[]) as u32),
        };
        Ok(request.response(outcome, issuing))
    }

    async fn write_first(
        self,
        table: &OpenTable,
        request: &ReplaceItem,
        write: &Write,
    ) -> Result<Outcome, Failure> {
        if self.is_applied(table, request, write).await? {
            return Ok(Outcome::Replaced);
        }
        match self.read_and_judge(table, request, write).await? {
            Verdict::Leave(outcome) => Ok(outcome),
            Verdict::Replace(_) => Err(Error::condition_failed(None).into()),
        }
    }

    async fn read_first(
        self,
        table: &OpenTable,
        request: &ReplaceItem,
        write: &Write,
    ) -> Result<Outcome, Failure> {
        match self.read_and_judge(table, request, write).await? {
            Verdict::Replace(mut write) => {
                if mutant!(ReplaceWithoutCondition) {
                    write.condition = Condition::Always;
                }
                if self.is_applied(table, request, &write).await? {
                    return Ok(Outcome::Replaced);
                }
                Err(Error::condition_failed(None).into())
            }
            // The earlier attempt may have changed the item. A write that can't succeed gets the
            // result of that attempt, or else keeps it from being applied later.
            Verdict::Leave(outcome) if request.is_repeated => {
                let question = Write {
                    key: write.key.clone(),
                    action: Action::Delete,
                    condition: NEVER,
                    returns: None,
                };
                let was_applied = self.is_applied(table, request, &question).await?;
                Ok(if was_applied {
                    Outcome::Replaced
                } else {
                    outcome
                })
            }
            Verdict::Leave(outcome) => {
                self.admit([part_of(&(table, &write.key, Consistency::Strong))])?;
                Ok(outcome)
            }
        }
    }

    async fn read_and_judge(
        self,
        table: &OpenTable,
        request: &ReplaceItem,
        write: &Write,
    ) -> Result<Verdict, Failure> {
        let call = self.context.call;
        let found = self
            .database()
            .get(call, table.reference(), &write.key, Consistency::Strong);
        let found = found.await?;
        let verdict = request.judge(write, found.as_ref())?;
        let features = &table.value.features;
        let Verdict::Replace(put) = &verdict else {
            return Ok(verdict);
        };
        let Err(refusal) = index::check(put, features) else {
            return Ok(verdict);
        };
        // The item may already have the value that does not fit.
        let update = found.and_then(|it| request.as_update(put, &it));
        let update = update.filter(|it| index::check(it, features).is_ok());
        Ok(Verdict::Replace(update.ok_or(refusal)?))
    }

    /// Sends a write with the request's identity. Returns `false` if its condition has failed.
    async fn is_applied(
        self,
        table: &OpenTable,
        request: &ReplaceItem,
        write: &Write,
    ) -> Result<bool, Failure> {
        let id = request.id.filter(|_| !mutant!(ReplaceWithoutIdentity));
        match self.write_part((table, write), Wanted::default(), id).await {
            Ok(_) => Ok(true),
            Err(failure) => match failure.error.exception {
                Exception::ConditionalCheckFailed { .. } => Ok(false),
                _ => Err(failure),
            },
        }
    }
}
