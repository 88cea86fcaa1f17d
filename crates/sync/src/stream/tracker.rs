//! Decides which shards may be read, how far the table was read, and whether records were missed.
//!
//! Lists can lag, so one list proves no loss. The tracker counts the answers that agree, and not
//! the time, so an outage adds nothing to a suspicion.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use super::cursor::{IDLE, PROBABLY_AT_END, Proof, Step};
use super::source::{Shards, count_children};
use super::{Position, Positions, RETENTION_MILLIS, Stage};

/// DynamoDB closes a shard after about this time.
const SHARD_LIFE_MILLIS: u64 = 4 * 3_600_000;
/// An idle shard's time is saved this often.
const SAVE_MILLIS: u64 = 60_000;

impl Positions {
    /// The beginnings of the open shards. The copy will have all that the others contain.
    pub(super) fn first(stream: &str, list: &Shards, now_millis: u64) -> Self {
        let parents = count_children(list.values().map(|it| &it.parent));
        let mut positions = Self {
            stream: stream.to_owned(),
            shards: BTreeMap::new(),
        };
        for (id, listed) in list.iter().filter(|it| !parents.contains_key(it.0)) {
            let position = positions.shards.entry(id.clone()).or_default();
            position.read_millis = now_millis;
            if listed.is_closed {
                position.stage = Stage::Ended;
            }
        }
        positions.add_ancestors(list);
        positions
    }

    /// A known shard's unknown ancestors ended before the copy, or were read and forgotten.
    fn add_ancestors(&mut self, list: &Shards) {
        let mut ids: Vec<_> = list.keys().collect();
        while let Some(id) = ids.pop() {
            let parent = list.get(id).and_then(|it| it.parent.as_ref());
            let Some((child, parent)) = self.shards.get_mut(id).zip(parent) else {
                continue;
            };
            child.parent.get_or_insert_with(|| parent.clone());
            let done = Position {
                stage: Stage::Done,
                read_millis: child.read_millis,
                ..Position::default()
            };
            if !self.shards.contains_key(parent) {
                self.shards.insert(parent.clone(), done);
                ids.push(parent);
            }
        }
    }
}

/// What this run knows about a shard whose task has started.
#[derive(Debug, Default)]
struct Started {
    read_to: Option<u64>,
    proof: Proof,
    /// `None` until a list has had it.
    is_closed: Option<bool>,
    /// A read has not found it since the last list.
    was_not_found: bool,
    /// How often in a row both a read and a list have lacked it.
    absences: u32,
}

/// Its errors are the reasons why records were missed.
#[derive(Debug, Default)]
pub(super) struct Tracker {
    pub(super) positions: Positions,
    pub(super) must_save: bool,
    is_ours: bool,
    started: BTreeMap<String, Started>,
    to_start: Vec<(String, Position)>,
    /// The listed shards that descend from no known one, with the lists in a row that had them.
    orphans: BTreeMap<String, u32>,
}

impl Tracker {
    pub(super) fn new(positions: Positions, is_ours: bool) -> Self {
        let mut tracker = Self {
            positions,
            is_ours,
            ..Self::default()
        };
        tracker.pass_to_children();
        tracker
    }

    /// The shards whose turn has come since the last call.
    pub(super) fn take_ready(&mut self) -> Vec<(String, Position)> {
        mem::take(&mut self.to_start)
    }

