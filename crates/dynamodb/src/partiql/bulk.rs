//! An `UPDATE` or `DELETE` with any condition, which `minidynamo bulk` evaluates for each item.

use std::ops::Range;

use items::{Attributes, EncodedItem, KeySchema, Op, Path, Program, UpdateError, Value};
use model::{Image, TableName};
use serde_json::json;

use super::advice;
use super::filter::{Filter, UnseenNames};
use super::join::Joins;
use super::parser::is_keyword;
use super::statement::{Form, Members, Statement, error_place_in};
use super::token::{self, Dialect, Token};
use super::update::HOW_TO_JOIN;
use crate::json::Json;
use crate::replace::paths;
use crate::write::is_key_attribute;
use crate::{Error, item_file};

/// The words that end a `WHERE` clause.
const AFTER_WHERE: [&str; 3] = ["SET", "REMOVE", "RETURNING"];

/// A statement for many items.
#[derive(Debug)]
pub struct BulkStatement {
    text: String,
    statement: Statement,
    /// `None` for a `DELETE`.
    update: Option<Program>,
    joins: Joins,
    filter: Option<Filter>,
    /// The members `Condition` and `Parameters` for `PatchItem`, if it has a `WHERE` clause.
    condition: serde_json::Value,
}

impl BulkStatement {
    /// Reads `Statement` and `Parameters`, as `ExecuteStatement` has them. `SET` may also have `||`.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        let members = Members::parse(request)?;
        let mut parser = members.parser(Dialect::Bulk)?;
        let statement = members.read(&mut parser).map_err(|error| {
            if parser.blamed() == Some(Token::Symbol("||")) {
                return Error::validation("|| may stand only between two values in SET");
            }
            error
        })?;
        let update = match &statement.form {
            Form::Update(program, Image::None) => Some(program.clone()),
            Form::Delete(Image::None) => None,
            Form::Update(..) | Form::Delete(_) => {
                return Err(Error::validation(
                    "bulk saves the old and new items in a file: remove RETURNING",
                ));
            }
            _ => {
                return Err(Error::validation(
                    "bulk takes an UPDATE or a DELETE: use `minidynamo sql` for other statements",
                ));
            }
        };
        let mut parsed = Self {
            text: members.text.to_owned(),
            statement,
            update,
            joins: parser.joins,
            filter: None,
            condition: json!({}),
        };
        if let Some(clause) = WhereClause::find(members.text) {
            let values = members.parameters()?;
            let values = values.get(clause.parameters.clone()).unwrap_or_default();
            parsed.filter = Some(Filter::parse(clause.text, values.to_vec())?);
            let parameters = members.parameters.get(clause.parameters);
            parsed.condition = json!({ "Condition": clause.text, "Parameters": parameters });
        }
        Ok(parsed)
    }

    /// The characters at which [`parse`](Self::parse) fails, if its error has a place.
    pub fn error_place(request: &Json<'_>) -> Option<Range<usize>> {
        error_place_in(request, Dialect::Bulk)
    }

    /// The table.
    pub fn table(&self) -> &TableName {
        &self.statement.table
    }

    /// Its words and symbols, whatever its spaces, comments, quotes around names, and case of keywords.
    pub fn spelling(&self) -> Vec<String> {
        let tokens = token::split(&self.text, Dialect::Bulk).unwrap_or_default();
        let spelt = tokens.into_iter().filter_map(|token| match token {
            Token::Word(word) if is_keyword(word) => Some(word.to_ascii_uppercase()),
            Token::Word(name) | Token::Name(name) => Some(format!("\"{name}\"")),
            Token::Text(text) => Some(format!("'{text}'")),
            Token::Symbol(";") | Token::End => None,
            Token::Number(text) | Token::Symbol(text) => Some(text.to_owned()),
        });
        spelt.collect()
    }

    /// Fails if it changes a key attribute.
    pub fn check(&self, schema: &KeySchema) -> Result<(), Error> {
        let mut changed = self.changed().into_iter().map(|path| path.attribute);
        match changed.find(|name| is_key_attribute(schema, name)) {
            Some(name) => Err(Error::validation(format!(
                "{name} is part of the key, which no update can change"
            ))),
            None => Ok(()),
        }
    }

    /// Whether the condition holds for this item.
    pub fn matches(&self, item: &EncodedItem) -> Result<bool, Error> {
        self.filter.as_ref().map_or(Ok(true), |it| it.holds(item))
    }

    /// What it makes of an item. `None`: it deletes the item.
    pub fn evaluate(&self, item: &EncodedItem) -> Result<Option<EncodedItem>, Error> {
        let Some(update) = &self.update else {
            return Ok(None);
        };
        match self.joins.resolve(update, item)?.update(item, &mut 0) {
            Ok(updated) => Ok(Some(updated)),
            Err(error @ UpdateError::WrongType) if update.0.contains(&Op::Add) => {
                Err(Error::validation(format!("{error} ({HOW_TO_JOIN})")))
            }
            Err(error) => Err(Error::update_failed(error)),
        }
    }

    /// What to do if it fails for an item.
    pub fn advice(&self) -> String {
        let usual = "check its names, or leave such items out with WHERE";
        advice::for_quotes(&self.text).unwrap_or_else(|| usual.to_owned())
    }

    /// The paths that it sets or removes.
    pub fn changed(&self) -> Vec<Path> {
        let targets = self.update.iter().flat_map(|it| it.targets().0);
        paths::outermost(targets.map(|it| paths::without_positions(&it)))
    }

    /// The paths from which it computes new values.
    fn read(&self) -> Vec<Path> {
        let read = self.update_ops().filter_map(|op| match op {
            Op::Attribute(path)
            | Op::IfNotExists(path)
            | Op::AddTo(path)
            | Op::DeleteFrom(path) => Some(path),
            // A change at a position keeps the rest of its list.
            Op::Set(path) | Op::Remove(path) if paths::without_positions(path) != *path => {
                Some(path)
            }
            _ => None,
        });
        read.map(paths::without_positions).collect()
    }

    fn update_ops(&self) -> impl Iterator<Item = &Op> {
        self.update.iter().flat_map(|it| &it.0)
    }

    /// The paths that must keep their values from the plan until the write.
    pub fn checked(&self) -> Vec<Path> {
        paths::outermost([self.changed(), self.read()].concat())
    }

    /// The members of `PatchItem` with which the write tests the `WHERE` clause again.
    pub fn condition(&self) -> &serde_json::Value {
        &self.condition
    }

    /// Whether it reads what it sets, as `n = n + 1` does.
    pub fn reads_what_it_sets(&self) -> bool {
        let changed = self.changed();
        let overlap = |a, b| paths::contains(a, b) || paths::contains(b, a);
        let read = self.read();
        read.iter().any(|a| changed.iter().any(|b| overlap(a, b)))
    }

    /// The names that some item should have. A statement may ask for the items that lack what it sets.
    pub fn names(&self) -> UnseenNames {
        let is_set = |path: &Path| {
            self.update_ops()
                .any(|op| matches!(op, Op::Set(set) | Op::AddTo(set) if paths::contains(set, path)))
        };
        let mut names = UnseenNames::default();
        if let Some(filter) = &self.filter {
            let is_backfill = |path| filter.tests_absence(path) && is_set(path);
            names.add(&self.text, filter.paths().filter(|it| !is_backfill(it)));
        }
        // An update fails for any other missing path.
        let optional = self.update_ops().filter_map(|op| match op {
            Op::Remove(path) | Op::DeleteFrom(path) => Some(path),
            Op::IfNotExists(path) if !is_set(path) => Some(path),
            _ => None,
        });
        names.add(&self.text, optional);
        names
    }

    /// The members of the `Query` requests that find all its items. `None` if that needs a `Scan`.
    pub fn queries(&self, schema: &KeySchema) -> Option<Vec<serde_json::Value>> {
        let partition = &schema.partition.name;
        let mut distinct = Vec::new();
        for value in self.statement.listed_values(partition)? {
            if !distinct.contains(&value) {
                distinct.push(value);
            }
        }
        let mut expression = "#p = :p".to_owned();
        let mut names = json!({ "#p": partition });
        let mut values = Attributes::new();
        if let Some(sort) = &schema.sort
            && let Some((test, bounds)) = self.range_of(&sort.name)
        {
            expression = format!("{expression} AND {test}");
            names["#s"] = sort.name.as_str().into();
            values.extend(
                [":a", ":b"]
                    .map(String::from)
                    .into_iter()
                    .zip(bounds.into_iter().cloned()),
            );
        }
        let query = |value: &Value| {
            values.insert(":p".to_owned(), value.clone());
            let mut text = Vec::new();
            item_file::write(EncodedItem::encode(&values).as_bytes(), &mut text);
            Some(json!({
                "KeyConditionExpression": expression,
                "ExpressionAttributeNames": names,
                "ExpressionAttributeValues": serde_json::from_slice::<serde_json::Value>(&text).ok()?,
            }))
        };
        distinct.into_iter().map(query).collect()
    }

    /// A test of the sort key that all its items pass, and the test's values.
    fn range_of(&self, sort: &str) -> Option<(&'static str, Vec<&Value>)> {
        self.statement
            .condition
            .conjuncts()
            .iter()
            .find_map(|part| {
                let (op, values) = part.comparison(sort)?;
                let test = match op {
                    Op::Equal => "#s = :a",
                    Op::Less => "#s < :a",
                    Op::LessOrEqual => "#s <= :a",
                    Op::Greater => "#s > :a",
                    Op::GreaterOrEqual => "#s >= :a",
                    Op::Between => "#s BETWEEN :a AND :b",
                    Op::BeginsWith => "begins_with(#s, :a)",
                    _ => return None,
                };
                Some((test, values))
            })
    }
}

