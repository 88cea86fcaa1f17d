//! Support for tests: a cluster in one process, with a coordination store, data nodes and routers.

pub mod cluster;
pub mod flaky;
pub mod refusing;
pub mod relay;

use std::time::Duration;

use api::{Error, Reason};
use tokio::time::Instant;
use tonic::Status;

/// Waits until a condition is true. Some follow several pauses of the controller, of seconds each.
pub async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(40);
    while !holds().await {
        assert!(Instant::now() < deadline, "never happened: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// The longest deadline that a router allows for data.
pub const LONGEST: Duration = Duration::from_millis(model::limits::MAX_DATA_DEADLINE_MILLIS);

/// Asserts that none of these calls waits for its deadline, which must be [`LONGEST`].
pub async fn promptly<T>(calls: impl Future<Output = T>) -> T {
    let ended = tokio::time::timeout(LONGEST / 2, Box::pin(calls)).await;
    ended.expect("a call waits for its deadline")
}

/// Makes a call again if tonic has ended it. On a busy machine its timer can be faster than the
/// router's answer.
pub async fn answered<T>(call: impl AsyncFn() -> Result<T, Status>) -> Result<T, Status> {
    for _ in 0..10 {
        match call().await {
            Err(status) if status.message() == "Timeout expired" => {}
            answer => return answer,
        }
    }
    panic!("the router never answers before the deadline");
}

/// Extracts our own error from a status.
pub fn error(status: &Status) -> Error {
    Error::try_from(status).unwrap_or_else(|foreign| panic!("not one of ours: {foreign}"))
}

pub fn reason<T: std::fmt::Debug>(result: Result<T, Status>) -> Reason {
    error(&result.unwrap_err()).reason
}

/// Milliseconds since the Unix epoch.
pub fn now_millis() -> u64 {
    environment::Clock::now(&environment::SystemClock::default()).wall_millis
}

pub fn within<T>(time: Duration, message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.set_timeout(time);
    request
}
