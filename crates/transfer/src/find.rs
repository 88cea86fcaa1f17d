//! Lists the files in a folder, and checks that an export has all its parts.
//!
//! | a folder with | is |
//! |---|---|
//! | `export.json` and `tables`, or `table.json` | an export of ours, or one table of it |
//! | `manifest-summary.json` | DynamoDB's export to S3 |
//! | `schema.json` and `data` | a table of dynamodump |
//! | `cdk.out` and `manifest.json` | what CDK synthesises: only the stacks in its manifest count |
//! | none of these | its files and folders, in the order of their names |

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use templates::Origin;

use crate::definition::Definition;
use crate::error::{Error, quoted};
use crate::s3::{self, DATA, DataFile, FILES, STARTED, SUMMARY, Summary};
use crate::{assembly, folder, shape, sqlite, text};

/// Ends the search in folders that link to each other.
const MAX_DEPTH: usize = 8;
/// The largest JSON value in a manifest. `manifest-files.json` has one for each file.
pub(crate) const MAX_MANIFEST_BYTES: usize = 16 << 20;

/// Files that belong together.
#[derive(Debug, Default)]
pub(crate) struct Source {
    /// The table's name in a manifest.
    pub(crate) name: Option<String>,
    /// A definition, and the file that has it.
    pub(crate) definition: Option<(PathBuf, Definition)>,
    /// Each file, and the number of its items if a manifest has it.
    pub(crate) files: Vec<(PathBuf, Option<u64>)>,
    /// Whether the files must be all pages of a scan.
    pub(crate) is_whole_scan: bool,
    /// What a manifest says about a template.
    pub(crate) origin: Origin,
    /// Whether its one file is a database, which should be DynamoDB Local's.
    pub(crate) is_database: bool,
}

pub(crate) fn sources(path: &Path, depth: usize, found: &mut Vec<Source>) -> Result<(), Error> {
    let has = |name: &str| path.join(name).exists();
    let metadata = fs::metadata(path).map_err(|error| unreadable(path, error))?;
    if !metadata.is_dir() {
        found.push(Source {
            files: vec![(path.to_owned(), None)],
            is_database: sqlite::is_database(path),
            ..Source::default()
        });
    } else if is_our_export(path) {
        our_export(path, found)?;
    } else if is_our_table(path) {
        found.push(our_table(path)?);
    } else if has(SUMMARY) || has(FILES) || has(STARTED) {
        found.push(s3_export(path)?);
    } else if has("schema.json") && has("data") {
        found.push(dynamodump(path)?);
    } else if depth == MAX_DEPTH {
        return Err(Error::new(
            path.display(),
            "the folders are nested too deep",
        ));
    } else if assembly::is_assembly(path) {
        assembly::sources(path, depth, found)?;
    } else {
        let mut entries = entries(path)?;
        entries.retain(|entry| !sqlite::is_companion(entry));
        // A definition comes before the items beside it.
        entries.sort_by_key(|entry| !entry.ends_with("schema.json"));
        for entry in entries {
            sources(&entry, depth + 1, found)?;
        }
    }
    Ok(())
}

pub(crate) fn unreadable(path: &Path, error: impl std::fmt::Display) -> Error {
    Error::new(path.display(), format!("can't read it: {error}"))
}

/// Leaves out hidden files, the system's files and Markdown. `page-9` comes before `page-10`.
pub(crate) fn entries(folder: &Path) -> Result<Vec<PathBuf>, Error> {
    let mut entries = Vec::new();
    for entry in fs::read_dir(folder).map_err(|error| unreadable(folder, error))? {
        let entry = entry.map_err(|error| unreadable(folder, error))?;
        let (name, path) = (entry.file_name().into_encoded_bytes(), entry.path());
        let is_hidden = name.starts_with(b".") || crate::is_system_file(&entry);
        if !is_hidden && path.extension().is_none_or(|it| it != "md") {
            let runs = name.chunk_by(|a, b| a.is_ascii_digit() && b.is_ascii_digit());
            let order: Vec<_> = runs.map(|run| (run.len(), run.to_vec())).collect();
            entries.push((order, path));
        }
    }
    entries.sort();
    Ok(entries.into_iter().map(|(_, path)| path).collect())
}

