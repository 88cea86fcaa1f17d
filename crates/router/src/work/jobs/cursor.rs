//! Reads a table's items one by one, in the order of a scan. All tables with the same keys have the
//! same order, so two cursors can join them.

use std::collections::VecDeque;

use bytes::Bytes;
use model::{Key, TableId};

use crate::core::admin::Admin;
use crate::core::background::Error;
use crate::work::backups::reader::{Start, read_page};

/// It holds one page. After an error, the same call can be repeated.
pub(super) struct Cursor<'a> {
    admin: &'a Admin,
    table: TableId,
    page: VecDeque<(Key, Bytes)>,
    /// `None` after the last page.
    next: Option<Start>,
}

impl<'a> Cursor<'a> {
    /// It begins after this key, or else with the first one.
    pub(super) fn new(admin: &'a Admin, table: TableId, after: Option<Key>) -> Self {
        Self {
            admin,
            table,
            page: VecDeque::new(),
            next: Some((after.as_ref().map_or(0, |it| it.hash().0), after)),
        }
    }

    /// The next item. `None` at the end of the table.
    pub(super) async fn peek(&mut self) -> Result<Option<&(Key, Bytes)>, Error> {
        while self.page.is_empty()
            && let Some(start) = self.next.clone()
        {
            let (page, next) = read_page(self.admin, self.table, start, u64::MAX).await?;
            self.page = page
                .items
                .into_iter()
                .map(|(key, item)| (key, item.value))
                .collect();
            self.next = next;
        }
        Ok(self.page.front())
    }

    /// Moves past the item that [`Self::peek`] has returned.
    pub(super) fn advance(&mut self) {
        self.page.pop_front();
    }

    /// Moves on to a key, and returns its item if the table has one.
    pub(super) async fn seek(&mut self, wanted: &Key) -> Result<Option<Bytes>, Error> {
        while let Some((key, item)) = self.peek().await? {
            if order(key) >= order(wanted) {
                return Ok((key == wanted).then(|| item.clone()));
            }
            self.advance();
        }
        Ok(None)
    }
}

/// The order of the keys in a shard's store.
fn order(key: &Key) -> impl Ord {
    (key.hash().0, key.partition.len(), &key.partition, &key.sort)
}
