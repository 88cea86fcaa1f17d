//! `KeyValue.Operate`: the operations of many callers over one stream.
//!
//! The transport polls the response stream whenever it can send another frame. Each poll starts the
//! operations that have arrived, advances the running ones, and returns all available results as
//! one frame. So batches form without a timer or a queue. If a caller does not read results, the
//! router does not read its requests, so the work per stream is bounded. Writing transactions run
//! in their own tasks and continue between polls, because they block other clients.
//!
//! On shutdown the router announces it on the stream, and serves until the caller closes its side.
//! So every operation that was sent gets a result.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use api::v1::operation::Kind as OperationKind;
use api::v1::operation_result::Kind as ResultKind;
use api::v1::{OperateRequest, OperateResponse, Operation, OperationResult};
use api::{Error, deadline};
use environment::Held;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, Stream, StreamExt as _};
use model::limits::{MAX_MESSAGE_BYTES, MAX_STREAM_BYTES, MAX_STREAM_OPERATIONS};
use prost::Message as _;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;
use watchdog::tasks::spawn_owned;

use super::call::{Accepted, no_memory};
use super::sender::Sender;
use super::{counting, delete, get, put, transact_get, transact_put};
use crate::core::database::Database;
use crate::core::responses::Protocol;
use crate::core::visit;

/// With this many running operations the router stops reading from the stream, including
/// cancellations. Callers that respect the limit never reach it. One more message may be read just
/// before.
const MAX_RUNNING: usize = MAX_STREAM_OPERATIONS + 1;
/// The same limit in bytes.
const MAX_RUNNING_BYTES: usize = MAX_STREAM_BYTES + MAX_MESSAGE_BYTES;
/// Approximate memory of a running operation in addition to its message.
const OPERATION_BYTES: usize = 2048;
/// Memory is reserved in steps of this size, so that most operations don't change the reservation.
const STEP_BYTES: usize = 64 * 1024;
/// How many messages to read before other tasks get the thread.
const AT_ONCE: usize = 32;
/// A frame with this many bytes gets no further results.
const FRAME_BYTES: usize = MAX_MESSAGE_BYTES / 4;

/// The response stream, see the [module](self).
pub(crate) struct Results<S> {
    database: Arc<Database>,
    sender: Arc<Sender>,
    /// The request stream. `None` once it has ended.
    requests: Option<S>,
    running: FuturesUnordered<Running>,
    /// Total size of the running operations.
    running_bytes: usize,
    /// The memory reservation for them.
    held: Arc<Held>,
    /// This stream's part of the reservation.
    held_bytes: usize,
    closing: Closing,
}

enum Closing {
    /// The router is not shutting down. The future completes when it does.
    Not(Pin<Box<WaitForCancellationFutureOwned>>),
    Said,
}

struct Running {
    correlation: u64,
    bytes: usize,
    work: BoxFuture<'static, Result<ResultKind, Error>>,
}

impl Future for Running {
    type Output = (usize, OperationResult);

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let correlation = self.correlation;
        let bytes = self.bytes;
        let ended = self.work.poll_unpin(context);
        ended.map(|answer| (bytes, result(correlation, answer)))
    }
}

fn result(correlation: u64, answer: Result<ResultKind, Error>) -> OperationResult {
    let kind = answer.unwrap_or_else(|error| ResultKind::Error(error.into()));
    OperationResult {
        correlation,
        kind: Some(kind),
    }
}

impl<S> Results<S> {
    /// Serves the requests until their stream ends.
    pub(super) fn new(
        database: Arc<Database>,
        closing: CancellationToken,
        held: Arc<Held>,
        sender: Arc<Sender>,
        requests: S,
    ) -> Self {
        let closing = closing.cancelled_owned();
        Self {
            database,
            sender,
            requests: Some(requests),
            running: FuturesUnordered::new(),
            running_bytes: 0,
            held,
            held_bytes: 0,
            closing: Closing::Not(Box::pin(closing)),
        }
    }

