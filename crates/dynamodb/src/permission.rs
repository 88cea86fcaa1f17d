//! What a request needs of its caller's policies, and whether the caller has it.
//!
//! 1. [`Request::needs`](crate::request::Request::needs) turns a request into [`Need`]s. Each is an action of IAM on one resource.
//! 2. [`Judge::precheck`] refuses a need that nothing can allow, before its table is looked up.
//! 3. [`Judge::decide`] derives the condition keys with the table's record, and gives the verdict.
//!
//! Every table that an operation opens is in one of its needs, with the right that it is opened with.

use std::borrow::Cow;

use model::{Key, TableName, Write};
use policy::Scope;

use crate::access::Right;
use crate::cost::Wanted;
use crate::error::CancellationReason;
use crate::partiql::Statement;
use crate::stream::StreamName;
use crate::tags::Tags;
use crate::{Error, OperationName};

mod facts;
mod judge;
mod on_items;
mod operations;
mod sample;
#[cfg(test)]
mod tests;

use facts::Facts;
pub use judge::{Allowed, Circumstances, Denial, Judge};
pub use sample::sample;

/// One action on one resource.
#[derive(Debug, Clone)]
pub struct Need {
    /// The table that the resource is or belongs to.
    pub table: Option<TableName>,
    /// What a key's `rights` must be to allow it.
    pub right: Right,
    /// No Allow counts, but a Deny does.
    pub rights_only: bool,
    /// The operation lists tables or what belongs to them.
    pub is_list: bool,
    /// With its service, such as `dynamodb:GetItem`.
    action: Cow<'static, str>,
    resource: Resource,
    subject: Subject,
}

/// What an action is on. Most kinds belong to [`Need::table`].
#[derive(Debug, Clone)]
enum Resource {
    /// `*`, for an action without a resource.
    Any,
    Table,
    /// A table that the request creates. The tags of one with the same name don't count.
    NewTable,
    Index(String),
    Stream(StreamName),
    /// What follows the table's ARN and a `/`, such as `backup/ID`. It has no tags.
    Below(String),
    /// `*`, or else all streams of the table. DynamoDB's guide and IAM's reference differ here.
    Streams,
    Trigger(Box<Trigger>),
}

/// A trigger, as policies see it.
#[derive(Debug, Clone, Default)]
pub struct Trigger {
    /// `None` in a call without a resource: a creation or a list.
    pub uuid: Option<String>,
    /// The tags that it has before the call.
    pub tags: Tags,
    /// Its function's name, which alone selects the address.
    pub function: String,
    /// The tags that the call sets.
    pub added: Tags,
    /// The tags that the call removes.
    pub removed: Vec<String>,
}

/// What an action touches. The condition keys follow from it.
#[derive(Debug, Clone)]
enum Subject {
    /// No condition key describes it.
    Nothing,
    Items(Facts),
    /// It shows or copies all items of the table.
    Source,
    /// It shows any items of an index, with all their attributes.
    Search,
    /// It writes all items of a new table.
    Target,
    Tags(Tags),
    RemovedTags(Vec<String>),
}

impl Need {
    /// An action on a table that no condition key describes.
    fn new(action: impl Into<Cow<'static, str>>, table: Option<TableName>, right: Right) -> Self {
        Self {
            table,
            right,
            rights_only: right == Right::Operator,
            is_list: false,
            action: action.into(),
            resource: Resource::Table,
            subject: Subject::Nothing,
        }
    }

    /// The action that has the operation's name.
    fn own(operation: OperationName, table: Option<TableName>) -> Self {
        let action = format!("dynamodb:{}", operation.name());
        Self::new(action, table, operation.right())
    }

    fn on(self, resource: Resource) -> Self {
        Self { resource, ..self }
    }

    fn about(self, subject: Subject) -> Self {
        Self { subject, ..self }
    }

    fn list(operation: OperationName, table: Option<TableName>) -> Self {
        Self {
            is_list: true,
            ..Self::own(operation, table)
        }
    }

    /// One statement of a `BatchExecuteStatement`.
    pub fn of_batch_statement(statement: &Statement, wanted: Wanted) -> Self {
        on_items::statement(statement, OperationName::BatchExecuteStatement)
            .within(Some(OperationName::BatchExecuteStatement), wanted.capacity)
    }

    /// A read of a plain value.
    pub fn of_plain_get(table: TableName, key: &Key, in_transaction: bool) -> Self {
        on_items::plain_get(table, key, in_transaction)
    }

    /// A write of a plain value.
    pub fn of_plain_write(table: TableName, write: &Write, in_transaction: bool) -> Self {
        on_items::plain_write(table, write, in_transaction)
    }

    /// A scan of plain values.
    pub fn of_plain_scan(table: TableName, keys_only: bool) -> Self {
        on_items::plain_scan(table, keys_only)
    }

