//! The operations that this server offers.

use std::collections::BTreeSet;

use crate::access::Right;
use crate::json::Json;
use crate::{Error, Exception, stream, table_name};

/// What the header `X-Amz-Target` has before the operation's name.
const TARGET_PREFIX: &str = "DynamoDB_20120810.";
/// The same for the operations on streams, which are a service of their own.
const STREAMS_PREFIX: &str = "DynamoDBStreams_20120810.";

macro_rules! operations {
    ($($name:ident),* $(,)?) => {
        /// An operation, named as in DynamoDB's API reference, or one of [our own](Self::is_own).
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[allow(missing_docs)]
        pub enum OperationName {
            $($name),*
        }

        impl OperationName {
            /// All operations, sorted by name.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The name, such as `PutItem`.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name)),*
                }
            }

            fn named(name: &str) -> Option<Self> {
                match name {
                    $(stringify!($name) => Some(Self::$name),)*
                    _ => None,
                }
            }
        }
    };
}

operations! {
    BatchExecuteStatement,
    BatchGetItem,
    BatchReplaceItem,
    BatchWriteItem,
    BeginChanges,
    CreateBackup,
    CreateGlobalTable,
    CreateTable,
    DeleteBackup,
    DeleteItem,
    DeleteResourcePolicy,
    DeleteTable,
    DescribeBackup,
    DescribeContinuousBackups,
    DescribeContributorInsights,
    DescribeEndpoints,
    DescribeExport,
    DescribeGlobalTable,
    DescribeGlobalTableSettings,
    DescribeImport,
    DescribeKinesisStreamingDestination,
    DescribeLimits,
    DescribeStream,
    DescribeTable,
    DescribeTableReplicaAutoScaling,
    DescribeTimeToLive,
    EndChanges,
    ExecuteStatement,
    ExecuteTransaction,
    ExportTableToPointInTime,
    GetChanges,
    GetItem,
    GetRecords,
    GetResourcePolicy,
    GetShardIterator,
    ImportTable,
    ListBackups,
    ListBulkOperations,
    ListContributorInsights,
    ListExports,
    ListGlobalTables,
    ListImports,
    ListStreams,
    ListTables,
    ListTagsOfResource,
    PatchItem,
    PutItem,
    PutResourcePolicy,
    Query,
    ReplaceItem,
    RestoreTableFromBackup,
    RestoreTableToPointInTime,
    Scan,
    SearchVectors,
    TagResource,
    TransactGetItems,
    TransactWriteItems,
    UntagResource,
    UpdateContinuousBackups,
    UpdateContributorInsights,
    UpdateGlobalTable,
    UpdateGlobalTableSettings,
    UpdateItem,
    UpdateTable,
    UpdateTimeToLive,
}

impl OperationName {
    /// The operation that the header `X-Amz-Target` names. Clients treat `UnknownOperation` as "not
    /// supported" and go on without the operation.
    pub fn from_target(target: &str) -> Result<Self, Error> {
        let mut prefixes = [TARGET_PREFIX, STREAMS_PREFIX].into_iter();
        let name = prefixes.find_map(|it| target.strip_prefix(it));
        let operation = Self::from_name(name.unwrap_or_default())?;
        if !target.starts_with(operation.target_prefix()) {
            return Err(unknown(operation.name()));
        }
        Ok(operation)
    }

