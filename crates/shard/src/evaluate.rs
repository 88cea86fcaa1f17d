//! What a write makes of its item: conditions, updates, and responses that contain an item.
//!
//! Every replica evaluates the write's programs when it applies the log entry. The log contains the
//! programs, not their results, so one entry can count a thousand times on the same large item.
//! The entry's [budget](super::work) limits that.

use bytes::Bytes;
use items::{EncodedItem, Program, UpdateError};
use model::{
    Action, CancellationReason, Condition, Image, Refusal, RequestId, Response, Returns, Update,
    Write, Written,
};

use super::apply::{Found, Step};
use super::error::Broken;
use storage::meta::Remembered;

impl Step<'_> {
    /// Works out what a write does to its item: a put, a delete, or nothing. Returns the reason if
    /// the write must be refused.
    pub(super) fn evaluate(
        &mut self,
        write: &Write,
        found: &Found,
    ) -> Result<Result<Action, CancellationReason>, Broken> {
        Ok(match self.action(write, found) {
            Ok(action) => self
                .index_objection(write, &action)?
                .map_or(Ok(action), Err),
            refused => refused,
        })
    }

    /// A prepared transaction is checked first, because until it is decided, the result of the
    /// condition is unknown.
    fn action(&mut self, write: &Write, found: &Found) -> Result<Action, CancellationReason> {
        let prepared = found.old.is_some_and(|old| old.prepared.is_some());
        if prepared && !mutant!(IntentOverwritten) {
            return Err(CancellationReason::TransactionConflict);
        }
        let holds = self.holds(&write.condition, found);
        if !holds.map_err(CancellationReason::UpdateFailed)? {
            return Err(CancellationReason::ConditionFailed);
        }
        match &write.action {
            Action::Update(update) => self
                .updated(update, found)
                .map_err(CancellationReason::UpdateFailed),
            action => Ok(action.clone()),
        }
    }

    fn holds(&mut self, condition: &Condition, found: &Found) -> Result<bool, UpdateError> {
        let version = found.old.and_then(|old| old.version);
        condition.holds(version.map(|lsn| lsn.0), |program| {
            let item = found.value().cloned().unwrap_or_default();
            program.holds(&EncodedItem::from_bytes(item), &mut self.work.read)
        })
    }

    /// An update as a put of the whole new item.
    fn updated(&mut self, update: &Update, found: &Found) -> Result<Action, UpdateError> {
        let old = found.value().cloned().map(EncodedItem::from_bytes);
        let Some(new) = update.apply(old.as_ref(), &mut self.work.read)? else {
            return Ok(Action::Keep);
        };
        let new = new.into_bytes();
        self.work.written += new.len() as u64;
        Ok(Action::Put(new))
    }

    /// Applies a write that is not part of a transaction, and remembers its response.
    pub(super) fn single_write(
        &mut self,
        write: &Write,
        request: RequestId,
    ) -> Result<Response, Broken> {
        if (write.reads_item() || self.derives()) && self.work.is_used_up() {
            return Ok(Response::Refused(Refusal::EntryFull));
        }
        let at = storage::keys::item(self.shard, self.generation, &write.key);
        let found = self.find(&at, write.reads_item())?;
        let action = match self.evaluate(write, &found)? {
            Ok(action) => action,
            Err(reason) => return Ok(self.refused(write, &found, reason, request)),
        };
        let Some(returns) = write.returns else {
            let version = self.write(at, &found, &write.key, action)?;
            // Remembered even if there was nothing to delete, so that a late duplicate does not
            // delete a newer value.
            self.window.remember(request, Remembered::Applied(version));
            return Ok(Response::Applied { version: version.0 });
        };
        let old = found.value().cloned().map(EncodedItem::from_bytes);
        let new = match &action {
            Action::Put(new) => Some(EncodedItem::from_bytes(new.clone())),
            Action::Delete => None,
            _ => old.clone(),
        };
        let size = |item: &Option<EncodedItem>| item.as_ref().map_or(0, EncodedItem::size);
        let bytes = size(&old).max(size(&new)) as u32;
        let image = image(returns, &write.action, old, new);
        let image = image.map(|it| Bytes::copy_from_slice(it.as_bytes()));
        let version = self.write(at, &found, &write.key, action)?;
        let has_image = image.is_some();
        let response = Response::Written(Written {
            version: version.0,
            bytes,
            image,
        });
        if has_image {
            self.store_response(request, &response);
        } else {
            self.window.remember(request, Remembered::Applied(version));
        }
        Ok(response)
    }

    /// The response to a write that is refused because of its item. It is remembered if no later
    /// attempt may be applied.
    fn refused(
        &mut self,
        write: &Write,
        found: &Found,
        reason: CancellationReason,
        request: RequestId,
    ) -> Response {
        let response = match reason {
            CancellationReason::UpdateFailed(error) => Response::UpdateFailed(error),
            CancellationReason::ConditionFailed => {
                let Some(item) = failed_item(write, found) else {
                    let version = found.old.and_then(|old| old.version);
                    self.window
                        .remember(request, Remembered::ConditionFailed(version));
                    return Response::Refused(Refusal::ConditionFailed(version));
                };
                Response::FailedFor(item)
            }
            _ => {
                let prepared = found.old.and_then(|old| old.prepared);
                let refusal = prepared.map_or(Refusal::EntryFull, Refusal::TransactionConflict);
                return Response::Refused(refusal);
            }
        };
        self.store_response(request, &response);
        response
    }

    /// Remembers a response that does not fit into the window.
    pub(super) fn store_response(&mut self, request: RequestId, response: &Response) {
        let encoded = response.encode();
        self.work.written += encoded.len() as u64;
        self.window
            .remember(request, Remembered::Stored(self.index));
        if !mutant!(ResponseNotStored) {
            self.responses.add(request, encoded);
        }
    }
}

/// The item of a failed condition, if the write asked for it.
pub(super) fn failed_item(write: &Write, found: &Found) -> Option<Bytes> {
    let wanted = write.returns.is_some_and(|returns| returns.failed);
    let item = found.value().filter(|_| wanted);
    item.map(|it| Bytes::copy_from_slice(it))
}

/// The state of the item that a write returns. `None` if it has no attributes.
fn image(
    returns: Returns,
    action: &Action,
    old: Option<EncodedItem>,
    new: Option<EncodedItem>,
) -> Option<EncodedItem> {
    let updated = |item: EncodedItem| match action {
        Action::Update(update) => Program::targets(&update.program).apply(&item),
        _ => item,
    };
    let image = match returns.image {
        Image::None => None,
        Image::Old => old,
        Image::New => new,
        Image::UpdatedOld => old.map(updated),
        Image::UpdatedNew => new.map(updated),
    };
    image.filter(|item| !item.is_empty())
}