/// What follows `WHERE` in a statement that the grammar allows.
struct WhereClause<'t> {
    text: &'t str,
    /// The numbers of its parameters among the statement's.
    parameters: Range<usize>,
}

impl<'t> WhereClause<'t> {
    fn find(statement: &'t str) -> Option<Self> {
        let tokens = token::split(statement, Dialect::Bulk).ok()?;
        let places = token::places(statement, Dialect::Bulk).ok()?;
        let is = |token: &Token<'_>, word: &str| matches!(token, Token::Word(it) if it.eq_ignore_ascii_case(word));
        let start = tokens.iter().position(|it| is(it, "WHERE"))? + 1;
        let is_after = |token: &Token<'_>| AFTER_WHERE.iter().any(|word| is(token, word));
        let end = start
            + tokens[start..]
                .iter()
                .take_while(|it| !is_after(it))
                .count();
        let marks = |end| {
            tokens[..end]
                .iter()
                .filter(|it| **it == Token::Symbol("?"))
                .count()
        };
        Some(Self {
            text: &statement[places.get(start)?.start..places.get(end - 1)?.end],
            parameters: marks(start)..marks(end),
        })
    }
}

#[cfg(test)]
mod tests {
    use items::{KeyAttribute, Kind};

    use super::*;

    fn parse(text: &str) -> Result<BulkStatement, Error> {
        let marks = text.matches('?').count();
        let parameters: Vec<_> = (0..marks)
            .map(|it| json!({ "N": it.to_string() }))
            .collect();
        let request = json!({ "Statement": text, "Parameters": (marks > 0).then_some(parameters) });
        BulkStatement::parse(&Json::parse(request.to_string().as_bytes()).unwrap())
    }