    fn target_prefix(self) -> &'static str {
        match self {
            Self::DescribeStream
            | Self::GetRecords
            | Self::GetShardIterator
            | Self::ListStreams => STREAMS_PREFIX,
            _ => TARGET_PREFIX,
        }
    }

    /// The operation with this name.
    pub fn from_name(name: &str) -> Result<Self, Error> {
        Self::named(name).ok_or_else(|| unknown(name))
    }

    /// Whether it reads or writes items, or the records of a stream.
    pub fn is_on_items(self) -> bool {
        self.right() == Right::Write
            || matches!(
                self,
                Self::BatchExecuteStatement
                    | Self::BatchGetItem
                    | Self::ExecuteStatement
                    | Self::ExecuteTransaction
                    | Self::GetItem
                    | Self::GetRecords
                    | Self::Query
                    | Self::Scan
                    | Self::SearchVectors
                    | Self::TransactGetItems
            )
    }

    /// Whether DynamoDB lacks it. Policies judge it by DynamoDB's actions.
    pub fn is_own(self) -> bool {
        matches!(
            self,
            Self::BatchReplaceItem
                | Self::BeginChanges
                | Self::EndChanges
                | Self::GetChanges
                | Self::PatchItem
                | Self::ReplaceItem
        )
    }

    /// Whether only a server that [stores resource policies](crate::resource_policy) offers it.
    pub fn changes_resource_policy(self) -> bool {
        matches!(self, Self::PutResourcePolicy | Self::DeleteResourcePolicy)
    }

    /// The answer of a server that does not offer it.
    pub fn unsupported(self) -> Error {
        not_offered(self.name())
    }

    /// The right that an access key needs for it. A statement that writes needs
    /// [more](crate::partiql::Statement::right).
    pub fn right(self) -> Right {
        match self {
            Self::BatchExecuteStatement
            | Self::BatchGetItem
            | Self::DescribeBackup
            | Self::DescribeContinuousBackups
            | Self::DescribeContributorInsights
            | Self::DescribeEndpoints
            | Self::DescribeExport
            | Self::DescribeGlobalTable
            | Self::DescribeGlobalTableSettings
            | Self::DescribeImport
            | Self::DescribeKinesisStreamingDestination
            | Self::DescribeLimits
            | Self::DescribeStream
            | Self::DescribeTable
            | Self::DescribeTableReplicaAutoScaling
            | Self::DescribeTimeToLive
            | Self::ExecuteStatement
            | Self::ExecuteTransaction
            | Self::GetItem
            | Self::GetRecords
            | Self::GetResourcePolicy
            | Self::GetShardIterator
            | Self::ListBackups
            | Self::ListBulkOperations
            | Self::ListContributorInsights
            | Self::ListExports
            | Self::ListGlobalTables
            | Self::ListImports
            | Self::ListStreams
            | Self::ListTables
            | Self::ListTagsOfResource
            | Self::Query
            | Self::Scan
            | Self::SearchVectors
            | Self::TransactGetItems => Right::Read,
            Self::BatchReplaceItem
            | Self::BatchWriteItem
            | Self::DeleteItem
            | Self::PatchItem
            | Self::PutItem
            | Self::ReplaceItem
            | Self::TransactWriteItems
            | Self::UpdateItem => Right::Write,
            Self::CreateBackup
            | Self::CreateGlobalTable
            | Self::CreateTable
            | Self::DeleteBackup
            | Self::DeleteResourcePolicy
            | Self::DeleteTable
            | Self::PutResourcePolicy
            | Self::RestoreTableFromBackup
            | Self::RestoreTableToPointInTime
            | Self::UpdateContinuousBackups
            | Self::UpdateContributorInsights
            | Self::TagResource
            | Self::UntagResource
            | Self::UpdateGlobalTable
            | Self::UpdateGlobalTableSettings
            | Self::UpdateTable
            | Self::UpdateTimeToLive => Right::Admin,
            Self::BeginChanges
            | Self::EndChanges
            | Self::ExportTableToPointInTime
            | Self::GetChanges
            | Self::ImportTable => Right::Operator,
        }
    }
}

/// Names an operation that is not offered. For anything else there is no message, as in DynamoDB.
fn unknown(name: &str) -> Error {
    const LONGEST_NAME: usize = 64;
    let is_name = name.len() <= LONGEST_NAME
        && name.starts_with(|letter: char| letter.is_ascii_uppercase())
        && name.chars().all(|letter| letter.is_ascii_alphanumeric());
    let is_offered = OperationName::named(name).is_some();
    if is_name && !is_offered {
        return not_offered(name);
    }
    Error::new(Exception::UnknownOperation, "")
}

