//! Creates and releases segments.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use super::batch::{HEADER_LEN, Header, PAGE, SECTOR};
use super::record::Seal;
use super::segment::{self, DATA_START, Segment, SegmentHeader};
use super::{LogError, LogOptions};
use crate::disk::{Disk, DiskFile};

/// How far ahead of the batches blocks are filled with zeros. Syncing a write into space that is
/// only reserved also changes metadata, which makes it about 40 % slower. With zeros written ahead,
/// only one sync in sixty pays for this.
const ZERO_AHEAD: usize = 1 << 20;
/// Zeros double the bytes that are written. From batches of this size on, that costs more than the
/// metadata.
const LARGE_BATCH: u64 = 16 << 10;
/// Linux caches a large write as one large page, and counts all of it as written whenever a batch
/// changes a part. So zeros are written in pieces.
const ZERO_PIECE: usize = 16 << 10;
/// If there is no space for a full segment, a smaller one gets room for the current batch, plus the
/// normal size divided by this.
pub(super) const SMALL: u64 = 16;
/// With free space for fewer segments, the log frees a removed one at once.
const AMPLE_SEGMENTS: u64 = 16;
static ZEROS: [u8; ZERO_AHEAD] = [0; ZERO_AHEAD];

/// The size of the smallest segment with room for so many bytes of batches.
pub(super) fn least_capacity(needed: u64) -> u64 {
    (DATA_START + needed).next_multiple_of(PAGE)
}

/// The segment to which batches are written.
pub(super) struct Active {
    pub(super) segment: Arc<Segment>,
    /// The start of the next batch.
    pub(super) end: u64,
    /// Blocks below this offset were written at least once.
    pub(super) written: u64,
    /// The size of the largest recent batch. It fades with each smaller one.
    pub(super) peak: u64,
}

impl Active {
    pub(super) fn has_room(&self, len: u64) -> bool {
        self.end + len <= self.segment.capacity
    }

    /// Writes a finished batch at the end. `bytes` reach to the end of a page, and the next batch
    /// begins after `stride`.
    pub(super) fn write(&mut self, bytes: &[u8], stride: u64) -> Result<(), LogError> {
        let file = &self.segment.file;
        let page_end = self.end + bytes.len() as u64;
        self.peak = stride.max(self.peak - self.peak / 8);
        if page_end > self.written {
            let ahead = if self.peak < LARGE_BATCH {
                ZERO_AHEAD
            } else {
                0
            };
            let until = (page_end + ahead as u64).min(self.segment.capacity);
            let zeros = &ZEROS[..until.saturating_sub(page_end) as usize];
            for (at, piece) in (page_end..)
                .step_by(ZERO_PIECE)
                .zip(zeros.chunks(ZERO_PIECE))
            {
                file.write_all_at(piece, at)
                    .map_err(self.segment.context("write to"))?;
            }
            self.written = until;
        }
        file.write_all_at(bytes, self.end)
            .map_err(self.segment.context("write to"))?;
        self.end += stride;
        Ok(())
    }

    /// Writes a mark at the start of the next batch, which records how far the log is synced.
    pub(super) fn mark(&self, next_batch: u64, synced: u64) -> Result<(), LogError> {
        if !self.has_room(SECTOR) {
            return Ok(());
        }
        let header = Header::mark(next_batch, synced).encode(self.segment.seal, self.end);
        // Write a page completely the first time, because otherwise the kernel would have to read
        // it.
        let mut page = [0; PAGE as usize];
        page[..HEADER_LEN].copy_from_slice(&header);
        let fresh = self.end.is_multiple_of(PAGE);
        let bytes = if fresh {
            &page[..]
        } else {
            &page[..HEADER_LEN]
        };
        self.segment
            .file
            .write_all_at(bytes, self.end)
            .map_err(self.segment.context("write to"))
    }

    pub(super) fn sync(&self) -> Result<(), LogError> {
        self.segment
            .file
            .sync_data()
            .map_err(self.segment.context("sync"))
    }
}

/// The file of a released segment.
struct Spare {
    number: u64,
    len: u64,
    /// See [`Active::written`].
    written: u64,
}

/// The directory of the log.
pub(super) struct Files {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) dir: PathBuf,
    pub(super) options: LogOptions,
    spares: Vec<Spare>,
    /// The segments up to this one have data to [erase](super::erase), so none becomes a spare.
    pub(super) last_unusable: u64,
    /// [`Active::written`] of earlier active segments.
    written: BTreeMap<u64, u64>,
}

impl Files {
    pub(super) fn new(disk: Arc<dyn Disk>, dir: PathBuf, mut options: LogOptions) -> Self {
        options.segment_bytes = options.segment_bytes.max(DATA_START + PAGE);
        Self {
            disk,
            dir,
            options,
            spares: Vec::new(),
            last_unusable: 0,
            written: BTreeMap::new(),
        }
    }

    /// Creates a segment with room for `needed` bytes of batches. The data that `prepare` writes
    /// into it is durable before the segment gets its name. The name is durable when this returns.
    pub(super) fn create(
        &mut self,
        header: SegmentHeader,
        needed: u64,
        prepare: impl FnOnce(&mut Active) -> Result<(), LogError>,
    ) -> Result<Active, LogError> {
        self.create_sized(header, self.options.segment_bytes, needed, prepare)
    }

