//! What all calls share: they determine the caller and the deadline, and convert errors.

use std::time::Duration;

use api::{Error, Reason, deadline};
use model::limits::MAX_MESSAGE_BYTES;
use tokio::time::Instant;
use tonic::{Code, Request, Response, Status};

use crate::database::call::Call;

/// A call through gRPC. It has no access keys, so every client may do everything.
pub(super) fn until(deadline: Instant) -> Call<'static> {
    Call::trusted(deadline)
}

/// Executes a data operation.
pub(crate) async fn data<R, T, F>(
    request: Request<R>,
    handler: impl FnOnce(R, Call<'static>) -> F,
) -> Result<Response<T>, Status>
where
    F: Future<Output = Result<T, Error>>,
{
    let time = deadline::of_data(request.metadata())?;
    serve(request, time, handler).await
}

/// Executes an administrative operation.
pub(crate) async fn admin<R, T, F>(
    request: Request<R>,
    handler: impl FnOnce(R, Call<'static>) -> F,
) -> Result<Response<T>, Status>
where
    F: Future<Output = Result<T, Error>>,
{
    let time = deadline::of_admin(request.metadata())?;
    serve(request, time, handler).await
}

async fn serve<R, T, F>(
    request: Request<R>,
    time: Duration,
    handler: impl FnOnce(R, Call<'static>) -> F,
) -> Result<Response<T>, Status>
where
    F: Future<Output = Result<T, Error>>,
{
    let deadline = Instant::now() + time;
    let answer = handler(request.into_inner(), until(deadline)).await?;
    Ok(Response::new(answer))
}

/// The error when the router's memory for requests and responses is used up.
pub(crate) fn no_memory() -> Error {
    Error::new(
        Reason::Overloaded,
        "the router has no free memory for this request: send fewer or smaller requests at a \
         time, or try again later",
    )
    .retry_after(Duration::from_millis(100))
}

/// Replaces the transport's status for an oversized message at the end of a stream with our own
/// error.
pub(crate) fn named(status: Status) -> Status {
    if status.code() == Code::OutOfRange {
        oversize()
    } else {
        status
    }
}

pub(crate) fn oversize() -> Status {
    let message = format!("a message has at most {MAX_MESSAGE_BYTES} bytes");
    Error::invalid("message", message).into()
}
