//! Reads a manifest that exceeds one piece. Every release writes it in this form, without spaces:
//!
//! ```text
//! {"format":1,…,"content":{"highest":…,"files":[ "NAME",… ],"changes":[ "NAME",… ],…}}
//! └───────────────── the head ─────────────────┘          └ `BETWEEN` ┘          └ the tail
//! ```
//!
//! A name has no comma and no bracket. So the first bracket after any name ends its list.

use bytes::Bytes;
use serde::de::DeserializeOwned;

use super::{List, MAX_BYTES, Names, Outline, Unread};
use crate::checksum::MAX_FILE_BYTES;
use crate::envelope::{Check, Envelope, check_format};
use crate::{Error, Keyed, Manifest, Repository};

const END_OF_HEAD: &[u8] = br#""files":["#;
const BETWEEN: &[u8] = br#"],"changes":["#;

/// The tail has at most a quarter of a piece.
fn max_tail_bytes(repository: &Repository) -> u64 {
    repository.piece_bytes / 4
}

fn malformed(path: &str) -> Error {
    Error::damaged(path, "is cut or changed: it is no manifest")
}

fn bracket(text: &[u8]) -> Option<usize> {
    // This search is much faster than the one for the position.
    if !text.contains(&b']') {
        return None;
    }
    text.iter().position(|it| *it == b']')
}

/// Finds the head in the first piece.
fn head<'a>(path: &str, start: &'a [u8]) -> Result<&'a [u8], Error> {
    let first_field = start.split(|it| *it == b',').next().unwrap_or_default();
    check_format(path, &[first_field, b"}"].concat())?;
    let mut windows = start.windows(END_OF_HEAD.len());
    let found = windows.position(|it| it == END_OF_HEAD);
    Ok(&start[..found.ok_or_else(|| malformed(path))? + END_OF_HEAD.len()])
}

fn parse<L: DeserializeOwned>(path: &str, parts: &[&[u8]]) -> Result<Keyed<Manifest<L>>, Error> {
    Envelope::open(path, &parts.concat())?.content(path)
}

/// Fails unless the readers would find the head and the tail of a new file.
pub(super) fn check_readable(writer: &Repository, path: &str, file: &[u8]) -> Result<(), Error> {
    let Some(start) = file.get(..writer.piece_bytes as usize) else {
        return Ok(());
    };
    let end = &file[file.len() - max_tail_bytes(writer) as usize..];
    let first_bracket = &end[bracket(end).unwrap_or(0)..];
    let between = if first_bracket.starts_with(BETWEEN) {
        &[]
    } else {
        BETWEEN
    };
    let read = || parse::<Unread>(path, &[head(path, start)?, between, first_bracket]);
    read()
        .map(drop)
        .map_err(|_| Error::unwritable(path, "its table's definition is too large"))
}

/// May check neither the checksum nor the signature. `None` if the file was deleted meanwhile.
pub(super) async fn outline(
    repository: &Repository,
    path: &str,
    start: Bytes,
) -> Result<Option<Keyed<Outline>>, Error> {
    let head = head(path, &start)?;
    check_size(repository, path).await?;
    // A read does not tell a file's size, and a directory would list all files of the copy for it.
    let step = max_tail_bytes(repository);
    let mut at_least = repository.piece_bytes;
    let mut at_most = MAX_BYTES;
    while at_most - at_least > step {
        let middle = u64::midpoint(at_least, at_most);
        if is_longer(repository, path, middle).await? {
            at_least = middle;
        } else {
            at_most = middle;
        }
    }
    // The list of change files is empty in a history, and short in most backups.
    let mut bytes = step;
    let head_bytes = head.len() as u64;
    while bytes <= MAX_FILE_BYTES {
        let first = at_least.saturating_sub(bytes).max(head_bytes);
        let Some(end) = repository.get_range(path, first..at_most).await? else {
            return Ok(None);
        };
        let rest = end.slice(bracket(&end).ok_or_else(|| malformed(path))?..);
        if rest.starts_with(BETWEEN) {
            let place = path.to_owned();
            let head = head.to_vec();
            let read = move || parse(&place, &[&head, &rest]);
            let outline = repository.compute(read).await??;
            repository.checking_key(path, outline.key)?;
            return Ok(Some(outline));
        }
        if first == head_bytes {
            return Err(malformed(path));
        }
        bytes *= 4;
    }
    whole(repository, path, start).await
}

