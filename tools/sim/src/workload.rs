//! The clients' work during the faults: operations on existing tables, and the creation and
//! deletion of tables.
//!
//! Every written value is unique. The history records each operation with its start, its end and
//! the outcome that the client library reported.

mod backups;
mod bank;
mod batches;
mod churn;
mod conflicts;
mod diary;
mod distance;
mod doors;
mod features;
mod items;
mod jobs;
mod large;
mod links;
mod neighbours;
mod presence;
mod pulse;
mod purge;
mod readers;
mod scan;
mod sdk;
mod splits;
mod transact;
mod triggers;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use client::{Client, Consistency, Error, Item, Reason};
use environment::Environment;
use history::durable::FinalState;
use history::{Call, Condition, History, Outcome, Recorder, Refusal, Response, Token};
use locks::Mutex;

pub use self::backups::{BANK, Backups, Focus, SHARDS as BACKUP_SHARDS, Users as BackupUsers};
pub use self::bank::account;
pub use self::batches::SHARDS as BATCH_SHARDS;
pub use self::churn::{Churn, churn};
use self::conflicts::Conflict;
pub use self::diary::{SHARDS as DIARY_SHARDS, TABLE as DIARY};
pub use self::distance::Course;
pub use self::features::{Replay, SHARDS as FEATURE_SHARDS};
pub use self::items::TABLE as ITEM_TABLE;
pub use self::jobs::{BUCKET, JobWork, Jobs};
pub use self::links::SHARD_AGE;
pub use self::purge::SHARDS as PURGE_SHARDS;
use self::sdk::Sdk;
pub use self::splits::Splits;
pub use self::transact::Transactions;
pub use self::triggers::TABLE as COUNTER_TABLE;
use crate::addresses::grpc_address;
use crate::network::{HostId, SimulatedNetwork};
use crate::rng::Rng;
use crate::trace::Trace;
use crate::true_time::TrueTime;

/// A table that all clients use.
#[derive(Debug, Clone)]
pub struct WorkTable {
    pub name: String,
    /// The number of shards.
    pub shards: u32,
    /// The number of replicas of each shard.
    pub replicas: u32,
}

/// The parameters of the clients' work.
#[derive(Debug, Clone)]
#[allow(clippy::struct_excessive_bools)] // Independent kinds of clients.
pub struct Workload {
    pub tables: Vec<WorkTable>,
    /// The number of clients.
    pub clients: u64,
    /// Each router also has a client that only reads (see `workload::readers`).
    pub has_readers: bool,
    /// The number of keys in each table.
    pub keys: u64,
    /// Each client has its own keys, so that clients don't conflict.
    pub apart: bool,
    /// The average pause between two operations of a client, in milliseconds.
    pub think_millis: u64,
    /// The maximum size of a value, in bytes.
    pub value_bytes: u64,
    /// The share of deletes, as of puts and of batches of puts below. All other operations are
    /// reads.
    pub deletes: f64,
    /// See [`Workload::deletes`].
    pub puts: f64,
    /// See [`Workload::deletes`].
    pub batches: f64,
    /// The share of eventual reads among the reads.
    pub eventual: f64,
    /// The share of scans among the reads.
    pub scans: f64,
    /// The share of operations on items with attributes among all operations (see
    /// `workload::items`).
    pub items: f64,
    /// The number of clients that write to a table with indexes, a stream and expiry.
    pub thing_writers: u64,
    /// The average pause between two writes of such a client, in milliseconds.
    pub thing_millis: u64,
    /// The share of their writes that they look up in the global index at once. The faults must
    /// leave the routers alive, which remember these writes.
    pub index_lookups: f64,
    /// Whether the consumer of their stream asks for proofs that it has caught up.
    pub proofs: bool,
    /// How far a majority of the clocks may be ahead, so that items expire early, in seconds.
    pub early_expiry_seconds: u64,
    /// `None`: no shard splits.
    pub splits: Option<Splits>,
    /// A client reads a stream from its beginning again and again (see `workload::diary`).
    pub diary: bool,
    /// Stream shards close by age, and a client watches those of this table (see `workload::links`).
    pub links: Option<&'static str>,
    /// The number of large items that a client deletes from each of two tables with streams (see
    /// `workload::purge`).
    pub purged_items: u64,
    /// Whether a client keeps asking all routers for the tables (see `workload::presence`).
    pub audits_presence: bool,
    /// Whether a client writes batches to a table of its own (see `workload::batches`).
    pub audits_batches: bool,
    /// The clients that back up and restore their own tables (see `workload::backups`).
    pub backups: Option<Backups>,
    /// Clients of exports and imports take the place of those of backups (see `workload::jobs`).
    pub jobs: Option<JobWork>,
    /// A flood, a light client and background work share the cluster (see `workload::neighbours`).
    pub neighbours: bool,
    /// What a client tries in a healthy cluster over regions.
    pub course: Option<Course>,
    /// The number of clients that write to a table with triggers (see `workload::triggers`).
    pub counter_writers: u64,
    /// The number of clients that create and delete their own tables.
    pub churners: u64,
    /// The transactions of the clients.
    pub transactions: Transactions,
    /// The number of clients that transfer money between accounts.
    pub tellers: u64,
    /// The number of accounts in each table.
    pub accounts: u64,
    /// The number of doors (see `workload::doors`). Each has its own client.
    pub doors: u64,
    /// How long a door stays open, and how long closed, on average, in milliseconds.
    pub door_millis: u64,
    /// Each shard has a client that must be served at any time. The faults must therefore leave a
    /// healthy majority.
    pub pulses: bool,
    /// A stricter limit for the writes of these clients, and of the `thing_writers`, in
    /// microseconds.
    pub longest_write: Option<u64>,
}

