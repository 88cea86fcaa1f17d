//! Writes batches with one write each, and makes all batches since the last sync durable with one
//! sync.

use std::collections::BTreeMap;
use std::ops::DerefMut;
use std::sync::Arc;

use locks::RwLock;
use model::ShardId;

use super::admit::admit;
use super::batch::{self, Builder, PAGE, SECTOR};
use super::files::{Active, Files};
use super::forward::{Collector, Portion};
use super::index::Index;
use super::reader::LogReader;
use super::segment::{FORMAT, SegmentHeader};
use super::{LogError, LogStats, Record};

/// The minimum and maximum of copied data per batch, in bytes.
const MIN_PORTION: u64 = 64 << 10;
pub(super) const MAX_PORTION: u64 = 4 << 20;
/// A portion may read so many records, or four for each record of a larger batch.
const PORTION_READS: usize = 64;
/// That limit lets the log grow. So it holds only while the disk has room for so many segments.
const ROOMY_SEGMENTS: u64 = 16;

/// The log of a node. It has a single writer. See the [module](super) for its guarantees.
pub struct Log {
    pub(super) files: Files,
    pub(super) index: Arc<RwLock<Index>>,
    pub(super) active: Active,
    pub(super) builder: Builder,
    /// Number of the next batch.
    pub(super) next_batch: u64,
    /// Number of the last batch that is durable.
    pub(super) synced: u64,
    /// The segment whose needed records are being copied.
    pub(super) collector: Option<Collector>,
    /// The segment that was active after the last [`Log::write`], or at the start.
    pub(super) last_written_segment: u64,
    pub(super) forwarded_bytes: u64,
    pub(super) written_bytes: u64,
    /// Whether a write or a sync has failed.
    pub(super) failed: bool,
    pub(super) damaged: BTreeMap<ShardId, String>,
}

impl Log {
    /// Writes records as one batch. They are readable at once and durable after the next
    /// [`Log::sync`]. A crash before that keeps all of them or none.
    ///
    /// # Errors
    ///
    /// [`LogError::Refused`] if a record doesn't fit the current state of the log. In that case
    /// nothing is written. Every other error is final: all later calls return [`LogError::Failed`].
    pub fn write(&mut self, records: &[Record]) -> Result<(), LogError> {
        if self.failed {
            return Err(LogError::Failed);
        }
        let bytes = admit(&self.index.read(), records)?;
        let written = self.write_admitted(records, bytes);
        self.last_written_segment = self.active.segment.number();
        self.failed |= written.is_err();
        written
    }

    pub(super) fn write_admitted(
        &mut self,
        records: &[Record],
        bytes: u64,
    ) -> Result<(), LogError> {
        self.builder.clear();
        // Copied records come first, because they describe the state before the batch.
        self.forward(bytes, records.len())?;
        for record in records {
            self.builder.push(record);
        }
        if self.builder.is_empty() {
            return Ok(());
        }
        let (segment, offset) = (self.active.segment.number(), self.active.end);
        self.index
            .read()
            .unlisted
            .add_to(&mut self.builder, segment, offset);
        // Without a mark after it, a damaged last batch would look torn.
        let mark = if mutant!(NoRoomForMark) { 0 } else { SECTOR };
        let needed = self.builder.len() + mark;
        if !self.active.has_room(needed) {
            self.roll(self.files.options.segment_bytes, needed)?;
        }
        let numbers = (self.next_batch, self.synced);
        let (start, zeroed) = (self.active.end, self.active.written);
        append(&mut self.active, &mut self.builder, numbers, || {
            self.index.write()
        })?;
        self.next_batch += 1;
        let end = self.active.end.next_multiple_of(PAGE);
        let zeros = self.active.written.saturating_sub(zeroed.max(end));
        self.written_bytes += end - start / PAGE * PAGE + zeros;
        Ok(())
    }

    /// Adds a portion of copied records to the current batch. `batch_bytes` is the size of the
    /// batch's other content, which has so many `records`.
    fn forward(&mut self, batch_bytes: u64, records: usize) -> Result<(), LogError> {
        let segment_bytes = self.files.options.segment_bytes;
        let index = self.index.read();
        if self.collector.is_none() {
            self.collector = Collector::start(&index, self.active.segment.number(), segment_bytes);
        }
        let Some(collector) = &mut self.collector else {
            return Ok(());
        };
        let before = self.builder.len();
        let portion = (batch_bytes * 4).clamp(MIN_PORTION, MAX_PORTION);
        let limits_reads = records > 0
            && !collector.is_urgent(&index, segment_bytes)
            && self.files.room() / segment_bytes >= ROOMY_SEGMENTS;
        let mut portion = Portion {
            builder: &mut self.builder,
            left: portion.min(segment_bytes / 4),
            reads_left: limits_reads.then(|| PORTION_READS.max(4 * records)),
        };
        if collector.copy(&index, &mut portion)? {
            self.collector = None;
        }
        self.forwarded_bytes += self.builder.len() - before;
        Ok(())
    }