async fn is_longer(repository: &Repository, path: &str, bytes: u64) -> Result<bool, Error> {
    let next = repository.get_range(path, bytes..bytes + 1).await?;
    Ok(next.is_some_and(|it| !it.is_empty()))
}

async fn check_size(repository: &Repository, path: &str) -> Result<(), Error> {
    if is_longer(repository, path, MAX_BYTES).await? {
        return Err(Error::damaged(path, "is larger than any manifest"));
    }
    Ok(())
}

/// Reads all pieces, beginning with `start`. `None` if the file was deleted meanwhile.
pub(super) async fn whole<L: List + DeserializeOwned>(
    repository: &Repository,
    path: &str,
    start: Bytes,
) -> Result<Option<Keyed<Manifest<L>>>, Error> {
    let head = head(path, &start)?.to_vec();
    check_size(repository, path).await?;
    let mut scanner = Scanner::<L>::new(repository, path, &head)?;
    let mut offset = start.len() as u64;
    let mut piece = start.slice(head.len()..);
    loop {
        let added = repository.compute(move || scanner.add(&piece)).await?;
        scanner = added.ok_or_else(|| malformed(path))?;
        let next = offset..MAX_BYTES.min(offset + repository.piece_bytes);
        match repository.get_range(path, next).await? {
            None => return Ok(None),
            Some(next) if next.is_empty() => return scanner.finish(path, &head).map(Some),
            Some(next) => piece = next,
        }
        offset += piece.len() as u64;
    }
}

#[derive(PartialEq, Eq)]
enum Part {
    Files,
    Changes,
    Tail,
}

/// Reads what follows the head.
struct Scanner<L> {
    check: Check,
    /// Where `rest` begins.
    part: Part,
    /// What has arrived, and is not checked yet.
    rest: Vec<u8>,
    max_rest_bytes: usize,
    files: L,
    changes: Names,
}

impl<L: List + DeserializeOwned> Scanner<L> {
    fn new(repository: &Repository, path: &str, head: &[u8]) -> Result<Self, Error> {
        let closed = [head, b"]}}"].concat();
        let envelope = Envelope::open(path, &closed)?;
        let mut check = repository.begin_check(path, &envelope);
        let content = envelope.text().strip_suffix("]}");
        check.add(content.ok_or_else(|| malformed(path))?.as_bytes());
        Ok(Self {
            check,
            part: Part::Files,
            rest: Vec::new(),
            max_rest_bytes: max_tail_bytes(repository) as usize,
            files: L::default(),
            changes: Names::default(),
        })
    }

    /// `None` if the piece can't belong to a manifest.
    fn add(mut self, piece: &[u8]) -> Option<Self> {
        self.rest.extend_from_slice(piece);
        if self.part == Part::Files {
            let names = self.take_names();
            self.files.add_json(&names)?;
            if self.rest.starts_with(BETWEEN) {
                self.take(BETWEEN.len());
                self.part = Part::Changes;
            }
        }
        if self.part == Part::Changes {
            let names = self.take_names();
            self.changes.add_json(&names)?;
            if self.rest.starts_with(b"]") {
                self.part = Part::Tail;
            }
        }
        (self.rest.len() <= self.max_rest_bytes).then_some(self)
    }

    /// Takes the whole names that have arrived, up to the end of their list.
    fn take_names(&mut self) -> Vec<u8> {
        let after_comma = || Some(self.rest.iter().rposition(|it| *it == b',')? + 1);
        let bytes = bracket(&self.rest).or_else(after_comma);
        self.take(bytes.unwrap_or(0))
    }

    fn take(&mut self, bytes: usize) -> Vec<u8> {
        let rest = self.rest.split_off(bytes);
        self.check.add(&self.rest);
        std::mem::replace(&mut self.rest, rest)
    }

    fn finish(mut self, path: &str, head: &[u8]) -> Result<Keyed<Manifest<L>>, Error> {
        // The last brace belongs to the envelope.
        let content = self.rest.strip_suffix(b"}");
        self.check.add(content.ok_or_else(|| malformed(path))?);
        self.check.finish(path)?;
        let mut manifest = parse(path, &[head, BETWEEN, &self.rest])?;
        manifest.content.files = self.files;
        manifest.content.changes = self.changes;
        Ok(manifest)
    }
}
