//! Writes the entries of a flush or a merge to new tables, and paces that work.
//!
//! It yields the core to waiting threads. It syncs a table in small parts, and waits for each. So
//! the disk has at most one part of each thread to write before a sync of the log.

use std::fs::File;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;

use super::Shared;
use super::error::{Stop, invalid};
use super::format::{Builder, Entry, Listed, SeqNo, Style, Table};
use crate::keys;
use crate::state::StoreError;

/// The output looks at its table and at the disk whenever this many bytes have passed.
const CHECK_EVERY: u64 = 256 << 10;
/// A table is synced when it has grown by this many bytes.
const PART_BYTES: u64 = 512 << 10;
/// A table of this size ends with a shard's generation, so that a drop frees it without a rewrite.
const OWN_TABLE_BYTES: u64 = 4 << 20;

#[derive(Clone, Copy)]
pub(super) struct Settings {
    pub(super) style: Style,
    /// The last drop that the entries have passed.
    pub(super) applied: SeqNo,
    pub(super) table_bytes: u64,
    /// A merge stops when no more than this is free. A flush has `None`.
    pub(super) keep_free_bytes: Option<u64>,
}

/// If it is dropped before [`Output::finish`], it removes its files.
pub(super) struct Output<'a> {
    shared: &'a Shared,
    settings: Settings,
    finished: Vec<Arc<Table>>,
    open: Option<Open>,
    /// The id of the file that is not finished.
    unfinished: Option<u64>,
    last_key: Bytes,
}

struct Open {
    id: u64,
    builder: Builder,
    file: File,
    /// The file's length at the last look, and the plain bytes that were added since.
    len: u64,
    unchecked: u64,
    synced: u64,
}

impl<'a> Output<'a> {
    pub(super) fn new(shared: &'a Shared, settings: Settings) -> Self {
        Self {
            shared,
            settings,
            finished: Vec::new(),
            open: None,
            unfinished: None,
            last_key: Bytes::new(),
        }
    }

    /// Call it for each entry that was read.
    pub(super) fn pace(&self) -> Result<(), Stop> {
        stint::give_way();
        let gives_way =
            self.settings.keep_free_bytes.is_some() && self.shared.has_urgent_work.load(Relaxed);
        if gives_way || self.shared.is_over() {
            return Err(Stop::Interrupted);
        }
        Ok(())
    }

    pub(super) fn add(&mut self, entry: Entry) -> Result<(), Stop> {
        let failed = self.failed();
        if entry.key <= self.last_key {
            return Err(failed(invalid("its keys are out of order")));
        }
        let bytes = self.open.as_ref().map_or(0, |it| it.len + it.unchecked);
        if bytes >= self.settings.table_bytes
            || bytes >= OWN_TABLE_BYTES && !keys::share_generation(&entry.key, &self.last_key)
        {
            self.end_table()?;
        }
        self.last_key = entry.key.clone();
        let open = if let Some(open) = &mut self.open {
            open
        } else {
            let open = self.begin_table(self.shared.take_id()?).map_err(failed)?;
            self.open.insert(open)
        };
        open.unchecked += entry.bytes();
        open.builder.add(entry).map_err(failed)?;
        if open.unchecked >= CHECK_EVERY {
            if self
                .settings
                .keep_free_bytes
                .is_some_and(|it| self.shared.room(it) == 0)
            {
                return Err(Stop::NoRoom);
            }
            (open.len, open.unchecked) = (open.file.metadata().map_err(failed)?.len(), 0);
            if open.len >= open.synced + PART_BYTES {
                open.file.sync_data().map_err(failed)?;
                open.synced = open.len;
            }
        }
        Ok(())
    }

    /// The tables, which are durable.
    pub(super) fn finish(mut self) -> Result<Vec<Arc<Table>>, Stop> {
        self.end_table()?;
        Ok(std::mem::take(&mut self.finished))
    }

    fn begin_table(&mut self, id: u64) -> io::Result<Open> {
        self.unfinished = Some(id);
        let path = self.shared.folder.path(id);
        Ok(Open {
            id,
            builder: Builder::create(path.clone(), id, self.settings.style)?,
            file: File::open(path)?,
            len: 0,
            unchecked: 0,
            synced: 0,
        })
    }

    fn end_table(&mut self) -> Result<(), Stop> {
        if let Some(Open { id, builder, .. }) = self.open.take() {
            let (checksum, applied) = (
                builder.finish().map_err(self.failed())?,
                self.settings.applied,
            );
            let table = self.shared.folder.open(Listed {
                id,
                checksum,
                applied,
            });
            self.finished.push(table.map_err(Stop::of_write)?);
            self.unfinished = None;
        }
        Ok(())
    }

    fn failed(&self) -> impl Fn(io::Error) -> Stop + Copy + use<'a> {
        let dir = &self.shared.folder.dir;
        move |error| {
            Stop::of_write(StoreError::io(
                format!("writing a table in {}", dir.display()),
                error,
            ))
        }
    }
}

impl Drop for Output<'_> {
    fn drop(&mut self) {
        for table in &self.finished {
            table.remove_on_drop();
        }
        if let Some(id) = self.unfinished {
            // The next start tries again.
            let _ = std::fs::remove_file(self.shared.folder.path(id));
        }
    }
}