    /// Makes everything durable that was written so far.
    ///
    /// # Errors
    ///
    /// Errors are final, as for [`Log::write`]. A failed sync must not be retried, because the next
    /// one may succeed without writing anything.
    pub fn sync(&mut self) -> Result<(), LogError> {
        if self.failed {
            return Err(LogError::Failed);
        }
        if self.is_synced() {
            return Ok(());
        }
        let synced = self
            .sync_active()
            .and_then(|()| self.active.mark(self.next_batch, self.synced));
        if mutant!(FailedSyncIgnored) {
            return Ok(());
        }
        self.failed |= synced.is_err();
        synced
    }

    /// Makes everything durable, including the mark that records this. So any later damage is
    /// distinguished from a torn end. A log that is only dropped doesn't lose confirmed data
    /// either.
    pub fn close(mut self) -> Result<(), LogError> {
        self.sync()?;
        self.active.mark(self.next_batch, self.synced)?;
        self.active.sync()
    }

    /// A handle for reading entries.
    pub fn reader(&self) -> LogReader {
        LogReader {
            index: Arc::clone(&self.index),
        }
    }

    /// The groups that [`Log::open`] has forgotten because their records were damaged, each with a
    /// description of the damage.
    pub fn damaged(&self) -> &BTreeMap<ShardId, String> {
        &self.damaged
    }

    /// The bytes written since the log was opened, including zeros. A batch counts with all pages
    /// that it touches, because a sync writes whole pages.
    pub fn written_bytes(&self) -> u64 {
        self.written_bytes
    }

    /// The current sizes.
    pub fn stats(&self) -> LogStats {
        let index = self.index.read();
        let (spare_segments, spare_bytes) = self.files.spares();
        LogStats {
            segments: index.segments.len(),
            spare_segments,
            disk_bytes: index.bytes_from(0) + spare_bytes,
            live_bytes: index.live_bytes(),
            forwarded_bytes: self.forwarded_bytes,
        }
    }

    fn is_synced(&self) -> bool {
        self.synced + 1 == self.next_batch
    }

    fn sync_active(&mut self) -> Result<(), LogError> {
        self.active.sync()?;
        self.synced = self.next_batch - 1;
        Ok(())
    }

    /// Continues in a new segment, and releases segments that are no longer needed. The new one has
    /// this size if possible, and in any case room for `needed` bytes.
    pub(super) fn roll(&mut self, size: u64, needed: u64) -> Result<(), LogError> {
        // The next segment's header declares everything before it durable.
        if !self.is_synced() {
            self.sync_active()?;
        }
        let number = self.active.segment.number() + 1;
        let oldest = self.index.read().oldest_needed().unwrap_or(number);
        let header = SegmentHeader {
            format: FORMAT,
            segment: number,
            first_batch: self.next_batch,
            oldest,
            salt: self.files.options.salt,
        };
        let fresh = self.files.create_sized(header, size, needed, |_| Ok(()))?;
        self.active.segment.note_successor(&header)?;
        self.files.retire(&self.active);
        self.active = fresh;
        let freed = {
            let mut index = self.index.write();
            let segment = Arc::clone(&self.active.segment);
            index.segments.insert(number, segment);
            index.take_free(oldest)
        };
        for segment in freed {
            self.files.release(&segment)?;
        }
        Ok(())
    }
}

/// Writes a batch at the end of a segment, and then applies it to the index. `synced` is the number
/// of the last durable batch.
pub(super) fn append<I: DerefMut<Target = Index>>(
    active: &mut Active,
    builder: &mut Builder,
    (number, synced): (u64, u64),
    index: impl FnOnce() -> I,
) -> Result<(), LogError> {
    let (batch, offset) = (active.segment.batch(number), active.end);
    let (header, bytes) = builder.finish(number, synced, active.segment.seal, offset);
    active.write(bytes, header.stride())?;
    let mut index = index();
    let applied = batch::split(builder.records(&header), offset).try_for_each(|record| {
        let (place, bytes) = record?;
        index.apply(batch, place, &super::record::view(bytes)?);
        Ok(())
    });
    applied.map_err(|malformed: &str| LogError::damaged(batch.segment, offset, malformed))
}
