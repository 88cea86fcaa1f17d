//! Keeps writes away from items that this replica can't read.
//!
//! A replica serves nothing once it must apply an entry to an unreadable item, even an only copy.
//! So a [damaged or suspect](crate::damage) replica reads a write's items before it accepts
//! the write. If that fails, the router asks the other replicas.

use api::Error;
use model::Operation;

use crate::operation::Request;
use crate::read_error::unreadable;
use crate::replica_readers::ReplicaReaders;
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
    let error = readers.get(request.shard)?.try_reads(command).err()?;
    Some(unreadable(&error)).filter(Error::is_unreadable)
}
