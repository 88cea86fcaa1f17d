//! `BeginChanges`, `GetChanges` and `EndChanges`.

use super::*;

const GONE: &str = "no longer kept";

pub(super) fn period(from: u64, to: u64) -> Value {
    json!({"FromTime": seconds(from), "ToTime": seconds(to)})
}

impl Site {
    /// Returns the request that names the changes until now.
    async fn begin_changes(&self, from: u64) -> Value {
        let begun = self
            .things
            .call("BeginChanges", period(from, moment().await))
            .await;
        json!({"ChangesId": begun["ChangesId"]})
    }

    async fn until_ready(&self, changes: &Value) {
        let request = merged(changes.clone(), &json!({"StatusOnly": true}));
        eventually("the changes are loaded", async || {
            let status = self.things.call("GetChanges", request.clone()).await;
            assert_eq!(status.get("Changes"), None);
            status["Status"] == "READY"
        })
        .await;
    }
}

#[tokio::test]
async fn any_router_gives_the_next_page_and_leaves_out_equal_images() {
    let mut site = Site::tuned(|_| {}, |it| it.timing.backups.file_bytes = 1 << 20).await;
    let large = "x".repeat(300_000);
    let keys = ["p=b s=1", "p=b s=2", "p=b s=3", "p=c s=1", "p=dd s=1"];
    for key in keys {
        site.things.put(key).await;
    }
    let from = site.update().await;
    site.things.put("p=a s=a v=old").await;
    for key in keys {
        site.things.put(&format!("{key} v={large}")).await;
    }
    let mut request = site.begin_changes(from).await;
    site.until_ready(&request).await;
    let mut lines = Vec::new();
    for is_last in [false, true] {
        let page = site.things.call("GetChanges", request.clone()).await;
        lines.extend_from_slice(page["Changes"].as_array().unwrap());
        assert_eq!(page["NextToken"].is_null(), is_last);
        request["NextToken"] = page["NextToken"].clone();
        site = site.replace_router().await;
    }
    let expected = keys.map(|it| format!("{it}: {it} -> {it} v={large}"));
    assert!(texts(&lines) == expected, "{} lines", lines.len());
    let metadata = &lines[0]["Metadata"];
    assert_eq!(
        metadata["TableId"]["S"],
        site.things.describe().await["TableId"]
    );
    assert_eq!(metadata["TableName"]["S"], TABLE);
    assert_eq!(metadata["EventName"]["S"], "MODIFY");
    assert_eq!(metadata["View"]["S"], "NEW_AND_OLD_IMAGES");
    request["NextToken"] = "other".into();
    site.things
        .refuses("GetChanges", request, "Invalid NextToken")
        .await;
}

#[tokio::test]
async fn changes_are_no_export_and_their_end_frees_their_tables() {
    let site = Site::tuned(|_| {}, |it| it.export_buckets.clear()).await;
    let things = &site.things;
    let changes = site.begin_changes(site.update().await).await;
    site.until_ready(&changes).await;
    assert_eq!(
        things.call("ListExports", json!({})).await["ExportSummaries"],
        json!([])
    );
    let arn = format!("{ARN}/export/{}", changes["ChangesId"].as_str().unwrap());
    things
        .refuses("DescribeExport", json!({"ExportArn": arn}), "not found")
        .await;
    assert_eq!(site.hidden_tables().await, 2);
    for _ in 0..2 {
        things.call("EndChanges", changes.clone()).await;
    }
    things.refuses("GetChanges", changes, GONE).await;
    site.until_no_hidden_table().await;
}

#[tokio::test]
async fn a_lease_ends_unless_requests_renew_it() {
    let site = Site::tuned(
        |_| {},
        |it| it.timing.backups.round_every = Duration::from_millis(500),
    )
    .await;
    let from = site.update().await;
    let renewed = site.begin_changes(from).await;
    site.until_ready(&renewed).await;
    let abandoned = site.begin_changes(from).await;
    for count in [4, 2] {
        eventually("the later job's tables come and go", async || {
            site.until_ready(&renewed).await;
            site.hidden_tables().await == count
        })
        .await;
    }
    site.things.refuses("GetChanges", abandoned, GONE).await;
    let page = site.things.call("GetChanges", renewed).await;
    assert_eq!(texts(page["Changes"].as_array().unwrap()), [UPDATE]);
}

#[tokio::test]
async fn no_other_table_stands_in_for_that_of_the_changes() {
    let site = Site::start().await;
    let things = &site.things;
    let from = site.update().await;
    let changes = site.begin_changes(from).await;
    things.create("other", "", &json!({})).await;
    let of_other = merged(changes.clone(), &json!({"TableName": "other"}));
    things.refuses("GetChanges", of_other.clone(), GONE).await;
    things.call("EndChanges", of_other).await;
    site.until_ready(&changes).await;
    site.replace_table().await;
    things.refuses("GetChanges", changes, GONE).await;
    things
        .refuses(
            "BeginChanges",
            period(from, moment().await),
            "before table things was created",
        )
        .await;
}

#[tokio::test]
async fn the_arn_of_a_history_names_the_changes_of_an_earlier_table() {
    let site = Site::start().await;
    let things = &site.things;
    let from = site.update().await;
    let earlier = things.describe().await["TableId"].take();
    site.replace_table().await;
    things.put("p=other s=a").await;
    let mut arn = Value::Null;
    eventually("the history is listed", async || {
        let listed = things.listed(json!({"BackupType": "SYSTEM"})).await;
        arn = listed.first().map_or_default(|it| it["BackupArn"].clone());
        !arn.is_null()
    })
    .await;

    let too_late = merged(period(from, moment().await), &json!({"TableName": arn}));
    things.refuses("BeginChanges", too_late, "times from").await;
    let request = json!({"TableName": arn, "FromTime": seconds(from)});
    let begun = things.call("BeginChanges", request).await;
    let changes = json!({"TableName": arn, "ChangesId": begun["ChangesId"]});
    site.until_ready(&changes).await;
    let page = things.call("GetChanges", changes).await;
    assert_eq!(texts(page["Changes"].as_array().unwrap()), [UPDATE]);
    assert_eq!(page["Changes"][0]["Metadata"]["TableId"]["S"], earlier);
}
