//! Checks counters: every confirmed write adds 1, a write of unknown outcome adds 1 or nothing, and
//! a refused one adds nothing.
//!
//! The *version* of such an item in the history is the counter. So [`crate::versions`] finds two
//! writes that got the same number, and [`crate::linearizable`] a number that is older than it
//! should be. A write that counts twice leaves a gap, which only the total shows.

use crate::render::place;
use crate::touch::{Effect, Fate, borrow, by_place, touches};
use crate::{Checked, FinalState, History, Violation};

/// The name of the property.
pub const PROPERTY: &str = "updates-count-once";

/// Checks the final counters of a table.
pub fn check(history: &History, at_rest: &FinalState, table: &str) -> Result<Checked, Violation> {
    let places = by_place(touches(history, PROPERTY)?);
    let mut checked = Checked::default();
    for (register, item) in at_rest.iter().filter(|((name, _), _)| name == table) {
        let at = borrow(register);
        let touches = places.get(&at).map_or(&[][..], Vec::as_slice);
        let writes = |wanted: Fate| {
            touches.iter().filter(
                move |touch| matches!(touch.effect, Effect::Write { fate, .. } if fate == wanted),
            )
        };
        let confirmed = writes(Fate::Confirmed).count();
        let most = confirmed + writes(Fate::Unknown).count();
        let found = item.as_ref().map_or(0, |(_, version)| *version);
        if !(confirmed as u64..=most as u64).contains(&found) {
            let detail = format!(
                "{} counts {found} writes; {confirmed} were confirmed, and {} may have been applied",
                place(at.0, at.1),
                most - confirmed
            );
            let shown = writes(Fate::Confirmed).chain(writes(Fate::Unknown));
            let shown = shown.map(|touch| touch.operation);
            return Err(Violation::broken(PROPERTY, detail, shown));
        }
        checked.keys += 1;
        checked.operations += most;
    }
    Ok(checked)
}