/// Fails once it has handed out the bytes that are left.
struct Limited<'a, R> {
    text: R,
    left: &'a Cell<usize>,
}

impl<R: Read> Read for Limited<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.text.read(buffer)?;
        let too_long = || format!("it has JSON of more than {} MiB", MAX_MANIFEST_BYTES >> 20);
        let left = self.left.get().checked_sub(count);
        self.left
            .set(left.ok_or_else(|| io::Error::other(too_long()))?);
        Ok(count)
    }
}

/// Visits the JSON values in a manifest. `left` limits the bytes, and `visit` may raise it.
fn visit_values<T: DeserializeOwned>(
    path: &Path,
    left: &Cell<usize>,
    mut visit: impl FnMut(T) -> Result<(), Error>,
) -> Result<(), Error> {
    if !path.exists() {
        return Err(missing(path));
    }
    let text = File::open(path).and_then(|file| text::decode(Box::new(file)));
    let text = text.map_err(|error| unreadable(path, error))?;
    let text = BufReader::new(Limited { text, left });
    for value in serde_json::Deserializer::from_reader(text).into_iter() {
        visit(value.map_err(|error| unreadable(path, error))?)?;
    }
    Ok(())
}

pub(crate) fn manifest<T: DeserializeOwned>(path: &Path) -> Result<T, Error> {
    let mut last = None;
    visit_values(path, &Cell::new(MAX_MANIFEST_BYTES), |value| {
        last = Some(value);
        Ok(())
    })?;
    last.ok_or_else(|| unreadable(path, "it is empty"))
}

fn missing(path: &Path) -> Error {
    Error::new(path.display(), "this part of the export is missing")
}

/// A file or folder that a manifest names. It must be in this folder, and may be unzipped.
pub(crate) fn part(folder: &Path, name: &str) -> Result<PathBuf, Error> {
    if name.contains('/') || matches!(name, "" | "." | "..") {
        let problem = format!("the manifest names {}, which is not in it", quoted(name));
        return Err(Error::new(folder.display(), problem));
    }
    let paths = [name, name.trim_end_matches(".gz")].map(|name| folder.join(name));
    let found = paths.iter().find(|path| path.exists());
    found.cloned().ok_or_else(|| missing(&paths[0]))
}

fn check_total(manifest: &Path, total: u64, source: Source) -> Result<Source, Error> {
    let counts = source.files.iter().filter_map(|(_, count)| *count);
    let sum = counts.fold(0, u64::saturating_add);
    if sum != total {
        let problem = format!("the manifest counts {total} items, but {sum} in the parts");
        return Err(Error::new(manifest.display(), problem));
    }
    Ok(source)
}

/// Also one that is incomplete.
fn is_our_export(path: &Path) -> bool {
    let tables = entries(&path.join(folder::TABLES)).unwrap_or_default();
    tables.iter().any(|table| is_our_table(table))
        || manifest::<folder::Export>(&path.join(folder::EXPORT_FILE)).is_ok()
}

fn is_our_table(path: &Path) -> bool {
    #[derive(Deserialize)]
    struct Marks {
        #[serde(rename = "Parts")]
        _parts: serde::de::IgnoredAny,
    }
    let is_in_export = path.parent().is_some_and(|it| it.ends_with(folder::TABLES));
    is_in_export && path.join("part-00000.json.gz").exists()
        || manifest::<Marks>(&path.join(folder::TABLE_FILE)).is_ok()
}

fn our_export(path: &Path, found: &mut Vec<Source>) -> Result<(), Error> {
    let file = path.join(folder::EXPORT_FILE);
    let export: folder::Export = manifest(&file)?;
    if export.minidynamo_export != folder::FORMAT {
        let format = export.minidynamo_export;
        let problem = format!("this version can't read exports of format {format}");
        return Err(Error::new(file.display(), problem));
    }
    let mut seen = BTreeSet::new();
    for name in &export.tables {
        let table = part(&path.join(folder::TABLES), name)?;
        if table.canonicalize().is_ok_and(|it| !seen.insert(it)) {
            let problem = "two tables share this folder: copy the original export to a \
                           case-sensitive file system";
            return Err(Error::new(table.display(), problem));
        }
        found.push(our_table(&table)?);
    }
    Ok(())
}

