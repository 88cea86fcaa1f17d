//! `BatchInsertItem`, our own operation behind `minidynamo import`: each item must be absent or equal.
//!
//! The router puts each item on condition that its key is free. So an absent item costs what it costs
//! in `BatchWriteItem`. The router reads only the items whose condition has failed, and compares them.
//!
//! It replaces no item, so a caller may repeat it. It is no member of `BatchWriteItem`, because a
//! router that does not know a member ignores it.

use items::{EncodedItem, KeySchema};
use model::{Action, Condition, TableName, Write, limits};
use serde::{Deserialize, Serialize};

use crate::attribute::too_large;
use crate::batch::{DUPLICATES, MAX_WRITES};
use crate::json::Json;
use crate::{Error, attribute, job, key, member, table_name};

/// A request. Nothing in it has been compared with the table yet.
#[derive(Debug)]
pub struct BatchInsertItem {
    /// The table.
    pub table: TableName,
    pub(crate) items: Vec<EncodedItem>,
    /// An item is so large that only a table of plain values takes it.
    needs_plain_table: bool,
}

/// What has become of an item.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Outcome {
    /// Its key was free, and it is written.
    Inserted,
    /// The table has an equal item.
    Unchanged,
    /// The table has another item with its key, which stays.
    Conflict,
    /// It is neither written nor compared. The caller sends it again.
    Unprocessed,
    /// It may be written, now or later. The caller sends it again.
    Unknown,
}

/// The body of the response.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Response {
    /// One for each item, in the order of the request.
    pub outcomes: Vec<Outcome>,
}

impl BatchInsertItem {
    /// Reads a request.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        let table = table_name::parse(request)?;
        let listed = member::required(request, "Items")?.as_array()?;
        member::check_length("Items", listed.len(), MAX_WRITES)?;
        let mut items = Vec::with_capacity(listed.len());
        let mut needs_plain_table = false;
        for json in listed {
            let item = attribute::parse_item(json)?;
            if item.size() > limits::MAX_ITEM_BYTES {
                if !job::is_plain_value(&item) {
                    return Err(too_large());
                }
                needs_plain_table = true;
            }
            items.push(item);
        }
        Ok(Self {
            table,
            items,
            needs_plain_table,
        })
    }

    /// The write of each item. Fails unless all items fit a table with this schema.
    pub fn writes(&self, schema: &KeySchema) -> Result<Vec<Write>, Error> {
        if self.needs_plain_table && *schema != KeySchema::plain() {
            return Err(too_large());
        }
        let mut writes = Vec::with_capacity(self.items.len());
        for item in &self.items {
            writes.push(Write {
                key: key::of_item(item, schema)?,
                action: Action::Put(item.as_bytes().clone()),
                condition: Condition::NotExists,
                returns: None,
            });
        }
        let keys = writes.iter().map(|write| (&self.table, &write.key));
        key::refuse_duplicates(keys, DUPLICATES)?;
        Ok(writes)
    }

    /// The outcome of the item at this position, whose key was taken. `found` was read after that.
    ///
    /// It compares values, not their text: equal items have equal encodings.
    pub fn judge(&self, position: usize, found: Option<&EncodedItem>) -> Outcome {
        match found {
            Some(found) if *found == self.items[position] => Outcome::Unchanged,
            Some(_) => Outcome::Conflict,
            // A client has deleted it meanwhile.
            None => Outcome::Unprocessed,
        }
    }

    /// The body of the response.
    pub fn response(outcomes: Vec<Outcome>) -> Vec<u8> {
        crate::body::to_json(&Response { outcomes })
    }
}
