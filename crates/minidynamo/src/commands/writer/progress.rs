//! What earlier runs have done with a line, and what that leaves for this run. It does no I/O.

use std::collections::BTreeSet;
use std::iter::successors;
use std::ops::Range;

use dynamodb::replace::paths;
use items::Path;
use model::limits::REQUEST_WINDOW_MILLIS;

use super::Direction;
use super::change::Change;

/// An attempt can be repeated until this age, which leaves time before its shard forgets it.
const REPEATABLE_MILLIS: u64 = REQUEST_WINDOW_MILLIS - 20_000;
/// A bit of a mark: the run may have finished only other paths, or only some within this part.
const GUESSED: u8 = 4;

/// The journal's entry for a line.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(in crate::commands) struct Progress {
    /// For each of the line's [parts](Change::parts), the [`Direction`] in which it was
    /// finished last, or 0. It may be [`GUESSED`]. An insert or a delete has one mark.
    pub(in crate::commands) marks: Vec<u8>,
    /// A write that was begun, and whose outcome is not known. `bulk` also keeps one for a finished
    /// line whose old value is back.
    pub(in crate::commands) begun: Option<Attempt>,
    /// That write has taken the place of another one whose outcome is not known.
    pub(super) has_earlier_doubt: bool,
}

/// The identity of a write, by which its shard recognises a repetition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::commands) struct Attempt {
    pub(super) direction: Direction,
    pub(super) token: u128,
    /// By the cluster's clock.
    pub(super) issued_millis: u64,
    /// The [scope](dynamodb::replace::Issuing::scope) of the caller. `None` if the router has named none.
    pub(super) scope: Option<u32>,
}

/// How a run treats a line whose last write has an unknown outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Caution {
    /// `undo` and `apply` with `--ignore-journal`.
    None,
    /// With `--overwrite`. It inserts again only if a file of conflicts has shown the user that line.
    UnlessNamed,
    /// `undo` and `apply`: a client may have deleted the item that the write has created.
    NoSecondInsert,
    /// `bulk` must know which lines it has written.
    Exact,
    /// `bulk` with a statement that reads what it sets.
    AtMostOnce,
}

/// What a run does with a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Course {
    Write,
    /// Sends this attempt again, so that the shard applies it once.
    Repeat(Attempt),
    /// The line is finished if the item has the wanted values, and else a conflict.
    LookOnly,
    /// The line was written if the item has the wanted values. Else it is written now.
    LookFirst,
    /// The writer can't tell whether it was written.
    Uncertain,
    /// An earlier run has finished it. It only reads the item.
    Reread,
}

impl Attempt {
    /// Whether its shard still knows it at this time.
    pub(super) fn is_recent(self, now_millis: u64) -> bool {
        now_millis < self.issued_millis.saturating_add(REPEATABLE_MILLIS)
            || mutant!(JournalRepeatsLate)
    }

    /// Whether the run that would now make the attempt `next` can send this identity again.
    fn is_repeatable(self, next: Self) -> bool {
        self.scope.is_some() && self.scope == next.scope && self.is_recent(next.issued_millis)
    }
}

impl Progress {
    /// Whether any part of the line is finished.
    pub(in crate::commands) fn has_finished_part(&self, direction: Direction) -> bool {
        self.marks.iter().any(|it| is_of(*it, direction))
    }

    /// Whether all parts of the line are finished, so that a run in this direction writes nothing.
    pub(super) fn is_finished(&self, direction: Direction) -> bool {
        self.has_valid_marks(direction) && are_all_of(&self.marks, direction)
    }

    /// Whether the line counts as finished only if its item has the wanted values.
    pub(super) fn is_guessed(&self, direction: Direction) -> bool {
        self.marks.contains(&(direction as u8 | GUESSED))
    }

