//! Routers without ZooKeeper, whose records are two generations of splits behind.

use super::*;
use crate::support::flaky::Flaky;

const KEYS: usize = 32;

fn entries(value: &str) -> Vec<String> {
    (0..KEYS)
        .map(|key| format!("g={value} p={key:02} s=1"))
        .collect()
}

impl Things {
    /// Writes all items before and after shard 0 and its upper child split. Returns routers that
    /// know neither split.
    async fn split_twice(&mut self, routers: usize) -> Vec<Client> {
        let (way, mut old) = (Flaky::new(&self.cluster.store), Vec::new());
        for _ in 0..=routers {
            old.push(Client::start(self.cluster.options_through(&way)).await);
        }
        way.cut();
        for entry in entries("a") {
            self.put(&entry).await;
        }
        self.router.split(TABLE, 0, 1 << 61).await;
        self.router.split(TABLE, 4097, 1 << 62).await;
        self.router = old.pop().unwrap();
        for entry in entries("b") {
            self.put(&entry).await;
        }
        self.cluster.until_applied().await;
        old
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_segments_and_indexes_have_each_item_once() {
    let local = json!({"LocalSecondaryIndexes": [index("local", "p", "g", "ALL")]});
    let mut things = Things::start("g", local).await;
    let requests = [
        json!({"Limit": 3}),
        json!({"ConsistentRead": true}),
        json!({"IndexName": "local"}),
    ];
    for (router, request) in things.split_twice(3).await.into_iter().zip(requests) {
        things.router = router;
        let mut found = Vec::new();
        for segment in 0..3 {
            let request = merged(json!({"Segment": segment, "TotalSegments": 3}), &request);
            found.extend(things.read("Scan", request).await.unwrap());
        }
        found.sort();
        assert_eq!(found, entries("b"), "{request}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_that_follows_parents_gets_each_change_once_in_order() {
    let stream =
        json!({"StreamSpecification": {"StreamEnabled": true, "StreamViewType": "NEW_IMAGE"}});
    let mut things = Things::start("", stream).await;
    let arn = json!({"StreamArn": things.describe().await["LatestStreamArn"]});
    let mut old = things.split_twice(3).await;

    things.router = old.pop().unwrap();
    let (mut shards, mut request) = (Vec::new(), merged(json!({"Limit": 2}), &arn));
    for _ in 0..3 {
        let mut page =
            things.call("DescribeStream", request.clone()).await["StreamDescription"].take();
        shards.append(page["Shards"].as_array_mut().unwrap());
        request["ExclusiveStartShardId"] = page["LastEvaluatedShardId"].take();
    }
    assert!(request["ExclusiveStartShardId"].is_null());
    let parents = shards.iter().map(|child| {
        shards
            .iter()
            .position(|it| it["ShardId"] == child["ParentShardId"])
    });
    assert_eq!(
        parents.collect::<Vec<_>>(),
        [None, None, Some(0), Some(0), Some(3), Some(3)]
    );

    things.router = old.pop().unwrap();
    let filter = json!({"ShardFilter": {"Type": "CHILD_SHARDS", "ShardId": shards[3]["ShardId"]}});
    let children = things.call("DescribeStream", merged(filter, &arn)).await;
    assert_eq!(children["StreamDescription"]["Shards"], json!(shards[4..]));

    things.router = old.pop().unwrap();
    let oldest = json!({"ShardIteratorType": "TRIM_HORIZON"});
    let of_shard = |id: &Value, start: &Value| merged(merged(json!({"ShardId": id}), &arn), start);
    let unborn = shards[0]["ShardId"].as_str().unwrap()[..29].to_owned() + "00001002";
    things
        .refuses(
            "GetShardIterator",
            of_shard(&unborn.into(), &oldest),
            "Shard does not exist",
        )
        .await;
    for start in [
        oldest,
        json!({"ShardIteratorType": "AT_TIMESTAMP", "Timestamp": 1}),
    ] {
        let mut images = Vec::new();
        // Backward, so that the router is asked for a grandchild first.
        for (position, shard) in shards.iter().enumerate().rev() {
            let iterator = things
                .call("GetShardIterator", of_shard(&shard["ShardId"], &start))
                .await;
            let page = things.call("GetRecords", iterator).await;
            let has_ended = [0, 3].contains(&position);
            assert_eq!(page["NextShardIterator"].is_null(), has_ended);
            assert_eq!(
                shard["SequenceNumberRange"]["EndingSequenceNumber"].is_string(),
                has_ended
            );
            let records = page["Records"].as_array().unwrap().iter();
            images.splice(0..0, records.map(|it| text(&it["dynamodb"]["NewImage"])));
        }
        images.sort_by_key(|image| image["g=a".len()..].to_owned());
        let pairs = entries("a").into_iter().zip(entries("b"));
        assert_eq!(images, pairs.flat_map(|(a, b)| [a, b]).collect::<Vec<_>>());
    }
}
