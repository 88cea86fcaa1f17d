//! Whole statements, and the members of a request that belong to one.

use std::ops::Range;

use items::{EncodedItem, Path, Program, Value};
use model::{Consistency, Image, TableName, limits};

use super::columns::Columns;
use super::condition::Condition;
use super::parser::Parser;
use super::token::{self, Dialect, Token, malformed};
use crate::access::Right;
use crate::json::Json;
use crate::{Error, Exception, attribute, member, table_name};

/// The longest statement, in characters.
pub(super) const MAX_LENGTH: usize = 8192;

/// A statement with its parameters. Nothing in it has been compared with the table yet.
#[derive(Debug, Clone)]
pub struct Statement {
    /// The table.
    pub table: TableName,
    /// How recent the result of a `SELECT` must be.
    pub consistency: Consistency,
    /// The index that a `SELECT` reads.
    pub index: Option<String>,
    pub(super) form: Form,
    pub(super) condition: Condition,
    /// Whether the error for a failed condition contains the item.
    pub(super) return_failed: bool,
}

/// What a statement does. An [`Image`] is its `RETURNING` clause.
#[derive(Debug, Clone)]
pub(super) enum Form {
    Select(Columns, Vec<Order>),
    Exists,
    Insert(EncodedItem),
    Update(Program, Image),
    Delete(Image),
}

/// A term of `ORDER BY`.
#[derive(Debug, Clone)]
pub(super) struct Order {
    pub(super) attribute: String,
    pub(super) descending: bool,
}

/// The members for one statement. They fulfil their constraints.
pub(super) struct Members<'r> {
    pub(super) text: &'r str,
    pub(super) parameters: &'r [Json<'r>],
    consistency: Consistency,
    return_failed: bool,
}

/// The names of a table and of an index.
type Source = (String, Option<String>);

impl<'r> Members<'r> {
    pub(super) fn parse(request: &'r Json<'r>) -> Result<Self, Error> {
        let text = member::required(request, "Statement")?.as_str()?;
        member::check_length("Statement", text.chars().count(), MAX_LENGTH)?;
        let parameters = request.get("Parameters").map(Json::as_array).transpose()?;
        if let Some(parameters) = parameters {
            member::check_length("Parameters", parameters.len(), usize::MAX)?;
        }
        let choices = ["ALL_OLD", "NONE"];
        let failed = member::choice(request, "ReturnValuesOnConditionCheckFailure", &choices)?;
        Ok(Self {
            text,
            parameters: parameters.unwrap_or_default(),
            consistency: member::consistency(request)?,
            return_failed: failed == Some("ALL_OLD"),
        })
    }

    /// The elements of an array of at most `max` statements.
    pub(super) fn list(request: &'r Json<'r>, name: &str, max: usize) -> Result<Vec<Self>, Error> {
        let elements = member::required(request, name)?.as_array()?;
        member::check_length(name, elements.len(), max)?;
        elements.iter().map(Self::parse).collect()
    }

    pub(super) fn parameters(&self) -> Result<Vec<Value>, Error> {
        let parse = |json| attribute::parse(json).map_err(Error::of_parameter);
        self.parameters.iter().map(parse).collect()
    }

    pub(super) fn statement(&self, dialect: Dialect) -> Result<Statement, Error> {
        self.read(&mut self.parser(dialect)?)
    }

    pub(super) fn parser(&self, dialect: Dialect) -> Result<Parser<'r>, Error> {
        Parser::new(self.text, self.parameters()?, dialect)
    }

    /// Reads the statement with its [parser](Self::parser).
    pub(super) fn read(&self, parser: &mut Parser<'_>) -> Result<Statement, Error> {
        let ((table, index), form, condition) = parser.statement()?;
        parser.finish()?;
        if index.is_some() && matches!(form, Form::Insert(_) | Form::Update(..) | Form::Delete(_)) {
            let message = "This operation is not supported on an index";
            return Err(Error::validation(message));
        }
        Ok(Statement {
            table: table_name::from_text(&table)?,
            consistency: self.consistency,
            index,
            form,
            condition,
            return_failed: self.return_failed,
        })
    }

    /// The statement, for a request that is not a transaction.
    pub(super) fn independent_statement(&self, dialect: Dialect) -> Result<Statement, Error> {
        let statement = self.statement(dialect)?;
        if matches!(statement.form, Form::Exists) {
            let message = "EXISTS can only be used in ExecuteTransaction write requests.";
            return Err(Error::validation(message));
        }
        Ok(statement)
    }
}

/// The characters at which the statement of an `ExecuteStatement` breaks the grammar or one of its
/// rules. `None` if it does not, or if the error has no place.
pub fn error_place(request: &Json<'_>) -> Option<Range<usize>> {
    error_place_in(request, Dialect::Cluster)
}

pub(super) fn error_place_in(request: &Json<'_>, dialect: Dialect) -> Option<Range<usize>> {
    let members = Members::parse(request).ok()?;
    let text = members.text;
    let bytes = match token::places(text, dialect) {
        Ok(places) => {
            let mut parser = members.parser(dialect).ok()?;
            parser.statement().and_then(|_| parser.finish()).err()?;
            let place = places.get(parser.seen.get()).cloned();
            place.unwrap_or(text.trim_end().len()..text.trim_end().len())
        }
        Err(place) => place,
    };
    let characters = |end| Some(text.get(..end)?.chars().count());
    Some(characters(bytes.start)?..characters(bytes.end)?)
}

