//! Counts the responses to calls, as the outermost layer. So it also sees the errors of the other
//! layers and of the transport. A [stream](super::operate) counts its results itself.

use std::error::Error as _;
use std::sync::Arc;
use std::task::{Context, Poll};

use api::{Error, Reason};
use futures::future::BoxFuture;
use http::{Request, Response};
use tonic::body::Body;
use tonic::{Code, Status};
use tower::Service;

use super::sender::HEALTH;
use super::server::OPERATE;
use crate::core::database::Database;
use crate::core::responses::{Failed, Protocol};

/// The status for an error, which also tells the layer how to count it.
pub(super) fn status(error: Error, failed: Failed) -> Status {
    let mut status = Status::from(error);
    status.set_source(Arc::new(failed));
    status
}

/// A status without one of our reasons refuses a message or a route that makes no sense.
pub(super) fn failed_with(status: &Status) -> Failed {
    if let Some(failed) = status.source().and_then(|it| it.downcast_ref::<Failed>()) {
        return failed.clone();
    }
    Error::try_from(status).map_or_else(|_| Reason::InvalidRequest.into(), |it| Failed::from(&it))
}

/// An error has its status in the head of the response, and a success at the end.
fn failure_in(response: &Response<Body>) -> Option<Failed> {
    let sent = Status::from_header_map(response.headers())?;
    let status = response.extensions().get::<Status>().unwrap_or(&sent);
    (status.code() != Code::Ok).then(|| failed_with(status))
}

/// See the [module](self).
#[derive(Clone)]
pub(super) struct Counting<S> {
    pub(super) database: Arc<Database>,
    pub(super) inner: S,
}

impl<S> Service<Request<Body>> for Counting<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Future: Send + 'static>,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Response<Body>, S::Error>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let path = request.uri().path();
        let is_health_check = path.starts_with(HEALTH);
        let is_stream = path == OPERATE;
        let database = Arc::clone(&self.database);
        let response = self.inner.call(request);
        Box::pin(async move {
            let response = response.await?;
            let failed = failure_in(&response);
            if !is_health_check && (failed.is_some() || !is_stream) {
                database.count_response(Protocol::Grpc, failed.as_ref());
            }
            Ok(response)
        })
    }
}
