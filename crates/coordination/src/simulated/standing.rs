//! The state of a session, for its client and all subscribers.

use locks::watch;
use tokio::sync::Notify;

use crate::SessionState;

/// A session's state, with wake-ups in a fixed order. A [`watch`] channel wakes its waiters in
/// random order.
pub(super) struct Standing {
    state: watch::Sender<SessionState>,
    changed: Notify,
}

impl Standing {
    pub(super) fn new(state: SessionState) -> Self {
        Self {
            state: watch::Sender::new(state),
            changed: Notify::new(),
        }
    }

    /// Changes the state. `Expired` is final.
    pub(super) fn set(&self, new: SessionState) {
        let changed = self.state.send_if_modified(|state| {
            let changes = *state != new && *state != SessionState::Expired;
            if changes {
                *state = new;
            }
            changes
        });
        if changed {
            self.changed.notify_waiters();
        }
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<SessionState> {
        self.state.subscribe()
    }

    /// Waits until the session is connected or expired.
    pub(super) async fn decided(&self) -> SessionState {
        loop {
            // Registered before the state is read, so that no change is missed.
            let changed = self.changed.notified();
            let state = *self.state.borrow();
            if state != SessionState::Disconnected {
                return state;
            }
            changed.await;
        }
    }
}
