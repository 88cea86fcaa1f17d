//! Our own members of requests, which `sync` uses.

use model::{Command, Operation};

use super::*;
use crate::support::flaky::Flaky;
use crate::support::relay::Fate;
use crate::support::within;

fn with_stream() -> Value {
    json!({"StreamSpecification": {"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"}})
}

/// So many items that both shards get several.
fn many(sort: &str) -> impl Iterator<Item = Value> {
    (0..20).map(move |number| item(&format!("p={number} s={sort}")))
}

fn batch(id: Option<&str>, sort: &str) -> Value {
    let puts: Value = many(sort)
        .map(|it| json!({"PutRequest": {"Item": it}}))
        .collect();
    json!({"RequestItems": {TABLE: puts}, "SyncId": id})
}

fn transaction(sort: &str) -> Value {
    let put = |it| json!({"Put": {"TableName": TABLE, "Item": it}});
    json!({"TransactItems": many(sort).map(put).collect::<Value>()})
}

/// The request for the page after this one.
fn next(page: &Value, limit: usize) -> Value {
    json!({"ShardIterator": page["NextShardIterator"], "Mark": page["Mark"], "ConsistentRead": true, "Limit": limit})
}

fn count(page: &Value) -> usize {
    page["Records"].as_array().unwrap().len()
}