impl Statement {
    /// Whether it is a `SELECT`.
    pub fn is_read(&self) -> bool {
        matches!(self.form, Form::Select(..))
    }

    /// Whether it reads an index.
    pub fn names_index(&self) -> bool {
        self.index.is_some()
    }

    /// The right that an access key needs for the table. `EXISTS` is a part of a write.
    pub fn right(&self) -> Right {
        if self.is_read() {
            Right::Read
        } else {
            Right::Write
        }
    }

    /// The statement's error for an error of its write. The only condition of an `INSERT` is that
    /// the item is new.
    pub fn explain(&self, error: Error) -> Error {
        match (&self.form, &error.exception) {
            (Form::Insert(_), Exception::ConditionalCheckFailed { .. }) => duplicate_item(),
            _ => error,
        }
    }
}

pub(super) fn duplicate_item() -> Error {
    let message = "Duplicate primary key exists in table";
    Error::new(Exception::DuplicateItem, message)
}

impl Parser<'_> {
    fn statement(&mut self) -> Result<(Source, Form, Condition), Error> {
        if self.eat("SELECT") {
            self.select()
        } else if self.eat("EXISTS") {
            self.expect("(")?;
            self.expect("SELECT")?;
            let (source, _, condition) = self.select()?;
            self.expect(")")?;
            Ok((source, Form::Exists, condition))
        } else if self.eat("INSERT") {
            self.insert()
        } else if self.eat("UPDATE") {
            let (source, changes) = (self.source()?, self.changes()?);
            let condition = self.where_clause()?;
            Ok((source, Form::Update(changes, self.returning()?), condition))
        } else if self.eat("FROM") {
            let (source, condition) = (self.source()?, self.where_clause()?);
            let changes = self.changes()?;
            Ok((source, Form::Update(changes, self.returning()?), condition))
        } else if self.eat("DELETE") {
            self.delete()
        } else {
            Err(malformed("Expected data manipulation"))
        }
    }

    fn select(&mut self) -> Result<(Source, Form, Condition), Error> {
        let mut columns = Columns::default();
        if !self.eat("*") {
            let paths = self.list(Self::column)?;
            self.refuse_alias()?;
            columns = self.check(Columns::new(paths)).unwrap_or_default();
        }
        self.expect("FROM")?;
        let (source, condition) = (self.source()?, self.where_clause()?);
        let mut order = Vec::new();
        if self.eat("ORDER") {
            self.expect("BY")?;
            order = self.list(Self::order)?;
        }
        Ok((source, Form::Select(columns, order), condition))
    }

    /// A selected path. A `SELECT` returns no results of functions.
    fn column(&mut self) -> Result<Path, Error> {
        if let Token::Word(name) = self.peek()
            && self.at_name()
            && self.eat_call().is_some()
        {
            let place = self.place_of(name);
            return Err(Error::validation(format!(
                "Unexpected path component at {place}"
            )));
        }
        self.path()
    }

    fn order(&mut self) -> Result<Order, Error> {
        Ok(Order {
            attribute: self.name()?,
            descending: !self.eat("ASC") && self.eat("DESC"),
        })
    }

    fn insert(&mut self) -> Result<(Source, Form, Condition), Error> {
        self.expect("INTO")?;
        let source = self.source()?;
        self.expect("VALUE")?;
        let item = self.item()?;
        if item.size() > limits::MAX_ITEM_BYTES {
            self.refuse("Item size has exceeded the maximum allowed size");
        }
        Ok((source, Form::Insert(item), Condition::NONE))
    }

    fn delete(&mut self) -> Result<(Source, Form, Condition), Error> {
        self.expect("FROM")?;
        let (source, condition) = (self.source()?, self.where_clause()?);
        let image = self.returning()?;
        let returned = match image {
            Image::None | Image::Old => return Ok((source, Form::Delete(image), condition)),
            Image::New => "ALL NEW",
            Image::UpdatedOld => "MODIFIED OLD",
            Image::UpdatedNew => "MODIFIED NEW",
        };
        Err(Error::validation(format!(
            "Invalid returning clause: RETURNING {returned} *. Only RETURNING ALL OLD * is allowed \
             in DELETE statements."
        )))
    }

    /// `table` or `table.index`
    fn source(&mut self) -> Result<Source, Error> {
        let table = self.name()?;
        let index = self.eat(".").then(|| self.name()).transpose()?;
        while self.eat(".") {
            self.name()?;
            self.refuse("A path may contain at most 2 components in the FROM clause");
        }
        if table.is_empty() || index.as_deref() == Some("") {
            self.refuse("Path component cannot be an empty string");
        }
        self.refuse_alias()?;
        Ok((table, index))
    }

    fn refuse_alias(&mut self) -> Result<(), Error> {
        if self.eat("AS") || self.at_name() {
            self.name()?;
            self.refuse("Aliasing is not supported");
        }
        Ok(())
    }

    fn returning(&mut self) -> Result<Image, Error> {
        if !self.eat("RETURNING") {
            return Ok(Image::None);
        }
        let (old, new) = if self.eat("MODIFIED") {
            (Image::UpdatedOld, Image::UpdatedNew)
        } else {
            self.expect("ALL")?;
            (Image::Old, Image::New)
        };
        let image = if self.eat("OLD") {
            old
        } else {
            self.expect("NEW")?;
            new
        };
        self.expect("*")?;
        Ok(image)
    }
}
