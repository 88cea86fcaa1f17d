//! One client exports a table again and again, and one imports files. Or both check chains of exports.
//!
//! | property | meaning |
//! |---|---|
//! | `export-equals-table` | the files have each item once, as it was during the call. The manifests count them, and name all files |
//! | `import-equals-files` | the table has the last good item of each key. The description counts each item and byte once |
//! | `jobs-end` | every job ends once nothing fails any more |

mod chains;

use std::collections::BTreeMap;
use std::io::read_to_string;
use std::sync::Arc;
use std::time::Duration;

use backup::{MemoryStore, Store as _};
use bytes::Bytes;
use client::Reason;
use flate2::read::GzDecoder;
use futures::future::join_all;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::Worker;
use super::features::definitions;

/// The clients' name for the bucket.
pub const BUCKET: &str = "bucket";
const SOURCE: &str = "exported";
/// The items of this table fill several data files.
const SOURCE_KEYS: u64 = 12;
/// A file of an import has so many items, which fill many pieces.
const FILE_ITEMS: u64 = 80;
const PAUSE: Duration = Duration::from_millis(200);
/// How long a job may take once nothing fails any more, in microseconds.
const END_TIMEOUT: u64 = 45_000_000;

/// Items by their keys.
type Items = BTreeMap<String, Value>;

/// What the clients do.
#[derive(Debug, Clone, Copy)]
pub enum JobWork {
    ExportsAndImports,
    /// Full and incremental exports, beside transactions.
    Chains,
}

impl JobWork {
    /// How long a day lasts for the routers.
    pub fn day(self) -> Duration {
        match self {
            Self::ExportsAndImports => Duration::from_hours(1),
            Self::Chains => chains::DAY,
        }
    }
}

/// Both clients.
pub struct Jobs {
    exporter: User,
    /// It imports, or writes in transactions.
    writer: User,
}

struct User {
    worker: Worker,
    bucket: Arc<MemoryStore>,
}

impl Jobs {
    /// `worker` makes the client with a number.
    pub fn new(
        bucket: Arc<MemoryStore>,
        mut worker: impl FnMut(u64) -> Option<Worker>,
    ) -> Option<Self> {
        let mut user = |number, bucket| worker(number).map(|worker| User { worker, bucket });
        Some(Self {
            exporter: user(0, Arc::clone(&bucket))?,
            writer: user(1, bucket)?,
        })
    }

    pub async fn set_up(&self) {
        let on = json!({"PointInTimeRecoveryEnabled": true});
        let on = json!({"TableName": SOURCE, "PointInTimeRecoverySpecification": on});
        let worker = &self.exporter.worker;
        while worker.call("UpdateContinuousBackups", &on).await.is_err() {
            let _ = worker.call("CreateTable", &definition(SOURCE)).await;
            sleep(PAUSE).await;
        }
    }

    /// Works until the run stops it.
    pub async fn work(mut self, work: JobWork) {
        match work {
            JobWork::ExportsAndImports => {
                futures::join!(self.exporter.export(), self.writer.import());
            }
            JobWork::Chains => {
                self.writer.fill_source().await;
                futures::join!(
                    Box::pin(self.exporter.export_chains()),
                    self.writer.transact()
                );
            }
        }
    }
}

fn export_request(token: &str) -> Value {
    json!({
        "TableArn": format!("arn:aws:dynamodb:local:000000000000:table/{SOURCE}"),
        "S3Bucket": BUCKET,
        "S3Prefix": "out",
        "ClientToken": token,
    })
}

/// The items in the lines of a full export.
fn items_in(lines: Vec<Value>) -> Vec<Value> {
    lines
        .into_iter()
        .map(|mut line| line["Item"].take())
        .collect()
}

fn definition(table: &str) -> Value {
    json!({
        "TableName": table,
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": definitions(&["p"]),
        "KeySchema": [{"AttributeName": "p", "KeyType": "HASH"}],
    })
}

fn item(key: &str, value: &str) -> Value {
    json!({"p": {"S": key}, "v": {"S": value}})
}

