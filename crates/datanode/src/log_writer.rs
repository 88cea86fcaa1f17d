//! The log writer of a node. It writes the records of all workers through one buffer, with one
//! sync.
//!
//! A write is durable only after a sync, and a sync is slow even for a few bytes. So the writer uses
//! *group commit*, across all shards of the node. While it syncs, further batches gather in its
//! queue and share the next sync.
//!
//! For example, suppose that a sync takes 2 ms. With one sync for each write, the node could store
//! 500 writes a second. If 20 small writes share each sync, it stores 10,000 a second. Each of them
//! waits about 2 to 4 ms: for the rest of the running sync, and then for its own.
//!
//! After the first failure the writer writes nothing more. The state of the disk after a failed sync
//! is unknown, so the node must not confirm anything based on it.

use std::collections::BTreeMap;

use storage::log::{Log, LogError, Reclaim, Record};

use crate::worker::LogWrite;

/// See the [module](self).
pub struct LogWriter {
    log: Log,
}

/// Work on the files of the log, such as [`Log::reclaim`] or [`Log::erase`].
pub type LogStep = fn(&mut Log) -> Result<Reclaim, LogError>;

/// Records for the log.
#[derive(Debug)]
pub enum LogJob {
    /// A worker's batch.
    Worker { worker: usize, write: LogWrite },
    /// The node's own records about created and destroyed replicas. They are not ordered relative
    /// to a worker's batches.
    Own(Vec<Record>),
}

impl LogJob {
    /// The approximate size in the log, in bytes.
    pub fn bytes(&self) -> usize {
        let records = match self {
            Self::Worker { write, .. } => &write.records,
            Self::Own(records) => records,
        };
        records.iter().map(Record::bytes).sum()
    }
}

impl LogWriter {
    pub fn new(log: Log) -> Self {
        Self { log }
    }

    /// Writes jobs in the order of their arrival and syncs once. Returns the highest durable ticket
    /// of each worker among them.
    ///
    /// The order also matters between the node's own records and a worker's. The last entries of a
    /// destroyed replica may still be queued here when the record arrives that removes its group.
    pub fn run(&mut self, jobs: Vec<LogJob>) -> Result<BTreeMap<usize, u64>, LogError> {
        let mut tickets = BTreeMap::new();
        let mut records = Vec::new();
        for job in jobs {
            match job {
                LogJob::Worker { worker, write } => {
                    tickets.insert(worker, write.ticket);
                    records.extend(write.records);
                }
                LogJob::Own(own) => records.extend(own),
            }
        }
        self.log.write(&records)?;
        if !mutant!(LogReportedBeforeSync) {
            self.log.sync()?;
        }
        Ok(tickets)
    }

    /// Takes a step that changes no group.
    pub fn step(&mut self, step: LogStep) -> Result<Reclaim, LogError> {
        step(&mut self.log)
    }

    /// See [`Log::written_bytes`].
    pub fn written_bytes(&self) -> u64 {
        self.log.written_bytes()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use model::{ShardId, TableId};
    use storage::disk::RealDisk;
    use storage::log::{LogEntry, LogOptions};

    use super::*;

    const GROUP: ShardId = ShardId {
        table: TableId(1),
        number: 0,
    };

    fn append(ticket: u64, index: u64) -> LogJob {
        let entry = LogEntry {
            index,
            term: 1,
            kind: 0,
            payload: Bytes::from_static(b"x"),
        };
        let (group, entries) = (GROUP, vec![entry]);
        LogJob::Worker {
            worker: 0,
            write: LogWrite {
                ticket,
                records: vec![Record::Append { group, entries }],
            },
        }
    }

    #[test]
    fn entries_that_gather_before_their_group_is_forgotten_are_written_before_it() {
        let dir = tempfile::tempdir().unwrap();
        let open = || Log::open(Arc::new(RealDisk), dir.path(), LogOptions::default()).unwrap();
        let mut writer = LogWriter::new(open().0);
        writer.run(vec![append(1, 1)]).unwrap();
        let forget = LogJob::Own(vec![Record::Forget { group: GROUP }]);
        let tickets = writer.run(vec![append(2, 2), forget]).unwrap();
        assert_eq!(tickets, [(0, 2)].into());
        drop(writer);
        assert!(open().1.is_empty(), "nothing is left of the group");
    }

    #[test]
    fn a_small_batch_counts_as_a_whole_page() {
        let dir = tempfile::tempdir().unwrap();
        let (log, _) = Log::open(Arc::new(RealDisk), dir.path(), LogOptions::default()).unwrap();
        let mut writer = LogWriter::new(log);
        writer.run(vec![append(1, 1)]).unwrap();
        let with_zeros = writer.written_bytes();
        assert!(with_zeros > 4096);
        writer.run(vec![append(2, 2)]).unwrap();
        assert_eq!(writer.written_bytes(), with_zeros + 4096);
    }
}
