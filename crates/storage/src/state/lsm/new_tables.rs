//! Syncs tables in small parts while they are written.
//!
//! The tree syncs a table once, at its end. The disk would then be busy with all of it, and every
//! sync of the log would wait for that.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::PathBuf;

/// A table is synced when it has grown by this many bytes.
const PART_BYTES: u64 = 512 << 10;
/// Only the newest tables can be unfinished.
const MOST_TABLES: u64 = 8;

pub(super) struct NewTables {
    dir: PathBuf,
    next_id: u64,
    /// The synced length by table id.
    synced: BTreeMap<u64, u64>,
}

impl NewTables {
    /// `next_id` is the id that the next table will get.
    pub(super) fn new(dir: PathBuf, next_id: u64) -> Self {
        let synced = BTreeMap::new();
        Self {
            dir,
            next_id,
            synced,
        }
    }

    /// Syncs the tables that have grown, and returns their number.
    pub(super) fn sync(&mut self, next_id: u64) -> io::Result<usize> {
        let oldest = next_id.saturating_sub(MOST_TABLES);
        self.synced.retain(|id, _| *id >= oldest);
        self.synced
            .extend((self.next_id.max(oldest)..next_id).map(|id| (id, 0)));
        self.next_id = next_id;
        let mut count = 0;
        for (id, synced) in &mut self.synced {
            let path = self.dir.join(id.to_string());
            // The file may not exist yet, or be merged already.
            let length = path.metadata().map_or(0, |it| it.len());
            if length >= *synced + PART_BYTES
                && let Ok(file) = File::open(path)
            {
                file.sync_data()?;
                (*synced, count) = (length, count + 1);
            }
        }
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_table_is_synced_whenever_it_has_grown_by_a_part() {
        let dir = tempfile::tempdir().unwrap();
        let grow = |id, bytes| {
            File::create(dir.path().join(id))
                .unwrap()
                .set_len(bytes)
                .unwrap();
        };
        let mut tables = NewTables::new(dir.path().to_owned(), 5);
        grow("4", PART_BYTES);
        assert_eq!(tables.sync(7).unwrap(), 0);
        for (bytes, syncs) in [
            (PART_BYTES, 1),
            (2 * PART_BYTES - 1, 0),
            (2 * PART_BYTES, 1),
        ] {
            grow("6", bytes);
            assert_eq!(tables.sync(7).unwrap(), syncs);
        }
    }
}
