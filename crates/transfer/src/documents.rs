//! Reads a file of JSON: any number of values, each in any of the forms of [`Shape`], or an array
//! of them. Arrays, pages and batches are streamed.

use std::collections::BTreeSet;
use std::ops::Range;

use templates::Origin;

use crate::definition::Definition;
use crate::error::Problem;
use crate::item::Item;
use crate::json;
use crate::receiver::Receiver;
use crate::rows;
use crate::scanner::{self, Scanner};
use crate::shape::{self, Shape};
use crate::template;
use crate::text::Bytes;

/// How deep arrays may be nested around items.
const MAX_ARRAYS: usize = 4;

/// Returns the number of lines.
pub(crate) fn read(text: Bytes<'_>, to: &mut Receiver<'_>) -> Result<u64, Problem> {
    let mut scanner = Scanner::new(text);
    if let Some(text) = template::yaml(&mut scanner, to.skipped())? {
        to.template(1, text, Origin::Any)?;
        scanner.advance(scanner.unread().len());
    }
    while let Some(first) = scanner.peek()? {
        if to.skips(scanner.line) && skip_line(&mut scanner, to)? {
            to.count += 1;
        } else if matches!(first, b'{' | b'[') {
            document(&mut scanner, to, 0)?;
        } else {
            return Err(no_json(&scanner, &to.place(1).file));
        }
    }
    Ok(scanner.lines())
}

fn no_json(scanner: &Scanner<'_>, file: &str) -> Problem {
    let text = match shape::foreign(scanner.unread()) {
        Some(reason) => reason,
        None if scanner.line == 1 && rows::is_likely(file, scanner.unread()) => {
            "this is no JSON object or array. For CSV, add --format csv"
        }
        None => "this is no JSON object or array",
    };
    Problem::at(scanner.line, text)
}

/// Passes a skipped line without checking it, since it may be damaged. Returns `false` for a line
/// that defines a table, or that begins a value of several lines.
fn skip_line(scanner: &mut Scanner<'_>, to: &mut Receiver<'_>) -> Result<bool, Problem> {
    let Some(length) = scanner.measure_line()? else {
        return Ok(false);
    };
    let (line, next) = (scanner.preview(length), scanner.unread().get(length + 1));
    let is_open = json::End::default().find(line.as_bytes()).is_none();
    let ends_open = line.trim_end().ends_with(['[', '{', ',', ':']);
    let is_needed = match (line.as_bytes().first(), shape::of(line)) {
        (Some(b'{'), Shape::Item(_) | Shape::Refused(_)) => {
            is_open && (ends_open || next.is_some_and(|it| b" \t,]}".contains(it)))
        }
        (first, _) => matches!(first, Some(b'{' | b'[')),
    };
    if !is_needed {
        to.selection.announce(shape::table_of_put(line));
        scanner.advance(length);
    }
    Ok(!is_needed)
}

fn document(scanner: &mut Scanner<'_>, to: &mut Receiver<'_>, depth: usize) -> Result<(), Problem> {
    if depth < MAX_ARRAYS && scanner.accept(b'[')? {
        let mut is_first = true;
        while scanner.has_next(b']', &mut is_first)? {
            document(scanner, to, depth + 1)?;
        }
        return Ok(());
    }
    let (line, length) = (scanner.line, scanner.measure()?);
    match shape::of(scanner.preview(length)) {
        Shape::Item(part) if part.start > 0 => wrapped_item(scanner, to, length, part)?,
        Shape::Item(part) => to.item(line, &scanner.value(length)?[part])?,
        Shape::Definition(part) => {
            let definition = Definition::parse(&scanner.value(length)?[part]);
            to.define(line, definition.map_err(|text| Problem::at(line, text))?)?;
        }
        Shape::Model | Shape::McpModel if length > scanner::MAX_VALUE_BYTES => {
            return Err(Problem::at(line, "the model is larger than 32 MiB"));
        }
        Shape::Model => model(line, scanner.value(length)?, to)?,
        Shape::McpModel => {
            let tables = tables_of_mcp_model(line, scanner.value(length)?, to)?;
            return batch_in(scanner, to, "items", &tables);
        }
        Shape::Template(origin) => {
            let text = scanner.value(length).map_err(Problem::in_template)?;
            to.template(line, text.to_owned(), origin)?;
        }
        Shape::Page => return page(scanner, to),
        Shape::Batch(tables) => return batch(scanner, to, tables),
        Shape::Request(tables) => return batch_in(scanner, to, "RequestItems", &tables),
        Shape::Refused(reason) => return Err(Problem::at(line, reason)),
    }
    scanner.advance(length);
    Ok(())
}

/// Takes the item in this part of the next value, which may be a request of `PutItem`.
fn wrapped_item(
    scanner: &mut Scanner<'_>,
    to: &mut Receiver<'_>,
    length: usize,
    part: Range<usize>,
) -> Result<(), Problem> {
    let (line, text) = (scanner.line, scanner.value(length)?);
    // Exports have nothing around their items that is worth a search.
    if length - part.len() < r#"{"Item":,"TableName":""}"#.len() {
        return to.item(line, &text[part]);
    }
    if json::member(text, "ConditionExpression").is_some() {
        to.warn_once(
            line,
            "the items are written without their ConditionExpression",
        );
    }
    let Some(table) = shape::table_of_put(text) else {
        return to.item(line, &text[part]);
    };
    // Only the later requests tell whether a wanted table replaces this name, or selects another.
    if to.selection.may_rename(&table) {
        let requests = json::values(scanner.look_ahead(scanner::LOOK_AHEAD_BYTES)?);
        let names: BTreeSet<_> = requests.filter_map(shape::table_of_put).collect();
        to.selection.announce(names);
    }
    let outer = to.name.replace(table);
    // Also for a skipped line, so that this is decided once.
    to.table(line)?;
    to.item(line, &scanner.value(length)?[part])?;
    to.name = outer;
    Ok(())
}

