//! Tells [`Stalls`] which work of the node's leaders is due, and puts its findings into words.

use std::time::Duration;

use environment::Now;
use model::TableId;

use super::links::Links;
use crate::stalls::{Findings, Inspector, Lags, Stalls, Work};

/// Readers of the troubles share one look for this long.
const LOOK_EVERY: Duration = Duration::from_secs(5);

impl Inspector for Links {
    fn lags(&self, now: Now) -> Lags {
        let found = self.stalls().look(Duration::ZERO, || self.due_work());
        let overdue = self.readers.board().expiry_overdue(now.monotonic_millis);
        let most_behind = self.most_behind(&found, now);
        Lags {
            index: most_behind.map_or(Duration::ZERO, |(_, lag)| lag),
            expiry: overdue.max(found.search),
        }
    }

    fn stall_troubles(&self) -> Vec<String> {
        let mut troubles = Vec::new();
        let found = self.stalls().look(LOOK_EVERY, || self.due_work());
        let tables = self.tables.borrow().clone();
        if let Some((index, lag)) = self.most_behind(&found, self.clock.now())
            && lag > Duration::from_millis(self.tuning.index_lag_millis)
            && let Some(index) = tables.get(&index)
        {
            troubles.push(format!(
                "an index is {} s behind its table: see describe-table {}",
                lag.as_secs(),
                index.name
            ));
        }
        if let Some((table, reader)) = self.stalls().awaited_reader()
            && let Some(table) = tables.get(&table)
        {
            troubles.push(format!(
                "TTL of table {} waits for {reader}: if that lasts, check it or give the change logs more space",
                table.name
            ));
        }
        for check in found.checks {
            troubles.push(format!(
                "the check of {} has stalled: restart the node if that lasts",
                check.subject()
            ));
        }
        troubles
    }

    fn trouble_of_node(&self) -> String {
        self.readers.trouble()
    }
}

impl Links {
    fn stalls(&self) -> &Stalls {
        &self.readers.board().stalls
    }

    /// The searches and feeds that are due in the shards that this node leads, with their positions.
    fn due_work(&self) -> Vec<(Work, u64)> {
        let mut due = Vec::new();
        let hooks = self.tuning.hooks.as_ref();
        let may_search = hooks.is_none_or(|it| it.expiry_delay().is_some());
        let wall_millis = self.clock.now().wall_millis;
        let tables = self.tables.borrow().clone();
        for table in tables.values() {
            let expires = may_search && table.features.expiry.is_some();
            if !expires && table.features.index_tables().next().is_none() {
                continue;
            }
            for reader in self.readers.led_of(table.id, self.node) {
                let shard = reader.shard();
                if expires {
                    let lsn = reader.last_lsn().0;
                    let position = self.stalls().search_position(shard, lsn, wall_millis);
                    due.extend(position.map(|it| (Work::Search(shard), it)));
                }
                let Some(configured) = reader.configured() else {
                    continue;
                };
                for feed in configured.fed_indexes() {
                    let confirmed = self.readers.board().confirmed(shard, feed);
                    if confirmed < configured.progress.last {
                        let index = feed.table;
                        due.push((Work::Feed { shard, index }, confirmed));
                    }
                }
            }
        }
        due
    }

    /// The index table that lags most. A change is at least as old as the standstill before it, and a
    /// feeder that has read it knows its exact age.
    fn most_behind(&self, found: &Findings, now: Now) -> Option<(TableId, Duration)> {
        let read = self.readers.board().most_behind(now.wall_millis);
        let read = read.map(|(index, millis)| (index, Duration::from_millis(millis)));
        read.into_iter()
            .chain(found.index)
            .max_by_key(|(_, lag)| *lag)
    }
}
