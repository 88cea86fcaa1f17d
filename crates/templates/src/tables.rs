//! Translates the three types of tables to the properties of an `AWS::DynamoDB::Table`.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use crate::node::{Kind, Members, Node};
use crate::resources::{GLOBAL_TABLE, Resource, SIMPLE_TABLE};
use crate::stack::{Stack, put};
use crate::{Result, Table, quoted};

const GLOBAL: &str = "GlobalSecondaryIndexes";
const THROUGHPUT: &str = "ProvisionedThroughput";
const ENCRYPTION: &str = "SSESpecification";
/// The type with which CDK adds a region of `replicationRegions`.
const CDK_REPLICA: &str = "Custom::DynamoDBReplica";

/// The settings of a table or an index that must be resolved completely.
const NEEDED: [&str; 18] = [
    "AttributeDefinitions",
    "BillingMode",
    "DeletionProtectionEnabled",
    "Dimensions",
    "DistanceFunction",
    "IndexName",
    "KeySchema",
    "OnDemandThroughput",
    "PointInTimeRecoverySpecification",
    "Projection",
    THROUGHPUT,
    "SearchSchema",
    "StreamViewType",
    "TableClass",
    "Tags",
    "TimeToLiveSpecification",
    "VectorAttribute",
    "WarmThroughput",
];

