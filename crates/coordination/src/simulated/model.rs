//! The model: clients, servers and the network between them, as one state machine.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;

use super::agenda::Agenda;
use super::faults::{Counts, Faults};
use super::message::{Delivery, Event, Opened, Reply};
use super::party::{Client, Live, Obstacles};
use super::random::Random;
use crate::tree_state::{Edit, State, Transaction};
use crate::{ANY_VERSION, MultiOp, Znode, path};

use super::view::View;

/// The additional delay in microseconds until a caller learns that its request was lost.
const LOSS_SHOWS_WITHIN: RangeInclusive<u64> = 0..=300_000;

/// Timeouts of servers and clients. The defaults are those of `zookeeper::ConnectOptions`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EnsembleOptions {
    /// How long a session lives without contact, by the servers' time (6 s).
    pub session_timeout: Duration,
    /// The maximum duration of a call, by the time of the client's host (4 s). Never longer than
    /// the session timeout.
    pub request_timeout: Duration,
    /// The maximum duration of an attempt to connect, by the time of the client's host (10 s).
    pub connect_timeout: Duration,
    /// The delay of a message in microseconds (0.2 to 3 ms).
    pub latency_micros: RangeInclusive<u64>,
}

impl Default for EnsembleOptions {
    fn default() -> Self {
        Self {
            session_timeout: Duration::from_secs(6),
            request_timeout: Duration::from_secs(4),
            connect_timeout: Duration::from_secs(10),
            latency_micros: 200..=3_000,
        }
    }
}

/// The state of [`super::Ensemble`].
pub(super) struct Model {
    pub(super) options: EnsembleOptions,
    pub(super) faults: Faults,
    pub(super) counts: Counts,
    pub(super) random: Random,
    pub(super) agenda: Agenda<Event>,
    /// The global time in microseconds. While an event is processed, the time of that event.
    pub(super) now: u64,
    /// The tree after all committed writes.
    pub(super) committed: State,
    /// The state of the slowest possible server. New sessions start from it.
    laggard: View,
    /// The sessions as the servers know them.
    pub(super) live: BTreeMap<i64, Live>,
    /// The sessions as the clients know them.
    pub(super) clients: BTreeMap<i64, Client>,
    pub(super) obstacles: Obstacles,
    /// All session ids so far. They are never reused.
    session_ids: BTreeSet<i64>,
    /// The last number given to a call, watch or attempt to connect.
    numbers: u64,
}

impl Model {
    pub(super) fn new(seed: u64, options: EnsembleOptions) -> Self {
        Self {
            options,
            faults: Faults::default(),
            counts: Counts::default(),
            random: Random::new(seed),
            agenda: Agenda::new(),
            now: 0,
            committed: State::new(),
            laggard: View::of(State::new()),
            live: BTreeMap::new(),
            clients: BTreeMap::new(),
            obstacles: Obstacles::default(),
            session_ids: BTreeSet::new(),
            numbers: 0,
        }
    }

