//! `BatchExecuteStatement`: independent statements about one item each, with a result for each.

use items::{EncodedItem, Op};
use model::{Key, Table, Write, Written};
use serde::Serialize;

use super::columns::Columns;
use super::condition::Condition;
use super::execute::returned;
use super::item::Lookup;
use super::statement::{Members, Statement};
use super::token::Dialect;
use crate::body::{ItemJson, MAX_JSON_BYTES, room_for_items, to_json, to_json_within, too_long};
use crate::capacity::{ConsumedCapacity, Units};
use crate::cost::{Cost, Wanted};
use crate::json::Json;
use crate::{Error, Exception, batch, index, key, units};

const MAX_STATEMENTS: usize = 25;

/// `BatchExecuteStatement`
#[derive(Debug)]
pub struct BatchExecuteStatement {
    /// Each statement, or why it was refused.
    pub statements: Vec<Result<Statement, Error>>,
    /// What the response says about the cost.
    pub wanted: Wanted,
}

/// What one statement of a batch does.
#[derive(Debug)]
pub enum ItemPlan<'s> {
    /// It reads an item.
    Read(Lookup<'s>),
    /// It writes an item.
    Write(Write),
}

/// The result of one statement of a batch.
#[derive(Debug)]
pub enum Outcome<'s> {
    /// It did not run.
    Refused(Error),
    /// Its read or write failed.
    Failed(&'s Statement, Error),
    /// It has read this item, or found none.
    Read(&'s Statement, &'s Lookup<'s>, Option<EncodedItem>),
    /// It has written an item.
    Written(&'s Statement, Option<Written>, Cost),
}

#[derive(Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Entry<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<EntryError>,
    #[serde(skip_serializing_if = "Option::is_none")]
    table_name: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    item: Option<ItemJson>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct EntryError {
    code: &'static str,
    message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    item: Option<ItemJson>,
}

impl BatchExecuteStatement {
    /// Reads a request.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        Self::parse_with(request, false)
    }

    /// `local` has a stricter grammar.
    pub(crate) fn parse_with(request: &Json<'_>, is_local: bool) -> Result<Self, Error> {
        let members = Members::list(request, "Statements", MAX_STATEMENTS)?;
        let wanted = Wanted::parse_capacity(request)?;
        let dialect = Dialect::of_server(is_local);
        let statements = members.iter().map(|it| it.independent_statement(dialect));
        let statements: Vec<_> = statements.collect();
        let mut errors = statements.iter().filter_map(|it| it.as_ref().err());
        if let Some(error) = errors.find(|error| error.exception == Exception::Serialization) {
            return Err(error.clone());
        }
        let parsed = || statements.iter().flatten();
        if parsed().any(Statement::is_read) && !parsed().all(Statement::is_read) {
            return Err(Error::validation(
                "Read and write requests together in the same batch is not supported.",
            ));
        }
        Ok(Self { statements, wanted })
    }

    /// What one of the statements does in its table.
    pub fn plan<'s>(&self, statement: &'s Statement, table: &Table) -> Result<ItemPlan<'s>, Error> {
        let schema = &table.settings.schema;
        if !statement.is_read() {
            let write = statement.write(schema, self.wanted)?.write(schema)?;
            index::check(&write, &table.features)?;
            return Ok(ItemPlan::Write(write));
        }
        // DynamoDB allows further conditions, except this one.
        let mut conditions = statement.condition.conjuncts().iter();
        let has_exists = conditions.any(|it| matches!(it, Condition::Test(Op::Exists(_), _)));
        let lookup = statement.lookup(schema)?.filter(|_| !has_exists);
        lookup.map(ItemPlan::Read).ok_or_else(|| {
            Error::validation(
                "Select statements within BatchExecuteStatement must specify the primary key in \
                 the where clause.",
            )
        })
    }

    /// Refuses the whole batch if two of its statements are about the same item.
    pub fn refuse_duplicates<'p>(
        plans: impl Iterator<Item = (&'p Statement, &'p ItemPlan<'p>)>,
    ) -> Result<(), Error> {
        let keys = plans.map(|(statement, plan)| (&statement.table, plan.key()));
        key::refuse_duplicates(keys, batch::DUPLICATES)
    }

    /// The response. `outcomes` is in the order of the statements.
    pub fn response(&self, outcomes: &[Outcome<'_>]) -> Vec<u8> {
        #[derive(Serialize)]
        #[serde(rename_all = "PascalCase")]
        struct Response<'a> {
            responses: Vec<Entry<'a>>,
            #[serde(skip_serializing_if = "Option::is_none")]
            consumed_capacity: Option<Vec<ConsumedCapacity<'a>>>,
        }

        let (mut reads, mut writes) = (Vec::new(), Vec::new());
        for outcome in outcomes {
            match outcome {
                Outcome::Read(statement, _, item) => {
                    let units = units::of_get(item.as_ref(), statement.consistency);
                    reads.push((&statement.table, units));
                }
                Outcome::Written(statement, written, cost) => {
                    let bytes = written.as_ref().map_or(0, |written| written.bytes);
                    writes.push((&statement.table, bytes as usize, cost));
                }
                Outcome::Refused(_) | Outcome::Failed(..) => {}
            }
        }
        let is_read = writes.is_empty() && !reads.is_empty();
        let consumed_capacity = if reads.is_empty() {
            self.wanted.report(&writes, Units::plain)
        } else {
            (self.wanted.capacity).report_all(reads.into_iter(), Units::plain)
        };
        let mut response = Response {
            responses: outcomes.iter().map(Outcome::entry).collect(),
            consumed_capacity,
        };
        if let Some(body) = to_json_within(&response, [], MAX_JSON_BYTES) {
            return body;
        }
        let mut fits = room_for_items();
        for entry in &mut response.responses {
            let item = entry
                .error
                .as_mut()
                .map_or(&mut entry.item, |it| &mut it.item);
            if item.take_if(|it| !fits(&it.0)).is_some() && is_read {
                entry.error = Some(EntryError::new(too_long()));
            }
        }
        to_json(&response)
    }
}