impl Stack<'_> {
    pub(crate) fn tables(&self) -> Result<Vec<Table>> {
        let (mut tables, mut taken) = (Vec::new(), BTreeSet::new());
        for resource in self.resources.values().filter(|it| it.is_table()) {
            let part = format!("table {}", quoted(&resource.key));
            let Some(table) = self.or_fail(&part, self.table(resource))? else {
                continue;
            };
            if !taken.insert(table.name.clone()) {
                let name = quoted(&table.name);
                let text = format!("{part}: another table has the name {name} too");
                return Err(table.at.error(text));
            }
            self.warn_if_renamed(resource);
            tables.push(table);
        }
        Ok(tables)
    }

    fn table(&self, resource: &Resource) -> Result<Option<Table>> {
        if !self.exists(&resource.node)? {
            return Ok(None);
        }
        let (name, properties) = (self.name(resource)?, resource.properties());
        let mode = self.member(&properties, "BillingMode")?;
        let is_on_demand = match mode.as_str() {
            Some("PAY_PER_REQUEST") => true,
            Some("PROVISIONED") | None => false,
            Some(_) => {
                return Err(mode.error("`BillingMode` must be PROVISIONED or PAY_PER_REQUEST"));
            }
        };
        let mut table = match resource.kind.as_str() {
            SIMPLE_TABLE => self.simple_table(&properties)?,
            GLOBAL_TABLE => self.settings(&self.in_one_region(&properties)?, is_on_demand)?,
            _ => self.settings(&properties, is_on_demand)?,
        };
        table["TableName"] = name.as_str().into();
        if let Some(replicas) = self.replicas_of_cdk(&name) {
            table["Replicas"] = replicas;
        }
        Ok(Some(Table {
            at: resource.node.at.clone(),
            name,
            properties: table,
        }))
    }

    /// The settings of a table, an index or a stream, as an object.
    fn settings(&self, node: &Node, is_on_demand: bool) -> Result<Value> {
        let inner = |it: &Node| self.nested(it, || self.settings(it, is_on_demand));
        let mut settings = Map::new();
        for (name, member) in &self.copy_members(node)? {
            let value = match name.as_str() {
                THROUGHPUT if is_on_demand => continue,
                GLOBAL | "LocalSecondaryIndexes" | "VectorIndexes" => self
                    .list(member)?
                    .iter()
                    .map(inner)
                    .collect::<Result<_>>()?,
                "StreamSpecification" if self.resolve(member)?.is_null() => continue,
                "StreamSpecification" => inner(member)?,
                _ if NEEDED.contains(&name.as_str()) => self.setting(name, member)?,
                _ if name.starts_with("Fn::") => {
                    return Err(
                        member.error(format!("{} is not supported among settings", quoted(name)))
                    );
                }
                // A key that only AWS knows must not hide the regions and switches beside it.
                ENCRYPTION | "Replicas" => self.known_parts(name, member, 2),
                // The import only warns that such a setting is on, so it needs no exact value.
                _ => self.setting(name, member).unwrap_or(Value::Bool(true)),
            };
            let lacks = match name.as_str() {
                "StreamSpecification" if value["StreamEnabled"] != false => Some("StreamViewType"),
                "TimeToLiveSpecification" if value["Enabled"] == true => Some("AttributeName"),
                "TimeToLiveSpecification" if !value.is_null() => Some("Enabled"),
                _ => None,
            };
            if let Some(lacks) = lacks.filter(|it| value[it].is_null()) {
                return Err(member.error(format!("`{name}` needs `{lacks}`")));
            }
            put(&mut settings, name, value);
        }
        Ok(settings.into())
    }

    /// A setting with `true` for each part that can't be resolved, down to this depth.
    fn known_parts(&self, name: &str, node: &Node, depth: usize) -> Value {
        if let Ok(whole) = self.setting(name, node) {
            return whole;
        }
        let resolved = self.resolve(node).ok().filter(|_| depth > 0);
        let part = |name: &str, it: &Node| self.known_parts(name, it, depth - 1);
        match resolved.as_ref().map(|it| &*it.kind) {
            Some(Kind::List(elements)) => {
                let parts = elements.iter().map(|it| part("", it));
                parts.filter(|it| !it.is_null()).collect()
            }
            Some(Kind::Map(members)) => {
                let parts = members.iter();
                parts
                    .map(|(name, it)| (name.as_str(), part(name, it)))
                    .collect()
            }
            _ => Value::Bool(true),
        }
    }

    /// The regions that CDK's custom resources add to a table, and the stack's own.
    fn replicas_of_cdk(&self, table: &str) -> Option<Value> {
        let replicas = self.resources.values().filter(|it| it.kind == CDK_REPLICA);
        let regions = replicas.filter_map(|replica| {
            let text = |name| self.text(&replica.properties().get(name)).ok();
            let is_ours = text("TableName")? == table && self.exists(&replica.node) == Ok(true);
            text("Region").filter(|_| is_ours)
        });
        let mut regions: BTreeSet<_> = regions.collect();
        if regions.is_empty() {
            return None;
        }
        regions.extend(self.region().ok());
        Some(regions.iter().map(|it| json!({ "Region": it })).collect())
    }

    fn copy_members(&self, node: &Node) -> Result<Members> {
        self.copy(&self.resolve(node)?)
    }

    fn simple_table(&self, properties: &Node) -> Result<Value> {
        let mut members = self.copy_members(&self.root.get("Globals").get("SimpleTable"))?;
        members.extend(self.copy_members(properties)?);
        let (key, tags) = (members.remove("PrimaryKey"), members.remove("Tags"));
        let mut table = self.settings(&properties.with(Kind::Map(members)), false)?;
        let at = key.unwrap_or_else(|| properties.with(Kind::Null));
        let key = match self.setting("PrimaryKey", &at)? {
            Value::Null => json!({ "Name": "id", "Type": "String" }),
            key => key,
        };
        let kind = match key["Type"].as_str() {
            Some("String") => "S",
            Some("Number") => "N",
            Some("Binary") => "B",
            _ => {
                return Err(at.error("the `Type` of `PrimaryKey` must be String, Number or Binary"));
            }
        };
        table["KeySchema"] = json!([{ "AttributeName": key["Name"], "KeyType": "HASH" }]);
        table["AttributeDefinitions"] =
            json!([{ "AttributeName": key["Name"], "AttributeType": kind }]);
        if let Some(tags) = tags {
            let tags = self.copy_members(&tags)?.into_iter().map(|(name, value)| {
                let value = self
                    .resolve(&value)?
                    .present()
                    .map(|it| self.final_text(&it));
                Ok(json!({ "Key": name, "Value": value.transpose()?.unwrap_or_default() }))
            });
            table["Tags"] = tags.collect::<Result<_>>()?;
        }
        Ok(table)
    }

    /// A global table's properties in the stack's region, or else in its first one.
    fn in_one_region(&self, properties: &Node) -> Result<Node> {
        let properties = self.resolve(properties)?;
        let (replicas, region) = (self.list(&properties.get("Replicas"))?, self.region()?);
        let has = |node: &Node, name: &str, value: &str| {
            self.text(&node.get(name)).is_ok_and(|it| it == value)
        };
        let none = properties.with(Kind::Null);
        let replica = replicas.iter().find(|it| has(it, "Region", &region));
        let replica = replica.or(replicas.first()).unwrap_or(&none);
        let mut table = self.merge(&properties, replica)?;
        table.remove("Region");
        // The table has the switch, and the replica has the key.
        let parts = [&properties, replica].map(|it| self.copy_members(&it.get(ENCRYPTION)));
        if let [Ok(mut encryption), Ok(regional)] = parts
            && !regional.is_empty()
        {
            encryption.extend(regional);
            table.insert(ENCRYPTION.to_owned(), replica.with(Kind::Map(encryption)));
        }
        if replicas.len() < 2 {
            table.remove("Replicas");
        }
        let (mut indexes, regional) = (Vec::new(), self.list(&replica.get(GLOBAL))?);
        for index in self.list(&properties.get(GLOBAL))? {
            let name = self.text(&index.get("IndexName"))?;
            let regional = regional.iter().find(|it| has(it, "IndexName", &name));
            indexes.push(index.with(Kind::Map(self.merge(&index, regional.unwrap_or(&none))?)));
        }
        table.insert(GLOBAL.to_owned(), properties.with(Kind::List(indexes)));
        Ok(properties.with(Kind::Map(table)))
    }

    /// Joins the settings that a table or an index has in all regions with those in one.
    fn merge(&self, shared: &Node, regional: &Node) -> Result<Members> {
        let mut members = self.copy_members(shared)?;
        members.extend(self.copy_members(regional)?);
        let (mut provisioned, mut on_demand) = (Members::new(), Members::new());
        for side in ["Read", "Write"] {
            if let Some(limit) = members.remove(&format!("{side}OnDemandThroughputSettings")) {
                on_demand.extend(self.copy_members(&limit)?);
            }
            if let Some(capacity) = members.remove(&format!("{side}{THROUGHPUT}Settings")) {
                let name = format!("{side}CapacityUnits");
                let scaling =
                    self.member(&capacity, &format!("{side}CapacityAutoScalingSettings"))?;
                let units = self.member(&capacity, &name)?.present();
                provisioned.insert(name, units.unwrap_or_else(|| scaling.get("MinCapacity")));
            }
        }
        for (name, units) in [(THROUGHPUT, provisioned), ("OnDemandThroughput", on_demand)] {
            if !units.is_empty() {
                members.insert(name.to_owned(), shared.with(Kind::Map(units)));
            }
        }
        Ok(members)
    }
}
