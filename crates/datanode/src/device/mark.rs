//! Detects copies of a data directory.
//!
//! A backup of a node's directory lacks the writes that the node has confirmed since. If the backup
//! is restored, the node votes and counts with its old log, and confirmed writes can be lost. So a
//! node writes a mark to its directory: a small file that contains its own inode number and its
//! creation time in the file system. Neither of them can be copied. `cp`, `rsync` and `tar` create
//! a file whose text does not match it, even if they restore the contents into the same directory.
//!
//! The mark is replaced at each start, and once per [`RENEWAL`] if the log was written. Otherwise,
//! a tool that restores only changed files would leave the right mark in place. The mark is not
//! synced, because that would cost more than it is worth. After a power failure, the file is the
//! old mark, the new one, empty, or full of zeros (ext4). The last two count as no mark.
//!
//! # Caveats
//!
//! * If a backup was made in the last second before the node ended and is restored into the same
//!   directory, it is not detected.
//! * A copy of the whole file system or disk has the same mark (a snapshot of a volume, `dd`). Only
//!   the [epoch] in ZooKeeper can detect it.
//! * File systems that don't record when a file was created have no marks.
//!
//! [epoch]: crate::node

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

/// Minimum time between two marks.
pub(crate) const RENEWAL: Duration = Duration::from_secs(1);

const MARK: &str = "mark";
const NEW_MARK: &str = "mark.new";

/// Whether the directory is a copy, according to its mark.
pub(super) fn is_copied(dir: &Path) -> bool {
    let Ok(mut mark) = File::open(dir.join(MARK)) else {
        return false;
    };
    let mut text = String::new();
    let read = mark.read_to_string(&mut text);
    let own = fingerprint(&mark);
    let lost_with_the_power = text.bytes().all(|byte| byte == 0);
    read.is_ok() && !lost_with_the_power && own.is_some_and(|own| own != text)
}

/// Writes a new mark if the log was written since the last one.
pub(super) fn renew(dir: &Path) -> io::Result<()> {
    let marked = fs::metadata(dir.join(MARK)).and_then(|mark| mark.modified());
    match (marked, last_written(&dir.join("log"))?) {
        (Ok(marked), Some(written)) if written < marked => Ok(()),
        (Ok(_), None) => Ok(()),
        _ => leave(dir),
    }
}

fn last_written(dir: &Path) -> io::Result<Option<SystemTime>> {
    let mut last = None;
    for file in fs::read_dir(dir)? {
        last = last.max(Some(file?.metadata()?.modified()?));
    }
    Ok(last)
}

/// Writes a new mark.
pub(super) fn leave(dir: &Path) -> io::Result<()> {
    let new = dir.join(NEW_MARK);
    // Don't reuse a file that is left from a crash. A new one has a new creation time.
    match fs::remove_file(&new) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut mark = File::create_new(&new)?;
    let Some(text) = fingerprint(&mark) else {
        return fs::remove_file(&new);
    };
    mark.write_all(text.as_bytes())?;
    fs::rename(&new, dir.join(MARK))
}

/// Returns a text that is unique to the file, or `None` if the file system does not provide the
/// data.
fn fingerprint(file: &File) -> Option<String> {
    let inode = file.metadata().ok()?.ino();
    Some(format!("{inode} {}", created(file)?.as_nanos()))
}

/// The time since the Unix epoch. With musl, the standard library does not ask for it.
#[cfg(target_os = "linux")]
fn created(file: &File) -> Option<Duration> {
    use rustix::fs::{AtFlags, StatxFlags, statx};

    let found = statx(file, "", AtFlags::EMPTY_PATH, StatxFlags::BTIME).ok()?;
    let is_known = found.stx_mask & StatxFlags::BTIME.bits() != 0;
    let seconds = u64::try_from(found.stx_btime.tv_sec).ok()?;
    is_known.then(|| Duration::new(seconds, found.stx_btime.tv_nsec))
}

#[cfg(not(target_os = "linux"))]
fn created(file: &File) -> Option<Duration> {
    let created = file.metadata().ok()?.created().ok()?;
    created.duration_since(SystemTime::UNIX_EPOCH).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_fits_only_where_it_was_left() {
        let dir = tempfile::tempdir().unwrap();
        let (original, copy) = (dir.path().join("a"), dir.path().join("b"));
        for path in [&original, &copy] {
            fs::create_dir(path).unwrap();
        }
        assert!(!is_copied(&original), "there is none yet");
        leave(&original).unwrap();
        assert!(!is_copied(&original));
        let for_group = std::os::unix::fs::PermissionsExt::from_mode(0o660);
        fs::set_permissions(original.join(MARK), for_group).unwrap();
        assert!(!is_copied(&original), "Kubernetes does that to a volume");
        fs::copy(original.join(MARK), copy.join(MARK)).unwrap();
        assert!(is_copied(&copy));
        fs::rename(&original, dir.path().join("c")).unwrap();
        assert!(!is_copied(&dir.path().join("c")), "moved, not copied");
    }

    /// Marks of released versions have the time that the standard library reports.
    #[cfg(not(target_env = "musl"))]
    #[test]
    fn the_time_of_creation_is_that_of_the_standard_library() {
        let file = tempfile::tempfile().unwrap();
        let expected = file.metadata().unwrap().created().ok();
        let found = created(&file).map(|it| SystemTime::UNIX_EPOCH + it);
        assert_eq!(found, expected);
    }

    #[test]
    fn it_is_renewed_only_after_the_log_was_written() {
        let dir = tempfile::tempdir().unwrap();
        let mark = || fs::read(dir.path().join(MARK)).unwrap();
        let log = dir.path().join("log");
        fs::create_dir(&log).unwrap();
        fs::write(log.join("1"), "old").unwrap();
        let write = |when| {
            let file = File::options().write(true).open(log.join("1")).unwrap();
            file.set_modified(when).unwrap();
        };
        write(SystemTime::UNIX_EPOCH);
        leave(dir.path()).unwrap();
        let first = mark();
        renew(dir.path()).unwrap();
        assert_eq!(mark(), first);
        write(SystemTime::now() + Duration::from_secs(1));
        renew(dir.path()).unwrap();
        assert_ne!(mark(), first);
        for lost in [&[][..], &[0; 30]] {
            fs::write(dir.path().join(MARK), lost).unwrap();
            assert!(!is_copied(dir.path()), "lost with the power");
        }
    }

    #[test]
    fn an_old_mark_does_not_fit_into_the_file_of_the_new_one() {
        let dir = tempfile::tempdir().unwrap();
        leave(dir.path()).unwrap();
        let old = fs::read(dir.path().join(MARK)).unwrap();
        leave(dir.path()).unwrap();
        leave(dir.path()).unwrap();
        assert!(!is_copied(dir.path()));
        // A restored backup may also overwrite the existing files like this.
        fs::write(dir.path().join(MARK), old).unwrap();
        assert!(is_copied(dir.path()));
    }
}