/// The first difference, if `found` does not have each expected item exactly once.
fn difference(mut found: Vec<Value>, expected: &Items) -> Option<String> {
    found.sort_by(|a, b| a["p"]["S"].as_str().cmp(&b["p"]["S"].as_str()));
    if found.len() != expected.len() {
        return Some(format!("{} items, not {}", found.len(), expected.len()));
    }
    let (found, expected) = found.iter().zip(expected.values()).find(|(a, b)| a != b)?;
    Some(format!("{found} in place of {expected}"))
}

impl User {
    /// Repeats a call until it succeeds.
    async fn retry(&self, operation: &str, request: &Value) -> Value {
        loop {
            match self.worker.call(operation, request).await {
                Ok(answer) => return answer,
                Err(error) => self.say(|| format!("{operation} fails: {error}")),
            }
            sleep(PAUSE).await;
        }
    }

    fn say(&self, what: impl FnOnce() -> String) {
        let record = &self.worker.record;
        record.trace.say(record.time.micros(), what);
    }

    /// Waits for the end of the `Export` or `Import` in an answer, and returns its description.
    async fn end(&self, kind: &str, mut answer: Value) -> Option<Value> {
        let (record, mut deadline) = (&self.worker.record, u64::MAX);
        loop {
            let job = answer.as_object()?.values().next()?;
            if job[format!("{kind}Status")] != "IN_PROGRESS" {
                self.say(|| format!("a job has ended: {job}"));
                return Some(job.clone());
            }
            if record.stopped() {
                deadline = deadline.min(record.time.micros() + END_TIMEOUT);
            }
            if record.time.micros() > deadline {
                record.complain("jobs-end", format!("this job does not end: {job}"));
                return None;
            }
            sleep(PAUSE).await;
            let request = json!({format!("{kind}Arn"): job[format!("{kind}Arn")]});
            answer = self.retry(&format!("Describe{kind}"), &request).await;
        }
    }

    async fn export(self) -> Option<()> {
        let mut items = self.write_source(0).await;
        for round in (1..u64::MAX).take_while(|_| !self.worker.record.stopped()) {
            let request = export_request(&round.to_string());
            let begun = self.retry("ExportTableToPointInTime", &request).await;
            let expected = std::mem::replace(&mut items, self.write_source(round).await);
            let job = self.end("Export", begun).await?;
            let wrong = match self.exported(&job).await {
                Some(lines) => difference(items_in(lines), &expected),
                None => Some("no files that fit the manifests".to_owned()),
            };
            if let Some(wrong) = wrong {
                self.worker
                    .complain("export-equals-table", format!("{wrong}: {job}"));
            }
        }
        Some(())
    }

    /// Replaces all items. The condition stops late attempts of earlier rounds.
    async fn write_source(&self, round: u64) -> Items {
        let puts = (0..SOURCE_KEYS).map(|key| async move {
            let item = item(&key.to_string(), &format!("{round:0500}"));
            let put = json!({
                "TableName": SOURCE,
                "Item": item,
                "ConditionExpression": "attribute_not_exists(v) OR v <= :v",
                "ExpressionAttributeValues": {":v": item["v"]},
            });
            self.retry("PutItem", &put).await;
            (key.to_string(), item)
        });
        join_all(puts).await.into_iter().collect()
    }

    async fn file(&self, path: &Value) -> Option<Bytes> {
        self.bucket.get(path.as_str()?, 0..u64::MAX).await.ok()?
    }

