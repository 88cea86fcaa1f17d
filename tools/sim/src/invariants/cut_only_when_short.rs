//! No stream loses records for lack of space before the change logs of some node have filled theirs.
//!
//! The scenario must not let a full disk shorten its streams.

use super::{Disks, Invariant};
use crate::disks::change_logs;

pub struct CutOnlyWhenShort {
    /// The space for the change logs of a node, in bytes.
    space: u64,
    /// The most that a node has used of it.
    most_used: u64,
}

impl CutOnlyWhenShort {
    pub fn new(space: u64) -> Self {
        Self {
            space,
            most_used: 0,
        }
    }
}

impl Invariant for CutOnlyWhenShort {
    fn name(&self) -> &'static str {
        "cut-only-when-short"
    }

    fn all_disks(&mut self, nodes: &[Disks<'_>]) -> Result<(), String> {
        let mut cut = None;
        for disks in nodes {
            let mut used = 0;
            for (shard, progress, is_retired) in change_logs(disks.store) {
                // A child continues the log of a retired shard.
                used += if is_retired { 0 } else { progress.bytes };
                cut = cut.or((progress.cut_millis > 0).then_some(shard));
            }
            self.most_used = self.most_used.max(used);
        }
        let (space, used) = (self.space, self.most_used);
        // The margin is for the writes between two looks.
        match cut.filter(|_| used < space - space / 10) {
            Some(shard) => Err(format!(
                "the change log of shard {shard} was cut, and no node has used more than {used} of \
                 {space} bytes"
            )),
            None => Ok(()),
        }
    }
}
