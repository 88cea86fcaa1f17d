//! Reads and writes items, alone or in transactions.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ::dynamodb::units;
use api::Error;
use environment::Clock;
use futures::FutureExt as _;
use model::limits::MAX_TOKEN_BYTES;
use model::{
    Command, Consistency, Key, Operation, Read, RequestId, Response, TableId, VersionedValue,
    Write, Written,
};
use rpc::Few;
use tokio::time::Instant;

use super::Database;
use super::account::{Attempted, Pass, Subject, Used, only};
use super::call::Call;
use super::gate::TableRef;
use crate::core::access::limits::Use;
use crate::core::activity::ItemCounts;
use crate::core::data_nodes::unexpected_response;
use crate::core::transaction;
use crate::core::transaction::write::WriteFailure;
use crate::core::visit::Visit;

/// A read of an item.
#[derive(Clone, Copy)]
pub(crate) struct ItemRead<'a> {
    pub(crate) table: TableRef<'a>,
    pub(crate) key: &'a Key,
    pub(crate) consistency: Consistency,
}

/// A write of an item.
#[derive(Clone, Copy)]
pub(crate) struct ItemWrite<'a> {
    pub(crate) table: TableRef<'a>,
    pub(crate) write: &'a Write,
    /// Identifies the write if the caller repeats it.
    pub(crate) request: Option<RequestId>,
}

/// `None` if the item does not exist.
type Found = Option<VersionedValue>;

impl Database {
    /// Reads an item. The result includes what was written through this router, unless the shard
    /// has no leader.
    pub(crate) async fn get(
        &self,
        call: Call<'_>,
        table: TableRef<'_>,
        key: &Key,
        consistency: Consistency,
    ) -> Result<Found, Error> {
        let reads = [ItemRead {
            table,
            key,
            consistency,
        }];
        only(self.get_all(call, &reads).await)
    }

