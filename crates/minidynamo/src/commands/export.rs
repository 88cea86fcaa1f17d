//! `export TABLE > FILE` and `export --to DIR TABLE…`

mod folder;

use std::fmt::Write as _;
use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::Context;
use super::attributes::parse;
use super::call::{Call, Operation};
use super::pages::Page;
use crate::failure::Failure;
use crate::output;

const EXAMPLES: &str = "\
Examples:
  minidynamo export --to copy --all
  minidynamo export --to copy people orders
  minidynamo export people > people.json
  minidynamo export people --after '{\"id\":{\"S\":\"ada\"}}' >> people.json

Each line has one item in DynamoDB's JSON, like the files that DynamoDB exports. Items that are written \
meanwhile may be missing.

A directory also gets each table's whole definition. Standard output gets only a first line with the \
indexes, if there are any. If that export fails, the error has the option that continues it.";

/// The interval of progress messages.
const PROGRESS: Duration = Duration::from_secs(1);

#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Name of the table
    #[arg(
        required_unless_present = "all",
        default_value = "",
        hide_default_value = true
    )]
    pub table: String,
    /// More tables, with --to
    #[arg(value_name = "MORE", requires = "to")]
    pub more: Vec<String>,
    /// Write definitions and gzipped items into this directory, which must be new or empty
    #[arg(long, value_name = "DIR")]
    pub to: Option<PathBuf>,
    /// Export all tables, with --to
    #[arg(long, requires = "to", conflicts_with = "table")]
    pub all: bool,
    /// Continue after the item with this key, in DynamoDB's JSON
    #[arg(long, value_name = "KEY", conflicts_with_all = ["to", "all", "more"])]
    pub after: Option<String>,
}

/// Prints a line for each item, or writes a folder.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    if let Some(path) = &args.to {
        return folder::run(path, &args, context).await;
    }
    let after = args.after.as_deref();
    let mut after = after.map(|after| parse(after, "a key")).transpose()?;
    let request = json!({ "TableName": args.table });
    let described = Call::new(&context.client, Operation::DescribeTable, &request).await?;
    if let Some(definition) = definition(&described["Table"]).filter(|_| after.is_none()) {
        output::print(&format!("{}\n", json!({ "Table": definition })))?;
    }
    let mut progress = Progress::new("exported");
    loop {
        let page = scan(context, &args.table, after.as_ref()).await;
        let page = page.map_err(|failure| match &after {
            Some(key) => failure.with_advice(&format!("continue with --after {}", quoted(key))),
            None => failure,
        })?;
        let lines = page
            .trees()
            .map(|item| Ok(format!("{{\"Item\":{}}}\n", item?)));
        output::print(&lines.collect::<Result<String, Failure>>()?)?;
        progress.add(page.items.len());
        after = page.last_evaluated_key;
        if after.is_none() {
            progress.end();
            return Ok(());
        }
    }
}

/// Reads the page after this key, with every write that was confirmed before.
async fn scan(context: &Context, table: &str, after: Option<&Value>) -> Result<Page, Failure> {
    let mut request = json!({ "TableName": table, "ConsistentRead": true });
    if let Some(after) = after {
        request["ExclusiveStartKey"] = after.clone();
    }
    let call = Call::new(&context.client, Operation::Scan, &request);
    call.waiting_out(&context.throttle).parsed().await
}

/// A key as one word for any shell. JSON's escapes replace what a shell, a terminal or the line of
/// an error could change.
fn quoted(key: &Value) -> String {
    let mut word = String::from("'");
    for unit in key.to_string().replace(r"\\", r"\u005c").encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte) if byte.is_ascii_graphic() && !b"'!".contains(&byte) => word.push(byte.into()),
            // Writing to a string can't fail.
            _ => write!(word, "\\u{unit:04x}").unwrap_or_default(),
        }
    }
    word + "'"
}

/// The keys and indexes of a table, as members of `CreateTable`. `None` if it has no indexes.
fn definition(table: &Value) -> Option<Value> {
    let part = |of: &Value, members: &[&str]| -> Value {
        members
            .iter()
            .map(|&name| (name, of[name].clone()))
            .collect()
    };
    let plain = part(table, &["AttributeDefinitions", "KeySchema"]);
    let mut definition = plain.clone();
    for list in ["GlobalSecondaryIndexes", "LocalSecondaryIndexes"] {
        if let Some(indexes) = table[list].as_array() {
            let index = |index| part(index, &["IndexName", "KeySchema", "Projection"]);
            definition[list] = indexes.iter().map(index).collect();
        }
    }
    if let Some(indexes) = table["VectorIndexes"].as_array() {
        let indexes = indexes.iter().map(dynamodb::table::vector_index_definition);
        definition["VectorIndexes"] = indexes.collect();
    }
    (definition != plain).then_some(definition)
}

/// Tells a person on a terminal how far a long command is.
pub(super) struct Progress {
    verb: &'static str,
    items: usize,
    told: Instant,
    is_shown: bool,
}

impl Progress {
    pub(super) fn new(verb: &'static str) -> Self {
        Self {
            verb,
            items: 0,
            told: Instant::now(),
            is_shown: io::stderr().is_terminal(),
        }
    }

    pub(super) fn add(&mut self, items: usize) {
        self.items += items;
        if self.is_shown && self.told.elapsed() >= PROGRESS {
            self.told = Instant::now();
            output::remark(&format!("{} {} items so far", self.verb, self.items));
        }
    }

    pub(super) fn end(&self) {
        if self.is_shown {
            output::remark(&format!("{} {} items", self.verb, self.items));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_keeps_its_key_in_an_error_and_in_a_shell() {
        for text in [
            "a  b",
            "O'Brien!",
            "\u{3000}\u{1f600}",
            "\n\u{7f}",
            r#"\"\\u0041\"#,
        ] {
            let key = json!({ text: { "S": text } });
            let line = Failure::new(quoted(&key)).line();
            let parts: Vec<_> = line.split('\'').collect();
            assert_eq!([parts[0], parts[2]], ["error: ", "\n"]);
            assert!(!parts[1].contains(r"\\"));
            assert_eq!(parse(parts[1], "a key").unwrap(), key);
        }
    }
}