fn not_offered(name: &str) -> Error {
    let message = format!("The operation {name} is not supported by Mini-DynamoDB");
    Error::new(Exception::UnknownOperation, message)
}

/// The table names in a request's members. A name that is not valid is returned as it is.
#[deprecated(note = "it misses the tables of statements: check rights where a table is opened")]
pub fn tables(request: &Json<'_>) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let mut add = |name: &Json<'_>| {
        if let Ok(name) = name.as_str() {
            let table = table_name::from_text(name);
            names.insert(table.map_or_else(|_| name.to_owned(), String::from));
        }
    };
    for member in ["TableName", "GlobalTableName", "ResourceArn"] {
        request.get(member).into_iter().for_each(&mut add);
    }
    for member in ["StreamArn", "ShardIterator"] {
        let text = request.get(member).and_then(|text| text.as_str().ok());
        if let Some((table, _)) = text.and_then(stream::split_arn) {
            add(&Json::String(table.into()));
        }
    }
    if let Some(Json::Object(tables)) = request.get("RequestItems") {
        let names = tables.iter().map(|(name, _)| Json::String(name.clone()));
        names.for_each(|name| add(&name));
    }
    if let Some(Json::Array(items)) = request.get("TransactItems") {
        let actions = items
            .iter()
            .filter_map(|item| item.as_object().ok())
            .flatten();
        let tables = actions.filter_map(|(_, action)| action.get("TableName"));
        tables.for_each(add);
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_operation_is_found_by_its_name() {
        for operation in OperationName::ALL {
            let target = format!("{}{}", operation.target_prefix(), operation.name());
            assert_eq!(OperationName::from_target(&target), Ok(*operation));
        }
        assert!(OperationName::ALL.is_sorted_by_key(|operation| operation.name()));
        assert_eq!(OperationName::PutItem.name(), "PutItem");
    }

    #[test]
    fn others_are_unknown() {
        for target in [
            "",
            "PutItem",
            "DynamoDB_20120810",
            "DynamoDB_20120810.",
            "DynamoDB_20120810.putItem",
            "DynamoDB_20120810.PutItem ",
            "DynamoDB_20111205.PutItem",
            "DynamoDB_20120810.ListStreams",
            "DynamoDBStreams_20120810.ListTables",
        ] {
            let error = OperationName::from_target(target).unwrap_err();
            assert_eq!(
                error,
                Error::new(Exception::UnknownOperation, ""),
                "{target}"
            );
        }
    }

    #[test]
    fn an_operation_that_is_not_offered_is_named() {
        let error = OperationName::from_target("DynamoDB_20120810.StartBulkPutItems");
        let message = "The operation StartBulkPutItems is not supported by Mini-DynamoDB";
        assert_eq!(error, Err(Error::new(Exception::UnknownOperation, message)));
    }

    #[test]
    #[allow(deprecated)]
    fn every_table_of_a_request_is_found() {
        let found = |request: &str| {
            let request = Json::parse(request.as_bytes()).unwrap();
            tables(&request).into_iter().collect::<Vec<_>>().join(" ")
        };
        let arn = "arn:aws:dynamodb:eu-west-1:123456789012:table/people";
        assert_eq!(found(&format!(r#"{{"TableName":"{arn}"}}"#)), "people");
        assert_eq!(found(r#"{"RequestItems":{"abc":[],"!":1}}"#), "! abc");
        let items =
            r#"{"TransactItems":[{"Put":{"TableName":"abc"}},{"Get":{"TableName":"def"}}]}"#;
        assert_eq!(found(items), "abc def");
        assert_eq!(
            found(r#"{"TableName":1,"TransactItems":[1,{"Put":2}]}"#),
            ""
        );
    }
}
