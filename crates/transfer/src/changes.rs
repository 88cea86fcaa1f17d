//! Reads the lines of changed items: from a file, or from an incremental export through its manifests.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::error::{Error, Problem, quoted};
use crate::s3::{DATA, FILES, SUMMARY, Summary};
use crate::scanner::Scanner;
use crate::text::{self, Bytes};
use crate::{find, shape};

/// The view whose lines have the item from before the period.
pub const BOTH_IMAGES: &str = "NEW_AND_OLD_IMAGES";

/// The table in which the changes were made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    /// Its `TableId`.
    pub id: String,
    /// Its name.
    pub name: String,
}

/// The files to read.
#[derive(Debug)]
pub struct Changes {
    /// The table of an export, whose view has both images. Loose lines must name table and view.
    pub export: Option<Origin>,
    /// Each file, and the number of its lines if a manifest has it.
    files: Vec<(PathBuf, Option<u64>)>,
}

/// Takes a file's name, a line's number, and the JSON object that begins there.
pub type Take<'a> = dyn FnMut(&str, u64, &str) -> Result<(), String> + 'a;

/// Fails unless the lines of this view tell updates from inserts.
pub fn check_view(view: &str) -> Result<(), String> {
    if view == BOTH_IMAGES {
        return Ok(());
    }
    Err(format!(
        "the view {} has no old images: use {BOTH_IMAGES}, or `minidynamo changes`",
        quoted(view)
    ))
}

impl Changes {
    /// Takes a file, `-` for standard input, or the folder or summary of an export.
    pub fn find(path: &Path) -> Result<Self, Error> {
        if path.is_dir() {
            return Self::of_export(path);
        }
        match path.parent() {
            Some(folder) if path.ends_with(SUMMARY) || path.ends_with(FILES) => {
                Self::of_export(folder)
            }
            _ => Ok(Self {
                export: None,
                files: vec![(path.to_owned(), None)],
            }),
        }
    }

    fn of_export(folder: &Path) -> Result<Self, Error> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Identity {
            table_id: String,
        }
        let file = folder.join(SUMMARY);
        if !file.exists() {
            let problem = format!(
                "it has no {SUMMARY}: give the folder AWSDynamoDB/ID of a completed incremental export"
            );
            return Err(Error::new(folder.display(), problem));
        }
        let refused = |problem: &str| Error::new(file.display(), problem);
        let summary: Summary = find::manifest(&file)?;
        if summary.export_type.as_deref() != Some("INCREMENTAL_EXPORT") {
            return Err(refused(
                "a full export has no changes: give an incremental export, or use `minidynamo import`",
            ));
        }
        if summary.output_format.as_deref() == Some("ION") {
            return Err(refused(shape::ION));
        }
        let view = summary.output_view.as_deref();
        let view = view.ok_or_else(|| refused("it has no outputView: download it again"))?;
        check_view(view).map_err(|problem| refused(&problem))?;
        let source = find::s3_parts(folder, &folder.join("..").join(DATA), &summary, "")?;
        Ok(Self {
            export: Some(Origin {
                id: find::manifest::<Identity>(&file)?.table_id,
                name: source.name.unwrap_or_default(),
            }),
            files: source.files,
        })
    }

    /// Reads each file once, and holds one line at a time. An error of `take` ends the reading.
    pub fn read(&self, take: &mut Take<'_>) -> Result<(), Error> {
        for (path, expected) in &self.files {
            let mut name = path.to_string_lossy();
            let bytes: Bytes<'_> = if name == "-" {
                name = "standard input".into();
                Box::new(io::stdin().lock())
            } else {
                Box::new(File::open(path).map_err(|error| find::unreadable(path, error))?)
            };
            let count = read_file(&name, bytes, take)
                .map_err(|it| Error::new(format!("{name}, line {}", it.line), it.text))?;
            if let Some(expected) = expected.filter(|it| *it != count) {
                let problem = format!("it has {count} items, but the manifest says {expected}");
                return Err(Error::new(name, problem));
            }
        }
        Ok(())
    }
}

/// Returns the number of objects.
fn read_file(name: &str, bytes: Bytes<'_>, take: &mut Take<'_>) -> Result<u64, Problem> {
    let text = text::decode(bytes).map_err(|error| Problem::unreadable(1, &error))?;
    // A line has two items.
    let mut scanner = Scanner::new(text).with_room_for(2);
    let mut count = 0;
    while let Some(first) = scanner.peek()? {
        let line = scanner.line;
        if first != b'{' {
            let problem = match first {
                b'[' => "this is an array: give its elements, as `jq '.[]'` prints them",
                _ if scanner.unread().starts_with(b"$ion") => shape::ION,
                _ => "this is no JSON object: give the output of `minidynamo changes`",
            };
            return Err(Problem::at(line, problem));
        }
        let length = scanner.measure()?;
        take(name, line, scanner.value(length)?).map_err(|text| Problem::at(line, text))?;
        scanner.advance(length);
        count += 1;
    }
    Ok(count)
}
