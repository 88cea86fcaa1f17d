//! A consumer of a table's stream.

use client::Client;
use serde_json::{Value, json};

/// Reads the whole stream, each shard after its parent. Fails if a parent has not ended yet.
pub(crate) async fn stream_records(client: &Client, table: &str) -> Result<Vec<Value>, String> {
    let call = async |operation: &str, request: Value| {
        let answer = client.dynamodb(operation, &request.to_string()).await;
        let answer = answer.map_err(|error| format!("{operation}: {error}"))?;
        Ok::<Value, String>(serde_json::from_slice(&answer).unwrap())
    };
    let described = call("DescribeTable", json!({ "TableName": table })).await?;
    let arn = &described["Table"]["LatestStreamArn"];
    let (mut shards, mut request) = (Vec::new(), json!({ "StreamArn": arn }));
    loop {
        let page = &call("DescribeStream", request.clone()).await?["StreamDescription"];
        shards.extend_from_slice(page["Shards"].as_array().unwrap());
        match page["LastEvaluatedShardId"].as_str() {
            Some(last) => request["ExclusiveStartShardId"] = last.into(),
            None => break,
        }
    }
    // Null is the parent of the first shards.
    let (mut records, mut ended) = (Vec::new(), vec![Value::Null]);
    while !shards.is_empty() {
        let next = shards
            .iter()
            .position(|it| ended.contains(&it["ParentShardId"]));
        let next = next.ok_or_else(|| format!("the parents of {shards:?} have not ended"))?;
        let id = shards.remove(next)["ShardId"].take();
        let request =
            json!({ "StreamArn": arn, "ShardId": id, "ShardIteratorType": "TRIM_HORIZON" });
        let mut request = call("GetShardIterator", request).await?;
        loop {
            let page = call("GetRecords", request).await?;
            let (found, next) = (
                page["Records"].as_array().unwrap(),
                &page["NextShardIterator"],
            );
            records.extend_from_slice(found);
            if found.is_empty() || next.is_null() {
                ended.extend(next.is_null().then_some(id));
                break;
            }
            request = json!({ "ShardIterator": next });
        }
    }
    Ok(records)
}
