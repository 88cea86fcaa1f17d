//! Translates the failure of a read from a replica into the error that the router gets.

use api::{Error, Reason};
use shard::ReadError;
use storage::Fault;

use crate::worker::not_hosted;

pub(crate) fn unreadable(error: &ReadError) -> Error {
    match error {
        ReadError::NotThere(_) => not_hosted(),
        ReadError::NoVector => Error::invalid("vector", error),
        ReadError::NoIndex | ReadError::Replaced => {
            Error::new(Reason::NoLeader, format!("{error}: retry"))
        }
        ReadError::NoAncestor(_) => Error::invalid("shard", error),
        ReadError::TooLarge => Error::invalid("keys", format!("{error}: ask for fewer keys")),
        ReadError::Filter(error) => Error::invalid("filter", error),
        ReadError::Store(error) => {
            let message = format!("the replica's data can't be read: {error}");
            match error.fault() {
                Fault::Damage => Error::new(Reason::Corruption, message).unreadable(),
                Fault::Refused => Error::new(Reason::NoLeader, message).unreadable(),
                Fault::Shortage => Error::new(Reason::NoLeader, message),
            }
        }
    }
}
