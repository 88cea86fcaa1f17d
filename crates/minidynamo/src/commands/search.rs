//! `search TABLE (--vector JSON | --like KEY) [--where CONDITION]`

mod condition;

use std::ffi::OsString;
use std::io::{self, IsTerminal as _, Read as _};
use std::os::unix::ffi::OsStrExt as _;

use serde_json::{Number, Value, json};

use self::condition::Condition;
use super::attributes::{ItemTable, parameter};
use super::call::{Call, Operation};
use super::json_list::elements;
use super::{Context, get};
use crate::failure::Failure;
use crate::output::items::{Rows, Screen};
use crate::{number, output};

const EXAMPLES: &str = "\
Examples:
  minidynamo search films --vector '[0.9, 0.1, 0.3]'
  minidynamo search films --like Alien --where \"genre <> 'horror' AND year >= 1980\"
  ./embed 'lost in space' | minidynamo search films --vector - --limit 3

A condition is on the attributes of the index's search schema. It may have =, <>, <, <=, >, >=, BETWEEN, \
IN (…), attribute_exists(…), attribute_not_exists(…), AND, OR and NOT. The nearest item comes first. \
With --output json, each line has an Item in DynamoDB's JSON, and its Score.";

/// The greatest `TopK` of `SearchVectors`.
const MAX_RESULTS: usize = 100;
/// The most that is read from standard input.
const MAX_VECTOR_BYTES: u64 = 1 << 20;

#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES, group = clap::ArgGroup::new("near").required(true))]
pub struct Args {
    /// Name of the table
    pub table: String,
    /// Search near this list of numbers. With -, it is read from standard input
    #[arg(long, value_name = "JSON", group = "near")]
    pub vector: Option<String>,
    /// Search near the item with this key, and leave that item out
    #[arg(
        long,
        value_name = "KEY",
        group = "near",
        allow_negative_numbers = true
    )]
    pub like: Option<OsString>,
    /// Sort key of that item, for a table that has one
    #[arg(
        long,
        value_name = "SORT",
        conflicts_with = "vector",
        allow_negative_numbers = true
    )]
    pub sort_key: Option<OsString>,
    /// The vector index, for a table that has several
    #[arg(long, value_name = "NAME")]
    pub index: Option<String>,
    /// Find only items that match. Write 'texts' and "unusual names" in quotes
    #[arg(long = "where", value_name = "CONDITION")]
    pub condition: Option<String>,
    /// The value for the condition's next `?`, in DynamoDB's JSON
    #[arg(long = "parameter", value_name = "JSON", requires = "condition", value_parser = parameter)]
    pub parameters: Vec<Value>,
    /// Print at most this many items
    #[arg(long, value_name = "N", default_value = "10", value_parser = number::within::<usize>(1..=MAX_RESULTS as u64))]
    pub limit: usize,
    /// Show whole values, even if lines are wider than the terminal
    #[arg(long)]
    pub wide: bool,
}

/// Prints the nearest items with their scores.
pub async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let client = &context.client;
    let text = args.condition.as_deref().unwrap_or("");
    let mut condition = Condition::parse(text, &args.parameters)?;
    let mut vector = args.vector.as_deref().map(read_vector).transpose()?;
    let described = Call::new(
        client,
        Operation::DescribeTable,
        &json!({ "TableName": args.table }),
    )
    .await?;
    let table = ItemTable::of(&args.table, &described);
    let index = choose_index(&described["Table"], args.index.as_deref())?;

    let mut own_key = None;
    if let Some(like) = &args.like {
        let sort = args.sort_key.as_ref().map(|sort| sort.as_bytes());
        let key = table.key(like.as_bytes(), sort)?;
        let request = json!({ "TableName": args.table, "Key": key, "ConsistentRead": true });
        let found = Call::new(client, Operation::GetItem, &request).await?;
        let item = found.get("Item");
        let item = item.ok_or_else(|| get::not_found(&args.table, like.as_bytes()))?;
        vector = Some(vector_of(item, index)?);
        if let Some(name) = hash_attribute(index)
            && let Some(value) = item.get(name)
        {
            condition.default_to(name, value);
        }
        own_key = Some(table.key_of(item));
    }

    let mut request = json!({
        "TableName": args.table,
        "IndexName": index["IndexName"],
        "SearchVector": vector,
        "TopK": MAX_RESULTS.min(args.limit + usize::from(own_key.is_some())),
    });
    condition.add_to(&mut request);
    let answer = Call::new(client, Operation::SearchVectors, &request).await?;
    let is_other = |hit: &&Value| own_key != Some(table.key_of(&hit["Item"]));
    let others = elements(&answer["SearchResults"]).filter(is_other);
    let hits: Vec<_> = others.take(args.limit).collect();
    if context.json() {
        let lines: Vec<_> = hits.iter().copied().map(json_line).collect();
        return output::print(&lines.join("\n"));
    }
    print_table(&hits, table.into_key_names(), args.wide)
}