    fn schema() -> KeySchema {
        let attribute = |name: &str| KeyAttribute {
            name: name.into(),
            kind: Kind::N,
        };
        KeySchema {
            partition: attribute("p"),
            sort: Some(attribute("s")),
        }
    }

    #[test]
    fn only_an_update_or_a_delete_of_other_attributes_than_the_key_is_taken() {
        for (text, cause) in [
            ("SELECT * FROM shop", "an UPDATE or a DELETE"),
            ("DELETE FROM shop RETURNING ALL OLD *", "remove RETURNING"),
            ("DELETE FROM shop; DELETE FROM more", "well formed"),
            ("UPDATE shop SET a = 1 REMOVE s", "s is part of the key"),
        ] {
            let error = parse(text).and_then(|it| it.check(&schema())).unwrap_err();
            assert!(error.message.contains(cause), "{text}: {error}");
        }
    }

    #[test]
    fn a_statement_that_is_typed_anew_has_the_same_spelling() {
        let spelling = |text| parse(text).unwrap().spelling();
        let first = spelling("UPDATE shop SET n = n + 1");
        assert_eq!(spelling("update \"shop\"\n set n=n+1; -- again"), first);
        assert_ne!(spelling("UPDATE shop SET n = N + 1"), first);
    }

    #[test]
    fn the_write_gets_the_where_clause_with_its_own_parameters() {
        for (text, condition, number) in [
            ("UPDATE shop SET a = ? where b = ? -- set", "b = ?", "1"),
            (
                "FROM shop WHERE b = 'SET' OR \"SET\" = ? SET a = ?",
                "b = 'SET' OR \"SET\" = ?",
                "0",
            ),
        ] {
            let expected = json!({ "Condition": condition, "Parameters": [{ "N": number }] });
            assert_eq!(parse(text).unwrap().condition(), &expected);
        }
    }

