//! Finds the positions at which a new trigger begins.
//!
//! `TRIM_HORIZON` becomes positions too. A read of "the oldest record" would not show what was
//! trimmed since the creation.

use std::collections::BTreeMap;

use ::triggers::Start;
use futures::{StreamExt as _, stream};
use model::{Consistency, Table, split};
use tokio::time::{Instant, sleep};

use super::positions::Positions;
use crate::core::admin::Admin;
use crate::core::background::shards::{self, AT_ONCE};
use crate::core::database::call::PAUSE;

/// Waits until each shard logs for the stream. The error says what is missing at the deadline.
pub(super) async fn positions(
    admin: &Admin,
    mut table: Table,
    (stream, start): (u64, Start),
    deadline: Instant,
) -> Result<Positions, String> {
    let mut found = BTreeMap::new();
    loop {
        let numbers = table.shards.iter().map(|it| it.number);
        let missing: Vec<_> = numbers.filter(|it| !found.contains_key(it)).collect();
        if missing.is_empty() {
            found.retain(|shard, _| table.shard(*shard).is_some());
            return Ok(with_ancestors(found, start));
        }
        let asked = &table;
        let ask = |shard| async move {
            let read = admin.read_progress(asked, shard, Consistency::Strong, deadline);
            (shard, read.await)
        };
        let answers = stream::iter(missing).map(ask).buffer_unordered(AT_ONCE);
        let (answers, mut problem) = (answers.collect::<Vec<_>>().await, None);
        for (shard, answer) in answers {
            match answer {
                Ok((_, progress)) if progress.stream(stream).is_some() => {
                    let position = match start {
                        Start::Latest => progress.last,
                        Start::TrimHorizon => progress.trimmed,
                    };
                    found.insert(shard, position);
                }
                Ok(_) => problem = Some("the stream is not enabled yet".to_owned()),
                Err(error) => {
                    if !error.moved_at().is_some_and(|at| table.split(shard, at)) {
                        problem = Some(format!("shard {shard} does not answer: {}", error.message));
                    }
                }
            }
        }
        if let Some(problem) = problem {
            if Instant::now() + 2 * PAUSE > deadline {
                return Err(problem);
            }
            sleep(PAUSE).await;
            let entry = shards::current(admin, table.id).map_err(|it| it.to_string())?;
            table.clone_from(&entry.value);
        }
    }
}

/// A shard shares its change log, and so its oldest position, with the ancestors that it continues.
fn with_ancestors(mut after: BTreeMap<u32, u64>, start: Start) -> Positions {
    if start == Start::TrimHorizon {
        for (shard, position) in after.clone() {
            let line = split::ancestors(shard).take_while(|&it| it >= split::source(shard));
            after.extend(line.map(|it| (it, position)));
        }
    }
    Positions { after }
}