    /// Like [`Self::create`], with another size than the usual one.
    pub(super) fn create_sized(
        &mut self,
        header: SegmentHeader,
        size: u64,
        needed: u64,
        prepare: impl FnOnce(&mut Active) -> Result<(), LogError>,
    ) -> Result<Active, LogError> {
        let number = header.segment;
        let context = |verb: &str| LogError::io(format!("{verb} segment {number}"));
        let least = least_capacity(needed);
        let mut capacity = size.next_multiple_of(PAGE).max(least);
        let new = segment::new_path(&self.dir, number);
        let (file, len, written) = match self.spares.pop() {
            Some(spare) => {
                let old = segment::path(&self.dir, spare.number);
                self.disk.rename(&old, &new).map_err(context("reuse"))?;
                let file = self.disk.open(&new).map_err(context("reuse"))?;
                (file, spare.len, spare.written)
            }
            None => (self.disk.create(&new).map_err(context("create"))?, 0, 0),
        };
        if len > capacity {
            file.set_len(capacity).map_err(context("cut"))?;
        } else if len < capacity {
            match file.preallocate(capacity) {
                // Use a small segment until there is space again. Deletions need the log as well.
                Err(error) if error.kind() == ErrorKind::StorageFull => {
                    capacity = capacity
                        .min(least + self.options.segment_bytes / SMALL)
                        .max(len);
                    capacity = capacity.next_multiple_of(PAGE);
                    file.preallocate(capacity)
                }
                done => done,
            }
            .map_err(context("preallocate"))?;
        }
        file.write_all_at(&header.encode(), 0)
            .map_err(context("write to"))?;
        let mut active = Active {
            segment: Arc::new(Segment {
                header,
                successor: None,
                seal: Seal::new(header.salt, number),
                file,
                capacity,
                skip_unreadable: false,
            }),
            end: DATA_START,
            written: written.clamp(DATA_START, capacity),
            peak: 0,
        };
        prepare(&mut active)?;
        if !mutant!(SegmentNamedBeforeSync) {
            active.sync()?;
        }
        let path = segment::path(&self.dir, number);
        self.disk.rename(&new, &path).map_err(context("name"))?;
        self.disk
            .sync_dir(&self.dir)
            .map_err(context("sync the name of"))?;
        Ok(active)
    }

    /// Records that a segment is no longer the active one.
    pub(super) fn retire(&mut self, active: &Active) {
        self.written.insert(active.segment.number(), active.written);
    }

    /// Releases a segment that a durable header of a later segment declares unused. Its file is
    /// kept for reuse or removed.
    pub(super) fn release(&mut self, segment: &Segment) -> Result<(), LogError> {
        let number = segment.number();
        let written = self.written.remove(&number).unwrap_or_default();
        let is_usable = number > self.last_unusable || mutant!(ErasedSegmentReused);
        if is_usable && self.spares.len() < self.options.spare_segments {
            self.spares.push(Spare {
                number,
                len: segment.capacity,
                written,
            });
            return Ok(());
        }
        self.discard(number, Some(&*segment.file))
    }

    /// Removes a segment. With its open file, the space comes back in the background.
    fn discard(&self, number: u64, file: Option<&dyn DiskFile>) -> Result<(), LogError> {
        self.remove(number)?;
        // Freeing its blocks at once would stall all syncs on the disk.
        if let Some(file) = file
            && self.room() / AMPLE_SEGMENTS >= self.options.segment_bytes
        {
            file.free_gradually();
        }
        Ok(())
    }

    /// Removes all spare files, and keeps no segment up to `last` as a new one.
    pub(super) fn end_reuse(&mut self, last: u64) -> Result<(), LogError> {
        self.last_unusable = last;
        while let Some(spare) = self.spares.pop() {
            let path = segment::path(&self.dir, spare.number);
            let file = self.disk.open(&path).ok();
            self.discard(spare.number, file.as_deref())?;
        }
        Ok(())
    }

    /// Removes a spare file that the next segment would not use. Returns whether there was one.
    pub(super) fn remove_extra_spare(&mut self) -> Result<bool, LogError> {
        if self.spares.len() < 2 {
            return Ok(false);
        }
        let spare = self.spares.remove(0);
        self.remove(spare.number)?;
        Ok(true)
    }

    fn remove(&self, number: u64) -> Result<(), LogError> {
        let path = segment::path(&self.dir, number);
        self.disk
            .remove(&path)
            .map_err(LogError::io(format!("remove segment {number}")))
    }

    pub(super) fn sync_dir(&self) -> Result<(), LogError> {
        let Self { disk, dir, .. } = self;
        disk.sync_dir(dir)
            .map_err(LogError::io(format!("sync {}", dir.display())))
    }

    /// The size of the largest new segment that is known to fit on the disk.
    pub(super) fn room(&self) -> u64 {
        let free = self.disk.space(&self.dir).map_or(0, |space| space.free);
        free.saturating_add(self.spares.last().map_or(0, |spare| spare.len))
    }

    /// Number and total size of the files that are kept for reuse.
    pub(super) fn spares(&self) -> (usize, u64) {
        let bytes = self.spares.iter().map(|spare| spare.len).sum();
        (self.spares.len(), bytes)
    }
}
