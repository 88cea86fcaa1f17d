//! The right to call a trigger's function, and to save its positions. One router has it at a time.
//!
//! | the record names | the next router claims it |
//! |---|---|
//! | no owner | at once |
//! | a live router | when that has ended its calls, and has released it |
//! | a router whose session has ended | after that router's [`Lease`], and the time-out of its calls |

use std::time::Duration;

use coordination::records::encode_body;
use coordination::registry::{Error, Versioned};
use coordination::tree::Node;
use coordination::{ANY_VERSION, MultiOp, path};
use model::Backoff;
use tokio::time::{Instant, sleep};
use tracing::{debug, info};

use super::positions::Positions;
use super::record::{self, State};
use crate::core::admin::Admin;
use crate::core::backoff::DEFAULT_BACKOFF;
use crate::core::session::Session;

/// The first and the longest pause while another router ends its calls.
const RELEASE_POLL: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(500));
/// For how long calls may begin after ZooKeeper has confirmed the session.
const LEASE: Duration = Duration::from_secs(2);

/// The end of the time in which calls may begin. The state of the connection alone does not do: a
/// process that was paused learns only later that its session has ended.
#[derive(Default)]
pub(super) struct Lease(tokio::sync::Mutex<Option<Instant>>);

impl Lease {
    /// Returns when a call may begin. Only calls renew the lease, so an idle trigger costs nothing.
    pub(super) async fn hold(&self, session: &Session) {
        let mut end = self.0.lock().await;
        let mut backoff = DEFAULT_BACKOFF;
        loop {
            let is_connected = session.store.session().borrow().connected().is_some();
            let now = Instant::now();
            if is_connected && end.is_some_and(|end| now < end) {
                return;
            }
            if is_connected && session.store.sync(path::ROOT).await.is_ok() {
                *end = Some(now + LEASE);
            } else {
                sleep(backoff.take()).await;
            }
        }
    }
}

/// A trigger's records as they were last read or written.
pub(super) struct Claim<'a> {
    session: &'a Session,
    uuid: &'a str,
    /// The version of the state. It guards the positions too.
    version: i32,
    pub(super) state: State,
    pub(super) positions: Positions,
}

impl<'a> Claim<'a> {
    /// Waits until no call can be under way. The caller must then [save](Self::save) itself as the
    /// owner. `None` if the trigger was deleted.
    pub(super) async fn when_free(
        admin: &Admin,
        session: &'a Session,
        uuid: &'a str,
    ) -> Result<Option<Self>, Error> {
        let store = &*session.store;
        let mut backoff = RELEASE_POLL;
        loop {
            let found = record::read::<State>(store, Node::TriggerState(uuid.to_owned())).await?;
            let Some(Versioned {
                value: state,
                version,
            }) = found
            else {
                return Ok(None);
            };
            if let Some(owner) = state.owner
                && owner.router != session.router
                && store
                    .get(&Node::Router(owner.router).path())
                    .await?
                    .is_some()
            {
                sleep(backoff.take()).await;
                continue;
            }
            let positions = record::read(store, Node::TriggerPositions(uuid.to_owned())).await?;
            // The owner may have released it just before its session ended.
            let latest = store
                .get(&Node::TriggerState(uuid.to_owned()).path())
                .await?;
            if latest.is_none_or(|it| it.stat.version != version) {
                continue;
            }
            // With an embedded store, the owner's process has ended, and its connections with it.
            if let Some(owner) = state.owner
                && !admin.options.coordination.is_embedded()
                && !mutant!(TriggerTakesOverAtOnce)
            {
                let wait = LEASE + Duration::from_millis(owner.timeout_millis);
                info!(trigger = %uuid, ?wait, "a trigger waits for the calls of its lost router");
                sleep(wait).await;
            }
            return Ok(positions.map(|it| Self {
                session,
                uuid,
                version,
                state,
                positions: it.value,
            }));
        }
    }

    /// Writes what has changed, and repeats that until the outcome is known. Returns false if the
    /// trigger was deleted, or another router has written first.
    pub(super) async fn save(&mut self, state: State, positions: Positions) -> bool {
        let (node, data) = (
            Node::TriggerState(self.uuid.to_owned()).path(),
            encode_body(&state),
        );
        let mut writes = vec![MultiOp::set(&node, data.clone(), self.version)];
        if positions != self.positions {
            let node = Node::TriggerPositions(self.uuid.to_owned());
            writes.push(MultiOp::set(
                node.path(),
                encode_body(&positions),
                ANY_VERSION,
            ));
        } else if state == self.state {
            return true;
        }
        let store = &*self.session.store;
        let mut backoff = DEFAULT_BACKOFF;
        let next = self.version.wrapping_add(1);
        while let Err(error) = store.multi(writes.clone()).await {
            debug!(%error, trigger = %self.uuid, "can't save a trigger's positions now");
            if store.sync(path::ROOT).await.is_ok()
                && let Ok(found) = store.get(&node).await
            {
                match found {
                    Some(it) if it.stat.version == self.version => {}
                    Some(it) if it.stat.version == next && it.data == data => break,
                    _ => return false,
                }
            }
            sleep(backoff.take()).await;
        }
        (self.version, self.state, self.positions) = (next, state, positions);
        true
    }
}
