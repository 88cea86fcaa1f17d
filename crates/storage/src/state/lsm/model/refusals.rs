//! Writes that the disk refuses, in the middle of any flush, merge, move or removal of tables.
//!
//! Such work cleans up after itself. It must remove no file that the list on disk still needs. A
//! wrong removal may wait until the store closes, so only the next start shows it.

use super::*;
use crate::state::lsm::drops::overlapping;
use crate::state::lsm::plan::Kind;

impl World {
    /// Runs work during which the disk may refuse a new file. Returns `None` if that has stopped it.
    pub(super) fn despite_refusals<T>(
        &mut self,
        shared: &Shared,
        work: impl FnOnce() -> Result<T, Stop>,
    ) -> Option<T> {
        let obstacle = self.random.random_ratio(1, 6);
        let obstacle = obstacle.then(|| self.obstruct(shared));
        let outcome = work();
        if let Some(path) = &obstacle
            && path.is_symlink()
        {
            std::fs::remove_file(path).unwrap();
        }
        match outcome {
            Err(Stop::Interrupted) if self.has_bad_disk => None,
            Err(Stop::NoRoom) if obstacle.is_some() => {
                self.must_restart = self.random.random_ratio(1, 3);
                None
            }
            Err(Stop::Failed(_)) if obstacle.is_some() => {
                self.must_restart = true;
                None
            }
            outcome => Some(outcome.unwrap()),
        }
    }

    /// Puts a link in the place of the next list, or of one of the next tables. Writing it then
    /// fails, for lack of space or for good.
    fn obstruct(&mut self, shared: &Shared) -> PathBuf {
        let path = if self.random.random_ratio(2, 3) {
            shared.dir.join("list.new")
        } else {
            let id = shared.next_id.load(Relaxed) + self.random.random_range(0..3);
            shared.folder.path(id)
        };
        let full = Path::new("/dev/full");
        let lacks_space = self.random.random_ratio(4, 5) && full.exists();
        let target = if lacks_space { full } else { self.dir.path() };
        std::os::unix::fs::symlink(target, &path).unwrap();
        path
    }

    /// Takes any adjacent tables one level down, and prefers a move of many. The plan forms such
    /// groups only in stores that are much larger than this one.
    pub(super) fn any_group(&mut self, shared: &Shared) -> Option<Merge> {
        let tree = Arc::clone(&shared.views.version().tree);
        let mut choices = Vec::new();
        for (run, start, first) in tree.places() {
            if !(1..=tree.levels).contains(&run) {
                continue;
            }
            for (end, last) in tree.runs[run].iter().enumerate().skip(start) {
                let keys = first.keys.start.clone()..last.keys.end.clone();
                let below = overlapping(&tree.runs[run - 1], |it| &it.keys, &keys);
                let kind = if below.is_empty() {
                    Kind::Move
                } else {
                    Kind::Plain
                };
                let parts = vec![(run - 1, below), (run, start..end + 1)];
                choices.push(Merge { parts, kind });
            }
        }
        let moves = choices.iter().filter(|it| it.kind == Kind::Move);
        let widest = moves.max_by_key(|it| it.parts[1].1.len()).cloned();
        let any = choices.into_iter().choose(&mut self.random);
        widest.or(any.filter(|_| tree.tables().all(|it| it.is_sound())))
    }
}