    fn begin(&mut self, operation: Operation, now: Instant, results: &mut Vec<OperationResult>) {
        let deadline = now + deadline::of_operation(operation.timeout_millis);
        let correlation = operation.correlation;
        let bytes = operation.encoded_len() + OPERATION_BYTES;
        if !self.has_room(bytes) {
            let error = refused(&self.database, no_memory());
            results.push(result(correlation, Err(error)));
            return;
        }
        let (database, sender) = (Arc::clone(&self.database), Arc::clone(&self.sender));
        let work = carry_out(database, sender, operation.kind, deadline).boxed();
        self.running_bytes += bytes;
        self.running.push(Running {
            correlation,
            bytes,
            work,
        });
    }

    /// Reserves memory for this many more bytes. Returns false if there is none.
    fn has_room(&mut self, bytes: usize) -> bool {
        let needed = (self.running_bytes + bytes).next_multiple_of(STEP_BYTES);
        let missing = needed.saturating_sub(self.held_bytes);
        if missing > 0 {
            if !self.held.grow(missing) {
                return false;
            }
            self.held_bytes = needed;
        }
        true
    }

    /// Returns memory that is no longer needed.
    fn give_back(&mut self) {
        let needed = self.running_bytes.next_multiple_of(STEP_BYTES);
        // Keep one step in reserve, so that the reservation does not change with each operation.
        if self.held_bytes > needed + STEP_BYTES {
            self.held.shrink(self.held_bytes - needed);
            self.held_bytes = needed;
        }
    }

    /// Cancels operations that the caller no longer needs.
    fn cancel(&mut self, cancelled: &BTreeSet<u64>, results: &mut Vec<OperationResult>) {
        let mut running = self.running.iter();
        if cancelled.is_empty() || !running.any(|one| cancelled.contains(&one.correlation)) {
            return;
        }
        for running in std::mem::take(&mut self.running) {
            if cancelled.contains(&running.correlation) {
                self.running_bytes -= running.bytes;
                let error = Error::outcome_unknown("the operation was cancelled");
                results.push(result(running.correlation, Err(error)));
            } else {
                self.running.push(running);
            }
        }
    }

    /// Whether the shutdown has begun since the last call.
    fn begins_to_close(&mut self, context: &mut Context<'_>) -> bool {
        let Closing::Not(closing) = &mut self.closing else {
            return false;
        };
        let begins = closing.as_mut().poll(context).is_ready();
        if begins {
            self.closing = Closing::Said;
        }
        begins
    }
}

impl<S: Stream<Item = Result<OperateRequest, Status>> + Unpin> Results<S> {
    /// Starts the operations that have arrived, within the limits.
    fn take_in(
        &mut self,
        context: &mut Context<'_>,
        results: &mut Vec<OperationResult>,
    ) -> Result<(), Status> {
        let now = Instant::now();
        let mut cancelled = BTreeSet::new();
        let mut looked_at = 0;
        while self.running.len() < MAX_RUNNING
            && self.running_bytes < MAX_RUNNING_BYTES
            && let Some(requests) = &mut self.requests
            && let Poll::Ready(request) = requests.poll_next_unpin(context)
        {
            let Some(request) = request.transpose()? else {
                self.requests = None;
                break;
            };
            check_number(&request)?;
            cancelled.extend(request.cancelled);
            for operation in request.operations {
                self.begin(operation, now, results);
            }
            looked_at += 1;
            if looked_at == AT_ONCE {
                context.waker().wake_by_ref();
                break;
            }
        }
        self.cancel(&cancelled, results);
        Ok(())
    }

    /// Advances the running operations and collects the results of those that have ended.
    fn gather(&mut self, context: &mut Context<'_>, results: &mut Vec<OperationResult>) {
        let mut bytes = 0;
        while bytes < FRAME_BYTES
            && let Poll::Ready(Some((freed, result))) = self.running.poll_next_unpin(context)
        {
            self.running_bytes -= freed;
            bytes += result.encoded_len();
            results.push(result);
        }
        self.give_back();
    }
}

