//! What an exception means for its request, over HTTP and through a router's gRPC port.

use sync::Fault;

pub(super) fn of_exception(operation: &str, exception: &str, message: &str) -> Fault {
    let is_throttled = match exception {
        "ThrottlingException"
        | "ProvisionedThroughputExceededException"
        | "RequestLimitExceeded" => true,
        // Streams and tags are throttled under this name. For a table it can mean too few nodes.
        "LimitExceededException" => !matches!(operation, "CreateTable" | "UpdateTable"),
        "ReplicatedWriteConflictException" | "RequestTimeoutException" => {
            return Fault::Unknown(format!("{exception}: {message}"));
        }
        _ => false,
    };
    if is_throttled {
        return Fault::Throttled(format!("{exception}: {message}"));
    }
    Fault::Refused {
        exception: exception.to_owned(),
        message: message.to_owned(),
    }
}
