//! The requests of exports to a bucket and of imports from one. [`describe`] and [`List`] write the
//! responses.

pub mod changes;
mod csv;
mod description;
mod ion;
mod line;
mod period;
#[cfg(test)]
mod tests;
mod tree_size;

use items::{EncodedItem, KeySchema, ValueRef, View};
use model::job::{BucketEncryption, Job, JobId};
use model::{Action, Condition, Key, Table, TableName, Write, limits};
use serde_json::{Map, Value};

use crate::backup::BackupArn;
use crate::constraints::{Constraints, Member};
use crate::json::{Json, Place};
use crate::table::CreateTable;
use crate::{Error, Exception, Region, attribute, backup, index, key, member, table_name};

pub use csv::Csv;
pub use description::{List, describe, names_in_summary};
pub use line::{ItemChange, write_ion_item};
pub use period::WantedPeriod;

/// The paths of the files must fit into S3's 1024 bytes.
const MAX_EXPORT_PREFIX_BYTES: usize = 900;
/// Keeps a job's record small.
const MAX_REQUEST_BYTES: usize = 32 << 10;
/// No item's JSON needs more memory as a tree.
const MAX_TREE_BYTES: usize = 64 << 20;
/// The limit of an import that is not [wide](Job::is_wide).
const NARROW_TREE_BYTES: usize = 32 << 20;

/// The members of requests that the descriptions repeat.
const EXPORT_MEMBERS: [&str; 8] = [
    "ExportTime",
    period::SPECIFICATION,
    "S3Bucket",
    "S3BucketOwner",
    "S3Prefix",
    "S3SseAlgorithm",
    "S3SseKmsKeyId",
    "TableArn",
];
const IMPORT_MEMBERS: [&str; 5] = [
    "InputCompressionType",
    "InputFormat",
    OPTIONS,
    "S3BucketSource",
    PARAMETERS,
];
const OPTIONS: &str = "InputFormatOptions";
const PARAMETERS: &str = "TableCreationParameters";

/// The kinds of jobs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// `ExportTableToPointInTime`
    Export,
    /// `ImportTable`
    Import,
}

impl Kind {
    /// The kind of a job.
    pub fn of(job: &Job) -> Self {
        if job.export.is_some() {
            Self::Export
        } else {
            Self::Import
        }
    }

    /// As in the names of members.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Export => "Export",
            Self::Import => "Import",
        }
    }

    /// What stands between a table's ARN and a job's id.
    fn separator(self) -> &'static str {
        match self {
            Self::Export => "/export/",
            Self::Import => "/import/",
        }
    }

    /// There is no such job.
    pub fn not_found(self) -> Error {
        let exception = match self {
            Self::Export => Exception::ExportNotFound,
            Self::Import => Exception::ImportNotFound,
        };
        Error::new(exception, format!("{} not found", self.name()))
    }

    /// The request's token belongs to a job with other parameters.
    pub fn conflict(self) -> Error {
        let exception = match self {
            Self::Export => Exception::ExportConflict,
            Self::Import => Exception::ImportConflict,
        };
        let message =
            "This ClientToken was used with other parameters in the last 8 hours: use a new one";
        Error::new(exception, message)
    }

    /// The table and the id in a request's `ExportArn` or `ImportArn`. The id is `None` if no job
    /// of this server has such a one.
    pub fn arn(self, request: &Json<'_>) -> Result<(TableName, Option<JobId>), Error> {
        let name = format!("{}Arn", self.name());
        let arn = member::required(request, &name)?.as_str()?;
        let parts = arn.rsplit_once(self.separator()).and_then(|(table, id)| {
            let table = table_name::in_arn(table)?.parse().ok()?;
            Some((table, id.parse().ok()))
        });
        parts.ok_or_else(|| {
            let separator = self.separator();
            Error::validation(format!("Invalid {name}: it looks like arn:aws:dynamodb:REGION:ACCOUNT:table/NAME{separator}ID"))
        })
    }
}

