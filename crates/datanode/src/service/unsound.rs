//! Keeps writes away from items that this replica can't read.
//!
//! A replica stops if it must apply an entry to an unreadable item, and an only copy then serves
//! nothing. So a [damaged or suspect](crate::damage) replica reads a write's items before it accepts
//! the write. If that fails, the router asks the other replicas.

use api::Error;
use model::{Command, Operation};

use crate::operation::Request;
use crate::replica_readers::{self, ReplicaReaders};
use crate::runtime::Workers;
use crate::worker::Input;

/// Gives a request to its worker, unless it writes an unreadable item. Reads from disk.
pub(super) fn submit_if_readable(readers: &ReplicaReaders, workers: &Workers, request: Request) {
    match first_error(readers, &request) {
        Some(error) => request.reply.fail(None, error),
        None => workers.send(request.shard, Input::Requests(vec![request])),
    }
}

fn first_error(readers: &ReplicaReaders, request: &Request) -> Option<Error> {
    let Operation::Command(command) = &request.operation else {
        return None;
    };
    let writes = match &**command {
        Command::Write { write, .. } => std::slice::from_ref(write),
        Command::TransactWrite { writes, .. } | Command::Prepare { writes, .. } => writes,
        _ => return None,
    };
    let reader = readers.get(request.shard)?;
    let mut errors = writes
        .iter()
        .filter_map(|it| replica_readers::get(&reader, &it.key).err());
    errors.find(Error::is_unreadable)
}
