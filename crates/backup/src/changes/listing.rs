//! Lists change files a page at a time, forwards or backwards.
//!
//! A bucket lists only forwards. So its newest files are found by bisection, with the question "is
//! there a name from this number on?". Whether one number exists says nothing: files can be missing.
//! A directory reads all names in a folder for each list, so it is asked once, for its last page.

use std::collections::VecDeque;

use super::Layout;
use crate::repository::PAGE;
use crate::{Entry, Error, FileName, Folder};

/// The names of higher numbers are longer, and so don't sort by number.
const END: u64 = 99_999_999_999_999;
/// Until a search has passed the last file, each step is so many times as long as the one before.
const GROWTH: u64 = 8;

type File = (FileName, Entry);

/// The change files of an archive, in the order of their names or in the opposite one.
#[derive(Debug, Clone)]
pub struct ChangeFiles {
    runs: Vec<Run>,
    is_backward: bool,
}

/// The files of one layout.
#[derive(Debug, Clone)]
struct Run {
    folder: Folder,
    layout: Layout,
    listed: VecDeque<File>,
    rest: Option<Rest>,
}

/// The files that are not listed yet.
#[derive(Debug, Clone)]
enum Rest {
    /// Those after a path.
    After(String),
    /// In a directory: those before a path.
    Before(String),
    /// In a bucket: those below the number `end`. The search for the last ones begins at `guess`.
    Below { end: u64, guess: u64 },
}

impl Folder {
    /// The change files from this number on.
    pub async fn changes_from(&self, first: u64) -> Result<ChangeFiles, Error> {
        self.changes(false, |run| Rest::After(run.stem(first)))
            .await
    }

    /// The same in one list, for few files.
    pub async fn change_files(&self, first: u64) -> Result<Vec<File>, Error> {
        let (mut files, mut all) = (self.changes_from(first).await?, Vec::new());
        while let Some(file) = files.next().await? {
            all.push(file);
        }
        Ok(all)
    }

    /// All change files, the newest first. A `guess` a little below its number saves requests.
    pub async fn newest_changes(&self, guess: u64) -> Result<ChangeFiles, Error> {
        let rest = |run: &Run| {
            if self.repository.is_directory() {
                Rest::Before(run.stem(END))
            } else {
                Rest::Below { end: END, guess }
            }
        };
        self.changes(true, rest).await
    }

    async fn changes(
        &self,
        is_backward: bool,
        rest: impl Fn(&Run) -> Rest,
    ) -> Result<ChangeFiles, Error> {
        let mut runs = Vec::new();
        for &layout in self.layouts().await? {
            let mut run = Run {
                folder: self.clone(),
                layout,
                listed: VecDeque::new(),
                rest: None,
            };
            run.rest = Some(rest(&run));
            run.fill(0).await?;
            runs.push(run);
        }
        Ok(ChangeFiles { runs, is_backward })
    }
}

impl ChangeFiles {
    /// The next file.
    pub async fn next(&mut self) -> Result<Option<File>, Error> {
        self.next_down_to(0).await
    }

    /// The same, unless its number is below `least`.
    pub async fn next_down_to(&mut self, least: u64) -> Result<Option<File>, Error> {
        for run in &mut self.runs {
            run.fill(least).await?;
        }
        let lists = self.runs.iter_mut().map(|run| &mut run.listed);
        let lists = lists.filter(|it| it.front().is_some_and(|it| it.0.number >= least));
        let name = |list: &&mut VecDeque<File>| list.front().map(|it| it.0.clone());
        let list = if self.is_backward {
            lists.max_by_key(name)
        } else {
            lists.min_by_key(name)
        };
        Ok(list.and_then(VecDeque::pop_front))
    }

    /// The number of the next file, in a list that has just begun with the newest. 0 if there is none.
    pub fn newest_number(&self) -> u64 {
        self.listed().map(|it| it.0.number).max().unwrap_or(0)
    }

    /// The next files, as far as they need no request.
    pub(crate) fn listed(&self) -> impl Iterator<Item = &File> {
        self.runs.iter().flat_map(|run| &run.listed)
    }
}

