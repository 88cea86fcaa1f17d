//! `ReplaceItem`, our own operation behind `minidynamo undo`.
//!
//! No expression can say "the whole item is unchanged". So the router reads the item, compares it, and
//! writes on condition that the item still has the version that it has read.

use items::{EncodedItem, KeySchema, Program};
use model::{Condition, Consistency, Image, Table, TableName, VersionedValue, Write, limits};

use crate::cost::Wanted;
use crate::json::Json;
use crate::read::GetItem;
use crate::write::{Change, WriteItem};
use crate::{Error, Exception, attribute, job, key, member, table, table_name};

/// The request. A missing `ExpectedItem` or `Item` stands for "no item".
#[derive(Debug, Clone)]
pub struct ReplaceItem {
    /// Policies judge it as this read and this write.
    pub(crate) get: GetItem,
    pub(crate) write: WriteItem,
    table_id: String,
    expected: Option<EncodedItem>,
    /// The wanted item could be a plain value of gRPC.
    is_plain_value: bool,
    /// It also replaces an item that differs from the expected one.
    overwrites: bool,
    /// It only says what it would do.
    pub is_dry_run: bool,
}

/// What to do with the item that was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// It equals the wanted item.
    Unchanged,
    /// It equals neither item.
    Conflict,
    /// Write on this condition.
    Replace(Condition),
}

impl ReplaceItem {
    /// Reads the request.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        let item = |name| request.get(name).map(attribute::parse_item).transpose();
        let flag =
            |name| Ok::<_, Error>(request.get(name).map(Json::as_bool).transpose()? == Some(true));
        let table = table_name::parse(request)?;
        let key = attribute::parse_item(member::required(request, "Key")?)?;
        let wanted = item("Item")?;
        let is_plain_value = request
            .get("Item")
            .zip(wanted.as_ref())
            .is_some_and(|(json, it)| job::is_plain_value(json, it));
        Ok(Self {
            write: WriteItem {
                table: table.clone(),
                change: wanted.as_ref().map_or(Change::Delete, |_| Change::Put),
                item: wanted.unwrap_or_else(|| key.clone()),
                condition: Program::default(),
                image: Image::None,
                return_failed: false,
                wanted: Wanted::default(),
            },
            get: GetItem {
                table,
                consistency: Consistency::Strong,
                key,
                projection: None,
                capacity: Wanted::default().capacity,
            },
            table_id: member::required(request, "TableId")?.as_str()?.to_owned(),
            expected: item("ExpectedItem")?,
            is_plain_value,
            overwrites: flag("Overwrite")?,
            is_dry_run: flag("DryRun")?,
        })
    }

    /// The table's name.
    pub fn table(&self) -> &TableName {
        &self.get.table
    }

    /// The write without its condition. Fails unless the request fits this table.
    pub fn write(&self, table: &Table) -> Result<Write, Error> {
        if table::uuid(table.id) != self.table_id {
            let message = format!(
                "table {} has another TableId: it was deleted and created again",
                table.name
            );
            return Err(Error::new(Exception::ResourceNotFound, message));
        }
        let schema = &table.settings.schema;
        let may_be_larger = self.is_plain_value && *schema == KeySchema::plain();
        if self.write.item.size() > limits::MAX_ITEM_BYTES && !may_be_larger {
            return Err(Error::validation(
                "Item size has exceeded the maximum allowed size",
            ));
        }
        let write = self.write.write(schema)?;
        let of_expected = self
            .expected
            .as_ref()
            .map(|it| key::of_item(it, schema))
            .transpose()?;
        if self.get.key(schema)? != write.key || of_expected.is_some_and(|it| it != write.key) {
            return Err(Error::validation(
                "Key, Item and ExpectedItem must have the same key",
            ));
        }
        Ok(write)
    }

    /// Compares values, not their text: equal items have equal encodings.
    pub fn judge(&self, found: Option<&VersionedValue>) -> Verdict {
        let is = |item: Option<&EncodedItem>| {
            item.map(EncodedItem::as_bytes) == found.map(|it| &it.value)
        };
        if is(Some(&self.write.item).filter(|_| self.write.change == Change::Put)) {
            return Verdict::Unchanged;
        }
        if !is(self.expected.as_ref()) && !self.overwrites {
            return Verdict::Conflict;
        }
        Verdict::Replace(found.map_or(Condition::NotExists, |it| Condition::VersionIs(it.version)))
    }
}

impl Verdict {
    /// The response, once the write has succeeded.
    pub fn response(&self) -> Vec<u8> {
        let outcome = match self {
            Self::Unchanged => "UNCHANGED",
            Self::Conflict => "CONFLICT",
            Self::Replace(_) => "REPLACED",
        };
        format!(r#"{{"Outcome":"{outcome}"}}"#).into_bytes()
    }
}
