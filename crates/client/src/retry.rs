//! Runs the attempts of a request within its deadline.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use api::v1::cluster_client::ClusterClient;
use api::v1::key_value_client::KeyValueClient;
use api::v1::tables_client::TablesClient;
use model::limits::MAX_MESSAGE_BYTES;
use tokio::time::{Instant, timeout_at};
use tonic::{Request, Response, Status};

use crate::address::Address;
use crate::connection::{OpenError, Requests};
use crate::retry_policy::{Failure, History, Kind, Next};
use crate::routers::{Connection, Router, Routers};
use crate::{Client, Error};

/// One attempt: its connection and its deadline.
pub(crate) struct Attempt {
    pub(crate) connection: Connection,
    pub(crate) address: Arc<Address>,
    /// The router's deadline. The caller's own deadline is slightly later.
    pub(crate) until: Instant,
}

macro_rules! stubs {
    ($($name:ident: $stub:ident,)*) => {$(
        pub(crate) fn $name(&self) -> $stub<Requests> {
            $stub::with_origin(self.connection.requests.clone(), self.address.origin.clone())
                .max_decoding_message_size(api::MAX_ANSWER_BYTES)
                .max_encoding_message_size(MAX_MESSAGE_BYTES)
        }
    )*};
}

impl Attempt {
    stubs! {
        key_value: KeyValueClient,
        tables: TablesClient,
        cluster: ClusterClient,
    }

    /// Builds a request that carries the deadline.
    pub(crate) fn request<M>(&self, message: M) -> Request<M> {
        let mut request = Request::new(message);
        request.set_timeout(self.until.saturating_duration_since(Instant::now()));
        request
    }
}

/// An answer, with the result of earlier attempts.
pub(crate) struct Answered<T> {
    pub(crate) answer: T,
    /// An earlier attempt may have been applied. For a single write, the answer resolves that. An
    /// answer that rejects single items of a batch does not.
    pub(crate) earlier_may_be_applied: bool,
}

/// Repeats a call until it gets a final answer or its deadline passes.
pub(crate) async fn call<T, F, Fut>(
    client: &Client,
    kind: Kind,
    timeout: Duration,
    send: F,
) -> Result<Answered<T>, Error>
where
    F: Fn(Attempt) -> Fut,
    Fut: Future<Output = Result<Response<T>, Status>>,
{
    let send = |attempt: Attempt| {
        let address = Arc::clone(&attempt.address);
        let answer = send(attempt);
        async move {
            let answer = answer.await.map(Response::into_inner);
            answer.map_err(|status| Failure::of(&status, &address.to_string()))
        }
    };
    repeat(client, kind, timeout, send).await
}

/// Like [`call`], for any way of sending the request.
pub(crate) async fn repeat<T, F, Fut>(
    client: &Client,
    kind: Kind,
    timeout: Duration,
    send: F,
) -> Result<Answered<T>, Error>
where
    F: Fn(Attempt) -> Fut,
    Fut: Future<Output = Result<T, Failure>>,
{
    let started = Instant::now();
    let deadline = started + timeout;
    let routers = client.routers();
    let mut history = client.history(kind);
    loop {
        let (position, router) = routers.current();
        let failure = match attempt(router, deadline, &send).await {
            Ok(answer) => {
                return Ok(Answered {
                    answer,
                    earlier_may_be_applied: history.maybe_applied(),
                });
            }
            Err(failure) => failure,
        };
        let Next::Again { wait, elsewhere } = history.failed(failure) else {
            break;
        };
        if elsewhere {
            routers.leave(position);
        }
        if Instant::now() + wait >= deadline {
            break;
        }
        tokio::time::sleep(wait).await;
    }
    Err(history.into_error(&routers.addresses(), started.elapsed()))
}

/// Sends a request to the first router that takes a connection, and never again.
pub(crate) async fn once<T, F, Fut>(
    routers: &Routers,
    kind: Kind,
    timeout: Duration,
    send: F,
) -> Result<T, Error>
where
    F: Fn(Attempt) -> Fut,
    Fut: Future<Output = Result<T, Failure>>,
{
    let started = Instant::now();
    let mut history = History::new(kind, routers.len());
    for _ in 0..routers.len() {
        let (position, router) = routers.current();
        let failure = match attempt(router, started + timeout, &send).await {
            Ok(answer) => return Ok(answer),
            Err(failure) => failure,
        };
        let is_sent = !matches!(failure, Failure::NotConnected(_));
        let is_answered = matches!(failure, Failure::Service(_));
        let next = history.failed(failure);
        if !is_answered
            || matches!(
                next,
                Next::Again {
                    elsewhere: true,
                    ..
                }
            )
        {
            routers.leave(position);
        }
        if is_sent || started.elapsed() >= timeout {
            break;
        }
    }
    Err(history.into_error(&routers.addresses(), started.elapsed()))
}

async fn attempt<T, F, Fut>(router: &Router, deadline: Instant, send: &F) -> Result<T, Failure>
where
    F: Fn(Attempt) -> Fut,
    Fut: Future<Output = Result<T, Failure>>,
{
    let address = &router.address;
    let connection = match timeout_at(deadline, router.connection()).await {
        Ok(Ok(connection)) => connection,
        Ok(Err(cause)) => return Err(Failure::NotConnected(cause)),
        Err(_) => {
            let cause = OpenError::new("no connection within the deadline");
            return Err(Failure::NotConnected(cause));
        }
    };
    let now = Instant::now();
    let remaining = deadline.saturating_duration_since(now);
    if remaining.is_zero() {
        let cause = format!("{address}: the deadline passed before the request was sent");
        return Err(Failure::NotBegun(cause));
    }
    let answer = send(Attempt {
        connection,
        address: Arc::clone(address),
        until: now + server_timeout(remaining),
    });
    match timeout_at(deadline, answer).await {
        Ok(answer) => answer,
        Err(_) => Err(Failure::Lost(format!(
            "{address}: no answer within the deadline"
        ))),
    }
}

/// The router's deadline. It is slightly earlier than the client's own, so that the router's more
/// precise error arrives in time.
fn server_timeout(remaining: Duration) -> Duration {
    remaining.saturating_sub((remaining / 10).min(Duration::from_millis(100)))
}
