//! What a side says about a table.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::Error;
use crate::keys::Schema;
use crate::side::{Retries, Side};

const INDEXES: [&str; 3] = [
    "LocalSecondaryIndexes",
    "GlobalSecondaryIndexes",
    "VectorIndexes",
];
/// The members of an index's description that create it.
const INDEX_MEMBERS: [&str; 7] = [
    "IndexName",
    "KeySchema",
    "Projection",
    "Dimensions",
    "DistanceFunction",
    "SearchSchema",
    "VectorAttribute",
];

#[derive(Clone)]
pub(crate) struct Description {
    pub(crate) name: String,
    pub(crate) schema: Schema,
    /// As in the answer to `DescribeTable`.
    pub(crate) table: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Answer {
    table: Value,
}

impl Description {
    /// Waits while the table is being created.
    pub(crate) async fn find(side: &Side, name: &str) -> Result<Option<Self>, Error> {
        let mut say_at = Some(side.now_millis() + 5000);
        let mut retries = Retries::default();
        loop {
            match Self::now(side, name).await? {
                Some(found) if found.table["TableStatus"] == "CREATING" => retries.pause().await,
                found => return Ok(found),
            }
            if say_at.take_if(|at| *at <= side.now_millis()).is_some() {
                let text = format!("{name}: waiting until {side} has created the table");
                side.context().watcher.say(&text);
            }
        }
    }

    /// A table that is being deleted counts as missing.
    pub(crate) async fn now(side: &Side, name: &str) -> Result<Option<Self>, Error> {
        let Answer { table } = match side
            .ask("DescribeTable", &json!({ "TableName": name }))
            .await
        {
            Err(error) if error.is("ResourceNotFoundException") => return Ok(None),
            answer => answer?,
        };
        if table["TableStatus"] == "DELETING" {
            return Ok(None);
        }
        let schema = Schema::of_table(&table).ok_or_else(|| {
            Error::Failed(format!(
                "{side} describes table `{name}` without its keys: check that server"
            ))
        })?;
        let name = name.to_owned();
        Ok(Some(Self {
            name,
            schema,
            table,
        }))
    }

    pub(crate) async fn get(side: &Side, name: &str) -> Result<Self, Error> {
        Self::find(side, name)
            .await?
            .ok_or_else(|| missing(side, name))
    }

    /// Tells tables of one name apart, and fits into a tag. The ARN can't: it is equal in all of
    /// our clusters, and depends on the caller's region.
    pub(crate) fn identity(&self) -> String {
        let id = self.table["TableId"].as_str().filter(|it| !it.is_empty());
        let text = id.map_or_else(
            || format!("created-{}", self.table["CreationDateTime"]),
            str::to_owned,
        );
        let is_plain = |it: &char| it.is_ascii_alphanumeric() || "-.".contains(*it);
        text.chars().filter(is_plain).take(64).collect()
    }

    /// Whether Mini-DynamoDB serves the table.
    pub(crate) fn is_ours(&self) -> bool {
        self.table["TableId"]
            .as_str()
            .is_some_and(|it| it.get(13..32) == Some("-8000-8000-00000000"))
    }

    /// The ARN and the view of the stream, if it is on.
    pub(crate) fn stream(&self) -> Option<(&str, &str)> {
        let stream = &self.table["StreamSpecification"];
        let found = self.table["LatestStreamArn"]
            .as_str()
            .zip(stream["StreamViewType"].as_str());
        found.filter(|_| stream["StreamEnabled"] != false)
    }

    /// Refuses a target that can't be a copy of this table.
    pub(crate) fn check_target(&self, target: &Self) -> Result<(), Error> {
        let name = &self.name;
        // Two servers without ids may have created their tables in the same second.
        let label = "LatestStreamLabel";
        if self.identity() == target.identity() && self.table[label] == target.table[label] {
            return Err(Error::Unfit(format!(
                "the source and the target are the same table `{name}`: check --from, and --to or --router"
            )));
        }
        if self.schema != target.schema {
            return Err(Error::Unfit(format!(
                "table `{name}` has the key {} in the source, but {} in the target: delete the target's table, or choose another target",
                self.schema, target.schema
            )));
        }
        Ok(())
    }

    fn indexes(&self, kind: &'static str) -> impl Iterator<Item = &Value> {
        elements(&self.table[kind]).filter(|it| it["IndexStatus"] != "DELETING")
    }

    /// For each index, what decides whether it accepts an item.
    pub(crate) fn index_rules(&self) -> BTreeMap<&str, Value> {
        let mut all = BTreeMap::new();
        for index in INDEXES.into_iter().flat_map(|kind| self.indexes(kind)) {
            let keys = elements(&index["KeySchema"]).chain(elements(&index["SearchSchema"]));
            let typed = keys.map(|key| {
                let mut attributes = elements(&self.table["AttributeDefinitions"]);
                let found = attributes.find(|it| it["AttributeName"] == key["AttributeName"]);
                json!([key, found])
            });
            let rules = json!([
                typed.collect::<Value>(),
                index["VectorAttribute"],
                index["Dimensions"]
            ]);
            all.extend(index["IndexName"].as_str().map(|name| (name, rules)));
        }
        all
    }

