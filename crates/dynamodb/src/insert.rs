//! What policies judge of an [insert](crate::replace::batch).

use items::EncodedItem;
use model::TableName;

/// Items that must be absent or equal.
pub(crate) struct BatchInsertItem {
    pub(crate) table: TableName,
    pub(crate) items: Vec<EncodedItem>,
}
