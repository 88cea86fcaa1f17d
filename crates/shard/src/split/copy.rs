//! Copies a shard's records into its children, while the shard goes on changing them.
//!
//! The children have exactly the present records before a *cursor*. A write before the cursor is
//! repeated in them, in the same batch. The cursor advances in steps:
//!
//! 1. [`StateMachine::copy_step`] fixes a state, and notes the keys that change from then on.
//! 2. [`CopyStep::read`] reads records of that state. It may wait, so another thread calls it.
//! 3. [`StateMachine::copy_records`] writes them. For a noted key it takes the present value.
//!
//! A copy is only in memory and in keys that nothing points to. So it never affects the shard.

use std::collections::BTreeSet;

use bytes::Bytes;
use model::{Cut, ShardId};
use storage::keys::{self, KeyRange};
use storage::meta::ShardMeta;
use storage::snapshot::FIRST_GENERATION;
use storage::state::{Batch, Scan, StoreError};

use super::children::Children;
use crate::ahead::read_ahead;
use crate::{Broken, StateMachine};

/// The most that a step reads in addition, to outrun the writers.
const MAX_EXTRA_BYTES: usize = 32 << 20;

pub(crate) struct SplitCopy {
    children: Children,
    /// The keys from the cursor on.
    rest: KeyRange,
    /// Those of them that have changed since the last step began.
    noted: BTreeSet<Bytes>,
    /// The bytes that were written to them.
    noted_bytes: usize,
}

/// The records that a copy still lacks.
pub struct CopyStep {
    rest: Scan,
    extra_bytes: usize,
}

/// The first of these records.
pub struct CopyRecords {
    records: Vec<(Bytes, Bytes)>,
    is_last: bool,
}

impl CopyStep {
    /// Reads about this many bytes, and twice what the last step saw written ahead of the cursor.
    /// Otherwise the cursor might never pass the end of a change log that grows.
    pub fn read(self, max_bytes: usize) -> Result<CopyRecords, StoreError> {
        let (mut records, mut bytes, mut is_last) = (Vec::new(), 0, true);
        for entry in self.rest {
            let (key, value) = entry?;
            bytes += key.len() + value.len();
            // A slice would keep its whole block in the store's memory.
            records.push((key, Bytes::copy_from_slice(&value)));
            if bytes >= max_bytes + self.extra_bytes {
                is_last = false;
                break;
            }
        }
        Ok(CopyRecords { records, is_last })
    }
}

impl StateMachine {
    /// Begins a copy into the lower and the upper child, or into one of them. It first drops all
    /// their keys. A snapshot or a new index ends the copy.
    pub fn begin_copy(&mut self, cut: Cut, children: [Option<ShardId>; 2]) -> Result<(), Broken> {
        let ranges: Vec<_> = children.into_iter().flatten().map(keys::shard).collect();
        if !mutant!(CopyKeepsOldKeys) {
            self.store.drop_ranges(&ranges)?;
        }
        self.copy = Some(Box::new(SplitCopy {
            children: Children::new(self, cut, children, FIRST_GENERATION),
            rest: keys::contents(self.shard, self.generation),
            noted: BTreeSet::new(),
            noted_bytes: 0,
        }));
        Ok(())
    }

    /// Ends the copy. The caller must remove its keys.
    pub fn end_copy(&mut self) {
        self.copy = None;
    }

    /// Whether the children have all records, for this cut.
    pub fn has_copy(&self, cut: Cut) -> bool {
        let copy = self.copy.as_ref();
        copy.is_some_and(|it| it.children.cut == cut && it.rest.is_empty())
    }

    /// Begins the next step. `None` if the copy is complete, or has ended.
    pub fn copy_step(&mut self) -> Option<CopyStep> {
        let copy = self.copy.as_mut().filter(|it| !it.rest.is_empty())?;
        copy.noted.clear();
        Some(CopyStep {
            rest: self.store.view().scan(&copy.rest),
            extra_bytes: (2 * std::mem::take(&mut copy.noted_bytes)).min(MAX_EXTRA_BYTES),
        })
    }

    /// Ends the step that was begun last.
    pub fn copy_records(&mut self, read: &CopyRecords) -> Result<(), Broken> {
        let Some(copy) = &mut self.copy else {
            return Ok(());
        };
        copy.rest.start = match read.records.last() {
            Some((key, _)) if !read.is_last => [&key[..], &[0]].concat(),
            _ => copy.rest.end.clone(),
        };
        let (noted, mut batch) = (std::mem::take(&mut copy.noted), Batch::cold());
        for (key, value) in read.records.iter().filter(|(key, _)| !noted.contains(key)) {
            copy.children.change(key, [None, Some(value)], &mut batch)?;
        }
        for key in noted.iter().take_while(|key| key[..] < copy.rest.start[..]) {
            if let Some(value) = self.store.get(key)? {
                copy.children
                    .change(key, [None, Some(&value)], &mut batch)?;
            }
        }
        if copy.rest.is_empty() {
            copy.children.check(&self.meta)?;
        }
        Ok(self.store.write(batch)?)
    }

    /// Completes the children of a retired shard, and ends the copy. Returns their metadata, or
    /// `None` if the copy is incomplete or for another cut.
    pub fn finish_copy(&mut self) -> Result<Option<Vec<(ShardId, ShardMeta)>>, Broken> {
        let retired = self.retired().filter(|it| self.has_copy(it.cut));
        let Some((copy, retired)) = self.copy.take().zip(retired) else {
            return Ok(None);
        };
        let mut batch = Batch::new();
        let children = copy.children.finish(self, retired.index, &mut batch)?;
        self.store.write(batch)?;
        Ok(Some(children))
    }

    /// Adds to a batch, before it is written, what it means for the children.
    pub(crate) fn repeat_in_copy(&mut self, batch: &mut Batch) -> Result<(), Broken> {
        self.copy
            .take_if(|it| !it.children.follow(self.configured.as_ref()));
        let Some(copy) = &mut self.copy else {
            return Ok(());
        };
        let changed = batch.iter().map(|(key, _)| key.clone());
        let copied = changed.take_while(|key| key[..] < copy.rest.start[..]);
        read_ahead(&*self.store, copied);
        for (key, new) in batch.clone() {
            if key[..] >= copy.rest.start[..] {
                copy.noted_bytes += key.len() + new.map_or(0, |it| it.len());
                copy.noted
                    .extend((!mutant!(NotedKeyOverwritten)).then_some(key));
            } else if !mutant!(WriteNotRepeated) {
                let old = self.store.get(&key)?;
                copy.children
                    .change(&key, [old.as_ref(), new.as_ref()], batch)?;
            }
        }
        Ok(())
    }
}
