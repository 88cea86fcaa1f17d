//! The list that `changes` prints.
//!
//! Each line names the number of lines, so that `undo` notices a list that was cut off. That number
//! is known last, so the lines wait in a temporary file.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Seek as _, Write};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;
use tokio::sync::oneshot;

use crate::commands::writer::new_file::folder_of;
use crate::commands::writer::plan::unusable_copy;
use crate::failure::Failure;
use crate::output;

const LINE_START: &str = r#"{"Metadata":{"#;
/// Standard output gets whole lines, about this many bytes at a time.
const CHUNK_BYTES: usize = 64 << 10;

pub(super) struct List {
    /// The lines without [`LINE_START`].
    waiting: BufWriter<File>,
    length: u64,
    /// `None`: standard output.
    file: Option<PathBuf>,
}

impl List {
    pub(super) fn new(file: Option<&Path>) -> Result<Self, Failure> {
        if let Some(path) = file.filter(|it| it.symlink_metadata().is_ok_and(|it| !it.is_file())) {
            return Err(Failure::usage(format!(
                "{} is no regular file: give --file the name of one",
                path.display()
            )));
        }
        let waiting = tempfile::tempfile_in(file.map_or_else(std::env::temp_dir, folder_of));
        Ok(Self {
            waiting: BufWriter::new(waiting.map_err(|error| unwritable(file, &error))?),
            length: 0,
            file: file.map(Path::to_owned),
        })
    }

    pub(super) fn add(&mut self, line: &str) -> Result<(), Failure> {
        let rest = line.strip_prefix(LINE_START);
        let rest = rest.ok_or_else(|| {
            Failure::new("can't read the router's answer: a line lacks its Metadata")
        })?;
        self.length += 1;
        writeln!(self.waiting, "{rest}").map_err(|error| unwritable(self.file.as_deref(), &error))
    }

    /// Returns `false` if the reader has closed the pipe.
    pub(super) async fn deliver(self) -> Result<bool, Failure> {
        let path = self.file.as_deref();
        let waiting = self
            .waiting
            .into_inner()
            .map_err(|error| unwritable(path, error.error()))?;
        let length = self.length;
        let Some(path) = path else {
            return match on_a_thread(move || copy(&waiting, length, print)).await {
                Ok(()) => Ok(true),
                Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
                Err(error) => Err(Failure::new(format!(
                    "can't write to standard output: {error}"
                ))),
            };
        };
        let save = async {
            let (mut file, temporary) = NamedTempFile::new_in(folder_of(path))?.into_parts();
            on_a_thread(move || {
                copy(&waiting, length, |chunk| file.write_all(chunk))?;
                file.sync_all()
            })
            .await?;
            temporary.persist(path)?;
            Ok(true)
        };
        save.await.map_err(|error| unwritable(Some(path), &error))
    }
}

fn copy(
    waiting: &File,
    length: u64,
    mut out: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let mut waiting = BufReader::new(waiting);
    waiting.rewind()?;
    let mut chunk = Vec::new();
    for _ in 0..length {
        write!(chunk, r#"{LINE_START}"LineCount":{{"N":"{length}"}},"#)?;
        waiting.read_until(b'\n', &mut chunk)?;
        if chunk.len() >= CHUNK_BYTES {
            out(&chunk)?;
            chunk.clear();
        }
    }
    out(&chunk)
}

fn print(lines: &[u8]) -> io::Result<()> {
    let mut out = io::stdout().lock();
    let shown = output::terminal::safe_for(&out, lines, &[]);
    out.write_all(&shown).and_then(|()| out.flush())
}

/// So a slow reader or disk does not hold up Ctrl-C. The runtime would wait for a thread of its own
/// before the process ends.
async fn on_a_thread(work: impl FnOnce() -> io::Result<()> + Send + 'static) -> io::Result<()> {
    let (sender, done) = oneshot::channel();
    std::thread::Builder::new().spawn(move || sender.send(work()))?;
    done.await.map_err(io::Error::other)?
}

fn unwritable(file: Option<&Path>, error: &io::Error) -> Failure {
    match file {
        Some(path) => Failure::new(format!("can't write {}: {error}", path.display())),
        None => unusable_copy(error),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[tokio::test]
    async fn the_file_appears_whole_and_each_line_names_their_number() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("bad.jsonl");
        let list = || {
            let mut list = List::new(Some(&path)).unwrap();
            list.add(r#"{"Metadata":{"a":1}}"#).unwrap();
            list.add(r#"{"Metadata":{"a":2}}"#).unwrap();
            list
        };
        drop(list());
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);

        assert_eq!(list().deliver().await, Ok(true));
        let line = |a| format!("{{\"Metadata\":{{\"LineCount\":{{\"N\":\"2\"}},\"a\":{a}}}}}\n");
        assert_eq!(fs::read_to_string(&path).unwrap(), line(1) + &line(2));
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);
        assert!(List::new(Some(folder.path())).is_err());
    }
}
