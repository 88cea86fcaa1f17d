//! Joins the last change of each key with its old item. Any router can do that, from any key on.

use ::dynamodb::job::ItemChange;
use bytes::Bytes;
use items::{EncodedItem, KeySchema, View};
use model::job::Job;
use model::{Key, TableId, Timestamp};
use tokio::time::Instant;

use crate::core::admin::Admin;
use crate::core::background::Error;
use crate::work::jobs::cursor::Cursor;

/// The attributes of a row in the table of the changes.
const MILLIS: &str = "millis";
const ITEM: &str = "item";
/// What a change needs in a line or in memory besides its images, in bytes.
const CHANGE_BYTES: usize = 256;

/// Some changes, in the order of a scan.
#[derive(Default)]
pub(crate) struct Page {
    pub(crate) changes: Vec<ItemChange>,
    /// The last key that was read, if more may follow.
    pub(crate) last: Option<Key>,
}

/// The row for a change. A delete has a row too, whose item is empty.
pub(super) fn row(timestamp: Timestamp, item: Option<Bytes>) -> Bytes {
    let millis = timestamp.millis().to_be_bytes();
    EncodedItem::of_binary(&[(ITEM, &item.unwrap_or_default()), (MILLIS, &millis)]).into_bytes()
}

/// `None` if the row is malformed.
fn change_in(row: Bytes, key: &Key, schema: &KeySchema) -> Option<ItemChange> {
    let row = EncodedItem::from_bytes(row);
    let bytes_of = |name| match row.get(name)?.view() {
        View::B(bytes) => Some(bytes),
        _ => None,
    };
    let new = EncodedItem::from_bytes(row.as_bytes().slice_ref(bytes_of(ITEM)?));
    Some(ItemChange {
        keys: schema.item(&key.partition, &key.sort)?,
        millis: u64::from_be_bytes(bytes_of(MILLIS)?.try_into().ok()?),
        old: None,
        new: Some(new).filter(|it| !it.is_empty()),
    })
}

/// The job's hidden tables.
pub(crate) fn tables(job: &Job) -> impl Iterator<Item = TableId> {
    job.period()
        .into_iter()
        .flat_map(|it| [it.changes, it.old_items])
        .flatten()
}

/// The changes after a key. The page ends at about this size, or soon after `until`.
pub(crate) async fn page(
    admin: &Admin,
    job: &Job,
    after: Option<Key>,
    most_bytes: usize,
    until: Option<Instant>,
) -> Result<Page, Error> {
    let not_loaded = || Error::Delayed("the changes are not loaded yet".to_owned());
    let export = job.export.as_ref().ok_or_else(not_loaded)?;
    let period = job
        .period()
        .filter(|it| it.is_loaded)
        .ok_or_else(not_loaded)?;
    let mut old_items = period
        .old_items
        .map(|it| Cursor::new(admin, it, after.clone()));
    let mut rows = Cursor::new(admin, period.changes.ok_or_else(not_loaded)?, after);
    let mut page = Page::default();
    let mut bytes = 0;
    while let Some((key, row)) = rows.peek().await?.cloned() {
        rows.advance();
        let mut change = change_in(row, &key, &export.schema)
            .ok_or_else(|| Error::Delayed("a row of its hidden table is malformed".to_owned()))?;
        if let Some(old_items) = &mut old_items {
            // A copy, so that the page of other items can be freed.
            let old = old_items
                .seek(&key)
                .await?
                .map(|it| Bytes::copy_from_slice(&it));
            change.old = old.map(EncodedItem::from_bytes);
        }
        bytes += CHANGE_BYTES + change.size();
        let came_and_went = period.has_old_images && change.old.is_none() && change.new.is_none();
        if !came_and_went {
            page.changes.push(change);
        }
        if bytes >= most_bytes || until.is_some_and(|it| Instant::now() >= it) {
            page.last = Some(key);
            break;
        }
    }
    Ok(page)
}
