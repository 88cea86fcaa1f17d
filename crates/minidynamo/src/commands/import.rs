//! `import TABLE < FILE`

mod large;

use std::io::BufRead;
use std::time::Duration;

use client::{Client, Reason};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::Context;
use super::attributes::{run as execute, typed};
use super::export::Progress;
use crate::failure::Failure;
use crate::output;

const EXAMPLES: &str = "\
Examples:
  minidynamo import people < people.json
  minidynamo import people --skip 20000 < people.json

Each line has one item in DynamoDB's JSON, as `export` and DynamoDB write them. If the first line defines \
a table with indexes, a missing table is created like that. Otherwise the table must exist. Items \
with the same keys are replaced. If the import fails, the error has the option that continues it.";

/// The largest number of items in one request.
const BATCH: usize = 25;
/// How many requests run at the same time.
const CONCURRENT: usize = 8;
/// Pause before items are sent again that the cluster could not take: initial and maximum.
const PAUSE: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(2));
/// The pause between two checks whether new indexes are filled.
const BACKFILL_PAUSE: Duration = Duration::from_millis(250);
/// How long to wait for a new table.
const CREATION: Duration = Duration::from_mins(1);

#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// Name of the table
    pub table: String,
    /// Ignore this many lines at the beginning, because they are imported already
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub skip: usize,
}

/// Writes the items. Text output is empty, JSON output has their number.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let mut lines = std::io::stdin().lock().lines().enumerate().peekable();
    let mut progress = Progress::new("imported");
    let first = lines.peek().and_then(|(_, line)| line.as_ref().ok());
    let mut definition = first.and_then(|line| definition(line));
    let skipped = args.skip.max(definition.iter().count());
    let mut lines = lines.skip(skipped).peekable();
    if let Some(table) = &definition
        && args.skip == 0
        && !create(&context.client, &args.table, table).await?
    {
        definition = None;
    }
    let mut done = skipped;
    let batches = std::iter::from_fn(|| {
        lines.peek()?;
        let batch = lines.by_ref().take(BATCH);
        Some(
            batch
                .map(|(number, line)| item_of(number + 1, line))
                .collect::<Result<Vec<_>, _>>(),
        )
    });
    let writes = batches.map(|batch| async {
        let batch = batch?;
        let lines = batch.len();
        let mut others = Vec::new();
        for item in batch {
            if !large::write_if_large(&context.client, &args.table, &item).await? {
                others.push(item);
            }
        }
        if !others.is_empty() {
            write(&context.client, &args.table, others).await?;
        }
        Ok::<_, Failure>(lines)
    });
    // In order, so that everything before the first failure is imported.
    let mut writes = stream::iter(writes).buffered(CONCURRENT);
    let all = async {
        while let Some(items) = writes.try_next().await? {
            done += items;
            progress.add(items);
        }
        match &definition {
            Some(table) => add_global_indexes(&context.client, &args.table, table).await,
            None => Ok(()),
        }
    };
    if let Err(failure) = all.await {
        let advice = if failure.reason == Reason::TableNotFound.as_str() {
            format!("create the table {} first", args.table)
        } else {
            format!("remove the cause, then continue with --skip {done}")
        };
        return Err(failure.with_advice(&advice));
    }
    progress.end();
    if context.json() {
        output::print(&output::json::imported(&args.table, done - skipped))?;
    }
    Ok(())
}

/// The members of `CreateTable` in a line that defines a table.
fn definition(line: &str) -> Option<Value> {
    let mut line: Value = serde_json::from_str(line).ok()?;
    let definition = line.get_mut("Table")?.take();
    definition["KeySchema"].is_array().then_some(definition)
}

/// The elements of a list that may be absent.
fn elements(list: &Value) -> impl Iterator<Item = &Value> + Clone {
    list.as_array().into_iter().flatten()
}

