//! Closes a stream's open [link](model::link) when it has reached its age. An idle shard costs one
//! log entry for each age.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use model::Upkeep;
use shard::ReadHandle;
use shard::links::until_due;
use tokio::time::sleep;

use super::links::Links;
use crate::board::wait_for_news;

/// The pause between two attempts. It is below the shortest age.
const PAUSE: Duration = Duration::from_millis(500);

pub(super) async fn run(
    node: Arc<Links>,
    reader: ReadHandle,
    stream: u64,
    age_millis: u64,
) -> Infallible {
    let (shard, now) = (reader.shard(), || node.clock.now().wall_millis);
    let mut news = node.readers.board().subscribe(shard);
    loop {
        let reader = reader.clone();
        let newest = move || Ok(reader.items()?.links(stream)?.0.links.pop());
        if let Some(link) = node.read(newest).await.flatten() {
            while let Some(millis) = until_due(&link, age_millis, now()) {
                wait_for_news(&mut news, Some(millis)).await;
            }
            let agreed_millis = now();
            if node.clocks_agree(shard, agreed_millis).await || mutant!(RollUnasked) {
                let roll = Upkeep::Roll {
                    stream,
                    open: link.id,
                    agreed_millis,
                };
                node.try_propose(shard, roll).await;
            }
        }
        sleep(PAUSE).await;
    }
}