/// Passes a value. Returns whether it is not `null`.
fn pass(scanner: &mut Scanner<'_>) -> Result<bool, Problem> {
    let length = scanner.measure()?;
    let is_set = scanner.value(length)? != "null";
    scanner.advance(length);
    Ok(is_set)
}

fn page(scanner: &mut Scanner<'_>, to: &mut Receiver<'_>) -> Result<(), Problem> {
    let line = scanner.line;
    scanner.expect(b'{')?;
    let mut has_next_page = false;
    let mut is_first = true;
    while scanner.has_next(b'}', &mut is_first)? {
        match scanner.name()?.as_str() {
            "Items" => {
                scanner.expect(b'[')?;
                let mut is_first = true;
                while scanner.has_next(b']', &mut is_first)? {
                    let length = scanner.measure()?;
                    to.item(scanner.line, scanner.value(length)?)?;
                    scanner.advance(length);
                }
            }
            "LastEvaluatedKey" | "NextToken" => has_next_page |= pass(scanner)?,
            _ => _ = pass(scanner)?,
        }
    }
    to.end_page(line, has_next_page);
    Ok(())
}

/// Reads the batch that is this member of an object.
fn batch_in(
    scanner: &mut Scanner<'_>,
    to: &mut Receiver<'_>,
    member: &str,
    tables: &[String],
) -> Result<(), Problem> {
    scanner.expect(b'{')?;
    let mut is_first = true;
    while scanner.has_next(b'}', &mut is_first)? {
        if scanner.name()? == member {
            batch(scanner, to, tables.to_vec())?;
        } else {
            pass(scanner)?;
        }
    }
    Ok(())
}

fn batch(
    scanner: &mut Scanner<'_>,
    to: &mut Receiver<'_>,
    tables: Vec<String>,
) -> Result<(), Problem> {
    to.selection.announce(tables);
    let outer = to.name.take();
    scanner.expect(b'{')?;
    let mut is_first = true;
    while scanner.has_next(b'}', &mut is_first)? {
        to.name = Some(scanner.name()?);
        scanner.expect(b'[')?;
        let mut is_first = true;
        while scanner.has_next(b']', &mut is_first)? {
            let (line, length) = (scanner.line, scanner.measure()?);
            let put = json::member(scanner.value(length)?, "PutRequest");
            match put.and_then(|put| json::member(put, "Item")) {
                Some(item) => to.item(line, item)?,
                None if to.skips(line) || to.table(line)?.is_none() => {}
                None => {
                    let text = "only a PutRequest with an Item can be imported, no DeleteRequest";
                    return Err(Problem::at(line, text));
                }
            }
            scanner.advance(length);
        }
    }
    to.name = outer;
    Ok(())
}

/// Reads a model of NoSQL Workbench. A table has items of its own, and more in its facets.
fn model(mut line: u64, text: &str, to: &mut Receiver<'_>) -> Result<(), Problem> {
    let mut counted = 0;
    let mut line_of = |part: &str| {
        let start = shape::offset(text, part);
        line += scanner::newlines(&text.as_bytes()[counted..start]);
        counted = start;
        line
    };
    let tables = json::member(text, "DataModel").unwrap_or_default();
    let names = json::elements(tables).filter_map(|it| json::member(it, "TableName"));
    let names = names.filter_map(json::string).map(String::from);
    to.selection.announce(names);
    for table in json::elements(tables) {
        let line = line_of(table);
        let definition = Definition::of_model(table).map_err(|text| Problem::at(line, text))?;
        to.define(line, definition)?;
        for (name, value) in json::members(table) {
            let lists: Vec<_> = match json::bare(name) {
                Some("TableData") => vec![value],
                Some("TableFacets") => json::elements(value)
                    .filter_map(|facet| json::member(facet, "TableData"))
                    .collect(),
                _ => continue,
            };
            for item in lists.into_iter().flat_map(json::elements) {
                to.item_with(line_of(item), item, Item::parse_of_model)?;
            }
        }
    }
    to.name = None;
    Ok(())
}

/// Defines the tables of a model of AWS's MCP server, and returns their names.
fn tables_of_mcp_model(
    first_line: u64,
    text: &str,
    to: &mut Receiver<'_>,
) -> Result<Vec<String>, Problem> {
    let tables = json::member(text, "tables").unwrap_or_default();
    let names = json::elements(tables).filter_map(|it| json::member(it, "TableName"));
    let names: Vec<_> = names.filter_map(json::string).map(String::from).collect();
    to.selection.announce(names.clone());
    let (mut line, mut counted) = (first_line, 0);
    for table in json::elements(tables) {
        let start = shape::offset(text, table);
        line += scanner::newlines(&text.as_bytes()[counted..start]);
        counted = start;
        let definition = Definition::parse(table).map_err(|text| Problem::at(line, text))?;
        to.define(line, definition)?;
    }
    to.name = None;
    Ok(names)
}