fn our_table(path: &Path) -> Result<Source, Error> {
    let file = path.join(folder::TABLE_FILE);
    let table: folder::Table = manifest(&file)?;
    let expiry = &table.time_to_live_description;
    let expires = matches!(
        expiry["TimeToLiveStatus"].as_str(),
        Some("ENABLED" | "ENABLING")
    );
    let expiry = expiry["AttributeName"].as_str().filter(|_| expires);
    let definition = Definition {
        expiry: expiry.map(str::to_owned),
        table: table.table,
        tags: table.tags,
    };
    let mut source = defined(path, &file, definition);
    for it in &table.parts {
        source
            .files
            .push((part(path, &it.file)?, Some(it.item_count)));
    }
    check_total(&file, table.item_count, source)
}

/// A table in a folder. It has the folder's name if its definition has none.
fn defined(folder: &Path, file: &Path, definition: Definition) -> Source {
    let name = definition.name().or_else(|| folder.file_name()?.to_str());
    Source {
        name: name.map(str::to_owned),
        definition: Some((file.to_owned(), definition)),
        ..Source::default()
    }
}

fn s3_export(path: &Path) -> Result<Source, Error> {
    let file = path.join(SUMMARY);
    let summary: Summary = manifest(&file)?;
    if summary.export_type.as_deref() == Some("INCREMENTAL_EXPORT") {
        return Err(Error::new(file.display(), shape::INCREMENTAL));
    }
    if summary.output_format.as_deref() == Some("ION") {
        return Err(Error::new(file.display(), shape::ION));
    }
    let advice = ". If you have changed it, import the folder `data`";
    s3_parts(path, &path.join(DATA), &summary, advice)
}

/// The files in `data` that the manifest in `path` lists. `advice` ends the error for a wrong checksum.
pub(crate) fn s3_parts(
    path: &Path,
    data: &Path,
    summary: &Summary,
    advice: &str,
) -> Result<Source, Error> {
    let mut source = Source {
        name: summary.table_arn.rsplit('/').next().map(str::to_owned),
        ..Source::default()
    };
    let (list, left) = (path.join(FILES), Cell::new(MAX_MANIFEST_BYTES));
    visit_values(&list, &left, |it: DataFile| {
        left.set(MAX_MANIFEST_BYTES);
        s3::check_count(source.files.len() + 1).map_err(|why| Error::new(list.display(), why))?;
        let name = it.data_file_s3_key.rsplit('/').next().unwrap_or_default();
        let file = part(data, name)?;
        check_sum(&file, &it, advice)?;
        source.files.push((file, Some(it.item_count)));
        Ok(())
    })?;
    check_total(&path.join(SUMMARY), summary.item_count, source)
}

/// The checksum is that of the gzipped file. One that was unpacked has only its count.
fn check_sum(path: &Path, listed: &DataFile, advice: &str) -> Result<(), Error> {
    let check = || {
        let (start, file) = text::peek(Box::new(File::open(path)?), 2)?;
        Ok::<_, std::io::Error>(start != text::GZIP || listed.matches(file)?)
    };
    if check().map_err(|error| unreadable(path, error))? {
        return Ok(());
    }
    let problem = format!("its checksum is not the one in the manifest: download it again{advice}");
    Err(Error::new(path.display(), problem))
}

/// The count in its schema is an estimate. But its pages are numbered.
fn dynamodump(path: &Path) -> Result<Source, Error> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Described {
        table: Value,
    }
    let (file, data) = (path.join("schema.json"), path.join("data"));
    let definition = Definition {
        table: manifest::<Described>(&file)?.table,
        ..Definition::default()
    };
    let mut source = defined(path, &file, definition);
    source.is_whole_scan = true;
    for (page, expected) in entries(&data)?.into_iter().zip(1_u64..) {
        let name = page.file_name().unwrap_or_default().to_string_lossy();
        let number = name.split('.').next().and_then(|it| it.parse::<u64>().ok());
        if number.is_some_and(|number| number > expected) {
            return Err(missing(&data.join(format!("{expected:04}.json"))));
        }
        source.files.push((page, None));
    }
    // An empty table has a page too, and a dump of only the schema has no `data`.
    if source.files.is_empty() {
        return Err(missing(&data.join("0001.json")));
    }
    Ok(source)
}
