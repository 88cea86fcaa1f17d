//! Runs several nodes on one thread. Workers and appliers are real; queues replace everything else.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::sync::Arc;

use api::Reason;
use bytes::Bytes;
use model::{
    Action, Command, Condition, Consistency, Decision, Key, NodeId, Operation, Participant, Read,
    Refusal, RequestId, Response, ShardId, TableId, Timestamp, TransactionId, VersionedValue,
    Write,
};
use raft::{Body, Fetch, Fetched, Index, Replica, Restored, Role, Term};
use storage::log::{LogEntry, Record};
use storage::state::{MemoryStore, StateStore};

use crate::applier::Applier;
use crate::failure::Failed;
use crate::operation::tests::Collected;
use crate::operation::{Reply, Request, ShardResult, Shortcut};
use crate::replica_readers::{self, EventualRead, ReplicaReaders};
use crate::runtime::raft_entry;
use crate::tuning::raft_config;
use crate::tuning::{ReadMode, Tuning};
use crate::wire::PeerMessage;
use crate::wire::replica_id;
use crate::worker::{ApplyJob, Held, Input, LogBudget, LogWrite, Outputs, ReplicaStatus, Worker};
use environment::{Now, SystemClock};
use shard::StateMachine;

pub(super) const SHARD: ShardId = ShardId {
    table: TableId(1),
    number: 0,
};
const TICK_MILLIS: u64 = 50;
const START_MILLIS: u64 = 1_000_000;
/// The limit for entries that wait for a node's disks, in bytes.
pub(super) const BACKLOG_BYTES: usize = 4 * 1024 * 1024;
/// The usual limit of a group's log.
pub(super) const LOG_BYTES: u64 = 2 * 1024 * 1024;

pub(super) struct Harness {
    nodes: BTreeMap<NodeId, Node>,
    network: VecDeque<Frame>,
    cut: BTreeSet<NodeId>,
    /// Senders and receivers between which frames are lost.
    cut_links: BTreeSet<(NodeId, NodeId)>,
    answers: Arc<Collected>,
    asked: u64,
    millis: u64,
    /// How far all wall clocks are ahead.
    ahead_millis: u64,
    persisting: bool,
    /// Makes all leadership transfers fail.
    no_transfers: bool,
    snapshots: usize,
    stopped: Vec<NodeId>,
    hung: Vec<NodeId>,
    trace: Option<String>,
    frames: usize,
    messages: usize,
}

/// Sender, receiver, messages.
type Frame = (NodeId, NodeId, Vec<(ShardId, PeerMessage)>);

#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a fault that a script switches on and off"
)]
struct Node {
    worker: Worker,
    applier: Applier,
    budget: LogBudget,
    outrun: String,
    trouble: String,
    received_bytes: usize,
    inbox: VecDeque<Input>,
    log: VecDeque<LogWrite>,
    entries: BTreeMap<u64, LogEntry>,
    /// Index and term of the last purged entry.
    purged: (u64, u64),
    log_held: bool,
    readers: ReplicaReaders,
    /// The jobs that the applier got. It does not run them while `apply_held` is set.
    applying: Vec<ApplyJob>,
    apply_held: bool,
    /// The indexes that the store was asked to make durable.
    persisting: Option<Vec<(ShardId, Index)>>,
    paused: bool,
    spoiled: bool,
}

impl Harness {
    /// Creates nodes, numbered from 1, with one shard that has no preferred leader.
    pub(super) fn new(count: u64) -> Self {
        Self::with(count, 1, None)
    }

    /// Creates nodes with this many shards, starting with [`SHARD`], which all have the same
    /// preferred leader.
    pub(super) fn with(count: u64, shards: u32, preferred_leader: Option<NodeId>) -> Self {
        Self::reading(ReadMode::Quorum, count, shards, preferred_leader)
    }