    /// The request that creates a table with the same keys and indexes. It is on demand, because
    /// the source's throughput would throttle the copy.
    pub(crate) fn creation(&self) -> Value {
        let keys = &self.table["KeySchema"];
        let mut request =
            json!({"TableName": self.name, "KeySchema": keys, "BillingMode": "PAY_PER_REQUEST"});
        let mut used: Vec<_> = elements(keys).collect();
        for kind in INDEXES {
            let mut indexes = Vec::new();
            for index in self.indexes(kind) {
                used.extend(elements(&index["KeySchema"]).chain(elements(&index["SearchSchema"])));
                let mut wanted = select(index, &INDEX_MEMBERS);
                wanted["Projection"] = select(
                    &index["Projection"],
                    &["ProjectionType", "NonKeyAttributes"],
                );
                indexes.push(wanted);
            }
            if !indexes.is_empty() {
                request[kind] = indexes.into();
            }
        }
        let is_used = |it: &&Value| {
            used.iter()
                .any(|key| key["AttributeName"] == it["AttributeName"])
        };
        let attributes = elements(&self.table["AttributeDefinitions"]).filter(is_used);
        request["AttributeDefinitions"] = attributes.cloned().collect();
        request
    }
}

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// These members, without nulls and empty lists, which AWS refuses.
fn select(object: &Value, names: &[&str]) -> Value {
    let members = names.iter().map(|&name| (name, object[name].clone()));
    members
        .filter(|(_, it)| !it.is_null() && *it != json!([]))
        .collect()
}

pub(crate) fn missing(side: &Side, name: &str) -> Error {
    Error::NoTable(format!(
        "{side} has no table `{name}`: check the name and the address"
    ))
}

/// The attribute by which the table's items expire.
pub(crate) async fn expiry(side: &Side, name: &str) -> Result<Option<String>, Error> {
    let answer: Value = match side
        .ask("DescribeTimeToLive", &json!({ "TableName": name }))
        .await
    {
        Err(error) if error.is("UnknownOperationException") => return Ok(None),
        answer => answer?,
    };
    let expiry = &answer["TimeToLiveDescription"];
    let is_on = matches!(
        expiry["TimeToLiveStatus"].as_str(),
        Some("ENABLED" | "ENABLING")
    );
    Ok(expiry["AttributeName"]
        .as_str()
        .filter(|_| is_on)
        .map(str::to_owned))
}

/// The request of `UpdateTimeToLive`.
pub(crate) fn expiry_update(name: &str, attribute: &str, is_on: bool) -> Value {
    let wanted = json!({"AttributeName": attribute, "Enabled": is_on});
    json!({"TableName": name, "TimeToLiveSpecification": wanted})
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(name: &str) -> Value {
        json!([{"AttributeName": name, "KeyType": "HASH"}])
    }

    fn typed(names: &[&str]) -> Value {
        names
            .iter()
            .map(|it| json!({"AttributeName": it, "AttributeType": "S"}))
            .collect()
    }

    fn described(partition: &str, mut table: Value) -> Description {
        table["KeySchema"] = key(partition);
        table["AttributeDefinitions"] = typed(&["id", "city", "old", "shop"]);
        let schema = Schema::of_table(&table).unwrap();
        Description {
            name: "orders".into(),
            schema,
            table,
        }
    }

    #[test]
    fn a_creation_has_only_what_aws_accepts() {
        let all = json!({"ProjectionType": "ALL"});
        let wanted = json!({
            "TableName": "orders", "BillingMode": "PAY_PER_REQUEST", "KeySchema": key("id"),
            "AttributeDefinitions": typed(&["id", "city", "shop"]),
            "GlobalSecondaryIndexes": [{"IndexName": "a", "KeySchema": key("city"), "Projection": all}],
            "VectorIndexes": [{
                "IndexName": "b", "Dimensions": 3, "DistanceFunction": "COSINE", "Projection": all,
                "VectorAttribute": {"AttributeName": "v"},
                "SearchSchema": [{"AttributeName": "shop", "SearchSchemaElementType": "HASH"}],
            }],
        });
        let mut table = wanted.clone();
        table["LocalSecondaryIndexes"] = json!([]);
        table["StreamSpecification"] = json!({"StreamEnabled": true});
        let global = table["GlobalSecondaryIndexes"].as_array_mut().unwrap();
        global[0]["ProvisionedThroughput"] = json!({"ReadCapacityUnits": 0});
        global[0]["Projection"]["NonKeyAttributes"] = json!([]);
        global.push(json!({"IndexName": "c", "KeySchema": key("old"), "IndexStatus": "DELETING"}));
        assert_eq!(described("id", table).creation(), wanted);
    }

    #[test]
    fn a_target_is_another_table_with_the_same_key() {
        let with_id = |id, arn| json!({"TableId": id, "TableArn": arn});
        let without = |at, label| json!({"CreationDateTime": at, "LatestStreamLabel": label});
        for (source, target, partition, fits) in [
            (with_id("1", "a"), with_id("2", "a"), "id", true),
            (with_id("1", "a"), with_id("2", "a"), "city", false),
            (with_id("1", "a"), with_id("1", "b"), "id", false),
            (without(1, Some("x")), without(1, Some("x")), "id", false),
            (without(1, Some("x")), without(1, None), "id", true),
            (without(1, None), without(2, None), "id", true),
        ] {
            let checked =
                described("id", source).check_target(&described(partition, target.clone()));
            assert_eq!(checked.is_ok(), fits, "{target}");
        }
    }
}