/// Creates the table without its global indexes, and waits until it takes items. Returns `false` if
/// it exists.
async fn create(client: &Client, table: &str, definition: &Value) -> Result<bool, Failure> {
    let local = &definition["LocalSecondaryIndexes"];
    let keys = elements(local).chain([definition]);
    let keys = keys.flat_map(|it| elements(&it["KeySchema"]));
    let is_key = |it: &&Value| {
        keys.clone()
            .any(|key| key["AttributeName"] == it["AttributeName"])
    };
    let attributes = elements(&definition["AttributeDefinitions"]).filter(is_key);
    let request = json!({
        "TableName": table,
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": attributes.collect::<Vec<_>>(),
        "KeySchema": definition["KeySchema"],
        "LocalSecondaryIndexes": local,
    });
    match client.dynamodb("CreateTable", &request.to_string()).await {
        Err(error) if error.reason() == Some(Reason::TableAlreadyExists) => return Ok(false),
        created => created?,
    };
    let (request, deadline) = (json!({ "TableName": table }), Instant::now() + CREATION);
    while execute(client, "DescribeTable", &request).await?["Table"]["TableStatus"] == "CREATING" {
        if Instant::now() >= deadline {
            return Err(Failure::new(format!(
                "table {table} is still being created: import again when it is available"
            )));
        }
        sleep(PAUSE.0).await;
    }
    Ok(true)
}

/// Adds the global indexes that the table lacks, and waits until they are filled. They come after
/// the items, because an index refuses items whose attributes don't fit its key, and a table that
/// got the index later may have such items.
async fn add_global_indexes(
    client: &Client,
    table: &str,
    definition: &Value,
) -> Result<(), Failure> {
    const LIST: &str = "GlobalSecondaryIndexes";
    loop {
        let described = execute(client, "DescribeTable", &json!({ "TableName": table })).await?;
        let mut present = elements(&described["Table"][LIST]);
        let is_missing = |it: &&Value| {
            present
                .clone()
                .all(|other| other["IndexName"] != it["IndexName"])
        };
        if let Some(index) = elements(&definition[LIST]).find(is_missing) {
            let request = json!({
                "TableName": table,
                "AttributeDefinitions": definition["AttributeDefinitions"],
                "GlobalSecondaryIndexUpdates": [{ "Create": index }],
            });
            execute(client, "UpdateTable", &request).await?;
        } else if present.all(|index| index["IndexStatus"] == "ACTIVE") {
            return Ok(());
        } else {
            sleep(BACKFILL_PAUSE).await;
        }
    }
}

/// The item in a line: alone, or as the member `Item`.
fn item_of(number: usize, line: std::io::Result<String>) -> Result<Value, Failure> {
    let line = line.map_err(|error| Failure::new(format!("can't read standard input: {error}")))?;
    let mut item: Value = serde_json::from_str(&line)
        .map_err(|error| Failure::usage(format!("line {number} is no JSON: {error}")))?;
    match item.get_mut("Item") {
        // An attribute may have this name, but its value has one member, which is a type.
        Some(Value::Object(inner)) if inner.values().all(Value::is_object) => {
            Ok(Value::Object(std::mem::take(inner)))
        }
        _ => typed(item, &format!("line {number}: an item")),
    }
}

/// Writes a batch, and sends again what the cluster could not take.
async fn write(client: &Client, table: &str, items: Vec<Value>) -> Result<(), Failure> {
    let puts = items
        .into_iter()
        .map(|item| json!({ "PutRequest": { "Item": item } }));
    let mut requests = json!({ table: puts.collect::<Vec<_>>() });
    let mut pause = PAUSE.0;
    loop {
        let request = json!({ "RequestItems": requests });
        match execute(client, "BatchWriteItem", &request).await {
            Ok(mut response) => requests = response["UnprocessedItems"].take(),
            // The cluster could take none of the items.
            Err(failure) if failure.reason == Reason::Overloaded.as_str() => {}
            Err(failure) => return Err(failure),
        }
        if requests.as_object().is_none_or(serde_json::Map::is_empty) {
            return Ok(());
        }
        sleep(pause).await;
        pause = (pause * 2).min(PAUSE.1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_an_item_alone_or_as_amazon_exports_it() {
        let item = json!({ "id": { "S": "ada" } });
        for line in [r#"{"id":{"S":"ada"}}"#, r#"{"Item":{"id":{"S":"ada"}}}"#] {
            assert_eq!(item_of(1, Ok(line.to_owned())).unwrap(), item);
        }
        // Here `Item` is an attribute.
        let line = r#"{"Item":{"S":"ada"}}"#;
        let found = item_of(1, Ok(line.to_owned())).unwrap();
        assert_eq!(found, json!({ "Item": { "S": "ada" } }));
        for line in ["{", "7", r#"{"id":"ada"}"#] {
            let failure = item_of(7, Ok(line.to_owned())).unwrap_err();
            assert!(failure.message.contains("line 7"), "{}", failure.message);
        }
    }
}