    /// Like [`with`](Self::with), but with a given read mode.
    pub(super) fn reading(
        read_mode: ReadMode,
        count: u64,
        shards: u32,
        preferred_leader: Option<NodeId>,
    ) -> Self {
        let voters: Vec<_> = (1..=count).map(NodeId).collect();
        let tuning = Tuning {
            read_mode,
            group_log_bytes: LOG_BYTES,
            catch_up_bytes: 0,
            max_backlog_bytes: BACKLOG_BYTES,
            ..Tuning::default()
        };
        let nodes = voters.iter().map(|&id| {
            (
                id,
                Node::new(id, &voters, shards, preferred_leader, &tuning),
            )
        });
        Self {
            nodes: nodes.collect(),
            network: VecDeque::new(),
            cut: BTreeSet::new(),
            cut_links: BTreeSet::new(),
            answers: Arc::default(),
            asked: 0,
            millis: START_MILLIS,
            ahead_millis: 0,
            persisting: false,
            no_transfers: false,
            snapshots: 0,
            stopped: Vec::new(),
            hung: Vec::new(),
            trace: Some(String::new()),
            frames: 0,
            messages: 0,
        }
    }

    pub(super) fn wall_millis(&self) -> u64 {
        self.millis + self.ahead_millis
    }

    pub(super) fn set_clocks_ahead(&mut self, millis: u64) {
        self.ahead_millis = millis;
    }

    fn now(&self) -> Now {
        Now {
            monotonic_millis: self.millis,
            wall_millis: self.wall_millis(),
        }
    }

    /// Runs all nodes until nothing more happens, without advancing the time.
    pub(super) fn settle(&mut self) {
        while self.step() {}
    }

    pub(super) fn ticks(&mut self, count: usize) {
        for _ in 0..count {
            self.millis += TICK_MILLIS;
            for node in self.nodes.values_mut().filter(|node| !node.paused) {
                node.inbox.push_back(Input::Tick);
            }
            self.settle();
        }
    }

    fn step(&mut self) -> bool {
        let mut moved = false;
        let now = self.now();
        let ids: Vec<_> = self.nodes.keys().copied().collect();
        for id in ids {
            let Some(node) = self.nodes.get_mut(&id).filter(|node| !node.paused) else {
                continue;
            };
            while let Some(write) = node.log.pop_front_if(|_| !node.log_held) {
                node.inbox.push_back(Input::LogDurable {
                    ticket: write.ticket,
                });
            }
            let inputs: Vec<_> = node.inbox.drain(..).collect();
            if !inputs.is_empty() {
                moved = true;
                let could_wait = inputs.iter().all(Input::can_wait);
                let outputs = node.worker.turn(inputs, now);
                if could_wait {
                    assert!(outputs.log.is_none() && outputs.send.is_empty());
                    assert!(outputs.apply.is_empty() && outputs.ages.is_empty());
                }
                self.carry_out(id, outputs);
            }
        }
        while let Some((from, to, messages)) = self.network.pop_front() {
            moved = true;
            let reachable = !self.cut.contains(&from)
                && !self.cut.contains(&to)
                && !self.cut_links.contains(&(from, to));
            let receiver = self
                .nodes
                .get_mut(&to)
                .filter(|node| reachable && !node.paused);
            if let Some(receiver) = receiver {
                receiver.received_bytes += messages
                    .iter()
                    .map(|it| payload_bytes(&it.1))
                    .sum::<usize>();
                receiver.inbox.push_back(if messages.is_empty() {
                    let incarnation = from.0;
                    Input::Heard { from, incarnation }
                } else {
                    Input::Frame { from, messages }
                });
            }
        }
        moved
    }