    /// Whether the marks of this direction count. A write in the other one may have taken them back.
    fn has_valid_marks(&self, direction: Direction) -> bool {
        self.has_finished_part(direction)
            && self.begun.is_none_or(|it| it.direction == direction)
            && !mutant!(JournalForgetsFinished)
    }

    /// Makes the marks fit the line's parts.
    pub(super) fn fit(&mut self, change: &Change, direction: Direction) {
        if !self.marks.is_empty() {
            self.resize(change.parts().len(), direction);
        }
    }

    /// A run with other exports, or of 0.7.0, may have had other parts. Each of its marks may then
    /// stand for any part.
    fn resize(&mut self, parts: usize, direction: Direction) {
        if self.marks.len() != parts.max(1) {
            let own = self.marks.iter().find(|it| is_of(**it, direction));
            let any = own.or(self.marks.iter().find(|it| **it != 0));
            let mark = any.map_or(0, |it| it | GUESSED);
            self.marks = vec![mark; parts.max(1)];
        }
    }

    /// The line with those of its paths that earlier runs have finished. `None` if there are none.
    pub(super) fn finished_part(&self, change: &Change, direction: Direction) -> Option<Change> {
        if !self.has_valid_marks(direction) {
            return None;
        }
        let mut part = change.clone();
        if self.is_finished(direction) {
            return Some(part);
        }
        let parts = change.parts();
        let chosen = change.paths.as_deref().unwrap_or(&parts);
        let finished = chosen
            .iter()
            .flat_map(|path| within(&parts, path))
            .filter(|position| {
                let mark = self.marks.get(*position);
                mark.is_some_and(|it| is_of(*it, direction))
            })
            .map(|position| parts[position].clone());
        let is_any = !part.paths.insert(paths::outermost(finished)).is_empty();
        is_any.then_some(part)
    }

    /// Removes the finished paths from the line. Returns `false` if nothing is left to write.
    pub(super) fn narrow(&self, change: &mut Change, direction: Direction) -> bool {
        if !self.has_valid_marks(direction) {
            return true;
        }
        if self.is_finished(direction) {
            return false;
        }
        let is_finished = |marks: &[u8]| are_all_of(marks, direction);
        let parts = change.parts();
        let Some(chosen) = &mut change.paths else {
            return true;
        };
        chosen.retain(|path| {
            !self
                .marks
                .get(within(&parts, path))
                .is_some_and(is_finished)
        });
        !chosen.is_empty()
    }

    /// Notes a write before it is sent. Returns the entry without it.
    pub(super) fn begin(&mut self, attempt: Attempt) -> Self {
        let before = self.clone();
        self.forget_invalid_marks(attempt.direction);
        self.has_earlier_doubt = self.begun.replace(attempt).is_some();
        before
    }

    /// The entry without its begun write, for a later run that repeats this write.
    pub(super) fn before_repeated(&self) -> Self {
        Self {
            begun: self.begun.filter(|_| self.has_earlier_doubt),
            ..self.clone()
        }
    }

    /// Notes that a write has certainly failed. That says nothing about an earlier one, so the entry
    /// becomes as `before`, unless another run has begun the line meanwhile.
    pub(super) fn withdraw(&mut self, attempt: Option<Attempt>, before: &Self) {
        if attempt.is_some() && self.begun == attempt {
            self.clone_from(before);
        }
    }

    /// They would count again once the other direction's write is no longer noted.
    fn forget_invalid_marks(&mut self, direction: Direction) {
        if !self.has_valid_marks(direction) {
            let own = self.marks.iter_mut().filter(|it| is_of(**it, direction));
            own.for_each(|it| *it = 0);
        }
    }

    /// A write in the other direction that may still be on its way, and that this run can stop.
    pub(super) fn opposing(&self, next: Attempt) -> Option<Attempt> {
        self.begun
            .filter(|it| it.direction != next.direction && it.is_repeatable(next))
    }

