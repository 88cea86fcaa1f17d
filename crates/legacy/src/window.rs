//! The recent requests of a shard. A request can be in the log twice, but takes effect once.

use std::collections::BTreeMap;

use crate::records::RequestId;

/// How long 0bad24e remembers a request.
const MILLIS: u64 = 120_000;
/// How many requests it remembers.
const ENTRIES: usize = 250_000;

/// What a shard knows of a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Seen {
    New,
    /// It is too old to tell.
    Expired,
    /// A transaction that the shard has committed.
    Committed,
    /// Any other request that has ended.
    Ended,
}

pub(crate) struct Window {
    known: BTreeMap<RequestId, Seen>,
    /// Requests that were issued at this time or before are forgotten.
    floor_millis: u64,
}

/// The identity under which a shard remembers a transaction.
pub(crate) fn request_of(transaction: u128, issued_millis: u64) -> RequestId {
    (
        issued_millis,
        (transaction >> 64) as u64,
        transaction as u64,
    )
}

impl Window {
    pub(crate) fn new(floor_millis: u64) -> Self {
        Self {
            known: BTreeMap::new(),
            floor_millis,
        }
    }

    /// Forgets what is too old by the clock of the next entry.
    pub(crate) fn begin_entry(&mut self, now_millis: u64) {
        let oldest: RequestId = (now_millis.saturating_sub(MILLIS), 0, 0);
        let newest_gone = self
            .known
            .range(..oldest)
            .next_back()
            .map(|(request, _)| request.0);
        if let Some(issued_millis) = newest_gone {
            self.forget_through(issued_millis);
        }
    }

    pub(crate) fn look(&self, request: RequestId, now_millis: u64) -> Seen {
        let too_old =
            request.0 <= self.floor_millis || request.0 < now_millis.saturating_sub(MILLIS);
        let unknown = if too_old { Seen::Expired } else { Seen::New };
        self.known.get(&request).copied().unwrap_or(unknown)
    }

    pub(crate) fn remember(&mut self, request: RequestId, ended: Seen) {
        if request.0 > self.floor_millis {
            self.known.insert(request, ended);
        }
        if self.known.len() > ENTRIES
            && let Some((oldest, _)) = self.known.pop_first()
        {
            self.forget_through(oldest.0);
        }
    }

    fn forget_through(&mut self, issued_millis: u64) {
        self.floor_millis = self.floor_millis.max(issued_millis);
        while let Some(oldest) = self.known.first_entry() {
            if oldest.key().0 > self.floor_millis {
                break;
            }
            oldest.remove();
        }
    }
}
