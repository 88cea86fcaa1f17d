//! What has become of the lines.

use serde_json::{Value, json};

use super::Verb;
use super::call::End;
use super::change::Change;
use super::preview::Preview;
use crate::output::units::count;

const MAX_KEYS_SHOWN: usize = 10;

#[derive(Debug, Default)]
pub(in crate::commands) struct Tally {
    pub(in crate::commands) written: u64,
    done_already: u64,
    pub(in crate::commands) conflicts: u64,
    pub(in crate::commands) refused: u64,
    /// An earlier run has finished them.
    skipped: u64,
    /// An earlier run has finished them, but their items are as before it.
    pub(super) held_back: u64,
    pub(in crate::commands) uncertain: u64,
    /// TTL would have deleted them at once.
    pub(super) expired: u64,
    /// The keys of the first of those.
    expired_keys: Vec<String>,
    /// Key and cause of the first refused items.
    refusals: Vec<String>,
    /// The keys of the first uncertain items.
    uncertain_keys: Vec<String>,
}

impl Tally {
    pub(super) fn add(&mut self, change: &Change, end: &End) {
        match end {
            End::Written => self.written += 1,
            End::DoneAlready => self.done_already += 1,
            End::FinishedEarlier => self.skipped += 1,
            End::HeldBack => self.held_back += 1,
            End::Conflict => self.conflicts += 1,
            End::Expired => {
                self.expired += 1;
                if self.expired_keys.len() < MAX_KEYS_SHOWN {
                    self.expired_keys.push(change.shown_key());
                }
            }
            End::Refused(cause) => {
                self.refused += 1;
                if self.refusals.len() < MAX_KEYS_SHOWN {
                    self.refusals
                        .push(format!("{}: {cause}", change.shown_key()));
                }
            }
            End::Uncertain => {
                self.uncertain += 1;
                if self.uncertain_keys.len() < MAX_KEYS_SHOWN {
                    self.uncertain_keys.push(change.shown_key());
                }
            }
            End::Failed(_) => {}
        }
    }

    pub(super) fn total(&self) -> u64 {
        let left = self.conflicts + self.expired + self.refused + self.uncertain + self.held_back;
        self.written + self.done_already + self.skipped + left
    }

    pub(in crate::commands) fn describe(&self, verb: Verb, is_dry: bool) -> String {
        let mood = if is_dry { "would be " } else { "" };
        let mut parts = vec![format!("{} {mood}{}", self.written, verb.past())];
        if verb != Verb::Bulk {
            parts.push(format!("{} done already", self.done_already));
        }
        parts.push(count(self.conflicts, "conflict"));
        let rare = [
            (self.expired, "expired"),
            (self.refused, "refused"),
            (self.uncertain, "uncertain"),
            (self.held_back, "held back"),
            (self.skipped, "finished by an earlier run"),
        ];
        let rare = rare.into_iter().filter(|(number, _)| *number > 0);
        parts.extend(rare.map(|(number, what)| format!("{number} {what}")));
        parts.join(", ")
    }

    /// A line for each of the first items that need attention.
    pub(in crate::commands) fn remarks(&self) -> impl Iterator<Item = String> {
        let refused = self.refusals.iter().map(|it| format!("refused {it}"));
        let expired = self.expired_keys.iter().map(|it| format!("expired {it}"));
        refused.chain(expired).chain(
            self.uncertain_keys
                .iter()
                .map(|it| format!("uncertain {it}")),
        )
    }

    /// The result for `--output json`.
    pub(in crate::commands) fn document(
        &self,
        verb: Verb,
        table: &str,
        is_dry: bool,
        preview: &Preview,
        conflicts_file: Option<&str>,
    ) -> Value {
        json!({
            "table": table,
            "dry_run": is_dry,
            "changes": preview.counts,
            "expired": preview.expired,
            verb.past(): self.written,
            "done_already": self.done_already,
            "conflicts": self.conflicts,
            "left_expired": self.expired,
            "refused": self.refused,
            "refusals": self.refusals,
            "conflicts_file": conflicts_file,
            "finished_earlier": self.skipped,
            "uncertain": self.uncertain,
            "left_out": preview.unaffected,
            "attributes": preview.attributes,
            "warnings": preview.warnings,
        })
    }
}
