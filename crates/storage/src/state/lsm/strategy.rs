//! Switches fjall's own merges off, for as long as a store is open.
//!
//! fjall has no option for that. It reads the limits of its compaction strategy from a tree of
//! settings, once, when it opens a store. [`switch_off`] raises those limits out of reach, and
//! [`restore`] writes them back after fjall has read them. fjall never writes to that tree while
//! the store keeps its one keyspace.
//!
//! Each change is atomic. After a crash between the two, the store opens once more without merges.

use std::fs::File;
use std::path::{Path, PathBuf};

use fjall::compaction::Leveled;
use fjall::{AbstractTree as _, Keyspace};
use lsm_tree::{AnyTree, Config, Guard, SeqNo, SequenceNumberCounter};

/// The setting for the size of tables. The sizes of all levels are multiples of it.
const TABLE_BYTES: &[u8] = b"leveled_target_size";
/// The setting for the number of tables at which the first level is merged.
const FIRST_LEVEL_TABLES: &[u8] = b"leveled_l0_threshold";
/// That number in every store.
const USUAL_TABLES: u8 = 4;
/// This bit in the size of tables puts all levels out of reach, and keeps the size readable.
const OFF: u64 = 1 << 50;

/// Makes fjall open the store in `dir` without merges. Does nothing if there is no store, or if it
/// is open.
pub(super) fn switch_off(dir: &Path) -> lsm_tree::Result<()> {
    let Ok(lock) = File::open(dir.join("lock")) else {
        return Ok(());
    };
    if lock.try_lock().is_err() || !settings(dir).join("current").exists() {
        return Ok(());
    }
    let tree = open(dir)?;
    // Each change adds a table.
    tree.major_compact(u64::MAX, SeqNo::MAX)?;
    change(&tree, u8::MAX, |bytes| bytes | OFF)
}

/// Undoes [`switch_off`] on disk. The caller must have the store open.
pub(super) fn restore(dir: &Path) -> lsm_tree::Result<()> {
    change(&open(dir)?, USUAL_TABLES, |bytes| bytes & !OFF)
}

/// The strategy that fjall would have used, if its merges are switched off.
pub(super) fn switched_off(keyspace: &Keyspace) -> Option<Leveled> {
    let settings = keyspace.config.compaction_strategy.get_config();
    let (_, bytes) = settings.iter().find(|(name, _)| **name == *TABLE_BYTES)?;
    let bytes = number(bytes).filter(|bytes| bytes & OFF != 0)?;
    Some(Leveled::default().with_table_target_size(bytes & !OFF))
}

fn settings(dir: &Path) -> PathBuf {
    dir.join("keyspaces").join("0")
}

fn open(dir: &Path) -> lsm_tree::Result<AnyTree> {
    let counter = SequenceNumberCounter::default;
    Config::new(settings(dir), counter(), counter()).open()
}

fn number(bytes: &[u8]) -> Option<u64> {
    bytes.try_into().ok().map(u64::from_le_bytes)
}

fn change(tree: &AnyTree, tables: u8, table_bytes: impl Fn(u64) -> u64) -> lsm_tree::Result<()> {
    let seqno = tree.get_highest_seqno().map_or(0, |highest| highest + 1);
    let entries = tree.iter(SeqNo::MAX, None).map(Guard::into_inner);
    for (key, value) in entries.collect::<Result<Vec<_>, _>>()? {
        if key.ends_with(FIRST_LEVEL_TABLES) {
            tree.insert(key, [tables], seqno);
        } else if key.ends_with(TABLE_BYTES)
            && let Some(bytes) = number(&value)
        {
            tree.insert(key, table_bytes(bytes).to_le_bytes(), seqno);
        }
    }
    tree.flush_active_memtable(0)
}