impl<S: Stream<Item = Result<OperateRequest, Status>> + Unpin> Stream for Results<S> {
    type Item = Result<OperateResponse, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let mut results = Vec::new();
        if let Err(status) = self.take_in(context, &mut results) {
            // Cancel all running operations: the stream has failed, so their results can't be sent.
            self.requests = None;
            self.running.clear();
            let status = super::call::named(status);
            // Only a broken connection is a source, and then the client gets no response.
            if std::error::Error::source(&status).is_none() {
                let failed = counting::failed_with(&status);
                self.database.count_response(Protocol::Grpc, Some(&failed));
            }
            return Poll::Ready(Some(Err(status)));
        }
        self.gather(context, &mut results);
        let closing = self.requests.is_some() && self.begins_to_close(context);
        if !results.is_empty() || closing {
            return Poll::Ready(Some(Ok(OperateResponse { results, closing })));
        }
        if self.requests.is_none() && self.running.is_empty() {
            return Poll::Ready(None);
        }
        Poll::Pending
    }
}

fn check_number(request: &OperateRequest) -> Result<(), Error> {
    for (field, number) in [
        ("operations", request.operations.len()),
        ("cancelled", request.cancelled.len()),
    ] {
        if number > MAX_STREAM_OPERATIONS {
            let message = format!("at most {MAX_STREAM_OPERATIONS} in a message, not {number}");
            return Err(Error::invalid(field, message));
        }
    }
    Ok(())
}

/// Counts the result of an operation that has not begun.
fn refused(database: &Database, error: Error) -> Error {
    database.count_response(Protocol::Grpc, Some(&(&error).into()));
    error
}

/// Counts the result of an operation that has begun.
fn counted(
    database: &Database,
    accepted: &Accepted,
    result: Result<ResultKind, Error>,
) -> Result<ResultKind, Error> {
    let failed = result.as_ref().err().map(|it| accepted.failed_with(it));
    database.count_response(Protocol::Grpc, failed.as_ref());
    result
}

async fn carry_out(
    database: Arc<Database>,
    sender: Arc<Sender>,
    question: Option<OperationKind>,
    deadline: Instant,
) -> Result<ResultKind, Error> {
    let Some(question) = question else {
        let message = "the operation is missing, or this version does not support it";
        return Err(refused(&database, Error::invalid("kind", message)));
    };
    let name = match question {
        OperationKind::Get(_) => "Get",
        OperationKind::Put(_) => "Put",
        OperationKind::Delete(_) => "Delete",
        OperationKind::TransactPut(_) => "TransactPut",
        OperationKind::TransactGet(_) => "TransactGet",
    };
    let visit = sender.visit(&database, visit::Operation::Streamed(name));
    let accepted = Accepted::new(visit.map_err(|it| refused(&database, it))?, deadline);
    let call = accepted.call();
    let result = match question {
        OperationKind::Get(it) => get::get(&database, it, call).await.map(ResultKind::Get),
        OperationKind::Put(it) => put::put(&database, it, call).await.map(ResultKind::Put),
        OperationKind::Delete(it) => {
            let response = delete::delete(&database, it, call).await;
            response.map(ResultKind::Delete)
        }
        OperationKind::TransactPut(it) => {
            let put = async move {
                let response = transact_put::transact_put(&database, it, accepted.call()).await;
                counted(&database, &accepted, response.map(ResultKind::TransactPut))
            };
            let put = AbortOnDropHandle::new(spawn_owned(put));
            return put.await.map_err(Error::outcome_unknown)?;
        }
        OperationKind::TransactGet(it) => {
            let response = transact_get::transact_get(&database, it, call).await;
            response.map(ResultKind::TransactGet)
        }
    };
    counted(&database, &accepted, result)
}
