//! Lists the files of a copy. There may be millions, so only the writer of its manifest lists all.

use crate::{Entry, Error, FileName, Folder, LISTED_AT_ONCE};

type Files = Vec<(FileName, Entry)>;

impl Folder {
    /// The first files of a copy, in order, and whether more may follow.
    pub(crate) async fn first_copy_files(&self, copy: u64) -> Result<(Files, bool), Error> {
        self.copy_files_after(copy, "").await
    }

    async fn copy_files_after(&self, copy: u64, after: &str) -> Result<(Files, bool), Error> {
        let folder = self.copy_path(copy);
        let page = self.repository.list(&folder, after, LISTED_AT_ONCE).await?;
        let is_full = page.len() == LISTED_AT_ONCE;
        Ok((named(&folder, page), is_full))
    }

    /// The files of a copy that follow `after`, which moves on. It is `None` at the end.
    pub(crate) async fn next_copy_files(
        &self,
        copy: u64,
        after: &mut Option<String>,
    ) -> Result<Files, Error> {
        let folder = self.copy_path(copy);
        Ok(named(&folder, self.next_page(&folder, after).await?))
    }

    /// The file of a copy with the highest number.
    async fn last_copy_file(&self, copy: u64) -> Result<Option<(FileName, Entry)>, Error> {
        if self.repository.is_directory() {
            let folder = self.copy_path(copy);
            let after_digits = self.in_copy(copy, ":");
            let last = self.repository.list_back(&folder, &after_digits, 1).await?;
            return Ok(named(&folder, last).pop());
        }
        // A bucket can't list backwards. No file has the number `beyond`, or a higher one.
        let mut first = 0;
        let mut beyond = 10_u64.pow(14);
        let mut last = None;
        while first < beyond {
            let middle = u64::midpoint(first, beyond).min(2 * first);
            let after = self.in_copy(copy, &format!("{middle:014}"));
            let (mut files, may_go_on) = self.copy_files_after(copy, &after).await?;
            match files.pop() {
                Some(file) if !may_go_on => return Ok(Some(file)),
                Some(file) => {
                    first = file.0.number.max(middle).saturating_add(1);
                    last = Some(file);
                }
                None => beyond = middle,
            }
        }
        Ok(last)
    }

    /// How many items an incomplete copy has so far.
    pub async fn copied_items(&self, copy: u64) -> Result<u64, Error> {
        let last = self.last_copy_file(copy).await?;
        Ok(last.map_or(0, |(name, _)| name.number))
    }

    /// The size of the files of a copy with so many items. For a large one it is an estimate: a copy
    /// is in the order of the hashes, so its first files are a sample.
    pub async fn stored_bytes(&self, copy: u64, items: u64) -> Result<u64, Error> {
        let (files, may_go_on) = self.first_copy_files(copy).await?;
        let bytes: u64 = files.iter().map(|(_, it)| it.bytes).sum();
        let sampled_items = files.last().map_or(0, |(name, _)| name.number);
        if !may_go_on || sampled_items == 0 {
            return Ok(bytes);
        }
        let estimate = u128::from(bytes) * u128::from(items) / u128::from(sampled_items);
        Ok(estimate.try_into().unwrap_or(u64::MAX))
    }

    /// Whether a file of a copy was written at this time or later. A writer adds files at the end.
    pub(crate) async fn is_copied_since(&self, copy: u64, millis: u64) -> Result<bool, Error> {
        let is_new = |file: &Entry| file.modified_millis >= millis;
        let folder = self.copy_path(copy);
        let first = self.repository.list(&folder, "", LISTED_AT_ONCE).await?;
        if first.len() < LISTED_AT_ONCE || first.iter().any(is_new) {
            return Ok(first.iter().any(is_new));
        }
        if let Some((_, last)) = self.last_copy_file(copy).await? {
            return Ok(is_new(&last));
        }
        // Its names are not ours, so their order says nothing.
        let mut after = Some(String::new());
        while after.is_some() {
            if self
                .next_page(&folder, &mut after)
                .await?
                .iter()
                .any(is_new)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The files of lines that are directly in a folder.
fn named(folder: &str, page: Vec<Entry>) -> Files {
    let named = |entry: Entry| {
        let name = FileName::parse(entry.path.strip_prefix(folder)?.strip_prefix('/')?)?;
        Some((name, entry))
    };
    page.into_iter().filter_map(named).collect()
}