/// The number of shards of the tables for items with attributes.
pub const ITEM_SHARDS: u32 = 3;

/// A key in a table.
type Place = (String, Bytes);

impl Workload {
    /// Every key of a table that clients may have written.
    pub fn all_keys(&self) -> impl Iterator<Item = Bytes> {
        let keys = (0..self.keys).map(key_of);
        let accounts = (0..self.accounts).map(account);
        let pulses = self.pulses().map(|(_, key)| key);
        keys.chain(accounts).chain(self.door_keys()).chain(pulses)
    }
}

/// The state that all clients share.
#[derive(Clone)]
pub struct Record {
    time: TrueTime,
    network: SimulatedNetwork,
    recorder: Arc<Mutex<Recorder>>,
    trace: Trace,
    stop: Arc<AtomicBool>,
    successes: Arc<AtomicU64>,
    last: Arc<Mutex<FinalState>>,
    complaint: Arc<Mutex<Option<(&'static str, String)>>>,
    conflicts: Arc<Mutex<Vec<Conflict>>>,
}

impl Record {
    pub fn new(time: TrueTime, network: SimulatedNetwork, trace: Trace) -> Self {
        Self {
            time,
            network,
            recorder: Arc::default(),
            trace,
            stop: Arc::default(),
            successes: Arc::default(),
            last: Arc::default(),
            complaint: Arc::default(),
            conflicts: Arc::default(),
        }
    }

    /// The first transaction conflict without a cause in the history.
    pub fn conflict_without_cause(&self, history: &History) -> Option<String> {
        let conflicts = self.conflicts.lock();
        conflicts
            .iter()
            .find_map(|conflict| conflict.without_cause(history))
    }

    /// The first violation that a client has seen and the history doesn't show: the property and a
    /// description.
    pub fn complaint(&self) -> Option<(&'static str, String)> {
        self.complaint.lock().clone()
    }

    /// Reports a violation that a client has seen.
    pub fn complain(&self, property: &'static str, what: String) {
        self.complaint.lock().get_or_insert((property, what));
    }

    /// Makes the clients end after their current operation.
    pub fn stop(&self) {
        self.stop.store(true, Ordering::Relaxed);
    }

    fn stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    /// The number of confirmed operations so far.
    pub fn successes(&self) -> u64 {
        self.successes.load(Ordering::Relaxed)
    }

    /// The number of operations so far.
    pub fn operations(&self) -> usize {
        self.recorder.lock().len()
    }

    /// The final content of the keys.
    pub fn last_state(&self) -> FinalState {
        self.last.lock().clone()
    }

