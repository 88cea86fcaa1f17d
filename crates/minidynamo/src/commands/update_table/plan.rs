//! The requests that give a table the settings of a command line.
//!
//! DynamoDB's protocol refuses many changes in one request, and refuses a setting that the table
//! already has. So each change is a request of its own, and only differences are sent.

use serde_json::{Value, json};

use super::{Args, NewIndex, Switch, View};
use crate::commands::call::Operation;
use crate::commands::json_list::elements;
use crate::failure::Failure;

pub(super) const GLOBAL: &str = "GlobalSecondaryIndexes";
const GLOBAL_UPDATES: &str = "GlobalSecondaryIndexUpdates";

/// One request.
#[derive(Debug)]
pub(super) struct Step {
    /// The option that asks for it.
    pub(super) flag: &'static str,
    pub(super) operation: Operation,
    pub(super) request: Value,
    /// What the user must confirm.
    pub(super) question: Option<String>,
}

impl Step {
    fn new(flag: &'static str, operation: Operation, request: Value) -> Self {
        Self {
            flag,
            operation,
            request,
            question: None,
        }
    }
}

/// The steps in their order. Those that lose something come last, so that a refusal of another one
/// loses nothing. `definition` is that of `describe-table`.
pub(super) fn steps(args: &Args, definition: &Value) -> Result<Vec<Step>, Failure> {
    let (name, table) = (&args.name, &definition["Table"]);
    let mut steps = Vec::from_iter(add_index(&args.index, table)?);
    if !args.tag.is_empty() {
        let tags = args
            .tag
            .iter()
            .map(|(key, value)| json!({ "Key": key, "Value": value }));
        let request = json!({ "ResourceArn": table["TableArn"], "Tags": tags.collect::<Value>() });
        steps.push(Step::new("--tag", Operation::TagResource, request));
    }
    if !args.untag.is_empty() {
        let request = json!({ "ResourceArn": table["TableArn"], "TagKeys": args.untag });
        steps.push(Step::new("--untag", Operation::UntagResource, request));
    }
    let wanted = args.deletion_protection.map(|it| it == Switch::On);
    // A global table is protected if any region is, and the flag is for all of them.
    let is_global = table["Replicas"].is_array();
    if let Some(wanted) =
        wanted.filter(|it| is_global || *it != (table["DeletionProtectionEnabled"] == true))
    {
        let request = json!({ "TableName": name, "DeletionProtectionEnabled": wanted });
        steps.push(Step::new(
            "--deletion-protection",
            Operation::UpdateTable,
            request,
        ));
    }
    if let Some(view) = args.stream {
        steps.extend(stream(view, name, &table["StreamSpecification"])?);
    }
    steps.extend(ttl(args, &definition["TimeToLiveDescription"])?);
    if let Some(index) = &args.delete_index {
        steps.push(delete_index(index, name, table)?);
    }
    steps.sort_by_key(|step| step.question.is_some());
    Ok(steps)
}

fn stream(view: View, table: &str, current: &Value) -> Result<Option<Step>, Failure> {
    let wanted = match view {
        View::NewAndOldImages => Some("NEW_AND_OLD_IMAGES"),
        View::NewImage => Some("NEW_IMAGE"),
        View::OldImage => Some("OLD_IMAGE"),
        View::KeysOnly => Some("KEYS_ONLY"),
        View::Off => None,
    };
    let current = current["StreamViewType"]
        .as_str()
        .filter(|_| current["StreamEnabled"] == true);
    let (specification, question) = match (current, wanted) {
        _ if current == wanted => return Ok(None),
        (Some(current), Some(_)) => {
            return Err(Failure::usage(format!(
                "the stream of table {table} has the view {current}, which can't change: end it with \
                 --stream off first. Its triggers and readers don't follow to a new stream"
            )));
        }
        (_, Some(view)) => (
            json!({ "StreamEnabled": true, "StreamViewType": view }),
            None,
        ),
        (_, None) => (
            json!({ "StreamEnabled": false }),
            Some(format!(
                "End the stream of table {table}? Its triggers get no further changes."
            )),
        ),
    };
    let request = json!({ "TableName": table, "StreamSpecification": specification });
    Ok(Some(Step {
        question,
        ..Step::new("--stream", Operation::UpdateTable, request)
    }))
}

