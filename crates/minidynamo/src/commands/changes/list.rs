//! Where the lines of `changes` go: to standard output, or to a file that appears when it is whole.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;
use tokio::sync::oneshot;

use crate::commands::writer::new_file::folder_of;
use crate::failure::Failure;
use crate::output;

pub(super) enum List {
    StandardOutput,
    File {
        path: PathBuf,
        /// It is removed unless the list is finished.
        temporary: NamedTempFile,
    },
}

impl List {
    pub(super) fn new(file: Option<&Path>) -> Result<Self, Failure> {
        let Some(path) = file else {
            return Ok(Self::StandardOutput);
        };
        if path.symlink_metadata().is_ok_and(|it| !it.is_file()) {
            return Err(Failure::usage(format!(
                "{} is no regular file: give --file the name of one",
                path.display()
            )));
        }
        let temporary = NamedTempFile::with_prefix_in(".incomplete-", folder_of(path));
        Ok(Self::File {
            path: path.to_owned(),
            temporary: temporary.map_err(|error| unwritable(path, &error))?,
        })
    }

    /// Adds whole lines. Returns `false` if the reader has closed the pipe.
    pub(super) async fn add(&mut self, lines: String) -> Result<bool, Failure> {
        if let Self::File { path, temporary } = self {
            let written = temporary.write_all(lines.as_bytes());
            return written
                .map(|()| true)
                .map_err(|error| unwritable(path, &error));
        }
        match print(lines).await {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
            Err(error) => Err(Failure::new(format!(
                "can't write to standard output: {error}"
            ))),
        }
    }

    pub(super) fn finish(self) -> Result<(), Failure> {
        let Self::File { path, temporary } = self else {
            return Ok(());
        };
        let synced = temporary.as_file().sync_all();
        let renamed = synced.and_then(|()| temporary.persist(&path).map_err(|it| it.error));
        renamed.map(drop).map_err(|error| unwritable(&path, &error))
    }

    /// Whether a progress bar would not mix with its lines on the screen.
    pub(super) fn goes_to_a_file(&self) -> bool {
        matches!(self, Self::File { .. })
            || std::fs::metadata("/dev/stdout").is_ok_and(|it| it.is_file())
    }
}

/// Writes on another thread, so that a slow reader holds up neither the lease nor Ctrl-C. The
/// runtime would wait for a thread of its own before the process ends.
async fn print(text: String) -> io::Result<()> {
    let (sender, written) = oneshot::channel();
    std::thread::Builder::new().spawn(move || {
        let mut out = io::stdout().lock();
        let shown = output::terminal::safe_for(&out, text.as_bytes(), &[]);
        let _ = sender.send(out.write_all(&shown).and_then(|()| out.flush()));
    })?;
    written.await.map_err(io::Error::other)?
}

fn unwritable(path: &Path, error: &io::Error) -> Failure {
    Failure::new(format!("can't write {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[tokio::test]
    async fn only_a_whole_list_replaces_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("bad.jsonl");
        fs::write(&path, "earlier").unwrap();
        for (is_whole, content) in [(false, "earlier"), (true, "line\n")] {
            let mut list = List::new(Some(&path)).unwrap();
            assert_eq!(list.add("line\n".to_owned()).await, Ok(true));
            if is_whole {
                list.finish().unwrap();
            } else {
                drop(list);
            }
            assert_eq!(fs::read_to_string(&path).unwrap(), content);
            assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);
        }
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert!(List::new(Some(folder.path())).is_err());
    }
}
