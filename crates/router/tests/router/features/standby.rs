//! A table that its `sync` has marked refuses all other writers.

use api::{Reason, v1};

use super::*;
use crate::support::flaky::Flaky;
use crate::support::reason;

const OWNER: &str = "minidynamo:sync";
const MARK: &str = "minidynamo:sync-standby";
const PROMOTED: &str = "minidynamo:sync-promoted";
const KEY: &str = "p=a s=a";
const STORED: &str = "p=a s=a v=synced";
const ADVICE: &str = "--promote";

fn tags(pairs: &[(&str, &str)]) -> Value {
    let pairs = pairs.iter();
    let pairs = pairs.map(|(key, value)| json!({"Key": key, "Value": value}));
    json!({"Tags": pairs.collect::<Value>()})
}

fn batch(id: Option<&str>, tables: &[&str], text: &str) -> Value {
    let puts = json!([{"PutRequest": {"Item": item(text)}}]);
    let items: Value = tables.iter().map(|it| (*it, puts.clone())).collect();
    json!({"RequestItems": items, "SyncId": id})
}

impl Things {
    async fn standby() -> Self {
        let things = Self::start("", tags(&[(OWNER, "one"), (MARK, "one")])).await;
        let synced = batch(Some("one"), &[TABLE], STORED);
        things.call("BatchWriteItem", synced).await;
        things
    }

    async fn change_tags(&self, table: &str, operation: &str, mut request: Value) {
        let described = self
            .call("DescribeTable", json!({"TableName": table}))
            .await;
        request["ResourceArn"] = described["Table"]["TableArn"].clone();
        self.call(operation, request).await;
    }

    async fn stored_in(&self, table: &str) -> Vec<String> {
        let scan = json!({"TableName": table, "ConsistentRead": true});
        self.read("Scan", scan).await.unwrap()
    }

    async fn is_named_by_status(&self, cause: &str) -> bool {
        let notices = self.router.status().await.unwrap().notices;
        let names_it = |it: &String| it.contains(cause) && it.contains(TABLE);
        notices.iter().any(names_it)
    }
}

#[tokio::test]
async fn every_write_is_refused_as_a_whole_and_all_else_goes_on() {
    let things = Things::standby().await;
    things.create("other", "", &json!({})).await;
    let id = things.describe().await["TableId"].take();
    let replace = json!({"TableId": id, "Key": item(KEY), "ExpectedItem": item(STORED), "Item": item("p=a s=a v=new")});
    let put = |table| json!({"Put": {"TableName": table, "Item": item(KEY)}});
    let statement = json!({"Statement": "DELETE FROM things WHERE p = 'a' AND s = 'a'"});
    for (operation, request) in [
        ("PutItem", json!({"Item": item(KEY)})),
        (
            "UpdateItem",
            json!({"Key": item(KEY), "UpdateExpression": "REMOVE v"}),
        ),
        ("UpdateItem", json!({"Key": item("p=new s=a")})),
        ("DeleteItem", json!({"Key": item(KEY)})),
        ("BatchWriteItem", batch(None, &[TABLE], KEY)),
        ("BatchWriteItem", batch(None, &["other", TABLE], KEY)),
        (
            "TransactWriteItems",
            json!({"TransactItems": [put("other"), put(TABLE)]}),
        ),
        ("ExecuteStatement", statement.clone()),
        (
            "ExecuteTransaction",
            json!({"TransactStatements": [statement]}),
        ),
        (
            "BatchReplaceItem",
            json!({"Entries": [{"InsertItem": {"Item": item("p=new s=a")}}, {"ReplaceItem": replace}]}),
        ),
        ("ReplaceItem", replace.clone()),
        ("PatchItem", merged(replace, &json!({"Paths": ["v"]}))),
    ] {
        let answer = things.attempt(operation, request).await;
        let is_refused = answer.as_ref().is_err_and(|it| it.contains(ADVICE));
        assert!(is_refused, "{operation} is not refused: {answer:?}");
    }
    let request = DynamodbRequest {
        operation: "ExecuteStatement".to_owned(),
        body: statement.to_string().into(),
    };
    let refusal = things.router.key_value().dynamodb(request).await;
    assert_eq!(error(&refusal.unwrap_err()).metadata["standby"], TABLE);
    let statements = json!({"Statements": [statement]});
    let answer = things.call("BatchExecuteStatement", statements).await;
    assert_eq!(answer["Responses"][0]["Error"]["Code"], "AccessDenied");
    assert_eq!(things.stored_in(TABLE).await, [STORED]);
    assert!(things.stored_in("other").await.is_empty(), "half applied");

    let check =
        json!({"TableName": TABLE, "Key": item(KEY), "ConditionExpression": "attribute_exists(v)"});
    let checked = json!({"TransactItems": [{"ConditionCheck": check}, put("other")]});
    things.call("TransactWriteItems", checked).await;
    let own_tag = tags(&[("team", "a")]);
    things.change_tags(TABLE, "TagResource", own_tag).await;
    let expiry = json!({"TimeToLiveSpecification": {"Enabled": true, "AttributeName": "ends"}});
    things.call("UpdateTimeToLive", expiry).await;
    let create = json!({"Create": index("by-v", "v", "", "ALL")});
    things.change_index("v", create).await;
    things.until_active(TABLE).await;
    things.until_index("by-v", &[STORED]).await;
    things.call("DeleteTable", json!({})).await;
}

