//! The needs of each operation.

use super::{Need, Resource, Subject, on_items};
use crate::access::Right;
use crate::backup::BackupArn;
use crate::job::Kind;
use crate::replace::ReplaceItem;
use crate::request::{OnBackups, OnItems, OnTables, Request};
use crate::stream::StreamName;
use crate::table::inherit::Pending;
use crate::table::{CreateTable, Restore, RestoreSource, UpdateTable};
use crate::{OperationName as Name, tags};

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

impl Request<'_> {
    /// All that a request of this operation needs.
    ///
    /// `ExecuteTransaction` has one need for each statement, in order. `BatchExecuteStatement` has
    /// none, because [each statement](Need::of_batch_statement) gets its own verdict. So does
    /// [each entry](ReplaceItem::needs) of `BatchReplaceItem`.
    pub fn needs(&self, operation: Name) -> Vec<Need> {
        match self {
            Self::Items(request) => of_items(operation, request),
            Self::Tables(request) => of_tables(operation, request),
            Self::Backups(request) => of_backups(operation, request),
        }
    }
}

impl ReplaceItem {
    /// What it needs, alone or as an entry of a batch.
    pub fn needs(&self) -> Vec<Need> {
        let needs = if self.is_insert() {
            on_items::insert(&self.write)
        } else if self.is_patch() {
            vec![on_items::write(&self.write)]
        } else {
            vec![on_items::get(&self.get), on_items::write(&self.write)]
        };
        let within = |need: Need| need.within(None, self.get.capacity);
        needs.into_iter().map(within).collect()
    }
}

fn of_items(operation: Name, request: &OnItems<'_>) -> Vec<Need> {
    use on_items::{get, write};
    let statement = |statement: &_| on_items::statement(statement, operation);
    let (needs, capacity) = match request {
        OnItems::Get(it) => (vec![get(it)], it.capacity),
        OnItems::Write(it) => (vec![write(it)], it.wanted.capacity),
        OnItems::Replace(it) => return it.needs(),
        OnItems::Page(it) => (vec![on_items::page(it)], it.capacity),
        OnItems::BatchGet(it) => (on_items::batch_get(it), it.capacity),
        OnItems::BatchWrite(it) => (on_items::batch_write(it), it.wanted.capacity),
        OnItems::TransactGet(it) => (it.reads.iter().map(get).collect(), it.capacity),
        OnItems::TransactWrite(it) => (it.actions.iter().map(write).collect(), it.wanted.capacity),
        OnItems::Statement(it) => (vec![statement(&it.statement)], it.wanted.capacity),
        OnItems::Transaction(it) => (
            it.statements.iter().map(statement).collect(),
            it.wanted.capacity,
        ),
        OnItems::Statements(_) | OnItems::BatchReplace(_) => return Vec::new(),
        OnItems::Search(it) => {
            let need = Need::of_table(operation, it.table.clone());
            return vec![need.in_index(Some(&it.index)).searching()];
        }
    };
    let is_transaction = matches!(
        operation,
        Name::TransactGetItems | Name::TransactWriteItems | Name::ExecuteTransaction
    );
    let (needs, enclosing) = (needs.into_iter(), is_transaction.then_some(operation));
    needs.map(|it| it.within(enclosing, capacity)).collect()
}

fn of_tables(operation: Name, request: &OnTables<'_>) -> Vec<Need> {
    use OnTables as On;
    let on = |table: &model::TableName| Need::of_table(operation, table.clone());
    let stream = |name: &StreamName| on(&name.table).on(Resource::Stream(name.clone()));
    let tagged = |it: &tags::Resource| it.stream.as_ref().map_or_else(|| on(&it.table), stream);
    let retag = |resource, subject| with_own_tags(tagged(resource).about(subject));
    vec![match request {
        On::Create(new) => return of_new_table(new),
        On::Update(it) => return of_update(it),
        On::UpdateTimeToLive(it) => on(&it.name),
        On::Delete(table)
        | On::Describe(table)
        | On::DescribeTimeToLive(table)
        | On::LegacyGlobalTable(table) => on(table),
        On::DescribeOff(table, index) => on(table).in_index(*index),
        On::UpdateInsights(it) => on(&it.name).in_index(it.index.as_deref()),
        On::ListInsights(it) if it.table.is_none() => Need::list(operation, None).on(Resource::Any),
        On::ListInsights(it) => Need::list(operation, it.table.clone()),
        On::List(_) => Need::of_list_tables(),
        On::DescribeEndpoints
        | On::DescribeLimits
        | On::ListBulkOperations
        | On::ListGlobalTables => Need::own(operation, None).on(Resource::Any),
        On::GetResourcePolicy(resource, _) | On::ListTags(resource, _) => tagged(resource),
        On::ChangePolicy(it) => tagged(&it.resource),
        On::Tag(it) => return retag(&it.resource, Subject::Tags(it.tags.clone())),
        On::Untag(it) => return retag(&it.resource, Subject::RemovedTags(it.keys.clone())),
        On::ListStreams(it) => Need::list(operation, it.table.clone()).on(Resource::Streams),
        On::DescribeStream(it) => stream(&it.name).about(Subject::Source),
        On::GetShardIterator(it) => stream(&it.name).about(Subject::Source),
        On::GetRecords(it) => stream(&it.name).about(Subject::Source),
    }]
}