impl Run {
    /// Lists until it has a file, or none is left down to the number `least`.
    async fn fill(&mut self, least: u64) -> Result<(), Error> {
        let repository = &self.folder.repository;
        while self.listed.is_empty() {
            (self.listed, self.rest) = match &self.rest {
                Some(Rest::After(path)) => {
                    let is_scanned = repository.is_directory() && self.layout == Layout::Flat;
                    let limit = if is_scanned { PAGE } else { repository.page };
                    let (files, rest) = self.page(path, limit).await?;
                    (files, rest.map(Rest::After))
                }
                Some(Rest::Before(path)) => {
                    let limit = repository.page.div_ceil(4);
                    let page = repository.list_back(&self.root(), path, limit).await?;
                    let (files, rest) = self.named(page, limit);
                    (files, rest.map(Rest::Before))
                }
                Some(Rest::Below { end, guess }) if *end > least => self.last(*guess, *end).await?,
                Some(Rest::Below { .. }) | None => break,
            };
        }
        Ok(())
    }

    /// The last files from the number `first` on and below `end`, the last one first.
    async fn last(
        &self,
        mut first: u64,
        end: u64,
    ) -> Result<(VecDeque<File>, Option<Rest>), Error> {
        let page = self.folder.repository.page;
        let (near, mut is_near) = (page.div_ceil(4) as u64, false);
        let (mut files, mut rest) = (VecDeque::new(), Some(self.stem(first)));
        while let Some(after) = rest {
            let listed;
            (listed, rest) = self.page(&after, page).await?;
            let reached = listed.back().map_or(first, |it| it.0.number);
            files.extend(listed.into_iter().filter(|it| it.0.number < end));
            rest = rest.filter(|_| reached < end);
            if rest.is_some() && !std::mem::replace(&mut is_near, true) {
                let found = self.bisect(reached, end, 2 * near).await?;
                if found.saturating_sub(near) > reached {
                    first = found - near;
                    (files, rest) = (VecDeque::new(), Some(self.stem(first)));
                }
            }
        }
        let guess = if files.is_empty() {
            0
        } else {
            first.saturating_sub(2 * near)
        };
        let rest = Rest::Below { end: first, guess };
        Ok((files.into_iter().rev().collect(), Some(rest)))
    }

    /// A number from `low` on that is at most `within` below the last one before `high`.
    async fn bisect(&self, mut low: u64, mut high: u64, within: u64) -> Result<u64, Error> {
        let mut step = within;
        while high.saturating_sub(low) > within {
            let probe = low + step.min((high - low) / 2);
            match self.first_from(probe).await?.filter(|it| *it < high) {
                Some(found) => (low, step) = (found, step.saturating_mul(GROWTH)),
                None => high = probe,
            }
        }
        Ok(low)
    }

    async fn first_from(&self, number: u64) -> Result<Option<u64>, Error> {
        let (mut files, mut rest) = self.page(&self.stem(number), 1).await?;
        while let Some(after) = rest.filter(|_| files.is_empty()) {
            (files, rest) = self.page(&after, self.folder.repository.page).await?;
        }
        Ok(files.front().map(|it| it.0.number))
    }

    async fn page(
        &self,
        after: &str,
        limit: usize,
    ) -> Result<(VecDeque<File>, Option<String>), Error> {
        let page = self
            .folder
            .repository
            .list(&self.root(), after, limit)
            .await?;
        Ok(self.named(page, limit))
    }

    /// The change files on a page, and its last path if more may follow.
    fn named(&self, page: Vec<Entry>, limit: usize) -> (VecDeque<File>, Option<String>) {
        let rest = page.get(limit - 1).map(|last| last.path.clone());
        let named = |entry: Entry| {
            let (folder, name) = entry.path.rsplit_once('/')?;
            let mut name = FileName::parse(name).filter(|it| it.number < END)?;
            name.layout = self.layout;
            (folder == self.folder.path(&self.layout.folder(name.number))).then_some((name, entry))
        };
        (page.into_iter().filter_map(named).collect(), rest)
    }

    fn root(&self) -> String {
        self.folder.path(self.layout.root())
    }

    fn stem(&self, number: u64) -> String {
        self.folder.path(&self.layout.stem(number.min(END)))
    }
}