#[tokio::test]
async fn grpc_refuses_plain_values_even_before_it_has_heard_of_the_table() {
    let things = Things::start("", json!({})).await;
    let muted = Flaky::new(&things.cluster.store);
    let lagging = Client::start(things.cluster.options_through(&muted)).await;
    muted.mute();
    things.router.create("plain", 1).await.unwrap();
    let marked = tags(&[(OWNER, "one"), (MARK, "one")]);
    things.change_tags("plain", "TagResource", marked).await;

    let put = lagging.put("plain", "key", "value").await;
    assert!(put.is_err(), "the put is not refused");
    assert_eq!(reason(put), Reason::PermissionDenied);
    let deleted = lagging.delete("plain", "key").await;
    assert_eq!(reason(deleted), Reason::PermissionDenied);
    let items = vec![v1::TransactPutItem {
        table: "plain".to_owned(),
        key: "key".into(),
        ..Default::default()
    }];
    let transaction = v1::TransactPutRequest {
        items,
        ..Default::default()
    };
    let committed = lagging.key_value().transact_put(transaction).await;
    assert_eq!(reason(committed), Reason::PermissionDenied);
    let put = |key: &'static str| v1::PutRequest {
        table: "plain".to_owned(),
        key: key.into(),
        ..Default::default()
    };
    let items = vec![put("key"), put("other")];
    let answer = lagging
        .key_value()
        .batch_put(v1::BatchPutRequest { items })
        .await;
    let results = format!("{:?}", answer.unwrap().into_inner().results);
    assert_eq!(results.matches(ADVICE).count(), 2, "{results}");
    assert!(things.stored_in("plain").await.is_empty());
}

#[tokio::test]
async fn a_router_with_an_old_copy_takes_writes_as_soon_as_a_promotion_has_ended() {
    let mut things = Things::standby().await;
    let muted = Flaky::new(&things.cluster.store);
    let cut = Flaky::new(&things.cluster.store);
    let lagging = Client::start(things.cluster.options_through(&muted)).await;
    let alone = Client::start(things.cluster.options_through(&cut)).await;
    muted.mute();
    cut.cut();
    let put = json!({"Item": item(KEY)});

    // Between the steps of a promotion, nobody may write.
    let promoted = tags(&[(PROMOTED, "one")]);
    things.change_tags(TABLE, "TagResource", promoted).await;
    things.refuses("PutItem", put.clone(), ADVICE).await;
    let late = batch(Some("one"), &[TABLE], KEY);
    things.refuses("BatchWriteItem", late, "SyncId").await;
    // A promotion by 0.7.0 leaves the mark.
    let owner = json!({"TagKeys": [OWNER]});
    things.change_tags(TABLE, "UntagResource", owner).await;

    let _first = std::mem::replace(&mut things.router, lagging);
    let answer = things.attempt("PutItem", put.clone()).await;
    assert!(answer.is_ok(), "the primary refuses: {answer:?}");
    things.router = alone;
    things.refuses("PutItem", put, "ZooKeeper").await;
}

#[tokio::test]
async fn a_target_without_its_owners_mark_takes_writes_and_status_names_it() {
    let things = Things::standby().await;
    assert!(!things.is_named_by_status("no mark").await);
    // An adoption by 0.7.0 leaves the mark too.
    let adopted = tags(&[(OWNER, "two")]);
    things.change_tags(TABLE, "TagResource", adopted).await;
    things.put(KEY).await;
    eventually("status names the table", async || {
        things.is_named_by_status("no mark").await
    })
    .await;
}

#[tokio::test]
async fn status_names_a_table_whose_promotion_has_not_finished() {
    let things = Things::standby().await;
    assert!(!things.is_named_by_status("promotion").await);
    let revoked = tags(&[("minidynamo:sync-promoted", "one")]);
    things.change_tags(TABLE, "TagResource", revoked).await;
    eventually("status names the table", async || {
        things.is_named_by_status("promotion").await
    })
    .await;
}

#[cfg(feature = "mutants")]
#[test]
fn the_mutants_are_noticed() {
    use mutants::{Mutant, assert_noticed};
    let all = every_write_is_refused_as_a_whole_and_all_else_goes_on;
    assert_noticed(Mutant("StandbyTakesWrites"), all, "is not refused");
    assert_noticed(Mutant("StandbyBatchHalfApplied"), all, "half applied");
    let plain = grpc_refuses_plain_values_even_before_it_has_heard_of_the_table;
    assert_noticed(Mutant("UnknownTableIsNoStandby"), plain, "is not refused");
    let old = a_router_with_an_old_copy_takes_writes_as_soon_as_a_promotion_has_ended;
    assert_noticed(Mutant("StandbyFromCache"), old, "the primary refuses");
}
