//! The need of a typical request, for people who try out a policy.

use model::{Image, TableName};

use super::facts::{Facts, Keys};
use super::on_items::{ALL, PROJECTED};
use super::{Need, Resource, Subject};
use crate::OperationName as Name;
use crate::access::Right;

/// The actions that are no operations.
const OTHER_ACTIONS: [(&str, Right); 7] = [
    ("ConditionCheckItem", Right::Write),
    ("CreateTableReplica", Right::Admin),
    ("DeleteTableReplica", Right::Admin),
    ("PartiQLDelete", Right::Write),
    ("PartiQLInsert", Right::Write),
    ("PartiQLSelect", Right::Read),
    ("PartiQLUpdate", Right::Write),
];

/// The need of a request with this action, such as `GetItem` or `dynamodb:GetItem`, without optional
/// members. `resource` is `TABLE` or `TABLE/index/NAME`, and `key` the partition key's value.
pub fn sample(action: &str, resource: &str, key: Option<&str>) -> Result<Need, String> {
    let (name, right) = known_action(action)?;
    let (table, index) = match resource.split_once("/index/") {
        Some((table, index)) => (table, Some(index)),
        None => (resource, None),
    };
    let mut need = Need::new(format!("dynamodb:{name}"), None, right);
    match name {
        "ListTables" => return Ok(Need::of_list_tables()),
        "DescribeEndpoints" | "DescribeLimits" | "ListBulkOperations" | "ListGlobalTables" => {
            return Ok(need.on(Resource::Any));
        }
        "ListContributorInsights" | "ListStreams" if table.parse::<TableName>().is_err() => {
            return Ok(need.on(Resource::Any));
        }
        _ => {}
    }
    let is_index = index.is_none_or(|index| index.parse::<TableName>().is_ok());
    let table = table.parse().ok().filter(|_| is_index);
    need.table = Some(table.ok_or_else(|| {
        format!("{resource:?} is no table or index: write TABLE or TABLE/index/NAME")
    })?);
    let on_items = |keys| {
        let is_read = right == Right::Read;
        Subject::Items(Facts {
            keys,
            is_selection: name == "PartiQLSelect",
            select: is_read.then_some(index.map_or(ALL, |_| PROJECTED)),
            returns: (!is_read).then_some((Image::None, false)),
            enclosing: (name == "ConditionCheckItem").then_some(Name::TransactWriteItems),
            ..Facts::default()
        })
    };
    let below = |kind: &str| Resource::Below(format!("{kind}/*"));
    let need = need.in_index(index);
    Ok(match name {
        "PartiQLSelect" | "Scan" if name == "Scan" || key.is_none() => {
            need.about(on_items(Keys::Scan))
        }
        "BatchGetItem" | "GetItem" | "PartiQLSelect" | "Query" => {
            need.about(on_items(Keys::Given(key.map(str::to_owned))))
        }
        _ if right == Right::Write => need.about(on_items(Keys::Given(key.map(str::to_owned)))),
        "DescribeStream" | "GetRecords" | "GetShardIterator" => {
            need.on(below("stream")).about(Subject::Source)
        }
        "RestoreTableFromBackup" => need.on(below("backup")).about(Subject::Source),
        "ExportTableToPointInTime" | "RestoreTableToPointInTime" => need.about(Subject::Source),
        "DeleteBackup" | "DescribeBackup" | "ListBackups" => need.on(below("backup")),
        "SearchVectors" => need.searching(),
        "DescribeExport" => need.on(below("export")),
        "ListStreams" => need.on(Resource::Streams),
        "DescribeImport" => need.on(below("import")),
        "CreateTable" | "ImportTable" => need.on(Resource::NewTable),
        _ => need,
    })
}

/// The action's own spelling, and the right that allows it.
fn known_action(action: &str) -> Result<(&'static str, Right), String> {
    let name = match action.split_once(':') {
        Some((service, name)) if service.eq_ignore_ascii_case("dynamodb") => name,
        _ => action,
    };
    let operations = Name::ALL
        .iter()
        .filter(|it| !it.is_own())
        .map(|it| (it.name(), it.right()));
    let mut actions = operations.chain(OTHER_ACTIONS);
    let found = actions.find(|(known, _)| known.eq_ignore_ascii_case(name));
    let instead = match found {
        None => {
            return Err(format!(
                "{action:?} is no action of DynamoDB: name one such as GetItem"
            ));
        }
        Some(("TransactGetItems", _)) => "GetItem",
        Some(("TransactWriteItems", _)) => "PutItem, UpdateItem, DeleteItem or ConditionCheckItem",
        Some(("BatchExecuteStatement" | "ExecuteStatement" | "ExecuteTransaction", _)) => {
            "PartiQLSelect, PartiQLInsert, PartiQLUpdate or PartiQLDelete"
        }
        Some(found) => return Ok(found),
    };
    Err(format!("{name} has no action of its own: name {instead}"))
}
