//! The router's core: the operations on items, tables and data nodes, on our own types. The front
//! ends, [`grpc`](crate::grpc) and [`dynamodb`](crate::dynamodb), only translate.
//!
//! The modules [`transaction`], [`tables`] and [`cluster`] do the work of their operations. They
//! get the parts that they need, and don't depend on the [`Database`].
//!
//! All of its state is in memory and can be rebuilt.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use api::{Error, Reason};
use environment::{Clock, Memory};
use model::{
    ChangePage, Command, Consistency, Features, HashRange, IndexSource, Key, KeyHash, Level,
    NodeId, Operation, Page, Progress, Read, RequestId, Response, Scan, Table, TableId, TableName,
    TableState, VersionedValue, Write, Written,
};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::admin::Admin;
use crate::cluster;
use crate::cluster::forget_node::ForgottenNode;
use crate::cluster::list_nodes::ListedNode;
use crate::cluster::status::Status;
use crate::data_nodes::run::{End, Request, Reread};
use crate::data_nodes::{DataNodes, unexpected_response};
use crate::directory::{Directory, TableEntry, being_deleted, not_found, unavailable};
use crate::fresh_index;
use crate::health::Health;
use crate::metrics::{Kind, Metrics, Requests, failure, write_failure};
use crate::options::Options;
use crate::own_writes::OwnWrites;
use crate::session::Sessions;
use crate::table_ref::TableRef;
use crate::tables::create::NewTable;
use crate::tables::describe::TableReport;
use crate::tables::list::TablePage;
use crate::tables::{self, Wait};
use crate::transaction::write::WriteFailure;
use crate::transaction::{self, Transactions};

/// What a scan reads.
#[derive(Clone, Copy)]
enum Scanned<'a> {
    Table(TableRef<'a>),
    /// The table that has an index's entries, and where in it they are.
    Index(&'a Table, IndexSource),
}

fn gone() -> Error {
    Error::new(
        Reason::TableNotFound,
        "the table or index was deleted meanwhile",
    )
}

/// Where an operation was executed.
struct Place {
    table: TableId,
    /// The key hashes of the shard.
    hashes: HashRange,
}

/// See the [module](self).
pub(crate) struct Database {
    pub(crate) options: Options,
    /// Tables and nodes, copied from ZooKeeper.
    pub(crate) directory: Arc<Directory>,
    pub(crate) data_nodes: Arc<DataNodes>,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) transactions: Arc<Transactions>,
    admin: Admin,
    own_writes: Arc<OwnWrites>,
    /// The memory limit for requests and responses.
    pub(crate) memory: Arc<Memory>,
    pub(crate) health: watch::Sender<Health>,
    pub(crate) requests: Requests,
    /// Why the router does not speak DynamoDB's protocol, although it should.
    no_dynamodb: Option<String>,
    request_ids: RequestIds,
}

impl Database {
    pub(crate) fn new(options: Options, no_dynamodb: Option<String>) -> Self {
        let memory = Memory::new(options.request_memory);
        let directory = Arc::new(Directory::new());
        let network = Arc::clone(&options.environment.network);
        let data_nodes = Arc::new(DataNodes::new(network, &options.timing, Some(&memory)));
        let sessions = Arc::new(Sessions::default());
        let clock = Arc::clone(&options.environment.clock);
        let own_writes = Arc::new(OwnWrites::new(Arc::clone(&clock), options.recent_writes));
        Self {
            transactions: Arc::new(Transactions::new(
                Arc::clone(&directory),
                Arc::clone(&data_nodes),
                Arc::clone(&sessions),
                Arc::clone(&own_writes),
                &options,
            )),
            admin: Admin {
                options: options.clone(),
                directory: Arc::clone(&directory),
                data_nodes: Arc::clone(&data_nodes),
                sessions: Arc::clone(&sessions),
            },
            own_writes,
            directory,
            data_nodes,
            sessions,
            memory,
            health: watch::Sender::new(Health::starting()),
            requests: Requests::default(),
            no_dynamodb,
            request_ids: RequestIds::new(clock),
            options,
        }
    }

