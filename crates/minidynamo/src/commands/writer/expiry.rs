//! Which images the table's TTL would delete at once.

use items::EncodedItem;
use model::features::expires_at;

use super::Direction;
use super::change::Change;

/// The table's TTL.
#[derive(Debug, Clone)]
pub(in crate::commands) enum Expiry {
    Off,
    Attribute(String),
    /// The caller's key may not ask for it.
    Unknown,
}

impl Expiry {
    /// Whether TTL would delete this item now. If it is unknown, any attribute may be the expiry.
    pub(super) fn may_delete(&self, item: &EncodedItem, now_millis: u64) -> bool {
        let now = now_millis / 1000;
        let has_passed = |name: &str| expires_at(item, name, now).is_some_and(|it| it <= now);
        match self {
            Self::Off => false,
            Self::Attribute(name) => has_passed(name),
            Self::Unknown => item.iter().any(|(name, _)| has_passed(name)),
        }
    }

    /// Whether the line is known to write an expiry that has passed.
    pub(super) fn is_reached_by(
        &self,
        change: &Change,
        direction: Direction,
        now_millis: u64,
    ) -> bool {
        let (Self::Attribute(name), Some(wanted)) = (self, change.wanted(direction)) else {
            return false;
        };
        let chosen = change.paths.as_ref();
        chosen.is_none_or(|all| all.iter().any(|it| it.attribute == *name))
            && self.may_delete(wanted, now_millis)
    }

    /// Why `undo` leaves items, and what the user can do first.
    pub(super) fn advice(&self) -> &'static str {
        match self {
            Self::Unknown => "that TTL might delete at once: allow this key DescribeTimeToLive",
            _ => "that TTL would delete at once: turn TTL off with update-table --no-ttl",
        }
    }
}