    fn carry_out(&mut self, id: NodeId, outputs: Outputs) {
        for (to, mut messages) in outputs.send {
            messages.retain(|(_, message)| !(self.no_transfers && is_timeout_now(message)));
            self.frames += 1;
            self.messages += messages.len();
            if let Some(trace) = &mut self.trace {
                let _ = writeln!(trace, "{} {id} -> {to}: {messages:?}", self.millis);
            }
            self.network.push_back((id, to, messages));
        }
        for to in outputs.signs {
            self.frames += 1;
            self.network.push_back((id, to, Vec::new()));
        }
        self.snapshots += outputs.snapshots.len();
        self.stopped.extend(outputs.stopped.iter().map(|_| id));
        self.hung.extend(outputs.hung.iter().map(|_| id));
        for (to, mut request) in outputs.forward {
            request.forwarded = true;
            self.input(to, Input::Requests(vec![request]));
        }
        let Some(node) = self.nodes.get_mut(&id) else {
            return;
        };
        node.readers.board().vouchers.publish(outputs.vouchers);
        if let Some(write) = outputs.log {
            node.write(&write.records);
            node.log.push_back(write);
        }
        for snapshot in outputs.snapshots {
            let (shard, to) = (snapshot.shard, snapshot.to);
            node.inbox.push_back(Input::SnapshotBegun { shard, to });
        }
        if let Some(claims) = outputs.log_claims {
            for (shard, kept_for) in node.budget.refuse(0, claims) {
                node.inbox.push_back(Input::LogRefused { shard, kept_for });
            }
            let space = node.budget.snapshot_space();
            node.inbox.push_back(Input::SnapshotSpace(space));
        }
        if let Some(outrun) = outputs.outrun {
            node.outrun = outrun;
        }
        if let Some(trouble) = outputs.trouble {
            node.trouble = trouble;
        }
        for (shard, fetch) in outputs.fetch {
            let result = Ok(node.fetch(&fetch));
            node.inbox.push_back(Input::Fetched {
                shard,
                fetch,
                result,
            });
        }
        if let Some(until) = outputs.ages_hold_until {
            node.readers.ages_hold_until(until);
        }
        for (shard, age) in outputs.ages {
            node.readers.set_age(shard, age);
        }
        node.applying.extend(outputs.apply);
        node.apply();
        if let Some(points) = outputs.persist_store {
            node.persisting = Some(points);
        }
        if self.persisting {
            node.persist();
        }
    }

    pub(super) fn input(&mut self, node: NodeId, input: Input) {
        if let Some(node) = self.nodes.get_mut(&node) {
            node.inbox.push_back(input);
        }
    }

    /// Submits an operation without running the nodes.
    pub(super) fn queue(&mut self, node: NodeId, operation: Operation) -> u64 {
        self.request(node, operation, false, None)
    }

    pub(super) fn ask(&mut self, node: NodeId, operation: Operation) -> u64 {
        self.request(node, operation, false, None)
    }

    pub(super) fn ask_forwarded(&mut self, node: NodeId, operation: Operation) -> u64 {
        self.request(node, operation, true, None)
    }

    pub(super) fn ask_with(&mut self, node: NodeId, read: Operation, shortcut: Shortcut) -> u64 {
        self.request(node, read, false, Some(shortcut))
    }

    fn request(
        &mut self,
        node: NodeId,
        operation: Operation,
        forwarded: bool,
        shortcut: Option<Shortcut>,
    ) -> u64 {
        self.asked += 1;
        let operation = issued_as(operation, |request| request.sequence = self.asked);
        let write = operation.is_write();
        let reply = Reply::new(self.answers.clone(), self.asked, write, None);
        let deadline_millis = self.millis + 5000;
        let request = Request {
            shard: SHARD,
            operation,
            deadline_millis,
            forwarded,
            shortcut,
            reply,
        };
        self.input(node, Input::Requests(vec![request]));
        self.asked
    }

    /// Cancels an operation.
    pub(super) fn cancel(&self, asked: u64) {
        self.answers.1.lock().push(asked);
    }

    pub(super) fn answer(&self, asked: u64) -> Option<ShardResult> {
        let answers = self.answers.0.lock();
        let mut found = answers
            .iter()
            .filter(|(id, _)| *id == asked)
            .map(|(_, a)| a.clone());
        let answer = found.next();
        assert_eq!(found.next(), None, "answered twice");
        answer
    }

