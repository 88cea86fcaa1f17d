use api::internal::DescribeResponse;
use api::v1::PutRequest;

use super::*;
use crate::support::now_millis;

/// The number of items in a wave.
const WAVE: usize = 100;

/// A wave is several times as large as this space.
pub(super) fn little_space(tuning: &mut Tuning) {
    tuning.change_log_bytes = 40_000;
}

impl Things {
    /// The keys are long, because an archive keeps no old images. All are in one shard.
    pub(super) async fn put_wave(&self) {
        for number in 0..WAVE {
            let mut item = item(&format!("p=wave s={number:01000}"));
            item["t"] = json!({"N": (now_millis() / 1000 - 3600).to_string()});
            self.call("PutItem", json!({"Item": item})).await;
        }
    }

    pub(super) async fn enable_ttl(&self) {
        let request = json!({"TimeToLiveSpecification": {"AttributeName": "t", "Enabled": true}});
        self.call("UpdateTimeToLive", request).await;
    }

    pub(super) async fn is_wave_deleted(&self) -> bool {
        let scan = json!({"FilterExpression": "attribute_exists(t)", "ConsistentRead": true});
        self.read("Scan", scan).await.is_ok_and(|it| it.is_empty())
    }

    pub(super) async fn until_ttl_waits_for(&self, reader: &str) {
        let text = format!("TTL of table {TABLE} waits for {reader}");
        let waits = |node: &DescribeResponse| node.trouble.contains(&text);
        eventually(&text, async || {
            assert!(!self.is_wave_deleted().await, "TTL has not waited");
            self.cluster.describe_nodes(None).await.iter().any(waits)
        })
        .await;
    }

    /// Returns the ARN of a stream that will get only the deletions.
    async fn with_wave() -> (Self, Value) {
        let things = Self::tuned("", json!({}), little_space).await;
        things.put_wave().await;
        let stream = json!({"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"});
        things
            .call("UpdateTable", json!({"StreamSpecification": stream}))
            .await;
        things.until_active(TABLE).await;
        let arn = things.describe().await["LatestStreamArn"].take();
        (things, arn)
    }
}

/// One thread, so that the nodes' tasks see a mutant.
#[tokio::test]
async fn ttl_waits_for_a_consumer() {
    let (mut things, arn) = Things::with_wave().await;
    // A router that has not written may read from any replica.
    things.router = things.cluster.router().await;
    let mut iterators = things.iterators(&arn, "LATEST").await;
    things.records(&mut iterators, 0).await;
    things.enable_ttl().await;
    things.until_ttl_waits_for("a consumer").await;
    let mut count = things.records(&mut iterators, WAVE / 2).await.len();
    things.until_ttl_waits_for("a consumer").await;
    count += things.records(&mut iterators, WAVE - count).await.len();
    assert_eq!(count, WAVE);
}

/// Whichever node leads, it can't know which pages the stopped one has served.
#[tokio::test]
async fn ttl_waits_for_the_consumers_of_a_stopped_node() {
    let (mut things, _) = Things::with_wave().await;
    things.cluster.nodes[0].stop().await;
    things.enable_ttl().await;
    things.until_ttl_waits_for("the consumers").await;
}

#[cfg(feature = "mutants")]
#[test]
fn ttl_that_outruns_a_consumer_is_noticed() {
    mutants::assert_noticed(
        mutants::Mutant("ExpiryOutrunsReaders"),
        ttl_waits_for_a_consumer,
        "TTL has not waited",
    );
    mutants::assert_noticed(
        mutants::Mutant("ExpiryForgetsSilentNode"),
        ttl_waits_for_the_consumers_of_a_stopped_node,
        "TTL has not waited",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_that_nobody_reads_does_not_hold_ttl_up() {
    let (things, _) = Things::with_wave().await;
    things.enable_ttl().await;
    eventually("the items are gone", async || {
        things.is_wave_deleted().await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_service_deletes_items_five_minutes_after_they_have_expired() {
    let stream = json!({"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"});
    let indexes = [index("all", "s", "", "KEYS_ONLY")];
    let things = Things::start(
        "",
        json!({"StreamSpecification": stream, "GlobalSecondaryIndexes": indexes}),
    )
    .await;
    let now = now_millis() / 1000;
    for (name, expiry) in [
        ("expired", now - 301),
        ("just", now - 60),
        ("later", now + 60),
        ("ancient", 1),
    ] {
        let mut item = item(&format!("p=a s={name}"));
        item["t"] = json!({"N": expiry.to_string()});
        things.call("PutItem", json!({"Item": item})).await;
    }
    let arn = things.describe().await["LatestStreamArn"].take();
    let mut iterators = things.iterators(&arn, "LATEST").await;
    let set = |name: &str, on: bool| json!({"TimeToLiveSpecification": {"AttributeName": name, "Enabled": on}});
    things
        .refuses("UpdateTimeToLive", set("t", false), "already disabled")
        .await;
    assert_eq!(
        things.call("UpdateTimeToLive", set("t", true)).await,
        set("t", true)
    );
    things
        .refuses("UpdateTimeToLive", set("t", true), "already enabled")
        .await;
    things
        .refuses(
            "UpdateTimeToLive",
            set("u", true),
            "different AttributeName",
        )
        .await;
    let described = things.call("DescribeTimeToLive", json!({})).await;
    assert_eq!(
        described["TimeToLiveDescription"],
        json!({"AttributeName": "t", "TimeToLiveStatus": "ENABLED"})
    );

    let record = things.records(&mut iterators, 1).await.remove(0);
    assert_eq!(
        (&record["eventName"], &record["userIdentity"]["Type"]),
        (&json!("REMOVE"), &json!("Service"))
    );
    things
        .until_index("all", &["p=a s=ancient", "p=a s=just", "p=a s=later"])
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plain_value_expires_unless_it_is_put_again_without_an_expiry() {
    let Things {
        router,
        cluster: _cluster,
    } = &Things::start("", json!({})).await;
    router.create("plain", 1).await.unwrap();
    let put = async |table: &str, key: &'static str| {
        let request = PutRequest {
            table: table.to_owned(),
            key: key.into(),
            expires: now_millis() / 1000 - 299,
            ..PutRequest::default()
        };
        router.key_value().put(request).await
    };
    put("plain", "kept").await.unwrap();
    router.put("plain", "kept", "for good").await.unwrap();
    put("plain", "gone").await.unwrap();
    eventually("the value is gone", async || {
        matches!(router.get("plain", "gone").await, Ok(None))
    })
    .await;
    assert_eq!(
        router.get("plain", "kept").await.unwrap().unwrap(),
        "for good"
    );
    assert!(
        error(&put(TABLE, "x").await.unwrap_err())
            .message
            .contains("UpdateTimeToLive")
    );
}