/// A request for a new job. Most fields are those of [`Job`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct NewJob {
    pub kind: Kind,
    pub table: TableName,
    pub bucket: String,
    pub prefix: String,
    pub token: Option<String>,
    pub request: String,
    /// `ExportTime`
    pub at: Option<u64>,
    /// The region of an export.
    pub region: String,
    pub is_ion: bool,
    pub encryption: Option<BucketEncryption>,
    pub period: Option<WantedPeriod>,
    /// The history that `BeginChanges` names in place of a table.
    pub history: Option<Box<BackupArn>>,
    /// An export's `TableArn`, as the request spells it.
    arn: Option<String>,
    /// The request is valid, but asks for something that this server lacks. The caller returns this
    /// error unless the token is in use, because DynamoDB reports that conflict.
    pub unsupported: Option<Error>,
}

impl NewJob {
    fn new(kind: Kind, table: TableName) -> Self {
        Self {
            kind,
            table,
            bucket: String::new(),
            prefix: String::new(),
            token: None,
            request: String::new(),
            at: None,
            region: String::new(),
            is_ion: false,
            encryption: None,
            period: None,
            history: None,
            arn: None,
            unsupported: None,
        }
    }

    /// `ExportTableToPointInTime`
    pub fn export(request: &Json<'_>, region: Region<'_>, is_local: bool) -> Result<Self, Error> {
        let (mut constraints, member) = (Constraints::default(), Member::request(request));
        constraints.required(&member, &["TableArn"])?;
        let table = constraints.name(&member, "TableArn")?;
        let (bucket, prefix) = place(
            &mut constraints,
            &member,
            ("S3Prefix", MAX_EXPORT_PREFIX_BYTES),
        )?;
        let format = constraints.choice(&member, "ExportFormat", &["DYNAMODB_JSON", "ION"])?;
        let kind = constraints.choice(
            &member,
            "ExportType",
            &["FULL_EXPORT", "INCREMENTAL_EXPORT"],
        )?;
        let algorithm = constraints.choice(&member, "S3SseAlgorithm", &["AES256", "KMS"])?;
        let kms_key = constraints.text(&member, "S3SseKmsKeyId", 1..=2048, str::len)?;
        let token = token(&mut constraints, &member)?;
        constraints.check()?;
        let period = WantedPeriod::parse(request, kind, is_local)?;
        let is_ion = format == Some("ION");
        let encryption = match (algorithm, kms_key) {
            (Some("AES256"), Some(_)) if !is_local => {
                return Err(Error::validation(
                    "S3SseKmsKeyId needs the S3SseAlgorithm KMS",
                ));
            }
            (Some("AES256"), _) => Some(BucketEncryption::Aes256),
            (None, None) => None,
            (_, key) => Some(BucketEncryption::Kms(key.map(str::to_owned))),
        };
        let supported =
            refuse_members(request, &["FilterSpecification"]).and(refuse_owner(request, is_local));
        // A request that names the default format repeats one that does not.
        let mut members = EXPORT_MEMBERS.to_vec();
        members.extend(is_ion.then_some("ExportFormat"));
        let table = table.ok_or_else(|| Error::validation("Invalid TableArn"))?;
        Ok(Self {
            bucket,
            prefix,
            token,
            request: kept(request, &members)?,
            at: backup::millis(request, "ExportTime")?,
            region: region.name().to_owned(),
            is_ion,
            encryption,
            period,
            arn: member::text(request, "TableArn")?.map(str::to_owned),
            unsupported: supported.err(),
            ..Self::new(Kind::Export, table)
        })
    }

