//! Reads what the disk has, not what the operating system remembers. Only Linux offers that.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

pub(super) const CHUNK_BYTES: usize = 256 << 10;
/// Direct reads need a buffer at a multiple of the disk's block size.
const ALIGNMENT: usize = 4096;

/// Passes the first bytes of a file on, chunk by chunk, until `take` returns false. The cache stays
/// as it is, because it may have the only good copy.
pub(super) fn read(path: &Path, most: u64, mut take: impl FnMut(&[u8]) -> bool) -> io::Result<()> {
    let mut file = File::open(path)?;
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fcntl_setfl(&file, rustix::fs::OFlags::DIRECT);
    let mut buffer = vec![0; CHUNK_BYTES + ALIGNMENT];
    let start = buffer.as_ptr().addr().wrapping_neg() % ALIGNMENT;
    let buffer = &mut buffer[start..][..CHUNK_BYTES];
    let (mut offset, end) = (0, most.min(file.metadata()?.len()));
    while offset < end {
        let _busy = pulse::busy(pulse::Work::Files);
        let count = match file.read_at(buffer, offset) {
            // The file system wants another alignment.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
                file = File::open(path)?;
                file.read_at(buffer, offset)?
            }
            count => count?,
        };
        let count = (count as u64).min(end - offset);
        if count == 0 || !take(&buffer[..count as usize]) {
            break;
        }
        offset += count;
    }
    Ok(())
}

/// Makes the next reads of a file go to the disk.
pub(super) fn evict(path: &Path) -> io::Result<()> {
    let file = File::open(path)?;
    file.sync_data()?;
    #[cfg(target_os = "linux")]
    rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed)?;
    Ok(())
}