/// A score is a widened `f32`. Narrowing it again undoes the JSON parser's error in the last digit.
fn json_line(hit: &Value) -> String {
    let mut hit = hit.clone();
    if let Some(score) = hit["Score"].as_f64() {
        hit["Score"] = f64::from(score as f32).into();
    }
    hit.to_string()
}

fn read_vector(argument: &str) -> Result<Value, Failure> {
    let numbers: Result<Vec<Number>, _> = match argument {
        "-" => {
            let text = texts::decode(io::stdin().lock().take(MAX_VECTOR_BYTES))
                .and_then(io::read_to_string)
                .map_err(|error| Failure::usage(format!("can't read standard input: {error}")))?;
            serde_json::from_str(&text)
        }
        text => serde_json::from_str(text),
    };
    let numbers = numbers.map_err(|_| {
        Failure::usage("a vector is a list of numbers in JSON, like [0.5, -1, 2e-3]")
    })?;
    let typed = numbers.iter().map(|it| json!({ "N": it.to_string() }));
    Ok(typed.collect())
}

/// The vector index with this name, or else the only one.
fn choose_index<'a>(table: &'a Value, name: Option<&str>) -> Result<&'a Value, Failure> {
    let all = elements(&table["VectorIndexes"]).as_slice();
    let found = match name {
        Some(name) => all.iter().find(|index| index["IndexName"] == name),
        None => all.first().filter(|_| all.len() == 1),
    };
    found.ok_or_else(|| {
        let table = table["TableName"].as_str().unwrap_or("");
        let names = all.iter().filter_map(|index| index["IndexName"].as_str());
        let names = names.collect::<Vec<_>>().join(", ");
        Failure::usage(match name {
            _ if all.is_empty() => format!(
                "table `{table}` has no vector index: add one with UpdateTable or in the console"
            ),
            Some(name) => format!("table `{table}` has no vector index `{name}`, only {names}"),
            None => format!("table `{table}` has the vector indexes {names}: choose with --index"),
        })
    })
}

fn vector_of(item: &Value, index: &Value) -> Result<Value, Failure> {
    let name = index["VectorAttribute"]["AttributeName"].as_str();
    let name = name.unwrap_or("");
    item[name].get("L").cloned().ok_or_else(|| {
        Failure::usage(format!(
            "the item has no vector in `{name}`: choose another item, or give --vector"
        ))
    })
}

fn hash_attribute(index: &Value) -> Option<&str> {
    let mut schema = elements(&index["SearchSchema"]);
    schema.find(|it| it["SearchSchemaElementType"] == "HASH")?["AttributeName"].as_str()
}

/// The score is the first column, and the keys follow.
fn print_table(hits: &[&Value], mut keys: Vec<String>, is_wide: bool) -> Result<(), Failure> {
    let mut title = "SCORE".to_owned();
    while hits.iter().any(|hit| hit["Item"].get(&title).is_some()) {
        title.push('*');
    }
    let mut rows = Rows::default();
    for hit in hits {
        let mut row = hit["Item"].as_object().cloned().unwrap_or_default();
        let score = hit["Score"].as_f64().unwrap_or_default();
        row.insert(title.clone(), json!({ "N": format!("{score:.4}") }));
        rows.add(&row.into());
    }
    keys.insert(0, title);
    let width = output::fit::width_of(io::stdout());
    let mut screen = Screen {
        width: width.unwrap_or(usize::MAX / 2),
        keys,
        is_wide: is_wide || width.is_none(),
        has_cut: false,
    };
    output::print(&rows.take_fitted(&mut screen))?;
    if screen.has_cut {
        output::remark("hint: values are cut at `…`: --wide shows them whole");
    } else if hits.is_empty() && io::stderr().is_terminal() {
        output::remark("0 items");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vector_is_a_list_of_numbers() {
        let typed = json!([{ "N": "0.5" }, { "N": "-1" }]);
        assert_eq!(read_vector("[0.5, -1]"), Ok(typed));
        for text in ["", "1,2", "[NaN]", "[\"1\"]", "[[1]]"] {
            assert_eq!(read_vector(text).unwrap_err().exit, 2, "{text}");
        }
    }

    #[test]
    fn only_a_single_index_needs_no_name() {
        let all = [json!({ "IndexName": "one" }), json!({ "IndexName": "two" })];
        let choose = |count: usize, name| {
            choose_index(&json!({ "VectorIndexes": all[..count] }), name).cloned()
        };
        assert_eq!(choose(1, None).unwrap(), all[0]);
        assert_eq!(choose(2, Some("two")).unwrap(), all[1]);
        for (count, name, words) in [
            (0, None, "add one"),
            (1, Some("two"), "`two`, only one"),
            (2, None, "one, two: choose"),
        ] {
            assert!(choose(count, name).unwrap_err().message.contains(words));
        }
    }
}
