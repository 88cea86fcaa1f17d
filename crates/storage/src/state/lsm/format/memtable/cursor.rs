//! Reads a range of a memtable in chunks, and holds no lock between them.

use std::collections::VecDeque;
use std::ops::Bound::{self, Excluded};
use std::ops::RangeBounds;
use std::sync::Arc;

use bytes::Bytes;

use super::Memtable;
use crate::state::lsm::format::key::MapKey;
use crate::state::lsm::format::{Entry, SeqNo, directed};

/// Many scans want only a few keys. So the first chunk is small, and each next one has twice as many.
const FIRST_CHUNK_KEYS: usize = 4;
const MOST_CHUNK_KEYS: usize = 64;

/// The cursors of one memtable.
#[derive(Default)]
pub(super) struct OpenCursors {
    count: usize,
    /// No open cursor has a newer view. `None` if none is open.
    pub(super) newest_view: Option<SeqNo>,
}

/// The entries that a view sees in a range of a memtable.
pub(crate) struct Cursor {
    memtable: Arc<Memtable>,
    view: SeqNo,
    is_backward: bool,
    /// The rest of the last chunk.
    ready: VecDeque<Entry>,
    /// The keys that no chunk has had yet. `None` after the last chunk.
    unread: Option<Unread>,
}

struct Unread {
    start: Bound<MapKey>,
    end: Bound<MapKey>,
    /// The size of the next chunk.
    chunk_keys: usize,
}

impl Cursor {
    pub(super) fn open(
        memtable: &Arc<Memtable>,
        keys: impl RangeBounds<Bytes>,
        view: SeqNo,
        is_backward: bool,
    ) -> Self {
        let mut cursors = memtable.cursors.lock();
        cursors.count += 1;
        cursors.newest_view = cursors.newest_view.max(Some(view));
        drop(cursors);
        Self {
            memtable: Arc::clone(memtable),
            view,
            is_backward,
            ready: VecDeque::new(),
            unread: Some(Unread {
                start: keys.start_bound().cloned().map(MapKey::from),
                end: keys.end_bound().cloned().map(MapKey::from),
                chunk_keys: FIRST_CHUNK_KEYS,
            }),
        }
    }

    /// Reads the next chunk, and returns what follows it. The view may see none of its keys.
    fn read_chunk(&mut self, mut unread: Unread) -> Option<Unread> {
        let maps = self.memtable.maps.read();
        let bounds = (unread.start.as_ref(), unread.end.as_ref());
        let mut keys = directed(maps.newest.range(bounds), self.is_backward);
        let mut last = None;
        for (key, newest) in keys.by_ref().take(unread.chunk_keys) {
            if let Some(revision) = maps.seen(key, newest, self.view) {
                self.ready.push_back(Entry {
                    key: key.bytes.clone(),
                    seqno: revision.seqno,
                    value: revision.value.clone(),
                });
            }
            last = Some(key);
        }
        keys.next()?;
        if self.is_backward {
            unread.end = Excluded(last?.clone());
        } else {
            unread.start = Excluded(last?.clone());
        }
        unread.chunk_keys = MOST_CHUNK_KEYS.min(2 * unread.chunk_keys);
        Some(unread)
    }
}

impl Iterator for Cursor {
    type Item = Entry;

    fn next(&mut self) -> Option<Entry> {
        while self.ready.is_empty() {
            let unread = self.unread.take()?;
            self.unread = self.read_chunk(unread);
        }
        self.ready.pop_front()
    }
}

impl Drop for Cursor {
    fn drop(&mut self) {
        let mut cursors = self.memtable.cursors.lock();
        cursors.count -= 1;
        if cursors.count == 0 {
            cursors.newest_view = None;
        }
    }
}
