//! `transact-write [put TABLE KEY VALUE | delete TABLE KEY | check TABLE KEY]…`

use std::ffi::OsString;

use client::{Condition, TransactItem};

use super::condition::ItemConditions;
use super::{Context, bytes_of, table_of, transact_put};
use crate::failure::Failure;

const EXAMPLES: &str = "\
Examples:
  minidynamo transact-write put people ada 'Countess' delete people bob
  minidynamo transact-write put orders 17 'a lamp' check people ada --if-present 2

All of it happens, or nothing. A check changes nothing: its condition must hold. Conflicts, tokens and exit codes \
are those of transact-put. With --output json, it prints the new versions. It works on tables of plain values.";

#[derive(Debug, clap::Args)]
#[command(
    override_usage = "minidynamo transact-write [OPTIONS] <put TABLE KEY VALUE | delete TABLE KEY | check TABLE KEY>...",
    after_help = EXAMPLES
)]
pub struct Args {
    /// 1 to 100 actions, each with its table and key, and a put with its value
    #[arg(required = true, num_args = 1.., value_name = "ACTION", allow_negative_numbers = true)]
    pub actions: Vec<OsString>,
    /// Makes it safe to run the same command again. 1 to 36 bytes, unique for each transaction
    #[arg(long)]
    pub token: Option<String>,
    /// The conditions of the items.
    #[command(flatten)]
    pub conditions: ItemConditions,
}

/// Executes the actions. JSON output has one line per item with its new version.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let mut items = items_of(args.actions)?;
    args.conditions.apply(&mut items)?;
    let unconditional = |item: &TransactItem| {
        item.action == client::v1::TransactAction::Check && item.condition == Condition::Always
    };
    if let Some(position) = items.iter().position(unconditional) {
        let position = position + 1;
        return Err(Failure::usage(format!(
            "item {position} is a check without a condition: add --if-present {position} or similar"
        )));
    }
    transact_put::write(&items, args.token.as_deref(), context).await
}

fn items_of(words: Vec<OsString>) -> Result<Vec<TransactItem>, Failure> {
    let mut items = Vec::new();
    let mut words = words.into_iter();
    while let Some(action) = words.next() {
        let mut next = || {
            let word = words.next();
            word.ok_or_else(|| {
                Failure::usage("the last action is incomplete: a put has a table, a key and a value, the others a table and a key")
            })
        };
        let item = match action.to_str() {
            Some("put") => {
                TransactItem::new(table_of(next()?)?, bytes_of(next()?), bytes_of(next()?))
            }
            Some("delete") => TransactItem::delete(table_of(next()?)?, bytes_of(next()?)),
            Some("check") => {
                TransactItem::check(table_of(next()?)?, bytes_of(next()?), Condition::Always)
            }
            _ => {
                let shown = action.to_string_lossy();
                return Err(Failure::usage(format!(
                    "`{shown}` is no action: each one begins with put, delete or check"
                )));
            }
        };
        items.push(item);
    }
    Ok(items)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn items(line: &str) -> Result<Vec<TransactItem>, Failure> {
        items_of(line.split(' ').map(OsString::from).collect())
    }

    #[test]
    fn each_action_has_its_words() {
        let expected = [
            TransactItem::new("t", "a", "put"),
            TransactItem::delete("t", "b"),
            TransactItem::check("t", "c", Condition::Always),
        ];
        assert_eq!(items("put t a put delete t b check t c").unwrap(), expected);
        for line in ["put", "put t a", "delete t", "write t a b", "put t a v x"] {
            assert_eq!(items(line).unwrap_err().exit, 2, "{line}");
        }
    }
}