    /// The reason that the caller got for a refused operation.
    pub(super) fn reason(&self, asked: u64) -> Option<Reason> {
        match self.answer(asked)? {
            Err(error) => Some(error.reason),
            Ok(Response::Refused(refusal)) => Some(api::Error::from(refusal).reason),
            Ok(_) => None,
        }
    }

    pub(super) fn value(&self, asked: u64) -> Option<Bytes> {
        match self.answer(asked) {
            Some(Ok(Response::Item(Some(VersionedValue { value, .. })))) => Some(value),
            _ => None,
        }
    }

    pub(super) fn settle_write(&mut self, node: NodeId, key: &str, value: &str) {
        let write = self.ask(node, put(key, value));
        self.settle();
        assert!(
            matches!(self.answer(write), Some(Ok(Response::Applied { .. }))),
            "{:?}",
            self.answer(write)
        );
    }

    /// Waits for a leader that has committed an entry of its term.
    pub(super) fn elect(&mut self) -> NodeId {
        self.ticks(super::ELECTION);
        self.leader().expect("a leader")
    }

    pub(super) fn leader(&mut self) -> Option<NodeId> {
        self.leader_where(|_| true)
    }

    pub(super) fn leader_but(&mut self, other: NodeId) -> Option<NodeId> {
        self.leader_where(|node| node != other)
    }

    fn leader_where(&mut self, wanted: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        let ids: Vec<_> = self
            .nodes
            .keys()
            .copied()
            .filter(|id| wanted(*id))
            .collect();
        let mut leaders = ids.into_iter().filter(|&id| {
            self.statuses(id)
                .iter()
                .any(|status| status.role == Some(Role::Leader))
        });
        leaders.next()
    }

    pub(super) fn others(&self, node: NodeId) -> [NodeId; 2] {
        let others: Vec<_> = self
            .nodes
            .keys()
            .copied()
            .filter(|id| *id != node)
            .collect();
        [others[0], others[1]]
    }

    pub(super) fn statuses(&mut self, node: NodeId) -> Vec<ReplicaStatus> {
        let (answer, wait) = std::sync::mpsc::channel();
        let answer = Box::new(move |statuses| answer.send(statuses).unwrap());
        let now = self.now();
        let node = self.nodes.get_mut(&node).expect("a node");
        let _ = node.worker.turn(
            [Input::Describe {
                table: None,
                answer,
            }],
            now,
        );
        wait.recv().unwrap()
    }

    pub(super) fn status(&mut self, node: NodeId) -> ReplicaStatus {
        self.statuses(node).remove(0)
    }

    pub(super) fn cut(&mut self, node: NodeId) {
        self.cut.insert(node);
    }

    /// Loses the frames in one direction.
    pub(super) fn cut_link(&mut self, from: NodeId, to: NodeId) {
        self.cut_links.insert((from, to));
    }

    pub(super) fn heal(&mut self) {
        self.cut_links.clear();
        self.cut.clear();
    }

    pub(super) fn pause(&mut self, node: NodeId, paused: bool) {
        self.nodes.get_mut(&node).expect("a node").paused = paused;
    }

    pub(super) fn hold_log(&mut self, node: NodeId, held: bool) {
        self.nodes.get_mut(&node).expect("a node").log_held = held;
    }

    /// Stops a node's applier, or lets it continue with the queued jobs.
    pub(super) fn hold_applier(&mut self, node: NodeId, held: bool) {
        let node = self.nodes.get_mut(&node).expect("a node");
        node.apply_held = held;
        node.apply();
    }

    pub(super) fn persist_stores(&mut self, persisting: bool) {
        self.persisting = persisting;
        let nodes = self.nodes.values_mut();
        nodes.filter(|_| persisting).for_each(Node::persist);
    }

