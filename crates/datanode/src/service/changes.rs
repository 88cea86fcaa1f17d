//! `WatchChanges`: tells a router how far the change logs of some tables have got.
//!
//! It looks only at what the replicas have published in memory, so quiesced shards stay so. A
//! message is built when the connection takes it, so a slow router causes no queue.

use std::collections::BTreeSet;
use std::time::Duration;

use api::internal::{ChangeHint, ChangeHints};
use futures::{Stream, stream};
use model::{ShardId, TableId};

use crate::replica_readers::ReplicaReaders;

/// The least time between two messages.
const PAUSE: Duration = Duration::from_millis(20);

/// The first message has all replicas of the tables. Later ones have those that may have changed.
pub(super) fn hints(
    readers: ReplicaReaders,
    tables: BTreeSet<TableId>,
) -> impl Stream<Item = ChangeHints> + Send {
    let watcher = readers.board().watch(tables);
    for shard in readers.all() {
        watcher.note_change(shard);
    }
    stream::unfold(
        (readers, watcher, false),
        |(readers, watcher, has_sent)| async move {
            if has_sent {
                tokio::time::sleep(PAUSE).await;
            }
            let shards = watcher.take_changed().await.into_iter();
            let hints = shards.filter_map(|shard| hint(&readers, shard)).collect();
            Some((ChangeHints { hints }, (readers, watcher, true)))
        },
    )
}

fn hint(readers: &ReplicaReaders, shard: ShardId) -> Option<ChangeHint> {
    let reader = readers.get(shard)?;
    let configured = reader.configured()?;
    Some(ChangeHint {
        table: shard.table.0,
        shard: shard.number,
        last_change: configured.progress.last,
        features_version: configured.schema.features.version,
        has_ended: reader.sealed() || reader.retired().is_some(),
    })
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::Arc;

    use futures::StreamExt as _;
    use model::{NodeId, Upkeep};
    use shard::StateMachine;
    use storage::state::MemoryStore;
    use tokio::time::{Instant, timeout};

    use super::*;

    fn configure(readers: &ReplicaReaders, machine: &mut StateMachine, version: u64) {
        let command = Upkeep::Configure(model::Schema {
            keys: items::KeySchema::plain(),
            features: model::Features {
                version,
                ..model::Features::default()
            },
            max_collection_bytes: model::limits::MAX_COLLECTION_BYTES,
        });
        let entry = shard::testing::entry(version, 0, vec![command.into()]);
        machine.apply(&[entry]).unwrap();
        readers.note_change(machine.shard(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn hints_begin_with_the_state_and_come_at_once_after_a_quiet_time() {
        let readers = ReplicaReaders::default();
        let serve = |table, number| {
            let (store, shard) = (Arc::new(MemoryStore::new()), ShardId::new(table, number));
            let mut machine = StateMachine::create(store, shard, vec![NodeId(1)]).unwrap();
            configure(&readers, &mut machine, 1);
            readers.serve(machine.reader());
            machine
        };
        let (mut own, mut other) = (serve(1, 0), serve(2, 5));
        let mut messages = pin!(hints(readers.clone(), [TableId(1)].into()));
        let mut next = async || {
            let begun = Instant::now();
            let message = timeout(100 * PAUSE, messages.next()).await.ok()??;
            let told = message.hints.iter();
            let told: Vec<_> = told.map(|it| (it.shard, it.features_version)).collect();
            Some((told, begun.elapsed() >= PAUSE))
        };
        assert_eq!(next().await, Some((vec![(0, 1)], false)));

        configure(&readers, &mut own, 2);
        configure(&readers, &mut own, 3);
        assert_eq!(next().await, Some((vec![(0, 3)], true)));

        configure(&readers, &mut other, 2);
        assert_eq!(next().await, None);

        serve(1, 7);
        assert_eq!(next().await, Some((vec![(7, 1)], false)));
    }
}
