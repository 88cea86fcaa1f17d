//! Which of DynamoDB's operations may be sent again after an unknown outcome.
//!
//! A repetition must do no harm, and its answer must be true of the whole request. Many writes fail
//! the second test:
//!
//! | operation | if the first attempt was applied, a repetition |
//! |---|---|
//! | `UpdateItem` | adds to a counter again |
//! | `PutItem`, `DeleteItem` | fails its own condition, or returns its own item as the old one |
//! | `CreateTable` | says that the name is taken, so the caller leaves its own table alone |
//! | `DeleteTable` | says that there is no such table, or deletes a new one with that name |
//! | `UpdateTimeToLive` | says that TTL is already enabled |
//! | `CreateBackup` | creates a second backup |

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::retry_policy::Kind;

/// Whether a request of [`Client::dynamodb`](crate::Client::dynamodb) may be sent again although it
/// may have been applied. That holds for:
///
/// * reads, including a `SELECT`;
/// * writes with an identity, such as a transaction with a `ClientRequestToken`;
/// * `BatchWriteItem`, which has no conditions and returns no items;
/// * `BatchReplaceItem`, if it holds for each entry. An insert replaces no item, and reports one that
///   it has written as equal.
pub fn is_repeatable(operation: &str, request: &str) -> bool {
    kind_of(operation, request.as_bytes()) != Kind::Once
}

pub(crate) fn kind_of(operation: &str, request: &[u8]) -> Kind {
    // A request that can't be read has no identity.
    let members = || serde_json::from_slice::<Members>(request).unwrap_or_default();
    match operation {
        "BatchGetItem"
        | "DescribeBackup"
        | "DescribeContinuousBackups"
        | "DescribeContributorInsights"
        | "DescribeEndpoints"
        | "DescribeExport"
        | "DescribeGlobalTable"
        | "DescribeGlobalTableSettings"
        | "DescribeImport"
        | "DescribeKinesisStreamingDestination"
        | "DescribeLimits"
        | "DescribeStream"
        | "DescribeTable"
        | "DescribeTableReplicaAutoScaling"
        | "DescribeTimeToLive"
        | "GetChanges"
        | "GetEventSourceMapping"
        | "GetItem"
        | "GetRecords"
        | "GetResourcePolicy"
        | "GetShardIterator"
        | "ListBackups"
        | "ListBulkOperations"
        | "ListContributorInsights"
        | "ListEventSourceMappings"
        | "ListExports"
        | "ListGlobalTables"
        | "ListImports"
        | "ListStreams"
        | "ListTables"
        | "ListTagsOfResource"
        | "Query"
        | "Scan"
        | "SearchVectors"
        | "TransactGetItems" => Kind::Read,
        "ExecuteStatement" if members().is_select() => Kind::Read,

        // These have the same effect twice, and the second answer is true too.
        "BatchWriteItem" | "EndChanges" => Kind::Write,

        // The cluster recognises these by their identity.
        "ExecuteTransaction" | "TransactWriteItems" if is_token(members().client_request_token) => {
            Kind::Write
        }
        "BeginChanges" | "ExportTableToPointInTime" | "ImportTable"
            if is_token(members().client_token) =>
        {
            Kind::Write
        }
        "PatchItem" | "ReplaceItem" => members().kind_of_replacement(),
        "BatchReplaceItem" => members().kind_of_entries(),

        _ if mutant!(AnyWriteRepeated) => Kind::Write,
        _ => Kind::Once,
    }
}

fn is_token(member: Option<String>) -> bool {
    member.is_some_and(|it| !it.is_empty())
}

/// The members of a request that decide.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Members {
    statement: String,
    client_request_token: Option<String>,
    client_token: Option<String>,
    dry_run: bool,
    request_id: RequestId,
    entries: Vec<Entry>,
}

/// An entry of `BatchReplaceItem`.
#[derive(Deserialize)]
enum Entry {
    #[serde(rename = "InsertItem")]
    Insert(IgnoredAny),
    #[serde(rename = "ReplaceItem", alias = "PatchItem")]
    Replacement(Members),
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct RequestId {
    is_repeated: bool,
}

impl Members {
    fn is_select(&self) -> bool {
        let start = self.statement.trim_start().get(.."select".len());
        start.is_some_and(|word| word.eq_ignore_ascii_case("select"))
    }

