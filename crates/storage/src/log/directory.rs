//! Directories: which groups have records in a batch, and where.
//!
//! A damaged batch does not say whose records it held, and a lost vote leaves no gap in a group's
//! entries. So the log writes a directory of each batch into a later one. The two are at least a
//! page apart, so that one bad sector can't hit both. The last batches have no directory yet.

use std::collections::VecDeque;

use model::ShardId;

use super::batch::{Builder, PAGE};
use super::record::{self, BatchId, Body, View};

/// More batches than this only wait for their directories in a log of format 1, which has none.
const MAX_WAITING: usize = 32;

/// The offset and the group of each record of a batch, except for the directories in it.
pub(super) type Listed = Vec<(u64, ShardId)>;

/// The batches whose directories are not written yet, oldest first.
#[derive(Default)]
pub(super) struct Unlisted(VecDeque<Waiting>);

struct Waiting {
    batch: BatchId,
    /// The offset after the batch's last record.
    end: u64,
    records: Listed,
}

impl Unlisted {
    /// Notes a record that was written or replayed.
    pub(super) fn note(&mut self, batch: BatchId, offset: u64, view: &View<'_>) {
        let begun = self.0.pop_back_if(|last| last.batch == batch);
        let mut records = begun.map_or_default(|begun| begun.records);
        match view.body {
            Body::Directory(listed, _) => self.remove(listed),
            _ => records.push((offset, view.group)),
        }
        if self.0.len() == MAX_WAITING {
            self.0.pop_front();
        }
        let end = offset + view.len as u64;
        self.0.push_back(Waiting {
            batch,
            end,
            records,
        });
    }

    /// Notes that a batch has a directory.
    pub(super) fn remove(&mut self, batch: BatchId) {
        self.0.retain(|waiting| waiting.batch != batch);
    }

    /// Adds directories to a batch that will begin at this position or later.
    pub(super) fn add_to(&self, builder: &mut Builder, segment: u64, offset: u64) {
        let is_far =
            |waiting: &&Waiting| waiting.batch.segment < segment || waiting.end + PAGE <= offset;
        for waiting in self.0.iter().take_while(is_far) {
            builder.push_with(|buffer| {
                record::encode_directory(buffer, waiting.batch, &waiting.records);
            });
        }
    }
}
