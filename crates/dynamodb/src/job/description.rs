//! Describes and lists jobs.

use model::TableName;
use model::job::{BucketEncryption, Job, JobId, Outcome};
use serde_json::{Value, json};

use super::Kind;
use super::period::SPECIFICATION;
use crate::backup::{pick, seconds};
use crate::json::Json;
use crate::table::{arn_in, uuid};
use crate::{Error, Region, member, table_name};

/// The most jobs on a page.
const MAX_PAGE: u32 = 25;
/// SDKs refuse a `NextToken` of `ListImports` with fewer than 112 digits. The last 8 are the rest
/// of the id.
const TIME_DIGITS: usize = 104;

/// The ARNs of an export and of its table, as its first answer had them, and the table's id.
pub fn names_in_summary(job: &Job) -> (String, String, Option<String>) {
    let region = job.export.as_ref().map(|it| Region::new(&it.region));
    names(job, region.unwrap_or_default())
}

fn names(job: &Job, region: Region<'_>) -> (String, String, Option<String>) {
    let table = arn_in(&job.table, region);
    let arn = format!("{table}{}{}", Kind::of(job).separator(), job.id);
    (arn, table, job.table_id.map(uuid))
}

/// The response to the request that begins or describes a job. `manifest` is the path of an
/// export's summary.
pub fn describe(job: &Job, manifest: &str, region: Region<'_>) -> String {
    let mut described = description(job, region);
    if Kind::of(job) == Kind::Import {
        return json!({ "ImportTableDescription": described }).to_string();
    }
    if described["ExportStatus"] == "COMPLETED" {
        described["ExportManifest"] = manifest.into();
        described["ItemCount"] = job.progress.items.into();
        described["BilledSizeBytes"] = job.progress.bytes.into();
    }
    json!({ "ExportDescription": described }).to_string()
}

fn description(job: &Job, region: Region<'_>) -> Value {
    let mut members: serde_json::Map<_, _> = serde_json::from_str(&job.request).unwrap_or_default();
    let mut set = |name: &str, value: Value| {
        if !value.is_null() {
            members.insert(name.to_owned(), value);
        }
    };
    let status = match job.end.as_ref().map(|end| &end.outcome) {
        None => "IN_PROGRESS",
        Some(Outcome::Completed) => "COMPLETED",
        Some(Outcome::Cancelled) => "CANCELLED",
        Some(Outcome::Failed { code, message }) => {
            set("FailureCode", code.as_str().into());
            set("FailureMessage", message.as_str().into());
            "FAILED"
        }
    };
    let (kind, (arn, table_arn, table_id)) = (Kind::of(job).name(), names(job, region));
    set(&format!("{kind}Arn"), arn.into());
    set(&format!("{kind}Status"), status.into());
    set("TableArn", table_arn.into());
    set("TableId", table_id.into());
    set("ClientToken", job.token.as_deref().into());
    set("StartTime", seconds(job.id.millis));
    set(
        "EndTime",
        job.end.as_ref().map(|end| seconds(end.millis)).into(),
    );
    if let Some(export) = &job.export {
        let options = &export.options;
        set("ExportFormat", options.format().into());
        set("ExportType", options.kind().into());
        set(
            "S3SseAlgorithm",
            options
                .encryption
                .as_ref()
                .map(BucketEncryption::algorithm)
                .into(),
        );
        if let Some(period) = &options.period {
            let specification = json!({
                "ExportFromTime": seconds(export.millis),
                "ExportToTime": seconds(period.to_millis),
                "ExportViewType": period.view(),
            });
            set(SPECIFICATION, specification);
            members.remove("ExportTime");
        } else {
            set("ExportTime", seconds(export.millis));
        }
    } else {
        let progress = &job.progress;
        set("ProcessedItemCount", progress.items.into());
        set("ProcessedSizeBytes", progress.bytes.into());
        set(
            "ImportedItemCount",
            progress.items.saturating_sub(progress.errors).into(),
        );
        set("ErrorCount", progress.errors.into());
    }
    members.into()
}

/// `ListExports` or `ListImports`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct List {
    kind: Kind,
    /// Only the jobs of tables with this name. No such table need exist.
    pub table: Option<TableName>,
    before: Option<JobId>,
    limit: usize,
}

impl List {
    /// Reads the request.
    pub fn parse(kind: Kind, request: &Json<'_>) -> Result<Self, Error> {
        let limit = match kind {
            Kind::Export => "MaxResults",
            Kind::Import => "PageSize",
        };
        let limit = member::integer(request, limit, 1..=MAX_PAGE)?.unwrap_or(MAX_PAGE) as usize;
        let table = member::text(request, "TableArn")?.map(table_name::checked);
        let table = table
            .transpose()
            .map_err(|rule| Error::constraint("TableArn", rule))?;
        let id = |token: &str| {
            let (millis, random) = token.split_at_checked(TIME_DIGITS)?;
            Some(JobId {
                millis: u64::from_str_radix(millis, 16).ok()?,
                random: u32::from_str_radix(random, 16).ok()?,
            })
        };
        let invalid = || Error::validation("Invalid NextToken: pass the one of the page before");
        let before = member::text(request, "NextToken")?.map(|it| id(it).ok_or_else(invalid));
        Ok(Self {
            kind,
            table,
            before: before.transpose()?,
            limit,
        })
    }

    /// The page of these jobs, which must come newest first.
    pub fn response<'a>(&self, jobs: impl Iterator<Item = &'a Job>, region: Region<'_>) -> String {
        let (list, members): (_, &[&str]) = match self.kind {
            Kind::Export => (
                "ExportSummaries",
                &["ExportArn", "ExportStatus", "ExportType"],
            ),
            Kind::Import => (
                "ImportSummaryList",
                &[
                    "ImportArn",
                    "ImportStatus",
                    "TableArn",
                    "S3BucketSource",
                    "InputFormat",
                    "StartTime",
                    "EndTime",
                ],
            ),
        };
        let mut jobs = jobs.filter(|job| {
            Kind::of(job) == self.kind
                && job.lease_millis().is_none()
                && self.table.as_ref().is_none_or(|table| *table == job.table)
                && self.before.is_none_or(|before| job.id < before)
        });
        let page: Vec<_> = jobs.by_ref().take(self.limit).collect();
        let summary = |job: &&Job| pick(&description(job, region), members);
        let mut response = json!({ list: page.iter().map(summary).collect::<Value>() });
        if let Some((last, _)) = page.last().zip(jobs.next()) {
            let JobId { millis, random } = last.id;
            response["NextToken"] = format!("{millis:0TIME_DIGITS$x}{random:08x}").into();
        }
        response.to_string()
    }
}
