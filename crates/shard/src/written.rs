//! Lists the items that commands write, so that the node can measure its work.

use bytes::Bytes;
use model::{Command, IndexWrite, KeyHash, Upkeep, Write};
use raft::Index;

/// One item or one entry of an index that a command writes. The write may have been refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ItemWritten {
    /// The log entry with the command.
    pub entry: Index,
    /// The size of what the command has for it.
    pub bytes: usize,
    /// Who has asked for it.
    pub writer: Writer,
}

/// Who has asked for a write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Writer {
    /// A client, for a partition key with this hash.
    Client(KeyHash),
    /// A change of the indexed table, for this partition key of the index.
    Index(Bytes),
    /// A backfill, a restore, an import from a bucket, or TTL.
    Background,
}

/// Adds the writes of a command in this entry.
pub(super) fn list(command: &Command, entry: Index, written: &mut Vec<ItemWritten>) {
    let mut add = |bytes, writer| {
        written.push(ItemWritten {
            entry,
            bytes,
            writer,
        });
    };
    let mut add_of_client = |it: &Write| add(it.sent_bytes(), Writer::Client(it.key.hash()));
    match command {
        Command::Write { write, .. } => add_of_client(write),
        Command::TransactWrite { writes, .. } | Command::Prepare { writes, .. } => {
            writes.iter().for_each(add_of_client);
        }
        Command::Upkeep(upkeep) => list_upkeep(upkeep, add),
        _ => {}
    }
}

fn list_upkeep(upkeep: &Upkeep, mut add: impl FnMut(usize, Writer)) {
    match upkeep {
        Upkeep::Index { writes, last, .. } => {
            for write in writes {
                add(write.entry.len(), writer_of_entry(write, *last));
            }
        }
        Upkeep::Load { writes, .. } => {
            for write in writes {
                add(write.entry.len(), Writer::Background);
            }
        }
        Upkeep::Expire { keys, .. } => {
            for _ in keys {
                add(0, Writer::Background);
            }
        }
        _ => {}
    }
}

/// The entries of a backfill have the position that follows `last`.
fn writer_of_entry(write: &IndexWrite, last: u64) -> Writer {
    if write.position > last {
        Writer::Background
    } else {
        Writer::Index(write.key.partition.clone())
    }
}

#[cfg(test)]
mod tests {
    use model::Key;

    use super::*;

    #[test]
    fn a_backfill_and_ttl_are_background_work() {
        let key = Key::new("eu".into()).unwrap();
        let write = |position| IndexWrite {
            position,
            key: key.clone(),
            entry: "entry".into(),
        };
        let index = Upkeep::Index {
            source: 0,
            writes: vec![write(7), write(8)],
            last: 7,
        };
        let expire = Upkeep::Expire {
            version: 1,
            attribute: "until".to_owned(),
            before_seconds: 1,
            keys: vec![key.clone()],
        };
        let mut written = Vec::new();
        for upkeep in [index, expire] {
            list(&Command::Upkeep(upkeep.into()), Index(1), &mut written);
        }
        let writers: Vec<_> = written.into_iter().map(|it| it.writer).collect();
        let changed = Writer::Index(key.partition);
        assert_eq!(writers, [changed, Writer::Background, Writer::Background]);
    }
}
