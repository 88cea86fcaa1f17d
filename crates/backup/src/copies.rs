//! Finds the copies of an archive.
//!
//! A busy table has hundreds, and a restore needs one. So an *index* has the time of each complete
//! copy. It is only a cache: the list of folders says which copies exist, and their manifests decide.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use environment::join_all;
use futures::future::join;
use model::{CollectTree as _, Timestamp};

use crate::folder::{COPIES, MANIFEST, SUSPECT};
use crate::repository::AT_ONCE;
use crate::{Error, Folder, Outline};

const INDEX: &str = "copies.json";
/// Up to this many copies are read without the index.
const FEW: usize = 4;

/// The [`Outline::highest`] and the id of each copy.
type Index = BTreeSet<(Timestamp, u64)>;

/// The copies of an archive.
#[derive(Debug, Clone, Default)]
pub struct Copies {
    /// The complete ones with their ids, oldest first.
    pub complete: Vec<(u64, Outline)>,
    /// Those that are being written, or whose writers have died.
    pub incomplete: Vec<u64>,
    /// The complete ones with which a restore has failed.
    pub suspect: BTreeSet<u64>,
    /// One error for each manifest that is damaged or locked.
    pub unreadable: Vec<Error>,
    /// The complete ones whose manifests are large, and were read only at their ends.
    unchecked: Vec<u64>,
}