impl ItemPlan<'_> {
    /// The item's key.
    pub fn key(&self) -> &Key {
        match self {
            Self::Read(lookup) => &lookup.key,
            Self::Write(write) => &write.key,
        }
    }
}

impl Outcome<'_> {
    fn entry(&self) -> Entry<'_> {
        let (statement, result) = match self {
            Self::Refused(error) => (None, Err(error.clone())),
            Self::Failed(statement, error) => {
                (Some(statement), Err(statement.explain(error.clone())))
            }
            Self::Read(statement, lookup, item) => {
                (Some(statement), lookup.result(item.as_ref(), Columns::flat))
            }
            Self::Written(statement, written, _) => {
                (Some(statement), Ok(returned(written.as_ref())))
            }
        };
        let mut entry = Entry {
            table_name: statement.map(|statement| statement.table.as_str()),
            ..Entry::default()
        };
        match result {
            Ok(item) => entry.item = item,
            Err(error) => entry.error = Some(EntryError::new(error)),
        }
        entry
    }
}

impl EntryError {
    fn new(
        Error {
            exception, message, ..
        }: Error,
    ) -> Self {
        let (code, item) = match exception {
            Exception::ConditionalCheckFailed { item } => ("ConditionalCheckFailed", item),
            Exception::ResourceNotFound => ("ResourceNotFound", None),
            Exception::DuplicateItem => ("DuplicateItem", None),
            Exception::TransactionConflict => ("TransactionConflict", None),
            Exception::ItemCollectionSizeLimitExceeded => ("ItemCollectionSizeLimitExceeded", None),
            Exception::Throttling => ("ThrottlingError", None),
            Exception::Throttled(limit, _) => (limit.code(), None),
            Exception::AccessDenied => ("AccessDenied", None),
            Exception::InternalServer => ("InternalServerError", None),
            _ => ("ValidationError", None),
        };
        Self {
            code,
            message,
            item: item.map(ItemJson),
        }
    }
}
