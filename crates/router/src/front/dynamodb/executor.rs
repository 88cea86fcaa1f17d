//! The only way from an operation to the items of the [`Database`].
//!
//! Each method shows its work to the controls for tests, which may refuse it. It then executes the
//! work, and tells the controls the cost. The database charges the caller's key.

mod batch;
mod cost;
mod page;
mod replace;
mod transaction;

use ::dynamodb::cost::{Cost, Wanted};
use ::dynamodb::units::{self, WriteEnd};
use ::dynamodb::{Error, Exception, index};
use items::EncodedItem;
use model::{Consistency, Key, RequestId, Response, VersionedValue, Write, Written};
use tokio::time::Instant;

use super::controls::traffic::{Access, Attempt, Part};
use super::error::{Failure, reason_of};
use super::{Context, Service};
use crate::core::data_nodes::unexpected_response;
use crate::core::database::Database;
use crate::core::database::call::Call;
use crate::core::database::gate::OpenTable;

/// A read of an item.
type Get<'a> = (&'a OpenTable, &'a Key, Consistency);
/// What a write has asked for, if anything: of its item, and of its cost.
type Wrote = (Option<Written>, Option<Cost>);

/// See the [module](self).
#[derive(Clone, Copy)]
pub(super) struct Executor<'a> {
    service: &'a Service,
    context: &'a Context<'a>,
}

impl<'a> Executor<'a> {
    pub(super) fn new(service: &'a Service, context: &'a Context<'a>) -> Self {
        Self { service, context }
    }

    /// `None` if the item does not exist.
    pub(super) async fn get(self, get: Get<'_>) -> Result<Option<EncodedItem>, Failure> {
        self.admit([part_of(&get)])?;
        self.get_part(self.context.call, 0, get).await
    }

    pub(super) async fn write(
        self,
        table: &OpenTable,
        write: &Write,
        wanted: Wanted,
    ) -> Result<Wrote, Failure> {
        let identity = self.identify(self.context.http.map_or(&[], |it| it.1))?;
        self.write_part((table, write), wanted, identity).await
    }

    /// Encodes a response from what was read.
    pub(super) async fn encode<T>(self, response: impl FnOnce() -> T) -> T {
        self.database().encode(self.context.call, response).await
    }

    /// Counts the statements of a batch that could not be planned. The gate has counted those that
    /// it denied.
    pub(super) fn count_invalid<'e>(self, errors: impl Iterator<Item = &'e Error>) {
        let Some(visit) = self.context.call.caller.visit() else {
            return;
        };
        for error in errors.filter(|it| it.exception != Exception::AccessDenied) {
            let reason = reason_of(&error.exception);
            self.database().count_refusal(visit, None, reason);
        }
    }

    fn database(self) -> &'a Database {
        &self.service.database
    }

    fn admit<'p>(self, parts: impl IntoIterator<Item = Part<'p>>) -> Result<(), Error> {
        let admit = |it: &Attempt<'_>| it.admit(&Vec::from_iter(parts));
        self.context.attempt.map_or(Ok(()), admit)
    }

    /// Fails if the controls leave this part of a batch unprocessed.
    fn check_part(self, position: usize) -> Result<(), Error> {
        (self.context.attempt).map_or(Ok(()), |it| it.check_part(position))
    }

    async fn get_part(
        self,
        call: Call<'_>,
        position: usize,
        get: Get<'_>,
    ) -> Result<Option<EncodedItem>, Failure> {
        let table = get.0.reference();
        let item = self.database().get(call, table, get.1, get.2).await?;
        Ok(self.found(position, get, item))
    }

    /// The item that the part at this position has read, as the client gets it.
    fn found(self, at: usize, get: Get<'_>, item: Option<VersionedValue>) -> Option<EncodedItem> {
        match self.context.attempt {
            Some(attempt) => attempt.has_read((&get.0.value, get.1, at), get.2, item),
            None => item.map(|item| EncodedItem::from_bytes(item.value)),
        }
    }

    /// What identifies all attempts of a write with this content.
    fn identify(self, content: &[u8]) -> Result<Option<RequestId>, Error> {
        let Some((headers, _)) = self.context.http else {
            return Ok(None);
        };
        let (retries, tenant) = (&self.service.retries, self.context.call.caller.tenant());
        let now_millis = self.database().now_millis();
        retries.identify_as(tenant, headers, content, Instant::now(), now_millis)
    }

    async fn write_part(
        self,
        (table, write): (&OpenTable, &Write),
        mut wanted: Wanted,
        mut identity: Option<RequestId>,
    ) -> Result<Wrote, Failure> {
        let (retries, call) = (&self.service.retries, self.context.call);
        let mut with_old = None;
        if let Some(attempt) = self.context.attempt {
            let admitted = attempt.admit_write(&table.value, write, identity);
            if let (Some(identity), Err(_)) = (identity, &admitted) {
                retries.not_applied(identity);
            }
            identity = admitted?;
            with_old = Some(Box::new(Attempt::with_old(write)));
        }
        let (target, sent) = (table.reference(), with_old.as_deref().unwrap_or(write));
        // The database refuses such a write without a charge, so nothing is read for it.
        if wanted != Wanted::default() && index::check(write, &table.value.features).is_err() {
            wanted = Wanted::default();
        }
        let (mut result, cost) = match self.costs(&[(table, write)], wanted, false).await {
            Ok(mut costs) => (
                self.database().write(call, target, sent, identity).await,
                costs.pop(),
            ),
            Err(throttled) => (Err(throttled), None),
        };
        let lacks_size = match &result {
            Ok(response) => matches!(response, Response::UpdateFailed(_)),
            Err(error) => error.reason == api::Reason::ConditionFailed,
        };
        if let Some(cost) = cost.as_ref().filter(|_| lacks_size) {
            Database::charge_rest(call, write, units::of_write(cost, WriteEnd::Refused), 1.0);
        }
        if let Some(attempt) = self.context.attempt {
            result = attempt.has_written(&table.value, write, result);
        }
        if let Some(identity) = identity {
            result = retries.settle(identity, result, Instant::now());
        }
        let result = result.map_err(Failure::from);
        if let (Some(identity), Err(failure)) = (identity, &result) {
            retries.failed(identity, &failure.error);
        }
        Ok((written(table, write, result?)?, cost))
    }
}

fn part_of<'a>(&(table, key, consistency): &Get<'a>) -> Part<'a> {
    Part::item(&table.value, key, Access::Get(consistency))
}

/// What a write has asked for, if anything.
fn written(
    table: &OpenTable,
    write: &Write,
    response: Response,
) -> Result<Option<Written>, Failure> {
    match response {
        Response::Written(written) => Ok(Some(written)),
        // An earlier attempt was applied, and its response had no item.
        Response::Applied { version } => Ok(write.returns.map(|_| Written {
            version,
            bytes: 0,
            image: None,
        })),
        Response::FailedFor(item) => {
            Err(Error::condition_failed(Some(EncodedItem::from_bytes(item))).into())
        }
        Response::UpdateFailed(error) => Err(index::objection(error, &table.value.features).into()),
        _ => Err(unexpected_response("write").into()),
    }
}
