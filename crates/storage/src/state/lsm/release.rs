//! Frees memtables that were written, and the files of tables that were replaced or removed.
//!
//! fjall keeps old versions of its tree, which own these, until the next memtable ends. With few
//! writes, as on a full disk, that may take days.

use fjall::{AbstractTree as _, Database, Keyspace};

/// fjall looks for the oldest open view whenever this many views were closed.
const VIEWS_FOR_A_LOOK: usize = 10_000;

/// Drops the old versions of the tree that no view needs.
pub(super) fn old_versions(database: &Database, keyspace: &Keyspace) -> lsm_tree::Result<()> {
    let versions = || keyspace.tree.get_version_history_lock();
    if versions().free_list_len() == 0 {
        return Ok(());
    }
    // A version replaces the older ones only when a later sequence number is visible.
    let views = &database.supervisor.snapshot_tracker;
    views.publish(database.supervisor.seqno.next());
    for _ in 0..VIEWS_FOR_A_LOOK {
        drop(database.snapshot());
    }
    versions().maintenance(keyspace.path(), views.get_seqno_safe_to_gc())
}
