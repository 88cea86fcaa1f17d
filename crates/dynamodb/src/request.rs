//! A request of any operation. It is parsed once, so a verdict covers the very value that runs.

// The variants have the names of their operations.
#![allow(missing_docs)]

use model::TableName;
use model::job::JobId;

use crate::access::Right;
use crate::backup::{BackupArn, CreateBackup, ListBackups, UpdateContinuousBackups};
use crate::batch::{BatchGetItem, BatchWriteItem};
use crate::expiry::UpdateTimeToLive;
use crate::job::changes::OnChanges;
use crate::job::{Kind, List, NewJob};
use crate::json::Json;
use crate::page::ReadPage;
use crate::partiql::{BatchExecuteStatement, ExecuteStatement, ExecuteTransaction};
use crate::read::GetItem;
use crate::replace::ReplaceItem;
use crate::replace::batch::BatchReplaceItem;
use crate::resource_policy::ChangePolicy;
use crate::search::SearchVectors;
use crate::stream::{DescribeStream, GetRecords, GetShardIterator, ListStreams};
use crate::table::{
    self, CreateTable, ListInsights, ListTables, Restore, UpdateInsights, UpdateTable,
};
use crate::tags::{self, Resource, TagResource, UntagResource};
use crate::transaction::{TransactGetItems, TransactWriteItems};
use crate::write::WriteItem;
use crate::{Error, OperationName as Name, Region, member, off};