    pub(super) fn advance(&mut self, now: u64) {
        while let Some((due, event)) = self.agenda.take_due(now) {
            self.now = self.now.max(due);
            self.handle(event);
        }
        self.now = self.now.max(now);
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Open(opening) => self.open_arrives(opening),
            Event::Opened { session, answer } => self.opened_arrives(session, answer),
            Event::Arrive(arrival) => self.arrive(arrival),
            Event::Close {
                session,
                host,
                done,
            } => self.close_arrives(session, host, done),
            Event::Closed { done } => {
                // Sending fails only if the caller has given up.
                let _ = done.send(());
            }
            Event::Deliver {
                session,
                epoch,
                delivery,
            } => self.deliver(session, epoch, delivery),
            Event::CatchUp { session } => self.move_on(session),
            Event::Expire {
                session,
                generation,
            } => self.time_out(session, generation),
            Event::Notice { session, epoch } => self.notice(session, epoch),
            Event::Reconnect { session, epoch } => self.reconnect(session, epoch),
        }
    }

    pub(super) fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    pub(super) fn max_lag(&self) -> u64 {
        micros(self.faults.server_lag)
    }

    pub(super) fn after(&self, delay: u64) -> u64 {
        self.now + delay
    }

    /// The arrival time of a message sent now.
    pub(super) fn arrival(&mut self) -> u64 {
        self.now + self.random.within(&self.options.latency_micros)
    }

    // Sessions, on the servers' side.

    /// Starts a session on a server that may lag behind.
    pub(super) fn begin_session(&mut self) -> i64 {
        let session = self.draw_session_id();
        let mut view = self.laggard.clone();
        let max_lag = self.max_lag();
        view.change_server(self.now, max_lag, &mut self.random);
        let live = Live {
            view,
            silent: false,
            generation: 0,
        };
        self.live.insert(session, live);
        self.wake_when_due(session);
        session
    }

    fn draw_session_id(&mut self) -> i64 {
        loop {
            // Positive, and not 0, which would mean "persistent".
            let id = (self.random.next() >> 1).cast_signed();
            if id != 0 && self.session_ids.insert(id) {
                return id;
            }
        }
    }

    /// Ends a session: deletes its ephemeral znodes and, if the client is connected, notifies it.
    pub(super) fn end_session(&mut self, session: i64) {
        if self.live.remove(&session).is_none() {
            return;
        }
        let end = self.committed.stage_end(session);
        self.commit(end);
        if let Some(client) = self.clients.get(&session) {
            let epoch = client.epoch;
            let due = self.arrival() + self.random.within(&(0..=500_000));
            self.agenda.add(
                due,
                Event::Deliver {
                    session,
                    epoch,
                    delivery: Delivery::Expired,
                },
            );
        }
    }

    fn time_out(&mut self, session: i64, generation: u64) {
        let silent = self
            .live
            .get(&session)
            .is_some_and(|live| live.generation == generation);
        // Without a majority of servers no session can be ended.
        if silent && !self.obstacles.outage {
            self.counts.count("session_timeout");
            self.end_session(session);
        }
    }

    // Writes, and when sessions see them.

    /// Schedules a committed write to become visible to the other sessions.
    pub(super) fn commit(&mut self, transaction: Transaction) {
        if transaction.edits.is_empty() {
            return;
        }
        let transaction = Arc::new(transaction);
        let max_lag = self.max_lag();
        self.laggard.follow_by(&transaction, self.now, max_lag);
        self.laggard.move_on(self.now);
        let sessions: Vec<_> = self.live.keys().copied().collect();
        for session in sessions {
            if let Some(live) = self.live.get_mut(&session) {
                live.view
                    .follow(&transaction, self.now, max_lag, &mut self.random);
            }
            self.wake_when_due(session);
        }
    }

    /// Deletes a znode outside of any session.
    pub(super) fn take_away(&mut self, path: &str) -> bool {
        let nobody = 0;
        let delete = vec![MultiOp::delete(path, ANY_VERSION)];
        let Ok((transaction, _)) = self.committed.stage(nobody, delete) else {
            return false;
        };
        self.counts.count("lose");
        self.commit(transaction);
        true
    }

    /// Replaces a znode without children by a new one with this content.
    pub(super) fn put_back(&mut self, path: &str, data: bytes::Bytes) {
        let nobody = 0;
        let replace = vec![
            MultiOp::delete(path, ANY_VERSION),
            MultiOp::create(path, data, crate::CreateMode::Persistent),
        ];
        if let Ok((transaction, _)) = self.committed.stage(nobody, replace) {
            self.commit(transaction);
        }
    }

    /// Shows a session the transactions that are due.
    fn move_on(&mut self, session: i64) {
        if let Some(live) = self.live.get_mut(&session)
            && live.view.wake_at.is_some_and(|at| at <= self.now)
        {
            live.view.wake_at = None;
            self.wake_when_due(session);
        }
    }

    pub(super) fn wake_when_due(&mut self, session: i64) {
        let Some(live) = self.live.get_mut(&session) else {
            return;
        };
        let shown = live.view.move_on(self.now);
        if let Some(due) = live.view.next_due()
            && live.view.wake_at.is_none_or(|at| due < at)
        {
            live.view.wake_at = Some(due);
            self.agenda.add(due, Event::CatchUp { session });
        }
        self.tell_watches(session, &shown);
    }

    /// Shows a session everything that is committed.
    pub(super) fn catch_up(&mut self, session: i64) {
        if let Some(live) = self.live.get_mut(&session) {
            let shown = live.view.catch_up();
            self.tell_watches(session, &shown);
        }
    }

    /// Notifies the session's watches, but only after the session can read the changes. An earlier
    /// notification would cause a read of the old state, and no further read.
    fn tell_watches(&mut self, session: i64, shown: &[Arc<Transaction>]) {
        if shown.is_empty() {
            return;
        }
        let Some(client) = self.clients.get_mut(&session) else {
            return;
        };
        client.watches.retain(|_, watch| !watch.sender.is_closed());
        let max_lag = micros(self.faults.server_lag);
        for edit in shown.iter().flat_map(|transaction| &transaction.edits) {
            let (Edit::Create { path, .. } | Edit::Set { path, .. } | Edit::Delete { path }) = edit;
            for (watch, registration) in &client.watches {
                if path::is_within(path, &registration.root) {
                    let delivery = Delivery::Changed {
                        watch: *watch,
                        path: path.clone(),
                    };
                    let way = self.random.within(&self.options.latency_micros);
                    let late = self.random.within(&(0..=max_lag));
                    self.agenda.add(
                        self.now + way + late,
                        Event::Deliver {
                            session,
                            epoch: client.epoch,
                            delivery,
                        },
                    );
                }
            }
        }
    }

    // Messages from servers.

    /// Sends a message that no later answer overtakes.
    pub(super) fn send(&mut self, session: i64, delivery: Delivery) {
        let due = self.arrival();
        if let Some(client) = self.clients.get_mut(&session) {
            let due = due.max(client.last_answer);
            client.last_answer = due;
            let epoch = client.epoch;
            self.agenda.add(
                due,
                Event::Deliver {
                    session,
                    epoch,
                    delivery,
                },
            );
        }
    }

    /// Answers a call, if the connection that the call arrived on still exists.
    pub(super) fn answer(&mut self, session: i64, epoch: u64, call: u64, reply: Reply) {
        let same = self.clients.get(&session).map(|client| client.epoch) == Some(epoch);
        if same {
            self.send(session, Delivery::Answer { call, reply });
        }
    }

    /// Tells the caller, after a delay, that its request was lost and the outcome is unknown.
    pub(super) fn lose(&mut self, session: i64, call: u64) {
        let due = self.arrival() + self.random.within(&LOSS_SHOWS_WITHIN);
        if let Some(client) = self.clients.get(&session) {
            let epoch = client.epoch;
            let reply = Err(super::message::Failure::Lost);
            self.agenda.add(
                due,
                Event::Deliver {
                    session,
                    epoch,
                    delivery: Delivery::Answer { call, reply },
                },
            );
        }
    }

    fn deliver(&mut self, session: i64, epoch: u64, delivery: Delivery) {
        let Some(client) = self.clients.get_mut(&session) else {
            return;
        };
        if client.epoch != epoch || !self.obstacles.connects(client.host) {
            return;
        }
        if self.obstacles.is_paused(client.process) {
            client.held.push((epoch, delivery));
            return;
        }
        let expired = matches!(delivery, Delivery::Expired);
        client.receive(session, delivery);
        if expired {
            self.clients.remove(&session);
        }
    }

    fn opened_arrives(&mut self, session: i64, answer: oneshot::Sender<Opened>) {
        let Some(client) = self.clients.get(&session) else {
            return;
        };
        if self.obstacles.is_paused(client.process) {
            let due = self.after(50_000);
            self.agenda.add(due, Event::Opened { session, answer });
            return;
        }
        let opened = Opened {
            session,
            standing: Arc::clone(&client.standing),
        };
        if !self.obstacles.connects(client.host) || answer.send(opened).is_err() {
            self.forget(session);
        }
    }

    pub(super) fn tree(&self) -> BTreeMap<String, Znode> {
        let paths = self.committed.export().into_iter().map(|(path, _)| path);
        paths
            .filter_map(|path| Some((path.clone(), self.committed.get(path)?)))
            .collect()
    }
}

/// Converts a duration to microseconds.
pub(super) fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