fn of_backups(operation: Name, request: &OnBackups<'_>) -> Vec<Need> {
    use OnBackups as On;
    let on = |table: &model::TableName| Need::of_table(operation, table.clone());
    let list = |table| Need::list(operation, table);
    let export = |table: &model::TableName| {
        Need::of_table(Name::ExportTableToPointInTime, table.clone()).about(Subject::Source)
    };
    vec![match request {
        On::Create(it) => return it.tables.iter().map(on).collect(),
        On::Delete(arn) | On::Describe(arn) => of_backup(operation, arn),
        On::List(it) => list(it.table.clone()).on(Resource::Below("backup/*".into())),
        On::UpdateRecovery(it) => on(&it.table),
        On::DescribeRecovery(table) => on(table),
        On::Restore(restore) => return of_restore(operation, restore),
        On::BeginJob(it) if it.kind == Kind::Export => export(&it.table),
        On::GetChanges(it) | On::EndChanges(it) => export(&it.table),
        On::BeginJob(it) => on(&it.table),
        On::DescribeJob(kind, (table, id)) => {
            // No job has an id that can't be read.
            let id = id.map_or_else(|| "*".to_owned(), |id| id.to_string());
            on(table).on(Resource::Below(kind.name().to_lowercase() + "/" + &id))
        }
        On::ListJobs(it) if it.table.is_none() => list(None).on(Resource::Any),
        On::ListJobs(it) => list(it.table.clone()),
    }]
}

fn of_update(update: &UpdateTable) -> Vec<Need> {
    let further = |action| Need::new(action, Some(update.name.clone()), Right::Admin);
    let mut needs = vec![Need::of_table(Name::UpdateTable, update.name.clone())];
    needs.extend(update.further_actions().map(further));
    needs
}

fn of_new_table(new: &CreateTable) -> Vec<Need> {
    let create = Need::of_table(Name::CreateTable, new.name.clone());
    let further = |name| Need::own(name, Some(new.name.clone())).on(Resource::NewTable);
    let mut needs = Vec::new();
    if new.settings.tags.is_empty() {
        needs.push(create);
    } else {
        let tags = Subject::Tags(new.settings.tags.clone());
        needs.push(create.about(tags.clone()));
        needs.extend(with_own_tags(further(Name::TagResource).about(tags)));
    }
    if crate::resource_policy::has_any(&new.settings) {
        needs.push(further(Name::PutResourcePolicy));
    }
    needs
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

impl Need {
    /// What it would take to give a restored table its inherited settings by the usual operations.
    pub fn of_inherited(table: &model::Table, pending: &Pending) -> Vec<Self> {
        let on_table = |operation| Self::of_table(operation, table.name.clone());
        let mut needs = Vec::new();
        let mut tag = |tags: &tags::Tags, resource| {
            if !tags.is_empty() {
                let need = on_table(Name::TagResource).on(resource);
                needs.extend(with_own_tags(need.about(Subject::Tags(tags.clone()))));
            }
        };
        tag(&table.settings.tags, Resource::NewTable);
        if let Some(stream) = &pending.stream {
            tag(&stream.tags, Resource::Below("stream/*".into()));
        }
        if pending.stream.is_some() || pending.protected || pending.replicas.is_some() {
            needs.push(on_table(Name::UpdateTable));
        }
        if pending.replicas.is_some() {
            let action = "dynamodb:CreateTableReplica";
            needs.push(Self::new(action, Some(table.name.clone()), Right::Admin));
        }
        if pending.expiry.is_some() {
            needs.push(on_table(Name::UpdateTimeToLive));
        }
        if pending.recovery_days.is_some() || crate::backup::is_declined(&table.settings) {
            needs.push(on_table(Name::UpdateContinuousBackups));
        }
        needs
    }
}
