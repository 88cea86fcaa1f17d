//! The roles that SAM generates for functions, and what its connectors add to roles.

use super::Id;
use super::managed::READ_STREAM;
use super::statements::Statements;
use crate::Result;
use crate::node::Node;
use crate::references::arn;
use crate::resources::{Resource, SAM_FUNCTION};
use crate::stack::Stack;

const CONNECTOR: &str = "AWS::Serverless::Connector";
const TABLE: &[&str] = &[""];
const WITH_INDEXES: &[&str] = &["", "/index/*"];
const BACKUPS: &[&str] = &["/backup/*"];
const STREAMS: &[&str] = &["/stream/*"];

/// The statements of SAM's policy templates: the actions, and what follows the table's ARN.
fn template(name: &str) -> &'static [(&'static str, &'static [&'static str])] {
    match name {
        "DynamoDBCrudPolicy" => &[(
            "GetItem DeleteItem PutItem Scan Query UpdateItem BatchWriteItem BatchGetItem \
             DescribeTable ConditionCheckItem",
            WITH_INDEXES,
        )],
        "DynamoDBReadPolicy" => &[(
            "GetItem Scan Query BatchGetItem DescribeTable",
            WITH_INDEXES,
        )],
        "DynamoDBWritePolicy" => &[("PutItem UpdateItem BatchWriteItem", WITH_INDEXES)],
        "DynamoDBReconfigurePolicy" => &[("UpdateTable", TABLE)],
        "DynamoDBStreamReadPolicy" => &[(READ_STREAM, STREAMS)],
        "DynamoDBBackupFullAccessPolicy" => &[
            ("CreateBackup DescribeContinuousBackups", TABLE),
            ("DeleteBackup DescribeBackup ListBackups", BACKUPS),
        ],
        "DynamoDBRestoreFromBackupPolicy" => &[
            ("RestoreTableFromBackup", BACKUPS),
            (
                "PutItem UpdateItem DeleteItem GetItem Query Scan BatchWriteItem",
                TABLE,
            ),
        ],
        _ => &[],
    }
}

fn allowing(at: &Node, actions: &str, table_arn: &str, endings: &[&str]) -> Statements {
    let arns: Vec<_> = endings.iter().map(|it| [table_arn, it].concat()).collect();
    Statements::allowing(&at.at, actions, &arns)
}

impl Stack<'_> {
    /// The function for which SAM generates a role with this logical id.
    pub(super) fn sam_function_of(&self, role: &str) -> Option<&Resource> {
        let function = self.resources.get(role.strip_suffix("Role")?)?;
        (function.kind == SAM_FUNCTION && !self.resources.contains_key(role)).then_some(function)
    }

    pub(super) fn sam_statements(&self, function: &Resource) -> Result<Statements> {
        let properties = self.resolve(&function.properties())?;
        let mut found = Statements::default();
        for written in self.elements(&properties.get("Policies")) {
            let policy = self.resolve(&written)?;
            if policy.as_str().is_some() {
                found.extend(self.managed(&written)?);
            } else if !policy.get("Statement").is_null() {
                found.extend(self.document(&policy)?);
            } else {
                for (name, values) in policy.members()? {
                    for (actions, endings) in template(name) {
                        let table = self.resolve(values)?.get("TableName");
                        let table = format!("table/{}", self.guarded_text(&table)?.0);
                        found.extend(allowing(
                            &policy,
                            actions,
                            &arn("dynamodb", &table),
                            endings,
                        ));
                    }
                }
            }
        }
        // For such an event, SAM adds `AWSLambdaDynamoDBExecutionRole`.
        for (_, event) in self.member(&properties, "Events")?.members()? {
            if self.member(event, "Type")?.as_str() == Some("DynamoDB") {
                found.extend(allowing(event, READ_STREAM, "*", TABLE));
            }
        }
        Ok(found)
    }

    /// What a connector, or the `Connectors` of a resource, add to the roles of functions.
    pub(super) fn connectors(&self, resource: &Resource) -> Vec<(Id, Result<Statements>)> {
        let embedded = resource.node.get("Connectors");
        let embedded = embedded.members().into_iter().flatten();
        let mut all: Vec<_> = embedded.map(|it| it.1.get("Properties")).collect();
        all.extend((resource.kind == CONNECTOR).then(|| resource.properties()));
        let mut found = Vec::new();
        for connector in all {
            let source = connector.get("Source");
            let own = (resource.kind != CONNECTOR).then_some(resource);
            let from = (&source, own.or_else(|| self.end(&source)));
            for destination in self.elements(&connector.get("Destination")) {
                let to = (&destination, self.end(&destination));
                for (function, table, is_stream) in [(from, to, false), (to, from, true)] {
                    if let Some(role) = self.role_at(function)
                        && let Some(arn) = self.table_at(table)
                    {
                        let added = arn.and_then(|it| self.connected(&connector, &it, is_stream));
                        found.push((role, self.if_it_exists(resource, added)));
                    }
                }
            }
        }
        found
    }

    /// The resource that an end of a connector names.
    fn end(&self, end: &Node) -> Option<&Resource> {
        self.resources.get(end.get("Id").as_str()?)
    }

    fn role_at(&self, (end, resource): (&Node, Option<&Resource>)) -> Option<Id> {
        match resource {
            Some(function) if function.is_lambda() => self.role_of(function).ok(),
            _ => self.role_named(&end.get("RoleName")).ok(),
        }
    }

    fn table_at(&self, (end, resource): (&Node, Option<&Resource>)) -> Option<Result<String>> {
        if let Some(table) = resource.filter(|it| it.is_table()) {
            let name = self.name(table);
            return Some(name.map(|it| arn("dynamodb", &format!("table/{it}"))));
        }
        let is_table = end.get("Type").as_str() == Some(crate::resources::TABLE);
        is_table.then(|| self.guarded_text(&end.get("Arn")).map(|it| it.0))
    }

    fn connected(&self, connector: &Node, table_arn: &str, is_stream: bool) -> Result<Statements> {
        let mut found = Statements::default();
        for permission in self.list(&connector.get("Permissions"))? {
            let (actions, endings) = match (permission.as_str(), is_stream) {
                (Some("Read"), true) => (READ_STREAM, STREAMS),
                (Some("Read"), false) => (
                    "GetItem Query Scan BatchGetItem ConditionCheckItem PartiQLSelect",
                    WITH_INDEXES,
                ),
                (Some("Write"), false) => (
                    "PutItem UpdateItem DeleteItem BatchWriteItem PartiQLDelete PartiQLInsert \
                     PartiQLUpdate",
                    WITH_INDEXES,
                ),
                _ => continue,
            };
            found.extend(allowing(&permission, actions, table_arn, endings));
        }
        Ok(found)
    }
}
