//! The requests and errors of backups and of point-in-time recovery. [`Backup`] has the responses
//! about a backup, and [`Restore`](crate::table::Restore) both restores.

mod description;
pub mod survey;
#[cfg(test)]
mod tests;

use std::ops::RangeInclusive;

use model::{ArchiveId, ClusterId, Table, TableName, TableSettings};
use serde_json::{Value, json};

use crate::constraints::{Constraints, Member};
use crate::json::Json;
use crate::{Error, Exception, Region, member, stream, table, table_name, tags};

pub(crate) use description::pick;
pub use description::{Backup, Status};

/// The longest recovery period, and the default.
pub const MAX_DAYS: u32 = 35;
/// The most tables that one `CreateBackup` takes.
const MAX_TABLES: usize = 2500;
/// The most backups on a page.
const MAX_PAGE: u32 = 100;

/// A backup's Amazon Resource Name, as a request gives it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupArn {
    text: String,
    /// The table that was backed up.
    pub table: TableName,
    /// See [`key`]. `None` if no backup of this server has such a name.
    pub key: Option<(u64, u32)>,
    /// Our own member `ClusterId`. The backups of a cluster and its copy can have the same ARN.
    pub cluster: Option<ClusterId>,
}

/// What an ARN has of an archive's id: its number, and the first half of its table's id. Lists are
/// in this order.
pub fn key(id: ArchiveId) -> (u64, u32) {
    (id.number, (id.table.0 >> 32) as u32)
}

/// A [`key`] as the end of an ARN.
fn key_text((number, short): (u64, u32)) -> String {
    format!("{number:014}-{short:08x}")
}

/// The ARN of an archive of this table.
pub fn arn(table: &TableName, id: ArchiveId, region: Region<'_>) -> String {
    let table = table::arn_in(table, region);
    format!("{table}/backup/{}", key_text(key(id)))
}

impl BackupArn {
    /// The request's `BackupArn`.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        let mut constraints = Constraints::default();
        constraints.required(&Member::request(request), &["BackupArn"])?;
        constraints.check()?;
        Self::of_member(request, "BackupArn")?.ok_or_else(invalid_arn)
    }

    pub(crate) fn of_member(request: &Json<'_>, name: &str) -> Result<Option<Self>, Error> {
        let mut constraints = Constraints::default();
        let text = constraints.text(&Member::request(request), name, 37..=1024, str::len)?;
        constraints.check()?;
        let Some(text) = text else {
            return Ok(None);
        };
        let (table, id) = text
            .rsplit_once("/backup/")
            .filter(|_| text.starts_with("arn:"))
            .ok_or_else(invalid_arn)?;
        let key = id.split_once('-').and_then(|(number, short)| {
            let key = (number.parse().ok()?, u32::from_str_radix(short, 16).ok()?);
            (key_text(key) == id).then_some(key)
        });
        let table = table_name::checked(table).map_err(|_| invalid_arn())?;
        Ok(Some(Self {
            text: text.to_owned(),
            table,
            key,
            cluster: id_member(request, "ClusterId")?,
        }))
    }

    /// There is no such backup.
    pub fn not_found(&self) -> Error {
        Error::new(
            Exception::BackupNotFound,
            format!("Backup not found: {}", self.text),
        )
    }

    /// The text in the request.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

/// A member with the id of a cluster or a table.
fn id_member<T: std::str::FromStr>(request: &Json<'_>, name: &str) -> Result<Option<T>, Error> {
    let id = member::text(request, name)?.map(str::parse).transpose();
    id.map_err(|_| Error::invalid_value(&format!("{name} must be 16 hexadecimal digits")))
}

fn invalid_arn() -> Error {
    Error::validation(
        "Invalid Backup ARN: it looks like arn:aws:dynamodb:REGION:ACCOUNT:table/NAME/backup/ID",
    )
}

/// `CreateBackup`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateBackup {
    /// The backup's name, which need not be unique.
    pub name: String,
    /// `TableName`, and then our own member `OtherTableNames`. All differ.
    pub tables: Vec<TableName>,
}

impl CreateBackup {
    /// Reads the request.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        let (mut constraints, member) = (Constraints::default(), Member::request(request));
        constraints.required(&member, &["BackupName"])?;
        let mut name = String::new();
        if let Some(found) = member.get("BackupName")? {
            found.text()?.clone_into(&mut name);
            if let Err(rule) = table_name::plain(&name) {
                constraints.broken(&found, &name, rule);
            }
        }
        let mut tables = vec![constraints.table_name(&member)?];
        let others = request
            .get("OtherTableNames")
            .map_or(Ok(&[][..]), Json::as_array)?;
        member::check_range(
            "length",
            "OtherTableNames",
            others.len(),
            0..=MAX_TABLES - 1,
        )?;
        for other in others {
            let table = table_name::from_text(other.as_str()?)?;
            if tables.contains(&table) {
                return Err(Error::invalid_value(&format!(
                    "table {table} is named twice"
                )));
            }
            tables.push(table);
        }
        Ok(Self { name, tables })
    }
}

