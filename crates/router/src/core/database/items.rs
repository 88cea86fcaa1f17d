//! Reads and writes items, alone or in transactions.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use api::Error;
use environment::Clock;
use model::limits::MAX_TOKEN_BYTES;
use model::{
    Command, Consistency, Key, Operation, Read, RequestId, Response, TableId, VersionedValue,
    Write, Written,
};
use tokio::time::Instant;

use super::call::Call;
use super::gate::TableRef;
use super::measure::{Subject, first_table};
use super::turn::Work;
use super::{Database, before};
use crate::core::access::limits::{Use, read_units, sent_bytes, write_units, write_units_of};
use crate::core::access::visit::Visit;
use crate::core::data_nodes::unexpected_response;
use crate::core::metrics::{Kind, failure, write_failure};
use crate::core::transaction;
use crate::core::transaction::write::WriteFailure;

impl Database {
    /// Reads an item. `None` if it does not exist. The result includes what was written through
    /// this router, unless the shard has no leader.
    pub(crate) async fn get(
        &self,
        call: Call<'_>,
        table: TableRef<'_>,
        key: &Key,
        consistency: Consistency,
    ) -> Result<Option<VersionedValue>, Error> {
        let measure = self.measure(call, Subject::Get(table.name(), key));
        self.check_rate(call, Use::Read)?;
        let attempt = || async {
            let request = self.requests.begin(Kind::Get);
            let item = async {
                let turn = self.turn(call, table.name(), Work::Get(key)).await?;
                let item = self.get_item(table, key, consistency, call.deadline).await;
                item.inspect(|item| turn.has_read(size(item.as_ref())))
            };
            let item = item.await;
            request.end(failure(&item));
            item
        };
        call.paid_read(attempt, |item| read_units(size(item.as_ref()), consistency))
            .await
            .inspect(|item| measure.read(size(item.as_ref())))
    }

