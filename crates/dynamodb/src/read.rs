//! Reads of one item: GetItem, and the parts of transactions.

use items::{EncodedItem, KeySchema, Projection};
use model::{Consistency, Key, TableName};
use serde::Serialize;

use crate::body::{ItemJson, to_json_around};
use crate::capacity::{ConsumedCapacity, Detail, Units};
use crate::expression::Substitutions;
use crate::json::Json;
use crate::{Error, attribute, key, legacy, member, table_name, units};

/// A read of one item.
#[derive(Debug, Clone)]
pub struct GetItem {
    /// The table.
    pub table: TableName,
    /// How recent the result must be.
    pub consistency: Consistency,
    pub(crate) key: EncodedItem,
    pub(crate) projection: Option<Projection>,
    pub(crate) capacity: Detail,
}

impl GetItem {
    /// `GetItem`
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        legacy::refuse_mixed(request)?;
        let read = Self::read(request, Substitutions::finish)?;
        Ok(Self {
            consistency: member::consistency(request)?,
            projection: read.projection.or(legacy::projection(request)?),
            capacity: Detail::parse_of_read(request)?,
            ..read
        })
    }

    /// A part of a transaction.
    pub(crate) fn action(request: &Json<'_>) -> Result<Self, Error> {
        Self::read(request, Substitutions::finish_in_transaction)
    }

    fn read<'r>(request: &'r Json<'_>, finish: Finish<'r>) -> Result<Self, Error> {
        request.as_object()?;
        Ok(Self {
            table: table_name::parse(request)?,
            consistency: Consistency::Strong,
            key: attribute::parse_item(member::required(request, "Key")?)?,
            projection: parse_projection(request, finish)?,
            capacity: Detail::None,
        })
    }

    /// The item's key, for a table with this schema.
    pub fn key(&self, schema: &KeySchema) -> Result<Key, Error> {
        key::named(&self.key, schema)
    }

    /// The key, and the names in the projection.
    pub(crate) fn bytes(&self) -> usize {
        self.key.size() + self.projection.as_ref().map_or(0, Projection::bytes)
    }

    /// The parts of the item that the request asked for.
    pub(crate) fn project(&self, item: &EncodedItem) -> ItemJson {
        project(self.projection.as_ref(), item)
    }

    /// The response.
    pub fn response(&self, item: Option<&EncodedItem>) -> Vec<u8> {
        #[derive(Serialize)]
        #[serde(rename_all = "PascalCase")]
        struct Response<'a> {
            #[serde(skip_serializing_if = "Option::is_none")]
            item: Option<ItemJson>,
            #[serde(skip_serializing_if = "Option::is_none")]
            consumed_capacity: Option<ConsumedCapacity<'a>>,
        }

        let units = units::of_get(item, self.consistency);
        let response = Response {
            item: item.map(|item| self.project(item)),
            consumed_capacity: self.capacity.report(&self.table, Units::plain(units)),
        };
        to_json_around(&response, &response.item)
    }
}

/// The check for names that the projection does not use.
type Finish<'r> = fn(Substitutions<'r>) -> Result<(), Error>;

/// The member `ProjectionExpression`.
pub(crate) fn parse_projection<'r>(
    request: &'r Json<'_>,
    finish: Finish<'r>,
) -> Result<Option<Projection>, Error> {
    let mut substitutions = Substitutions::parse_names(request)?;
    let text = member::text(request, "ProjectionExpression")?;
    let projection = text
        .map(|text| substitutions.projection(text))
        .transpose()?;
    finish(substitutions)?;
    Ok(projection)
}

/// The selected parts of an item, or all of it.
pub(crate) fn project(projection: Option<&Projection>, item: &EncodedItem) -> ItemJson {
    ItemJson(match projection {
        Some(projection) => projection.apply(item),
        None => item.clone(),
    })
}

#[cfg(test)]
mod tests;