/// A request that is valid, as far as that shows without its tables.
#[expect(clippy::large_enum_variant, reason = "a get must not allocate")]
pub enum Request<'r> {
    Items(OnItems<'r>),
    Tables(Box<OnTables<'r>>),
    Backups(Box<OnBackups<'r>>),
}

pub enum OnItems<'r> {
    Get(GetItem),
    Write(WriteItem),
    Replace(Box<ReplaceItem>),
    Page(ReadPage),
    Search(SearchVectors),
    BatchGet(BatchGetItem<'r>),
    BatchWrite(BatchWriteItem<'r>),
    BatchReplace(BatchReplaceItem),
    TransactGet(TransactGetItems),
    TransactWrite(TransactWriteItems),
    Statement(ExecuteStatement<'r>),
    Statements(BatchExecuteStatement),
    Transaction(ExecuteTransaction),
}

/// Also their tags and streams.
pub enum OnTables<'r> {
    Create(CreateTable),
    Update(UpdateTable),
    Delete(TableName),
    Describe(TableName),
    List(ListTables),
    UpdateTimeToLive(UpdateTimeToLive),
    DescribeTimeToLive(TableName),
    Tag(TagResource),
    Untag(UntagResource),
    ListTags(Resource, model::Consistency),
    ListStreams(ListStreams),
    DescribeStream(DescribeStream),
    GetShardIterator(GetShardIterator),
    GetRecords(GetRecords),
    /// It asks about [a feature that is off](crate::off), of a table or of this index.
    DescribeOff(TableName, Option<&'r str>),
    /// With the ARN as the request spells it.
    GetResourcePolicy(Resource, &'r str),
    ChangePolicy(ChangePolicy),
    /// A call about one global table of version 2017.11.29.
    LegacyGlobalTable(TableName),
    ListGlobalTables,
    ListBulkOperations,
    ListInsights(ListInsights),
    UpdateInsights(UpdateInsights),
    DescribeLimits,
    DescribeEndpoints,
}

/// Also exports and imports.
pub enum OnBackups<'r> {
    Create(CreateBackup),
    Delete(BackupArn),
    Describe(BackupArn),
    List(ListBackups),
    UpdateRecovery(UpdateContinuousBackups),
    DescribeRecovery(TableName),
    Restore(Restore<'r>),
    BeginJob(NewJob),
    DescribeJob(Kind, (TableName, Option<JobId>)),
    ListJobs(List),
    GetChanges(OnChanges),
    EndChanges(OnChanges),
}

impl<'r> Request<'r> {
    /// Only `local` takes replicas in any region, encryption with keys, and a new table's policy.
    /// It also refuses some queries and statements that only a cluster takes, as DynamoDB does.
    /// `clock` returns the time in milliseconds.
    pub fn parse(
        operation: Name,
        json: &'r Json<'r>,
        (region, is_local): (Region<'_>, bool),
        clock: &dyn Fn() -> u64,
    ) -> Result<Self, Error> {
        use Kind::{Export, Import};
        use {OnBackups as B, OnItems as I, OnTables as T};
        let (items, local) = (Self::Items, is_local.then_some(region));
        let tables = |it| Self::Tables(Box::new(it));
        let backups = |it| Self::Backups(Box::new(it));
        let (name, resource) = (|| table::name(json), || Resource::parse(json));
        Ok(match operation {
            Name::GetItem => items(I::Get(GetItem::parse(json)?)),
            Name::PutItem => items(I::Write(WriteItem::put(json)?)),
            Name::UpdateItem => items(I::Write(WriteItem::update(json)?)),
            Name::DeleteItem => items(I::Write(WriteItem::delete(json)?)),
            Name::ReplaceItem => items(I::Replace(Box::new(ReplaceItem::whole(json)?))),
            Name::PatchItem => items(I::Replace(Box::new(ReplaceItem::patch(json)?))),
            Name::Query => items(I::Page(ReadPage::query_with(json, is_local)?)),
            Name::Scan => items(I::Page(ReadPage::scan(json)?)),
            Name::SearchVectors => items(I::Search(SearchVectors::parse(json)?)),
            Name::BatchGetItem => items(I::BatchGet(BatchGetItem::parse(json)?)),
            Name::BatchWriteItem => items(I::BatchWrite(BatchWriteItem::parse(json)?)),
            Name::BatchReplaceItem => items(I::BatchReplace(BatchReplaceItem::parse(json)?)),
            Name::TransactGetItems => items(I::TransactGet(TransactGetItems::parse(json)?)),
            Name::TransactWriteItems => items(I::TransactWrite(TransactWriteItems::parse(json)?)),
            Name::ExecuteStatement => {
                items(I::Statement(ExecuteStatement::parse_with(json, is_local)?))
            }
            Name::BatchExecuteStatement => items(I::Statements(BatchExecuteStatement::parse_with(
                json, is_local,
            )?)),
            Name::ExecuteTransaction => items(I::Transaction(ExecuteTransaction::parse_with(
                json, is_local,
            )?)),

            Name::CreateTable => tables(T::Create(CreateTable::parse_with(json, clock(), local)?)),
            Name::UpdateTable => {
                tables(T::Update(UpdateTable::parse_with(json, region, is_local)?))
            }
            Name::DeleteTable => tables(T::Delete(name()?)),
            Name::DescribeTable => tables(T::Describe(name()?)),
            Name::ListTables => tables(T::List(ListTables::parse(json)?)),
            Name::UpdateTimeToLive => tables(T::UpdateTimeToLive(UpdateTimeToLive::parse(json)?)),
            Name::DescribeTimeToLive => tables(T::DescribeTimeToLive(name()?)),
            Name::TagResource => tables(T::Tag(TagResource::parse(json)?)),
            Name::UntagResource => tables(T::Untag(UntagResource::parse(json)?)),
            Name::ListTagsOfResource => tables(T::ListTags(resource()?, tags::consistency(json)?)),
            Name::ListStreams => tables(T::ListStreams(ListStreams::parse(json)?)),
            Name::DescribeStream => tables(T::DescribeStream(DescribeStream::parse(json)?)),
            Name::GetShardIterator => {
                tables(T::GetShardIterator(GetShardIterator::parse(json, clock())?))
            }
            Name::GetRecords => tables(T::GetRecords(GetRecords::parse(json, clock())?)),
            Name::DescribeContributorInsights => {
                tables(T::DescribeOff(name()?, member::text(json, "IndexName")?))
            }
            Name::DescribeKinesisStreamingDestination | Name::DescribeTableReplicaAutoScaling => {
                tables(T::DescribeOff(name()?, None))
            }
            Name::GetResourcePolicy => {
                let arn = member::text(json, "ResourceArn");
                tables(T::GetResourcePolicy(resource()?, arn?.unwrap_or_default()))
            }
            Name::PutResourcePolicy => tables(T::ChangePolicy(ChangePolicy::put(json)?)),
            Name::DeleteResourcePolicy => tables(T::ChangePolicy(ChangePolicy::delete(json)?)),
            Name::CreateGlobalTable
            | Name::DescribeGlobalTable
            | Name::DescribeGlobalTableSettings
            | Name::UpdateGlobalTable
            | Name::UpdateGlobalTableSettings => {
                tables(T::LegacyGlobalTable(off::global_table_name(json)?))
            }
            Name::ListGlobalTables => tables(T::ListGlobalTables),
            Name::ListBulkOperations => tables(T::ListBulkOperations),
            Name::ListContributorInsights => tables(T::ListInsights(ListInsights::parse(json)?)),
            Name::UpdateContributorInsights => {
                tables(T::UpdateInsights(UpdateInsights::parse(json)?))
            }
            Name::DescribeLimits => tables(T::DescribeLimits),
            Name::DescribeEndpoints => tables(T::DescribeEndpoints),

            Name::CreateBackup => backups(B::Create(CreateBackup::parse(json)?)),
            Name::DeleteBackup => backups(B::Delete(BackupArn::parse(json)?)),
            Name::DescribeBackup => backups(B::Describe(BackupArn::parse(json)?)),
            Name::ListBackups => backups(B::List(ListBackups::parse(json)?)),
            Name::UpdateContinuousBackups => {
                backups(B::UpdateRecovery(UpdateContinuousBackups::parse(json)?))
            }
            Name::DescribeContinuousBackups => backups(B::DescribeRecovery(name()?)),
            Name::RestoreTableFromBackup => backups(B::Restore(Restore::from_backup(json)?)),
            Name::RestoreTableToPointInTime => {
                backups(B::Restore(Restore::to_point_in_time(json)?))
            }
            Name::ExportTableToPointInTime => {
                backups(B::BeginJob(NewJob::export(json, region, is_local)?))
            }
            Name::ImportTable => backups(B::BeginJob(NewJob::import(json, is_local)?)),
            Name::BeginChanges => backups(B::BeginJob(NewJob::changes(json)?)),
            Name::GetChanges => backups(B::GetChanges(OnChanges::parse(json)?)),
            Name::EndChanges => backups(B::EndChanges(OnChanges::parse(json)?)),
            Name::DescribeExport => backups(B::DescribeJob(Export, Export.arn(json)?)),
            Name::DescribeImport => backups(B::DescribeJob(Import, Import.arn(json)?)),
            Name::ListExports => backups(B::ListJobs(List::parse(Export, json)?)),
            Name::ListImports => backups(B::ListJobs(List::parse(Import, json)?)),
        })
    }
}

impl OnItems<'_> {
    /// The tables to open, maybe repeated, and the right for them. Each statement of a batch opens
    /// its own.
    pub fn tables<'a, T: FromIterator<&'a TableName>>(&'a self) -> (T, Right) {
        let one = |table| T::from_iter(Some(table));
        match self {
            Self::Get(it) => (one(&it.table), Right::Read),
            Self::Write(it) => (one(&it.table), Right::Write),
            Self::Replace(it) => (one(it.table()), Right::Write),
            Self::Page(it) => (one(&it.table), Right::Read),
            Self::Search(it) => (one(&it.table), Right::Read),
            Self::BatchGet(it) => (it.tables().collect(), Right::Read),
            Self::BatchWrite(it) => (it.tables().collect(), Right::Write),
            Self::BatchReplace(it) => (one(&it.table), Right::Write),
            Self::TransactGet(it) => (it.tables().collect(), Right::Read),
            Self::TransactWrite(it) => (it.tables().collect(), Right::Write),
            Self::Statement(it) => (one(&it.statement.table), it.statement.right()),
            Self::Statements(_) => (T::from_iter(None), Right::Read),
            Self::Transaction(it) => (it.tables().collect(), it.right()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistakes_have_the_texts_of_dynamodb() {
        let condition = |it| format!("'Key':{{}},'ConditionExpression':'{it}(a, a) = b'");
        let keys = ["{'AttributeName':'a','KeyType':'HASH'}"; 3].join(",");
        let writes = format!("'RequestItems':{{'abc':[{}]}}", ["{}"; 26].join(","));
        for (operation, members, expected) in [
            (Name::Scan, "'ConsistentRead':'perhaps'", "Unexpected token"),
            (
                Name::Scan,
                "'Select':'COUNT','ProjectionExpression':'a'",
                "detected: Cannot specify",
            ),
            (
                Name::ListStreams,
                "'Limit':101",
                "maximum allowed size: 100",
            ),
            (
                Name::ExecuteStatement,
                r"'Statement':'UPDATE abc\nSET a[-12] = 0 WHERE p = 1'",
                "[-12] at 2:8:2",
            ),
            (Name::BatchWriteItem, &writes, "'RequestItems.abc.member'"),
            (
                Name::CreateTable,
                &format!("'KeySchema':[{keys}]"),
                "[KeySchemaElement(attributeName=a, keyType=HASH), ",
            ),
            (Name::DeleteItem, &condition("size"), "number of operands"),
            (Name::DeleteItem, &condition("if_not_exists"), "not allowed"),
        ] {
            let body = format!("{{'TableName':'abc',{members}}}").replace('\'', "\"");
            let json = Json::parse(body.as_bytes()).unwrap();
            let parsed = Request::parse(operation, &json, Default::default(), &|| 1);
            let error = parsed.err().unwrap();
            assert!(error.message.contains(expected), "{body}: {error}");
        }
    }

    #[test]
    fn a_boolean_may_be_a_word() {
        for (words, value) in [(["true", "YES", "1"], true), (["False", "no", "0"], false)] {
            for word in words {
                assert_eq!(Json::String(word.into()).as_bool(), Ok(value));
            }
        }
    }
}