    async fn get_item(
        &self,
        table: TableRef<'_>,
        key: &Key,
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<Option<VersionedValue>, Error> {
        let (item, id) = self.read_item(table, key, consistency, deadline).await?;
        if consistency != Consistency::Strong {
            let version = item.as_ref().map(|item| item.version);
            if self.own_writes.is_outdated(id, key, version) {
                let newer = self
                    .read_item(table, key, Consistency::Strong, before(deadline))
                    .await;
                return Ok(newer.map_or(item, |(newer, _)| newer));
            }
        }
        Ok(item)
    }

    /// Also returns the id of the table.
    async fn read_item(
        &self,
        table: TableRef<'_>,
        key: &Key,
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<(Option<VersionedValue>, TableId), Error> {
        let get = Read::Get {
            key: key.clone(),
            consistency,
        };
        let answer = self.operate(table, key.hash(), Operation::Read(get), deadline);
        match answer.await? {
            (Response::Item(item), place) => Ok((item, place.table.id)),
            _ => Err(unexpected_response("get")),
        }
    }

    /// The size of the items and local index entries that have this key's partition key. It may be
    /// outdated.
    pub(crate) async fn collection_bytes(
        &self,
        table: TableRef<'_>,
        key: &Key,
        deadline: Instant,
    ) -> Result<u64, Error> {
        let read = Operation::Read(Read::Collection {
            key: key.clone(),
            consistency: Consistency::Any,
        });
        match self.operate(table, key.hash(), read, deadline).await?.0 {
            Response::Collection(bytes) => Ok(bytes),
            _ => Err(unexpected_response("read of an item collection")),
        }
    }

    /// Writes an item. Returns `Applied`, `Written`, `FailedFor` or `UpdateFailed`; the last three
    /// only if the write can have such results. `request` identifies the write if the caller
    /// repeats it.
    pub(crate) async fn write(
        &self,
        call: Call<'_>,
        table: TableRef<'_>,
        write: &Write,
        request: Option<RequestId>,
    ) -> Result<Response, Error> {
        let measure = self.measure(call, Subject::Write(table.name(), write));
        table.check_writable()?;
        table.check_indexes(write)?;
        let request = request.map(|id| own_request(call, id));
        self.check_rate(call, Use::Write)?;
        let attempt = || async {
            let counted = self.requests.begin(Kind::of(&write.action));
            let response = self.write_item(call, table, write.clone(), request).await;
            counted.end(write_failure(&response));
            response
        };
        // Before the result, so that a client does not escape by cancelling its writes.
        call.caller.charge(Use::Write, || write_units(write, None));
        let response = call.retry_until_leader(attempt).await?;
        let rest = || write_units(write, Some(&response)) - write_units(write, None);
        call.caller.charge(Use::Write, rest);
        measure.wrote(matches!(
            response,
            Response::Applied { .. } | Response::Written(_)
        ));
        Ok(response)
    }

    async fn write_item(
        &self,
        call: Call<'_>,
        table: TableRef<'_>,
        write: Write,
        request: Option<RequestId>,
    ) -> Result<Response, Error> {
        let turn = self.turn(call, table.name(), Work::Write(&write)).await?;
        let request = request
            .filter(|_| !mutant!(FreshIdentityPerCall))
            .unwrap_or_else(|| self.request_ids.next());
        let key = write.key.clone();
        let operation = Command::Write { request, write }.into();
        let (response, place) = self
            .operate(table, key.hash(), operation, call.deadline)
            .await?;
        turn.has_written(&response);
        match &response {
            Response::Applied { version } | Response::Written(Written { version, .. }) => {
                self.own_writes.add(place.table.id, &key, *version);
            }
            Response::FailedFor(_) | Response::UpdateFailed(_) => {}
            _ => return Err(unexpected_response("write")),
        }
        Ok(response)
    }

    /// Writes several items atomically. Returns their versions.
    pub(crate) async fn transact_write(
        &self,
        call: Call<'_>,
        writes: &[(TableRef<'_>, Write)],
        token: &str,
    ) -> Result<Vec<u64>, WriteFailure> {
        let measure = self.measure(call, Subject::TransactWrite(writes));
        for (table, _) in writes {
            table.check_writable()?;
        }
        self.check_rate(call, Use::Write)?;
        let units = writes
            .iter()
            .map(|(_, write)| 2.0 * write_units(write, None));
        call.caller.charge(Use::Write, || units.sum());
        let client = call.caller.visit().and_then(Visit::key_id);
        // An empty token is none, and a long one gets its error later.
        let tenant = call
            .caller
            .tenant()
            .filter(|_| (1..=MAX_TOKEN_BYTES).contains(&token.len()));
        let own_token = tenant.map(|it| format!("{:032x}", it.own(token.as_bytes())));
        let token = own_token.as_deref().unwrap_or(token);
        // The wait for a turn must leave the time that a transaction needs.
        let deadline = call
            .deadline
            .checked_sub(self.options.timing.transactions.least);
        let queueing = Call {
            deadline: deadline.unwrap_or(call.deadline),
            ..call
        };
        let work = Work::Transaction {
            items: writes.len(),
            bytes: writes.iter().map(|(_, write)| sent_bytes(write)).sum(),
        };
        let attempt = || async {
            let request = self.requests.begin(Kind::TransactWrite);
            let versions = async {
                let token = (client.unwrap_or_default(), token);
                let turn = self.turn(queueing, first_table(writes), work).await;
                // A refusal would deny a transaction that an earlier attempt has committed.
                let _turn = match turn {
                    Err(_) if self.transactions.knows_token(token.0, token.1) => None,
                    turn => Some(turn?),
                };
                transaction::write::write(&self.transactions, writes.to_vec(), token, call.deadline)
                    .await
            };
            let versions = versions.await;
            request.end(versions.as_ref().err().map(|failed| failed.error.reason));
            // What the shards have refused is not repeated.
            match versions {
                Err(WriteFailure {
                    rejected: None,
                    error,
                }) => Err(error),
                versions => Ok(versions),
            }
        };
        let versions = call.retry_until_leader(attempt).await?;
        if let Err(WriteFailure {
            rejected: Some(rejected),
            ..
        }) = &versions
        {
            let returned = rejected
                .items
                .iter()
                .map(|(_, item)| 2.0 * write_units_of(item.len()));
            call.caller.charge(Use::Write, || returned.sum());
        }
        if mutant!(DecisionThrottled) {
            self.check_rate(call, Use::Write)?;
        }
        versions.inspect(|_| measure.wrote(true))
    }

    /// Reads several items at a single point in time.
    pub(crate) async fn transact_get(
        &self,
        call: Call<'_>,
        keys: &[(TableRef<'_>, Key)],
    ) -> Result<Vec<Option<VersionedValue>>, Error> {
        let measure = self.measure(call, Subject::TransactGet(keys));
        self.check_rate(call, Use::Read)?;
        let attempt = || async {
            let request = self.requests.begin(Kind::TransactGet);
            let items = async {
                let work = Work::TransactGet;
                let turn = self.turn(call, first_table(keys), work).await?;
                let items = transaction::read::read(&self.transactions, keys, call.deadline).await;
                items.inspect(|all| turn.has_read(all.iter().map(|it| size(it.as_ref())).sum()))
            };
            let items = items.await;
            request.end(failure(&items));
            items
        };
        let units = |item: &Option<_>| 2.0 * read_units(size(item.as_ref()), Consistency::Strong);
        call.paid_read(attempt, |items| items.iter().map(units).sum())
            .await
            .inspect(|all| measure.read(all.iter().map(|it| size(it.as_ref())).sum()))
    }
}

fn own_request(call: Call<'_>, id: RequestId) -> RequestId {
    let Some(tenant) = call.caller.tenant() else {
        return id;
    };
    let own = tenant.own(
        [id.client, id.sequence]
            .map(u64::to_le_bytes)
            .as_flattened(),
    );
    RequestId {
        client: (own >> 64) as u64,
        sequence: own as u64,
        ..id
    }
}

fn size(item: Option<&VersionedValue>) -> usize {
    item.map_or(0, |item| item.value.len())
}

/// Generates request ids for writes whose callers gave none.
pub(super) struct RequestIds {
    clock: Arc<dyn Clock>,
    /// Identifies this process.
    client: u64,
    sequence: AtomicU64,
}

impl RequestIds {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            client: rand::random(),
            sequence: AtomicU64::new(0),
        }
    }

    fn next(&self) -> RequestId {
        RequestId {
            issued_millis: self.clock.now().wall_millis,
            client: self.client,
            sequence: self.sequence.fetch_add(1, Ordering::Relaxed),
        }
    }
}