fn ttl(args: &Args, current: &Value) -> Result<Option<Step>, Failure> {
    let current = current["AttributeName"]
        .as_str()
        .filter(|_| current["TimeToLiveStatus"] == "ENABLED");
    let (flag, attribute) = match (current, args.ttl.as_deref()) {
        (Some(current), Some(wanted)) if current != wanted => {
            return Err(Failure::usage(format!(
                "the items of table {} expire by the attribute {current}: turn that off with --no-ttl first",
                args.name
            )));
        }
        (None, Some(wanted)) => ("--ttl", wanted),
        (Some(current), None) if args.no_ttl => ("--no-ttl", current),
        _ => return Ok(None),
    };
    let specification = json!({ "AttributeName": attribute, "Enabled": !args.no_ttl });
    let request = json!({ "TableName": args.name, "TimeToLiveSpecification": specification });
    Ok(Some(Step::new(flag, Operation::UpdateTimeToLive, request)))
}

/// The description of an index in one of the table's lists.
pub(super) fn find_index<'a>(table: &'a Value, list: &str, name: &str) -> Option<&'a Value> {
    elements(&table[list]).find(|index| index["IndexName"] == name)
}

fn add_index(new: &NewIndex, table: &Value) -> Result<Option<Step>, Failure> {
    let Some(name) = &new.add_index else {
        return Ok(None);
    };
    let (mut schema, mut types) = (Vec::new(), Vec::new());
    for (attributes, role) in [(&new.key, "HASH"), (&new.sort_key, "RANGE")] {
        for attribute in attributes {
            schema.push(json!({ "AttributeName": attribute.name, "KeyType": role }));
            types.push(
                json!({ "AttributeName": attribute.name, "AttributeType": attribute.r#type }),
            );
        }
    }
    let projection = if new.include.is_empty() {
        json!({ "ProjectionType": if new.keys_only { "KEYS_ONLY" } else { "ALL" } })
    } else {
        json!({ "ProjectionType": "INCLUDE", "NonKeyAttributes": new.include })
    };
    let mut index = json!({ "IndexName": name, "KeySchema": schema, "Projection": projection });
    if let Some(existing) = find_index(table, GLOBAL, name) {
        let is_defined =
            |typed: &Value| elements(&table["AttributeDefinitions"]).any(|it| it == typed);
        let is_same = |member: &str| existing[member] == index[member];
        if is_same("KeySchema") && is_same("Projection") && types.iter().all(is_defined) {
            return Ok(None);
        }
        return Err(Failure::usage(format!(
            "index {name} exists with another definition: choose another name, or use --delete-index first"
        )));
    }
    // A provisioned table demands units for its index too. On demand, the description has zeros.
    for units in ["ReadCapacityUnits", "WriteCapacityUnits"] {
        if let Some(count @ 1..) = table["ProvisionedThroughput"][units].as_u64() {
            index["ProvisionedThroughput"][units] = count.into();
        }
    }
    let request = json!({
        "TableName": table["TableName"],
        "AttributeDefinitions": types,
        GLOBAL_UPDATES: [{ "Create": index }],
    });
    Ok(Some(Step::new(
        "--add-index",
        Operation::UpdateTable,
        request,
    )))
}

fn delete_index(index: &str, name: &str, table: &Value) -> Result<Step, Failure> {
    let has = |list: &str| find_index(table, list, index).is_some();
    let updates = if has(GLOBAL) {
        GLOBAL_UPDATES
    } else if has("VectorIndexes") {
        "VectorIndexUpdates"
    } else if has("LocalSecondaryIndexes") {
        return Err(Failure::usage(format!(
            "{index} is a local index, which stays as long as its table"
        )));
    } else {
        return Err(Failure::usage(format!(
            "table {name} has no index {index}: see `minidynamo describe-table {name} --definition`"
        )));
    };
    let request = json!({ "TableName": name, updates: [{ "Delete": { "IndexName": index } }] });
    Ok(Step {
        question: Some(format!("Delete index {index} of table {name}?")),
        ..Step::new("--delete-index", Operation::UpdateTable, request)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Cli, Command};

    fn plan(options: &str) -> Result<Vec<Step>, Failure> {
        let definition = json!({
            "Table": {
                "TableName": "shop",
                "AttributeDefinitions": [{"AttributeName": "day", "AttributeType": "S"}],
                "ProvisionedThroughput": {"ReadCapacityUnits": 5, "WriteCapacityUnits": 7},
                "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "NEW_IMAGE"},
                GLOBAL: [{
                    "IndexName": "by-day",
                    "KeySchema": [{"AttributeName": "day", "KeyType": "HASH"}],
                    "Projection": {"ProjectionType": "ALL"},
                }],
                "LocalSecondaryIndexes": [{"IndexName": "by-price"}],
                "VectorIndexes": [{"IndexName": "near"}],
            },
            "TimeToLiveDescription": {"AttributeName": "until", "TimeToLiveStatus": "ENABLED"},
        });
        plan_for(&definition, options)
    }

    fn plan_for(definition: &Value, options: &str) -> Result<Vec<Step>, Failure> {
        let line = format!("minidynamo update-table shop {options}");
        let cli = Cli::read(line.split(' ')).map_err(|it| Failure::usage(it.to_string()))?;
        let Command::UpdateTable(args) = cli.command else {
            unreachable!();
        };
        steps(&args, definition)
    }

    #[test]
    fn protection_reaches_all_regions_even_if_one_has_it() {
        let table = json!({"Table": {"DeletionProtectionEnabled": true, "Replicas": [{}]}});
        assert_eq!(
            plan_for(&table, "--deletion-protection on").unwrap().len(),
            1
        );
    }

    #[test]
    fn only_differences_are_sent_and_losses_come_last() {
        for (options, expected) in [
            (
                "--stream new-image --ttl until --deletion-protection off",
                "",
            ),
            ("--stream NEW_IMAGE --add-index by-day --key day:S", ""),
            ("--stream off --no-ttl --tag a=b", "--tag --no-ttl --stream"),
            (
                "--delete-index by-day --deletion-protection on",
                "--deletion-protection --delete-index",
            ),
        ] {
            let flags: Vec<_> = plan(options).unwrap().iter().map(|it| it.flag).collect();
            assert_eq!(flags.join(" "), expected, "{options}");
        }
    }

    #[test]
    fn what_cannot_work_is_refused_before_any_change() {
        for (options, said) in [
            ("--stream keys-only", "--stream off first"),
            ("--ttl other", "--no-ttl first"),
            ("--add-index by-day --key day:N", "another definition"),
            (
                "--add-index by-day --key day:S --keys-only",
                "another definition",
            ),
            ("--delete-index by-price", "a local index"),
            ("--delete-index nope", "has no index nope"),
            ("--add-index new", "--key"),
            ("--sort-key day:S", "--add-index"),
            ("--ttl until --no-ttl", "cannot be used with"),
            ("--tag team", "KEY=VALUE"),
        ] {
            let failure = plan(options).unwrap_err();
            assert!(failure.message.contains(said), "{}", failure.message);
        }
    }

    #[test]
    fn a_new_index_gets_its_keys_its_projection_and_the_units_of_its_table() {
        let steps =
            plan("--add-index new --key a:S --key b:B --sort-key c:N --include x,y").unwrap();
        let key = |name: &str, role: &str| json!({"AttributeName": name, "KeyType": role});
        let expected = json!({
            "IndexName": "new",
            "KeySchema": [key("a", "HASH"), key("b", "HASH"), key("c", "RANGE")],
            "Projection": {"ProjectionType": "INCLUDE", "NonKeyAttributes": ["x", "y"]},
            "ProvisionedThroughput": {"ReadCapacityUnits": 5, "WriteCapacityUnits": 7},
        });
        assert_eq!(steps[0].request[GLOBAL_UPDATES][0]["Create"], expected);
    }

    #[test]
    fn a_vector_index_is_deleted_through_its_own_member() {
        let steps = plan("--delete-index near").unwrap();
        let expected = json!([{"Delete": {"IndexName": "near"}}]);
        assert_eq!(steps[0].request["VectorIndexUpdates"], expected);
    }
}
