use super::*;

fn enabled(view: &str) -> Value {
    json!({"StreamSpecification": {"StreamEnabled": true, "StreamViewType": view}})
}

impl Things {
    async fn stream(&self, arn: &Value) -> Value {
        self.call("DescribeStream", json!({"StreamArn": arn})).await["StreamDescription"].take()
    }

    /// An iterator for each shard.
    pub(super) async fn iterators(&self, arn: &Value, from: &str) -> Vec<Value> {
        let mut iterators = Vec::new();
        for shard in self.stream(arn).await["Shards"].as_array().unwrap() {
            let request =
                json!({"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": from});
            iterators.push(self.call("GetShardIterator", request).await["ShardIterator"].take());
        }
        iterators
    }

    /// Reads two records at a time, until there are this many. Iterators of ended shards become
    /// null.
    pub(super) async fn records(&self, iterators: &mut [Value], count: usize) -> Vec<Value> {
        let mut records = Vec::new();
        eventually("the records are there", async || {
            for iterator in iterators.iter_mut().filter(|iterator| !iterator.is_null()) {
                let mut page = self
                    .call("GetRecords", json!({"ShardIterator": iterator, "Limit": 2}))
                    .await;
                records.append(page["Records"].as_array_mut().unwrap());
                *iterator = page["NextShardIterator"].take();
            }
            records.len() >= count
        })
        .await;
        records
    }
}