    #[test]
    fn the_paths_of_an_update_end_at_lists() {
        for (changes, checked, reads_itself) in [
            (
                "SET a = 1, m.b = c + 1 WHERE a = 2 AND d = 1",
                "a c m.b",
                false,
            ),
            ("SET n = n + 1", "n", true),
            ("SET k = a || if_not_exists(l[0], b)", "a b k l", false),
            ("SET k = 'a' || k", "k", true),
            ("SET m.a = if_not_exists(m, 1)", "m", true),
            ("SET tags = set_add(tags, <<'a'>>)", "tags", true),
            ("REMOVE m.list[0].a", "m.list", true),
        ] {
            let statement = parse(&format!("UPDATE shop {changes}")).unwrap();
            let texts: Vec<_> = statement.checked().iter().map(paths::text).collect();
            assert_eq!(texts.join(" "), checked);
            assert_eq!(statement.reads_what_it_sets(), reads_itself, "{changes}");
        }
    }

    #[test]
    fn only_a_statement_that_sets_an_attribute_may_ask_for_its_absence_from_all_items() {
        for (text, warnings) in [
            ("UPDATE shop SET a = 1 WHERE a IS MISSING", 0),
            ("UPDATE shop SET a = 1 WHERE b IS MISSING", 1),
            ("UPDATE shop REMOVE a", 1),
            ("UPDATE shop SET a = if_not_exists(a, 0)", 0),
            ("UPDATE shop SET a = if_not_exists(b, 0)", 1),
            ("DELETE FROM shop WHERE a IS MISSING", 1),
        ] {
            assert_eq!(
                parse(text).unwrap().names().warnings().len(),
                warnings,
                "{text}"
            );
        }
    }

    #[test]
    fn a_condition_that_fixes_the_partition_key_needs_no_scan() {
        for (condition, expected) in [
            ("p = 1 AND a = 2", Some(vec!["#p = :p"])),
            (
                "p IN [1, 2, 1.0] AND 3 < s",
                Some(vec!["#p = :p AND #s > :a"; 2]),
            ),
            ("p = 1 AND s = 1 OR p = 2", Some(vec!["#p = :p"; 2])),
            ("p = 1 OR a = 2", None),
            ("p > 1", None),
        ] {
            let statement = parse(&format!("DELETE FROM shop WHERE {condition}")).unwrap();
            let queries = statement.queries(&schema());
            let expressions = queries.as_ref().map(|all| {
                all.iter()
                    .map(|it| it["KeyConditionExpression"].as_str().unwrap())
                    .collect::<Vec<_>>()
            });
            assert_eq!(expressions, expected, "{condition}");
        }
    }
}
