//! `ExecuteStatement`: one write, or one page of a `SELECT`.

use items::{EncodedItem, KeySchema};
use model::{Table, Written};
use serde::Serialize;

use super::next_token::Position;
use super::select::Selection;
use super::statement::{Form, Members, Statement};
use super::token::Dialect;
use crate::body::{ItemJson, MAX_PAGE_JSON_BYTES, to_json, to_json_or_refuse, to_json_within};
use crate::capacity::{ConsumedCapacity, Units};
use crate::cost::{Cost, Wanted};
use crate::json::Json;
use crate::write::WriteItem;
use crate::{Error, member};

/// The longest `NextToken` that a request may have.
const MAX_TOKEN_LENGTH: usize = 32_768;
/// The keys or ranges that a page of `local` reads. DynamoDB ends a page after ten keys.
const LOCAL_PAGE_READS: usize = 10;

/// `ExecuteStatement`
pub struct ExecuteStatement<'r> {
    /// The statement.
    pub statement: Statement,
    members: Members<'r>,
    limit: u32,
    start: Option<Position>,
    pub(crate) wanted: Wanted,
    /// Our own member `ReturnScannedCount`. DynamoDB does not say how many items a `SELECT` has read.
    returns_scanned_count: bool,
    is_local: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Response<'a> {
    items: &'a [ItemJson],
    #[serde(skip_serializing_if = "Option::is_none")]
    next_token: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_evaluated_key: Option<ItemJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    consumed_capacity: Option<ConsumedCapacity<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    scanned_count: Option<u32>,
}

impl<'r> ExecuteStatement<'r> {
    /// Reads a request.
    pub fn parse(request: &'r Json<'r>) -> Result<Self, Error> {
        Self::parse_with(request, false)
    }

    /// `local` has a stricter grammar, and shorter pages.
    pub(crate) fn parse_with(request: &'r Json<'r>, is_local: bool) -> Result<Self, Error> {
        let members = Members::parse(request)?;
        let limit = member::integer(request, "Limit", 1..=u32::MAX)?;
        let wanted = Wanted::parse_capacity(request)?;
        let returns_scanned_count = member::flag(request, "ReturnScannedCount")?;
        let token = member::text(request, "NextToken")?;
        if let Some(token) = token {
            member::check_length("NextToken", token.len(), MAX_TOKEN_LENGTH)?;
        }
        let statement = members.independent_statement(Dialect::of_server(is_local))?;
        let start = token.map(|token| Position::parse(token, &members));
        Ok(Self {
            statement,
            start: start.transpose()?,
            members,
            limit: limit.unwrap_or(u32::MAX),
            wanted,
            returns_scanned_count,
            is_local,
        })
    }

    /// The empty page of a `SELECT` from this table. `None` if the statement is a write.
    pub fn select(&self, table: &Table) -> Result<Option<Selection<'_>>, Error> {
        let Form::Select(columns, order) = &self.statement.form else {
            return Ok(None);
        };
        let mut selection = Selection::new(&self.statement, (columns, order), table, self.limit)?;
        if self.is_local {
            selection.limit_reads(LOCAL_PAGE_READS);
        }
        if let Some(start) = &self.start {
            selection.resume(start.clone(), table)?;
        }
        Ok(Some(selection))
    }

    /// The response with a complete page. It ends earlier if its JSON would be too long.
    pub fn page_response(
        &self,
        selection: &Selection<'_>,
        table: &Table,
    ) -> Result<Vec<u8>, Error> {
        let whole = self.page(selection, table)?;
        if let Some(body) = to_json_within(&whole, [], MAX_PAGE_JSON_BYTES) {
            return Ok(body);
        }
        let mut shorter = selection.clone();
        shorter.cut(MAX_PAGE_JSON_BYTES);
        to_json_or_refuse(&self.page(&shorter, table)?)
    }

    fn page<'p>(&self, selection: &'p Selection<'_>, table: &Table) -> Result<Response<'p>, Error> {
        let token = selection.rest().map(|rest| rest.token(&self.members));
        let scanned = selection.usage().scanned;
        Ok(Response {
            items: &selection.items,
            next_token: token.transpose()?,
            last_evaluated_key: selection.last_evaluated_key(table),
            consumed_capacity: selection.consumed(self.wanted.capacity),
            scanned_count: self.returns_scanned_count.then_some(scanned),
        })
    }

    /// The write of a statement that is not a `SELECT`, for a table with this schema.
    pub fn write(&self, schema: &KeySchema) -> Result<WriteItem, Error> {
        self.statement.write(schema, self.wanted)
    }

    /// The response to a write. `written` is there if the write asked for it.
    pub fn write_response(&self, written: Option<&Written>, cost: Option<&Cost>) -> Vec<u8> {
        let bytes = written.map_or(0, |written| written.bytes as usize);
        let write = (&self.statement.table, bytes, cost.unwrap_or(Cost::UNKNOWN));
        let capacity = self.wanted.report(&[write], Units::plain);
        to_json(&Response {
            items: returned(written).as_slice(),
            next_token: None,
            last_evaluated_key: None,
            consumed_capacity: capacity.and_then(|mut tables| tables.pop()),
            scanned_count: None,
        })
    }
}

/// What the `RETURNING` clause of a write has found.
pub(super) fn returned(written: Option<&Written>) -> Option<ItemJson> {
    let image = EncodedItem::from_bytes(written?.image.clone()?);
    (!image.is_empty()).then_some(ItemJson(image))
}