    pub fn history(&self) -> History {
        self.recorder.lock().history()
    }

    fn begin(&self, client: u64, call: Call) -> Token {
        let now = self.time.micros();
        self.trace
            .say(now, || format!("client {client} asks {call:#}"));
        self.recorder.lock().begin(client, now, call)
    }

    fn end(&self, client: u64, token: Token, outcome: Outcome) {
        let now = self.time.micros();
        self.trace
            .say(now, || format!("client {client} hears {outcome:#}"));
        if matches!(outcome, Outcome::Done(_)) {
            self.successes.fetch_add(1, Ordering::Relaxed);
        }
        self.recorder.lock().end(token, now, outcome);
    }
}

/// One client with its own connections, identity and process number in the history.
pub struct Worker {
    number: u64,
    client: Client,
    /// One client per router, which uses only that router.
    each_router: Vec<Client>,
    /// Speaks DynamoDB's protocol with one of the routers.
    sdk: Sdk,
    record: Record,
    rng: Rng,
    values: u64,
    /// The last version seen of each key.
    seen: BTreeMap<(String, Bytes), u64>,
    /// The client's own tables, with their names in the history.
    incarnations: BTreeMap<String, String>,
}

impl Worker {
    /// Creates the client with this number.
    pub fn new(
        number: u64,
        routers: &[HostId],
        environment: &Environment,
        record: Record,
        rng: Rng,
    ) -> Option<Self> {
        let options = client::Options {
            data_timeout: pulse::PATIENCE,
            admin_timeout: Duration::from_secs(30),
            environment: environment.clone(),
            ..client::Options::default()
        };
        let sdk = Sdk {
            router: *routers.get(number as usize % routers.len().max(1))?,
            environment: environment.clone(),
            network: record.network.clone(),
        };
        let mut routers: Vec<_> = routers.iter().copied().map(grpc_address).collect();
        let others = routers.iter().filter_map(|router| {
            let options = client::Options {
                data_timeout: Duration::from_secs(1),
                ..options.clone()
            };
            Client::with_options(vec![router.clone()], &options).ok()
        });
        let each_router = others.collect();
        let first = number as usize % routers.len().max(1);
        routers.rotate_left(first);
        let client = Client::with_options(routers, &options).ok()?;
        Some(Self {
            number,
            client,
            each_router,
            sdk,
            record,
            rng,
            values: 0,
            seen: BTreeMap::new(),
            incarnations: BTreeMap::new(),
        })
    }

    /// Works until the run stops it.
    pub async fn work(mut self, workload: Workload) {
        while !self.record.stopped() {
            let think = self.rng.around(workload.think_millis);
            tokio::time::sleep(Duration::from_millis(think)).await;
            self.operate(&workload).await;
        }
    }

    async fn operate(&mut self, workload: &Workload) {
        if self.rng.chance(workload.items) {
            return self.use_items(workload).await;
        }
        let Some(table) = self.rng.pick(&workload.tables).cloned() else {
            return;
        };
        let key = self.any_key(workload);
        let bytes = workload.value_bytes;
        let choice = self.rng.between(0, 999) as f64 / 1000.0;
        let table = &table.name;
        let mut shares = [
            workload.deletes,
            workload.puts,
            workload.batches,
            workload.transactions.puts,
            workload.transactions.gets,
        ];
        for share in 1..shares.len() {
            shares[share] += shares[share - 1];
        }
        if choice < shares[0] {
            let condition = self.condition(workload, table, &key);
            self.delete_if(table, table, key, condition).await;
        } else if choice < shares[1] {
            let condition = self.condition(workload, table, &key);
            let _ = self.put_if(table, table, key, bytes, condition).await;
        } else if choice < shares[2] {
            let from = self.rng.between(0, workload.keys.saturating_sub(1));
            let keys = (from..(from + 3).min(workload.keys)).map(key_of).collect();
            self.batch_put(table, keys, bytes).await;
        } else if choice < shares[3] {
            self.transact_put_some(workload).await;
        } else if choice < shares[4] {
            self.transact_get_some(workload).await;
        } else {
            let eventual = self.rng.chance(workload.eventual);
            if workload.scans > 0.0 && self.rng.chance(workload.scans) {
                self.scan(workload, table, !eventual).await;
            } else {
                let _ = self.get(table, table, key, !eventual).await;
            }
        }
    }

