//! What the journal says about a restore.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::Range;

use model::{ArchiveId, Key, Timestamp};

use super::journal::{Items, Journal, Place, content, name};
use super::{BRACKETS, CUT, Violation};

/// How many writes of a key a report shows.
const SHOWN: usize = 8;

impl Journal {
    /// Fails unless these are the items of the archive's table at this time.
    pub(super) fn is_cut(
        &self,
        id: ArchiveId,
        time: Timestamp,
        items: &Items,
    ) -> Result<(), Violation> {
        let wrong = |key: &Key, what: &str| {
            let (name, writes) = (name(key), self.describe(id, key, time, items));
            let detail = format!("{id} at {time}: {name} {what}. Its writes:{writes}");
            Err((CUT, detail))
        };
        let mut lacking = BTreeMap::new();
        for (write, place) in self.writes(id) {
            let lacks = lacking.entry(&write.key).or_insert(false);
            if *lacks && write.is_restored(place, time) {
                return wrong(&write.key, "has a write without an earlier one");
            }
            *lacks = !write.is_restored(place, time);
        }
        let restored = self.writes(id).filter(|(it, at)| it.is_restored(*at, time));
        let expected = content(restored.map(|(write, _)| write));
        let mut keys = expected.keys().chain(items.keys());
        match keys.find(|key| expected.get(key) != items.get(key)) {
            Some(key) if items.contains_key(key) => wrong(key, "has the wrong item"),
            Some(key) => wrong(key, "is missing"),
            None => self.are_whole(&[id], time, &[]),
        }
    }

    /// Fails if restores of these archives to one time have a transaction in part. Writes at the
    /// `exempt` places don't count.
    pub(super) fn are_whole(
        &self,
        ids: &[ArchiveId],
        time: Timestamp,
        exempt: &[Place],
    ) -> Result<(), Violation> {
        let mut first = BTreeMap::new();
        for (write, place) in ids.iter().flat_map(|id| self.writes(*id)) {
            let Some(transaction) = write.transaction.filter(|_| !exempt.contains(&place)) else {
                continue;
            };
            let (other, its) = *first.entry(transaction).or_insert((write, place));
            if write.is_restored(place, time) != other.is_restored(its, time) {
                let [one, other] = [(other, its), (write, place)].map(|(write, place)| {
                    format!("{} at {} ({place:?})", name(&write.key), write.timestamp)
                });
                let ids: Vec<_> = ids.iter().map(ToString::to_string).collect();
                let detail = format!("{ids:?} at {time} cut {transaction}: {one}, {other}");
                return Err((CUT, detail));
            }
        }
        Ok(())
    }

    /// Fails unless the time has the writes before a call, and none after it. `call` is in
    /// microseconds.
    pub(super) fn brackets(
        &self,
        id: ArchiveId,
        time: Timestamp,
        call: &Range<u64>,
    ) -> Result<(), Violation> {
        for (write, place) in self.writes(id) {
            // A running backup does not cover all writes yet.
            let has = place == Place::Before || write.timestamp <= time;
            let is_wrong = if has {
                write.micros > call.end && matches!(place, Place::Before | Place::Covered)
            } else {
                write.micros < call.start
            };
            if is_wrong {
                let (key, timestamp, micros) = (name(&write.key), write.timestamp, write.micros);
                let detail = format!(
                    "{id} has the time {time} for a call at {call:?} µs, \
                     but {key} got {timestamp} at {micros} µs"
                );
                return Err((BRACKETS, detail));
            }
        }
        Ok(())
    }

    /// The writes of a key around the time.
    fn describe(&self, id: ArchiveId, key: &Key, time: Timestamp, items: &Items) -> String {
        let writes: Vec<_> = self.writes(id).filter(|(it, _)| it.key == *key).collect();
        let cut = writes
            .iter()
            .rposition(|(it, at)| it.is_restored(*at, time));
        let cut = cut.unwrap_or_default();
        let mut text = String::new();
        for (number, (write, place)) in writes.into_iter().enumerate() {
            let is_found = write.item.is_some() && write.item.as_ref() == items.get(key);
            if is_found || number.abs_diff(cut) <= SHOWN / 2 {
                let action = write.item.as_ref().map_or("delete", |_| "put");
                let (timestamp, micros) = (write.timestamp, write.micros);
                let found = if is_found { ", restored" } else { "" };
                let _ = write!(
                    text,
                    "\n{micros:>12} µs {action} at {timestamp} ({place:?}){found}"
                );
            }
        }
        text
    }
}
