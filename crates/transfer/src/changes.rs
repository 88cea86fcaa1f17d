//! Reads the lines of changed items: from a file, or from an incremental export through its manifests.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::error::{Error, Problem};
use crate::s3::{DATA, FILES, SUMMARY, Summary};
use crate::scanner::Scanner;
use crate::text::{self, Bytes};
use crate::{find, shape};

/// The view whose lines have the item from before the period.
pub const BOTH_IMAGES: &str = "NEW_AND_OLD_IMAGES";
/// The view whose lines have only the item from after the period.
pub const NEW_IMAGE: &str = "NEW_IMAGE";

/// What the summary of an incremental export says about its lines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Export {
    /// The `TableId` of the table in which the changes were made.
    pub table_id: String,
    /// The name of that table.
    pub table: String,
    /// Which images its lines have.
    pub view: String,
    /// The start of its period, like `2015-08-30T12:36:00.123Z`.
    pub from_time: Option<String>,
    /// The end of its period.
    pub to_time: Option<String>,
}

/// The files to read.
#[derive(Debug)]
pub struct Changes {
    /// `None` for loose lines, which must name their table and their view.
    pub export: Option<Export>,
    /// Each file, and the number of its lines if a manifest has it.
    files: Vec<(PathBuf, Option<u64>)>,
}

/// Takes a file's name, a line's number, and the JSON object that begins there.
pub type Take<'a> = dyn FnMut(&str, u64, &str) -> Result<(), String> + 'a;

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
            export_from_time: Option<String>,
            export_to_time: Option<String>,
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
        let identity: Identity = find::manifest(&file)?;
        let source = find::s3_parts(folder, &folder.join("..").join(DATA), &summary, "")?;
        Ok(Self {
            export: Some(Export {
                table_id: identity.table_id,
                table: source.name.unwrap_or_default(),
                view: view.to_owned(),
                from_time: identity.export_from_time,
                to_time: identity.export_to_time,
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