    /// `ImportTable`
    pub fn import(request: &Json<'_>, is_local: bool) -> Result<Self, Error> {
        let (mut constraints, member) = (Constraints::default(), Member::request(request));
        constraints.required(&member, &["S3BucketSource", "InputFormat", PARAMETERS])?;
        let source = member.get("S3BucketSource")?;
        let source = source.map(|it| place(&mut constraints, &it, ("S3KeyPrefix", 1024)));
        let (bucket, prefix) = source.transpose()?.unwrap_or_default();
        let format =
            constraints.choice(&member, "InputFormat", &["DYNAMODB_JSON", "ION", "CSV"])?;
        let compression =
            constraints.choice(&member, "InputCompressionType", &["GZIP", "ZSTD", "NONE"])?;
        let token = token(&mut constraints, &member)?;
        constraints.check()?;
        let source = member::required(request, "S3BucketSource")?;
        let supported = refuse(format, "ION", "use DYNAMODB_JSON or CSV")
            .and(refuse_owner(source, is_local))
            .and(refuse(compression, "ZSTD", "use GZIP or NONE"));
        let parameters = member::required(request, PARAMETERS)?;
        let foreign = [
            "LocalSecondaryIndexes",
            "StreamSpecification",
            "Tags",
            "DeletionProtectionEnabled",
        ];
        refuse_members(parameters, &foreign)?;
        let table = imported_table(parameters, 0, is_local)?;
        let kept = kept(request, &IMPORT_MEMBERS)?;
        // Only to refuse bad options at once.
        Csv::parse(request)?;
        Ok(Self {
            bucket,
            prefix,
            token,
            request: kept,
            unsupported: supported.err(),
            ..Self::new(Kind::Import, table.name)
        })
    }
}

/// The bucket and the prefix.
fn place(
    constraints: &mut Constraints,
    object: &Member<'_>,
    (prefix, longest): (&str, usize),
) -> Result<(String, String), Error> {
    constraints.required(object, &["S3Bucket"])?;
    constraints.text(object, "S3BucketOwner", 12..=12, str::len)?;
    let is_name = |name: &str| {
        name.bytes()
            .all(|it| it.is_ascii_alphanumeric() || b"._-".contains(&it))
    };
    let rule =
        "Member must satisfy regular expression pattern: ^[a-z0-9A-Z]+[\\.\\-\\w]*[a-z0-9A-Z]+$";
    let bucket = checked(constraints, object, "S3Bucket", 1..=255, (is_name, rule))?;
    let rule = "Member must be a path in the bucket, without a leading /, //, ., .., \\ or control characters";
    let prefix = checked(constraints, object, prefix, 0..=longest, (is_inside, rule))?;
    Ok((bucket.unwrap_or_default(), prefix.unwrap_or_default()))
}

/// Whether all paths that begin like this are in the bucket, which may be a directory.
fn is_inside(prefix: &str) -> bool {
    let mut components = prefix.split_terminator('/');
    components.all(|it| !matches!(it, "" | "." | ".."))
        && !prefix.contains(|it: char| it.is_control() || it == '\\')
}

fn token(constraints: &mut Constraints, request: &Member<'_>) -> Result<Option<String>, Error> {
    let rule = "Member must satisfy regular expression pattern: ^[^\\$]+$";
    checked(
        constraints,
        request,
        "ClientToken",
        1..=1024,
        (|it| !it.contains('$'), rule),
    )
}

/// A text of such a length that follows a rule.
fn checked(
    constraints: &mut Constraints,
    object: &Member<'_>,
    name: &str,
    length: std::ops::RangeInclusive<usize>,
    (follows, rule): (fn(&str) -> bool, &str),
) -> Result<Option<String>, Error> {
    let text = constraints.text(object, name, length, str::len)?;
    if let Some((member, text)) = object
        .get(name)?
        .zip(text)
        .filter(|(_, text)| !follows(text))
    {
        constraints.broken(&member, &text.escape_debug().to_string(), rule);
    }
    Ok(text.map(str::to_owned))
}

fn refuse(found: Option<&str>, refused: &str, advice: &str) -> Result<(), Error> {
    if found == Some(refused) {
        return Err(Error::invalid_value(&format!(
            "this server does not support {refused}: {advice}"
        )));
    }
    Ok(())
}

/// To accept this member would promise a protection that the files don't get. `local` promises
/// nothing, and takes it so that deployment code runs.
fn refuse_owner(object: &Json<'_>, is_local: bool) -> Result<(), Error> {
    let name = "S3BucketOwner";
    let found = object.get(name).filter(|_| !is_local).map(|_| name);
    refuse(
        found,
        name,
        "leave it out, as --export-buckets fixes the buckets",
    )
}