    /// The answer of a node's replica to an eventually consistent read. `None` if it refuses
    /// because it is behind.
    pub(super) fn read_eventually(
        &self,
        node: NodeId,
        name: &str,
    ) -> Result<Option<Bytes>, Reason> {
        let readers = &self.nodes[&node].readers;
        let read = readers.read(SHARD, &key(name), self.millis, Consistency::Eventual);
        let answer = match read {
            EventualRead::Answered(answer) => answer,
            EventualRead::NeedsDisk(reader) => replica_readers::get(&reader, &key(name)),
        };
        match answer {
            Ok(Response::Item(Some(item))) => Ok(Some(item.value)),
            Ok(Response::Refused(Refusal::Behind { .. })) => Ok(None),
            Ok(other) => panic!("{other:?}"),
            Err(error) => Err(error.reason),
        }
    }

    /// What a router would get from a node's replica.
    pub(super) fn voucher(&self, node: NodeId) -> Option<raft::Voucher> {
        self.nodes[&node].readers.board().vouchers.get(SHARD)
    }

    /// Bytes of entries that wait for a node's disks.
    pub(super) fn backlog(&self, node: NodeId) -> usize {
        let replicas = self.nodes[&node].worker.replicas();
        replicas.map(|(_, replica)| replica.backlog_bytes()).sum()
    }

    /// The nodes that have reported a hanging disk.
    pub(super) fn hung(&self) -> &[NodeId] {
        &self.hung
    }

    /// Reports to the leader that a snapshot did not reach a follower.
    pub(super) fn fail_snapshot(&mut self, leader: NodeId, to: NodeId) {
        let failed = Input::SnapshotSent {
            shard: SHARD,
            to: replica_id(to),
            installed: None,
        };
        self.input(leader, failed);
        self.settle();
    }

    /// Sets whether the message that completes a leadership transfer is always lost.
    pub(super) fn lose_transfers(&mut self, lost: bool) {
        self.no_transfers = lost;
    }

    /// The nodes that have reported to readers that their replica has stopped.
    pub(super) fn stopped(&self) -> &[NodeId] {
        &self.stopped
    }

    pub(super) fn set_catch_up_bytes(&mut self, catch_up_bytes: u64) {
        let tuning = Tuning {
            catch_up_bytes,
            group_log_bytes: LOG_BYTES,
            ..Tuning::default()
        };
        for node in self.nodes.values_mut() {
            node.budget = LogBudget::new(&tuning);
        }
    }

    /// What a node tells operators about members that are outrun.
    pub(super) fn outrun(&self, node: NodeId) -> &str {
        &self.nodes[&node].outrun
    }

    /// What it tells them about its disks.
    pub(super) fn trouble(&self, node: NodeId) -> &str {
        &self.nodes[&node].trouble
    }

    pub(super) fn waits_for_log(&self, node: NodeId) -> bool {
        self.nodes[&node].worker.waits_for_log()
    }

    /// The payload of the entries that have reached a node, also of repeated ones.
    pub(super) fn received_bytes(&self, node: NodeId) -> usize {
        self.nodes[&node].received_bytes
    }

    /// Stops recording messages, which is slow for large ones.
    pub(super) fn end_trace(&mut self) {
        self.trace = None;
    }

    pub(super) fn snapshots_asked(&self) -> usize {
        self.snapshots
    }

    pub(super) fn remove(&mut self, node: NodeId) {
        self.input(
            node,
            Input::Remove {
                shard: SHARD,
                answer: Box::new(|()| {}),
            },
        );
        self.settle();
    }

    /// Makes all further checkpoints of a node have a different hash.
    pub(super) fn spoil_content(&mut self, node: NodeId) {
        self.nodes.get_mut(&node).expect("a node").spoiled = true;
    }

    pub(super) fn checkpoint(&mut self, leader: NodeId) {
        self.ask(leader, Command::Checkpoint { verify_id: 0 }.into());
        self.settle();
    }