    /// The lines of an export. `None` if it has failed, or its files contradict each other.
    async fn exported(&self, job: &Value) -> Option<Vec<Value>> {
        let values = |text: &[u8]| {
            let values = serde_json::Deserializer::from_slice(text).into_iter();
            values.collect::<Result<Vec<Value>, _>>().ok()
        };
        let summary = values(&self.file(&job["ExportManifest"]).await?)?.pop()?;
        let files = values(&self.file(&summary["manifestFilesS3Key"]).await?)?;
        let mut all = Vec::new();
        for file in &files {
            let packed = self.file(&file["dataFileS3Key"]).await?;
            let lines = values(read_to_string(GzDecoder::new(&*packed)).ok()?.as_bytes())?;
            if file["itemCount"] != lines.len() {
                return None;
            }
            all.extend(lines);
        }
        let (folder, _) = job["ExportManifest"].as_str()?.rsplit_once('/')?;
        let (shared, id) = folder.rsplit_once('/')?;
        let folder = if job["ExportType"] == "INCREMENTAL_EXPORT" {
            shared
        } else {
            folder
        };
        let mut stored = self.bucket.list(&format!("{folder}/data"), "").await.ok()?;
        stored.retain(|it| it.path.contains(id));
        let is_counted = summary["itemCount"] == all.len() && job["ItemCount"] == all.len();
        (is_counted && stored.len() == files.len()).then_some(all)
    }

    async fn import(mut self) -> Option<()> {
        let record = self.worker.record.clone();
        for round in (1..u64::MAX).take_while(|_| !record.stopped()) {
            let (table, is_csv) = (format!("imported-{round}"), self.worker.rng.chance(0.5));
            let (mut expected, mut bytes, errors) = (Items::new(), 0, round % 2);
            for (name, rest) in [
                ("a", "\nbad\n".repeat(errors as usize)),
                ("b", String::new()),
            ] {
                let text = self.random_file(is_csv, &mut expected) + &rest;
                bytes += text.len();
                self.bucket
                    .put(&format!("{table}/{name}"), text.into())
                    .await
                    .ok()?;
            }
            let request = json!({
                "S3BucketSource": {"S3Bucket": BUCKET, "S3KeyPrefix": format!("{table}/")},
                "InputFormat": if is_csv { "CSV" } else { "DYNAMODB_JSON" },
                "TableCreationParameters": definition(&table),
                "ClientToken": table,
            });
            let job = self
                .end("Import", self.retry("ImportTable", &request).await)
                .await?;
            let is_counted = job["ImportedItemCount"] == 2 * FILE_ITEMS
                && job["ErrorCount"] == errors
                && job["ProcessedSizeBytes"] == bytes
                && job["FailureCode"].as_str() == (errors > 0).then_some("ItemValidationError");
            let wrong = if is_counted {
                difference(self.scan_and_delete(&table).await, &expected)
            } else {
                Some(format!(
                    "not {} good items and {errors} bad in {bytes} bytes",
                    2 * FILE_ITEMS
                ))
            };
            if let Some(wrong) = wrong {
                record.complain("import-equals-files", format!("{wrong}: {job}"));
            }
        }
        Some(())
    }

    /// Keys repeat, so a load that arrives late or twice would bring back an older item.
    fn random_file(&mut self, is_csv: bool, items: &mut Items) -> String {
        let mut text = String::from(if is_csv { "p,v\n" } else { "" });
        for _ in 0..FILE_ITEMS {
            self.worker.values += 1;
            let key = self.worker.rng.between(1, FILE_ITEMS).to_string();
            let value = format!("two\nlines {:060}", self.worker.values);
            let record = if is_csv {
                format!("{key},\"{value}\"\n")
            } else {
                let end = if self.worker.rng.chance(0.3) {
                    "\n"
                } else {
                    ""
                };
                json!({"Item": item(&key, &value)}).to_string() + end
            };
            text += &record;
            items.insert(key.clone(), item(&key, &value));
        }
        text
    }

    async fn scan_and_delete(&self, table: &str) -> Vec<Value> {
        let name = json!({"TableName": table});
        let (mut request, mut items) = (name.clone(), Vec::new());
        request["ConsistentRead"] = true.into();
        loop {
            let page = self.retry("Scan", &request).await;
            items.extend(page["Items"].as_array().into_iter().flatten().cloned());
            let Some(last) = page.get("LastEvaluatedKey") else {
                break;
            };
            request["ExclusiveStartKey"] = last.clone();
        }
        while let Err(error) = self.worker.call("DeleteTable", &name).await
            && error.reason() != Some(Reason::TableNotFound)
        {
            sleep(PAUSE).await;
        }
        items
    }
}
