use locks::watch;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Health {
    /// The router serves data operations. It stays `true` until shutdown, because these don't need
    /// the coordination store.
    pub ready: bool,
    /// A text for people: why the router is not ready, or what does not work although it is ready.
    pub reason: String,
}

impl Health {
    pub(crate) fn starting() -> Self {
        Self {
            ready: false,
            reason: "starting: not connected to ZooKeeper yet".to_owned(),
        }
    }
}

const SHUTTING_DOWN: &str = "shutting down";

/// Reports that the router is shutting down. After that its health does not change any more.
pub(crate) fn close(health: &watch::Sender<Health>) {
    health.send_replace(Health {
        ready: false,
        reason: SHUTTING_DOWN.to_owned(),
    });
}

/// Updates the health, and notifies receivers only if it has changed.
pub(crate) fn set(health: &watch::Sender<Health>, ready: bool, reason: impl Into<String>) {
    let reason = reason.into();
    health.send_if_modified(|current| {
        let next = Health {
            ready: ready || current.ready,
            reason,
        };
        let differs = *current != next && current.reason != SHUTTING_DOWN;
        if !differs {
            return false;
        }
        *current = next;
        true
    });
}
