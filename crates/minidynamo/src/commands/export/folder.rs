//! `export --to DIR`

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use client::Client;
use serde_json::json;
use transfer::folder::{Table, Writer};

use super::{Args, Progress, scan};
use crate::commands::call::{Call, Operation};
use crate::commands::{Context, pages};
use crate::failure::Failure;
use crate::output;

/// Writes the folder, and prints the tables with their numbers of items.
pub(super) async fn run(path: &Path, args: &Args, context: &Context) -> Result<(), Failure> {
    // A wrong name must not leave a folder behind.
    let tables = definitions(&context.client, args).await?;
    let writer = Writer::create(path).map_err(|error| unwritable(path, &error))?;
    let written = write(writer, path, tables, context).await;
    written.map_err(|failure| {
        failure.with_advice("the folder is incomplete: remove it, and export again")
    })
}

fn unwritable(path: &Path, error: &io::Error) -> Failure {
    Failure::new(format!("can't write to {}: {error}", path.display()))
}

async fn definitions(client: &Client, args: &Args) -> Result<BTreeMap<String, Table>, Failure> {
    let names = if args.all {
        pages::table_names(client).await?
    } else {
        [std::slice::from_ref(&args.table), &args.more].concat()
    };
    let mut tables = BTreeMap::new();
    for name in names {
        let request = json!({ "TableName": name });
        let table = Call::new(client, Operation::DescribeTable, &request).await?["Table"].clone();
        if args.all && table["TableStatus"] == "DELETING" {
            continue;
        }
        let expiry = Call::new(client, Operation::DescribeTimeToLive, &request).await?;
        // The argument may be an ARN.
        let name = table["TableName"].as_str().map_or(name, str::to_owned);
        let definition = Table {
            tags: pages::tags(client, &table["TableArn"]).await?,
            table,
            time_to_live_description: expiry["TimeToLiveDescription"].clone(),
            item_count: 0,
            parts: Vec::new(),
        };
        tables.insert(name, definition);
    }
    Ok(tables)
}

async fn write(
    mut writer: Writer,
    path: &Path,
    tables: BTreeMap<String, Table>,
    context: &Context,
) -> Result<(), Failure> {
    let failed = |error| unwritable(path, &error);
    let mut reports = Vec::new();
    for (name, definition) in tables {
        let mut table = writer.table(&name, definition).map_err(failed)?;
        let (mut after, mut progress) = (None, Progress::new("exported"));
        loop {
            let page = scan(context, &name, after.as_ref()).await?;
            for item in &page.items {
                table.add(item.get()).map_err(failed)?;
            }
            progress.add(page.items.len());
            after = page.last_evaluated_key;
            if after.is_none() {
                break;
            }
        }
        let items = table.finish().map_err(failed)?;
        if !context.json() {
            output::print(&format!("table {name} is exported: items {items}\n"))?;
        }
        reports.push(json!({ "name": name, "items": items }));
    }
    writer.finish().map_err(failed)?;
    if context.json() {
        output::print(&json!({ "tables": reports }).to_string())?;
    } else if reports.is_empty() {
        output::remark("there are no tables");
    }
    Ok(())
}
