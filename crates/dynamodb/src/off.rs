//! Operations that ask about features which this server does not have. They answer as DynamoDB does
//! for a table that doesn't use the feature, so that tools which describe a table can go on.

use model::{Table, TableName};
use serde_json::json;

use crate::constraints::{Constraints, Member};
use crate::json::Json;
use crate::{Error, Exception, OperationName, member, table, table_name};

/// `DescribeContributorInsights`, `DescribeKinesisStreamingDestination` or
/// `DescribeTableReplicaAutoScaling`, for a table that exists.
pub fn describe(
    operation: OperationName,
    index: Option<&str>,
    table: &Table,
) -> Result<String, Error> {
    let name = table.name.as_str();
    match operation {
        OperationName::DescribeContributorInsights => table::insights::describe(index, table),
        OperationName::DescribeKinesisStreamingDestination => {
            Ok(json!({"TableName": name, "KinesisDataStreamDestinations": []}).to_string())
        }
        _ => auto_scaling(table),
    }
}

pub(crate) fn global_table_name(request: &Json<'_>) -> Result<TableName, Error> {
    const NAME: &str = "GlobalTableName";
    let (mut constraints, members) = (Constraints::default(), Member::request(request));
    constraints.required(&members, &[NAME])?;
    constraints.name(&members, NAME)?;
    constraints.check()?;
    table_name::from_text(member::text(request, NAME)?.unwrap_or_default())
}

/// The answer to a call about a global table of version 2017.11.29. DynamoDB creates none either.
pub fn legacy_global_table(operation: OperationName, name: &TableName) -> Error {
    if operation == OperationName::CreateGlobalTable {
        return Error::invalid_value(
            "DynamoDB global tables version 2017.11.29 is not supported. Use ReplicaUpdates of \
             UpdateTable, which is version 2019.11.21.",
        );
    }
    no_global_table(Exception::GlobalTableNotFound, name)
}

fn no_global_table(exception: Exception, name: &TableName) -> Error {
    let message = format!("Global table with name: '{name}' does not exist.");
    Error::new(exception, message)
}

/// The replicas of a global table don't scale.
fn auto_scaling(table: &Table) -> Result<String, Error> {
    let (name, stored) = (table.name.as_str(), table::stored(&table.settings));
    let replicas: Vec<_> = table::regions(&stored)
        .map(|(region, _)| json!({"RegionName": region, "ReplicaStatus": "ACTIVE"}))
        .collect();
    if replicas.is_empty() {
        return Err(no_global_table(Exception::ResourceNotFound, &table.name));
    }
    let described = json!({"Replicas": replicas, "TableName": name, "TableStatus": "ACTIVE"});
    Ok(json!({ "TableAutoScalingDescription": described }).to_string())
}
