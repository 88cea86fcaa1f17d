//! `scan TABLE [--limit N] [--keys-only] [--left-out-of INDEX]`

use std::ffi::OsString;

use client::{Consistency, Scan};
use serde_json::json;

use super::attributes::{ItemTable, parse};
use super::call::{Call, Operation};
use super::left_out::LeftOut;
use super::{Context, bytes_of};
use crate::failure::Failure;
use crate::{number, output};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Name of the table
    pub table: String,
    /// Print at most this many items
    #[arg(long, value_name = "N", value_parser = number::within::<u32>(1..=u32::MAX.into()))]
    pub limit: Option<u32>,
    /// Print only the keys
    #[arg(long)]
    pub keys_only: bool,
    /// Start after this key, for example the last one that an earlier scan printed. In DynamoDB's
    /// JSON if the items have attributes
    #[arg(long, value_name = "KEY", allow_negative_numbers = true)]
    pub after: Option<OsString>,
    /// Include every write that was acknowledged before. Otherwise the items may be slightly old
    #[arg(long)]
    pub consistent: bool,
    /// Print only the items that this index has left out, because their values don't fit it
    #[arg(long, value_name = "INDEX")]
    pub left_out_of: Option<String>,
}

/// Prints a line for each item: the key, a tab and the value, or DynamoDB's JSON if the items have
/// attributes.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let mut scan = Scan {
        after: args.after.map(bytes_of),
        limit: args.limit,
        keys_only: args.keys_only,
        consistency: Consistency::strong_if(args.consistent),
        segment: None,
    };
    if let Some(index) = &args.left_out_of {
        let request = json!({ "TableName": args.table });
        let described = Call::new(&context.client, Operation::DescribeTable, &request).await?;
        let left_out = LeftOut::of(&described["Table"], index)?;
        let table = ItemTable::of(&args.table, &described);
        return items(&table, &scan, Some(&left_out), context).await;
    }
    let client = context.client.without_overload_retries();
    loop {
        let attempt = || client.scan(&args.table, &scan);
        let page = match context.throttle.wait_out(attempt).await {
            Ok(page) => page,
            Err(error) => {
                let table = ItemTable::instead_of(error, context, &args.table).await?;
                return items(&table, &scan, None, context).await;
            }
        };
        let mut lines = Vec::new();
        for (key, item) in &page.items {
            let item = (!args.keys_only).then_some(item);
            if context.json() {
                lines.extend(output::json::scanned(&args.table, key, item).into_bytes());
            } else {
                lines.extend_from_slice(key);
                if let Some(item) = item {
                    lines.push(b'\t');
                    lines.extend_from_slice(&item.value);
                }
            }
            lines.push(b'\n');
        }
        output::print_bytes(&lines)?;
        let printed = page.items.len() as u32;
        scan.limit = scan.limit.map(|limit| limit.saturating_sub(printed));
        scan.after = page.next;
        if scan.after.is_none() || scan.limit == Some(0) {
            return Ok(());
        }
    }
}

/// Prints the items of a table whose items have attributes: all, or those that an index has left out.
async fn items(
    table: &ItemTable,
    scan: &Scan,
    left_out: Option<&LeftOut>,
    context: &Context,
) -> Result<(), Failure> {
    let after = scan.after.as_deref().map(String::from_utf8_lossy);
    let mut after = after.map(|after| parse(&after, "a key")).transpose()?;
    let mut limit = scan.limit;
    let consistent = scan.consistency == Consistency::Strong;
    loop {
        let page_limit = limit.filter(|_| left_out.is_none());
        let page = table.page(context, after.as_ref(), page_limit, consistent);
        let (found, next) = page.await?;
        let mut items = Vec::new();
        for item in found {
            if left_out.map_or(Ok(true), |it| it.includes(&item.to_string()))? {
                items.push(item);
            }
        }
        items.truncate(limit.map_or(usize::MAX, |it| it as usize));
        let lines = items.iter().map(|item| {
            if scan.keys_only {
                format!("{}\n", table.key_of(item))
            } else {
                format!("{item}\n")
            }
        });
        output::print(&lines.collect::<String>())?;
        limit = limit.map(|limit| limit.saturating_sub(items.len() as u32));
        after = next;
        if after.is_none() || limit == Some(0) {
            return Ok(());
        }
    }
}