    pub(super) fn report_content(&mut self, to: NodeId, from: NodeId, index: u64, hash: u128) {
        let messages = vec![(SHARD, PeerMessage::Content { index, hash })];
        self.input(to, Input::Frame { from, messages });
        self.settle();
    }

    /// Whether a node's replica of the shard is quiesced.
    pub(super) fn is_quiesced(&self, node: NodeId, shard: ShardId) -> bool {
        let mut replicas = self.nodes[&node].worker.replicas();
        replicas.any(|(other, replica)| other == shard && replica.is_quiesced())
    }

    /// The number of frames that were sent, including empty ones.
    pub(super) fn frames(&self) -> usize {
        self.frames
    }

    /// The number of messages in these frames.
    pub(super) fn messages(&self) -> usize {
        self.messages
    }

    pub(super) fn trace(&self) -> Arc<str> {
        self.trace.as_deref().unwrap().into()
    }
}

impl Node {
    fn new(
        id: NodeId,
        voters: &[NodeId],
        shards: u32,
        preferred_leader: Option<NodeId>,
        tuning: &Tuning,
    ) -> Self {
        let store: Arc<dyn StateStore> = Arc::new(MemoryStore::new());
        let readers = ReplicaReaders::default();
        let mut applier = Applier::new(
            store.clone(),
            readers.clone(),
            Arc::new(SystemClock::default()),
            Failed::default(),
        );
        let shards = (0..shards).map(|number| ShardId { number, ..SHARD });
        let add = shards.map(|shard| {
            let machine = StateMachine::create(store.clone(), shard, voters.to_vec()).unwrap();
            applier.run([ApplyJob::Open {
                machine: Box::new(machine),
            }]);
            let config = raft_config(id, shard, voters, tuning);
            let replica = Box::new(Replica::new(config, Restored::default()).unwrap());
            Input::Add {
                shard,
                replica,
                preferred_leader,
                held: Held::default(),
            }
        });
        let inbox = add.collect();
        Self {
            worker: Worker::new(id, tuning.clone()),
            applier,
            budget: LogBudget::new(tuning),
            outrun: String::new(),
            trouble: String::new(),
            received_bytes: 0,
            inbox,
            log: VecDeque::new(),
            entries: BTreeMap::new(),
            purged: (0, 0),
            log_held: false,
            readers,
            applying: Vec::new(),
            apply_held: false,
            persisting: None,
            paused: false,
            spoiled: false,
        }
    }

    fn apply(&mut self) {
        if self.apply_held {
            return;
        }
        for mut input in self.applier.run(std::mem::take(&mut self.applying)) {
            if let (Input::Applied(applied), true) = (&mut input, self.spoiled) {
                for (_, hash) in applied
                    .iter_mut()
                    .flat_map(|applied| &mut applied.checkpoints)
                {
                    *hash ^= 1;
                }
            }
            self.inbox.push_back(input);
        }
    }

    fn persist(&mut self) {
        let points = self.persisting.take().into_iter();
        let durable = points.map(|points| Input::StoreDurable { points });
        self.inbox.extend(durable);
    }

    fn write(&mut self, records: &[Record]) {
        for record in records.iter().filter(|record| record.group() == SHARD) {
            match record {
                Record::Append { entries, .. } => {
                    self.entries.split_off(&entries[0].index);
                    self.entries
                        .extend(entries.iter().map(|entry| (entry.index, entry.clone())));
                }
                Record::Purge { index, term, .. } | Record::Reset { index, term, .. } => {
                    self.entries = self.entries.split_off(&(index + 1));
                    self.purged = (*index, *term);
                }
                Record::HardState { .. } | Record::Forget { .. } => {}
            }
        }
    }

