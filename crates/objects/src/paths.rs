//! The paths that a store accepts, and their order.

use backup::Entry;
use object_store::path::Path;

use crate::errors::Outcome;

/// S3's limit.
const MAX_PATH_BYTES: usize = 1024;

/// Refuses a path that could lead outside of the store, or that has a second spelling.
pub(crate) fn checked(path: &str) -> Outcome<String> {
    let parsed = Path::parse(path).ok().map(String::from);
    let parsed = parsed.filter(|it| it == path && path.len() <= MAX_PATH_BYTES);
    Ok(parsed.ok_or_else(|| format!("{path:?} is not a valid path"))?)
}

pub(crate) fn checked_file(path: &str) -> Outcome<String> {
    if path.is_empty() {
        return Err("a file needs a name".into());
    }
    checked(path)
}

/// The beginning of all paths below a folder.
pub(crate) fn below(folder: &str) -> Outcome<String> {
    Ok(checked(folder)? + if folder.is_empty() { "" } else { "/" })
}

/// What stands before the last `/`.
pub(crate) fn folder_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(folder, _)| folder)
}

pub(crate) fn keep_first(files: &mut Vec<Entry>, limit: usize) {
    files.sort_unstable_by(|a, b| a.path.cmp(&b.path));
    files.truncate(limit);
}
