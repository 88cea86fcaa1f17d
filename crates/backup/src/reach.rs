//! Finds out, before a restore begins, whether it needs a locked change file.
//!
//! The name of a change file shows its key. So a search lists the names after a copy, and reads only
//! the headers near a locked one. A restore can *pass* that file if the next readable ones leave no
//! gap: it had no changes, or another writer has stored them too. But it may be the first file of a
//! [fork](crate::lineage), so the caller must say that it was passed. It may also have the changes of
//! a later file that is missing. So after it, the search reads the headers near each skipped number too.

use std::collections::VecDeque;

use model::Timestamp;

use crate::{Error, FileName, Folder, Header, KeyId, Manifest, Outline, Positions, Timeline};

/// So many readable files are read before a locked one, and after it. Writers may overlap.
const NEAR: usize = 16;
/// A longer run of locked files counts as needed, so that the search need not list all of it.
const MOST_PASSED: usize = 1000;

/// How far the changes after a copy can be read.
#[derive(Debug, Default)]
pub(crate) struct Reach {
    /// The locked file that keeps a restore from its time.
    pub(crate) blocked: Option<Error>,
    /// If there is one: the header with the newest resolved time before it.
    pub(crate) newest: Option<Header>,
    /// The key of that header's file.
    pub(crate) newest_key: Option<KeyId>,
    /// The first locked file on the way.
    passed: Option<Error>,
}

/// The locked files that no readable one has made up for yet.
struct Pending {
    /// The error of the first one.
    cause: Error,
    last_number: u64,
    count: usize,
}

struct Search<'a> {
    folder: &'a Folder,
    /// `None`: the newest time.
    goal: Option<Timestamp>,
    /// The number of the first file that is known to resolve the goal.
    goal_number: Option<u64>,
    had: Positions,
    /// The last readable files, whose headers were not needed so far.
    unread: VecDeque<FileName>,
    reach: Reach,
}

impl Folder {
    /// Fails if a restore from this copy to this time needs a locked file. Otherwise it returns a
    /// locked file that may mark an earlier end of the history.
    pub async fn check_history(
        &self,
        timeline: &Timeline,
        copy: &Outline,
        time: Timestamp,
    ) -> Result<Option<Error>, Error> {
        let mut passed = None;
        let may_have_keys = self.encryption().generation.is_some() || !timeline.is_plain();
        if may_have_keys && !mutant!(LockedChangesUnchecked) {
            passed = self.check_changes(copy, time).await?;
        }
        let end = match self.end().await {
            Err(error) if !error.is_about_file() => return Err(error),
            end => end.err().filter(Error::is_locked),
        };
        Ok(passed.or(end).filter(|_| !mutant!(LockedEndUnsaid)))
    }

    /// The same for the change files alone.
    pub(crate) async fn check_changes<L>(
        &self,
        copy: &Manifest<L>,
        time: Timestamp,
    ) -> Result<Option<Error>, Error> {
        let mut search = Search::new(self, &copy.start, Some(time));
        let mut needed = search.run(copy.first_change).await?;
        if needed.is_none() && search.reach.passed.is_some() {
            // If the readable files end too early, only a locked one can have the rest.
            search.catch_up().await?;
            needed.clone_from(&search.reach.passed);
        }
        match needed {
            Some(needed) if search.goal_number.is_none() => Err(needed),
            _ => Ok(search.reach.passed),
        }
    }

    /// Fails if a backup on demand with this manifest needs a locked change file.
    pub fn check_backup(&self, copy: &Outline) -> Result<(), Error> {
        copy.changes.iter().try_for_each(|it| self.check_key(it))
    }

