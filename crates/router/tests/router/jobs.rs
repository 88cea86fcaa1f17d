//! Exports to a bucket, and imports from one.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use api::v1::DynamodbRequest;
use backup::MemoryStore;
use coordination::registry;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};

use crate::support::cluster::{Client, Cluster};
use crate::support::refusing::Refusing;
use crate::support::{error, eventually, now_millis};

const ITEMS: usize = 100;

struct Site {
    cluster: Cluster,
    options: router::Options,
    router: Client,
    bucket: Arc<Refusing>,
}

fn item(number: usize) -> Value {
    json!({"p": {"S": format!("item {number}")}, "g": {"S": "all"}, "n": {"N": number.to_string()}})
}

fn lines(numbers: Range<usize>) -> String {
    let lines = numbers.map(|number| json!({"Item": item(number)}).to_string() + "\n");
    lines.collect()
}

fn items(numbers: Range<usize>) -> BTreeSet<String> {
    numbers.map(|number| item(number).to_string()).collect()
}

fn import(table: &str, prefix: &str) -> Value {
    let key = |name| json!([{"AttributeName": name, "KeyType": "HASH"}]);
    json!({
        "S3BucketSource": {"S3Bucket": "bucket", "S3KeyPrefix": prefix},
        "InputFormat": "DYNAMODB_JSON",
        "TableCreationParameters": {
            "TableName": table,
            "BillingMode": "PAY_PER_REQUEST",
            "AttributeDefinitions": (["p", "g"].map(|it| json!({"AttributeName": it, "AttributeType": "S"}))),
            "KeySchema": key("p"),
            "GlobalSecondaryIndexes": [{"IndexName": "by-g", "KeySchema": key("g"), "Projection": {"ProjectionType": "ALL"}}],
        },
    })
}

fn export(prefix: &str) -> Value {
    let arn = "arn:aws:dynamodb:local:000000000000:table/source";
    json!({"TableArn": arn, "S3Bucket": "bucket", "S3Prefix": prefix})
}

/// The one member of a response.
fn inner(response: &Value) -> Value {
    response
        .as_object()
        .unwrap()
        .values()
        .next()
        .unwrap()
        .clone()
}

impl Site {
    async fn start() -> Self {
        let cluster = Cluster::start(3).await;
        let bucket = Refusing::new();
        let mut options = cluster.options();
        let mut dynamodb = router::DynamoDb::new("127.0.0.1:0".parse().unwrap());
        dynamodb.default_shards = Some(2);
        options.dynamodb = Some(dynamodb);
        options.backup_store = Some(Arc::new(MemoryStore::new(now_millis)));
        options
            .export_buckets
            .insert("bucket".to_owned(), bucket.clone());
        let timing = &mut options.timing.backups;
        (timing.file_bytes, timing.check_every) = (300, Duration::from_millis(10));
        timing.busy_round_every = Duration::from_millis(50);
        let router = Client::start(options.clone()).await;
        Self {
            cluster,
            options,
            router,
            bucket,
        }
    }

    /// Stops the only router, and starts another one.
    async fn replace_controller(self) -> Self {
        self.router.router.shutdown().await;
        self.bucket.allow(usize::MAX);
        let router = Client::start(self.options.clone()).await;
        Self { router, ..self }
    }

    async fn attempt(&self, operation: &str, request: Value) -> Result<Value, String> {
        let request = DynamodbRequest {
            operation: operation.to_owned(),
            body: request.to_string().into(),
        };
        match self.router.key_value().dynamodb(request).await {
            Ok(response) => Ok(serde_json::from_slice(&response.into_inner().body).unwrap()),
            Err(status) => Err(error(&status).message),
        }
    }

    async fn call(&self, operation: &str, request: Value) -> Value {
        self.attempt(operation, request).await.unwrap()
    }

    async fn refuses(&self, operation: &str, request: Value, problem: &str) {
        let error = self.attempt(operation, request).await.unwrap_err();
        assert!(error.contains(problem), "{error}");
    }

    /// Waits for the end of the job in this response, and returns its description.
    async fn end(&self, begun: &Value) -> Value {
        let mut job = inner(begun);
        let kind = if job["ExportArn"].is_string() {
            "Export"
        } else {
            "Import"
        };
        let request = json!({format!("{kind}Arn"): job[format!("{kind}Arn")]});
        eventually("the job ends", async || {
            job = inner(&self.call(&format!("Describe{kind}"), request.clone()).await);
            job[format!("{kind}Status")] != "IN_PROGRESS"
        })
        .await;
        job
    }