    /// The same for a batch, with a result for each item.
    pub(crate) fn get_all<'a>(
        &'a self,
        call: Call<'a>,
        reads: &'a [ItemRead<'a>],
    ) -> impl Future<Output = Few<Result<Found, Error>>> {
        let subject = |it: &ItemRead<'a>| Subject::Get(it.table, it.key, it.consistency);
        let attempt = move |pass, part| self.get_part(chosen(reads, part), pass);
        self.account_all(call, reads.iter().map(subject).collect(), attempt)
    }

    async fn get_part(&self, reads: Few<&ItemRead<'_>>, pass: Pass) -> Few<Attempted<Found>> {
        let Some(consistency) = reads.first().map(|it| it.consistency) else {
            return Few::new();
        };
        let mut results = self.read_items(&reads, consistency, pass).await;
        let (mut outdated, mut items) = (Few::new(), Few::new());
        for (&read, (item, table)) in reads.iter().zip(&mut results).filter_map(succeeded) {
            let version = item.as_ref().map(|it| it.version);
            if consistency != Consistency::Strong
                && self.own_writes.is_outdated(*table, read.key, version)
            {
                outdated.push(read);
                items.push(item);
            }
        }
        if !outdated.is_empty() {
            let newer = self.read_items(&outdated, Consistency::Strong, pass.for_own_writes());
            let newer = Box::pin(newer).await;
            for (item, newer) in items.drain(..).zip(newer) {
                if let Ok((newer, _)) = newer {
                    *item = newer;
                }
            }
        }
        drop(items);
        let with_use = |(item, _): (Found, _)| {
            let found = u64::from(item.is_some());
            let counts = ItemCounts {
                scanned: found,
                returned: found,
            };
            let used = Used {
                items: Some(counts),
                ..Used::read(size(item.as_ref()))
            };
            (item, used)
        };
        results.into_iter().map(|it| it.map(with_use)).collect()
    }

    /// Reads items of one table. Also returns the id of that table.
    async fn read_items(
        &self,
        reads: &[&ItemRead<'_>],
        consistency: Consistency,
        pass: Pass,
    ) -> Few<Result<(Found, TableId), Error>> {
        let Some(table) = reads.first().map(|it| it.table) else {
            return Few::new();
        };
        let (mut hashes, mut operations) = (Few::new(), Few::new());
        for read in reads {
            let key = read.key.clone();
            hashes.push(key.hash());
            operations.push(Operation::Read(Read::Get { key, consistency }));
        }
        let answers = self.operate_all(table, &hashes, &operations, pass).await;
        let items = answers.into_iter().map(|answer| match answer? {
            (Response::Item(item), place) => Ok((item, place.table.id)),
            _ => Err(unexpected_response("get")),
        });
        items.collect()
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
        let answer = self.operate(table, key.hash(), read, Pass::free(deadline));
        match answer.await?.0 {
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
        let writes = [ItemWrite {
            table,
            write,
            request,
        }];
        only(self.write_all(call, &writes).await)
    }

    /// The same for a batch, with a result for each item. It is not atomic.
    pub(crate) fn write_all<'a>(
        &'a self,
        call: Call<'a>,
        writes: &'a [ItemWrite<'a>],
    ) -> impl Future<Output = Few<Result<Response, Error>>> {
        let subject = |it: &ItemWrite<'a>| Subject::Write(it.table, it.write);
        let attempt = move |pass, part| self.write_part(call, chosen(writes, part), pass);
        self.account_all(call, writes.iter().map(subject).collect(), attempt)
    }

    async fn write_part(
        &self,
        call: Call<'_>,
        writes: Few<&ItemWrite<'_>>,
        pass: Pass,
    ) -> Few<Attempted<Response>> {
        let Some(table) = writes.first().map(|it| it.table) else {
            return Few::new();
        };
        let (mut hashes, mut operations, mut now) = (Few::new(), Few::new(), None);
        for it in &writes {
            let request = match it.request.filter(|_| !mutant!(FreshIdentityPerCall)) {
                Some(id) => own_request(call, id),
                None => self.request_ids.next(&mut now),
            };
            let write = it.write.clone();
            hashes.push(write.key.hash());
            operations.push(Command::Write { request, write }.into());
        }
        let answers = self.operate_all(table, &hashes, &operations, pass).await;
        let results = answers.into_iter().zip(writes).map(|(answer, it)| {
            let (response, place) = answer?;
            match &response {
                Response::Applied { version } | Response::Written(Written { version, .. }) => {
                    self.own_writes.add(place.table.id, &it.write.key, *version);
                }
                Response::FailedFor(_) | Response::UpdateFailed(_) => {}
                _ => return Err(unexpected_response("write")),
            }
            let used = Used::written(&response);
            Ok((response, used))
        });
        results.collect()
    }

    /// Writes several items atomically. Returns their versions.
    pub(crate) async fn transact_write(
        &self,
        call: Call<'_>,
        writes: &[(TableRef<'_>, Write)],
        token: &str,
    ) -> Result<Vec<u64>, WriteFailure> {
        let client = call.caller.visit().and_then(Visit::key_id);
        // An empty token is none, and a long one gets its error later.
        let tenant = call
            .caller
            .tenant()
            .filter(|_| (1..=MAX_TOKEN_BYTES).contains(&token.len()));
        let own_token = tenant.map(|it| format!("{:032x}", it.own(token.as_bytes())));
        let token = (
            client.unwrap_or_default(),
            own_token.as_deref().unwrap_or(token),
        );
        let attempt = |pass: Pass| {
            transaction::write::write(&self.transactions, writes.to_vec(), token, pass.deadline())
                .map(transacted)
        };
        let subject = Subject::TransactWrite(writes, token);
        let versions = self.account(call, subject, attempt).await?;
        if mutant!(DecisionThrottled) {
            self.check_rate(call, Use::Write)?;
        }
        versions
    }

    /// Reads several items at a single point in time.
    pub(crate) async fn transact_get(
        &self,
        call: Call<'_>,
        keys: &[(TableRef<'_>, Key)],
    ) -> Result<Vec<Found>, Error> {
        let attempt = |pass: Pass| async move {
            let items = transaction::read::read(&self.transactions, keys, pass.deadline()).await?;
            let sizes = items.iter().map(|it| size(it.as_ref()));
            let units = |bytes| units::TRANSACTION * units::read(bytes, Consistency::Strong);
            let used = Used {
                more_units: sizes.clone().map(units).sum(),
                ..Used::read(sizes.sum())
            };
            Ok((items, used))
        };
        self.account(call, Subject::TransactGet(keys), attempt)
            .await
    }
}

/// What the shards have refused is a result, so that it is not repeated. The key pays for the items
/// that they have returned.
fn transacted(
    versions: Result<Vec<u64>, WriteFailure>,
) -> Attempted<Result<Vec<u64>, WriteFailure>> {
    let mut used = Used::default();
    match &versions {
        Ok(_) => used.bytes = Some(0),
        Err(WriteFailure { rejected, error }) => {
            let returned = rejected.as_ref().ok_or_else(|| error.clone())?.items.iter();
            used.more_units = returned
                .map(|it| units::TRANSACTION * units::write(it.1.len()))
                .sum();
            used.failure = Some(error.reason);
            used.is_conflict = rejected
                .as_ref()
                .is_some_and(transaction::write::only_conflicts);
        }
    }
    Ok((versions, used))
}

fn chosen<T>(all: &[T], positions: Few<usize>) -> Few<&T> {
    positions.into_iter().filter_map(|it| all.get(it)).collect()
}

fn succeeded<A, T>((asked, result): (A, &mut Result<T, Error>)) -> Option<(A, &mut T)> {
    Some((asked, result.as_mut().ok()?))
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

    /// `now` keeps the clock's reading for the other writes of a batch.
    fn next(&self, now: &mut Option<u64>) -> RequestId {
        RequestId {
            issued_millis: *now.get_or_insert_with(|| self.clock.now().wall_millis),
            client: self.client,
            sequence: self.sequence.fetch_add(1, Ordering::Relaxed),
        }
    }
}
