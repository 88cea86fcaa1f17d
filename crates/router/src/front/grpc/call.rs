//! What all calls share: they determine the caller and the deadline, and convert errors.

use std::time::Duration;

use api::{Error, Reason, deadline};
use model::limits::MAX_MESSAGE_BYTES;
use tokio::time::Instant;
use tonic::{Code, Request, Response, Status};

use super::{Services, counting, sender};
use crate::core::access::audit::Outcome;
use crate::core::database::call::{Call, Caller};
use crate::core::responses::Failed;
use crate::core::visit::{Operation, Visit};

/// An operation whose sender is known.
pub(super) struct Accepted {
    pub(super) visit: Visit,
    deadline: Instant,
    /// Set by an operation whose error does not tell the metrics enough.
    pub(super) failed: Option<Failed>,
}

impl Accepted {
    pub(super) fn new(visit: Visit, deadline: Instant) -> Self {
        Self {
            visit,
            deadline,
            failed: None,
        }
    }

    /// How the metrics count this error of the operation.
    pub(super) fn failed_with(&self, error: &Error) -> Failed {
        let known = self.failed.clone();
        known.unwrap_or_else(|| self.visit.with_failed_steps(Failed::from(error)))
    }

    /// The client repeats failed operations itself, so the call does not wait for a leader.
    pub(super) fn call(&self) -> Call<'_> {
        Call {
            caller: Caller::Client(&self.visit),
            deadline: self.deadline,
            waits_for_leader: false,
            is_free: false,
            is_admitted: false,
        }
    }

    pub(super) fn respond<T>(&self, result: Result<T, Error>) -> Result<Response<T>, Status> {
        self.visit.end(match &result {
            Ok(_) => Outcome::Ok,
            Err(error) if error.reason.certainly_not_applied() => Outcome::Failed,
            Err(_) => Outcome::Unknown,
        });
        result.map(Response::new).map_err(|error| {
            let failed = self.failed_with(&error);
            counting::status(error, failed)
        })
    }
}

impl Services {
    /// Accepts a data operation.
    pub(super) fn data<R>(&self, request: Request<R>) -> Result<(R, Accepted), Status> {
        let time = deadline::of_data(request.metadata())?;
        self.accept(request, time)
    }

    /// Accepts an administrative operation.
    pub(super) fn admin<R>(&self, request: Request<R>) -> Result<(R, Accepted), Status> {
        let time = deadline::of_admin(request.metadata())?;
        self.accept(request, time)
    }

    fn accept<R>(&self, request: Request<R>, time: Duration) -> Result<(R, Accepted), Status> {
        let sender = sender::of(&request)?;
        let visit = sender.visit(&self.database, Operation::Call(sender.route.clone()))?;
        let deadline = Instant::now() + time;
        Ok((request.into_inner(), Accepted::new(visit, deadline)))
    }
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
