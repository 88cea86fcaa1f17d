//! Follows the state of the client's session and publishes it.

use std::sync::Arc;

use coordination::SessionState;
use locks::watch;
use tokio::time::{Instant, timeout_at};
use watchdog::tasks::{spawn_owned, surviving};
use zookeeper_client as zk;

use crate::distance::RoundTrip;

/// Starts a task that the session needs. A panic ends the session, and its owner opens a new one.
pub(super) fn spawn(
    state: &Arc<watch::Sender<SessionState>>,
    task: impl Future<Output = ()> + Send + 'static,
) {
    let state = Arc::downgrade(state);
    spawn_owned(async move {
        if surviving("a ZooKeeper session", task).await.is_none()
            && let Some(state) = state.upgrade()
        {
            state.send_replace(SessionState::Expired);
        }
    });
}

/// Publishes the client's state changes until a final one.
pub(super) async fn follow(
    mut watcher: zk::StateWatcher,
    session: i64,
    state: Arc<watch::Sender<SessionState>>,
    round_trip: RoundTrip,
) {
    let mut current = watcher.peek_state();
    loop {
        let new = translate(current, session);
        let changed = state.send_if_modified(|state| {
            // `Expired` is final, also if this process has closed the session.
            let changes = *state != new && *state != SessionState::Expired;
            if changes {
                *state = new;
            }
            changes
        });
        if changed {
            tracing::info!(session = format!("{session:#x}"), state = ?new, "ZooKeeper session");
        }
        if new == SessionState::Expired {
            return;
        }
        current = watcher.changed().await;
        round_trip.forget();
    }
}

pub(super) async fn ended(mut watcher: zk::StateWatcher, deadline: Instant) {
    let ended = async {
        while !watcher.peek_state().is_terminated() {
            watcher.changed().await;
        }
    };
    if timeout_at(deadline, ended).await.is_err() {
        tracing::warn!("can't reach ZooKeeper to close the session; it will expire");
    }
}

fn translate(state: zk::SessionState, session: i64) -> SessionState {
    match state {
        zk::SessionState::SyncConnected => SessionState::Connected { session },
        // A server without a quorum can't confirm anything, so this counts as disconnected.
        zk::SessionState::Disconnected | zk::SessionState::ConnectedReadOnly => {
            SessionState::Disconnected
        }
        zk::SessionState::AuthFailed | zk::SessionState::Expired | zk::SessionState::Closed => {
            SessionState::Expired
        }
    }
}
