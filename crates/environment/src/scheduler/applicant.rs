//! What all turns of one request share.
//!
//! *Load shedding* should drop the requests whose answers are of no use, and waste no work that is
//! done. So the scheduler must know whether a client still waits, and whether its request has
//! begun. An [`Applicant`] tells it both.
//!
//! For example, a batch writes to three shards, and so needs three turns. Its client closes the
//! connection after a second. If no part has had a turn, the scheduler refuses all three. If one
//! has, the other two go on waiting.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

use crate::Connection;

/// A request that needs one or more turns.
#[derive(Default)]
pub struct Applicant {
    /// Shows when the client leaves. `None` if the server drops the request then.
    connection: Option<Arc<Connection>>,
    /// Its client has failed with it before, and repeats it by itself.
    pub(super) is_retry: bool,
    /// Whether it has had a turn. Once `shared` exists, that flag counts instead.
    has_begun: AtomicBool,
    /// The same flag for the queues. Most requests never wait, and need no allocation.
    shared: OnceLock<Arc<AtomicBool>>,
}

impl Applicant {
    /// A request of HTTP/1, whose server does not drop it when the client leaves.
    pub fn on(connection: Arc<Connection>, is_retry: bool) -> Self {
        Self {
            connection: Some(connection),
            is_retry,
            ..Self::default()
        }
    }

    /// Notes that it has got a turn. From now on it continues without its client too.
    pub fn begin(&self) {
        let shared = self.shared.get();
        let flag = shared.map_or(&self.has_begun, Arc::as_ref);
        flag.store(true, Relaxed);
    }

    /// The flag that the waiting parts of this request share.
    pub(super) fn has_begun(&self) -> &Arc<AtomicBool> {
        self.shared
            .get_or_init(|| Arc::new(self.has_begun.load(Relaxed).into()))
    }

    /// Resolves when the client has closed its side of the connection.
    pub(super) async fn input_ended(&self) {
        match &self.connection {
            Some(connection) => connection.input.ended().await,
            None => std::future::pending().await,
        }
    }
}