    /// A random key that this client may use.
    fn any_key(&mut self, workload: &Workload) -> Bytes {
        let (keys, clients) = (workload.keys, workload.clients.max(1));
        if !workload.apart {
            return key_of(self.rng.between(0, keys.saturating_sub(1)));
        }
        let own = self.rng.between(0, (keys / clients).saturating_sub(1));
        key_of(own * clients + self.number % clients)
    }

    /// A condition for a write: usually none, otherwise that the key exists, that it is absent, or
    /// that it has the version last seen.
    fn condition(&mut self, workload: &Workload, table: &str, key: &Bytes) -> client::Condition {
        if !self.rng.chance(workload.transactions.conditions) {
            return client::Condition::Always;
        }
        let seen = self.seen.get(&(table.to_owned(), key.clone())).copied();
        match (self.rng.between(0, 2), seen) {
            (0, _) => client::Condition::Exists,
            (1, _) | (_, None) => client::Condition::NotExists,
            (_, Some(version)) => client::Condition::VersionIs(version),
        }
    }

    fn value(&mut self, most: u64) -> Bytes {
        self.values += 1;
        let mut value = format!("{}-{}", self.number, self.values).into_bytes();
        let length = self.rng.between(0, most) as usize;
        if value.len() < length {
            value.push(b' ');
            value.resize(length, b'x');
        }
        value.into()
    }

    pub async fn create(&self, table: &WorkTable) -> Result<(), Error> {
        let WorkTable {
            name,
            shards,
            replicas,
        } = table;
        let created = self.client.create_table(name, *shards, *replicas);
        created.await.map(drop)
    }

    /// Puts a unique value. `incarnation` names the table in the history.
    pub async fn put(
        &mut self,
        table: &str,
        incarnation: &str,
        key: Bytes,
        most: u64,
    ) -> Result<(), Error> {
        let condition = client::Condition::Always;
        self.put_if(table, incarnation, key, most, condition).await
    }

    async fn put_if(
        &mut self,
        table: &str,
        incarnation: &str,
        key: Bytes,
        most: u64,
        condition: client::Condition,
    ) -> Result<(), Error> {
        let value = self.value(most);
        let call = Call::Put {
            table: incarnation.to_owned(),
            key: key.clone(),
            value: value.clone(),
            condition: asked_of(&condition),
        };
        let token = self.record.begin(self.number, call);
        let answer = self
            .client
            .put_if(table, key.clone(), value, condition)
            .await;
        if let Ok(version) = answer {
            self.seen.insert((table.to_owned(), key), version);
        }
        let ended = answer.as_ref().map(drop).map_err(Clone::clone);
        self.wrote(token, answer.map(|version| Response::Put { version }));
        ended
    }

    /// Records the outcome of a write as the client library reports it.
    fn wrote(&self, token: Token, answer: Result<Response, Error>) {
        if let Err(error) = &answer {
            let now = self.record.time.micros();
            self.record.trace.say(now, || error.to_string());
        }
        let outcome = match answer {
            Ok(response) => Outcome::Done(response),
            Err(error) if error.certainly_not_applied() => Outcome::Refused(match error.reason() {
                Some(Reason::ConditionFailed) => Refusal::ConditionFailed,
                Some(Reason::TransactionCancelled) => Refusal::Cancelled,
                _ => Refusal::Other,
            }),
            Err(_) => Outcome::Unknown,
        };
        self.record.end(self.number, token, outcome);
    }

    async fn batch_put(&mut self, table: &str, keys: Vec<Bytes>, most: u64) {
        let items: Vec<_> = keys
            .into_iter()
            .map(|key| (table.to_owned(), key, self.value(most)))
            .collect();
        let tokens: Vec<Token> = items
            .iter()
            .map(|(_, key, value)| {
                let call = put_call(table, key, value);
                self.record.begin(self.number, call)
            })
            .collect();
        let answers = match self.client.batch_put(items).await {
            Ok(answers) => answers,
            Err(error) => vec![Err(error); tokens.len()],
        };
        for (token, answer) in tokens.into_iter().zip(answers) {
            self.wrote(token, answer.map(|version| Response::Put { version }));
        }
    }