    fn fetch(&self, fetch: &Fetch) -> Fetched {
        let after = fetch.after.0;
        let previous_term = match self.entries.get(&after) {
            Some(entry) => entry.term,
            None if after == self.purged.0 => self.purged.1,
            None => return Fetched::Compacted,
        };
        let wanted = self.entries.range(after + 1..=fetch.up_to.0);
        let mut bytes = 0;
        let entries = wanted
            .take_while(|(_, entry)| {
                let fits = bytes < fetch.max_bytes;
                bytes += entry.payload.len();
                fits
            })
            .map(|(_, entry)| raft_entry(entry.clone()).unwrap())
            .collect();
        Fetched::Entries {
            previous_term: Term(previous_term),
            entries,
        }
    }
}

fn payload_bytes(message: &PeerMessage) -> usize {
    match message {
        PeerMessage::Raft(raft::Message {
            body: Body::Append { entries, .. },
            ..
        }) => entries.iter().map(|it| it.payload.len()).sum(),
        _ => 0,
    }
}

fn is_timeout_now(message: &PeerMessage) -> bool {
    matches!(message, PeerMessage::Raft(message) if matches!(message.body, Body::TimeoutNow))
}

fn key(key: &str) -> Key {
    Key::new(Bytes::copy_from_slice(key.as_bytes())).unwrap()
}

/// A placeholder. The harness gives each write its own sequence number.
const REQUEST: RequestId = RequestId {
    issued_millis: START_MILLIS,
    client: 1,
    sequence: 0,
};

fn write(name: &str, action: Action) -> Write {
    Write::new(key(name), action, Condition::Always)
}

fn value(value: &str) -> Action {
    Action::Put(Bytes::copy_from_slice(value.as_bytes()))
}

pub(super) fn put(name: &str, new: &str) -> Operation {
    let (request, write) = (REQUEST, write(name, value(new)));
    Command::Write { request, write }.into()
}

pub(super) fn delete(name: &str) -> Operation {
    let (request, write) = (REQUEST, write(name, Action::Delete));
    Command::Write { request, write }.into()
}

/// The same write with a changed request id.
pub(super) fn issued_as(operation: Operation, change: impl FnOnce(&mut RequestId)) -> Operation {
    let Operation::Command(command) = &operation else {
        return operation;
    };
    let mut command = Command::clone(command);
    if let Command::Write { request, .. } = &mut command {
        change(request);
    }
    command.into()
}

pub(super) fn get(name: &str) -> Operation {
    Operation::Read(Read::Get {
        key: key(name),
        consistency: Consistency::Strong,
    })
}

pub(super) fn prepare(id: u128, millis: u64, name: &str, new: &str) -> Operation {
    let participant = Participant {
        table: SHARD.table,
        key: key(name),
    };
    let command = Command::Prepare {
        transaction: TransactionId(id),
        timestamp: Timestamp::from_millis(millis),
        writes: vec![write(name, value(new))],
        participants: vec![participant],
        token: None,
    };
    command.into()
}

pub(super) fn decide(id: u128, millis: u64, commit: bool) -> Operation {
    let decision = if commit {
        Decision::Committed
    } else {
        Decision::Cancelled
    };
    let transaction = TransactionId(id);
    let timestamp = Timestamp::from_millis(millis);
    let command = Command::decide(transaction, timestamp, decision);
    command.into()
}

pub(super) fn inquire(id: u128, millis: u64) -> Operation {
    let command = Command::GetTransactionStatus {
        transaction: TransactionId(id),
        timestamp: Timestamp::from_millis(millis),
        keys: Vec::new(),
    };
    command.into()
}

pub(super) fn transact_write(id: u128, issued_millis: u64, values: &[(&str, &str)]) -> Operation {
    let writes = values.iter().map(|(name, new)| write(name, value(new)));
    let command = Command::TransactWrite {
        transaction: TransactionId(id),
        issued_millis,
        writes: writes.collect(),
        token: None,
    };
    command.into()
}

pub(super) fn transact_read(keys: &[(&str, u64)]) -> Operation {
    let keys = keys.iter().map(|(name, known)| (key(name), *known));
    let keys = keys.collect();
    Operation::Read(Read::TransactGet { keys })
}
