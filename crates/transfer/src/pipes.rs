//! Lets standard input and named pipes be read more than once.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Seek as _, SeekFrom};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};

/// The path that stands for standard input.
pub(crate) const STDIN: &str = "-";

/// The open files that stand for some paths.
#[derive(Debug, Default)]
pub(crate) struct Pipes(BTreeMap<PathBuf, Held>);

#[derive(Debug)]
struct Held {
    file: File,
    /// Where the input begins. A shell may have read the bytes before it.
    start: u64,
}

impl Pipes {
    /// Standard input needs no copy if it is a regular file, as after `<`.
    pub(crate) fn hold_redirected_stdin(&mut self) -> io::Result<()> {
        let mut file = stdin()?;
        if file.metadata()?.is_file() {
            let start = file.stream_position()?;
            self.0.insert(STDIN.into(), Held { file, start });
        }
        Ok(())
    }

    /// Whether a second [`open`](Self::open) gives the same bytes.
    pub(crate) fn can_reopen(&self, path: &Path) -> bool {
        self.0.contains_key(path) || path != Path::new(STDIN) && path.is_file()
    }

    /// Reads a pipe to its end, into a temporary file that has no name.
    pub(crate) fn copy(&mut self, path: &Path) -> io::Result<()> {
        let mut file = tempfile::tempfile()?;
        io::copy(&mut self.open(path)?, &mut file)?;
        self.0.insert(path.to_owned(), Held { file, start: 0 });
        Ok(())
    }

    /// Opens any path at its beginning.
    pub(crate) fn open(&self, path: &Path) -> io::Result<File> {
        match self.0.get(path) {
            Some(held) => {
                let mut file = held.file.try_clone()?;
                file.seek(SeekFrom::Start(held.start))?;
                Ok(file)
            }
            None if path == Path::new(STDIN) => stdin(),
            None => File::open(path),
        }
    }
}

fn stdin() -> io::Result<File> {
    Ok(io::stdin().as_fd().try_clone_to_owned()?.into())
}