    async fn delete_if(
        &mut self,
        table: &str,
        incarnation: &str,
        key: Bytes,
        condition: client::Condition,
    ) {
        let call = Call::Delete {
            table: incarnation.to_owned(),
            key: key.clone(),
            condition: asked_of(&condition),
        };
        let token = self.record.begin(self.number, call);
        let answer = self.client.delete_if(table, key, condition).await;
        self.wrote(token, answer.map(|()| Response::Deleted));
    }

    pub async fn get(
        &mut self,
        table: &str,
        incarnation: &str,
        key: Bytes,
        consistent: bool,
    ) -> Result<Option<(Bytes, u64)>, Error> {
        let call = Call::Get {
            table: incarnation.to_owned(),
            key: key.clone(),
            consistent,
        };
        let token = self.record.begin(self.number, call);
        let consistency = Consistency::strong_if(consistent);
        let seen = key.clone();
        let answer = self.client.get(table, key, consistency).await;
        let found = answer
            .as_ref()
            .map(|item| item.as_ref().map(|item| (item.value.clone(), item.version)))
            .map_err(Clone::clone);
        let outcome = match answer {
            Ok(Some(item)) => {
                self.seen.insert((table.to_owned(), seen), item.version);
                Outcome::Done(Response::Got {
                    value: item.value,
                    version: item.version,
                })
            }
            Ok(None) => Outcome::Done(Response::Missing),
            Err(_) => Outcome::Refused(Refusal::Other),
        };
        self.record.end(self.number, token, outcome);
        found
    }

    /// Reads a key through every router, with retries.
    pub async fn read_everywhere(&self, table: &str, key: Bytes) {
        for router in &self.each_router {
            while router
                .get(table, key.clone(), Consistency::Strong)
                .await
                .is_err()
            {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }

    /// Returns a result of an eventual read that differs from the key's content after settling, if
    /// there is one. Returns `None` also if no read succeeds. Each router is asked often enough to
    /// reach almost certainly every replica.
    pub async fn unlike(&self, table: &str, key: &Bytes, held: Option<&Item>) -> Option<String> {
        for (number, router) in self.each_router.iter().enumerate() {
            for _ in 0..6 {
                let read = router.get(table, key.clone(), Consistency::Eventual);
                if let Ok(found) = read.await
                    && found.as_ref() != held
                {
                    return Some(format!(
                        "an eventual read through router {number} finds {found:?}"
                    ));
                }
            }
        }
        None
    }

    /// Reads a key, with retries. The history doesn't record this read.
    pub async fn held(&self, table: &str, key: &Bytes) -> Option<Item> {
        loop {
            match self
                .client
                .get(table, key.clone(), Consistency::Strong)
                .await
            {
                Ok(found) => return found,
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    }

    /// Reports a violation that this client has seen.
    pub fn complain(&self, property: &'static str, what: String) {
        self.record.complain(property, what);
    }

    /// Records the final content of a key.
    pub fn keep_last(&self, table: &str, key: Bytes, found: Option<(Bytes, u64)>) {
        let mut last = self.record.last.lock();
        last.insert((table.to_owned(), key), found);
    }
}

pub fn key_of(number: u64) -> Bytes {
    Bytes::from(format!("key-{number}"))
}

fn put_call(table: &str, key: &Bytes, value: &Bytes) -> Call {
    Call::Put {
        table: table.to_owned(),
        key: key.clone(),
        value: value.clone(),
        condition: Condition::None,
    }
}

/// Converts a condition for the history.
fn asked_of(condition: &client::Condition) -> Condition {
    match condition {
        // The workloads have no conditions on attributes, and a history has no place for them.
        client::Condition::Always | client::Condition::Holds(_) => Condition::None,
        client::Condition::Exists => Condition::Present,
        client::Condition::NotExists => Condition::Absent,
        client::Condition::VersionIs(version) => Condition::Version(*version),
    }
}