fn refuse_members(object: &Json<'_>, names: &[&str]) -> Result<(), Error> {
    match names.iter().find(|name| object.get(name).is_some()) {
        Some(name) => Err(Error::invalid_value(&format!(
            "this operation does not support {name}: leave it out"
        ))),
        None => Ok(()),
    }
}

/// These members of the request as JSON, in a form that does not depend on their order.
fn kept(request: &Json<'_>, names: &[&str]) -> Result<String, Error> {
    let member = |name: &&str| {
        Some((
            (*name).to_owned(),
            serde_json::to_value(request.get(name)?).ok()?,
        ))
    };
    let mut kept = Value::Object(names.iter().filter_map(member).collect::<Map<_, _>>());
    kept.sort_all_objects();
    let kept = kept.to_string();
    if kept.len() > MAX_REQUEST_BYTES {
        return Err(Error::validation(
            "The parameters have more than 32 KiB: add some indexes later, with UpdateTable",
        ));
    }
    Ok(kept)
}

/// The table of an export does not exist. The message repeats its ARN.
pub fn table_not_found(new: &NewJob) -> Error {
    let arn = new.arn.as_deref().unwrap_or_default().escape_debug();
    let message = format!("Table not found: {:.1024}", arn.to_string());
    Error::new(Exception::TableNotFound, message)
}

/// The table that an import creates.
pub fn new_table(job: &Job, is_local: bool) -> Result<CreateTable, Error> {
    let request = Json::parse(job.request.as_bytes())?;
    let parameters = member::required(&request, PARAMETERS)?;
    imported_table(parameters, job.id.millis, is_local)
}

fn imported_table(
    parameters: &Json<'_>,
    now_millis: u64,
    is_local: bool,
) -> Result<CreateTable, Error> {
    let mut table = CreateTable::parse(parameters, now_millis)?;
    if is_local && let Some(wanted) = parameters.get("SSESpecification") {
        crate::table::encryption::apply_to_new(wanted, &mut table.settings)?;
    }
    Ok(table)
}

/// Checks an item of an import as a put does. The error quotes none of its values.
pub fn item(json: &str, table: &Table, is_wide: bool) -> Result<(Key, bytes::Bytes), String> {
    let too_large = || "the item has more than 400 KB".to_owned();
    let most = if is_wide {
        MAX_TREE_BYTES
    } else {
        NARROW_TREE_BYTES
    };
    if tree_size::exceeds(json.as_bytes(), most) {
        return Err(too_large());
    }
    let invalid = |_| "this is no valid item: a value lacks its type, or does not fit it";
    let json = Json::parse_at(json.as_bytes(), Place::Item).map_err(invalid)?;
    let item = attribute::parse_item(&json).map_err(invalid)?;
    let fits_as_plain_value =
        || table.settings.schema == KeySchema::plain() && is_plain_value(&item);
    if item.size() > limits::MAX_ITEM_BYTES && !(is_wide && fits_as_plain_value()) {
        return Err(too_large());
    }
    let key = key::of_item(&item, &table.settings.schema).map_err(|it| it.message)?;
    let write = Write {
        key,
        action: Action::Put(item.as_bytes().clone()),
        condition: Condition::Always,
        returns: None,
    };
    index::check(&write, &table.features).map_err(|error| {
        let mut faults = table
            .features
            .indexes()
            .flat_map(|it| it.vector_faults(&item));
        match faults.next() {
            // DynamoDB's text quotes the number.
            Some((name, items::VectorFault::Range(at, _))) => {
                format!("{name}[{at}] is beyond the range of 32-bit floating point numbers")
            }
            _ => error.message,
        }
    })?;
    Ok((write.key, item.into_bytes()))
}

/// Whether a put of gRPC could have written the item. Such a one may have a little over 400 KB.
pub(crate) fn is_plain_value(item: &EncodedItem) -> bool {
    let Some(View::B(value)) = item.get("value").map(ValueRef::view) else {
        return false;
    };
    let expires = item.get("expires").filter(|it| it.kind() == items::Kind::N);
    item.size() <= limits::MAX_PLAIN_ITEM_BYTES
        && value.len() <= limits::MAX_VALUE_BYTES
        && item.iter().count() == 2 + usize::from(expires.is_some())
}
