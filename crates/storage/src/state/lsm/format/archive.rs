//! The container of the crate's files: named sections, their table of contents, and a trailer.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use bytes::Buf as _;
use xxhash_rust::xxh3::xxh3_128;

use super::Listed;
use crate::state::lsm::error::invalid;

/// Magic and versions (6), and the checksum (16), position (8) and length (8) of the contents.
const TRAILER_BYTES: usize = 38;
/// The contents and the trailer take a few hundred bytes.
const TAIL_BYTES: u64 = 4096;

/// The checked table of contents. The crate allocates by its numbers before it checks them, so a
/// flipped bit could end the process.
pub(super) fn contents(path: &Path) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let len = file.metadata()?.len();
    let start = len.saturating_sub(TAIL_BYTES);
    let mut tail = vec![0; (len - start) as usize];
    file.read_exact_at(&mut tail, start)?;
    let checked = tail
        .split_last_chunk::<TRAILER_BYTES>()
        .and_then(|(rest, trailer)| {
            let mut numbers = &trailer[6..];
            let (checksum, position) = (numbers.get_u128_le(), numbers.get_u64_le());
            let contents = rest.get(usize::try_from(position.checked_sub(start)?).ok()?..)?;
            (xxh3_128(contents) == checksum).then(|| contents.to_vec())
        });
    checked.ok_or_else(|| invalid("its table of contents has a wrong checksum"))
}

/// The runs that a manifest of the crate's `Tree` names, each with its level. The newest is first.
pub(crate) fn manifest(path: &Path, bytes: &[u8]) -> io::Result<Vec<(u8, Vec<Listed>)>> {
    let tables = section(&contents(path)?, bytes, b"tables");
    let mut rest = tables.ok_or_else(|| invalid("it names no tables"))?;
    let mut runs = Vec::new();
    for level in 0..rest.try_get_u8().map_err(invalid)? {
        for _ in 0..rest.try_get_u8().map_err(invalid)? {
            let count = rest.try_get_u32_le().map_err(invalid)?;
            // The kind of checksum and the last field, an offset for sequence numbers, are always 0.
            let tables = (0..count).map(|_| {
                let mut table = rest.split_off(..33)?;
                let (id, _, checksum) = (table.get_u64_le(), table.get_u8(), table.get_u128_le());
                Some(Listed {
                    id,
                    checksum,
                    applied: 0,
                })
            });
            let tables: Option<Vec<_>> = tables.collect();
            runs.push((level, tables.ok_or_else(|| invalid("it ends too early"))?));
        }
    }
    Ok(runs)
}

fn section<'a>(contents: &[u8], file: &'a [u8], wanted: &[u8]) -> Option<&'a [u8]> {
    let mut rest = contents.get(8..)?;
    loop {
        let mut head = rest.split_off(..18)?;
        let (position, len) = (head.get_u64_le() as usize, head.get_u64_le() as usize);
        if rest.split_off(..usize::from(head.get_u16_le()))? == wanted {
            return file.get(position..)?.get(..len);
        }
    }
}
