//! Batches of conditional writes: `BatchReplaceItem`, for `import`, `undo`, `apply` and `bulk`.
//!
//! An entry ends with an [`Outcome`], or with a [`Failure`] that means what that of a single call
//! means: it is temporary, its outcome is unknown, or the entry is refused. The caller decides
//! whether to send the entry again.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;

use client::{Client, Reason};
use dynamodb::Exception;
use dynamodb::replace::Outcome;
use dynamodb::replace::batch::{EntryResult, MAX_ENTRIES, Response};
use futures::StreamExt as _;
use futures::channel::oneshot;
use futures::stream::FuturesUnordered;
use serde_json::Value;
use tokio::sync::Notify;

use super::{Call, Operation, parse, unreadable};
use crate::failure::Failure;

/// The most JSON in a batch that has several entries.
const MAX_BYTES: usize = 1 << 20;

/// What has become of an entry.
pub(in crate::commands) type Ended = Result<Outcome, Failure>;

/// A `ReplaceItem` or a `PatchItem`.
pub(in crate::commands) struct Entry {
    pub(in crate::commands) operation: Operation,
    /// Its JSON object, without `TableName`.
    pub(in crate::commands) request: String,
}

/// A request whose entries are being added. Their keys should differ: the router leaves a later entry
/// for the same key unprocessed.
#[derive(Default)]
pub(in crate::commands) struct Batch {
    /// The entries, with commas between them.
    text: String,
    entries: usize,
}

/// Gathers the entries of concurrent callers into batches. No entry waits for a later one.
pub(in crate::commands) struct Queue {
    client: Client,
    table: String,
    waiting: RefCell<Vec<Waiting>>,
    arrival: Notify,
    support: Cell<Support>,
}

struct Waiting {
    entry: Entry,
    reply: oneshot::Sender<Ended>,
}

/// Whether the routers take batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::commands) enum Support {
    Untried,
    Confirmed,
    /// For 0.7.0: one of them does not. That is final, because any request may reach it again.
    Lacking,
}

/// Whether a batch with this many entries and bytes takes an entry of `more` bytes.
pub(in crate::commands) fn has_room(entries: usize, bytes: usize, more: usize) -> bool {
    entries == 0 || (entries < MAX_ENTRIES && bytes + more <= MAX_BYTES)
}

/// Whether another attempt of an entry may succeed.
pub(in crate::commands) fn may_pass(failure: &Failure) -> bool {
    failure.is(Reason::OutcomeUnknown) || failure.is_temporary()
}

