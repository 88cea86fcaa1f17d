//! The inserts of `BatchReplaceItem`

use model::Command;

use super::*;
use crate::support::relay::Fate;

fn inserts(items: impl IntoIterator<Item = Value>) -> Value {
    let entries = items
        .into_iter()
        .map(|it| json!({"InsertItem": {"Item": it}}));
    json!({"TableName": TABLE, "Entries": entries.collect::<Value>()})
}

/// The outcomes in a response.
pub(super) fn outcomes(response: &Value) -> Value {
    let results = response["Results"].as_array().unwrap().iter();
    results.map(|it| it["Outcome"].clone()).collect()
}

impl Things {
    async fn insert(&self, items: impl IntoIterator<Item = Value>) -> Value {
        self.call("BatchReplaceItem", inserts(items)).await
    }

    async fn inserted_item(&self, key: &str) -> Option<String> {
        let request = json!({"Key": item(key), "ConsistentRead": true});
        self.call("GetItem", request).await.get("Item").map(text)
    }
}

#[tokio::test]
async fn each_item_must_be_absent_or_equal() {
    let things = Things::start("", json!({})).await;
    for stored in ["p=b s=a v=1", "p=c s=a v=2", "p=d s=a v=1 w=1", "p=e s=a"] {
        things.put(stored).await;
    }
    let items = ["a", "b", "c", "d", "e"].map(|it| format!("p={it} s=a v=1"));
    for first in ["REPLACED", "UNCHANGED"] {
        let response = things.insert(items.iter().map(|it| item(it))).await;
        let kept = things.inserted_item("p=c s=a").await;
        assert_eq!(kept.unwrap(), "p=c s=a v=2", "an item is replaced");
        let expected = [first, "UNCHANGED", "CONFLICT", "CONFLICT", "CONFLICT"];
        assert_eq!(outcomes(&response), json!(expected));
    }
    assert_eq!(things.inserted_item("p=a s=a").await.unwrap(), items[0]);

    for (values, outcome) in [(["10", "2"], "REPLACED"), (["2.0", "1e1"], "UNCHANGED")] {
        let numbers = merged(item("p=f s=a"), &json!({"n": {"NS": values}}));
        assert_eq!(outcomes(&things.insert([numbers]).await), json!([outcome]));
    }
}

#[cfg(feature = "mutants")]
#[test]
fn an_insert_without_its_condition_is_noticed() {
    mutants::assert_noticed(
        mutants::Mutant("InsertWithoutCondition"),
        each_item_must_be_absent_or_equal,
        "an item is replaced",
    );
}

#[tokio::test]
async fn an_invalid_item_is_refused_but_one_that_an_index_left_out_is_compared() {
    let things = Things::start("", json!({})).await;
    let unfit = |key| merged(item(key), &json!({"v": {"N": "1"}}));
    let put = json!({"Item": unfit("p=old s=a")});
    things.call("PutItem", put).await;
    let update = json!({
        "AttributeDefinitions": definitions("v"),
        "GlobalSecondaryIndexUpdates": [{"Create": index("late", "v", "", "ALL")}],
    });
    things.call("UpdateTable", update).await;
    things.until_active(TABLE).await;

    let good = item("p=a s=a");
    let large = format!("p=b s=a w={}", "x".repeat(model::limits::MAX_ITEM_BYTES));
    for (count, problem) in [
        (0, "greater than or equal to 1"),
        (26, "less than or equal to 25"),
    ] {
        let request = inserts(vec![good.clone(); count]);
        things.refuses("BatchReplaceItem", request, problem).await;
    }
    let response = things.insert([good.clone(), unfit("p=old s=a")]).await;
    assert_eq!(outcomes(&response), json!(["REPLACED", "UNCHANGED"]));
    for (bad, problem) in [
        (item("p=b"), "Missing the key s"),
        (item(&large), "Item size"),
        (unfit("p=new s=a"), "IndexName: late"),
    ] {
        let response = things.insert([bad, good.clone()]).await;
        assert_eq!(outcomes(&response), json!(["REFUSED", "UNCHANGED"]));
        let error = &response["Results"][0]["Error"];
        assert_eq!(error["Code"], "ValidationException");
        assert!(error["Message"].to_string().contains(problem), "{error}");
    }
}

#[tokio::test]
async fn a_write_without_an_answer_is_unknown_and_the_others_keep_their_outcomes() {
    let things = Things::start("", json!({})).await;
    let relay = &things.cluster.relay;
    relay.record(
        |it| matches!(it, Command::Write { write, .. } if write.key.partition == "held"),
        Fate::Hold,
    );
    let body = inserts(["p=held s=a", "p=a s=a"].map(item));
    let mut request = tonic::Request::new(DynamodbRequest {
        operation: "BatchReplaceItem".to_owned(),
        body: body.to_string().into(),
    });
    request.set_timeout(Duration::from_secs(2));
    let response = things.router.key_value().dynamodb(request).await.unwrap();
    let response: Value = serde_json::from_slice(&response.get_ref().body).unwrap();
    assert_eq!(outcomes(&response), json!(["UNKNOWN", "REPLACED"]));
}
