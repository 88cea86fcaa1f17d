//! `BatchInsertItem`

use model::Command;

use super::*;
use crate::support::relay::Fate;

impl Things {
    async fn insert(&self, items: &[&str]) -> Value {
        let items: Value = items.iter().map(|it| item(it)).collect();
        let request = json!({"Items": items});
        self.call("BatchInsertItem", request).await["Outcomes"].take()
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
    for first in ["INSERTED", "UNCHANGED"] {
        let outcomes = things.insert(&items.each_ref().map(String::as_str)).await;
        let kept = things.inserted_item("p=c s=a").await;
        assert_eq!(kept.unwrap(), "p=c s=a v=2", "an item is replaced");
        let expected = [first, "UNCHANGED", "CONFLICT", "CONFLICT", "CONFLICT"];
        assert_eq!(outcomes, json!(expected));
    }
    assert_eq!(things.inserted_item("p=a s=a").await.unwrap(), items[0]);

    for (values, outcome) in [(["10", "2"], "INSERTED"), (["2.0", "1e1"], "UNCHANGED")] {
        let numbers = merged(item("p=f s=a"), &json!({"n": {"NS": values}}));
        let response = things.call("BatchInsertItem", json!({"Items": [numbers]}));
        assert_eq!(response.await["Outcomes"], json!([outcome]));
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
async fn an_invalid_item_refuses_the_batch_but_one_that_an_index_left_out_is_compared() {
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
    for (items, problem) in [
        (json!([]), "greater than or equal to 1"),
        (json!(vec![&good; 26]), "less than or equal to 25"),
        (json!([good, good]), "duplicates"),
        (json!([good, item("p=b")]), "Missing the key s"),
        (json!([good, item(&large)]), "Item size"),
        (json!([good, unfit("p=new s=a")]), "IndexName: late"),
    ] {
        let request = json!({"Items": items});
        things.refuses("BatchInsertItem", request, problem).await;
    }
    let request = json!({"Items": [good, unfit("p=old s=a")]});
    let response = things.call("BatchInsertItem", request).await;
    assert_eq!(response["Outcomes"], json!(["INSERTED", "UNCHANGED"]));
}

#[tokio::test]
async fn a_write_without_an_answer_is_unknown_and_the_others_keep_their_outcomes() {
    let things = Things::start("", json!({})).await;
    let relay = &things.cluster.relay;
    relay.record(
        |it| matches!(it, Command::Write { write, .. } if write.key.partition == "held"),
        Fate::Hold,
    );
    let body = json!({"TableName": TABLE, "Items": [item("p=held s=a"), item("p=a s=a")]});
    let mut request = tonic::Request::new(DynamodbRequest {
        operation: "BatchInsertItem".to_owned(),
        body: body.to_string().into(),
    });
    request.set_timeout(Duration::from_secs(2));
    let response = things.router.key_value().dynamodb(request).await.unwrap();
    let response: Value = serde_json::from_slice(&response.get_ref().body).unwrap();
    assert_eq!(response["Outcomes"], json!(["UNKNOWN", "INSERTED"]));
}