impl Things {
    /// Begins a proof at the oldest record of the shard with this place in the list.
    async fn first_page(&self, shard: usize, limit: usize) -> Value {
        let arn = self.describe().await["LatestStreamArn"].take();
        let iterators = self.iterators(&arn, "TRIM_HORIZON").await;
        let start = json!({"NextShardIterator": iterators[shard]});
        self.call("GetRecords", next(&start, limit)).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proof_ends_with_the_writes_before_it_and_a_parent_gives_none() {
    let mut things = Things::start("", with_stream()).await;
    assert_eq!(things.first_page(0, 1).await["CaughtUp"], true);
    things.call("BatchWriteItem", batch(None, "a")).await;
    let earlier = count(&things.first_page(1, 1000).await);
    let mut page = things.first_page(1, 1).await;
    for (more, problem) in [
        (json!({"Mark": "x"}), "Invalid Mark"),
        (json!({"ConsistentRead": false}), "needs ConsistentRead"),
    ] {
        let request = merged(next(&page, 1), &more);
        things.refuses("GetRecords", request, problem).await;
    }

    things.router.split(TABLE, 0, 1 << 62).await;
    things.call("BatchWriteItem", batch(None, "b")).await;
    things.cluster.until_applied().await;
    let parent = things.first_page(0, 1000).await;
    assert_eq!(parent["CaughtUp"], false);
    assert!(parent["NextShardIterator"].is_null() && parent["Mark"].is_null());
    for child in [2, 3] {
        assert_eq!(things.first_page(child, 1000).await["CaughtUp"], true);
    }

    things.cluster.nodes[0].stop().await;
    things.router = things.cluster.router().await;
    for _ in 1..earlier {
        assert_eq!(page["CaughtUp"], false);
        page = things.call("GetRecords", next(&page, 1)).await;
    }
    assert_eq!((&page["CaughtUp"], page.get("Mark")), (&json!(true), None));
    let plain = json!({"ShardIterator": page["NextShardIterator"]});
    let plain = things.call("GetRecords", plain).await;
    let members: Vec<_> = plain.as_object().unwrap().keys().collect();
    assert_eq!(members, ["NextShardIterator", "Records"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proof_waits_only_for_the_transactions_that_were_prepared_before_it() {
    let things = Things::start("", with_stream()).await;
    let relay = &things.cluster.relay;
    let hold_commits = || {
        let is_commit = |it: &Command| matches!(it, Command::CommitTransaction { .. });
        let held = relay.record(is_commit, Fate::Hold);
        eventually("it is decided", async move || !held.lock().is_empty())
    };
    let commit = |sort| things.call("TransactWriteItems", transaction(sort));

    let decided = hold_commits();
    let (_, waiting) = tokio::join!(commit("a"), async {
        decided.await;
        let page = things.first_page(0, 1000).await;
        let page = things.call("GetRecords", next(&page, 1000)).await;
        assert_eq!((&page["CaughtUp"], count(&page)), (&json!(false), 0));
        // Reads neither wait for prepared items nor show them.
        let scan = things.call("Scan", json!({"ConsistentRead": true})).await;
        assert_eq!(scan["Count"], 0);
        let keys = json!({"Keys": many("a").collect::<Value>(), "ConsistentRead": true});
        let found = things.call("BatchGetItem", json!({"RequestItems": {TABLE: keys}}));
        assert_eq!(
            found.await,
            json!({"Responses": {TABLE: []}, "UnprocessedKeys": {}})
        );
        relay.pass_all();
        page
    });

    let decided = hold_commits();
    tokio::join!(commit("b"), async {
        decided.await;
        let page = things.call("GetRecords", next(&waiting, 1000)).await;
        assert!(page["CaughtUp"] == true && count(&page) > 0, "{page}");
        relay.pass_all();
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn the_positions_of_quiet_shards_and_of_children_notice_trimming() {
    let things = Things::tuned("", with_stream(), |tuning| tuning.stream_millis = 1).await;
    let arn = things.describe().await["LatestStreamArn"].take();
    things.call("BatchWriteItem", batch(None, "a")).await;
    things.router.split(TABLE, 0, 1 << 62).await;
    things.cluster.until_applied().await;
    let latest = things.iterators(&arn, "LATEST").await;
    let quiet = json!({"ShardIterator": latest[1], "ConsistentRead": false});
    let quiet = things.call("GetRecords", quiet).await;
    assert_eq!((count(&quiet), quiet.get("CaughtUp")), (0, None));

    let stream = things
        .call("DescribeStream", json!({"StreamArn": arn}))
        .await;
    let shards = &stream["StreamDescription"]["Shards"];
    let starts = [1, 2, 3].map(|place| {
        let first = &shards[place]["SequenceNumberRange"]["StartingSequenceNumber"];
        let number = match place {
            1 => quiet["LastSequenceNumber"].clone(),
            _ => format!("{:020}{}", 0, &first.as_str().unwrap()[20..]).into(),
        };
        json!({"StreamArn": arn, "ShardId": shards[place]["ShardId"], "ShardIteratorType": "AFTER_SEQUENCE_NUMBER", "SequenceNumber": number})
    });
    for start in &starts {
        let iterator = things.call("GetShardIterator", start.clone()).await;
        assert_eq!(count(&things.call("GetRecords", iterator).await), 0);
    }
    things.call("BatchWriteItem", batch(None, "b")).await;
    for start in &starts {
        eventually("the trimming shows", async || {
            let found = things.attempt("GetShardIterator", start.clone()).await;
            found.is_err_and(|error| error.contains("TrimmedDataAccessException"))
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_copy_of_the_tags_neither_refuses_a_sync_nor_passes_for_current() {
    let mut things = Things::start("", json!({})).await;
    let table = things.describe().await;
    assert_eq!(
        &table["TableId"].as_str().unwrap()[13..32],
        "-8000-8000-00000000"
    );
    let about = |more: Value| merged(json!({"ResourceArn": table["TableArn"]}), &more);
    let untag = about(json!({"TagKeys": ["minidynamo:sync"]}));
    let [muted, cut] = [(); 2].map(|()| Flaky::new(&things.cluster.store));
    let lagging = Client::start(things.cluster.options_through(&muted)).await;
    let alone = Client::start(things.cluster.options_through(&cut)).await;
    muted.mute();
    cut.cut();
    let tags = json!({"Tags": [{"Key": "minidynamo:sync", "Value": "one"}]});
    things.call("TagResource", about(tags)).await;

    let first = std::mem::replace(&mut things.router, alone);
    things.call("ListTagsOfResource", about(json!({}))).await;
    for (operation, request) in [
        ("ListTagsOfResource", about(json!({"ConsistentRead": true}))),
        ("UntagResource", untag.clone()),
        ("BatchWriteItem", batch(Some("one"), "refused")),
    ] {
        things.refuses(operation, request, "ZooKeeper").await;
    }

    things.router = lagging;
    let written = things.call("BatchWriteItem", batch(Some("one"), "a")).await;
    assert_eq!(
        written,
        json!({"UnprocessedItems": {}, "OutcomeUnknown": false})
    );
    let other = batch(Some("two"), "refused");
    things.refuses("BatchWriteItem", other, "SyncId").await;

    things.router = first;
    things.call("UntagResource", untag).await;
    eventually("the router refuses the former sync", async || {
        let written = things.attempt("BatchWriteItem", batch(Some("one"), "a"));
        written.await.is_err_and(|error| error.contains("SyncId"))
    })
    .await;
    let scan = things.call("Scan", json!({"ConsistentRead": true})).await;
    assert_eq!(scan["Count"], many("a").count());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sync_hears_of_writes_that_may_still_arrive_and_they_end_with_its_tag() {
    let tags = json!({"Tags": [{"Key": "minidynamo:shards", "Value": "2"}, {"Key": "minidynamo:sync", "Value": "one"}]});
    let things = Things::start("", tags).await;
    things
        .cluster
        .relay
        .rule(|shard, operation| match operation {
            Operation::Command(_) if shard.number == 0 => Fate::Hold,
            _ => Fate::Pass,
        });
    let request = DynamodbRequest {
        operation: "BatchWriteItem".to_owned(),
        body: batch(Some("one"), "a").to_string().into(),
    };
    eventually("the other shard writes in time", async || {
        let request = within(Duration::from_millis(500), request.clone());
        let answer = things.router.key_value().dynamodb(request).await;
        answer.is_ok_and(|answer| {
            let answer: Value = serde_json::from_slice(&answer.get_ref().body).unwrap();
            answer["OutcomeUnknown"] == true && answer["UnprocessedItems"][TABLE].is_array()
        })
    })
    .await;

    let arn = things.describe().await["TableArn"].take();
    let untag = json!({"ResourceArn": arn, "TagKeys": ["minidynamo:sync"]});
    let waiting = things.refuses("BatchWriteItem", batch(Some("one"), "b"), "lost its table");
    tokio::join!(waiting, async {
        eventually("the other shard has its part", async || {
            let found = things.read("Scan", json!({"Segment": 1, "TotalSegments": 2}));
            let found = found.await.unwrap_or_default();
            found.iter().any(|it| it.ends_with("s=b"))
        })
        .await;
        things.call("UntagResource", untag).await;
    });
}
