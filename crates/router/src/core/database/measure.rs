//! Reports each operation of a client to the router's [`Activity`].

use model::{Key, KeyHash, Scan, Search, TableId, Write};
use tokio::time::Instant;

use super::Database;
use super::call::Call;
use super::gate::{OpenTable, TableRef};
use crate::core::access::limits::{Use, sent_bytes};
use crate::core::access::visit::Visit;
use crate::core::activity::load::Load;
use crate::core::activity::{Activity, Part, Target};

/// An operation, with what it reads or writes.
#[derive(Clone, Copy)]
pub(super) enum Subject<'a> {
    Get(&'a str, &'a Key),
    Write(&'a str, &'a Write),
    Page(&'a str, &'a Scan),
    /// With the table that has the index's entries.
    IndexPage(&'a OpenTable, TableId, &'a Scan),
    Search(&'a OpenTable, TableId, &'a Search),
    Changes((&'a OpenTable, u32)),
    TransactGet(&'a [(TableRef<'a>, Key)]),
    TransactWrite(&'a [(TableRef<'a>, Write)]),
}

/// Counts an operation when it is dropped: as failed, unless it was told otherwise.
pub(super) struct Measure<'a> {
    activity: &'a Activity,
    visit: Option<&'a Visit>,
    subject: Subject<'a>,
    begun: Instant,
    /// `None` until it has succeeded.
    read_bytes: Option<usize>,
}

impl Database {
    /// Call this before the operation waits or can be throttled.
    pub(super) fn measure<'a>(&'a self, call: Call<'a>, subject: Subject<'a>) -> Measure<'a> {
        Measure {
            activity: &self.activity,
            visit: call.caller.visit(),
            subject,
            begun: Instant::now(),
            read_bytes: None,
        }
    }
}

impl Measure<'_> {
    pub(super) fn read(mut self, bytes: usize) {
        self.read_bytes = Some(bytes);
    }

    pub(super) fn wrote(mut self, is_applied: bool) {
        self.read_bytes = is_applied.then_some(0);
    }
}

impl Drop for Measure<'_> {
    fn drop(&mut self) {
        let Some(visit) = self.visit else { return };
        let (now, read) = (Instant::now(), self.read_bytes);
        let count = |target: Target<'_>, kind, bytes| {
            let load = Load::of(kind, bytes, now - self.begun);
            self.activity.count(target, visit.key_id(), load, now);
        };
        let count_write = |table: &str, write: &Write| {
            let bytes = read.map(|_| sent_bytes(write));
            count(item(table, &write.key), Use::Write, bytes);
        };
        let table = self.subject.table();
        let count_read = |entries, part| {
            let target = Target {
                table,
                entries,
                part,
            };
            count(target, Use::Read, read);
        };
        match self.subject {
            Subject::Get(_, key) => count(item(table, key), Use::Read, read),
            Subject::Write(_, write) => count_write(table, write),
            Subject::Page(_, scan) => count_read(None, start(scan)),
            Subject::IndexPage(_, entries, scan) => count_read(Some(entries), start(scan)),
            Subject::Search(_, entries, search) => {
                // A search of all shards counts for a random one, so each gets its part of the load.
                let any = || Part::Hash(KeyHash(rand::random()));
                let partition = search.partition.as_deref();
                count_read(
                    Some(entries),
                    partition.map_or_else(any, Part::PartitionKey),
                );
            }
            Subject::Changes((_, shard)) => count_read(None, Part::Shard(shard)),
            Subject::TransactGet(keys) => {
                for (table, key) in keys {
                    let share = read.map(|bytes| bytes / keys.len());
                    count(item(table.name(), key), Use::Read, share);
                }
            }
            Subject::TransactWrite(writes) => {
                for (table, write) in writes {
                    count_write(table.name(), write);
                }
            }
        }
        if let Some(trace) = &visit.trace {
            let table = self.activity.shared_name(table);
            trace.step(table, self.begun, now, read.is_some());
        }
    }
}

impl<'a> Subject<'a> {
    fn table(self) -> &'a str {
        match self {
            Self::Get(table, _) | Self::Write(table, _) | Self::Page(table, _) => table,
            Self::IndexPage(table, ..) | Self::Search(table, ..) | Self::Changes((table, _)) => {
                table.value.name.as_str()
            }
            Self::TransactGet(keys) => first_table(keys),
            Self::TransactWrite(writes) => first_table(writes),
        }
    }
}

/// A transaction queues with the requests of this table, and is logged with it.
pub(super) fn first_table<'a, T>(parts: &[(TableRef<'a>, T)]) -> &'a str {
    parts.first().map_or("", |(table, _)| table.name())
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