    async fn run(&self, operation: &str, request: Value) -> Value {
        self.end(&self.call(operation, request).await).await
    }

    /// Reads through the index, so that is checked too.
    async fn items(&self, table: &str) -> BTreeSet<String> {
        self.cluster.until_applied().await;
        let page = self
            .call("Scan", json!({"TableName": table, "IndexName": "by-g"}))
            .await;
        let mut items = page["Items"].clone();
        items.sort_all_objects();
        items
            .as_array()
            .unwrap()
            .iter()
            .map(Value::to_string)
            .collect()
    }

    /// Also the hidden ones.
    async fn tables(&self) -> Vec<String> {
        let tables = self.router.list("", 100).await.unwrap().tables;
        tables.into_iter().map(|table| table.name).collect()
    }

    /// Fills the table `source`, and waits until it can be exported.
    async fn prepare_source(&self) {
        self.bucket.write("source", lines(0..ITEMS)).await;
        self.run("ImportTable", import("source", "source")).await;
        self.refuses("ExportTableToPointInTime", export(""), "not enabled")
            .await;
        let on = json!({"TableName": "source", "PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": true}});
        self.call("UpdateContinuousBackups", on.clone()).await;
        eventually("the table can be restored", async || {
            let state = self.call("DescribeContinuousBackups", on.clone()).await;
            state.to_string().contains("LatestRestorableDateTime")
        })
        .await;
    }

    async fn until_no_hidden_table(&self) {
        eventually("the export's table is deleted", async || {
            !self.tables().await.concat().contains(".export-")
        })
        .await;
    }

    async fn until_table_has_failed(&self, table: &str, reason: &str) {
        eventually("the table shows the failure", async || {
            let status = self.router.status().await.unwrap();
            let mut tables = status.backups.iter();
            tables.any(|it| it.table == table && it.trouble.contains(reason))
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_and_its_import_survive_their_controllers() {
    let site = Site::start().await;
    site.prepare_source().await;
    site.bucket.allow(3);
    let begun = site.call("ExportTableToPointInTime", export("out/")).await;
    assert_eq!(inner(&begun)["ExportStatus"], "IN_PROGRESS");
    site.call(
        "PutItem",
        json!({"TableName": "source", "Item": item(ITEMS)}),
    )
    .await;
    site.bucket.until_refused().await;
    let hidden = site
        .tables()
        .await
        .into_iter()
        .find(|it| it.contains(".export-"))
        .unwrap();
    assert_eq!(
        site.call("ListTables", json!({})).await["TableNames"],
        json!(["source"])
    );
    for operation in ["Scan", "DescribeTable", "DeleteTable"] {
        site.attempt(operation, json!({"TableName": hidden}))
            .await
            .unwrap_err();
    }

    let site = site.replace_controller().await;
    let job = site.end(&begun).await;
    assert_eq!(job["ItemCount"], ITEMS, "{job}");
    site.until_no_hidden_table().await;
    let data = job["ExportManifest"]
        .as_str()
        .unwrap()
        .replace("manifest-summary.json", "data/");

    site.bucket.allow(3);
    let begun = site.call("ImportTable", import("copy", &data)).await;
    site.bucket.until_refused().await;
    let site = site.replace_controller().await;
    let job = site.end(&begun).await;
    // The second controller has left no file twice, and counted no item twice.
    assert_eq!(
        (&job["ImportStatus"], &job["ImportedItemCount"]),
        (&json!("COMPLETED"), &json!(ITEMS)),
        "{job}"
    );
    assert_eq!(site.items("copy").await, items(0..ITEMS));
}

#[tokio::test(flavor = "multi_thread")]
async fn status_says_why_an_export_waits() {
    let site = Site::start().await;
    site.prepare_source().await;
    let other = Client::start(site.options.clone()).await;
    let is_named = async || {
        let notices = other.status().await.unwrap().notices;
        let why = "of table source waits: bucket bucket fails: ";
        notices
            .iter()
            .any(|it| it.starts_with("Export ") && it.contains(why))
    };
    site.bucket.allow(0);
    let begun = site.call("ExportTableToPointInTime", export("")).await;
    eventually("another router has the reason", &is_named).await;

    site.bucket.allow(usize::MAX);
    assert_eq!(site.end(&begun).await["ExportStatus"], "COMPLETED");
    eventually("the notice is gone", async || !is_named().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_keeps_the_good_items_and_names_the_first_bad_one() {
    let site = Site::start().await;
    let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
    write!(packed, "{}secret\n{}", lines(0..2), lines(2..40)).unwrap();
    site.bucket
        .write("in/part-1.gz", packed.finish().unwrap())
        .await;
    site.bucket
        .write(
            "in/part-2/more",
            lines(40..50) + r#"{"Item":{"p":{"S":"a"},"g":{"N":"1"}}}"#,
        )
        .await;
    site.bucket.write("in/other", lines(50..60)).await;
    site.bucket.allow(0);
    let begun = site.call("ImportTable", import("books", "in/part")).await;
    site.bucket.until_refused().await;
    let later = now_millis();
    eventually("the clock has moved", async || now_millis() > later).await;
    site.bucket.write("in/part-0", lines(60..70)).await;

    let site = site.replace_controller().await;
    let job = site.end(&begun).await;
    assert_eq!(
        (&job["FailureCode"], &job["ErrorCount"]),
        (&json!("ItemValidationError"), &json!(2)),
        "{job}"
    );
    let message = job["FailureMessage"].as_str().unwrap();
    assert!(
        message.contains("in/part-1.gz, line 3") && !message.contains("secret"),
        "{message}"
    );
    assert_eq!(site.items("books").await, items(0..50));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_repeats_its_job_and_an_unknown_bucket_gives_no_table() {
    let site = Site::start().await;
    let mut request = import("empty", "nothing");
    request["ClientToken"] = "one".into();
    let (first, second) = tokio::join!(
        site.run("ImportTable", request.clone()),
        site.run("ImportTable", request.clone())
    );
    assert_eq!(
        (&first["ImportStatus"], &first),
        (&json!("COMPLETED"), &second)
    );
    assert_eq!(site.run("ImportTable", request.clone()).await, first);
    assert_eq!(site.items("empty").await, items(0..0));
    site.refuses("ImportTable", import("empty", "nothing"), "already exists")
        .await;

    request["TableCreationParameters"]["TableName"] = "other".into();
    request["S3BucketSource"]["S3Bucket"] = "unknown".into();
    site.refuses("ImportTable", request.clone(), "ClientToken")
        .await;
    let mut ion = request.clone();
    ion["InputFormat"] = "ION".into();
    site.refuses("ImportTable", ion.clone(), "ClientToken")
        .await;
    ion["ClientToken"] = "two".into();
    site.refuses("ImportTable", ion, "not support ION").await;
    request["ClientToken"] = "two".into();
    let job = site.run("ImportTable", request).await;
    assert_eq!(job["FailureCode"], "S3NoSuchBucket");
    assert!(
        job["FailureMessage"]
            .to_string()
            .contains("--export-buckets")
    );
    assert_eq!(
        site.call("ListTables", json!({})).await["TableNames"],
        json!(["empty"])
    );
    site.refuses("ImportTable", import("outside", "../a"), "s3KeyPrefix")
        .await;

    let list = site.call("ListImports", json!({})).await;
    assert_eq!(list["ImportSummaryList"].as_array().unwrap().len(), 2);
    // The right for one table must not show the job of another.
    let forged = job["ImportArn"]
        .as_str()
        .unwrap()
        .replace("/other/", "/empty/");
    site.refuses("DescribeImport", json!({"ImportArn": forged}), "not found")
        .await;

    let mut site = site;
    site.options.timing.backups.day = Duration::ZERO;
    let site = site.replace_controller().await;
    eventually("the jobs expire", async || {
        site.call("ListImports", json!({})).await == json!({"ImportSummaryList": []})
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_ends_when_its_table_its_files_or_its_record_are_gone() {
    let site = Site::start().await;
    site.bucket.write("file", lines(0..ITEMS)).await;
    site.bucket.allow(0);
    let mut begun = Vec::new();
    for table in ["deleted", "lost", "changed"] {
        begun.push(site.call("ImportTable", import(table, "file")).await);
        eventually("the table exists", async || {
            site.tables().await.contains(&table.to_owned())
        })
        .await;
    }
    site.bucket.until_refused().await;
    site.call("DeleteTable", json!({"TableName": "deleted"}))
        .await;
    assert_eq!(site.end(&begun[0]).await["ImportStatus"], "CANCELLED");

    let arn = inner(&begun[1])["ImportArn"].clone();
    let id = arn
        .as_str()
        .unwrap()
        .rsplit('/')
        .next()
        .unwrap()
        .parse()
        .unwrap();
    registry::remove_job(&*site.cluster.store.session(), id)
        .await
        .unwrap();
    site.until_table_has_failed("lost", "its import is lost")
        .await;

    site.bucket.write("file", lines(0..ITEMS + 1)).await;
    site.bucket.allow(usize::MAX);
    assert_eq!(site.end(&begun[2]).await["FailureCode"], "S3ObjectsChanged");
    site.until_table_has_failed("changed", "files were changed")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_stays_away_fails_an_export_which_leaves_no_table() {
    let mut site = Site::start().await;
    site.options.timing.backups.job_patience = Duration::from_millis(50);
    let site = site.replace_controller().await;
    site.prepare_source().await;
    site.bucket.allow(2);
    let job = site.run("ExportTableToPointInTime", export("")).await;
    assert_eq!(job["FailureCode"], "S3Unavailable", "{job}");
    site.until_no_hidden_table().await;

    // The next controller has no backup store.
    let mut site = site;
    site.options.timing.backups.job_patience = Duration::from_hours(1);
    let mut site = site.replace_controller().await;
    site.bucket.allow(0);
    let begun = site.call("ExportTableToPointInTime", export("")).await;
    site.options.timing.backups.job_patience = Duration::from_millis(50);
    site.options.backup_store = None;
    let site = site.replace_controller().await;
    assert_eq!(site.end(&begun).await["FailureCode"], "RestoreFailed");
    site.until_no_hidden_table().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_of_csv_continues_within_a_file_and_counts_its_text() {
    let site = Site::start().await;
    let rows: Vec<_> = (0..ITEMS)
        .map(|it| format!("item {it}|all|{it}|\n"))
        .collect();
    let text = format!("p|g|n|empty\n{}", rows.concat());
    site.bucket.write("rows", text.clone()).await;
    let mut request = import("books", "rows");
    request["InputFormat"] = "CSV".into();
    request["InputFormatOptions"] = json!({"Csv": {"Delimiter": "|"}});
    let table = &mut request["TableCreationParameters"];
    table["AttributeDefinitions"][1] = json!({"AttributeName": "n", "AttributeType": "N"});
    table["GlobalSecondaryIndexes"][0]["KeySchema"][0]["AttributeName"] = "n".into();
    site.bucket.allow(3);
    let begun = site.call("ImportTable", request).await;
    site.bucket.until_refused().await;

    let site = site.replace_controller().await;
    let job = site.end(&begun).await;
    assert_eq!(job["TableId"], inner(&begun)["TableId"]);
    assert_eq!(job["ProcessedItemCount"], ITEMS, "{job}");
    assert_eq!(job["ProcessedSizeBytes"], text.len());
    assert_eq!(site.items("books").await, items(0..ITEMS));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_runs_only_on_a_router_with_its_bucket_and_waits_for_one() {
    let mut site = Site::start().await;
    let at = |url: &str| [("bucket".to_owned(), url.to_owned())].into();
    let (mut right, mut wrong) = (site.options.clone(), site.options.clone());
    (right.export_bucket_urls, wrong.export_bucket_urls) = (at("file:///a"), at("file:///b"));
    wrong
        .export_buckets
        .insert("bucket".to_owned(), Refusing::new());
    site.options.export_buckets.clear();
    let site = site.replace_controller().await;
    let until_notice = async |words: &str| {
        eventually(words, async || {
            site.router
                .status()
                .await
                .unwrap()
                .notices
                .concat()
                .contains(words)
        })
        .await;
    };
    let first = Client::start(right.clone()).await;
    let second = Client::start(right.clone()).await;
    let wrong = Client::start(wrong).await;
    until_notice("gets no work for bucket bucket, because it has file:///b").await;
    site.bucket.write("file", lines(0..ITEMS)).await;
    let job = site.run("ImportTable", import("early", "file")).await;
    assert_eq!(job["ImportedItemCount"], ITEMS, "{job}");
    wrong.router.shutdown().await;
    second.router.shutdown().await;

    site.bucket.allow(3);
    let begun = site.call("ImportTable", import("books", "file")).await;
    site.bucket.until_refused().await;
    until_notice(&format!("books runs on router {}.", first.router.address())).await;
    first.router.shutdown().await;
    until_notice("books waits: no router has bucket bucket").await;
    site.bucket.allow(usize::MAX);
    let _next = Client::start(right).await;
    assert_eq!(site.end(&begun).await["ImportedItemCount"], ITEMS);
    // The router that took the calls lacks the bucket, but has noted that others had it.
    let session = site.cluster.store.session();
    let jobs = registry::read_jobs(&*session).await.unwrap();
    let noted: Vec<_> = jobs.entries.values().map(|it| it.had_bucket).collect();
    assert_eq!(noted, [true, true]);
    assert_eq!(site.items("books").await, items(0..ITEMS));
}