    pub(super) fn on_page(&mut self, id: &str, step: Step, now_millis: u64) -> Result<(), String> {
        let position = self.positions.shards.get_mut(id);
        let Some((position, shard)) = position.zip(self.started.get_mut(id)) else {
            return Ok(());
        };
        let sent = step.sent;
        let is_at_end = if self.is_ours {
            let is_new_proof = step.proof == Proof::Given && shard.proof != Proof::Given;
            !step.is_last && (step.calm_pages > 0 || is_new_proof)
        } else {
            // The end of a closed shard says nothing about the present.
            !step.is_last && step.calm_pages >= PROBABLY_AT_END && shard.is_closed == Some(false)
        };
        let reached = is_at_end.then_some(sent.wall_millis);
        let reached = reached.or(step.written_millis);
        let age = reached.map(|millis| sent.wall_millis.saturating_sub(millis));
        let read_to = age.and_then(|age| sent.monotonic_millis.checked_sub(age));
        shard.read_to = shard.read_to.max(read_to);
        (shard.proof, shard.was_not_found, shard.absences) = (step.proof, false, 0);
        if !self.is_ours {
            check_age(id, position, now_millis)?;
            // Records may still follow a few empty pages, but none is older than the open shard.
            let is_guess = is_at_end && step.calm_pages < IDLE;
            let margin = if is_guess { SHARD_LIFE_MILLIS } else { 0 };
            let millis = reached.unwrap_or(0).saturating_sub(margin);
            self.must_save |= millis / SAVE_MILLIS > position.read_millis / SAVE_MILLIS;
            position.read_millis = position.read_millis.max(millis);
        }
        self.must_save |= step.is_last || position.after != step.after;
        position.after = step.after;
        if step.is_last {
            (position.stage, position.after) = (Stage::Ended, None);
            self.pass_to_children();
        }
        Ok(())
    }

    pub(super) fn on_not_found(&mut self, id: &str) {
        if let Some(shard) = self.started.get_mut(id) {
            shard.was_not_found = true;
        }
    }

    /// Takes some shards of the stream, in any order.
    pub(super) fn on_shards(&mut self, list: &Shards) {
        self.positions.add_ancestors(list);
        let known = &mut self.positions.shards;
        let unfinished = known.values().filter(|it| it.stage != Stage::Done);
        let oldest = unfinished.map(|it| it.read_millis).min().unwrap_or(0);
        // Our server gets a shard without a parent only from a recovery, which loses writes.
        let takes_roots = !self.is_ours || mutant!(SyncIgnoresVanishedShard);
        loop {
            let count = known.len();
            for (id, listed) in list {
                let read_millis = match &listed.parent {
                    _ if known.contains_key(id) => None,
                    Some(parent) => known.get(parent).map(|it| it.read_millis),
                    None => takes_roots.then_some(oldest),
                };
                if let Some(read_millis) = read_millis {
                    let position = known.entry(id.clone()).or_default();
                    position.parent.clone_from(&listed.parent);
                    position.read_millis = read_millis;
                    self.must_save = true;
                }
            }
            if known.len() == count {
                break;
            }
        }
        self.pass_to_children();
    }

    /// Takes a list that claims to be whole.
    pub(super) fn on_list(&mut self, list: &Shards, now_millis: u64) -> Result<(), String> {
        self.on_shards(list);
        // Reads of a missing shard are a second apart, and lists half a second.
        let (max_absences, max_orphaned) = if self.is_ours { (10, 30) } else { (60, 1200) };
        let parents = count_children(list.values().map(|it| &it.parent));
        for (id, position) in &mut self.positions.shards {
            let shard = self.started.get_mut(id);
            let Some(shard) = shard.filter(|_| position.stage != Stage::Done) else {
                continue;
            };
            if !self.is_ours {
                check_age(id, position, now_millis)?;
            }
            shard.absences += u32::from(mem::take(&mut shard.was_not_found));
            if let Some(listed) = list.get(id) {
                let is_closed = listed.is_closed || parents.contains_key(id);
                (shard.is_closed, shard.absences) = (shard.is_closed.max(Some(is_closed)), 0);
            }
            if shard.absences >= max_absences {
                if !mutant!(SyncIgnoresVanishedShard) {
                    return Err(format!(
                        "the shard {id} vanished before it was read to its end"
                    ));
                }
                position.stage = Stage::Done;
            }
        }
        let (known, earlier) = (&mut self.positions.shards, mem::take(&mut self.orphans));
        for id in list.keys().filter(|id| !known.contains_key(*id)) {
            let lists = earlier.get(id).unwrap_or(&0) + 1;
            if lists >= max_orphaned {
                return Err(format!("the shard before {id} vanished before it was read"));
            }
            self.orphans.insert(id.clone(), lists);
        }
        known.retain(|id, it| {
            let is_listed = list.contains_key(id) || parents.contains_key(id);
            self.is_ours || it.stage != Stage::Done || is_listed || !is_expired(it, now_millis)
        });
        self.started.retain(|id, _| known.contains_key(id));
        Ok(())
    }

