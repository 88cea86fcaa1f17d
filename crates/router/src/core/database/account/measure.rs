//! Reports each operation of a client to the router's [activity](crate::core::activity).

use std::time::Duration;

use api::Reason;
use meter::Load;
use model::{Key, KeyHash, Scan, Write};
use tokio::time::Instant;

use super::{Bill, Line, Subject};
use crate::core::access::limits::write_units;
use crate::core::activity::slow::Step;
use crate::core::activity::{Counter, Part, Target};

impl<T> Drop for Bill<'_, T> {
    /// An operation without a success counts as an error.
    fn drop(&mut self) {
        let Some(visit) = self.call.caller.visit() else {
            return;
        };
        let ends = self.lines.iter().map(|it| it.ended);
        let last = ends.reduce(|a, b| Some(a?.max(b?))).flatten();
        let now = last.unwrap_or_else(Instant::now);
        let activity = &self.database.activity;
        let mut counter = activity.counter(visit.key_id(), visit.tenant(), now);
        for line in &self.lines {
            let ended = line.ended.unwrap_or(now);
            count(&mut counter, line, ended - self.begun);
            if line.bytes.is_none() {
                visit.note_failed_step(line.subject.tables());
            }
            if let Some(trace) = &visit.trace {
                let table = || counter.shared_name(line.subject.table());
                let step = Step {
                    begun: self.begun,
                    ended,
                    is_ok: line.bytes.is_some(),
                    index: line.subject.index(),
                    items: line.items,
                };
                trace.step(table, step);
            }
        }
    }
}

fn count<T>(counter: &mut Counter<'_>, line: &Line<'_, T>, took: Duration) {
    let Line { subject, units, .. } = *line;
    let table = subject.table();
    let read = line.bytes;
    let items = line.items.unwrap_or_default();
    let one = |kind: fn(usize) -> Load, bytes| load_of(kind, bytes, line.reason, took);
    let written = |write: &Write| one(Load::write, read.map(|_| write.sent_bytes()));
    let part = match subject {
        Subject::Get(_, key, _) => Part::PartitionKey(&key.partition),
        Subject::Page(_, _, scan, _) => start(scan),
        Subject::Search(_, _, search) => {
            // A search of all shards counts for a random one, so each gets its part of the load.
            let any = || Part::Hash(KeyHash(rand::random()));
            let partition = search.partition.as_deref();
            partition.map_or_else(any, Part::PartitionKey)
        }
        Subject::Changes(_, shard, _) => Part::Shard(shard),
        Subject::Write(_, write) => {
            return counter.count(item(table, &write.key), written(write), units, items);
        }
        Subject::TransactGet(keys) => {
            for (table, key) in keys {
                let load = one(Load::read, read.map(|bytes| bytes / keys.len()));
                let share = units / keys.len() as f64;
                counter.count(item(table.name(), key), load, share, items);
            }
            return;
        }
        Subject::TransactWrite(writes, _) => {
            let sent: f64 = writes.iter().map(|it| write_units(&it.1)).sum();
            for (table, write) in writes {
                let share = units * write_units(write) / sent;
                counter.count(item(table.name(), &write.key), written(write), share, items);
            }
            return;
        }
    };
    let target = Target {
        table,
        entries: subject.index().map(|it| it.entries),
        part,
    };
    counter.count(target, one(Load::read, read), units, items);
}

fn item<'a>(table: &'a str, key: &'a Key) -> Target<'a> {
    Target {
        table,
        entries: None,
        part: Part::PartitionKey(&key.partition),
    }
}

fn start(scan: &Scan) -> Part<'_> {
    match (&scan.partition, &scan.after) {
        (Some(partition), _) => Part::PartitionKey(&partition.key),
        (None, Some(after)) => Part::Hash(after.hash()),
        (None, None) => Part::Hash(KeyHash(scan.hashes.first)),
    }
}

/// One request. `bytes` is `None` unless it has succeeded, and `reason` is that of its error.
fn load_of(
    kind: fn(usize) -> Load,
    bytes: Option<usize>,
    reason: Option<Reason>,
    took: Duration,
) -> Load {
    Load {
        errors: bytes.is_none().into(),
        failures: reason.is_some_and(|it| !it.is_refusal()).into(),
        micros: took.as_micros() as u64,
        ..kind(bytes.unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_error_that_the_client_has_not_caused_is_a_failure() {
        for (bytes, reason, errors, failures) in [
            (Some(10), None, 0, 0),
            // The client has left.
            (None, None, 1, 0),
            (None, Some(Reason::InvalidRequest), 1, 0),
            (None, Some(Reason::ConditionFailed), 1, 0),
            (None, Some(Reason::Overloaded), 1, 1),
            (None, Some(Reason::NoQuorum), 1, 1),
        ] {
            let load = load_of(Load::write, bytes, reason, Duration::ZERO);
            assert_eq!(load.errors, errors, "{reason:?}");
            assert_eq!(load.failures, failures, "{reason:?}");
        }
    }
}
