//! The needs of each operation.

use model::TableName;

use super::{Need, Resource, Subject, on_items};
use crate::access::Right;
use crate::backup::{BackupArn, CreateBackup, ListBackups, UpdateContinuousBackups};
use crate::batch::{BatchGetItem, BatchWriteItem};
use crate::capacity::Detail;
use crate::expiry::UpdateTimeToLive;
use crate::job::{Kind, List, NewJob};
use crate::json::Json;
use crate::page::ReadPage;
use crate::partiql::{ExecuteStatement, ExecuteTransaction};
use crate::read::GetItem;
use crate::search::SearchVectors;
use crate::stream::{DescribeStream, GetRecords, GetShardIterator, ListStreams, StreamName};
use crate::table::{self, CreateTable, ListTables, Restore, RestoreSource, UpdateTable};
use crate::tags::{self, TagResource, UntagResource};
use crate::transaction::{TransactGetItems, TransactWriteItems};
use crate::write::WriteItem;
use crate::{Error, OperationName as Name, Region, off};

/// What a restore needs on its new table.
const RESTORED_WITH: [Name; 7] = [
    Name::Scan,
    Name::Query,
    Name::GetItem,
    Name::PutItem,
    Name::UpdateItem,
    Name::DeleteItem,
    Name::BatchWriteItem,
];

/// How the tags begin that change what this server does with a table.
const OWN_TAGS: &str = "minidynamo:";

/// All that a request needs. A mistake in it gets the operation's usual error.
///
/// `ExecuteTransaction` has one need for each statement, in order. `BatchExecuteStatement` has none,
/// because [each statement](Need::of_batch_statement) gets its own verdict.
pub fn needs(operation: Name, request: &Json<'_>, now_millis: u64) -> Result<Vec<Need>, Error> {
    let on_table = |table| Need::of_table(operation, table);
    let list = |table| Need::own(operation, table).listing();
    let need = match operation {
        Name::BatchExecuteStatement => return Ok(Vec::new()),
        Name::BatchGetItem
        | Name::BatchWriteItem
        | Name::DeleteItem
        | Name::ExecuteStatement
        | Name::ExecuteTransaction
        | Name::GetItem
        | Name::PutItem
        | Name::Query
        | Name::Scan
        | Name::TransactGetItems
        | Name::TransactWriteItems
        | Name::UpdateItem => return of_items(operation, request),
        Name::SearchVectors => {
            let search = SearchVectors::parse(request)?;
            on_table(search.table).on(Resource::Index(search.index))
        }

        Name::CreateTable => return of_new_table(request, now_millis),
        Name::UpdateTable => on_table(updated_table(request)?),
        Name::UpdateTimeToLive => on_table(UpdateTimeToLive::parse(request)?.name),
        Name::DeleteTable
        | Name::DescribeContinuousBackups
        | Name::DescribeKinesisStreamingDestination
        | Name::DescribeTable
        | Name::DescribeTableReplicaAutoScaling
        | Name::DescribeTimeToLive => on_table(table::name(request)?),
        Name::DescribeContributorInsights => {
            let need = on_table(off::subject(operation, request)?);
            need.in_index(crate::member::text(request, "IndexName")?)
        }
        Name::ListTables => ListTables::parse(request).map(|_| Need::of_list_tables())?,
        Name::DescribeEndpoints | Name::DescribeLimits => {
            Need::own(operation, None).on(Resource::Any)
        }

        Name::GetResourcePolicy | Name::ListTagsOfResource => {
            of_tagged(operation, tags::Resource::parse(request)?)
        }
        Name::TagResource => {
            let TagResource { resource, tags } = TagResource::parse(request)?;
            let need = of_tagged(operation, resource);
            return Ok(with_own_tags(need.about(Subject::Tags(tags))));
        }
        Name::UntagResource => {
            let UntagResource { resource, keys } = UntagResource::parse(request)?;
            let need = of_tagged(operation, resource);
            return Ok(with_own_tags(need.about(Subject::RemovedTags(keys))));
        }

        Name::ListStreams => list(ListStreams::parse(request)?.table).on(Resource::Any),
        Name::DescribeStream => of_stream(operation, DescribeStream::parse(request)?.name),
        Name::GetShardIterator => {
            let get = GetShardIterator::parse(request, now_millis)?;
            of_stream(operation, get.name)
        }
        Name::GetRecords => of_stream(operation, GetRecords::parse(request, now_millis)?.name),

        Name::CreateBackup => {
            let tables = CreateBackup::parse(request)?.tables;
            return Ok(tables.into_iter().map(on_table).collect());
        }
        Name::DeleteBackup | Name::DescribeBackup => {
            of_backup(operation, &BackupArn::parse(request)?)
        }
        Name::ListBackups => {
            list(ListBackups::parse(request)?.table).on(Resource::Below("backup/*".into()))
        }
        Name::UpdateContinuousBackups => on_table(UpdateContinuousBackups::parse(request)?.table),
        Name::RestoreTableFromBackup => {
            return Ok(of_restore(operation, &Restore::from_backup(request)?));
        }
        Name::RestoreTableToPointInTime => {
            return Ok(of_restore(operation, &Restore::to_point_in_time(request)?));
        }

        Name::ExportTableToPointInTime => {
            on_table(NewJob::export(request, Region::default())?.table).about(Subject::Source)
        }
        Name::ImportTable => on_table(NewJob::import(request)?.table),
        Name::DescribeExport => of_job(operation, Kind::Export, request)?,
        Name::DescribeImport => of_job(operation, Kind::Import, request)?,
        Name::ListExports => of_jobs(operation, Kind::Export, request)?,
        Name::ListImports => of_jobs(operation, Kind::Import, request)?,
    };
    Ok(vec![need])
}