    /// Starts the shards whose parents have ended. They inherit how far these were read.
    fn pass_to_children(&mut self) {
        let known = &mut self.positions.shards;
        let needed = if self.is_ours { 2 } else { 1 };
        for (id, count) in count_children(known.values().map(|it| &it.parent)) {
            let ended = known.get_mut(&id).filter(|it| it.stage == Stage::Ended);
            if let Some(parent) = ended.filter(|_| count >= needed) {
                parent.stage = Stage::Done;
            }
        }
        let mut ready = Vec::new();
        for (id, position) in &*known {
            if position.stage == Stage::Done || self.started.contains_key(id) {
                continue;
            }
            let parent = position.parent.as_ref().and_then(|it| known.get(it));
            let must_wait = parent.is_some_and(|it| it.stage == Stage::Unfinished);
            if must_wait && !mutant!(SyncChildBeforeParent) {
                continue;
            }
            let mut position = position.clone();
            let inherited = parent.map_or(0, |it| it.read_millis);
            position.read_millis = position.read_millis.max(inherited);
            let parent = position.parent.as_ref().and_then(|it| self.started.get(it));
            let read_to = parent.and_then(|it| it.read_to);
            self.started.entry(id.clone()).or_default().read_to = read_to;
            ready.push((id.clone(), position));
        }
        known.extend(ready.iter().cloned());
        self.to_start.extend(ready);
    }

    /// The shards that stand for all keys. The others are their ancestors or descendants.
    fn current(&self) -> impl Iterator<Item = (Stage, &Started)> {
        let shards = self.positions.shards.iter();
        let shards = shards.filter(|(_, it)| it.stage != Stage::Done);
        shards.filter_map(|(id, it)| Some((it.stage, self.started.get(id)?)))
    }

    /// The shards that were read to their end, and whose children are not known.
    pub(super) fn childless(&self) -> BTreeSet<String> {
        let shards = self.positions.shards.iter();
        let ended = shards.filter(|(_, it)| it.stage == Stage::Ended);
        ended.map(|(id, _)| id.clone()).collect()
    }

    /// Whether shards are missing that another list may have.
    pub(super) fn lacks_shards(&self) -> bool {
        let waits =
            |(stage, it): (Stage, &Started)| stage == Stage::Ended || it.is_closed.is_none();
        !self.orphans.is_empty() || self.current().any(waits)
    }

    pub(super) fn read_to(&self) -> Option<u64> {
        let oldest = self.current().map(|(_, it)| it.read_to).min()?;
        oldest.filter(|_| self.orphans.is_empty())
    }

    pub(super) fn is_proved(&self) -> bool {
        let is_proved = |(stage, shard): (Stage, &Started)| match stage {
            // After a recovery a grandchild can pass for a child. Only a whole list shows the gap.
            Stage::Unfinished => shard.proof == Proof::Given && shard.is_closed.is_some(),
            _ => mutant!(SyncEndedParentProves),
        };
        self.orphans.is_empty() && self.current().map(is_proved).min() == Some(true)
    }
}

fn is_expired(position: &Position, now_millis: u64) -> bool {
    now_millis.saturating_sub(position.read_millis) >= RETENTION_MILLIS
}

fn check_age(id: &str, position: &Position, now_millis: u64) -> Result<(), String> {
    if is_expired(position, now_millis) && !mutant!(SyncIgnoresOldPositions) {
        return Err(format!(
            "the shard {id} was not read to its end for 24 hours"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
