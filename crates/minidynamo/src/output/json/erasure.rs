//! How far a data node has erased deleted data.

use std::num::NonZeroU64;

use api::v1;
use serde::Serialize;

/// See [`v1::Erasure`] for the fields. A time is null if there is none.
#[derive(Serialize)]
pub(crate) struct Erasure<'a> {
    erased_before_millis: Option<NonZeroU64>,
    overdue_millis: u64,
    wanted_millis: Option<NonZeroU64>,
    phase: String,
    percent: u32,
    holds: Vec<Hold<'a>>,
}

#[derive(Serialize)]
struct Hold<'a> {
    reason: String,
    table: Option<&'a str>,
    until_millis: Option<NonZeroU64>,
}

/// The name of an enum's value in the protobuf file, without the enum's name.
fn word(name: &str, prefix: &str) -> String {
    name.trim_start_matches(prefix).to_lowercase()
}

impl<'a> From<&'a v1::Erasure> for Erasure<'a> {
    fn from(erasure: &'a v1::Erasure) -> Self {
        let holds = erasure.holds.iter().map(|it| Hold {
            reason: word(it.reason().as_str_name(), "ERASURE_HOLD_REASON_"),
            table: Some(it.table.as_str()).filter(|it| !it.is_empty()),
            until_millis: NonZeroU64::new(it.until_millis),
        });
        Self {
            erased_before_millis: NonZeroU64::new(erasure.erased_before_millis),
            overdue_millis: erasure.overdue_millis,
            wanted_millis: NonZeroU64::new(erasure.wanted_millis),
            phase: word(erasure.phase().as_str_name(), "ERASURE_PHASE_"),
            percent: erasure.percent,
            holds: holds.collect(),
        }
    }
}