fn short(record: &Value) -> String {
    let [keys, old, new] =
        ["Keys", "OldImage", "NewImage"].map(|part| text(&record["dynamodb"][part]));
    format!(
        "{} {keys}: {old} > {new}",
        record["eventName"].as_str().unwrap()
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_has_each_change_once_in_order_and_survives_its_router_and_a_node() {
    let mut things = Things::start("", enabled("NEW_AND_OLD_IMAGES")).await;
    let arn = things.describe().await["LatestStreamArn"].take();
    let key = item("p=a s=1");
    things.call("UpdateItem", json!({"Key": key})).await;
    let mut latest = things.iterators(&arn, "LATEST").await;
    let mut oldest = things.iterators(&arn, "TRIM_HORIZON").await;
    things.cluster.nodes[0].stop().await;
    things.router = things.cluster.router().await;
    things.put("p=a s=1 v=1").await;
    things.put("p=a s=1 v=1").await;
    things
        .call(
            "TransactWriteItems",
            json!({"TransactItems": [{"Delete": {"TableName": TABLE, "Key": key}}]}),
        )
        .await;
    let all = things.records(&mut oldest, 3).await;
    let expected = [
        "INSERT p=a s=1:  > p=a s=1",
        "MODIFY p=a s=1: p=a s=1 > p=a s=1 v=1",
        "REMOVE p=a s=1: p=a s=1 v=1 > ",
    ];
    assert_eq!(all.iter().map(short).collect::<Vec<_>>(), expected);
    assert_eq!(things.records(&mut latest, 2).await, all[1..]);

    // Only one of the shards has the item.
    let shards = things.stream(&arn).await["Shards"].take();
    for (from, expected) in [
        ("AT_SEQUENCE_NUMBER", &all[2..]),
        ("AFTER_SEQUENCE_NUMBER", &all[1..]),
    ] {
        let number = &all[if expected.len() == 1 { 2 } else { 0 }]["dynamodb"]["SequenceNumber"];
        let mut iterators = Vec::new();
        for shard in shards.as_array().unwrap() {
            let request = json!({"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": from, "SequenceNumber": number});
            let found = things.attempt("GetShardIterator", request).await;
            iterators.extend(found.map(|mut found| found["ShardIterator"].take()));
        }
        assert_eq!(iterators.len(), 1);
        assert_eq!(
            things.records(&mut iterators, expected.len()).await,
            expected
        );
    }
    let expired = format!("{}|0|oldest|{:020}", arn.as_str().unwrap(), 0);
    things
        .refuses(
            "GetRecords",
            json!({"ShardIterator": expired}),
            "ExpiredIteratorException",
        )
        .await;
    things
        .refuses(
            "GetRecords",
            json!({"ShardIterator": "x"}),
            "Invalid ShardIterator",
        )
        .await;
    let request = json!({"StreamArn": arn, "ShardId": "shardId-00000000000000000000-00000000", "ShardIteratorType": "LATEST"});
    things
        .refuses("GetShardIterator", request, "Shard does not exist")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disabled_stream_ends_and_stays_readable_beside_its_successor() {
    let things = Things::start("", json!({})).await;
    let disable = json!({"StreamSpecification": {"StreamEnabled": false}});
    things
        .refuses("UpdateTable", disable.clone(), "no enabled stream")
        .await;
    let mut arns = Vec::new();
    for view in ["KEYS_ONLY", "OLD_IMAGE", "NEW_IMAGE"] {
        things.put("p=a s=1 v=unseen").await;
        arns.push(
            things.call("UpdateTable", enabled(view)).await["TableDescription"]["LatestStreamArn"]
                .take(),
        );
        things.until_active(TABLE).await;
        things
            .refuses(
                "UpdateTable",
                enabled("KEYS_ONLY"),
                "already has an enabled stream",
            )
            .await;
        things.put("p=a s=1 v=seen").await;
        things.call("UpdateTable", disable.clone()).await;
        things.until_active(TABLE).await;
    }
    let table = things.describe().await;
    assert_eq!(
        (&table["LatestStreamArn"], table.get("StreamSpecification")),
        (&arns[2], None)
    );
    for (arn, images) in arns
        .iter()
        .zip([" > ", "p=a s=1 v=unseen > ", " > p=a s=1 v=seen"])
    {
        assert_eq!(things.stream(arn).await["StreamStatus"], "DISABLED");
        let (mut iterators, mut records) =
            (things.iterators(arn, "TRIM_HORIZON").await, Vec::new());
        eventually("the shards end", async || {
            records.extend(things.records(&mut iterators, 0).await.iter().map(short));
            iterators.iter().all(Value::is_null)
        })
        .await;
        assert_eq!(records, [format!("MODIFY p=a s=1: {images}")]);
    }

    // A table that is created between the pages does not disturb them.
    let (mut listed, mut after) = (Vec::new(), Value::Null);
    for page in 0..2 {
        let request = json!({"TableName": null, "Limit": 2, "ExclusiveStartStreamArn": after});
        let mut streams = things.call("ListStreams", request).await;
        listed.extend(
            streams["Streams"]
                .as_array()
                .unwrap()
                .iter()
                .map(|it| it["StreamArn"].clone()),
        );
        after = streams["LastEvaluatedStreamArn"].take();
        things
            .create(&format!("earlier-{page}"), "", &enabled("KEYS_ONLY"))
            .await;
    }
    assert_eq!((listed, after), (arns, Value::Null));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_hears_that_changes_were_trimmed() {
    let things = Things::tuned("", enabled("KEYS_ONLY"), |tuning| tuning.stream_millis = 1).await;
    let arn = things.describe().await["LatestStreamArn"].take();
    let iterators = things.iterators(&arn, "LATEST").await;
    things.put("p=a s=1").await;
    eventually("the change is trimmed", async || {
        let read = |iterator| things.attempt("GetRecords", json!({"ShardIterator": iterator}));
        let pages = futures::future::join_all(iterators.iter().map(read)).await;
        pages
            .into_iter()
            .any(|page| page.is_err_and(|error| error.contains("TrimmedDataAccessException")))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_is_read_from_a_time_and_has_its_own_tags() {
    use crate::support::now_millis;
    let things = Things::start("", enabled("KEYS_ONLY")).await;
    let table = things.describe().await;
    let arn = &table["LatestStreamArn"];
    things.put("p=a s=1").await;
    let between = now_millis() + 10;
    eventually("the clock has passed it", async || {
        now_millis() > between + 10
    })
    .await;
    things.put("p=a s=2").await;
    let mut iterators = Vec::new();
    for shard in things.stream(arn).await["Shards"].as_array().unwrap() {
        let at = |kind: &str, millis: Option<u64>| {
            let seconds = millis.map(|it| it as f64 / 1000.0);
            json!({"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": kind, "Timestamp": seconds})
        };
        for (request, problem) in [
            (at("AT_TIMESTAMP", None), "Timestamp cannot be null"),
            (at("AT_TIMESTAMP", Some(2 * between)), "in the future"),
            (at("LATEST", Some(between)), "can't be used with LATEST"),
            (
                at("AT_SEQUENCE_NUMBER", None),
                "SequenceNumber cannot be null",
            ),
        ] {
            things.refuses("GetShardIterator", request, problem).await;
        }
        let request = at("AT_TIMESTAMP", Some(between));
        iterators.push(things.call("GetShardIterator", request).await["ShardIterator"].take());
    }
    let records = things.records(&mut iterators, 1).await;
    assert_eq!(short(&records[0]), "INSERT p=a s=2:  > ");

    let tags = async |arn: &Value| {
        things
            .call("ListTagsOfResource", json!({"ResourceArn": arn}))
            .await["Tags"]
            .take()
    };
    let (of_table, own) = (
        tags(&table["TableArn"]).await,
        json!([{"Key": "a", "Value": "b"}]),
    );
    things
        .call("TagResource", json!({"ResourceArn": arn, "Tags": own}))
        .await;
    assert_eq!(
        (tags(arn).await, tags(&table["TableArn"]).await),
        (own, of_table)
    );
    assert_eq!(things.describe().await.get("StreamTags"), None);
    things
        .call(
            "UntagResource",
            json!({"ResourceArn": arn, "TagKeys": ["a"]}),
        )
        .await;
    assert_eq!(tags(arn).await, json!([]));
    let other = json!({"ResourceArn": format!("{}0", arn.as_str().unwrap())});
    things
        .refuses("ListTagsOfResource", other, "not found")
        .await;
    let listed = things
        .call("ListStreams", json!({"TableName": "missing"}))
        .await;
    assert_eq!(listed, json!({"Streams": []}));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_goes_on_after_the_copies_for_an_index_were_trimmed() {
    let things = Things::tuned("", enabled("KEYS_ONLY"), |tuning| tuning.stream_millis = 1).await;
    let arn = things.describe().await["LatestStreamArn"].take();
    things.put("p=a s=1 g=x").await;
    things
        .change_index("g", json!({"Create": index("by-g", "g", "", "ALL")}))
        .await;
    let start = |shard: &Value| {
        shard["SequenceNumberRange"]["StartingSequenceNumber"]
            .as_str()
            .unwrap()
            .to_owned()
    };
    let mut found = None;
    eventually("the record and its copy are trimmed", async || {
        let stream = things.stream(&arn).await;
        let mut shards = stream["Shards"].as_array().unwrap().iter();
        found = shards.find(|it| start(it)[..20].ends_with('2')).cloned();
        found.is_some()
    })
    .await;
    let shard = found.unwrap();
    let after = |position: u64| {
        let number = format!("{position:020}{}", &start(&shard)[20..]);
        json!({"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": "AFTER_SEQUENCE_NUMBER", "SequenceNumber": number})
    };
    things
        .refuses("GetShardIterator", after(0), "TrimmedDataAccessException")
        .await;
    let iterator = things.call("GetShardIterator", after(1)).await;
    assert_eq!(
        things.call("GetRecords", iterator).await["Records"],
        json!([])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_keeps_the_shard_age_that_it_was_enabled_with() {
    let mut things = Things::start("", enabled("KEYS_ONLY")).await;
    let old = things.describe().await["LatestStreamArn"].take();
    let old_shards = things.stream(&old).await["Shards"].take();
    let mut options = things.cluster.options();
    options.stream_shard_age = Duration::from_secs(1);
    let plain = std::mem::replace(&mut things.router, Client::start(options).await);
    things.create("aged", "", &json!({})).await;
    let update = merged(json!({"TableName": "aged"}), &enabled("KEYS_ONLY"));
    let new =
        things.call("UpdateTable", update).await["TableDescription"]["LatestStreamArn"].take();
    things.until_active("aged").await;
    let expiry = json!({"TimeToLiveSpecification": {"AttributeName": "t", "Enabled": true}});
    things.call("UpdateTimeToLive", expiry.clone()).await;
    things.router = plain;
    things
        .call(
            "UpdateTimeToLive",
            merged(json!({"TableName": "aged"}), &expiry),
        )
        .await;
    eventually("idle shards have closed", async || {
        things.stream(&new).await["Shards"][3].is_object()
    })
    .await;
    assert_eq!(things.stream(&old).await["Shards"], old_shards);
}
