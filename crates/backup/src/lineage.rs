//! Notices change files of two clusters in one archive.
//!
//! A cluster leaves an archive in which it finds a file of its copy. But both may write at the same
//! moment. Within one cluster, a shard that takes part in two rounds orders them. So if neither of
//! two such rounds follows the other, the archive has *forked*.

use model::Timestamp;

use crate::{Error, FileName, Folder, Header, Origin};

/// Checks change files in the order of their numbers.
#[derive(Default)]
pub(crate) struct Lineage {
    /// The files that no other one follows, each with the time that was resolved without it.
    heads: Vec<(Origin, Option<Timestamp>)>,
    resolved: Option<Timestamp>,
}

impl Lineage {
    pub(crate) fn check(
        &mut self,
        folder: &Folder,
        name: &FileName,
        header: &Header,
    ) -> Result<(), Error> {
        let before = self.resolved;
        self.resolved = before.max(header.resolved);
        let Some(next) = &header.origin else {
            return Ok(());
        };
        self.heads
            .retain(|(head, _)| !next.follows.contains(head.round));
        let rival = self.heads.iter().find(|(head, _)| {
            (head.has_all_shards || next.has_all_shards) && !head.follows.contains(next.round)
        });
        if let Some((_, common)) = rival.filter(|_| !mutant!(ForkRestored)) {
            return Err(folder.forks_at(name, *common));
        }
        self.heads.push((next.clone(), before));
        Ok(())
    }
}