    /// Reads an item. `None` if it does not exist. The result includes what was written through
    /// this router, unless the shard has no leader.
    pub(crate) async fn get(
        &self,
        table: TableRef<'_>,
        key: Key,
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<Option<VersionedValue>, Error> {
        let request = self.requests.begin(Kind::Get);
        let item = self.get_item(table, key, consistency, deadline).await;
        request.end(failure(&item));
        item
    }

    async fn get_item(
        &self,
        table: TableRef<'_>,
        key: Key,
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<Option<VersionedValue>, Error> {
        let (item, id) = self.read_item(table, &key, consistency, deadline).await?;
        if consistency != Consistency::Strong {
            let version = item.as_ref().map(|item| item.version);
            if self.own_writes.is_outdated(id, &key, version) {
                let newer = self
                    .read_item(table, &key, Consistency::Strong, before(deadline))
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
            (Response::Item(item), place) => Ok((item, place.table)),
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
        table: TableRef<'_>,
        write: Write,
        request: Option<RequestId>,
        deadline: Instant,
    ) -> Result<Response, Error> {
        let counted = self.requests.begin(Kind::of(&write.action));
        let response = self.write_item(table, write, request, deadline).await;
        counted.end(write_failure(&response));
        response
    }

    async fn write_item(
        &self,
        table: TableRef<'_>,
        write: Write,
        request: Option<RequestId>,
        deadline: Instant,
    ) -> Result<Response, Error> {
        let request = request
            .filter(|_| !mutant!(FreshIdentityPerCall))
            .unwrap_or_else(|| self.request_ids.next());
        let key = write.key.clone();
        let operation = Command::Write { request, write }.into();
        let (response, place) = self.operate(table, key.hash(), operation, deadline).await?;
        match &response {
            Response::Applied { version } | Response::Written(Written { version, .. }) => {
                self.own_writes.add(place.table, &key, *version);
            }
            Response::FailedFor(_) | Response::UpdateFailed(_) => {}
            _ => return Err(unexpected_response("write")),
        }
        Ok(response)
    }

    /// Writes several items atomically. Returns their versions.
    pub(crate) async fn transact_write(
        &self,
        writes: Vec<(TableRef<'_>, Write)>,
        token: &str,
        deadline: Instant,
    ) -> Result<Vec<u64>, WriteFailure> {
        let request = self.requests.begin(Kind::TransactWrite);
        let versions = transaction::write::write(&self.transactions, writes, token, deadline).await;
        request.end(versions.as_ref().err().map(|failed| failed.error.reason));
        versions
    }

    /// Reads several items at a single point in time.
    pub(crate) async fn transact_get(
        &self,
        keys: &[(TableRef<'_>, Key)],
        deadline: Instant,
    ) -> Result<Vec<Option<VersionedValue>>, Error> {
        let request = self.requests.begin(Kind::TransactGet);
        let items = transaction::read::read(&self.transactions, keys, deadline).await;
        request.end(failure(&items));
        items
    }

    /// Reads a page of a table's items, from as many shards as it takes to fill it. The page ends
    /// early if a further shard can't be read.
    pub(crate) async fn scan(
        &self,
        table: TableRef<'_>,
        scan: Scan,
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<Page, Error> {
        let request = self.requests.begin(Kind::of_page(&scan));
        let page = self
            .scan_page(Scanned::Table(table), scan, consistency, deadline)
            .await;
        request.end(failure(&page));
        page
    }

    /// The same for an index of `owner`. `table` has its entries.
    pub(crate) async fn scan_index(
        &self,
        owner: &Table,
        table: TableId,
        source: IndexSource,
        scan: Scan,
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<Page, Error> {
        let request = self.requests.begin(Kind::of_page(&scan));
        let entry = self.directory.snapshot().by_id(table).cloned();
        let page = match &entry {
            Some(entry) => {
                let index = Scanned::Index(&entry.value, source);
                let is_global = table != owner.id;
                if is_global
                    && let Some(page) = self.fresh_page(owner, index, &scan, deadline).await
                {
                    Ok(page)
                } else {
                    self.scan_page(index, scan, consistency, deadline).await
                }
            }
            None => Err(gone()),
        };
        request.end(failure(&page));
        page
    }

    /// A page of a global index with this router's recent writes to `owner`. `None` if an eventual
    /// read will do, or must do.
    async fn fresh_page(
        &self,
        owner: &Table,
        index: Scanned<'_>,
        scan: &Scan,
        deadline: Instant,
    ) -> Option<Page> {
        let Scanned::Index(entries, _) = index else {
            return None;
        };
        if !self.options.fresh_index_reads || !self.own_writes.touch(owner.id, None) {
            return None;
        }
        let progress = |shard, deadline| self.progress(owner, shard, Consistency::Strong, deadline);
        let read = |deadline| self.scan_as(index, scan.clone(), Consistency::Strong, deadline);
        fresh_index::read(owner, entries.id, progress, read, before(deadline)).await
    }

    async fn scan_page(
        &self,
        table: Scanned<'_>,
        scan: Scan,
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<Page, Error> {
        if consistency != Consistency::Strong {
            let id = match table {
                Scanned::Table(table) => {
                    self.directory
                        .table_for_data(table.name, deadline)
                        .await?
                        .value
                        .id
                }
                Scanned::Index(table, _) => table.id,
            };
            if self.own_writes.touch(id, scan.partition.as_ref()) {
                let scan = scan.clone();
                let scan = self.scan_as(table, scan, Consistency::Strong, before(deadline));
                if let Ok(page) = scan.await {
                    return Ok(page);
                }
            }
        }
        self.scan_as(table, scan, consistency, deadline).await
    }

    async fn scan_as(
        &self,
        table: Scanned<'_>,
        mut scan: Scan,
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<Page, Error> {
        let last = scan.hashes.last;
        if let Some(after) = &scan.after {
            scan.hashes.first = scan.hashes.first.max(after.hash().0);
        }
        let mut page = Page::default();
        loop {
            let hash = KeyHash(scan.hashes.first);
            let answer =
                self.scan_shard(table, hash, Box::new(scan.clone()), consistency, deadline);
            let (found, shard) = match answer.await {
                Ok((Response::Page(found), place)) => (found, place.hashes),
                Ok(_) => return Err(unexpected_response("scan")),
                Err(error) if page.items.is_empty() => return Err(error),
                Err(_) => {
                    page.last_key = page.items.last().map(|(key, _)| key.clone());
                    return Ok(page);
                }
            };
            scan.limit = scan.limit.saturating_sub(found.scanned);
            scan.max_bytes = scan.max_bytes.saturating_sub(found.bytes);
            page.items.extend(found.items);
            page.count += found.count;
            page.scanned += found.scanned;
            page.bytes += found.bytes;
            page.last_key = found.last_key;
            let is_last = scan.partition.is_some() || shard.last >= last;
            if page.last_key.is_some() || is_last || mutant!(ScanSkipsShards) {
                return Ok(page);
            }
            scan.hashes.first = shard.last + 1;
            scan.after = None;
        }
    }

    async fn scan_shard(
        &self,
        table: Scanned<'_>,
        hash: KeyHash,
        scan: Box<Scan>,
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<(Response, Place), Error> {
        match table {
            Scanned::Table(table) => {
                let read = Operation::Read(Read::Scan { scan, consistency });
                self.operate(table, hash, read, deadline).await
            }
            Scanned::Index(table, source) => {
                let read = Operation::Read(Read::IndexScan {
                    source,
                    scan,
                    consistency,
                });
                let (_, shard) = table.shard_of(hash).ok_or_else(gone)?;
                let response = self.ask_shard(table, shard.number, read, deadline).await?;
                Ok((
                    response,
                    Place {
                        table: table.id,
                        hashes: shard.range,
                    },
                ))
            }
        }
    }

    /// Reads a page of a stream from one shard. It includes what was written through this router,
    /// unless the shard has no leader.
    pub(crate) async fn changes(
        &self,
        (table, shard): (&Table, u32),
        stream: u64,
        (after, limit): (Option<u64>, u32),
        deadline: Instant,
    ) -> Result<ChangePage, Error> {
        let read = async |consistency, deadline| {
            let read = Operation::Read(Read::Changes {
                stream,
                after,
                limit,
                consistency,
            });
            match self.ask_shard(table, shard, read, deadline).await? {
                Response::Changes(page) => Ok(page),
                _ => Err(unexpected_response("read of a stream")),
            }
        };
        let request = self.requests.begin(Kind::ReadStream);
        let page = if self.own_writes.touch(table.id, None)
            && let Ok(page) = read(Consistency::Strong, before(deadline)).await
        {
            Ok(page)
        } else {
            read(Consistency::Eventual, deadline).await
        };
        request.end(failure(&page));
        page
    }

    /// The features that a shard has, and the state of its change log.
    pub(crate) async fn progress(
        &self,
        table: &Table,
        shard: u32,
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<(Features, Progress), Error> {
        let read = Operation::Read(Read::Progress { consistency });
        match self.ask_shard(table, shard, read, deadline).await? {
            Response::Progress(found) => {
                Ok(found.map(|it| (it.0.features, it.1)).unwrap_or_default())
            }
            _ => Err(unexpected_response("read of a shard's progress")),
        }
    }

    /// Sends an operation to a shard of exactly this table, whichever table has its name by now.
    pub(crate) async fn ask_shard(
        &self,
        table: &Table,
        number: u32,
        operation: Operation,
        deadline: Instant,
    ) -> Result<Response, Error> {
        let (shard, placed) = table.successor(number).ok_or_else(gone)?;
        let request = Request {
            shard,
            replicas: &placed.nodes,
            operation,
            deadline,
        };
        match self
            .data_nodes
            .run(request, || self.reread(table, deadline))
            .await
        {
            End::Answer(Ok(Response::Refused(refusal))) => Err(refusal.into()),
            End::Answer(answer) => answer,
            End::Restart => Err(gone()),
        }
    }

    /// Sends an operation to the shard with this key hash. Also returns where that was. Starts
    /// again if the table has been replaced by another one of the same name.
    async fn operate(
        &self,
        table: TableRef<'_>,
        hash: KeyHash,
        operation: Operation,
        deadline: Instant,
    ) -> Result<(Response, Place), Error> {
        let name = table.name;
        loop {
            let entry = self.directory.table_for_data(name, deadline).await?;
            table.check(&entry)?;
            let Some((shard, placed)) = entry.value.shard_of(hash) else {
                // Can't happen: records are validated when they are read.
                return Err(Error::new(
                    Reason::Corruption,
                    format!("the record of table {name} has no shard for this key"),
                ));
            };
            let request = Request {
                shard,
                replicas: &placed.nodes,
                operation: operation.clone(),
                deadline,
            };
            let reread = || self.reread(&entry.value, deadline);
            let answer = match self.data_nodes.run(request, reread).await {
                End::Answer(Ok(Response::Refused(refusal))) => Err(refusal.into()),
                End::Answer(answer) => answer,
                End::Restart => continue,
            };
            return answer
                .map(|response| {
                    let place = Place {
                        table: shard.table,
                        hashes: placed.range,
                    };
                    (response, place)
                })
                .map_err(|error: Error| error.with("table", name).with("shard", shard.number));
        }
    }

    /// Reads the table's record again, because no replica knows the table.
    async fn reread(&self, table: &Table, deadline: Instant) -> Reread {
        let name = &table.name;
        // Not the whole deadline of the request: if ZooKeeper does not answer, the router asks the
        // replicas again.
        let deadline = deadline.min(Instant::now() + self.options.timing.attempt_timeout);
        match self.directory.look_up(name.clone(), deadline).await {
            Ok(Some(found)) if found.value.id == table.id => match found.value.state {
                TableState::Available | TableState::Creating => Reread::Same,
                TableState::Deleting => Reread::Gone(being_deleted(name)),
            },
            Ok(Some(_)) => Reread::Replaced,
            Ok(None) => Reread::Gone(not_found(name)),
            Err(_) => Reread::Same,
        }
    }

    /// The wall-clock time in milliseconds since the Unix epoch.
    pub(crate) fn now_millis(&self) -> u64 {
        self.admin.now_millis()
    }

    pub(crate) fn metrics(&self) -> Metrics {
        let snapshot = self.directory.snapshot();
        let tables = snapshot.tables().map(|entry| &entry.value);
        let available = tables.filter(|table| table.state == TableState::Available);
        let shards: Vec<_> = available.flat_map(|table| &table.shards).collect();
        Metrics {
            requests: self.requests.show(),
            in_flight: self.data_nodes.pool.operations(),
            request_bytes: self.memory.used(),
            shards: shards.len(),
            replicas: shards.iter().map(|shard| shard.nodes.len()).sum(),
            moving_shards: shards.iter().filter(|s| s.incoming.is_some()).count(),
            unreachable_nodes: self.data_nodes.silent(snapshot.members.keys()),
        }
    }

    /// Problems to report even though the router may serve.
    pub(crate) fn trouble(&self) -> Vec<String> {
        let snapshot = self.directory.snapshot();
        let silent = self.data_nodes.silent(snapshot.members.keys());
        let mut troubles = Vec::new();
        if silent > 0 {
            let of = snapshot.members.len();
            troubles.push(format!("{silent} of {of} data nodes can't be reached"));
        }
        if self.memory.is_full() {
            troubles.push(
                "requests and answers use up --request-memory: large requests are refused"
                    .to_owned(),
            );
        }
        troubles.extend(self.notices());
        troubles
    }

    /// What this router does not do, and why.
    fn notices(&self) -> Vec<String> {
        self.no_dynamodb.iter().cloned().collect()
    }
}

/// The operations on tables and data nodes. The functions that they call have the details.
impl Database {
    pub(crate) async fn create_table(
        &self,
        table: &NewTable,
        wait: Wait,
        deadline: Instant,
    ) -> Result<Table, Error> {
        tables::create::create(&self.admin, table, wait, deadline).await
    }

    pub(crate) async fn delete_table(
        &self,
        name: &TableName,
        wait: Wait,
        deadline: Instant,
    ) -> Result<(), Error> {
        tables::delete::delete(&self.admin, name, wait, deadline).await
    }

    pub(crate) async fn list_tables(
        &self,
        after: &str,
        limit: usize,
        deadline: Instant,
    ) -> Result<TablePage, Error> {
        tables::list::list(&self.admin, after, limit, deadline).await
    }

    /// The table's record, and why it may be outdated.
    pub(crate) async fn find_table(
        &self,
        name: &TableName,
        deadline: Instant,
    ) -> Result<(Arc<TableEntry>, String), Error> {
        tables::describe::find(&self.admin, name, deadline).await
    }

    /// The state of the table's replicas. With `verify`, also compares their content.
    pub(crate) async fn describe_table(
        &self,
        table: &Table,
        verify: bool,
        deadline: Instant,
    ) -> TableReport {
        let mut report = tables::describe::describe(&self.admin, table).await;
        if verify {
            tables::verify::verify(&self.admin, table, &mut report, deadline).await;
        }
        report
    }

    /// The number of items and their size: of the table, and of each index by name.
    pub(crate) async fn table_sizes(
        &self,
        table: &Table,
        deadline: Instant,
    ) -> ((u64, u64), BTreeMap<String, (u64, u64)>) {
        let progress = |shard, deadline| self.progress(table, shard, Consistency::Strong, deadline);
        let indexes = tables::describe::index_sizes(&self.admin, table, progress, deadline);
        tokio::join!(tables::describe::size(&self.admin, table), indexes)
    }

    /// Records new settings or features. `None` if the table has changed since it was read.
    pub(crate) async fn update_table(
        &self,
        table: &TableEntry,
        next: Table,
        deadline: Instant,
    ) -> Result<Option<TableEntry>, Error> {
        tables::settings::change(&self.admin, table, next, deadline).await
    }

    /// Waits a moment for the table's shards to get its features.
    pub(crate) async fn await_features(&self, table: &TableEntry, deadline: Instant) {
        tables::settings::await_features(&self.admin, table, deadline).await;
    }

    /// Fails unless all live processes know this level.
    pub(crate) async fn check_level(&self, needed: Level, deadline: Instant) -> Result<(), Error> {
        let checked = timeout_at(deadline, tables::settings::check_level(&self.admin, needed));
        let late = |_| Err(unavailable("it did not answer in time"));
        checked.await.unwrap_or_else(late)
    }

    pub(crate) async fn move_replica(
        &self,
        table: &TableName,
        shard: u32,
        (from, to): (NodeId, NodeId),
        deadline: Instant,
    ) -> Result<(), Error> {
        tables::shards::move_replica(&self.admin, table, shard, (from, to), deadline).await
    }

    /// Returns the new shard's number and its number of items.
    pub(crate) async fn recover_shard(
        &self,
        table: &TableName,
        shard: u32,
        seed: NodeId,
        deadline: Instant,
    ) -> Result<(u32, u64), Error> {
        tables::shards::recover(&self.admin, table, shard, seed, deadline).await
    }

    pub(crate) async fn status(&self, deadline: Instant) -> Result<Status, Error> {
        let counters = &self.transactions.counters;
        cluster::status::status(&self.admin, counters, self.notices(), deadline).await
    }

    pub(crate) async fn list_nodes(&self, deadline: Instant) -> Result<Vec<ListedNode>, Error> {
        cluster::list_nodes::list_nodes(&self.admin, deadline).await
    }

    /// Returns the number of replicas on the node.
    pub(crate) async fn drain_node(
        &self,
        node: NodeId,
        undo: bool,
        deadline: Instant,
    ) -> Result<u32, Error> {
        cluster::drain_node::drain_node(&self.admin, node, undo, deadline).await
    }

    pub(crate) async fn forget_node(
        &self,
        node: NodeId,
        deadline: Instant,
    ) -> Result<ForgottenNode, Error> {
        cluster::forget_node::forget_node(&self.admin, node, deadline).await
    }
}

/// The deadline for a consistent read in place of an eventual one. If the shard has no leader, there
/// must be time left for the eventual answer.
fn before(deadline: Instant) -> Instant {
    deadline - deadline.saturating_duration_since(Instant::now()) / 5
}

/// Generates request ids for writes whose callers gave none.
struct RequestIds {
    clock: Arc<dyn Clock>,
    /// Identifies this process.
    client: u64,
    sequence: AtomicU64,
}

impl RequestIds {
    fn new(clock: Arc<dyn Clock>) -> Self {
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
