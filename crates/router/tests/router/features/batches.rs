use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_returns_16_mib_of_items_and_the_other_keys_as_unprocessed() {
    let things = Things::start("", json!({})).await;
    let keys: Vec<_> = (10..53).map(|number| format!("p={number} s=a")).collect();
    let value = "v".repeat(400_000);
    for key in &keys {
        things.put(&format!("{key} v={value}")).await;
    }
    let all: Value = keys.iter().map(|key| item(key)).collect();
    let mut wanted = json!({TABLE: {"Keys": all, "ConsistentRead": true}});
    let mut found = Vec::new();
    for count in [41, 2] {
        let request = json!({"RequestItems": wanted});
        let mut response = things.call("BatchGetItem", request).await;
        wanted = response["UnprocessedKeys"].take();
        let items = response["Responses"][TABLE].as_array_mut().unwrap();
        assert_eq!(items.len(), count, "unprocessed: {wanted}");
        for item in items {
            let stored = item.as_object_mut().unwrap().remove("v").unwrap();
            assert!(stored["S"] == value);
            found.push(text(item));
        }
    }
    assert_eq!(wanted, json!({}));
    found.sort();
    assert_eq!(found, keys);
}