    /// An operation on a table whose request has no condition keys, such as `DescribeTable`.
    pub fn of_table(operation: OperationName, table: TableName) -> Self {
        let need = Self::own(operation, Some(table));
        match operation {
            OperationName::CreateTable | OperationName::ImportTable => need.on(Resource::NewTable),
            _ => need,
        }
    }

    /// `ListTables`
    pub fn of_list_tables() -> Self {
        Self::list(OperationName::ListTables, None)
    }

    /// Something that can show any item or key of a table, such as `top`.
    pub fn of_all_items(table: TableName) -> Self {
        Self::own(OperationName::Scan, Some(table)).about(Subject::Source)
    }

    /// Lambda's `ListEventSourceMappings`
    pub fn of_list_triggers() -> Self {
        Self::new("lambda:ListEventSourceMappings", None, Right::Admin).on(Resource::Any)
    }

    /// A call of Lambda about a trigger, such as `CreateEventSourceMapping`. Whoever creates or
    /// changes a trigger must also be allowed to read its stream.
    pub fn of_trigger(
        call: &'static str,
        trigger: Trigger,
        table: &TableName,
        stream_arn: &str,
    ) -> Vec<Self> {
        let subject = if trigger.removed.is_empty() {
            Subject::Tags(trigger.added.clone())
        } else {
            Subject::RemovedTags(trigger.removed.clone())
        };
        let own = Self::new(format!("lambda:{call}"), Some(table.clone()), Right::Admin);
        let mut needs = vec![own.on(Resource::Trigger(Box::new(trigger))).about(subject)];
        if matches!(
            call,
            "CreateEventSourceMapping" | "UpdateEventSourceMapping"
        ) {
            let stream = StreamName::parse(stream_arn).filter(|it| it.table == *table);
            let stream =
                stream.map_or_else(|| Resource::Below("stream/*".into()), Resource::Stream);
            let reads = [
                OperationName::DescribeStream,
                OperationName::GetRecords,
                OperationName::GetShardIterator,
            ];
            needs.extend(reads.map(|read| {
                let need = Self::own(read, Some(table.clone()));
                need.on(stream.clone()).about(Subject::Source)
            }));
        }
        needs
    }

    /// Whether it shows or copies all items of its table.
    pub fn is_source(&self) -> bool {
        matches!(self.subject, Subject::Source)
    }

    /// Whether an Allow with a condition on items does not count for it.
    fn has_all_items(&self) -> bool {
        matches!(
            self.subject,
            Subject::Source | Subject::Target | Subject::Search
        )
    }

    /// A search of an index.
    fn searching(self) -> Self {
        if mutant!(SearchIgnoresLimits) {
            return self;
        }
        self.about(Subject::Search)
    }

    /// The action, such as `dynamodb:GetItem`.
    pub fn action(&self) -> &str {
        &self.action
    }

    /// The resource's ARN, or `*`.
    pub fn arn(&self, scope: &Scope) -> String {
        match &self.resource {
            Resource::Any | Resource::Streams => "*".to_owned(),
            Resource::Table | Resource::NewTable => self.table_arn(scope, "", ""),
            Resource::Index(name) => self.table_arn(scope, "/index/", name),
            Resource::Stream(name) => self.table_arn(scope, "/stream/", &name.label),
            Resource::Below(rest) => self.table_arn(scope, "/", rest),
            Resource::Trigger(trigger) => match &trigger.uuid {
                Some(uuid) => lambda_arn(scope, "event-source-mapping", uuid),
                None => "*".to_owned(),
            },
        }
    }

    fn table_arn(&self, scope: &Scope, separator: &str, rest: &str) -> String {
        let name = self.table.as_ref().map_or("*", TableName::as_str);
        let (region, account) = (scope.region(), scope.account());
        // Nothing that exists has a longer name, so this only limits the work and the message.
        let rest = crate::error::shortened(rest, 512);
        let start = "arn:aws:dynamodb:";
        [
            start, region, ":", account, ":table/", name, separator, &rest,
        ]
        .concat()
    }
}

fn lambda_arn(scope: &Scope, kind: &str, name: &str) -> String {
    let (region, account) = (scope.region(), scope.account());
    format!("arn:aws:lambda:{region}:{account}:{kind}:{name}")
}

/// The error of an `ExecuteTransaction` with refused statements. `denials` has an entry for each
/// statement.
pub fn canceled(denials: &[Option<Denial>]) -> Error {
    let reasons = denials.iter().map(|denial| match denial {
        Some(denial) => CancellationReason::new("AccessDenied", denial.message.clone()),
        None => CancellationReason::NONE,
    });
    Error::transaction_canceled(reasons.collect())
}