fn of_items(operation: Name, request: &Json<'_>) -> Result<Vec<Need>, Error> {
    let statement = |statement: &_| on_items::statement(statement, operation);
    let needs = match operation {
        Name::GetItem => vec![on_items::get(GetItem::parse(request)?)],
        Name::PutItem => vec![on_items::write(WriteItem::put(request)?)],
        Name::UpdateItem => vec![on_items::write(WriteItem::update(request)?)],
        Name::DeleteItem => vec![on_items::write(WriteItem::delete(request)?)],
        Name::Query => vec![on_items::page(&ReadPage::query(request)?)],
        Name::Scan => vec![on_items::page(&ReadPage::scan(request)?)],
        Name::BatchGetItem => on_items::batch_get(&BatchGetItem::parse(request)?),
        Name::BatchWriteItem => on_items::batch_write(&BatchWriteItem::parse(request)?),
        Name::TransactGetItems => {
            let reads = TransactGetItems::parse(request)?.reads;
            reads.into_iter().map(on_items::get).collect()
        }
        Name::TransactWriteItems => {
            let actions = TransactWriteItems::parse(request)?.actions;
            actions.into_iter().map(on_items::write).collect()
        }
        Name::ExecuteStatement => vec![statement(&ExecuteStatement::parse(request)?.statement)],
        _ => {
            let statements = ExecuteTransaction::parse(request)?.statements;
            statements.iter().map(statement).collect()
        }
    };
    let is_transaction = matches!(
        operation,
        Name::TransactGetItems | Name::TransactWriteItems | Name::ExecuteTransaction
    );
    let (enclosing, capacity) = (is_transaction.then_some(operation), Detail::parse(request)?);
    let needs = needs.into_iter();
    Ok(needs.map(|it| it.within(enclosing, capacity)).collect())
}

/// `local` takes more members. Elsewhere the operation refuses them after the verdict.
fn updated_table(request: &Json<'_>) -> Result<TableName, Error> {
    let for_local = |error| UpdateTable::parse_for_local(request, Region::default()).or(Err(error));
    Ok(UpdateTable::parse(request).or_else(for_local)?.name)
}

fn of_new_table(request: &Json<'_>, now_millis: u64) -> Result<Vec<Need>, Error> {
    let for_local =
        |error| CreateTable::parse_for_local(request, now_millis, Region::default()).or(Err(error));
    let new = CreateTable::parse(request, now_millis).or_else(for_local)?;
    let create = Need::of_table(Name::CreateTable, new.name.clone());
    if new.settings.tags.is_empty() {
        return Ok(vec![create]);
    }
    let tags = Subject::Tags(new.settings.tags);
    let tag = Need::own(Name::TagResource, Some(new.name)).on(Resource::NewTable);
    let mut needs = vec![create.about(tags.clone())];
    needs.extend(with_own_tags(tag.about(tags)));
    Ok(needs)
}

fn of_tagged(operation: Name, resource: tags::Resource) -> Need {
    let need = Need::own(operation, Some(resource.table));
    need.on(resource.stream.map_or(Resource::Table, Resource::Stream))
}

/// A change of tags, and `UpdateTable` if one of them is a setting of this server.
fn with_own_tags(change: Need) -> Vec<Need> {
    let is_own = |key: &String| {
        let start = key.get(..OWN_TAGS.len());
        start.is_some_and(|start| start.eq_ignore_ascii_case(OWN_TAGS))
    };
    let has_own = match &change.subject {
        Subject::Tags(tags) => tags.keys().any(is_own),
        Subject::RemovedTags(keys) => keys.iter().any(is_own),
        _ => false,
    };
    if !has_own || mutant!(JudgeOwnTagsUnguarded) {
        return vec![change];
    }
    let mut update = Need::own(Name::UpdateTable, change.table.clone());
    if matches!(change.resource, Resource::NewTable) {
        update = update.on(Resource::NewTable);
    }
    update = update.about(change.subject.clone());
    vec![change, update]
}

fn of_stream(operation: Name, name: StreamName) -> Need {
    let need = Need::own(operation, Some(name.table.clone()));
    need.on(Resource::Stream(name)).about(Subject::Source)
}

fn of_backup(operation: Name, arn: &BackupArn) -> Need {
    let id = arn.as_str().rsplit_once("/backup/").unwrap_or_default().1;
    Need::own(operation, Some(arn.table.clone())).on(Resource::Below(format!("backup/{id}")))
}

fn of_restore(operation: Name, restore: &Restore<'_>) -> Vec<Need> {
    let source = match &restore.source {
        RestoreSource::Backup(arn) => of_backup(operation, arn),
        RestoreSource::Table(name) => Need::own(operation, Some(name.clone())),
    };
    let mut needs = vec![source.about(Subject::Source)];
    needs.extend(RESTORED_WITH.map(|action| {
        let mut need = Need::own(action, Some(restore.target.clone()));
        need.right = Right::Admin;
        need.on(Resource::NewTable).about(Subject::Target)
    }));
    needs
}

fn of_job(operation: Name, kind: Kind, request: &Json<'_>) -> Result<Need, Error> {
    let (table, id) = kind.arn(request)?;
    let kind = match kind {
        Kind::Export => "export",
        Kind::Import => "import",
    };
    // No job has an id that can't be read.
    let id = id.map_or_else(|| "*".to_owned(), |id| id.to_string());
    Ok(Need::own(operation, Some(table)).on(Resource::Below(format!("{kind}/{id}"))))
}

fn of_jobs(operation: Name, kind: Kind, request: &Json<'_>) -> Result<Need, Error> {
    Ok(match List::parse(kind, request)?.table {
        None => Need::own(operation, None).on(Resource::Any).listing(),
        table => Need::own(operation, table).listing(),
    })
}