    /// The router asks for the outcome of an earlier attempt only if the request says `IsRepeated`.
    /// Otherwise it would take the caller's own write for that of another client.
    fn kind_of_replacement(&self) -> Kind {
        if self.dry_run {
            Kind::Read
        } else if self.request_id.is_repeated {
            Kind::Write
        } else {
            Kind::Once
        }
    }

    /// The entry that allows the least decides.
    fn kind_of_entries(&self) -> Kind {
        let kind = |entry: &Entry| match entry {
            Entry::Insert(_) => Kind::Write,
            Entry::Replacement(members) => members.kind_of_replacement(),
        };
        let is_present = |wanted: &Kind| self.entries.iter().any(|it| kind(it) == *wanted);
        let strictest = [Kind::Once, Kind::Write, Kind::Read]
            .into_iter()
            .find(is_present);
        strictest.unwrap_or(Kind::Once)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_reads_and_writes_that_are_safe_twice_are_repeated() {
        use Kind::{Once, Read, Write};
        let token = r#"{"ClientRequestToken":"a","ClientToken":"a"}"#;
        for (operation, request, expected) in [
            ("GetItem", "{}", Read),
            (
                "ExecuteStatement",
                r#"{"Statement":" sElEcT * FROM t"}"#,
                Read,
            ),
            (
                "ExecuteStatement",
                r#"{"Statement":"UPDATE selected SET n = n + 1"}"#,
                Once,
            ),
            (
                "ExecuteStatement",
                r#"{"Statement":"select","Statement":"delete"}"#,
                Once,
            ),
            ("BatchWriteItem", "{}", Write),
            ("BatchReplaceItem", "{}", Once),
            (
                "BatchReplaceItem",
                r#"{"Entries":[{"PatchItem":{"DryRun":true}}]}"#,
                Read,
            ),
            (
                "BatchReplaceItem",
                r#"{"Entries":[{"PatchItem":{"DryRun":true}},{"InsertItem":{}}]}"#,
                Write,
            ),
            (
                "BatchReplaceItem",
                r#"{"Entries":[{"InsertItem":{}},{"ReplaceItem":{}}]}"#,
                Once,
            ),
            ("TransactWriteItems", token, Write),
            ("TransactWriteItems", r#"{"ClientRequestToken":null}"#, Once),
            ("TransactWriteItems", r#"{"ClientToken":"a"}"#, Once),
            (
                "TransactWriteItems",
                r#"{"TransactItems":[{"ClientRequestToken":"a"}]}"#,
                Once,
            ),
            ("BeginChanges", token, Write),
            ("BeginChanges", "{}", Once),
            ("BeginChanges", r#"{"ClientToken":""}"#, Once),
            ("BeginChanges", "no JSON", Once),
            ("PatchItem", r#"{"DryRun":true}"#, Read),
            (
                "ReplaceItem",
                r#"{"RequestId":{"Token":"1","IsRepeated":true}}"#,
                Write,
            ),
            (
                "ReplaceItem",
                r#"{"RequestId":{"Token":"1","IsRepeated":false}}"#,
                Once,
            ),
            // These ignore a token.
            ("UpdateItem", token, Once),
            ("PutItem", token, Once),
            ("CreateTable", token, Once),
            ("DeleteTable", token, Once),
            ("CreateBackup", token, Once),
            ("CreateEventSourceMapping", token, Once),
            ("GetAndIncrementOfALaterVersion", token, Once),
        ] {
            assert_eq!(
                kind_of(operation, request.as_bytes()),
                expected,
                "{operation} {request}"
            );
        }
    }

    #[cfg(feature = "mutants")]
    #[test]
    fn the_mutant_is_noticed() {
        let test = only_reads_and_writes_that_are_safe_twice_are_repeated;
        assert!(mutants::is_noticed(
            mutants::Mutant("AnyWriteRepeated"),
            test
        ));
    }
}