/// `ListBackups`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListBackups {
    /// Only backups of tables with this name.
    pub table: Option<TableName>,
    /// Only backups after this [`key`].
    pub after: Option<(u64, u32)>,
    /// The size of the page.
    pub limit: usize,
    /// Only backups with these times.
    pub millis: std::ops::Range<u64>,
    /// Our own member: only backups on demand with this name.
    pub name: Option<String>,
    /// Our own member: only among so many of the newest archives.
    pub newest: Option<usize>,
    /// The same for each table.
    pub newest_per_table: Option<usize>,
    /// Our own member: the response is a page of this survey.
    pub survey: Option<survey::Request>,
    kind: &'static str,
}

impl ListBackups {
    /// Reads the request.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        let (mut constraints, member) = (Constraints::default(), Member::request(request));
        let table = constraints.name(&member, "TableName")?;
        let limit = constraints.number(&member, "Limit", 1..=MAX_PAGE.into())?;
        let kind = constraints.choice(
            &member,
            "BackupType",
            &["USER", "SYSTEM", "AWS_BACKUP", "ALL"],
        )?;
        let name = constraints.text(&member, "BackupName", 0..=1024, str::len)?;
        let newest = constraints.number(&member, "Newest", 1..=i32::MAX.into())?;
        let per_table = constraints.number(&member, "NewestPerTable", 1..=i32::MAX.into())?;
        constraints.check()?;
        // Policies would judge the request by that one table.
        if table.is_some() && request.get(survey::MEMBER).is_some() {
            return Err(Error::invalid_value("a survey takes no TableName"));
        }
        let after = BackupArn::of_member(request, "ExclusiveStartBackupArn")?;
        let from = millis(request, "TimeRangeLowerBound")?.unwrap_or(0);
        let to = millis(request, "TimeRangeUpperBound")?.unwrap_or(u64::MAX);
        if from > to {
            return Err(Error::validation(
                "TimeRangeLowerBound must not be after TimeRangeUpperBound",
            ));
        }
        Ok(Self {
            table,
            after: after
                .map(|arn| arn.key.ok_or_else(invalid_arn))
                .transpose()?,
            limit: limit.unwrap_or(MAX_PAGE.into()) as usize,
            kind: kind.unwrap_or("USER"),
            millis: from..to,
            name: name.map(str::to_owned),
            newest: newest.map(|it| it as usize),
            newest_per_table: per_table.map(|it| it as usize),
            survey: request
                .get(survey::MEMBER)
                .map(survey::Request::parse)
                .transpose()?,
        })
    }

    /// The histories of a table that have ended.
    pub fn histories(table: TableName) -> Self {
        Self {
            table: Some(table),
            after: None,
            limit: usize::MAX,
            millis: 0..u64::MAX,
            name: None,
            newest: None,
            newest_per_table: None,
            survey: None,
            kind: "SYSTEM",
        }
    }

    /// Whether the request asks for such an archive of this table, which has this time.
    pub fn wants(&self, table: &TableName, is_on_demand: bool, millis: u64) -> bool {
        self.table.as_ref().is_none_or(|it| it == table)
            && self.wants_kind(is_on_demand)
            && self.millis.contains(&millis)
    }

    /// Whether it asks for backups on demand, or for histories.
    pub fn wants_kind(&self, is_on_demand: bool) -> bool {
        let kind = if is_on_demand { "USER" } else { "SYSTEM" };
        [kind, "ALL"].contains(&self.kind)
    }

    /// Whether it asks for a backup with this name. A history has none.
    pub fn wants_name(&self, name: Option<&str>) -> bool {
        self.name.is_none() || self.name.as_deref() == name
    }
}

/// `UpdateContinuousBackups`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateContinuousBackups {
    /// The table's name.
    pub table: TableName,
    /// The recovery period. `None` turns point-in-time recovery off.
    pub days: Option<u32>,
}

impl UpdateContinuousBackups {
    /// Reads the request.
    pub fn parse(request: &Json<'_>) -> Result<Self, Error> {
        let (mut constraints, member) = (Constraints::default(), Member::request(request));
        constraints.required(&member, &["PointInTimeRecoverySpecification"])?;
        let mut days = None;
        if let Some(wanted) = member.get("PointInTimeRecoverySpecification")? {
            constraints.required(&wanted, &["PointInTimeRecoveryEnabled"])?;
            let period =
                constraints.number(&wanted, "RecoveryPeriodInDays", 1..=MAX_DAYS.into())?;
            let enabled = wanted
                .get("PointInTimeRecoveryEnabled")?
                .map(|it| it.bool())
                .transpose()?;
            days = (enabled == Some(true)).then(|| period.map_or(MAX_DAYS, |days| days as u32));
        }
        Ok(Self {
            table: constraints.table_name(&member)?,
            days,
        })
    }
}

