//! The *list*: the file that names the store's tables. A rename replaces it.
//!
//! It has two equal halves, so that it survives a flipped bit. Each is a format byte, a [`List`] in
//! `postcard`, and the `xxh3_128` of both.

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use super::Shared;
use super::check::Checks;
use super::drops::{Drops, Keys};
use super::error::{Stop, invalid};
use super::format::{Listed, SeqNo, Table};
use super::version::{Hole, Tree, Version};
use crate::disk::{Disk as _, RealDisk};
use crate::state::StoreError;

pub(super) const NAME: &str = "list";
const DRAFT: &str = "list.new";
const FORMAT: u8 = 1;

/// The fields are those of a [`Tree`], with the drops and the checks.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct List {
    pub(super) runs: Vec<Vec<Listed>>,
    pub(super) levels: usize,
    pub(super) holes: Vec<(Listed, Keys)>,
    pub(super) flushed: Option<SeqNo>,
    pub(super) journal: u64,
    /// No table has had this id, or a higher one.
    pub(super) next_id: u64,
    pub(super) drops: Drops,
    pub(super) checks: Checks,
    /// Whether the file had only one intact half.
    #[serde(skip)]
    pub(super) is_damaged: bool,
}

impl List {
    pub(super) fn decode(file: &[u8]) -> io::Result<Self> {
        let (first, second) = file.split_at(file.len() / 2);
        let mut halves = [first, second]
            .into_iter()
            .filter_map(<[u8]>::split_last_chunk);
        match halves.find(|(content, checksum)| xxh3_128(content).to_le_bytes() == **checksum) {
            Some(([FORMAT, content @ ..], _)) => Ok(Self {
                is_damaged: first != second,
                ..postcard::from_bytes(content).map_err(invalid)?
            }),
            Some(_) => Err(invalid("it has an unknown format")),
            None => Err(invalid("it has a wrong checksum")),
        }
    }

    /// Writes and syncs the file under another name, which nothing reads.
    pub(super) fn draft(&self, dir: &Path) -> io::Result<()> {
        let mut half = postcard::to_extend(self, vec![FORMAT]).map_err(io::Error::other)?;
        half.extend(xxh3_128(&half).to_le_bytes());
        let mut file = File::create(dir.join(DRAFT))?;
        file.write_all(&half.repeat(2))?;
        if mutant!(ListUnsynced) {
            return Ok(());
        }
        file.sync_all()
    }

    /// Makes the draft the list. After an error, a start may find either of them.
    pub(super) fn adopt(dir: &Path) -> io::Result<()> {
        std::fs::rename(dir.join(DRAFT), dir.join(NAME))?;
        if mutant!(ListNameUnsynced) {
            return Ok(());
        }
        RealDisk.sync_dir(dir)
    }
}

/// What the lock for changes guards.
#[derive(Default)]
pub(super) struct Listing {
    /// The journal is synced up to this drop.
    synced_drop: SeqNo,
}

impl Shared {
    /// Changes the latest tree. `new` are the tables that the change adds, which must be durable.
    ///
    /// Readers and writers go on meanwhile. They see the change once the list is durable, and only
    /// then do replaced tables go.
    pub(super) fn commit(
        &self,
        new: &[Arc<Table>],
        change: impl FnOnce(&mut Tree),
    ) -> Result<(), Stop> {
        let mut listing = self.listing.lock();
        self.failure.check().map_err(Stop::Failed)?;
        let old = self.views.version();
        let mut tree = Tree::clone(&old.tree);
        change(&mut tree);
        let next = old.with_tree(tree);
        // Otherwise a crash could keep a drop, and lose the batches before it.
        if listing.synced_drop < next.drops.last && !mutant!(DropListedUnsynced) {
            self.sync().map_err(Stop::Failed)?;
            listing.synced_drop = next.drops.last;
        }
        let failed = |e| StoreError::io(format!("writing {}", self.dir.join(NAME).display()), e);
        if let Err(error) = self.list_of(&next).draft(&self.dir) {
            for table in new {
                table.remove_on_drop();
            }
            return Err(Stop::of_write(failed(error)));
        }
        List::adopt(&self.dir).map_err(|e| Stop::Failed(self.fail(failed(e))))?;
        self.views.change(None, |latest| {
            latest.tree = Arc::clone(&next.tree);
            if next.tree.journal != old.tree.journal {
                latest.sealed = None;
            }
            // After a further drop, the next change ends these ones.
            if latest.drops.last == next.drops.last {
                latest.drops = Arc::clone(&next.drops);
            }
        });
        self.note_repairs(&next);
        let mut seen: HashSet<u64> = next.tree.needed_tables().map(|it| it.listed.id).collect();
        let replaced = old
            .tree
            .needed_tables()
            .filter(|it| seen.insert(it.listed.id));
        let replaced: Vec<_> = replaced.cloned().collect();
        self.retired.lock().tables.extend(replaced);
        self.follow(&next.tree);
        Ok(())
    }

    fn list_of(&self, version: &Version) -> List {
        let Version { tree, drops, .. } = version;
        let runs = tree.runs.iter();
        List {
            runs: runs
                .map(|run| run.iter().map(|it| it.listed).collect())
                .collect(),
            levels: tree.levels,
            holes: tree
                .holes
                .iter()
                .map(|it| (it.table.listed, it.keys.clone()))
                .collect(),
            flushed: tree.flushed,
            journal: tree.journal,
            next_id: self.next_id.load(std::sync::atomic::Ordering::Relaxed),
            drops: Drops::clone(drops),
            checks: self.checks_in(version),
            is_damaged: false,
        }
    }
}

impl Version {
    /// With another tree. Cuts the drops out of its holes, and leaves out empty runs and ended drops.
    ///
    /// Running work needs no ended drop. A flush has only newer entries, and the tables that a merge
    /// reads stay in the tree until its end.
    fn with_tree(&self, mut tree: Tree) -> Self {
        tree.levels -= tree.runs[..tree.levels]
            .iter()
            .filter(|it| it.is_empty())
            .count();
        tree.runs.retain(|it| !it.is_empty());
        for Hole { table, keys } in std::mem::take(&mut tree.holes) {
            for keys in self.visible(&table, &keys) {
                let table = Arc::clone(&table);
                tree.holes.push(Hole { table, keys });
            }
        }
        let mut drops = Drops::clone(&self.drops);
        drops.open.retain(|(keys, seqno)| {
            tree.flushed < Some(*seqno)
                || tree.tables_in(keys).any(|it| it.listed.applied < *seqno)
                    && !mutant!(DropEndsEarly)
        });
        Self {
            tree: Arc::new(tree),
            drops: Arc::new(drops),
            ..self.clone()
        }
    }
}
