//! Tells how the indexes of a source and its target differ.
//!
//! `sync` does not copy changes of indexes. An index that only the target has can refuse items that
//! the source accepts, so a refusal names it.

use std::time::Duration;

use futures::future::try_join;
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::description::Description;
use crate::side::Side;

/// Refusals come in thousands, so they share a comparison for this time.
const REUSE_MILLIS: u64 = 30_000;
/// A dead source must not hold up the writes.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Warns about each difference.
pub(crate) fn warn(target: &Side, from: &Description, to: &Description) {
    let (name, watcher, present) = (&from.name, &target.context().watcher, to.index_rules());
    for index in from.index_rules().keys() {
        if !present.contains_key(index) {
            watcher.warn(&format!(
                "{name}: the target lacks the index `{index}`: add it before you switch"
            ));
        }
    }
    if let Some(advice) = surplus(from, to) {
        watcher.warn(&format!("{name}: {advice}, or it may refuse items"));
    }
}

/// Names the indexes of the target that the source lacks, or defines otherwise.
fn surplus(from: &Description, to: &Description) -> Option<String> {
    let wanted = from.index_rules();
    let others = to.index_rules().into_iter();
    let others = others.filter(|(name, rules)| wanted.get(name) != Some(rules));
    let names: Vec<_> = others.map(|(name, _)| format!("`{name}`")).collect();
    let (indexes, them) = match names.len() {
        0 => return None,
        1 => ("index", "it"),
        _ => ("indexes", "them"),
    };
    Some(format!(
        "the source lacks the target's {indexes} {}, or defines {them} differently: delete {them} \
         in the target",
        names.join(", ")
    ))
}

/// Looks for indexes that may explain why a table of the target refuses items.
pub(crate) struct Surplus {
    source: Side,
    target: Side,
    table: String,
    /// The last result, and its time.
    last: Mutex<Option<(Option<String>, u64)>>,
}

impl Surplus {
    pub(crate) fn new(source: &Side, target: &Side, table: &str) -> Self {
        Self {
            source: source.clone(),
            target: target.clone(),
            table: table.to_owned(),
            last: Mutex::default(),
        }
    }

    /// What to do about them. `None` if there is none, or a side does not answer.
    pub(crate) async fn advice(&self) -> Option<String> {
        let mut last = self.last.lock().await;
        if let Some((advice, at)) = &*last
            && self.target.now_millis() < at + REUSE_MILLIS
        {
            return advice.clone();
        }
        let both = try_join(
            Description::now(&self.source, &self.table),
            Description::now(&self.target, &self.table),
        );
        let advice = match timeout(DESCRIBE_TIMEOUT, both).await {
            Ok(Ok((Some(from), Some(to)))) => surplus(&from, &to),
            _ => None,
        };
        *last = Some((advice.clone(), self.target.now_millis()));
        advice
    }
}
