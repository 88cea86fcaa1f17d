//! Lets the callers of `DescribeTable` share the sizes of a wide table for some seconds.
//!
//! An estimate asks all replicas, and tools describe a table again and again. The sizes of other
//! tables are always current, because tests rely on that.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use locks::Mutex;
use model::{Table, TableId};
use tokio::sync::OnceCell;
use tokio::time::Instant;

use crate::core::directory::Snapshot;

/// With more shards, a table is wide.
const MOST_CURRENT_SHARDS: usize = 64;
const SHARED_FOR: Duration = Duration::from_secs(5);

/// The number of items and their size: of a table, and of each index by name.
pub(crate) type Sizes = ((u64, u64), BTreeMap<String, (u64, u64)>);

/// Is empty until the nodes have answered. Then it also has the time of that.
type Estimate = Arc<OnceCell<(Instant, Sizes)>>;

/// By the table's id and the version of its features, so that a new index has its size at once.
#[derive(Default)]
pub(crate) struct Estimates(Mutex<BTreeMap<(TableId, u64), Estimate>>);

/// Whether a table or one of its indexes has many shards.
pub(crate) fn is_wide(snapshot: &Snapshot, table: &Table) -> bool {
    let indexes = table.features.index_tables();
    let indexes = indexes.filter_map(|(id, _)| Some(&snapshot.by_id(id)?.value));
    indexes
        .chain([table])
        .any(|it| it.shards.len() > MOST_CURRENT_SHARDS)
}

impl Estimates {
    /// Runs `ask` only if no estimate is recent or on its way.
    pub(crate) async fn share(&self, table: &Table, ask: impl Future<Output = Sizes>) -> Sizes {
        let estimate = self.recent(table);
        let timed = async {
            let sizes = ask.await;
            (Instant::now(), sizes)
        };
        let (_, sizes) = estimate.get_or_init(|| timed).await;
        sizes.clone()
    }

    fn recent(&self, table: &Table) -> Estimate {
        let mut all = self.0.lock();
        all.retain(|_, estimate| match estimate.get() {
            Some((at, _)) => at.elapsed() < SHARED_FOR,
            None => Arc::strong_count(estimate) > 1,
        });
        Arc::clone(all.entry((table.id, table.features.version)).or_default())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use model::NodeId;
    use tokio::time::sleep;

    use super::*;

    fn table(shards: usize) -> Table {
        let nodes = vec![vec![NodeId(1)]; shards];
        Table::new(TableId(1), "people".parse().unwrap(), nodes)
    }

    #[test]
    fn a_table_is_wide_beyond_64_shards() {
        let wide = |shards| is_wide(&Snapshot::default(), &table(shards));
        assert_eq!([64, 65].map(wide), [false, true]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_estimate_is_shared_until_it_is_old_or_the_indexes_change() {
        let (estimates, asked, mut table) = (Estimates::default(), Cell::new(0), table(65));
        let items = async |table: &Table| {
            let ask = async {
                asked.set(asked.get() + 1);
                sleep(2 * SHARED_FOR).await;
                ((asked.get(), 0), BTreeMap::new())
            };
            estimates.share(table, ask).await.0.0
        };
        assert_eq!(tokio::join!(items(&table), items(&table)), (1, 1));
        assert_eq!(items(&table).await, 1);
        sleep(SHARED_FOR).await;
        assert_eq!(items(&table).await, 2);
        table.features.version += 1;
        assert_eq!(items(&table).await, 3);
    }
}