    /// Looks for locked files that lead up to the number `high`. A bisection skips the readable files
    /// before them, because a busy history has a million.
    pub(crate) async fn reach_towards(
        &self,
        copy: &Outline,
        mut high: u64,
        goal: Option<Timestamp>,
    ) -> Result<Reach, Error> {
        let mut low = copy.first_change;
        while high.saturating_sub(low) > self.repository.page as u64 {
            let middle = u64::midpoint(low, high);
            match self.changes_from(middle).await?.next().await? {
                Some((name, _)) if name.number < high && self.check_key(&name).is_ok() => {
                    low = middle;
                }
                _ => high = middle,
            }
        }
        let first = low.saturating_sub(NEAR as u64).max(copy.first_change);
        let mut search = Search::new(self, &copy.start, goal);
        let needed = search.run(first).await?;
        if search.goal_number.is_none() {
            search.reach.blocked = needed;
        }
        Ok(search.reach)
    }
}

impl<'a> Search<'a> {
    fn new(folder: &'a Folder, start: &Positions, goal: Option<Timestamp>) -> Self {
        Self {
            folder,
            goal,
            goal_number: None,
            had: start.clone(),
            unread: VecDeque::new(),
            reach: Reach::default(),
        }
    }

    /// Goes through the change files from the number `first` on. Returns the locked file after which it
    /// has found a gap, or no further file.
    async fn run(&mut self, first: u64) -> Result<Option<Error>, Error> {
        let mut names = self.folder.changes_from(first).await?;
        let mut pending: Option<Pending> = None;
        let mut last_cause = None;
        let mut headers_due = 0;
        let mut listed = 0;
        let mut last_number = first;
        while let Some((name, _)) = names.next().await? {
            listed += 1;
            let lock = self.folder.check_key(&name).err();
            let may_follow_gap =
                last_cause.is_some() && name.number > last_number.saturating_add(1);
            last_number = name.number;
            if lock.is_some() || may_follow_gap {
                self.catch_up().await?;
                headers_due = NEAR;
            }
            // The first files of a fork have the same number.
            if self.goal_number.is_some_and(|it| it < name.number) {
                break;
            }
            if let Some(cause) = lock {
                self.reach.passed.get_or_insert_with(|| cause.clone());
                let run = pending.get_or_insert(Pending {
                    cause,
                    last_number: 0,
                    count: 0,
                });
                run.last_number = name.number;
                run.count += 1;
                if run.count > MOST_PASSED {
                    break;
                }
                last_cause = Some(run.cause.clone());
            } else if headers_due > 0 {
                headers_due -= 1;
                let Some(header) = self.header(&name).await? else {
                    continue;
                };
                if header.leaves_gap(&self.had) {
                    return Ok(last_cause);
                }
                self.note(&name, header);
                pending.take_if(|it| it.last_number < name.number);
            } else {
                self.skip(name, listed).await?;
            }
        }
        Ok(pending.map(|it| it.cause))
    }

    /// Leaves a file unread. Once in each page of names, it looks whether the goal is reached.
    async fn skip(&mut self, name: FileName, listed: usize) -> Result<(), Error> {
        if listed.is_multiple_of(self.folder.repository.page)
            && self.goal.is_some()
            && let Some(header) = self.header(&name).await?
        {
            self.note(&name, header);
        }
        if self.unread.len() == NEAR {
            self.unread.pop_front();
        }
        self.unread.push_back(name);
        Ok(())
    }

    /// Reads the files that were skipped last.
    async fn catch_up(&mut self) -> Result<(), Error> {
        while let Some(name) = self.unread.pop_front() {
            if let Some(header) = self.header(&name).await? {
                self.note(&name, header);
            }
        }
        Ok(())
    }

    /// `None` for a damaged file. The restore reports that, if it needs the file.
    async fn header(&self, name: &FileName) -> Result<Option<Header>, Error> {
        match self.folder.read_header(name).await {
            Err(error) if error.is_damage() => Ok(None),
            header => header.map(Some),
        }
    }

    fn note(&mut self, name: &FileName, header: Header) {
        header.advance(&mut self.had);
        if self.goal.is_some() && header.resolved >= self.goal {
            self.goal_number.get_or_insert(name.number);
        }
        if header.resolved > self.reach.resolved() {
            self.reach.newest = Some(header);
            self.reach.newest_key = name.key;
        }
    }
}

impl Reach {
    pub(crate) fn resolved(&self) -> Option<Timestamp> {
        self.newest.as_ref()?.resolved
    }
}