/// The milliseconds of a history that can be restored.
#[derive(Debug, Clone, Default)]
pub struct Times {
    /// Oldest first. Only locked files divide them, and DynamoDB's members have the last one.
    pub windows: Vec<RangeInclusive<u64>>,
    /// Why other times can't be restored.
    pub locked: Option<String>,
}

impl Times {
    /// The member with [`Self::locked`].
    pub const LOCKED: &str = "LockedMessage";
    /// The member with all windows. It is absent unless some times are locked.
    pub const WINDOWS: &str = "RestorableTimes";

    fn add_locked(&self, object: &mut Value) {
        let Some(locked) = &self.locked else { return };
        let described = |window| {
            let mut described = json!({});
            add_window(&mut described, Some(window));
            described
        };
        object[Self::LOCKED] = locked.as_str().into();
        object[Self::WINDOWS] = self.windows.iter().map(described).collect();
    }
}

/// The response to `DescribeContinuousBackups` and `UpdateContinuousBackups` for a table with
/// point-in-time recovery.
pub fn recovery(days: u32, times: &Times) -> String {
    let mut recovery =
        json!({"PointInTimeRecoveryStatus": "ENABLED", "RecoveryPeriodInDays": days});
    add_window(&mut recovery, times.windows.last());
    times.add_locked(&mut recovery);
    let description =
        json!({"ContinuousBackupsStatus": "ENABLED", "PointInTimeRecoveryDescription": recovery});
    json!({ "ContinuousBackupsDescription": description }).to_string()
}

/// The time that a client means. Some SDKs cut off the milliseconds of `EarliestRestorableDateTime`
/// when they send it back. Any other time before the window is not taken for its start.
pub fn meant_millis(asked: u64, earliest: u64) -> u64 {
    if asked == earliest - earliest % 1000 {
        earliest
    } else {
        asked
    }
}

/// The member of a table's stored description that keeps the cluster from turning point-in-time
/// recovery on.
pub(crate) const DECLINED: &str = "RecoveryDeclined";

/// Whether somebody has turned point-in-time recovery off for this table.
pub fn is_declined(settings: &TableSettings) -> bool {
    table::stored(settings)[DECLINED] == true
}

/// Notes that.
pub fn decline(settings: &mut TableSettings) {
    let mut stored = table::stored(settings);
    table::merge(&mut stored, &json!({ DECLINED: true }));
    settings.description = stored.to_string();
}

/// Our own members of a response about a backup or a restore. With them a client can show the
/// progress, and turn on what a restored table lacks.
pub(crate) fn about_source(source: &Table, items: u64, recovery_days: Option<u32>) -> Value {
    let stream = stream::of_table(source, Region::default())["StreamSpecification"].take();
    let mut copied_tags = source.settings.tags.clone();
    copied_tags.retain(|key, _| !tags::is_of_sync(key));
    let settings = [
        (
            "DeletionProtectionEnabled",
            source.settings.protected.into(),
        ),
        ("RecoveryPeriodInDays", json!(recovery_days)),
        ("StreamSpecification", stream),
        ("Tags", tags::pairs(&copied_tags)),
        ("TimeToLiveAttribute", json!(source.features.expiry)),
    ];
    let settings: Value = settings
        .into_iter()
        .filter(|(_, value)| !value.is_null())
        .collect();
    json!({"SourceItemCount": items, "SourceSettings": settings})
}

fn add_window(object: &mut Value, window: Option<&RangeInclusive<u64>>) {
    if let Some(window) = window {
        object["EarliestRestorableDateTime"] = seconds(*window.start());
        object["LatestRestorableDateTime"] = seconds(*window.end());
    }
}

/// A time as DynamoDB's protocol writes it.
pub(crate) fn seconds(millis: u64) -> Value {
    (millis as f64 / 1000.0).into()
}

/// A member with a time, in milliseconds. Times before 1970 count as 0.
pub fn millis(request: &Json<'_>, name: &str) -> Result<Option<u64>, Error> {
    let seconds = match request.get(name) {
        None => return Ok(None),
        Some(Json::Float(seconds)) => *seconds,
        Some(other) => other.as_integer("Date")? as f64,
    };
    // SDKs pass a time on with an error of up to some microseconds.
    Ok(Some((seconds * 1000.0 + 0.01) as u64))
}

/// A restore: the name of its target is taken.
pub fn table_exists(name: &TableName) -> Error {
    Error::new(
        Exception::TableAlreadyExists,
        format!("Table already exists: {name}"),
    )
}

/// The table is being created or deleted.
pub fn table_in_use(name: &TableName) -> Error {
    Error::new(
        Exception::TableInUse,
        format!("Table is being created or deleted: {name}"),
    )
}

/// The table has no point-in-time recovery.
pub fn recovery_is_off(name: &TableName) -> Error {
    let message = format!("Point in time recovery is not enabled for table '{name}'");
    Error::new(Exception::PointInTimeRecoveryUnavailable, message)
}