impl Copies {
    /// Notes what the read of a manifest has given. Fails if the store has failed.
    fn add(&mut self, id: u64, read: Result<Option<Outline>, Error>) -> Result<(), Error> {
        match read {
            Ok(Some(outline)) => {
                let is_older = |it: &(u64, Outline)| (it.1.highest, it.0) < (outline.highest, id);
                let place = self.complete.partition_point(is_older);
                self.complete.insert(place, (id, outline));
            }
            Ok(None) => self.incomplete.push(id),
            Err(error) if error.is_about_file() => self.unreadable.push(error),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// The error of a manifest that is locked. Its copy may be complete, and need any change file.
    pub fn locked(&self) -> Option<&Error> {
        self.unreadable.iter().find(|it| it.is_locked())
    }

    /// The [`Outline::first_change`] of the newest one.
    pub fn first_change(&self) -> u64 {
        self.complete.last().map_or(0, |(_, it)| it.first_change)
    }

    /// The [window](crate::Timeline::window) of an archive with all changes up to `latest`.
    pub fn window(&self, keep_from_millis: u64, latest: u64) -> Option<RangeInclusive<u64>> {
        let first = self.complete.first()?.1.highest.millis();
        Some(first.max(keep_from_millis.min(latest))..=latest).filter(|it| !it.is_empty())
    }

    /// The copy for a restore to this time: the newest that serves it, and if possible no suspect.
    pub fn serving(&self, time: Timestamp) -> Option<&(u64, Outline)> {
        let serving = self.complete.iter().filter(|(_, it)| it.highest <= time);
        serving.max_by_key(|(id, _)| !self.suspect.contains(id))
    }
}

impl Folder {
    /// Finds all copies, with two requests for each.
    pub async fn copies(&self) -> Result<Copies, Error> {
        let mut copies = Copies::default();
        self.read_copies(&self.copy_ids().await?, &mut copies)
            .await?;
        Ok(copies)
    }

    /// Reads the rest of the large manifests, one at a time. Some may turn out to be damaged.
    pub(crate) async fn check_copies(&self, copies: &mut Copies) -> Result<(), Error> {
        for id in std::mem::take(&mut copies.unchecked) {
            copies.complete.retain(|it| it.0 != id);
            let path = self.in_copy(id, MANIFEST);
            copies.add(id, self.repository.read_manifest(&path).await)?;
        }
        Ok(())
    }

    /// Finds at least the oldest copy, the newest one, and the one that is
    /// [serving](Copies::serving) this time.
    pub async fn copies_for(&self, time: Timestamp) -> Result<Copies, Error> {
        let mut copies = Copies::default();
        let (index, mut ids) = self.index(&mut copies).await?;
        if self.is_own && copies.complete.len() > FEW {
            // A store that is full can still be read.
            drop(self.repository.write_json(&self.path(INDEX), &index).await);
        }
        loop {
            // Each search passes over the copies that have turned out to be of no use.
            let is_sound =
                |id| copies.complete.iter().any(|it| it.0 == id) && !copies.suspect.contains(&id);
            let is_open = |it: &&(Timestamp, u64)| !ids.contains(&it.1) || is_sound(it.1);
            let wanted = [
                index.iter().find(is_open),
                index.iter().rfind(is_open),
                index.range(..=(time, u64::MAX)).rfind(is_open),
            ];
            let wanted: BTreeSet<_> = wanted.into_iter().flatten().map(|it| it.1).collect();
            let unread = &wanted - &ids;
            if unread.is_empty() {
                return Ok(copies);
            }
            self.read_copies(&unread, &mut copies).await?;
            ids.extend(unread);
        }
    }

    /// Finds at least the oldest copy, the newest one, and those before and after each change of the
    /// [generation](Outline::key_generation).
    pub(crate) async fn copies_at_key_changes(&self) -> Result<Copies, Error> {
        let mut copies = Copies::default();
        let (index, mut read) = self.index(&mut copies).await?;
        let ids: Vec<_> = index.iter().map(|(_, id)| *id).collect();
        let mut runs = vec![&ids[..]];
        while let Some(run) = runs.pop() {
            let ends = run.first().into_iter().chain(run.last());
            let unread = ends.copied().filter(|id| read.insert(*id)).collect_tree();
            self.read_copies(&unread, &mut copies).await?;
            let [first, _, .., last] = run else { continue };
            let generation = |id: &u64| {
                let copy = copies.complete.iter().find(|it| it.0 == *id);
                copy.map(|(_, it)| it.key_generation)
            };
            if generation(first).is_none() || generation(first) != generation(last) {
                let middle = run.len() / 2;
                runs.extend([&run[..=middle], &run[middle..]]);
            }
        }
        Ok(copies)
    }

    /// Completes the stored index. Returns it, and the ids of the copies that it had to read for that.
    async fn index(&self, copies: &mut Copies) -> Result<(Index, BTreeSet<u64>), Error> {
        let mut ids = self.copy_ids().await?;
        let mut index = if ids.len() > FEW {
            self.repository.read_cache(&self.path(INDEX)).await?
        } else {
            Index::new()
        };
        index.retain(|(_, id)| ids.remove(id));
        self.read_copies(&ids, copies).await?;
        index.extend(copies.complete.iter().map(|(id, it)| (it.highest, *id)));
        Ok((index, ids))
    }

    async fn copy_ids(&self) -> Result<BTreeSet<u64>, Error> {
        let names = self.repository.folders(&self.path(COPIES)).await?;
        Ok(names
            .iter()
            .filter_map(|it| u64::from_str_radix(it, 16).ok())
            .collect())
    }

    async fn read_copies(&self, ids: &BTreeSet<u64>, copies: &mut Copies) -> Result<(), Error> {
        let ids: Vec<_> = ids.iter().copied().collect();
        for some in ids.chunks(AT_ONCE) {
            let read = |&id| async move {
                let manifest = self.in_copy(id, MANIFEST);
                let suspect = self.in_copy(id, SUSPECT);
                let manifest = self.repository.read_outline(&manifest);
                (id, join(manifest, self.repository.get(&suspect)).await)
            };
            for (id, (found, suspect)) in join_all(some.iter().map(read)).await {
                copies.suspect.extend(suspect?.map(|_| id));
                if matches!(&found, Ok(Some(it)) if !it.is_checked) {
                    copies.unchecked.push(id);
                }
                copies.add(id, found.map(|it| it.map(|it| it.outline.content)))?;
            }
        }
        Ok(())
    }
}