    /// Notes that the item has had the wanted values at the line's paths.
    pub(super) fn finish(&mut self, change: &Change, direction: Direction) {
        self.forget_invalid_marks(direction);
        self.begun = None;
        self.has_earlier_doubt = false;
        let parts = change.parts();
        self.resize(parts.len(), direction);
        let Some(chosen) = &change.paths else {
            self.marks.fill(direction as u8);
            return;
        };
        let open = open_attributes(change, chosen);
        let guess = direction as u8 | GUESSED;
        if parts.is_empty() {
            let is_whole = open.is_empty();
            self.marks
                .fill(if is_whole { direction as u8 } else { guess });
            return;
        }
        // A folded line also has parts in which only its other images differ.
        for (mark, part) in self.marks.iter_mut().zip(&parts) {
            if !open.contains(&part.attribute) {
                *mark = direction as u8;
            }
        }
        for path in chosen {
            for position in within(&parts, path) {
                let is_whole = paths::contains(path, &parts[position]);
                self.marks[position] = if is_whole { direction as u8 } else { guess };
            }
            // A map that the other direction has finished no longer has that direction's value.
            for map in successors(paths::parent(path), paths::parent) {
                if let Ok(position) = parts.binary_search(&map)
                    && !is_of(self.marks[position], direction)
                {
                    self.marks[position] = 0;
                }
            }
        }
    }

    /// For a line of which nothing is [left](Self::narrow) to write.
    pub(super) fn course_if_finished(&self, caution: Caution) -> Course {
        match caution {
            Caution::Exact | Caution::AtMostOnce if self.begun.is_some() => Course::Uncertain,
            _ => Course::Reread,
        }
    }

    /// `next` is the attempt that this run would make now.
    pub(super) fn course(&self, change: &Change, caution: Caution, next: Attempt) -> Course {
        // A write in the other direction makes it unknown whether an earlier one of ours still stands.
        let was_finished = self.has_finished_part(next.direction);
        let is_relevant = |it: &Attempt| it.direction == next.direction || was_finished;
        let Some(begun) = self.begun.filter(is_relevant) else {
            return Course::Write;
        };
        let is_insert = change.inserts(next.direction) && !mutant!(JournalInsertsAgain);
        let is_repeatable = begun.direction == next.direction && begun.is_repeatable(next);
        match caution {
            Caution::NoSecondInsert if is_insert => Course::LookOnly,
            Caution::UnlessNamed if is_insert && !change.is_uncertain() => Course::LookOnly,
            Caution::None | Caution::UnlessNamed | Caution::NoSecondInsert => Course::Write,
            Caution::Exact | Caution::AtMostOnce if is_repeatable => Course::Repeat(begun),
            Caution::Exact => Course::LookFirst,
            Caution::AtMostOnce => Course::Uncertain,
        }
    }
}

fn is_of(mark: u8, direction: Direction) -> bool {
    mark & !GUESSED == direction as u8
}

fn are_all_of(marks: &[u8], direction: Direction) -> bool {
    !marks.is_empty() && marks.iter().all(|it| is_of(*it, direction))
}

/// The attributes in which the line's images differ outside the chosen paths.
fn open_attributes(change: &Change, chosen: &[Path]) -> BTreeSet<String> {
    let chosen = BTreeSet::from_iter(chosen);
    let is_chosen =
        |path: &Path| successors(Some(path.clone()), paths::parent).any(|it| chosen.contains(&it));
    let open = change.differences().into_iter().filter(|it| !is_chosen(it));
    open.map(|it| it.attribute).collect()
}

/// The positions of the parts that lie within this path. The parts of a [wide](Change::is_wide) line
/// are whole attributes, and each stands for all paths in it.
fn within(parts: &[Path], path: &Path) -> Range<usize> {
    let start = parts.partition_point(|it| it < path);
    let length = parts[start..].partition_point(|it| paths::contains(path, it));
    match start.checked_sub(1) {
        Some(before) if length == 0 && paths::contains(&parts[before], path) => before..start,
        _ => start..start + length,
    }
}
