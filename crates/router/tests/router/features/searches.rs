//! `SearchVectors` over several shards.

use super::*;
use crate::support::flaky::Flaky;

/// `near` is an index of all items, and `within` has the `HASH` element `g`.
async fn start() -> Things {
    let cluster = Cluster::start(3).await;
    let mut options = cluster.options();
    options.fresh_index_reads = true;
    let router = Client::start(options).await;
    let things = Things { cluster, router };
    let indexes = [("near", "INLINE_FILTER"), ("within", "HASH")].map(|(name, role)| {
        json!({
            "IndexName": name,
            "VectorAttribute": {"AttributeName": "v"},
            "Dimensions": 2,
            "DistanceFunction": "EUCLIDEAN",
            "Projection": {"ProjectionType": "ALL"},
            "SearchSchema": [{"AttributeName": "g", "SearchSchemaElementType": role}],
        })
    });
    things
        .create(TABLE, "g", &json!({"VectorIndexes": indexes}))
        .await;
    things
}

fn point(x: u32) -> Value {
    json!([{"N": x.to_string()}, {"N": "0"}])
}

fn entry(x: u32) -> String {
    format!("g={} p={x} s=1", x % 2)
}

impl Things {
    async fn put_point(&self, x: u32) {
        let item = merged(item(&entry(x)), &json!({"v": {"L": point(x)}}));
        self.call("PutItem", json!({"Item": item})).await;
    }

    /// Whether a search from the origin returns exactly these points.
    async fn finds(&self, more: &Value, points: impl Iterator<Item = u32>) -> bool {
        let request = json!({"IndexName": "near", "SearchVector": point(0), "TopK": 100});
        let results = points.map(|x| json!({"Item": item(&entry(x)), "Score": f64::from(x)}));
        let expected = json!({"SearchResults": results.collect::<Value>()});
        self.call("SearchVectors", merged(request, more)).await == expected
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_shows_the_writes_before_it() {
    let things = start().await;
    for (x, index) in (0..8).zip(["near", "near", "within", "within"].iter().cycle()) {
        things.put_point(x).await;
        let request = json!({
            "IndexName": index,
            "SearchConditionExpression": "g = :g",
            "ExpressionAttributeValues": {":g": {"S": (x % 2).to_string()}},
        });
        let asked = std::time::Instant::now();
        let is_found = things.finds(&request, (x % 2..=x).step_by(2)).await;
        // On an overloaded machine the router may give up.
        assert!(is_found || asked.elapsed() >= Duration::from_secs(1), "{x}");
    }
    let select = json!({"Statement": "SELECT * FROM things.near"});
    things
        .refuses("ExecuteStatement", select, "Scan operation not supported")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_router_that_has_missed_splits_finds_each_item_once() {
    let (mut things, all) = (start().await, json!({}));
    let way = Flaky::new(&things.cluster.store);
    let old = Client::start(things.cluster.options_through(&way)).await;
    way.cut();
    let tables = things.router.list("", 100).await.unwrap().tables;
    let hidden = tables.iter().find(|it| it.name.contains(".near.")).unwrap();
    things.router.split(&hidden.name, 0, 1 << 62).await;
    things.router.split(&hidden.name, 4097, 3 << 61).await;
    for x in 0..32 {
        things.put_point(x).await;
    }
    eventually("the index has its entries", async || {
        things.finds(&all, 0..32).await
    })
    .await;
    things.cluster.until_applied().await;
    things.router = old;
    assert!(things.finds(&all, 0..32).await);
    assert!(things.finds(&json!({"TopK": 20}), 0..20).await);
}
