//! The folder that `export --to` writes.
//!
//! | file | content |
//! |---|---|
//! | `export.json` | an [`Export`]. It is written last, so a folder without it is incomplete |
//! | `tables/NAME/table.json` | a [`Table`] |
//! | `tables/NAME/part-00000.json.gz`, … | the items, one `{"Item": …}` in DynamoDB's JSON on each line |

mod write;

use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use write::{TableWriter, Writer};

/// The name of the file with the [`Export`].
pub const EXPORT_FILE: &str = "export.json";
/// The name of the folder that has a folder for each table.
pub const TABLES: &str = "tables";
/// The name of the file with a [`Table`].
pub const TABLE_FILE: &str = "table.json";
/// The format that this version writes and reads.
pub const FORMAT: u32 = 1;

/// What the folder contains.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Export {
    /// See [`FORMAT`].
    pub minidynamo_export: u32,
    /// The names of the tables' folders.
    pub tables: Vec<String>,
}

/// A table's whole definition, and the list of its parts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Table {
    /// As in the response to `DescribeTable`: keys, indexes, stream, protection and billing.
    pub table: Value,
    /// As in the response to `DescribeTimeToLive`.
    pub time_to_live_description: Value,
    /// As in the response to `ListTagsOfResource`.
    pub tags: Vec<Value>,
    /// The number of items in all parts.
    pub item_count: u64,
    /// None if there are no items.
    pub parts: Vec<Part>,
}

/// A gzipped file with items.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Part {
    /// Its name in the table's folder.
    pub file: String,
    /// The number of its lines.
    pub item_count: u64,
}