impl Entry {
    /// Its single call.
    fn alone(&self, client: &Client, table: &str) -> Call {
        let members = self.request.strip_prefix('{').unwrap_or(&self.request);
        let request = format!(r#"{{"TableName":{},{members}"#, Value::from(table));
        Call::with_items(client, self.operation, request)
    }
}

impl Batch {
    /// Adds an item that must be absent or equal.
    pub(in crate::commands) fn add_insert(&mut self, item: &str) {
        self.add_text([r#"{"InsertItem":{"Item":"#, item, "}}"]);
    }

    fn add(&mut self, entry: &Entry) {
        self.add_text([
            r#"{""#,
            entry.operation.name(),
            r#"":"#,
            &entry.request,
            "}",
        ]);
    }

    fn add_text<const N: usize>(&mut self, parts: [&str; N]) {
        if self.entries > 0 {
            self.text.push(',');
        }
        self.text.extend(parts);
        self.entries += 1;
    }

    /// If this call fails with anything but an unknown outcome, no entry was written.
    pub(in crate::commands) fn call(&self, client: &Client, table: &str) -> Call {
        let start = format!(r#"{{"TableName":{},"Entries":["#, Value::from(table));
        let request = [&start, &self.text, "]}"].concat();
        Call::with_items(client, Operation::BatchReplaceItem, request)
    }

    /// Reads the response to that call.
    pub(in crate::commands) fn ends(&self, response: &[u8]) -> Result<Vec<Ended>, Failure> {
        let in_doubt = |failure: Failure| Failure::of(Reason::OutcomeUnknown, failure.message);
        let Response { results, .. } = parse(response).map_err(in_doubt)?;
        if results.len() != self.entries {
            return Err(in_doubt(unreadable(&"it has another number of results")));
        }
        Ok(results.into_iter().map(end_of).collect())
    }
}

impl Queue {
    pub(in crate::commands) fn new(client: Client, table: &str) -> Self {
        Self {
            client,
            table: table.to_owned(),
            waiting: RefCell::default(),
            arrival: Notify::new(),
            support: Cell::new(Support::Untried),
        }
    }

    pub(in crate::commands) fn support(&self) -> Support {
        self.support.get()
    }

    /// The call that sends an entry outside any batch.
    pub(in crate::commands) fn alone(&self, entry: &Entry) -> Call {
        entry.alone(&self.client, &self.table)
    }

    /// Sends an entry in the next batch, which needs [`serve`](Self::serve). After a temporary failure,
    /// the caller should go on [alone](Self::alone), because only that call names the entry's own cause.
    pub(in crate::commands) async fn send(&self, entry: Entry) -> Ended {
        let (reply, ended) = oneshot::channel();
        self.waiting.borrow_mut().push(Waiting { entry, reply });
        self.arrival.notify_one();
        ended.await.unwrap_or_else(|_| Err(unknown()))
    }

    /// Sends the batches. It belongs into the task of the callers, so that all of them that are ready
    /// add their entries before it runs.
    pub(in crate::commands) async fn serve(&self) -> Infallible {
        let mut running = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                () = self.arrival.notified() => {
                    let batches = pack(self.waiting.take()).into_iter();
                    running.extend(batches.map(|it| self.run(it)));
                }
                Some(()) = running.next() => {}
            }
        }
    }

    async fn run(&self, Packed { batch, replies }: Packed) {
        let response = batch.call(&self.client, &self.table).send().await;
        let ends = match response.and_then(|it| batch.ends(&it)) {
            Ok(ends) => {
                if self.support.get() == Support::Untried {
                    self.support.set(Support::Confirmed);
                }
                ends
            }
            Err(failure) => vec![Err(self.for_each_entry(failure)); replies.len()],
        };
        for (reply, ended) in replies.into_iter().zip(ends) {
            _ = reply.send(ended);
        }
    }

    /// What the failure of a whole batch says about each of its entries.
    fn for_each_entry(&self, failure: Failure) -> Failure {
        if failure.has_exception(Exception::UnknownOperation.name()) {
            self.support.set(Support::Lacking);
        }
        if may_pass(&failure) {
            return failure;
        }
        // Its cause may lie with another entry, or with the batch.
        unprocessed()
    }
}

/// A batch, and who waits for each of its entries.
#[derive(Default)]
struct Packed {
    batch: Batch,
    replies: Vec<oneshot::Sender<Ended>>,
}

fn pack(waiting: Vec<Waiting>) -> Vec<Packed> {
    let mut full = Vec::new();
    let mut open = Packed::default();
    for Waiting { entry, reply } in waiting {
        if !has_room(
            open.batch.entries,
            open.batch.text.len(),
            entry.request.len(),
        ) {
            full.push(std::mem::take(&mut open));
        }
        open.batch.add(&entry);
        open.replies.push(reply);
    }
    if !open.replies.is_empty() {
        full.push(open);
    }
    full
}

fn end_of(result: EntryResult) -> Ended {
    match result {
        EntryResult::Replaced => Ok(Outcome::Replaced),
        EntryResult::Unchanged => Ok(Outcome::Unchanged),
        EntryResult::Conflict => Ok(Outcome::Conflict),
        EntryResult::Unprocessed => Err(unprocessed()),
        EntryResult::Unknown => Err(unknown()),
        EntryResult::Refused(refusal) => {
            // A reason of a later version promises nothing.
            let reason = Reason::from_name(&refusal.reason).unwrap_or(Reason::OutcomeUnknown);
            let error = api::Error::new(reason, refusal.message).with_exception(&refusal.code);
            Err(client::Error::from(error).into())
        }
    }
}

fn unprocessed() -> Failure {
    Failure::of(
        Reason::Overloaded,
        "the cluster has left an item unprocessed: try again",
    )
}

fn unknown() -> Failure {
    client::Error::from(api::Error::outcome_unknown("no confirmation arrived")).into()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn packed(lengths: &[usize]) -> Vec<Packed> {
        let waiting = |length: &usize| Waiting {
            entry: Entry {
                operation: Operation::PatchItem,
                request: json!({ "Key": "k".repeat(*length) }).to_string(),
            },
            reply: oneshot::channel().0,
        };
        pack(lengths.iter().map(waiting).collect())
    }

    #[test]
    fn a_batch_is_limited_by_entries_and_bytes_and_a_larger_entry_has_its_own() {
        let third = MAX_BYTES / 3;
        for (lengths, expected) in [
            (&[][..], &[][..]),
            (&[1; MAX_ENTRIES + 2], &[MAX_ENTRIES, 2]),
            (&[third, third, third, 1], &[2, 2]),
            (&[MAX_BYTES, 1, 2 * MAX_BYTES], &[1, 1, 1]),
        ] {
            let batches = packed(lengths);
            let sizes: Vec<_> = batches.iter().map(|it| it.replies.len()).collect();
            assert_eq!(sizes, expected);
        }
    }

    #[test]
    fn each_result_ends_its_entry_and_an_unreadable_response_promises_nothing() {
        let ends = |entries, results: Value| {
            let response = json!({ "Results": results });
            let batch = packed(&vec![1; entries]).remove(0).batch;
            batch.ends(response.to_string().as_bytes())
        };
        let error =
            json!({ "Code": "ValidationException", "Reason": "INVALID_REQUEST", "Message": "why" });
        let results = json!([
            { "Outcome": "CONFLICT" },
            { "Outcome": "UNPROCESSED" },
            { "Outcome": "UNKNOWN" },
            { "Outcome": "REFUSED", "Error": error },
        ]);
        let [conflict, left, doubted, refused] = ends(4, results).unwrap().try_into().unwrap();
        assert_eq!(conflict, Ok(Outcome::Conflict));
        assert!(left.unwrap_err().is_temporary());
        assert!(doubted.unwrap_err().is(Reason::OutcomeUnknown));
        assert_eq!(refused.unwrap_err().without_codes().message, "why");

        for results in [json!([]), json!([{ "Outcome": "LATER" }])] {
            assert!(ends(1, results).unwrap_err().is(Reason::OutcomeUnknown));
        }
    }
}
