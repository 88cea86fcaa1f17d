//! Lists a page of a directory, in the order of a bucket.
//!
//! A folder returns its names in any order, so a list reads all of them. But it opens only the
//! subfolders that its page needs, and asks only for the sizes of that page's files.

use std::cmp::Ordering;
use std::fs::{self, Metadata};
use std::io;

use backup::Entry;

use super::{Directory, entries, existing, has_file, is_unfinished, listed};
use crate::paths::checked;
use crate::waiting::Caller;

/// A list keeps so many more names than it needs, because some may be empty folders, or gone.
const SPARE_NAMES: usize = 1000;

/// Where a page begins, and so in which direction it goes.
#[derive(Clone, Copy)]
pub(crate) enum Start<'a> {
    After(&'a str),
    Before(&'a str),
}

impl Start<'_> {
    fn order(self, one: &str, other: &str) -> Ordering {
        match self {
            Self::After(_) => one.cmp(other),
            Self::Before(_) => other.cmp(one),
        }
    }

    /// Whether the page may have this file, or a file in this folder.
    fn admits(self, path: &str) -> bool {
        let (Self::After(start) | Self::Before(start)) = self;
        self.order(start, path).is_lt() || path.ends_with('/') && start.starts_with(path)
    }
}

impl Directory {
    /// Up to `limit` files. It skips names that we would not write.
    pub(crate) fn files(
        &self,
        prefix: &str,
        start: Start<'_>,
        limit: usize,
        caller: &Caller,
    ) -> io::Result<Vec<Entry>> {
        self.page(prefix, start, limit, caller, |path, files| {
            if path.ends_with('/') {
                files.extend(self.files(path, start, limit - files.len(), caller)?);
            } else if checked(path).is_ok() {
                let found = existing(fs::metadata(self.root.join(path)))?.filter(Metadata::is_file);
                files.extend(found.map(|it| listed(path, &it)).transpose()?);
            }
            Ok(())
        })
    }

    /// The names of up to `limit` folders that have a file at any depth.
    pub(crate) fn folders(
        &self,
        prefix: &str,
        after: &str,
        limit: usize,
        caller: &Caller,
    ) -> io::Result<Vec<String>> {
        self.page(prefix, Start::After(after), limit, caller, |path, names| {
            // One that can't be read, like `lost+found`, fails only those who look into it.
            if let Some(folder) = path.strip_suffix('/').filter(|_| path > after)
                && has_file(&self.root.join(folder)).unwrap_or(true)
            {
                names.extend(folder.strip_prefix(prefix).map(str::to_owned));
            }
            Ok(())
        })
    }

    /// Gives `add` the paths in one folder in order, until the page is full.
    fn page<T>(
        &self,
        prefix: &str,
        start: Start<'_>,
        limit: usize,
        caller: &Caller,
        add: impl Fn(&str, &mut Vec<T>) -> io::Result<()>,
    ) -> io::Result<Vec<T>> {
        let (mut page, mut done) = (Vec::new(), None);
        let most = limit.saturating_add(SPARE_NAMES);
        loop {
            let paths = self.scan(prefix, (start, done.as_deref()), most, caller)?;
            for path in &paths {
                caller.keep_waiting()?;
                add(path, &mut page)?;
                if page.len() >= limit {
                    return Ok(page);
                }
            }
            done = paths.into_iter().nth(most - 1);
            if done.is_none() {
                return Ok(page);
            }
        }
    }

    /// The first `most` paths in one folder that follow `done`. Those of folders end with `/`.
    fn scan(
        &self,
        prefix: &str,
        (start, done): (Start<'_>, Option<&str>),
        most: usize,
        caller: &Caller,
    ) -> io::Result<Vec<String>> {
        let keep_first = |paths: &mut Vec<String>| {
            paths.sort_by(|one, other| start.order(one, other));
            paths.truncate(most);
        };
        let named = |it: io::Error| io::Error::new(it.kind(), format!("{prefix}: {it}"));
        let (mut paths, mut last) = (Vec::new(), None::<String>);
        for entry in entries(&self.root.join(prefix)).map_err(named)? {
            caller.keep_waiting()?;
            let entry = entry?;
            let name = entry.file_name();
            let Some((name, kind)) = name.to_str().zip(existing(entry.file_type())?) else {
                continue;
            };
            let is_folder = kind.is_dir() || kind.is_symlink() && entry.path().is_dir();
            let path = [prefix, name, if is_folder { "/" } else { "" }].concat();
            if start.admits(&path)
                && done.is_none_or(|done| start.order(done, &path).is_lt())
                && last
                    .as_ref()
                    .is_none_or(|it| start.order(&path, it).is_lt())
                && (is_folder || !is_unfinished(&entry))
            {
                paths.push(path);
            }
            if paths.len() / 2 >= most {
                keep_first(&mut paths);
                last = paths.last().cloned();
            }
        }
        keep_first(&mut paths);
        Ok(paths)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn empty_folders_do_not_end_a_page() {
        let root = tempfile::tempdir().unwrap();
        for number in 0..3 * SPARE_NAMES {
            fs::create_dir(root.path().join(format!("{number:04}"))).unwrap();
        }
        let store = crate::directory_on_demand(root.path().to_owned());
        store.put("1500/a", "".into()).await.unwrap();
        assert_eq!(store.list_page("", "", 1).await.unwrap()[0].path, "1500/a");
        assert_eq!(store.list_back("", "9", 1).await.unwrap()[0].path, "1500/a");
        assert_eq!(store.folders_page("", "", 1).await.unwrap(), ["1500"]);
    }
}
