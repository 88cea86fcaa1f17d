//! A queue of records on disk.
//!
//! An offset counts all bytes that were ever appended, and a file is named by its first offset.
//! The owner saves the end in another file, after the records are durable. So bytes beyond the saved
//! end are left from a kill, and any fault before it is damage.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{BufReader, Seek, SeekFrom};
use std::ops::Range;
use std::os::unix::fs::FileExt;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::{Folder, damaged, frame, numbered, private, sync_folder};
use crate::Error;
use crate::keys::Key;

/// A file takes no further append once it has this size.
pub(super) const FILE_BYTES: u64 = if cfg!(test) { 1000 } else { 16 << 20 };
/// A frame ends once its keys and items have this size.
const FRAME_BYTES: usize = 64 << 10;
/// A read ends once it has this many records. Small ones need more memory than their JSON.
const READ_RECORDS: usize = 4000;

/// What to do to a key of the target.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Record {
    Put(Key, Box<RawValue>),
    Remove(Key),
    /// Write what the source has then.
    Copy(Key),
}

impl Record {
    pub(crate) fn key(&self) -> &Key {
        let (Self::Put(key, _) | Self::Remove(key) | Self::Copy(key)) = self;
        key
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Put(key, item) => key.as_str().len() + item.get().len(),
            Self::Remove(key) | Self::Copy(key) => key.as_str().len(),
        }
    }
}

pub(crate) struct Journal {
    folder: Folder,
    prefix: &'static str,
    /// The offsets in each file, in order.
    files: VecDeque<Range<u64>>,
    end: u64,
}

impl Journal {
    /// Opens the files with these offsets, and removes all others.
    pub(crate) fn open(
        folder: &Folder,
        prefix: &'static str,
        kept: Range<u64>,
    ) -> Result<Self, Error> {
        let mut journal = Self {
            folder: folder.clone(),
            prefix,
            files: VecDeque::new(),
            end: kept.start,
        };
        for start in numbered(&folder.list()?, prefix) {
            folder.access(&journal.name(start), |path| {
                let end = start.saturating_add(path.metadata()?.len()).min(kept.end);
                if end <= start.max(kept.start) {
                    return fs::remove_file(path);
                }
                if start <= journal.end {
                    journal.files.push_back(start..end);
                    journal.end = end;
                }
                private().open(path)?.set_len(end - start)
            })?;
        }
        if journal.end != kept.end {
            return Err(journal.damaged());
        }
        Ok(journal)
    }

    pub(crate) fn end(&self) -> u64 {
        self.end
    }

    /// Appends the records durably.
    pub(crate) fn append(&mut self, records: &[Record]) -> Result<(), Error> {
        if records.is_empty() {
            return Ok(());
        }
        let last = self
            .files
            .back()
            .filter(|file| file.end - file.start < FILE_BYTES);
        let start = last.map_or(self.end, |file| file.start);
        let is_new = last.is_none();
        self.end = self.folder.access(&self.name(start), |path| {
            let file = private().truncate(is_new).open(path)?;
            let (mut end, mut rest) = (self.end, records);
            while !rest.is_empty() {
                let mut bytes = 0;
                let last = rest.iter().position(|record| {
                    bytes += record.bytes();
                    bytes >= FRAME_BYTES
                });
                let (some, others) = rest.split_at(last.map_or(rest.len(), |last| last + 1));
                let frame = frame::encode(&some)?;
                file.write_all_at(&frame, end - start)?;
                end += frame.len() as u64;
                rest = others;
            }
            file.set_len(end - start)?;
            file.sync_data()?;
            if is_new {
                sync_folder(&self.folder.path)?;
            }
            Ok(end)
        })?;
        if !is_new {
            self.files.pop_back();
        }
        self.files.push_back(start..self.end);
        Ok(())
    }

    /// Reads some of the frames that begin in the range. Also returns the offset after them.
    pub(crate) fn read(&self, range: Range<u64>) -> Result<(Vec<Record>, u64), Error> {
        let offsets = self.files.iter().find(|file| file.contains(&range.start));
        let offsets = offsets.ok_or_else(|| self.damaged())?;
        self.folder.access(&self.name(offsets.start), |path| {
            let mut file = BufReader::new(File::open(path)?);
            file.seek(SeekFrom::Start(range.start - offsets.start))?;
            let (mut records, mut next) = (Vec::new(), range.start);
            while next < range.end.min(offsets.end) && records.len() < READ_RECORDS {
                let (some, bytes): (Vec<Record>, _) = frame::read(&mut file)?;
                records.extend(some);
                next += bytes;
            }
            Ok((records, next))
        })
    }

    /// Removes the files that end at or before an offset, which the owner must have saved.
    pub(crate) fn trim(&mut self, offset: u64) -> Result<(), Error> {
        while let Some(file) = self.files.pop_front_if(|file| file.end <= offset) {
            self.folder
                .access(&self.name(file.start), |path| fs::remove_file(path))?;
        }
        Ok(())
    }

    fn name(&self, start: u64) -> String {
        format!("{}{start}", self.prefix)
    }

    fn damaged(&self) -> Error {
        damaged(&self.folder.path.join(format!("{}*", self.prefix)))
    }
}
